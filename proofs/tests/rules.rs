//! Claim: each rule leads to its proof. The worlds, switches and seeded faults on its card exist,
//! and for each switch there is a world with its other value. The hardened rules need each
//! switch that they change.

use slotproof_model::check::cards::{cards, faults, switches};
use slotproof_model::check::scenario::{BUILT_IN, Expect};
use slotproof_model::check::world::World;
use slotproof_model::rules::{Coverage, KnownBug, Need, Product, Rules, Version};
use slotproof_proofs::rules::{NOT_SHOWN, entry, of_hardened, worlds_with_other_value};
use slotproof_proofs::{built_in, pages};

use crate::faults::CAUGHT;
use crate::ledger::LEDGER;

/// Returns the mistakes in the names on a card.
fn mistakes(card: &slotproof_model::check::cards::Card) -> Vec<String> {
    let (switches, faults) = (switches(), faults());
    let mut wrong = Vec::new();
    let no_world = card.worlds.iter().filter(|w| !BUILT_IN.iter().any(|(name, _)| name == *w));
    wrong.extend(no_world.map(|w| format!("no world {w}")));
    let no_switch = card.switches.iter().filter(|s| !switches.iter().any(|item| item.name == **s));
    wrong.extend(no_switch.map(|s| format!("no switch {s}")));
    let no_fault = card.faults.iter().filter(|(f, _)| !faults.iter().any(|item| item.name == *f));
    wrong.extend(no_fault.map(|(f, _)| format!("no fault {f}")));
    // `handover.rs` has the faults without a world.
    let of_worlds = card.faults.iter().filter(|(_, by)| by != slotproof_proofs::seeded::BY_PROOF);
    let not_caught = of_worlds.filter(|named| !CAUGHT.iter().any(|row| row.is_on_card(named)));
    wrong.extend(not_caught.map(|(f, property)| format!("no test in faults.rs catches {f} by {property}")));
    if card.worlds.is_empty() {
        wrong.push("no world".into());
    }
    if !card.source.contains("(7.0:") && !card.source.starts_with("none, ") {
        wrong.push("no line of cluster.c, and no reason for that".into());
    }
    wrong
}

#[test]
fn cards_name_what_exists() {
    let all = cards();
    assert!(all.len() > 30, "{} cards", all.len());
    for card in &all {
        assert_eq!(mistakes(card), [""; 0], "{}: {}", card.file, card.name);
    }
}

#[test]
fn a_card_with_wrong_names_is_found() {
    let mut card = cards().swap_remove(0);
    card.worlds = vec!["no-such-world".into()];
    card.switches = vec!["no_such_switch".into()];
    card.faults = vec![("NoSuchFault".into(), "S1".into())];
    card.source = "somewhere".into();
    assert_eq!(mistakes(&card).len(), 5, "{:?}", mistakes(&card));
}

#[test]
fn every_rule_has_a_counterexample_or_a_reason() {
    for card in cards() {
        let text = entry(&card, LEDGER, CAUGHT);
        let is_excused = NOT_SHOWN.iter().any(|(rule, _)| *rule == card.name);
        assert_eq!(
            text.contains(".txt)"),
            !is_excused,
            "{}: a world or a seeded fault on its card has a counterexample, unless `NOT_SHOWN` says why there is none",
            card.name
        );
    }
}

#[test]
fn every_seeded_fault_is_on_a_card() {
    let all = cards();
    for fault in faults() {
        let is_named = all.iter().any(|card| card.faults.iter().any(|(name, _)| *name == fault.name));
        assert!(is_named, "no card names the seeded fault {}", fault.name);
    }
}

#[test]
fn every_switch_is_run_with_both_values() {
    let all = cards();
    for switch in switches() {
        let name = &switch.name;
        assert!(all.iter().any(|card| card.switches.contains(name)), "no card names the switch {name}");
        assert!(
            !worlds_with_other_value(name).is_empty(),
            "{name}: no card that names it names a world with its other value"
        );
    }
}

/// Whether a world violates a property or a `[[never]]` if one switch has the value of Redis 7.0.
fn fails_without(switch: &str, name: &str, violated: &str) -> bool {
    let mut scenario = built_in(name);
    assert_eq!(scenario.rules_of(None).expect("rules"), Rules::hardened(), "{name}");
    assert!(scenario.nodes.iter().all(|node| node.rules.is_none()) && scenario.mutation.is_none(), "{name}");
    let is_promised = scenario.expect.get(violated) == Some(&Expect::Holds);
    let of_redis = Rules::switch(switch).expect("a switch").is_on(&Rules::redis_7_0());
    scenario.switches.insert(switch.into(), of_redis);
    let world = World::new(scenario).expect("a world");
    // The ledger shows that the unchanged world is as it expects.
    let is_denied = world.questions().iter().any(|q| q.name == violated && q.expected == Some(false));
    assert!(is_promised || is_denied, "{name} does not expect that {violated} holds");
    assert!(LEDGER.iter().any(|row| row.0 == name), "{name} is not in the ledger");
    let property = world.all_properties().into_iter().filter(|property| property.name() == violated);
    let report = world.search().only(property).stop_at_violation().run().expect("a report");
    report.counterexample(violated).is_some()
}

#[test]
#[ignore = "slow"]
fn the_hardened_rules_need_each_switch_that_they_change() {
    let tests = ["prompt", "failover"].map(|file| pages::read(&format!("harness/tests/{file}.rs"))).concat();
    let mut wrong = Vec::new();
    for switch in Rules::SWITCHES {
        let is_changed = switch.is_on(&Rules::hardened()) != switch.is_on(&Rules::redis_7_0());
        let is_right = match switch.need {
            Some(Need::World { world, violated, .. }) => fails_without(switch.name, world, violated),
            Some(Need::Speed { test, .. }) => is_changed && tests.contains(&format!("#[test]\nfn {test}(")),
            _ => !is_changed,
        };
        wrong.extend((!is_right).then_some(switch.name));
    }
    assert_eq!(wrong, [""; 0], "the table has no evidence for these switches, or a false one");
}

#[test]
fn a_world_that_does_not_need_a_switch_is_no_witness() {
    assert!(!fails_without("meet_once", "hardened-lost-vote", "L4"));
}

#[test]
fn tables_of_the_hardened_rules_are_current() {
    pages::compare("docs/reference/hardened-switches.md", &[("hardened", of_hardened())]);
}

#[test]
fn elections_wait_decides_the_seven_switches_that_have_no_value() {
    for rules in [Rules::redis_7_0(), Rules::hardened()] {
        let flipped = Rules { elections_wait: !rules.elections_wait, ..rules };
        let group: Vec<_> = flipped.differences(rules).filter(|s| s.name != "elections_wait").collect();
        assert_eq!(group.len(), 7);
        for switch in group {
            assert_eq!(switch.is_on(&flipped), !flipped.elections_wait, "{}", switch.name);
            let mut alone = rules;
            switch.set(&mut alone, !switch.is_on(&rules));
            assert_eq!(alone.differences(rules).map(|s| s.name).collect::<Vec<_>>(), [switch.name]);
        }
    }
}

#[test]
fn rules_are_written_and_read_by_names() {
    let rules = Rules { votes_repeat: Some(false), ..Rules::hardened() };
    let json = serde_json::to_value(rules).expect("JSON");
    assert!(json["elections_wait"] == false && json.get("ranks_are_unique").is_none(), "{json}");
    assert_eq!(serde_json::from_value::<Rules>(json).expect("rules"), rules);
    let read = serde_json::from_str::<Rules>;
    assert_eq!(
        read(r#"{"meet_once":false}"#).expect("rules"),
        Rules { meet_once: false, ..Rules::redis_7_0() }
    );
    assert!(read(r#"{"meet_twice":true}"#).is_err_and(|e| e.to_string().contains("meet_twice")));
}

#[test]
fn servers_have_the_switches_of_their_versions() {
    use Product::{Redis, Valkey};
    let changed = |product, version| {
        let differences = Rules::of(product, version).rules.differences(Rules::redis_7_0());
        differences.map(|switch| switch.name).collect::<Vec<_>>()
    };
    assert_eq!(changed(Redis, [7, 0, 15]), [""; 0]);
    assert_eq!(changed(Redis, [7, 0, 12]), ["not_claiming"]);
    assert_eq!(changed(Redis, [7, 0, 2]), ["not_claiming", "migrating_tryagain"]);
    let of_6_2 = [
        "link_names_sender",
        "not_claiming",
        "setslot_last_slot_follows",
        "follow_masters_master",
        "migrating_tryagain",
    ];
    assert_eq!(changed(Redis, [6, 2, 14]), of_6_2);
    assert_eq!(changed(Redis, [5, 0, 0]), of_6_2);
    // Valkey began as a copy of Redis 7.2.
    assert_eq!(changed(Valkey, [7, 2, 0]), changed(Valkey, [7, 2, 5]));
    assert!(changed(Valkey, [7, 2, 5]).iter().all(|name| changed(Redis, [7, 2, 5]).contains(name)));
    for (switch, product, before, since) in [
        ("lost_keys_stay_deleted", Redis, [7, 0, 15], [7, 2, 0]),
        ("foreign_keys_are_deleted", Redis, [8, 2, 9], [8, 4, 0]),
        ("slotless_masters_are_replaced", Valkey, [7, 2, 11], [8, 0, 0]),
        ("denial_sends_update", Valkey, [8, 0, 4], [8, 0, 5]),
        ("denial_sends_update", Valkey, [8, 1, 1], [8, 1, 4]),
        ("second_vote_waits", Valkey, [8, 0, 9], [8, 1, 0]),
        ("best_replica_asks_at_once", Valkey, [9, 0, 5], [9, 1, 0]),
    ] {
        let has = [before, since].map(|version| changed(product, version).contains(&switch));
        assert_eq!(has, [false, true], "{switch} in {product:?} {before:?} and {since:?}");
    }
    assert_eq!(Rules::of(Valkey, [10, 0, 0]).rules, Rules::of(Valkey, [9, 1, 99]).rules);
    for (product, version, coverage) in [
        (Redis, [7, 0, 15], Coverage::Exact),
        (Redis, [6, 2, 0], Coverage::Partial),
        (Redis, [8, 6, 9], Coverage::Partial),
        (Redis, [6, 0, 20], Coverage::Older),
        (Redis, [8, 8, 0], Coverage::Exact),
        (Redis, [8, 10, 0], Coverage::Newer),
        (Valkey, [7, 2, 4], Coverage::Partial),
        (Valkey, [9, 0, 5], Coverage::Partial),
        (Valkey, [9, 1, 2], Coverage::Exact),
        (Valkey, [9, 2, 0], Coverage::Newer),
    ] {
        assert_eq!(Rules::of(product, version).coverage, coverage, "{product:?} {version:?}");
    }
}

#[test]
fn the_page_of_each_bug_names_its_product_and_versions() {
    let hazards = pages::read("docs/reference/hazards.md");
    for bug in KnownBug::ALL {
        let heading = format!("{} ", bug.hazard);
        let page = hazards.split("\n## ").find(|page| page.starts_with(&heading)).expect("a page");
        let line = page.lines().find(|line| line.starts_with("- **Affected**")).expect("the versions");
        assert!(line.contains(&format!("{:?}", bug.product)), "{bug}: {line}");
        let named = |[a, b, c]: Version| {
            let text = if c == 0 { format!("{a}.{b}") } else { format!("{a}.{b}.{c}") };
            a > 0 && line.contains(&text)
        };
        let every = bug.until.is_none() && bug.from == [0, 0, 0];
        assert!(every || named(bug.from) || bug.until.is_some_and(named), "{bug}: {line}");
    }
}

#[test]
fn each_hazard_of_some_versions_is_a_known_bug() {
    let hazards = pages::read("docs/reference/hazards.md");
    let unlisted = hazards.split("\n## ").filter_map(|page| {
        let (name, affected) =
            (page.split(' ').next()?, page.lines().find(|it| it.contains("**Affected**"))?);
        let is_general = ["all versions", "7.0", "Slotproof"].iter().any(|word| affected.contains(word));
        let is_listed = KnownBug::ALL.iter().any(|bug| bug.hazard == name);
        (!is_listed && (!is_general || affected.contains("Valkey before"))).then_some(name)
    });
    // No range of releases is known for these.
    assert_eq!(unlisted.collect::<Vec<_>>(), ["H25", "H31", "H37"]);
}

#[test]
fn versions_have_the_bugs_of_their_range() {
    use Product::{Redis, Valkey};
    let of_redis_8 = "H02 H03 H04 H35 H38 H45 H46 H50 H67 H68 H69 H70 H71 H76 H80 H84 H89 H90";
    let of_valkey_9 = "H02 H03 H18 H26 H45 H65 H66 H67 H68 H69 H71 H74 H75 H81 H82 H83 H85 H86 H87 H88 H89";
    for (product, version, hazards) in [
        (Redis, [7, 0, 12], "H10 H35 H38 H40d H46 H50"),
        (Redis, [7, 0, 15], "H35 H38 H40d H45 H46 H50"),
        (Redis, [8, 8, 0], of_redis_8),
        (Redis, [8, 10, 3], of_redis_8),
        (Redis, [8, 12, 0], "H02 H03 H04 H38 H45 H46 H67 H68 H69 H70 H71 H76 H80 H84 H89 H90"),
        (Valkey, [8, 0, 4], "H18 H33 H36 H45 H55 H59 H60 H80 H81 H82 H86 H89"),
        (Valkey, [8, 0, 5], "H18 H36 H45 H55 H59 H60 H80 H81 H82 H86 H89"),
        (Valkey, [9, 0, 4], "H02 H03 H18 H45 H81 H82 H83 H86 H87 H88 H89"),
        (Valkey, [9, 1, 2], of_valkey_9),
    ] {
        let found: Vec<_> = product.known_bugs(version).map(|bug| bug.hazard).collect();
        assert_eq!(found.join(" "), hazards, "{product:?} {version:?}");
    }
}
