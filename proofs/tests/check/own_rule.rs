//! Tests of rules and properties from another crate. They use only the public API.

use std::sync::atomic::{AtomicU64, Ordering};

use slotproof_model::check::explore::Verdict;
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::{Extension, Findings, World};
use slotproof_model::{
    Body, Command, Config, Dice, Effect, Effects, Epoch, Heartbeat, Input, Link, NoKeys, NodeId, NodeState,
    OwnRule, Slot, Timer, To, Turn,
};

/// A rule that is a function, with a number as its memory.
#[derive(Clone, Copy)]
pub(super) struct Rule(pub(super) fn(&mut Turn<'_>, &mut u64, Input));

impl OwnRule for Rule {
    type Memory = u64;

    fn step(&self, node: &mut Turn<'_>, memory: &mut u64, input: Input) {
        self.0(node, memory, input);
    }
}

const UNCHANGED: Rule = Rule(|node, _, input| node.built_in(input));

fn scenario(text: &str) -> Scenario {
    Scenario::built_in(text).or_else(|_| Scenario::parse(text)).expect("a scenario")
}

fn check(text: &str, extension: &Extension) -> Findings {
    World::extended(scenario(text), extension).expect("a world").check(200_000)
}

fn with(rule: Rule) -> Extension {
    Extension::new().rule(rule)
}

fn body(input: &Input) -> Option<&Body> {
    if let Input::Receive { message, .. } = input { Some(&message.body) } else { None }
}

fn violated(findings: &Findings) -> Vec<(&str, usize)> {
    findings.violations.iter().map(|story| (story.property.as_str(), story.events.len())).collect()
}

#[test]
fn a_rule_that_changes_nothing_has_the_verdict_of_the_built_in_rules_and_is_named_as_untried() {
    let worlds = [
        "gossip-same-slot-keys",
        "gossip-2-reset",
        "gossip-full-disk",
        "fd-one-voter",
        "failover-force",
        "hardened-lost-vote",
    ];
    for name in worlds {
        let plain = World::new(scenario(name)).expect("a world").check(200_000);
        let own = check(name, &with(UNCHANGED));
        assert_eq!((own.verdict, violated(&own)), (plain.verdict, violated(&plain)), "{name}: {own}");
        assert!(own.cut_off_by.is_empty() && own.states >= plain.states, "{name}: {own}");
        assert!(
            own.not_tried.iter().any(|text| text.contains("what the built-in rules do")),
            "{name}: {own}"
        );
    }
}

#[test]
fn a_changed_rule_of_elections_is_caught_by_a_built_in_property() {
    let no_votes = Rule(|node, _, input| {
        if body(&input) != Some(&Body::AuthRequest) {
            node.built_in(input);
        }
    });
    let text =
        "like = 'failover'\n[faults]\nmore_elections = 0\n[options]\nknown_failures = true\ngossip = false";
    assert_eq!(check(text, &with(UNCHANGED)).violation("S3").map(|story| &story.complaint), None);
    let never_elected = with(no_votes).always("D stays a replica", |cluster| {
        cluster.nodes[3].state.myself().is_master().then(|| "D is a master".into())
    });
    let findings = check(text, &never_elected);
    assert!(
        findings.violation("L4").is_some() && findings.violation("D stays a replica").is_none(),
        "{findings}"
    );
    assert_eq!(findings.not_tried.iter().filter(|text| text.starts_with("the rule sees no")).count(), 2);
}

/// With exchangeable nodes, only one of two mirrored states is explored.
#[test]
fn a_property_about_one_of_two_exchangeable_nodes_is_judged_for_that_node() {
    let text = "like = 'fd-3-crash'\nstale_headers = 0\nsymmetric = [['B', 'C']]";
    let only_suspicion_of = |node: usize, other: usize| {
        Extension::new().always("both or none", move |cluster| {
            let suspects = |n: usize| cluster.nodes[n].state.peers()[0].is_pfail();
            (suspects(node) && !suspects(other)).then(|| "one suspects A".into())
        })
    };
    for (node, other, name) in [(1, 2, "B"), (2, 1, "C")] {
        let findings = check(text, &only_suspicion_of(node, other));
        let story = findings.violation("both or none").expect("one node is the first");
        assert_eq!(story.events.len(), 2, "{findings}");
        assert_eq!(story.events[1].text, format!("{name} marks A PFAIL"));
    }
}

#[test]
fn reductions_that_rely_on_the_built_in_rules_are_off() {
    let mut reduced = scenario("fd-5-crash");
    let options = &mut reduced.options;
    (options.clear_reports, options.fail_bits, options.update_at_once) = (true, true, true);
    (options.keep_unread_reports, options.keep_views_of_dead) = (false, false);
    (options.outdated_messages, options.fail_to_subject) = (false, false);
    options.suspicion_of = Some(vec!["A".into()]);
    let world = World::extended(reduced, &with(UNCHANGED)).expect("a world");
    let (scenario, options) = (world.scenario(), &world.scenario().options);
    assert!(scenario.symmetric.is_empty() && options.suspicion_of.is_none());
    assert!(!options.clear_reports && !options.fail_bits && !options.update_at_once);
    assert!(options.keep_unread_reports && options.keep_views_of_dead && options.gossip_sets);
    assert!(options.outdated_messages && options.fail_to_subject);
}

/// The built-in rules do not read these fields, so a world without a rule erases them.
#[test]
fn a_rule_sees_whole_headers_and_its_memory_is_part_of_the_story() {
    let notes_headers = Rule(|node, seen, input| {
        if let Input::Receive { message, .. } = &input {
            let header = &message.header;
            if message.own_payload() == Some(b"hello") {
                *seen |= if header.state_ok && header.slots.len() == 1 { 2 } else { 4 };
            } else if header.state_ok && *seen == 0 {
                *seen = 1;
                node.send_own(header.sender, b"hello");
            }
        }
        node.built_in(input);
    });
    let never = |bit: u64| {
        move |cluster: &slotproof_model::check::properties::Cluster<'_>| {
            cluster.live().find(|n| n.state.memory_of::<Rule>() & bit != 0).map(|n| n.name.to_owned())
        }
    };
    let findings = check(
        "gossip-collision-2",
        &with(notes_headers).always("whole", never(2)).always("erased", never(4)),
    );
    assert_eq!(violated(&findings), [("whole", 2)], "{findings}");
    let text = findings.to_string();
    assert!(text.contains("receives the message \"hello\"") && text.contains("rule's memory 2"), "{text}");
}

#[test]
fn a_node_that_restarts_follows_the_rule_with_an_empty_memory() {
    let notes_starts = Rule(|node, memory, input| {
        *memory |= if input == Input::Start { 2 } else { 1 };
        node.built_in(input);
    });
    let text = "like = 'gossip-collision-2'\nstale_headers = 0\n[faults]\ncrashes = 1\n[options]\npauses_below_timeout = true";
    let extension = with(notes_starts).each_step("start", |step| {
        let node =
            step.node.as_ref().filter(|node| node.input.is_none() && node.before.memory_of::<Rule>() == 1)?;
        Some(format!("memory {}", node.after.memory_of::<Rule>()))
    });
    let findings = check(text, &extension);
    assert_eq!(
        findings.violation("start").map(|story| story.complaint.as_str()),
        Some("memory 2"),
        "{findings}"
    );
}

/// A PING and a PONG lead to the same state here, and the search counts such steps as one.
#[test]
fn a_property_of_steps_sees_each_of_several_steps_with_one_result() {
    for wanted in [Heartbeat::Ping, Heartbeat::Pong] {
        let extension = Extension::new().each_step("kind", move |step| {
            let kind = body(step.node.as_ref()?.input?)?;
            matches!(kind, Body::Heartbeat { kind, .. } if *kind == wanted).then(|| format!("{wanted:?}"))
        });
        let findings = check("like = 'gossip-collision-2'\nstale_headers = 0", &extension);
        assert_eq!(violated(&findings), [("kind", 1)], "{wanted:?}");
    }
}

#[test]
fn a_property_at_rest_is_judged_only_there_and_has_a_deciding_step() {
    let epoch_of_a = |name: &str, wanted: u64| {
        Extension::new().at_rest(name, move |cluster| {
            let epoch = cluster.nodes[0].state.myself().config_epoch;
            (epoch != Epoch(wanted)).then(|| format!("A has the epoch {epoch}"))
        })
    };
    assert_eq!(check("gossip-collision-2", &epoch_of_a("new", 2)).verdict, Verdict::Verified);
    let findings = check("gossip-collision-2", &epoch_of_a("old", 1));
    let story = findings.violation("old").expect("A takes a new epoch");
    let deciding: Vec<bool> = story.events.iter().map(|event| event.is_deciding).collect();
    assert_eq!((story.complaint.as_str(), deciding), ("A has the epoch 2", vec![true, false]), "{findings}");
}

#[test]
fn each_breach_of_a_condition_is_a_violation() {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let two = "gossip-collision-2";
    let breaches: [(&str, &str, Rule); 10] = [
        (
            two,
            "uses jobs",
            Rule(|node, _, input| {
                node.built_in(input);
                let slots = node.state().myself().slots.clone();
                node.effects().push(Effect::Job(slotproof_model::migration::JobEffect::DeleteKeys(slots)));
            }),
        ),
        (
            two,
            "two results",
            Rule(|node, memory, input| {
                *memory = CALLS.fetch_add(1, Ordering::Relaxed) % 5;
                node.built_in(input);
            }),
        ),
        (two, "keeps a heartbeat", Rule(|_, _, _| ())),
        (
            "fd-one-voter",
            "keeps a heartbeat or a timer",
            Rule(|node, _, input| {
                if !matches!(input, Input::Timer(Timer::ReportExpires { .. })) {
                    node.built_in(input);
                }
            }),
        ),
        (
            two,
            "has not arrived",
            Rule(|node, _, mut input| {
                node.built_in(input.clone());
                if let Input::Receive { link, .. } = &mut input {
                    *link = Link::Inbound(None);
                    node.built_in(input);
                }
            }),
        ),
        (
            two,
            "changes a heartbeat",
            Rule(|node, _, input| {
                node.built_in(input);
                node.effects().retain(|effect| !matches!(effect, Effect::Send { to: To::SameLink, .. }));
            }),
        ),
        (
            two,
            "another effect",
            Rule(|node, _, input| {
                node.built_in(input);
                node.effects().push(Effect::Refuse);
            }),
        ),
        (
            two,
            "PING and a PONG",
            Rule(|node, memory, input| {
                *memory |=
                    u64::from(matches!(body(&input), Some(Body::Heartbeat { kind: Heartbeat::Ping, .. })));
                node.built_in(input);
            }),
        ),
        (
            "gossip-forget",
            "no reply",
            Rule(|node, _, input| {
                node.built_in(input);
                node.effects().retain(|effect| !matches!(effect, Effect::Reply(_)));
            }),
        ),
        (
            "hardened-lost-vote",
            "when they are repeated",
            Rule(|node, memory, input| {
                *memory |= u64::from(input == Input::Timer(Timer::AskForVotesAgain));
                node.built_in(input);
            }),
        ),
    ];
    for (world, says, rule) in breaches {
        let findings = World::extended(scenario(world), &with(rule)).expect("a world").check(20_000);
        let complaint = findings.violation(Extension::CONDITIONS).map(|story| &story.complaint);
        assert!(complaint.is_some_and(|text| text.contains(says)), "{says}: {findings}");
    }
}

#[test]
fn a_memory_without_a_bound_cuts_the_search_off() {
    let counts = Rule(|node, count, input| {
        *count += 1;
        node.built_in(input);
    });
    let findings =
        World::extended(scenario("gossip-collision-2"), &with(counts)).expect("a world").check(500);
    assert_eq!(findings.verdict, Verdict::CutOff);
    let text = findings.to_string();
    assert!(text.contains("cut off (states)\n") && !text.contains("holds"), "{text}");
    assert!(text.contains("\nnot violated yet: config epochs never decrease (S4)\n"), "{text}");
}

#[test]
fn a_name_is_given_to_one_property_only() {
    let once = Extension::new().always("mine", |_| None);
    for twice in [once.clone().at_rest("mine", |_| None), once.always("S1", |_| None)] {
        let error = World::extended(scenario("gossip-collision-2"), &twice).err().expect("a mistake");
        assert!(error.0.contains("two questions or properties are called"), "{error}");
    }
}

fn command(line: &str) -> Input {
    let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    Input::Command { command: Command::parse(&words).expect("well formed"), dice: Dice::Least }
}

#[test]
fn changes_of_a_rule_are_saved_once_and_first_or_are_taken_back() {
    let takes_next_slot_too = Rule(|node, commands, input| {
        let (me, stranger) = (node.state().me(), NodeId::from_seed(9));
        let (preview, _) = node.preview(input.clone());
        assert_eq!((preview.myself().slot_count, node.state().myself().slot_count), (1, 0));
        *commands += 1;
        node.built_in(input);
        assert!(!node.set_owner(Slot::new(2), Some(me)) && !node.set_owner(Slot::new(1), Some(stranger)));
        assert!(!node.set_config_epoch(stranger, Epoch(1)) && node.set_owner(Slot::new(1), Some(me)));
    });
    let config = Config { slots: 2, ..Config::default() };
    let mut node = NodeState::new(NodeId::from_seed(1), &config);
    node.follow_own_rule(takes_next_slot_too);
    let before = node.clone();
    node.step_and_save(&config, command("ADDSLOTS 0"), &NoKeys, &mut Effects::new(), |_, _| {
        Err("full".into())
    });
    assert_eq!(node, before);

    let mut out = Effects::new();
    node.step(&config, command("ADDSLOTS 0"), &NoKeys, &mut out);
    let saves: Vec<&Effect> =
        out.0.iter().filter(|effect| matches!(effect, Effect::Persist { .. })).collect();
    assert_eq!(
        (saves, &out.0[0]),
        (vec![&Effect::Persist { fsync: true }], &Effect::Persist { fsync: true })
    );
    assert_eq!((node.myself().slot_count, node.memory_of::<Rule>()), (2, 1));
    assert!(out.0.contains(&Effect::RoutesChanged));
}
