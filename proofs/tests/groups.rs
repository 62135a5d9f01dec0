//! Claim: a partition and the loss of a host are one fault each, and a partition also cuts replication.

use slotproof_model::check::scenario::Scenario;
use slotproof_proofs::{Explored, explore};

fn world(nodes: &str, rest: &str) -> Result<Scenario, String> {
    let head = "name = 'groups'\nfamily = 'failover'\nabout = 'A group.'\nrules = 'hardened'\nstale_headers = 0\n\
                key = [{ name = 'k', slot = 0, at = 'A' }]\nclient = [{ does = ['write'], follows = [] }]";
    Scenario::parse(&format!("{head}\n{nodes}\n{rest}")).map_err(|error| error.0)
}

fn explored(nodes: &str, rest: &str) -> Explored {
    let e = explore(world(nodes, rest).expect("a world"));
    assert!(e.report.complete(), "{:?}", e.report.bounds);
    e
}

const SHARD: &str =
    "slots = 1\nnode = [{ name = 'A', epoch = 1, slots = [0] }, { name = 'R', replica_of = 'A' }]";

/// Three masters with a replica each.
const ORDINARY: &str = "slots = 3
    node = [
        { name = 'A', epoch = 1, slots = [0] }, { name = 'RA', replica_of = 'A' },
        { name = 'B', epoch = 2, slots = [1] }, { name = 'RB', replica_of = 'B' },
        { name = 'C', epoch = 3, slots = [2] }, { name = 'RC', replica_of = 'C' },
    ]";

#[test]
fn a_replica_stays_behind_until_its_partition_heals() {
    for streams in ["", "[streams]"] {
        let stays_behind = |kind: &str| {
            let question = "reach = [{ name = 'behind', state = 'A.copy(k) != R.copy(k)', at_rest = true }]";
            explored(
                SHARD,
                &format!("{question}\n[faults]\n{kind} = {{ times = 1, nodes = ['R'] }}\n{streams}"),
            )
            .steps("behind")
            .is_some()
        };
        assert_eq!(["permanent_partitions", "partitions"].map(stays_behind), [true, false], "{streams}");
    }
}

#[test]
fn all_nodes_of_a_host_end_in_one_step() {
    let questions = "reach = [{ name = 'both', state = 'A.down && R.down' }, \
                     { name = 'one', state = 'A.down != R.down' }]";
    for (kind, until_one_is_back) in [("host_crashes", Some(2)), ("host_failures", None)] {
        let e =
            explored(SHARD, &format!("{questions}\n[faults]\n{kind} = {{ times = 1, nodes = ['A', 'R'] }}"));
        assert_eq!((e.steps("both"), e.steps("one")), (Some(1), until_one_is_back), "{kind}");
    }
}

#[test]
fn a_cluster_that_stays_down_does_not_test_that_it_serves() {
    let masters =
        "slots = 2\nnode = [{ name = 'A', epoch = 1, slots = [0] }, { name = 'B', epoch = 2, slots = [1] }]";
    for (kind, is_untried) in [("permanent_partitions", true), ("partitions", false)] {
        let e = explored(
            masters,
            &format!("[expect]\nL11 = 'holds'\n[faults]\n{kind} = {{ times = 1, nodes = ['A'] }}"),
        );
        assert_eq!(e.world.untried().contains_key("L11"), is_untried, "{kind}");
    }
}

#[test]
fn a_partition_needs_two_sides_and_the_whole_failure_detection() {
    let error = |nodes: &str, rest: &str| {
        world(
            SHARD,
            &format!(
                "[expect]\nL2 = 'holds'\n[faults]\npartitions = {{ times = 1, nodes = {nodes} }}\n{rest}"
            ),
        )
        .unwrap_err()
    };
    assert!(error("[]", "").contains("at least one node"));
    assert!(error("['A', 'R']", "").contains("not all nodes"));
    assert!(error("['A']", "[options]\nknown_failures = true").contains("no `known_failures`"));
}

#[test]
fn budgets_in_the_directives_of_version_2_keep_their_meaning() {
    let read = |text: &str| Scenario::parse(&format!("like = 'fd-3-crash'\n{text}"));
    let old = "directives = [{ nodes = ['A'], partitions = 1, host_crashes = 2 }, \
               { nodes = ['B', 'C'], partitions = 3, refused_migrates = 4, migration_barrier = 0 }]";
    let new = "directives = [{ nodes = ['A'] }, { nodes = ['B', 'C'], migration_barrier = 0 }]\n[faults]\n\
               partitions = [{ times = 1, nodes = ['A'] }, { times = 3, nodes = ['B', 'C'] }]\n\
               host_crashes = { times = 2, nodes = ['A'] }\nrefused_migrates = { times = 4, nodes = ['B', 'C'] }";
    let scenario = read(new).expect("a scenario");
    for version in ["", "version = 2\n"] {
        assert_eq!(read(&format!("{version}{old}")).as_ref(), Ok(&scenario));
    }
    let written = scenario.to_toml().expect("a text");
    assert!(written.starts_with("version = 3\n") && Scenario::parse(&written) == Ok(scenario), "{written}");
    assert!(read("").and_then(|it| it.to_toml()).expect("a text").starts_with("version = 2\n"));

    let error = |text: String| read(&text).expect_err("a mistake").to_string();
    assert!(error(format!("version = 3\n{old}")).contains("this budget stands in [faults]"));
    assert!(error(format!("{old}\n[faults]\npartitions = 0")).starts_with("line 4: `partitions` stands in"));
}

/// This is a sample of the orders of events.
#[test]
#[ignore = "slow"]
fn the_ordinary_cluster_replaces_the_master_of_a_host_that_is_lost_or_cut_off() {
    let codes =
        ["promises", "S2", "S3", "S5", "S6m", "S12", "L1", "L2", "L4", "L6", "L9", "L10", "L11", "L12"];
    let expected = codes.map(|code| format!("{code} = 'holds'\n")).concat();
    for kind in ["partitions", "permanent_partitions", "host_crashes", "host_failures"] {
        let rest = format!(
            "reach = [{{ name = 'replaced', state = 'RA.serves(k)' }}]\n[faults]\n{kind} = {{ times = 1, nodes = ['A', 'RB'] }}\n\
             [options]\nschedules = 1\nscheduled_ends = true\nclear_reports = true\n[expect]\n{expected}"
        );
        let e = explored(ORDINARY, &rest);
        assert_eq!((e.violated(), e.steps("replaced").is_some()), (Vec::new(), true), "{kind}");
    }
}
