//! Tests of a move in a Valkey cluster with several databases.

use std::io;

use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node};

use super::{KEYS, REPLICA, SOURCE, Stage, TARGET, shows, words};
use crate::support::{done, refused, says, valkey};

const OPTIONS: [&str; 2] = ["--cluster-databases", "4"];

fn ask_in(node: &Node, database: u32, request: &str) -> io::Result<Value> {
    let mut client = node.connect()?;
    client.ask(&["SELECT", &database.to_string()])?;
    client.ask(&words(request))
}

/// Gives a database the names that database 0 has, with other values.
fn fill(source: &Node, database: u32) -> io::Result<()> {
    (0..KEYS).try_for_each(|n| ask_in(source, database, &format!("SET {{06S}}{n} {database}:{n}")).map(drop))
}

fn has_database(owner: &Node, database: u32) -> io::Result<()> {
    for n in 0..KEYS {
        assert_eq!(
            ask_in(owner, database, &format!("GET {{06S}}{n}"))?.text(),
            Some(format!("{database}:{n}"))
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn each_key_stays_in_its_database() -> io::Result<()> {
    // A replica of another master leaves the move without a journal.
    for followed in [SOURCE, TARGET, 2] {
        let stage = Stage::with(&valkey(), followed, &OPTIONS)?;
        let [source, target] = [SOURCE, TARGET].map(|n| &stage.0.nodes[n]);
        [1, 3].into_iter().try_for_each(|database| fill(source, database))?;
        refused(
            &words(&stage.reshard("--migration atomic --accept-crashes")),
            "can write to the wrong database",
        );
        says(&done(&words(&stage.reshard("--accept-crashes")))?, &["The move of 105 keys"]);
        stage.has_all_keys(TARGET)?;
        [1, 3].into_iter().try_for_each(|database| has_database(target, database))?;
        says(&done(&["check", &source.address()])?, &["[OK] All 16384 slots covered"]);
    }
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn the_journal_of_a_killed_tool_returns_to_its_database() -> io::Result<()> {
    let mut stage = Stage::with(&valkey(), TARGET, &OPTIONS)?;
    let source = &stage.0.nodes[SOURCE];
    source.ask("FLUSHALL")?;
    fill(source, 2)?;
    drop(stage.stall()?);
    stage.replace(TARGET)?;
    let line = format!("fix {} --yes --fix-with-unreachable-masters", stage.0.nodes[SOURCE].address());
    assert!(stage.start(&line)?.0.wait()?.success());
    assert_eq!((stage.0.nodes[REPLICA].ask("DBSIZE")?, stage.journals()), (Value::Int(0), 0));
    has_database(&stage.0.nodes[REPLICA], 2)
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn no_slot_opens_towards_a_node_that_lacks_a_database() -> io::Result<()> {
    let cluster = Cluster::start(1, &valkey(), &OPTIONS, false)?;
    let other = Cluster::start(1, &valkey(), &[], false)?;
    cluster.form(1)?;
    let [from, to] = [&cluster, &other].map(|it| it.nodes[0].address());
    done(&["add-node", &to, &from])?;
    fill(&cluster.nodes[0], 1)?;
    for how in ["--accept-crashes", "--no-plan"] {
        let line = format!("reshard {from} --to {to} --ranges 0 --yes {how}");
        refused(&words(&line), "has keys in database 1, which another node of the move refuses");
    }
    assert!(!shows(&cluster.nodes[0], "CLUSTER NODES", "[")?);
    has_database(&cluster.nodes[0], 1)
}
