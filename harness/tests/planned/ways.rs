//! Tests that a plan judges each node by its own version and settings, and compares the two ways to move
//! slots.

use std::io;

use serde_json::Value as Json;
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node, Program};
use slotproof::lab::tools::run;
use slotproof_model::NodeId;
use slotproof_model::recipe::{Atomic, Method, SlotMove, Step};

use super::{REDIS, VALKEY, described_with, directive, id, plan};
use crate::support::script::bulk;
use crate::support::{LIMIT, redis_8, says, started, valkey};

const REDIS_8: &str = "redis_version:8.8.0\r\n";
const NO_CRASH: [&str; 2] = ["--crashes", "0"];

/// Starts scripted masters with these fields of INFO. `differs` has further replies.
fn masters(
    infos: &'static [&'static str],
    differs: impl Fn(usize, &str) -> Option<String> + Copy + Send + Sync + 'static,
) -> io::Result<String> {
    let reply = move |node: usize, request: &str| match request {
        "INFO" => Some(bulk(infos[node])),
        "INFO commandstats" => differs(node, request).or_else(|| Some(bulk(""))),
        _ => differs(node, request),
    };
    Ok(described_with(infos.len(), &[], REDIS, reply)?.0)
}

/// Plans to move slots from the first master to the second. Returns the JSON, and the texts of the worlds.
fn planned(entry: &str, options: &[&str]) -> io::Result<(Json, Vec<String>)> {
    let dir = tempfile::tempdir()?;
    let words = [entry, "reshard", "--from", &id(0), "--to", &id(1), "--json"];
    let out = plan(&[&words, options, &["--worlds", &dir.path().to_string_lossy()]].concat())?;
    let json = serde_json::from_str(&out.stdout).map_err(|_| io::Error::other(out.text()))?;
    let worlds = std::fs::read_dir(dir.path())?.map(|file| std::fs::read_to_string(file?.path()));
    Ok((json, worlds.collect::<io::Result<_>>()?))
}

fn any_has(worlds: &[String], text: &str) -> bool {
    worlds.iter().any(|world| world.contains(text))
}

/// A target that ends after it has taken the slots comes back when the source accepts writes again (H03).
#[test]
#[ignore = "long: 10 s"]
fn each_way_has_its_own_risks_and_only_one_is_explored() -> io::Result<()> {
    for (infos, command) in [(&[VALKEY; 3], "MIGRATESLOTS"), (&[REDIS_8; 3], "MIGRATION IMPORT")] {
        let entry = masters(infos, |_, _| None)?;
        let (json, _) = planned(&entry, &NO_CRASH)?;
        let ways = &json["migration"];
        assert!(ways["planned"] == "key-by-key" && ways["safer"] == "not-compared", "{json}");
        assert!(ways["ways"][0]["evidence"] == "none" && ways["ways"][0]["complete"] == false, "{json}");
        let (json, worlds) = planned(&entry, &[NO_CRASH, ["--migration", "atomic"]].concat())?;
        assert!(json["safe"] == true && json["complete"] == true, "{json}");
        assert!(worlds.iter().all(|it| it.contains(command) && it.contains("[[reach]]")), "{worlds:?}");
        assert!(any_has(&worlds, "job_losses") && json["not_tried"].to_string().contains("H03"), "{json}");

        for (way, loses) in [("auto", false), ("atomic", true)] {
            let (json, worlds) = planned(&entry, &["--migration", way])?;
            assert_eq!(any_has(&worlds, command), loses, "only the way that is taken is explored");
            assert_eq!(json["risks"]["added"].to_string().contains("a key can be lost"), loses, "{json}");
            assert_eq!(json["needs_accept_crashes"], loses, "{json}");
        }
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn writes_that_a_job_loses_make_the_atomic_way_unsafe() -> io::Result<()> {
    const SCRIPTS: &str = "cmdstat_multi:calls=2,usec=1\r\ncmdstat_fcall:calls=1,usec=1\r\n";
    for (infos, counters, safer) in [
        (&[REDIS_8; 3], Some("cmdstat_msetex:calls=1,usec=1\r\n"), "key-by-key"),
        (&[VALKEY; 3], Some(SCRIPTS), "key-by-key"),
        (&[REDIS_8; 3], Some(SCRIPTS), "not-compared"),
        (&[VALKEY; 3], None, "not-compared"),
    ] {
        let entry = masters(infos, move |node, request| {
            (node == 0 && request == "INFO commandstats")
                .then(|| counters.map_or("-NOPERM no\r\n".into(), bulk))
        })?;
        let (json, _) = planned(&entry, &NO_CRASH)?;
        let ways = &json["migration"];
        assert_eq!(ways["safer"], safer, "{json}");
        if counters.is_some() {
            assert_eq!(ways["planned"], "key-by-key", "{json}");
        } else {
            // The commands in use are not known either, so a change takes neither way.
            assert!(ways["ways"][0]["complete"] == false && ways["ways"][1]["complete"] == false, "{json}");
        }
        assert_eq!(ways["ways"][0]["without_faults"] == "key-lost", safer == "key-by-key", "{json}");
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn other_programs_take_their_own_ways() -> io::Result<()> {
    let (valkey, redis) = (masters(&[VALKEY; 3], |_, _| None)?, masters(&[REDIS_8; 3], |_, _| None)?);
    let older = masters(&[REDIS_8, REDIS_8, REDIS], |_, _| None)?;
    for (entry, options, way, program) in [
        (&redis, &["redis-cli"][..], "atomic", "redis-cli 8.10 or later"),
        (&redis, &["redis-cli", "--migration", "key-by-key"], "key-by-key", "redis-cli 7.0 to 8.8"),
        (&redis, &["valkey-cli"], "key-by-key", "valkey-cli"),
        (&older, &["redis-cli"], "key-by-key", "redis-cli 7.0 or later"),
        (&older, &["slotproof"], "key-by-key", ""),
        (&older, &["slotproof", "--migration", "atomic"], "atomic", ""),
        (&valkey, &["redis-cli"], "key-by-key", "redis-cli 7.0 or later"),
        (&valkey, &["valkey-cli"], "key-by-key", "without --cluster-use-atomic-slot-migration"),
        (&valkey, &["valkey-cli", "--migration", "atomic"], "atomic", "with --cluster-use-atomic"),
    ] {
        let (json, worlds) = planned(entry, &[&NO_CRASH[..], &["--by"], options].concat())?;
        let (ways, by) = (&json["migration"], json["by"].as_str().unwrap_or_default());
        assert!(ways["planned"] == way && by.starts_with(options[0]), "{json}");
        assert!(ways["program"].as_str().unwrap_or_default().contains(program), "{json}");
        assert_eq!(any_has(&worlds, "SETSLOT"), way == "key-by-key", "{worlds:?}");
        assert_eq!(any_has(&worlds, "current_epoch >"), options[0] == "slotproof", "{worlds:?}");
    }
    let out = plan(&[&older, "reshard", "--from", &id(0), "--to", &id(2), "--migration", "atomic"])?;
    assert!(out.status.code() == Some(2) && out.stderr.contains("no atomic migration"), "{}", out.text());
    Ok(())
}

#[test]
#[ignore = "slow"]
fn masters_that_differ_do_not_stand_for_one_another() -> io::Result<()> {
    let infos = &[REDIS, REDIS, REDIS, "valkey_version:8.0.2\r\n", "redis_version:99.0.0\r\n", REDIS];
    let entry = masters(infos, |node, request| {
        (node == 2 && request == "CONFIG GET cluster-allow-replica-migration").then(|| directive("no"))
    })?;
    let (json, worlds) = planned(&entry, &NO_CRASH)?;
    assert!(any_has(&worlds, "\"valkey_8_0_2\"") && any_has(&worlds, "allow_replica_migration = false"));
    let rules = json["rules"].as_array().expect("a list");
    let newer: Vec<_> = rules.iter().filter(|it| it["newer_than_known"] == true).collect();
    assert!(rules.len() == 4 && newer.len() == 1 && newer[0]["server"] == "redis 99.0.0", "{json}");
    assert!(rules.iter().any(|it| it["settings"][0] == "cluster-allow-replica-migration no"), "{json}");
    Ok(())
}

/// The directive decides whether clients can write after another master has ended.
#[test]
#[ignore = "slow"]
fn a_directive_that_is_not_shown_is_tried_with_both_values() -> io::Result<()> {
    let states = |value: Option<&'static str>| {
        let entry = masters(&[REDIS; 3], move |_, request| {
            (request == "CONFIG GET cluster-require-full-coverage")
                .then(|| value.map_or("-NOPERM no\r\n".into(), directive))
        })?;
        let (json, _) = planned(&entry, &[])?;
        assert_eq!(json["warnings"].to_string().contains("require-full-coverage"), value.is_none());
        let is_death = |it: &&Json| it["fault"] == "another master fails permanently, and is not replaced";
        let world = json["trials"].as_array().and_then(|all| all.iter().find(is_death));
        Ok::<_, io::Error>(world.and_then(|it| it["states"].as_u64()).expect("a number"))
    };
    let (yes, no) = (states(Some("yes"))?, states(Some("no"))?);
    assert_ne!(yes, no);
    assert_eq!(states(None)?, yes + no);
    Ok(())
}

/// Returns the commands that a node has got and that change slots, in lower case.
fn changes(node: &Node) -> io::Result<Vec<String>> {
    let Value::Array(entries) = node.ask("SLOWLOG GET 1000")? else { return Ok(Vec::new()) };
    let line = |entry: &Value| {
        let Value::Array(fields) = entry else { return None };
        let Value::Array(words) = fields.get(3)? else { return None };
        let line = words.iter().filter_map(Value::text).collect::<Vec<_>>().join(" ");
        // `valkey-cli` sends a zero byte after SLOTSRANGE.
        Some(line.to_lowercase().replace('\0', "").strip_prefix("cluster ")?.to_string())
    };
    let is_change =
        |line: &String| ["setslot", "migrateslots", "migration import"].iter().any(|it| line.starts_with(it));
    Ok(entries.iter().rev().filter_map(line).filter(is_change).collect())
}

/// Plans a move on real nodes, lets the real program make it, and compares its commands with the recipe.
fn program_follows_its_recipe(server: &Program, by: &str, atomic: Option<Atomic>) -> io::Result<()> {
    let cluster: Cluster = started(&[server.clone(), server.clone(), server.clone()])?;
    cluster.form(3)?;
    let ids = cluster.nodes.iter().map(|n| n.id()?.parse().map_err(|_| io::Error::other("no id")));
    let ids: Vec<NodeId> = ids.collect::<io::Result<_>>()?;
    let (entry, from, to) = (cluster.nodes[0].address(), ids[0].to_string(), ids[1].to_string());
    cluster.nodes[0].ask("CONFIG SET cluster-allow-replica-migration no")?;
    let way = if atomic.is_some() { "atomic" } else { "key-by-key" };
    let words = [&*entry, "reshard", "--from", &from, "--to", &to, "--by", by, "--migration", way];
    let out = plan(&[&words[..], &NO_CRASH].concat())?.success()?;
    says(&out, &["\nSAFE without a fault", ", with cluster-allow-replica-migration no"]);

    cluster.nodes.iter().try_for_each(|node| node.ask("CONFIG SET slowlog-log-slower-than 0").map(drop))?;
    let info = cluster.nodes[0].ask("INFO server")?.text().unwrap_or_default();
    let executable = info.lines().find_map(|line| line.strip_prefix("executable:")).unwrap_or_default();
    let program = std::path::Path::new(executable.trim()).with_file_name(by);
    let mut words = vec!["--cluster", "reshard", &entry, "--cluster-from", &from, "--cluster-to", &to];
    words.extend(["--cluster-slots", "1", "--cluster-yes"]);
    words.extend(atomic.map(|_| "--cluster-use-atomic-slot-migration"));
    run(&program.to_string_lossy(), &words, "", LIMIT)?.success()?;

    let mut recipe = SlotMove::new(ids[0], ids[1]).with_others([ids[2]]);
    recipe.method = Method::RedisCli;
    let sent = |step: Step| match step {
        Step::Send { at, command, .. } => Some((at, command.text("0", &NodeId::to_string))),
        _ => None,
    };
    let expected: Vec<(NodeId, String)> = match atomic {
        Some(atomic) => vec![(atomic.asks(ids[0], ids[1]), atomic.start("0 0", &to))],
        None => recipe.steps().into_iter().filter_map(sent).collect(),
    };
    for (node, id) in cluster.nodes.iter().zip(&ids) {
        let own = expected.iter().filter(|(at, _)| at == id).map(|(_, text)| text.to_lowercase());
        assert_eq!(changes(node)?, own.collect::<Vec<_>>());
    }
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn valkey_cli_sends_what_was_planned() -> io::Result<()> {
    program_follows_its_recipe(&valkey(), "valkey-cli", None)?;
    program_follows_its_recipe(&valkey(), "valkey-cli", Some(Atomic::Valkey))
}

#[test]
#[ignore = "needs Redis 8.8"]
fn redis_cli_of_redis_8_sends_what_was_planned() -> io::Result<()> {
    program_follows_its_recipe(&redis_8(), "redis-cli", None)
}
