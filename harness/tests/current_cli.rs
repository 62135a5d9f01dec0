//! Runs each `--cluster` command of `valkey-cli` 9.1 and `redis-cli` 8.8 against Slotproof nodes.

use std::io;
use std::path::Path;

use crate::support::{LIMIT, checked, key_of, redis_8, says, tool, valkey, with_default_guarantee};
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Program, wait_for};
use slotproof::lab::tools::run;

#[test]
#[ignore = "needs valkey-cli 9.1"]
fn valkey_cli_runs_all_cluster_commands() -> io::Result<()> {
    all_commands(&valkey(), "valkey-cli", "--cluster-replica")
}

#[test]
#[ignore = "long: 10 s, needs redis-cli 8.8"]
fn redis_cli_8_runs_all_cluster_commands() -> io::Result<()> {
    all_commands(&redis_8(), "redis-cli", "--cluster-slave")
}

/// The program `cli` is in the folder of its server. `as_replica` is its option for a new replica.
fn all_commands(server: &Program, cli: &str, as_replica: &str) -> io::Result<()> {
    let Program::Compatible(server) = server else { panic!("the server has no path") };
    let cli = server.with_file_name(cli);
    let manage = |line: String| {
        let words: Vec<&str> = ["--cluster"].into_iter().chain(line.split(' ')).collect();
        let out = run(&cli.to_string_lossy(), &words, "", LIMIT)?.success();
        let out = out.map_err(|e| io::Error::other(format!("{line}: {e}")))?;
        assert!(!out.text().contains("[ERR]"), "{line}: {}", out.text());
        Ok::<_, io::Error>(out)
    };
    let mut cluster = Cluster::new(&["--repl-diskless-sync-delay", "0"], false)?;
    for n in 0..3 {
        // `set-timeout` sends CONFIG REWRITE, which needs a file.
        let file = cluster.dir().join(format!("{n}.conf"));
        std::fs::write(&file, "")?;
        cluster.add(&Program::Slotproof(tool().into(), vec!["node".into(), file.display().to_string()]))?;
    }
    let [a, b, c] = [0, 1, 2].map(|n| cluster.nodes[n].address());
    manage(format!("create {a} {b} {c} --cluster-yes"))?;
    cluster.wait_settled()?;
    let [first, second] = [cluster.nodes[0].id()?, cluster.nodes[1].id()?];
    for slot in 0..4 {
        cluster.nodes[0].ask(&format!("SET {} value", key_of(slot, 0)))?;
    }
    cluster.nodes[0].connect()?.ask(&["FUNCTION", "LOAD", LIBRARY])?;
    says(&manage(format!("check {a} --cluster-search-multiple-owners"))?, &["All 16384 slots covered"]);
    says(&manage(format!("info {b}"))?, &["[OK] 4 keys in 3"]);
    says(&manage(format!("call {a} cluster myid"))?, &[&first, &second]);
    says(&manage(format!("set-timeout {a} 20000"))?, &["3 OK, 0 ERR"]);

    manage(format!(
        "reshard {a} --cluster-from {first} --cluster-to {second} --cluster-slots 3 --cluster-yes"
    ))?;
    cluster.wait_settled()?;
    assert_eq!(cluster.nodes[1].ask("DBSIZE")?, Value::Int(3));

    cluster.nodes[1].ask(&format!("CLUSTER SETSLOT 3 IMPORTING {first}"))?;
    cluster.nodes[0].ask(&format!("CLUSTER SETSLOT 3 MIGRATING {second}"))?;
    manage(format!("fix {a} --cluster-yes"))?;
    cluster.wait_settled()?;
    assert_eq!(cluster.nodes[1].ask("DBSIZE")?, Value::Int(4));

    says(&manage(format!("rebalance {a} --cluster-threshold 0.01"))?, &["Moving"]);
    cluster.wait_settled()?;
    checked(&cluster, 4)?;

    let replica = cluster.add(&with_default_guarantee())?;
    let replica = &cluster.nodes[replica];
    manage(format!("add-node {} {a} {as_replica}", replica.address()))?;
    let id = replica.id()?;
    cluster.wait("all know the replica", |c| {
        c.all(|node| Ok(node.view()?.iter().any(|seen| seen.id == id && seen.flags.contains("slave"))))
    })?;
    manage(format!("del-node {a} {id}"))?;
    assert_eq!((replica.view()?.len(), cluster.nodes[0].view()?.len()), (1, 3));
    drop(cluster.nodes.pop());

    let mut outside = Cluster::new(&["--cluster-enabled", "no"], false)?;
    outside.add(&with_default_guarantee())?;
    (0..20).try_for_each(|n| outside.nodes[0].ask(&format!("SET imported-{n} {n}")).map(drop))?;
    manage(format!("import {a} --cluster-from {}", outside.nodes[0].address()))?;
    checked(&cluster, 24)?;

    let backup = tempfile::tempdir()?;
    manage(format!("backup {a} {}", backup.path().display()))?;
    assert_eq!(keys_in_dumps(backup.path(), &mut outside)?, 24);
    Ok(())
}

/// `add-node` copies the functions of the cluster.
const LIBRARY: &str = "#!lua name=library\nredis.register_function('one', function() return 1 end)";

/// Loads each dump of a folder into the node of `outside`, and returns the sum of their keys.
fn keys_in_dumps(folder: &Path, outside: &mut Cluster) -> io::Result<i64> {
    let (node, mut sum) = (&mut outside.nodes[0], 0);
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "rdb") {
            node.kill();
            std::fs::copy(path, node.dir.join("dump.rdb"))?;
            node.restart()?;
            wait_for("the dump is loaded", || node.ask("DBSIZE").map(|_| true))?;
            let Value::Int(keys) = node.ask("DBSIZE")? else { panic!("DBSIZE is a number") };
            sum += keys;
        }
    }
    Ok(sum)
}
