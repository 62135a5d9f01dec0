//! Changes a rule of the protocol, adds one, adds properties, and explores a built-in world.
//!
//! In Redis, of two masters with equal config epochs the one with the smaller name takes a new epoch.
//! Here it keeps its epoch, and sends a request that the other one yields.

use std::collections::BTreeSet;

use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::{Extension, Findings, World};
use slotproof_model::{Epoch, Input, NodeId, OwnRule, Turn};

struct AskToYield {
    /// Whether a peer is asked again when the epochs collide a second time.
    asks_again: bool,
}

impl OwnRule for AskToYield {
    /// The peers that this node has asked, each with the epoch that both had.
    type Memory = BTreeSet<(NodeId, Epoch)>;

    fn step(&self, node: &mut Turn<'_>, asked: &mut Self::Memory, input: Input) {
        let before = node.state().clone();
        let (me, mine) = (before.me(), before.myself().config_epoch);
        node.built_in(input.clone());
        let Input::Receive { message, .. } = input else { return };
        let peer = message.header.sender;
        if message.header.config_epoch != mine {
            return;
        }
        if message.own_payload() == Some(b"yield") {
            // The added rule: a node that is asked takes a new epoch.
            let Some(next) = node.state().current_epoch().next() else { return };
            node.set_current_epoch(next);
            node.set_config_epoch(me, next);
        } else if node.state().myself().config_epoch > mine {
            // The changed rule: the built-in rules have taken a new epoch, and the node gives it back.
            node.set_current_epoch(before.current_epoch().max(message.header.current_epoch));
            node.set_config_epoch(me, mine);
            let may_ask = self.asks_again || asked.iter().all(|(other, _)| *other != peer);
            if may_ask && asked.insert((peer, mine)) {
                node.send_own(peer, b"yield");
            }
        }
    }
}

fn check(rule: AskToYield) -> Findings {
    let extension = Extension::new()
        .rule(rule)
        .always("the first master keeps its epoch", |cluster| {
            let epoch = cluster.nodes[0].state.myself().config_epoch;
            (epoch != Epoch(1)).then(|| format!("it has the epoch {epoch}"))
        })
        .each_step("a new epoch needs a request", |step| {
            let node = step.node.as_ref()?;
            let rises = node.after.myself().config_epoch > node.before.myself().config_epoch;
            let is_asked =
                matches!(node.input, Some(Input::Receive { message, .. }) if message.own_payload().is_some());
            (rises && !is_asked).then(|| format!("{} takes a new epoch by itself", node.name))
        });
    // Three masters have the epoch 1. The world's property L3 says that their epochs differ in the end.
    let scenario = Scenario::parse("like = 'gossip-collision'\nstale_headers = 1").expect("a scenario");
    World::extended(scenario, &extension).expect("a world").check(1_000_000)
}

pub(crate) fn run() {
    for asks_again in [true, false] {
        println!("{}", check(AskToYield { asks_again }));
    }
}

#[test]
fn collisions_end_if_each_one_gets_a_request() {
    let findings = check(AskToYield { asks_again: true });
    assert_eq!(findings.verdict, slotproof_model::check::explore::Verdict::Verified, "{findings}");
    assert!(findings.not_tried.is_empty(), "{findings}");
}

#[test]
fn a_collision_can_stay_if_each_peer_is_asked_only_once() {
    let findings = check(AskToYield { asks_again: false });
    let story = findings.violation("L3").expect("two masters keep equal epochs");
    assert!(story.steps().to_string().contains(r#"C receives the message "yield" from B"#), "{findings}");
}
