//! Claim: under the hardened rules, the worlds of the ledger violate only what is listed here, and nothing
//! that holds under the rules of Redis.

use std::ops::Range;

use slotproof_model::check::questions::Asks;
use slotproof_model::check::scenario::BUILT_IN;
use slotproof_model::check::world::World;
use slotproof_proofs::{Explored, built_in, explore, worlds};

use super::{ALONE, ENDLESS, FURTHER, LEDGER, violated};
use crate::parts::{Part, in_parts};

/// The properties that are violated with the hardened rules too.
pub(super) const LEFT: &[(&str, &str)] = &[
    ("gossip-same-slot-keys", "S10 4, S6 4"),
    ("gossip-rejoin", "S10 1, S6 6"),
    ("gossip-forget-missed", "L7 1"),
    ("gossip-forget-late", "L7 13"),
    ("gossip-full-disk", "S4 5"),
    ("migration-crash", "S6 11, S7 8, S8 9"),
    ("migration-power", "S6 11, S7 8, S8 9"),
    ("abort-during-ask", "S6 6, S7 7"),
    ("migration-late-ask", "L5 12, S7 12, S8 12"),
    ("migration-target-first", "S10 4, S14 3, S6 8"),
    ("migration-source-first", "L1 8, L2 8, S6 10"),
    ("migration-two-targets", "L5 2, S10 13, S6 12, S7 13, S8 19"),
    ("migration-roll-back", "S6 9, S7 10, S8 13"),
    ("migration-crash-2-keys", "S6 11, S7 8, S8 9"),
    ("migration-crash-2-slots", "S7 8"),
    ("power-loss-after-takeover", "L5 8, S7 11"),
    ("migration-full-disk-crash", "L5 6, S4 8, S6 11, S7 8, S8 9, S9 8"),
    ("migration-stuck", "L5 8"),
    ("migration-stolen", "S10 3, S6 4"),
    ("migration-stolen-crash", "S10 3, S6 4"),
    ("failover-source", "S3 6"),
    ("failover-replaced-reporter", "S5 3"),
    ("failover-replica-restarts", "L4 9"),
    ("liar-votes-twice", "S2 4"),
    ("liar-says-fail", "S5 3, S6 18"),
    ("liar-old-backup", "L1 2, S6 2"),
    ("liar-old-slots", "L1 1, S6 1"),
    ("migration-retry", "S6 9, S7 6, S8 7"),
    ("migration-no-replace", "S7 6, S8 7"),
    ("migration-two-operators", "L5 8, S10 10, S6 14, S8 16"),
    ("migration-power-2-keys", "S6 11, S7 8, S8 9"),
    ("migration-power-2-slots", "S7 8"),
    ("migration-abort", "S6 8, S7 6, S8 7"),
    ("migration-crash-2-slots-client", "S6 11, S7 8, S8 9"),
    ("migration-power-2-slots-client", "S6 11, S7 8, S8 9"),
    ("gossip-3-restart", "L2 14"),
];

#[test]
fn each_move_that_fails_under_the_hardened_rules_has_a_twin() {
    let twins = BUILT_IN.iter().filter(|(name, _)| name.starts_with("handover-twin"));
    let abouts: Vec<String> = twins.map(|(name, _)| built_in(name).about).collect();
    let is_named = |world: &str| abouts.iter().any(|it| it.split([' ', ',', ':']).any(|word| word == world));
    let moves = LEFT
        .iter()
        .map(|(name, _)| *name)
        .filter(|name| worlds::folder_of(name) == "migration" && !name.starts_with("liar"));
    assert_eq!(moves.filter(|name| !is_named(name)).collect::<Vec<_>>(), [""; 0]);
}

/// Returns the names in a list of violated properties.
fn names(violated: &str) -> impl Iterator<Item = &str> {
    violated.split(", ").filter_map(|entry| Some(entry.split_once(' ')?.0))
}

/// [`under_hardened_rules`] shows that `LEFT` has all that the hardened rules violate, and the ledger has all that
/// the rules of Redis violate.
#[test]
fn properties_that_hold_under_redis_hold_under_hardened_rules() {
    for (world, left) in LEFT {
        let row = LEDGER.iter().chain(FURTHER).find(|row| row.0 == *world).expect("a world of the ledger");
        let added: Vec<&str> = names(left).filter(|name| !names(row.4).any(|it| it == *name)).collect();
        assert_eq!(added, [""; 0], "{world}: violated only under the hardened rules");
    }
}

/// Returns what a search under the hardened rules has found beside violated properties. The page of the
/// worlds shows none of this, so each `[[never]]` has to hold.
fn added_by_hardened_rules(e: &Explored) -> Vec<String> {
    let denied = e.world.questions().iter().filter(|it| it.expected == Some(false) || it.asks == Asks::Never);
    let mut all: Vec<String> =
        denied.map(|q| q.name.clone()).filter(|name| e.steps(name).is_some()).collect();
    all.extend(e.report.bounds.iter().map(|bound| format!("cut off by {bound}")));
    let bottoms = &e.report.bottoms;
    let is_endless = !bottoms.larger.is_empty() && !ENDLESS.contains(&e.world.scenario().name.as_str());
    all.extend((is_endless || bottoms.stuck > 0).then(|| "a run that never comes to rest".into()));
    all
}

#[test]
#[ignore = "slow"]
fn hardened_rules_leave_only_the_known_violations() {
    under_hardened_rules(Part::WHOLE, 0..50_000);
}

in_parts!(hardened_rules_leave_only_the_known_violations_in_large_worlds, "long: 900 s", [a, b, c, d, e, f]);
fn hardened_rules_leave_only_the_known_violations_in_large_worlds(part: Part) {
    let _alone = ALONE.lock();
    under_hardened_rules(part, 50_000..usize::MAX);
}

/// Compares the violations with `LEFT`. Also checks that no question gets a worse answer than under
/// the rules of Redis.
fn under_hardened_rules(part: Part, states: Range<usize>) {
    let rows =
        LEDGER.iter().chain(FURTHER).filter(|row| states.contains(&row.2) && worlds::is_hardened_too(row));
    let mut wrong = Vec::new();
    for row in part.of_rows(rows) {
        let mut scenario = built_in(row.0);
        (scenario.stale_headers, scenario.rules) = (row.1, "hardened".into());
        let e = explore(scenario);
        wrong.extend(added_by_hardened_rules(&e).into_iter().map(|added| (row.0, added)));
        let found = violated(&e.world.findings(&e.report));
        let known = LEFT.iter().find(|(name, _)| *name == row.0).map_or("", |(_, violated)| *violated);
        wrong.extend((found != known).then_some((row.0, found)));
    }
    assert!(wrong.is_empty(), "these worlds violate something else than `LEFT` says: {wrong:?}");
}

/// Some worlds have the hardened rules in their files. What they violate, the rules of Redis violate
/// too. Each search ends as soon as it has shown that.
#[test]
#[ignore = "long: 15 s"]
fn hardened_worlds_violate_nothing_that_holds_under_redis() {
    for row in LEDGER.iter().chain(FURTHER).filter(|row| !row.4.is_empty()) {
        let mut scenario = built_in(row.0);
        if scenario.rules_in_words() != "hardened" {
            continue;
        }
        scenario.rules = "redis_7_0".into();
        let world = World::new(scenario).expect("a world");
        for name in names(row.4) {
            let property = world.all_properties().into_iter().filter(|property| property.name() == name);
            let report = world.search().only(property).stop_at_violation().run().expect("a report");
            assert!(
                report.counterexample(name).is_some(),
                "{}: {name} holds under the rules of Redis",
                row.0
            );
        }
    }
}
