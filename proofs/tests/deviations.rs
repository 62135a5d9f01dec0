//! Claim: a verdict under the rules of a real server names each deviation that its world can meet.

use slotproof_model::check::scenario::{Deviation, Scenario};
use slotproof_model::check::world::World;
use slotproof_proofs::{built_in, pages};

const PAGE: &str = "docs/compatibility.md";
const PAUSED_MASTER: &str = "the crash of a paused master";

/// Each deviation with a world that can meet it, and the lines of a script that this world needs for that.
const MET: &[(&str, &str, &[&str])] = &[
    ("own messages", "valkey-own-ping", &[]),
    ("own messages", "gossip-2", &["A: MEET A"]),
    ("second nodes", "gossip-second-node", &[]),
    ("full disks", "migration-full-disk", &[]),
    ("the choice of gossip", "fd-slotless", &[]),
    ("the expiry of reports", "fd-slotless", &[]),
    ("saving after a collision", "gossip-3-restart", &[]),
    ("new epochs", "liar-old-slots", &[]),
    ("following with slots", "failover-replica-with-slots", &[]),
    ("open slots of replicas", "failover-target", &[]),
    ("promotion by an UPDATE", "valkey-failover", &[]),
    ("FORGET during a failover", "failover-plain", &["D: FAILOVER", "A: FORGET D"]),
    ("replica migration", "failover-replica-migration", &[]),
    ("the rank of failed shards", "valkey-two-masters", &[]),
    ("the offset 0", "failover-plain", &["D: REPLICATE B", "D: FAILOVER"]),
    ("false offsets", "shard-restart-redis", &[]),
    ("offsets during a dump", "shard-restart-redis", &[]),
    ("saving before a dump (S19)", "shard-restart-redis", &[]),
    ("dumps during a failover", "shard-forced-during-sync", &[]),
    ("the history after a restart", "shard-restart-redis", &[]),
    ("SETSLOTSRANGE", "abort-during-ask", &["A: SETSLOTSRANGE 1 1 STABLE"]),
    ("the streams of jobs", "atomic-valkey", &[]),
    ("the lag and trim of Redis", "atomic-redis", &[]),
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
    let known = ["Names", "Flags", "Roles", "Hostnames", "Node table", "Invitations", "`bind-source-addr`"];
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
