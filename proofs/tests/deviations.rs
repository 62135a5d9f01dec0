//! Claim: a verdict under the rules of a real server names each deviation that its world can meet.

use slotproof_model::check::scenario::{Deviation, Scenario};
use slotproof_model::check::world::World;
use slotproof_proofs::{built_in, pages};

const PAGE: &str = "docs/server/compatibility.md";
const PAUSED_MASTER: &str = "whether a paused master crashes when it loses a slot";

/// Each deviation with a world that can meet it, and the lines of a script that this world needs for that.
const MET: &[(&str, &str, &[&str])] = &[
    ("how a node treats its own messages", "valkey-own-ping", &[]),
    ("how a node treats its own messages", "gossip-2", &["A: MEET A"]),
    ("how two nodes with one name are treated", "gossip-second-node", &[]),
    ("what a node does when its disk is full", "migration-full-disk", &[]),
    ("which peers a heartbeat gossips about", "fd-slotless", &[]),
    ("when failure reports expire", "fd-slotless", &[]),
    ("when a node saves its epoch after a collision", "gossip-3-restart", &[]),
    ("how a new config epoch is chosen", "liar-old-slots", &[]),
    ("what happens if a node with slots is to become a replica", "failover-replica-with-slots", &[]),
    ("when a replica closes its open slots", "failover-target", &[]),
    ("what a replica does if an UPDATE calls it a master", "valkey-failover", &[]),
    ("what FORGET does during a manual failover", "failover-plain", &["D: FAILOVER", "A: FORGET D"]),
    ("which orphaned master a replica moves to", "failover-replica-migration", &[]),
    ("which failed shard has its election first", "valkey-two-masters", &[]),
    (
        "which offset a master announces for a manual failover",
        "failover-plain",
        &["D: REPLICATE B", "D: FAILOVER"],
    ),
    ("whether a master believes a replica's impossible offset", "shard-restart-redis", &[]),
    ("which offset a replica announces during a full synchronisation", "shard-restart-redis", &[]),
    ("whether a replica saves its data before a full synchronisation", "shard-restart-redis", &[]),
    ("whether a replica loads a dump during a manual failover", "shard-forced-during-sync", &[]),
    ("whether a restarted master needs a full synchronisation", "shard-restart-redis", &[]),
    ("whether the command SETSLOTSRANGE exists", "abort-during-ask", &["A: SETSLOTSRANGE 1 1 STABLE"]),
    ("which commands an atomic migration forwards and accepts", "atomic-valkey", &[]),
    ("when a source of Redis pauses its writes and deletes moved keys", "atomic-redis", &[]),
    (PAUSED_MASTER, "atomic-redis", &[]),
];

fn is_named(deviation: &str, scenario: &Scenario, rules: &str) -> bool {
    let lines = Scenario { rules: rules.into(), ..scenario.clone() }.conditions();
    lines.iter().any(|(label, text)| *label == "RULES" && text.contains(deviation))
}

#[test]
fn each_deviation_is_named_where_a_world_can_meet_it() {
    let mut names = Vec::from_iter(MET.iter().map(|row| row.0));
    names.dedup();
    assert_eq!(names, Vec::from_iter(Deviation::ALL.iter().map(|it| it.name)));
    let plain = built_in("abort-during-ask");
    for (name, world, script) in MET {
        let mut scenario = built_in(world);
        if !script.is_empty() {
            assert!(!is_named(name, &scenario, "redis_7_0"), "{name}: without the script");
            scenario.operators[0].script = script.iter().map(ToString::to_string).collect();
        }
        let server = scenario.rules.replace("hardened", "redis_7_0");
        assert!(is_named(name, &scenario, &server), "{name} in {world}");
        assert!(!is_named(name, &scenario, "hardened") && !is_named(name, &plain, &server), "{name}");
    }
}

#[test]
fn the_crash_of_a_paused_master_is_named_for_the_releases_that_have_it() {
    assert!(is_named(PAUSED_MASTER, &built_in("handover-source-failover"), "redis_8"));
    let mut scenario = built_in("failover-plain");
    let script = ["D: FAILOVER", "B: SETSLOT 0 NODE B"].map(String::from);
    for line in &script {
        scenario.operators[0].script = vec![line.clone()];
        assert!(!is_named(PAUSED_MASTER, &scenario, "redis_8"), "only {line}");
    }
    scenario.operators[0].script = script.into();
    for rules in ["redis_7_2_0", "redis_8", "valkey_7_2_7", "valkey_8_0_1"] {
        assert!(is_named(PAUSED_MASTER, &scenario, rules), "{rules}");
    }
    for rules in ["redis_7_0", "valkey_8_0_2", "valkey_9_1", "hardened"] {
        assert!(!is_named(PAUSED_MASTER, &scenario, rules), "{rules}");
    }
    scenario.nodes[0].rules = Some("redis_8".into());
    assert!(is_named(PAUSED_MASTER, &scenario, "hardened"), "one such node is enough");
}

#[test]
fn tables_of_deviations_are_current() {
    let rows = Deviation::ALL.iter().map(|it| [it.name, it.core, it.servers, it.needs].map(String::from));
    let table = pages::table(["deviation", "here", "real servers", "named in a world with"], rows);
    pages::compare(PAGE, &[("deviations", table)]);
}

/// A further difference of the bus belongs into the table, unless it needs such an input too.
#[test]
fn the_other_differences_of_the_bus_need_an_input_that_no_world_has() {
    let page = pages::read(PAGE);
    let section = page.split("\n### ").find(|it| it.starts_with("The cluster bus")).expect("the section");
    let titles = Vec::from_iter(section.split("\n- ").skip(1).map(|it| it.split("**").nth(1).unwrap_or(it)));
    let known = [
        "A password",
        "Names",
        "Flags",
        "Roles",
        "Hostnames",
        "Node table",
        "Invitations",
        "`bind-source-addr`",
    ];
    assert_eq!(titles, known);
}

#[test]
fn only_its_switch_lets_a_node_read_its_own_heartbeat() {
    for (on, answer) in [(true, "yes"), (false, "no")] {
        let mut scenario = built_in("valkey-own-ping");
        scenario.switches.insert("own_heartbeat_sets_role".into(), on);
        let findings = World::new(scenario).expect("a world").check(100_000);
        assert_eq!(findings.result("A stays a master without slots").expect("asked").word(), answer);
    }
}
