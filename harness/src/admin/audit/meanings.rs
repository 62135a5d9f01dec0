//! Says in a few words what the code of a property or a hazard means. Reports print the meaning
//! first, so that an operator needs no manual to read them.

use slotproof_model::rules::KnownBug;

/// The page whose headings name the hazards.
const HAZARDS: &str = include_str!("../../../manual/hazards.md");

/// Returns what a property promises, and then its code: `clients find every key (S6)`. It knows the
/// properties of audits and plans, and returns any other name unchanged.
pub(crate) fn property(code: &str) -> String {
    let meaning = match code {
        "S1" => "no two masters claim a slot with the same config epoch",
        "S4" => "the config epoch of a master never decreases",
        "S6" => "clients find every key",
        "S6m" => "clients find every write, unless a failover came before the replica had it",
        "S7" => "each key is on at most one master",
        "S8" => "a deleted key does not come back",
        "S10" => "a node that loses a slot deletes only keys that the new owner serves",
        "S11" => "every replica follows a master",
        "S12" => "each shard has exactly one master with slots",
        "S16" => "the effects of each step match the node's state",
        "L1" => "every slot gets exactly one owner",
        "L2" => "all nodes come to agree on owners and config epochs",
        "L3" => "all masters get different config epochs",
        "L4" => "a replica replaces a failed master",
        "L5" => "no slot stays migrating or importing",
        "L6" => "no running node stays suspected or marked as failed",
        "L7" => "a removed node stays out of the cluster",
        _ => return code.into(),
    };
    format!("{meaning} ({code})")
}

/// Returns the title of a bug's hazard, and then its code and the first version without the bug.
pub(super) fn known_bug(bug: &KnownBug) -> String {
    let title = hazard_title(bug.hazard).unwrap_or("Known bug");
    let fixed = bug.until.map(|[a, b, c]| format!(", fixed in {a}.{b}.{c}"));
    format!("{title} ({}{})", bug.hazard, fixed.unwrap_or_default())
}

fn hazard_title(code: &str) -> Option<&'static str> {
    let heading = format!("## {code} ");
    HAZARDS.lines().find_map(|line| line.strip_prefix(&heading))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_known_bug_has_a_title() {
        for bug in KnownBug::ALL {
            assert!(hazard_title(bug.hazard).is_some(), "{bug}");
        }
    }
}
