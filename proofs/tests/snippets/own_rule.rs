use std::collections::BTreeSet;

use slotproof_model::{Body, Input, NodeId, OwnRule, Turn};

struct OneChance;

impl OwnRule for OneChance {
    type Memory = BTreeSet<NodeId>;

    fn step(&self, node: &mut Turn<'_>, voted_for: &mut Self::Memory, input: Input) {
        if let Input::Receive { message, .. } = &input
            && message.body == Body::AuthRequest
            && node.preview(input.clone()).0.last_vote_epoch() > node.state().last_vote_epoch()
            && !voted_for.insert(message.header.sender)
        {
            return;
        }
        node.built_in(input);
    }
}

use slotproof_model::check::explore::Verdict;
use slotproof_model::check::scenario::{Scenario, ScenarioError};
use slotproof_model::check::world::{Extension, World};

#[test]
fn one_chance_is_enough() -> Result<(), ScenarioError> {
    let extension = Extension::new().rule(OneChance).always("epochs stay small", |cluster| {
        let node = cluster.live().find(|node| node.state.current_epoch().0 > 9)?;
        Some(format!("{} has an epoch above 9", node.name))
    });
    let world = World::extended(Scenario::built_in("failover-force")?, &extension)?;
    let findings = world.check(1_000_000);
    assert_eq!(findings.verdict, Verdict::Verified, "{findings}");
    Ok(())
}
