//! Tests of the checks before the first slot opens, and of plans for nodes that refuse to answer.
//! `slotproof plan` and `slotproof cluster reshard` must agree in each of them.

use std::io;
use std::ops::ControlFlow;

use super::{OWN, REDIS, VALKEY, described, described_with, id, plan, small};
use crate::support::script::{Heard, bulk};
use crate::support::{
    LIMIT, PLAN_LIMIT, checked, done, key_of, operate, redis_8, refused, says, slotproof, started, tool,
    valkey,
};
use slotproof::admin::client::Access;
use slotproof::admin::manager::Move;
use slotproof::admin::reshard::Operator;
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node, Program};
use slotproof::lab::tools::{Output, run};

/// The arguments that move the first slot of one master to another.
fn moving<'a>(from: &'a str, to: &'a str) -> [&'a str; 6] {
    ["--from", from, "--to", to, "--slots", "1"]
}

/// The checks of this file are those of MIGRATE, also on servers that have an atomic migration.
const KEY_BY_KEY: [&str; 2] = ["--migration", "key-by-key"];

/// Plans the move without a crash.
fn quick_plan(from: &str, to: &str) -> io::Result<Output> {
    plan(&[&[from, "reshard", "--crashes", "0"][..], &moving(from, to), &KEY_BY_KEY].concat())
}

/// Makes the move, which must succeed.
fn reshard(from: &str, to: &str) -> io::Result<Output> {
    done(&[&["reshard", from, "--yes", "--accept-crashes"][..], &moving(from, to), &KEY_BY_KEY].concat())
}

/// Checks that both commands refuse the move with the same obstacles, which contain these texts.
#[track_caller]
fn both_refuse(entry: &str, from: &str, to: &str, texts: &[&str]) -> io::Result<()> {
    let planned = plan(&[&[entry, "reshard"][..], &moving(from, to), &KEY_BY_KEY].concat())?;
    assert_eq!(planned.status.code(), Some(2), "{}", planned.text());
    let words =
        [&["reshard", entry, "--yes", "--accept-crashes"][..], &moving(from, to), &KEY_BY_KEY].concat();
    let made = refused(&words, "No slot was moved");
    for text in texts {
        assert!(planned.stderr.contains(text), "no {text:?} in {}", planned.text());
        assert!(made.stderr.contains(text), "no {text:?} in {}", made.text());
    }
    Ok(())
}

/// Returns the `n`-th key of slot 0.
fn key(n: usize) -> String {
    format!("{{06S}}{n}")
}

fn used_memory(node: &Node) -> io::Result<u64> {
    let info = node.ask("INFO memory")?.text().unwrap_or_default();
    let used = info.lines().find_map(|line| line.trim_end().strip_prefix("used_memory:")?.parse().ok());
    used.ok_or_else(|| io::Error::other(info))
}

/// Twenty megabytes are to move to a master that has ten free, and then to one whose replica has.
fn keys_that_do_not_fit_stay(program: &Program) -> io::Result<()> {
    let cluster = small(program)?;
    let (target, source, replica) = (&cluster.nodes[0], &cluster.nodes[1], &cluster.nodes[3]);
    let (from, to, tag) = (source.address(), target.address(), key_of(5000, 0));
    let mut client = source.connect()?;
    for n in 0..200 {
        client.ask(&["SET", &format!("{{{tag}}}{n}"), &"x".repeat(100_000)])?;
    }
    for (node, name) in [(target, to.clone()), (replica, format!("the replica {}", replica.address()))] {
        node.ask("CONFIG SET maxmemory-policy allkeys-lru")?;
        node.ask(&format!("CONFIG SET maxmemory {}", used_memory(node)? + 10_000_000))?;
        both_refuse(&from, &from, &to, &[&format!(", and {name} has "), "(maxmemory). It would evict keys"])?;
        node.ask("CONFIG SET maxmemory 200mb")?;
    }
    assert_eq!(target.ask("DBSIZE")?, Value::Int(0), "the checks leave no key at the target");
    reshard(&from, &to)?;
    assert_eq!(target.ask("DBSIZE")?, Value::Int(200));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn keys_that_do_not_fit_are_not_moved() -> io::Result<()> {
    keys_that_do_not_fit_stay(&slotproof())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn keys_that_do_not_fit_into_valkey_are_not_moved() -> io::Result<()> {
    keys_that_do_not_fit_stay(&valkey())
}

#[test]
#[ignore = "needs Redis 8.8"]
fn keys_that_do_not_fit_into_redis_8_are_not_moved() -> io::Result<()> {
    keys_that_do_not_fit_stay(&redis_8())
}

fn large_keys_are_named(program: &Program) -> io::Result<()> {
    // Two of the three masters answer nothing while the key moves. That must not count as a failure.
    let cluster = Cluster::start(3, program, &["--cluster-node-timeout", "30000"], false)?;
    cluster.form(3)?;
    let (from, to) = (cluster.nodes[0].address(), cluster.nodes[1].address());
    let (mut client, value) = (cluster.nodes[0].connect()?, "v".repeat(10_000));
    for n in 0..2000 {
        client.ask(&["HSET", "{06S}huge", &n.to_string(), &value])?;
        client.ask(&["SET", &key(n), "small"])?;
    }
    for out in [quick_plan(&from, &to)?.success()?, reshard(&from, &to)?] {
        says(&out, &[&format!("[WARNING] {from} has 1 large key: \"{{06S}}huge\" (about 2")]);
    }
    checked(&cluster, 2001)
}

#[test]
#[ignore = "slow"]
fn a_large_key_is_named_before_it_moves() -> io::Result<()> {
    large_keys_are_named(&slotproof())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_large_key_of_valkey_is_named_before_it_moves() -> io::Result<()> {
    large_keys_are_named(&valkey())
}

#[test]
#[ignore = "needs Redis 8.8"]
fn a_large_key_of_redis_8_is_named_before_it_moves() -> io::Result<()> {
    large_keys_are_named(&redis_8())
}

/// What INFO of a scripted Redis with 1 MB of data and a limit of 2 MB says.
const LIMITED: &str = "redis_version:7.0.15\r\naof_enabled:1\r\nused_memory:1000000\r\nmaxmemory:2000000\r\n";
const ROOMY: &str = "redis_version:7.0.15\r\naof_enabled:1\r\nused_memory:1000000\r\nmaxmemory:0\r\n";

/// Starts three scripted masters, of which the first has one small key in slot 0. `differs` has the
/// replies that a test changes, by the beginning of their requests.
fn with_a_key(
    replicas: &[usize],
    info: &'static str,
    differs: &'static [(&str, &str)],
) -> io::Result<(String, Heard)> {
    described_with(3, replicas, info, move |node, request| {
        if let Some((_, reply)) = differs.iter().find(|(start, _)| request.starts_with(start)) {
            return Some(format!("{reply}\r\n"));
        }
        Some(match request {
            "CLUSTER COUNTKEYSINSLOT 0" if node == 0 => ":1\r\n".into(),
            "CONFIG GET cluster-node-timeout" => {
                format!("*2\r\n{}{}", bulk("cluster-node-timeout"), bulk("500"))
            }
            _ if request.starts_with("CLUSTER GETKEYSINSLOT 0") => format!("*1\r\n{}", bulk(&key(0))),
            _ if request.starts_with("MEMORY USAGE") => ":100\r\n".into(),
            _ if request.starts_with("TYPE") => "+string\r\n".into(),
            _ if request.starts_with("MIGRATE") => {
                "-ERR Target instance replied with error: MOVED 0 a:1\r\n".into()
            }
            _ => return None,
        })
    })
}

#[test]
fn no_slot_opens_before_an_obstacle_is_removed() -> io::Result<()> {
    type Case = (&'static str, &'static [(&'static str, &'static str)], &'static str);
    let cases: [Case; 5] = [
        (ROOMY, &[("MEMORY USAGE", ":1000000000")], "or set cluster-node-timeout to 42000 or more"),
        (ROOMY, &[("MIGRATE", "-IOERR error or timeout reading")], "gets no answer from 127.0.0.1:"),
        (ROOMY, &[("MIGRATE", "-ERR Target instance replied with error: NOAUTH")], "as it should: NOAUTH"),
        (ROOMY, &[("CONFIG GET tls-cluster", "*2\r\n+tls-cluster\r\n+yes")], "names no port"),
        (LIMITED, &[("MEMORY USAGE", "-NOPERM no")], "the keys need up to 1.1 MB"),
    ];
    for (info, differs, text) in cases {
        let (entry, heard) = with_a_key(&[0], info, differs)?;
        both_refuse(&entry, &id(0), &id(1), &[text])?;
        for line in heard.lock().expect("unpoisoned").iter() {
            assert!(!line.contains("SETSLOT"), "{line}");
            assert!(!line.contains("MIGRATE") || line.contains(" 0 50 COPY KEYS "), "{line}");
        }
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_refused_check_is_unknown_and_not_safe() -> io::Result<()> {
    let plan_of = |differs| {
        let (entry, _) = with_a_key(&[], ROOMY, differs)?;
        plan(&[&[&entry, "reshard", "--crashes", "0"][..], &moving(&id(0), &id(1))].concat())
    };
    says(&plan_of(&[])?.success()?, &["\nSAFE without a fault: "]);
    for (differs, text) in [
        (&[("MIGRATE", "-NOPERM no")], "It is not known whether 127.0.0.1:"),
        (&[("MEMORY USAGE", "-NOPERM no")], "It is not known how large 1 key at "),
        (&[("ACL LIST", "-ERR no")], "has the users of"),
        (&[("INFO commandstats", "-NOPERM no")], "has the commands that clients of"),
    ] {
        let out = plan_of(differs)?;
        assert_eq!(out.status.code(), Some(3), "{}", out.text());
        says(&out, &["\nSAFE without a fault, as far as it could be checked: ", text]);
    }
    // A renamed ACL stops no move, and becomes a condition of the verdict.
    let renamed = plan_of(&[("ACL LIST", "-ERR unknown command")])?.success()?;
    says(&renamed, &["if the nodes have the same users, commands and functions", "has the users of"]);
    Ok(())
}

#[test]
#[ignore = "long: 15 s"]
fn a_node_that_hides_its_rules_gets_the_weaker_ones() -> io::Result<()> {
    let denied = |_, request: &str| request.starts_with("CONFIG").then(|| "-NOPERM no\r\n".to_string());
    let (entry, _) = described_with(3, &[1], "slotproof_version:0.1.0\r\nmaster_link_status:up\r\n", denied)?;
    let out = plan(&[&[&entry, "reshard"][..], &moving(&id(0), &id(1))].concat())?;
    says(
        &out,
        &[
            "\nNOT SAFE against one crash: a key is lost",
            "and 3 other nodes is not known. The plan assumes redis_7_0",
        ],
    );
    assert!(!out.stdout.contains("Start the nodes with cluster-rules hardened"), "{}", out.text());
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_replica_that_does_not_answer_may_still_replace_its_master() -> io::Result<()> {
    let (entry, _) = described_with(3, &[1], REDIS, |node, _| (node == 3).then(|| "-NOAUTH no\r\n".into()))?;
    let out = plan(&[&[&entry, "reshard"][..], &moving(&id(0), &id(1))].concat())?;
    assert!(
        out.status.code() == Some(2) && out.stderr.contains("does not answer. Start it"),
        "{}",
        out.text()
    );
    let out = plan(&[&[&entry, "reshard", "--crashes", "0"][..], &moving(&id(0), &id(2))].concat())?;
    says(&out, &["[WARNING] There is no answer from 127.0.0.1:"]);
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_replica_that_lacks_a_write_is_not_counted_on() -> io::Result<()> {
    let broken = |node, request: &str| {
        let info = format!("{OWN}master_link_status:up\r\nslave_unapplied_write:HSETEX\r\n");
        (node == 3 && request.starts_with("INFO")).then(|| bulk(&info))
    };
    let (entry, _) = described_with(3, &[2], OWN, broken)?;
    let why = "(HSETEX). It confirms nothing and cannot be promoted";
    both_refuse(&entry, &id(0), &id(2), &[why, "del-node"])?;
    let out =
        plan(&[&[&entry, "reshard"][..], &moving(&id(0), &id(1)), &["--migration", "key-by-key"]].concat())?;
    says(&out, &[why, "another master fails permanently, and is not replaced"]);
    let replica = out.stdout.split("The replica ").nth(1).and_then(|rest| rest.split(' ').next());
    let out = plan(&[replica.expect("it is named"), "failover", "--force"])?;
    assert!(out.status.code() == Some(2) && out.stderr.contains("cannot be promoted"), "{}", out.text());
    Ok(())
}

#[test]
#[ignore = "slow"]
fn the_answer_names_its_rules() -> io::Result<()> {
    for (info, rules, exact) in [
        (OWN, "hardened", true),
        (REDIS, "redis_7_0", true),
        (VALKEY, "valkey_9_1", true),
        ("redis_version:8.8.0\r\n", "redis_8", true),
        ("redis_version:7.2.5\r\n", "redis_7_0", false),
    ] {
        let (entry, from, to) = (described(3, &[], info)?, id(0), id(1));
        let words = [&[&entry, "reshard", "--crashes", "0"][..], &moving(&from, &to)].concat();
        let text = plan(&words)?.success()?.stdout;
        assert!(text.contains("\nRules for ") && text.contains("only stand in for") != exact, "{text}");
        let json: serde_json::Value =
            serde_json::from_str(&plan(&[&words[..], &["--json"]].concat())?.stdout)?;
        assert!(json["rules"][0]["rules"] == rules && json["rules"][0]["exact"] == exact, "{json}");
        assert!(
            json["safe"] == true && json["verdict"].as_str().is_some_and(|it| text.contains(it)),
            "{json}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "long: 5 s"]
fn plan_and_reshard_print_the_same_verdict_and_limits() -> io::Result<()> {
    for (replicas, info) in [(&[][..], VALKEY), (&[0][..], REDIS)] {
        let (entry, from, to) = (described(3, replicas, info)?, id(0), id(1));
        // The command of a guarded move explores no crash.
        let planned = plan(&[&[&entry, "reshard", "--crashes", "0"][..], &moving(&from, &to)].concat())?;
        let asked = operate(
            &[&["reshard", &entry, "--plan-time", PLAN_LIMIT][..], &moving(&from, &to)].concat(),
            "no\n",
        )?;
        let is_shared = |line: &&str| {
            line.contains("SAFE without") || line.starts_with("Rules for") || line.starts_with("Not tried")
        };
        let shared: Vec<&str> = planned.stdout.lines().filter(is_shared).collect();
        assert_eq!(shared.len(), 3, "{}", planned.text());
        shared.iter().for_each(|line| says(&asked, &[&format!("{line}\n")]));
        says(&asked, &[planned.stdout.split_once("\nNot tried:").expect("a list").1]);
        says(&asked, &["several stale heartbeats", "in one step", "data on disk"]);
        assert_eq!(asked.stdout.contains("a slow replica"), !replicas.is_empty(), "{}", asked.text());
    }
    Ok(())
}

/// Returns a cluster whose first master runs `source` and has a key, and whose second one runs `target`.
fn with_a_key_at(source: &Program, target: &Program) -> io::Result<(Cluster, String, String)> {
    let cluster = started(&[source.clone(), target.clone(), target.clone()])?;
    cluster.form(3)?;
    cluster.nodes[0].ask(&format!("SET {} value", key(0)))?;
    let (from, to) = (cluster.nodes[0].address(), cluster.nodes[1].address());
    Ok((cluster, from, to))
}

#[test]
#[ignore = "needs Redis 8.8, Valkey 9.1 and redis-server 7.0"]
fn dumps_of_a_later_version_are_not_sent() -> io::Result<()> {
    for (source, version) in [(redis_8(), "RDB version 14"), (valkey(), "RDB version 80")] {
        let (cluster, from, to) = with_a_key_at(&source, &Program::Redis)?;
        both_refuse(&from, &from, &to, &["cannot read the keys of", version])?;
        checked(&cluster, 1)?;
        let (cluster, from, to) = with_a_key_at(&Program::Redis, &source)?;
        quick_plan(&from, &to)?.success()?;
        reshard(&from, &to)?;
        checked(&cluster, 1)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn expiring_fields_of_valkey_move_to_slotproof() -> io::Result<()> {
    let (cluster, from, to) = with_a_key_at(&valkey(), &slotproof())?;
    cluster.nodes[0].ask("HSETEX {06S}expiring EX 9000 FIELDS 1 field value")?;
    let expiry = cluster.nodes[0].ask("HPEXPIRETIME {06S}expiring FIELDS 1 field")?;
    reshard(&from, &to)?;
    assert_eq!(cluster.nodes[1].ask("HPEXPIRETIME {06S}expiring FIELDS 1 field")?, expiry);
    checked(&cluster, 2)
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn expiring_fields_are_not_sent_to_a_server_without_them() -> io::Result<()> {
    let (cluster, from, to) = with_a_key_at(&slotproof(), &Program::Redis)?;
    cluster.nodes[0].ask("HSETEX {06S}expiring EX 9000 FIELDS 1 field value")?;
    let out = quick_plan(&from, &to)?;
    assert!(out.text().contains("some hashes there have fields that expire"), "{}", out.text());
    checked(&cluster, 2)
}

#[test]
#[ignore = "needs Redis 8.8"]
fn a_type_of_redis_8_that_slotproof_lacks_is_not_sent() -> io::Result<()> {
    let (cluster, from, to) = with_a_key_at(&redis_8(), &slotproof())?;
    cluster.nodes[0].ask("VADD {06S}vectors VALUES 2 1 2 element")?;
    both_refuse(&from, &from, &to, &["cannot read the keys of"])?;
    checked(&cluster, 2)
}

/// The nodes speak TLS to each other, and this tool uses their plain ports.
#[test]
#[ignore = "needs Redis 8.8 and openssl"]
fn a_source_that_speaks_tls_is_given_the_port_for_it() -> io::Result<()> {
    let cluster = started(&[redis_8(), redis_8(), redis_8()])?;
    let [secret, cert] = ["key.pem", "cert.pem"].map(|name| cluster.dir().join(name).display().to_string());
    let request = ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost"];
    run("openssl", &[&request[..], &["-keyout", &secret, "-out", &cert]].concat(), "", LIMIT)?.success()?;
    let mut reserved = Vec::new();
    for node in &cluster.nodes {
        let [port, _] = slotproof::lab::ports::ReservedPort::for_node()?;
        node.ask(&format!(
            "CONFIG SET tls-cert-file {cert} tls-key-file {secret} tls-ca-cert-file {cert} tls-port {} \
             cluster-announce-bus-port {} tls-cluster yes",
            port.number,
            node.bus_port()
        ))?;
        reserved.push(port);
    }
    cluster.form(3)?;
    cluster.nodes[0].ask(&format!("SET {} value", key(0)))?;
    reshard(&cluster.nodes[0].address(), &cluster.nodes[1].address())?;
    assert_eq!(cluster.nodes[1].ask("DBSIZE")?, Value::Int(1));
    // A repair has to move a key of this open slot, in one direction or the other.
    let (source, target) = (&cluster.nodes[0], &cluster.nodes[1]);
    source.ask(&format!("SET {} stays", key_of(42, 0)))?;
    target.ask(&format!("CLUSTER SETSLOT 42 IMPORTING {}", source.id()?))?;
    source.ask(&format!("CLUSTER SETSLOT 42 MIGRATING {}", target.id()?))?;
    let mut client = target.connect()?;
    client.ask(&["ASKING"])?;
    client.ask(&["SET", &key_of(42, 1), "moved"])?;
    let printed = plan(&[&source.address(), "fix"])?.stdout;
    let is_named = |port: u16| printed.contains(&format!(" migrate 127.0.0.1 {port} "));
    assert!(reserved.iter().any(|port| is_named(port.number)), "{printed}");
    assert!(!cluster.nodes.iter().any(|node| is_named(node.port)), "{printed}");
    Ok(())
}

/// Valkey answers SETSLOT with NOREPLICAS while its replica stands still.
#[test]
#[ignore = "needs Valkey 9.1"]
fn a_stalled_replica_of_valkey_ends_in_true_counts() -> io::Result<()> {
    let cluster = small(&valkey())?;
    let (from, to) = (cluster.nodes[1].address(), cluster.nodes[0].address());
    cluster.nodes[0].ask(&format!("SET {} value", key(0)))?;
    cluster.wait("the replica has the key", |c| Ok(c.nodes[3].ask("DBSIZE")? == Value::Int(1)))?;
    cluster.nodes[0].ask("CONFIG SET repl-timeout 600")?;
    cluster.nodes[3].ask("CLIENT PAUSE 600000 WRITE")?;
    let words = [&["reshard", &from, "--yes", "--no-plan"][..], &moving(&from, &to), &KEY_BY_KEY].concat();
    let out = refused(&words, "have not confirmed SETSLOT 5000 IMPORTING within 17 s (NOREPLICAS");
    assert!(out.stderr.contains("0 of 1 slots are moved, and no slot is open"), "{}", out.text());
    cluster.nodes[3].ask("CLIENT UNPAUSE")?;
    done(&words).map(drop)
}

/// Redis 8 shows no key of a slot that it neither owns nor imports.
#[test]
#[ignore = "needs Redis 8.8"]
fn hidden_keys_at_the_target_stop_a_reshard_until_fix_has_run() -> io::Result<()> {
    let (cluster, from, to) = with_a_key_at(&redis_8(), &redis_8())?;
    let mut client = cluster.nodes[1].connect()?;
    client.ask(&["CLUSTER", "SETSLOT", "0", "IMPORTING", &cluster.nodes[0].id()?])?;
    client.ask(&["ASKING"])?;
    client.ask(&["SET", &key(1), "old"])?;
    client.ask(&["CLUSTER", "SETSLOT", "0", "STABLE"])?;
    both_refuse(&from, &from, &to, &[&format!("{to} hides 1 key"), "First: slotproof cluster fix"])?;
    done(&["fix", &from, "--yes", "--accept-misplaced"])?;
    reshard(&from, &to)?;
    checked(&cluster, 2)
}

/// The replica of the target stands still, so the target confirms no key until the replica is marked as
/// failed.
#[test]
fn a_reshard_goes_on_when_a_stalled_replica_is_marked_as_failed() -> io::Result<()> {
    let cluster = small(&slotproof())?;
    let (target, source, replica) = (&cluster.nodes[0], &cluster.nodes[1], &cluster.nodes[3]);
    source.ask(&format!("SET {} value", key_of(5000, 0)))?;
    let mut operator = Operator::connect(&source.address(), &Access::default())?;
    let name = |node: &Node| node.id()?.parse().map_err(io::Error::other);
    let it = Move { slot: 5000, from: name(source)?, to: name(target)? };
    replica.pause()?;
    let moved = operator.move_slots(&[it], &mut |_, _| ControlFlow::Continue(()));
    replica.resume()?;
    assert_eq!(moved?.slots, 1);
    assert_eq!([source.ask("DBSIZE")?, target.ask("DBSIZE")?], [Value::Int(0), Value::Int(1)]);
    Ok(())
}

#[test]
#[ignore = "needs Redis 8.8"]
fn a_replica_that_lacks_a_write_of_redis_8_is_named() -> io::Result<()> {
    let cluster = started(&[redis_8(), redis_8(), redis_8(), slotproof()])?;
    cluster.form(3)?;
    let (master, replica) = (&cluster.nodes[0], &cluster.nodes[3]);
    let reports =
        |text: &str| Ok(replica.ask("INFO replication")?.text().is_some_and(|info| info.contains(text)));
    replica.ask(&format!("CLUSTER REPLICATE {}", master.id()?))?;
    cluster.wait("the replica has the data", |_| reports("master_link_status:up"))?;
    master.ask("ARSET {06S}array 0 value")?;
    cluster.wait("the replica has met the write", |_| reports("slave_unapplied_write:"))?;
    let (from, to) = (cluster.nodes[1].address(), master.address());
    both_refuse(&from, &from, &to, &["could not apply a write of its master"])?;
    let out = plan(&[&replica.address(), "failover"])?;
    assert!(out.status.code() == Some(2) && out.stderr.contains("cannot be promoted"), "{}", out.text());
    done(&["del-node", &from, &replica.id()?])?;
    reshard(&from, &to).map(drop)
}

/// Redis 7.0 has no fields that expire.
#[test]
#[ignore = "needs redis-server 7.0"]
fn a_replica_of_another_server_that_has_discarded_a_write_gets_no_failover() -> io::Result<()> {
    let cluster = started(&[slotproof(), slotproof(), slotproof(), Program::Redis])?;
    cluster.form(3)?;
    let (master, replica) = (&cluster.nodes[0], &cluster.nodes[3]);
    let reports = |text: &str| Ok(replica.ask("INFO")?.text().is_some_and(|info| info.contains(text)));
    let audit = || {
        Ok::<_, io::Error>(run(&tool().to_string_lossy(), &["audit", &master.address()], "", LIMIT)?.stdout)
    };
    replica.ask(&format!("CLUSTER REPLICATE {}", master.id()?))?;
    cluster.wait("the replica has the data", |_| reports("master_link_status:up"))?;
    cluster.wait("all know its role", |it| {
        it.all(|node| Ok(node.ask("CLUSTER NODES")?.text().is_some_and(|it| it.contains("slave"))))
    })?;
    assert!(!audit()?.contains("replica-lacks-write"));
    master.ask("HSETEX {06S}expiring EX 9000 FIELDS 1 field value")?;
    cluster.wait("the replica has met the write", |_| reports("unexpected_error_replies:0").map(|it| !it))?;
    // Otherwise the tool would already miss that command at the replica.
    master.ask("CONFIG RESETSTAT")?;
    assert!(audit()?.contains("replica-lacks-write"));
    refused(&["failover", &replica.address()], "may lack writes of");
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1 and Redis 8.8"]
fn idempotent_producers_go_only_to_a_server_that_has_them() -> io::Result<()> {
    const MESSAGE: &str = "XADD {06S}stream IDMP producer 1 * field value";
    const WHY: &str = "streams there have idempotent producers";
    let (mut cluster, from, to) = with_a_key_at(&slotproof(), &valkey())?;
    cluster.nodes[0].ask("CONFIG SET stream-idmp-duration 86400")?;
    cluster.nodes[0].ask(MESSAGE)?;
    both_refuse(&from, &from, &to, &[WHY])?;
    cluster.add(&valkey())?;
    let (new, master) = (cluster.nodes[3].address(), cluster.nodes[0].id()?);
    refused(&["add-node", &new, &from, "--replica", "--master-id", &master], WHY);

    let (cluster, from, to) = with_a_key_at(&slotproof(), &redis_8())?;
    cluster.nodes[0].ask("CONFIG SET stream-idmp-duration 86400")?;
    let id = cluster.nodes[0].ask(MESSAGE)?;
    reshard(&from, &to)?;
    assert_eq!(cluster.nodes[1].ask(MESSAGE)?, id);
    Ok(())
}

/// The requests of a check take memory too. With two megabytes free, they must not make a node evict.
#[test]
#[ignore = "needs Redis 8.8"]
fn the_checks_evict_no_key_of_a_nearly_full_target() -> io::Result<()> {
    let (cluster, from, to) = with_a_key_at(&redis_8(), &redis_8())?;
    let target = &cluster.nodes[1];
    target.ask(&format!("SET {} value", key_of(6000, 0)))?;
    target.ask("CONFIG SET maxmemory-policy allkeys-lru")?;
    target.ask(&format!("CONFIG SET maxmemory {}", used_memory(target)? + 2_000_000))?;
    for scripts in ["+eval_ro", "-eval_ro"] {
        target.ask(&format!("ACL SETUSER default {scripts}"))?;
        quick_plan(&from, &to)?.success()?;
        assert_eq!(target.ask("DBSIZE")?, Value::Int(1), "{scripts}");
    }
    Ok(())
}
