//! Claim: each world that is said to survive a hazard can fail. Its control is the same world within the
//! same bounds, with other rules, another setting or a seeded fault. It violates what the world promises.

use slotproof_model::check::scenario::{BUILT_IN, DataFiles, Expect, Scenario};
use slotproof_model::check::world::World;
use slotproof_model::mutation::Mutation;
use slotproof_proofs::{built_in, pages, sets};

use self::Change::{EverySecond, Fault, Off, Snapshots};
use crate::files_below;
use crate::ledger::LEDGER;

/// What a control changes. It cannot change a bound.
#[derive(Clone, Copy, Debug)]
enum Change {
    Off(&'static str),
    Snapshots,
    EverySecond,
    Fault(Mutation),
}

/// The controls that no stored result has, each with what it violates.
const SEARCHED: &[(&str, Change, &str)] = &[
    ("failover-power-loss-two-replicas", Off("votes_are_durable"), "S2"),
    ("failover-manual", Off("demotion_unbinds_slots"), "L2"),
    ("failover-takeover", Off("demotion_unbinds_slots"), "L2"),
    ("hardened-empty-target-returns", Off("slotless_shards_follow"), "the shard has two masters"),
    ("hardened-old-master-dies", Off("former_owners_count"), "S11"),
    ("shard-restart-append-only", Snapshots, "S18"),
    ("shard-master-syncs", EverySecond, "the master waits for its replica"),
    ("atomic-redis-lost-connection", Fault(Mutation::TakesSlotsAfterSnapshot), "S6"),
    ("atomic-valkey-lost-connection", Fault(Mutation::TakesSlotsAfterSnapshot), "S6"),
    ("atomic-valkey-source-dies", Fault(Mutation::TakesSlotsWithoutEpoch), "S10"),
    ("failover-empty-target-fixed", Fault(Mutation::StableKeepsOpen), "S6m"),
    ("failover-lag", Fault(Mutation::TakesNotAllSlots), "S6m"),
    ("gossip-collision", Fault(Mutation::NoCollisionResolution), "L3"),
    ("gossip-recycled", Fault(Mutation::GossipMeetsUnknown), "S13"),
    ("handover-lost-streams", Fault(Mutation::FreezesNothing), "both shards accept writes of the key"),
    ("handover-source-dies", Fault(Mutation::StandsInDoubt), "S9"),
    ("handover-twin-retry", Fault(Mutation::FreezesNothing), "S6"),
    ("handover-twin-two-operators", Fault(Mutation::FreezesNothing), "S6"),
    ("migration-2-keys-old", Fault(Mutation::ServesWithMissingKeys), "S14"),
    ("shard-lossy-failover", Fault(Mutation::OverwritesOwnWrites), "S19"),
    ("shard-lossy-failover-sibling", Fault(Mutation::OverwritesLostWrites), "S19"),
    ("shard-two-replicas", Fault(Mutation::AnnouncesNoOffset), "S18"),
];

/// Returns the worlds that are said to survive a hazard: by its remedy, by the word "survives" in the
/// manual, as a twin, or because they are named with a hazard and do not show it.
fn survivors() -> Vec<Scenario> {
    let hazards = pages::read("docs/reference/hazards.md");
    let remedies: String = hazards.split("\n## ").filter_map(|it| it.split("**Fixed by**").nth(1)).collect();
    let pages = files_below(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs").as_ref(), "md");
    let manual: String = pages.iter().map(|page| std::fs::read_to_string(page).expect("a page")).collect();
    let targets = manual.split("[survives](").skip(1).filter_map(|rest| rest.split(')').next());
    let praised = Vec::from_iter(targets.filter_map(|target| Some(target.split_once("worlds.md#")?.1)));
    let survives = |s: &Scenario| {
        let link = format!("/worlds.md#{})", s.name);
        let has_number = s.about.as_bytes().windows(2).any(|it| it[0] == b'H' && it[1].is_ascii_digit());
        let shows_it = s.expect.values().any(|it| *it == Expect::Violated)
            || s.never.iter().any(|it| it.expect.0 == Expect::Violated)
            || s.rules != "hardened" && !s.reach.is_empty();
        remedies.contains(&link)
            || praised.contains(&s.name.as_str())
            || s.name.starts_with("handover-twin")
            || (has_number || hazards.contains(&format!("`{}`", s.name))) && !shows_it
    };
    BUILT_IN.iter().map(|(name, _)| built_in(name)).filter(survives).collect()
}

fn promises(scenario: &Scenario, name: &str) -> bool {
    scenario.expect.get(name) == Some(&Expect::Holds)
        || scenario.never.iter().any(|it| it.name.as_deref() == Some(name) && it.expect.0 == Expect::Holds)
}

/// Returns the world from which this one differs only in its rules and in what it asks.
fn base_with_other_rules(name: &str) -> Option<String> {
    let file: toml::Table = Scenario::built_in_text(name).expect("a world").parse().expect("TOML");
    let neutral = ["like", "name", "about", "long", "rules", "switches", "expect", "never", "reach"];
    let base = file.get("like")?.as_str()?;
    file.keys().all(|key| neutral.contains(&key.as_str())).then(|| base.into())
}

/// Whether the ledger or the results under other sets of rules have a control.
fn has_stored_control(scenario: &Scenario, results: &sets::Results) -> bool {
    // Scripts with jobs can fail under the rules of Redis only because these lack Valkey's commands.
    let is_fair = |set: &str| !scenario.has_jobs() || set == "valkey_9_1";
    let of_sets = results.iter().filter(|((world, set), _)| *world == scenario.name && is_fair(set));
    let base = base_with_other_rules(&scenario.name);
    let of_base =
        LEDGER.iter().filter(|row| Some(row.0) == base.as_deref() && row.1 == scenario.stale_headers);
    let lists = of_sets.map(|(_, found)| found.violated.as_str()).chain(of_base.map(|row| row.4));
    let mut violated = lists.flat_map(|list| list.split(", ")).filter_map(|it| it.rsplit_once(' '));
    violated.any(|(name, _)| promises(scenario, name))
}

#[test]
fn each_world_that_survives_a_hazard_has_a_control() {
    let (mut worlds, results) = (survivors(), sets::read());
    worlds.retain(|world| !has_stored_control(world, &results));
    let mut left = Vec::from_iter(worlds.iter().map(|world| world.name.as_str()));
    let mut searched = Vec::from_iter(SEARCHED.iter().map(|row| row.0));
    left.sort_unstable();
    searched.sort_unstable();
    assert_eq!(left, searched, "give the world a control, or do not cite it for the hazard");
}

#[test]
fn a_world_that_valkey_passes_too_has_no_stored_control() {
    let has =
        ["handover-chain", "handover-onward"].map(|it| has_stored_control(&built_in(it), &sets::read()));
    assert_eq!(has, [false, true]);
}

#[test]
#[ignore = "slow"]
fn the_searched_controls_fail() {
    for &(name, change, violated) in SEARCHED {
        let mut scenario = built_in(name);
        assert!(promises(&scenario, violated), "{name} does not promise {violated}");
        match change {
            Off(switch) => drop(scenario.switches.insert(switch.into(), false)),
            Snapshots => scenario.streams.as_mut().expect("streams").files = DataFiles::Snapshot,
            EverySecond => scenario.streams.as_mut().expect("streams").masters_sync = false,
            Fault(fault) => scenario.mutation = Some(fault),
        }
        // A node has this record only under the rule that reads it.
        let has_record = scenario.rules_of(None).expect("rules").former_owners_count;
        scenario.nodes.iter_mut().for_each(|node| node.former_owners.retain(|_| has_record));
        let world = World::new(scenario).expect("a world");
        let property = world.all_properties().into_iter().filter(|property| property.name() == violated);
        let report = world.search().only(property).stop_at_violation().run().expect("a report");
        assert!(report.counterexample(violated).is_some(), "{name} with {change:?} keeps {violated}");
    }
}
