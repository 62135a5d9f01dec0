//! Examines the owners of slots, open slots, and keys that clients do not find.

use slotproof_model::NodeId;

use super::facts::{AllFacts, Facts};
use super::kind::Kind;
use super::report::{Detail, Findings, listed};
use crate::admin::manager::misplaced::{Misplaced, placed};
use crate::admin::manager::{Health, Survey, counted, hidden, ranges_text};

/// Returns the health of the cluster, with the counted keys of open slots at each node.
pub(super) fn health(survey: &Survey, facts: &AllFacts) -> Health {
    let mut health = Health::seen(survey);
    for open in &mut health.open {
        let held = |(id, facts): (&NodeId, &Facts)| Some((*id, *facts.open.get(&open.slot)?));
        open.keys = facts.iter().filter_map(held).collect();
    }
    health
}

pub(super) fn examine(survey: &Survey, health: &Health, facts: &AllFacts, findings: &mut Findings) {
    if !health.uncovered.is_empty() {
        let text = format!("no node owns {}", ranges_text(&health.uncovered));
        findings.add(Kind::SlotWithoutOwner, Detail::at(&[], text));
    }
    for (&slot, owners) in &health.shared {
        let nodes: Vec<String> = owners.iter().map(|id| survey.called(id)).collect();
        let text = format!("{} own slot {slot}", listed(&nodes));
        findings
            .add(Kind::SlotWithSeveralOwners, Detail { nodes, text, slot: Some(slot), ..Detail::default() });
    }
    for open in &health.open {
        let sides = open.migrating.iter().chain(&open.importing).map(|(id, _)| survey.called(id));
        let text = format!("slot {}: {}", open.slot, open.story(survey));
        let nodes = sides.collect();
        findings.add(Kind::OpenSlot, Detail { nodes, text, slot: Some(open.slot), ..Detail::default() });
    }
    for (holder, facts) in facts {
        for found in placed(survey, &health.open, *holder, &facts.foreign) {
            let examples = facts.examples.get(&found.slot).cloned().unwrap_or_default();
            findings.add(Kind::MisplacedKeys, misplaced(survey, &found, examples));
        }
        if facts.hidden > 0 {
            let holder = survey.called(holder);
            let text = format!(
                "{}. The rest of this report does not count these keys",
                hidden::sentence(&holder, facts.hidden)
            );
            findings.add(
                Kind::MisplacedKeys,
                Detail { keys: Some(facts.hidden), ..Detail::at(&[&holder], text) },
            );
        }
    }
}

fn misplaced(survey: &Survey, found: &Misplaced, examples: Vec<String>) -> Detail {
    let Misplaced { slot, holder, owner, keys } = found;
    let holder = survey.called(holder);
    let owner = match owner {
        Some(owner) => format!("which {} owns", survey.called(owner)),
        None => "which has no single owner".into(),
    };
    let names = examples.iter().map(|key| format!("\"{key}\"")).collect::<Vec<_>>().join(", ");
    let more = if *keys > examples.len() && !examples.is_empty() { ", ..." } else { "" };
    let names = if names.is_empty() { String::new() } else { format!(": {names}{more}") };
    let text = format!("{holder} holds {} of slot {slot}, {owner}{names}", counted(*keys, "key"));
    Detail { slot: Some(*slot), keys: Some(*keys), examples, ..Detail::at(&[&holder], text) }
}
