//! Tests of `cluster backup` and `cluster restore`.

mod copies;
mod directories;
mod plain;

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde_json::json;
use slotproof::admin::resp::{Value, info_field};
use slotproof::lab::client::Client;
use slotproof::lab::cluster::{Cluster, Program};
use slotproof::lab::tools::run;
use slotproof_node::data::{EncodingLimits, Value as Stored};
use slotproof_node::rdb::RdbFile;
use tempfile::TempDir;

use crate::support::{LIMIT, done, key_of, redis_8, refused, says, slotproof, valkey};

const WRITES: &str = "SET text v PXAT 4000000000000, SET number 7, RPUSH list a 2 c, SADD set a b, SADD ints 1 2, \
    HSET hash f v g 2, ZADD zset 0.1 a -inf b, PFADD hll a b, XADD stream 1-1 f v, XADD stream 2-1 f 5";
const READS: &str = "GET text, PEXPIRETIME text, GET number, LRANGE list 0 -1, SMISMEMBER set a b c, SMEMBERS ints, \
    HMGET hash f g, ZRANGEBYSCORE zset 0.1 0.1, PFCOUNT hll, XRANGE stream - +, XPENDING stream g, LRANGE large 0 -1";
const KEYS: &str = "10 keys";

fn formed(program: &Program, masters: usize, options: &[&str]) -> io::Result<Cluster> {
    let cluster =
        Cluster::start(masters, program, &[&["--repl-diskless-sync-delay", "0"], options].concat(), false)?;
    cluster.form(masters).map(|()| cluster)
}

fn entry(cluster: &Cluster) -> String {
    cluster.nodes[0].address()
}

fn name(directory: &Path) -> &str {
    directory.to_str().expect("a name in UTF-8")
}

/// Sends requests that commas separate, each to the owner of its second word.
fn send(cluster: &Cluster, requests: &str) -> io::Result<Vec<Value>> {
    let mut client = Client::new(&[entry(cluster)])?;
    let requests = requests.split(", ").map(|line| line.split(' ').collect::<Vec<_>>());
    requests.map(|words| client.call(words[1].as_bytes(), &words).done()?.ok()).collect()
}

/// Writes a key of each type, one that needs several requests, and a library.
fn fill(cluster: &Cluster) -> io::Result<()> {
    send(cluster, WRITES)?;
    send(cluster, &format!("RPUSH large{}", format!(" {}", "x".repeat(2100)).repeat(512)))?;
    let mut client = Client::new(&[entry(cluster)])?;
    for line in ["XGROUP CREATE stream g 0", "XREADGROUP GROUP g c STREAMS stream >", "XDEL stream 1-1"] {
        client.call(b"stream", &line.split(' ').collect::<Vec<_>>()).done()?.ok()?;
    }
    let library = "#!lua name=lib\nredis.register_function('one', function() return 1 end)";
    cluster.nodes[0].connect()?.ask(&["FUNCTION", "LOAD", library]).map(drop)
}

fn saved(cluster: &Cluster) -> io::Result<TempDir> {
    let directory = TempDir::new()?;
    done(&["backup", &entry(cluster), name(directory.path())]).map(|_| directory)
}

fn restores(directory: &Path, from: &Cluster, to: &Cluster) -> io::Result<()> {
    says(&done(&["restore", &entry(to), name(directory)])?, &[&format!("Restored and verified {KEYS}")]);
    assert!(send(to, READS)? == send(from, READS)?);
    assert!(to.all(|node| Ok(node.ask("FCALL one 0")? == Value::Int(1)))?);
    Ok(())
}

/// Brings the keys from a server to Slotproof and back, also with a backup of the server's own program.
fn there_and_back(program: &Program, cli: &Path, has_expiring_fields: bool) -> io::Result<()> {
    let (theirs, ours) =
        (formed(program, 2, &[])?, formed(&slotproof(), 1, &["--cluster-announce-ip", "127.0.0.1"])?);
    theirs.nodes[1].ask("CONFIG SET repl-diskless-sync no")?;
    fill(&theirs)?;
    let of_cli = TempDir::new()?;
    run(name(cli), &["--cluster", "backup", &entry(&theirs), name(of_cli.path())], "", LIMIT)?.success()?;
    restores(of_cli.path(), &theirs, &ours)?;
    let expire = "HPEXPIREAT hash 4000000000000 FIELDS 1 f";
    if has_expiring_fields {
        send(&theirs, expire)?;
    }
    for (from, to) in [(&theirs, &ours), (&ours, &theirs)] {
        to.nodes.iter().try_for_each(|node| node.ask("FLUSHALL").map(drop))?;
        restores(saved(from)?.path(), from, to)?;
    }
    if has_expiring_fields {
        let times = Value::Array(vec![Value::Int(4_000_000_000_000), Value::Int(-1)]);
        assert_eq!(send(&theirs, "HPEXPIRETIME hash FIELDS 2 f g")?, [times]);
    } else {
        send(&ours, expire)?;
        refused(&["restore", &entry(&theirs), name(saved(&ours)?.path())], "hash fields that expire");
    }
    Ok(())
}

fn beside(program: &Program, cli: &str) -> PathBuf {
    let Program::Compatible(path) = program else { panic!("the program has no path") };
    path.with_file_name(cli)
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn keys_of_redis_7_come_back() -> io::Result<()> {
    there_and_back(&Program::Redis, Path::new("redis-cli"), false)
}

#[test]
#[ignore = "needs Redis 8.8"]
fn keys_of_redis_8_come_back() -> io::Result<()> {
    there_and_back(&redis_8(), &beside(&redis_8(), "redis-cli"), true)
}

#[test]
#[ignore = "needs Redis 8.8 and Valkey"]
fn idempotent_producers_are_left_out_only_with_consent() -> io::Result<()> {
    let cluster = formed(&redis_8(), 1, &["--appendonly", "yes", "--appendfsync", "always"])?;
    let (node, address) = (&cluster.nodes[0], entry(&cluster));
    let Value::Array(dir) = node.ask("CONFIG GET dir")? else { panic!("no directive") };
    let log = Path::new(&dir[1].text().expect("a path")).join("appendonlydir");
    let copy_of_log = || -> io::Result<TempDir> {
        let copy = TempDir::new()?;
        for file in fs::read_dir(&log)?.flatten() {
            fs::copy(file.path(), copy.path().join(file.file_name()))?;
        }
        Ok(copy)
    };
    let other = formed(&valkey(), 1, &[])?;
    node.ask("XADD stream * idmp field")?;
    done(&["restore", &entry(&other), name(copy_of_log()?.path())])?;
    node.ask("XCFGSET stream IDMP-DURATION 86400")?;
    let message = "XADD stream IDMP producer 1 * f v";
    let id = node.ask(message)?;
    let (dump, requests) = (saved(&cluster)?, copy_of_log()?);
    node.ask("BGREWRITEAOF")?;
    cluster.wait("the rewrite has ended", |_| Ok(!log.join("appendonly.aof.1.incr.aof").exists()))?;
    for directory in [dump, requests, copy_of_log()?] {
        node.ask("FLUSHALL")?;
        done(&["restore", &address, name(directory.path())])?;
        assert_eq!([node.ask(message)?, node.ask("XLEN stream")?], [id.clone(), Value::Int(2)]);
        other.nodes[0].ask("FLUSHALL")?;
        let restore = ["restore", &entry(&other), name(directory.path()), "--skip-producers"];
        refused(&restore[..3], "Add --skip-producers");
        assert_eq!(other.nodes[0].ask("DBSIZE")?, Value::Int(0));
        done(&restore)?;
        assert_eq!(other.nodes[0].ask("XLEN stream")?, Value::Int(2));
    }
    Ok(())
}

#[test]
#[ignore = "needs Redis 8.8"]
fn a_backup_that_cannot_be_restored_fails_and_keeps_its_files() -> io::Result<()> {
    let (mut cluster, directory) = (formed(&redis_8(), 1, &[])?, TempDir::new()?);
    cluster.nodes[0].ask("ARSET numbers 0 one")?;
    for (command, text) in [("backup", "cannot restore this backup"), ("restore", "nothing was changed")] {
        let said = refused(&[command, &entry(&cluster), name(directory.path())], text).text();
        assert!(said.contains("an array") && !said.contains("[OK]"), "{said}");
    }
    let node = &mut cluster.nodes[0];
    fs::copy(directory.path().join("shard-1.rdb"), node.dir.join("dump.rdb"))?;
    node.restart()?;
    cluster.wait("it has the array", |c| Ok(c.nodes[0].ask("DBSIZE")? == Value::Int(1)))
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn keys_of_valkey_come_back() -> io::Result<()> {
    there_and_back(&valkey(), &beside(&valkey(), "valkey-cli"), true)
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn further_databases_need_a_cluster_that_has_them() -> io::Result<()> {
    let (theirs, ours) =
        (formed(&valkey(), 1, &["--cluster-databases", "4"])?, formed(&slotproof(), 1, &[])?);
    let mut client = theirs.nodes[0].connect()?;
    for words in [&["SET", "k", "0"][..], &["SELECT", "3"], &["SET", "k", "3"]] {
        client.ask(words)?;
    }
    let directory = saved(&theirs)?;
    refused(
        &["restore", &entry(&ours), name(directory.path())],
        "nothing was changed: the backup has keys in database 3",
    );
    client.ask(&["FLUSHALL"])?;
    done(&["restore", &entry(&theirs), name(directory.path())])?;
    assert_eq!(client.ask(&["GET", "k"])?.text().as_deref(), Some("3"));
    assert_eq!(theirs.nodes[0].ask("GET k")?.text().as_deref(), Some("0"));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn an_interrupted_restore_is_finished_and_other_keys_are_never_changed() -> io::Result<()> {
    let (from, to) = (formed(&slotproof(), 2, &[])?, formed(&slotproof(), 3, &[])?);
    fill(&from)?;
    let (directory, address) = (saved(&from)?, entry(&to));
    refused(&["backup", &entry(&from), name(directory.path())], "it has the files of a backup");
    let restore = ["restore", &address, name(directory.path())];
    let allow = |rules: &str| {
        to.nodes.iter().try_for_each(|it| it.ask(&format!("ACL SETUSER default {rules}")).map(drop))
    };
    // This leaves the draft of the large key.
    allow("-renamenx -unlink")?;
    refused(&restore, "run the same command again");
    allow("+@all")?;
    restores(directory.path(), &from, &to)?;
    for change in ["PERSIST text", "LSET list 1 b", "HSET hash h v", "ZINCRBY zset 1 a", "XACK stream g 2-1"]
    {
        let key = change.split(' ').nth(1).unwrap_or_default();
        send(&to, change)?;
        refused(&restore, &format!("nothing was changed: the key \"{key}\""));
        send(&to, &format!("DEL {key}"))?;
    }
    send(&to, "SET other 1")?;
    refused(&restore, "the cluster has 1 key that the backup lacks");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_backup_notices_a_move() -> io::Result<()> {
    let cluster = formed(&slotproof(), 2, &[])?;
    let (source, target, directory) = (&cluster.nodes[0], &cluster.nodes[1], TempDir::new()?);
    let (address, from, to) = (entry(&cluster), source.id()?, target.id()?);
    let backup = ["backup", &address, name(directory.path())];
    let during = |steps: &[(usize, String)], text: &str| {
        source.ask("CONFIG SET repl-diskless-sync-delay 1000")?;
        std::thread::scope(|scope| {
            scope.spawn(|| refused(&backup, text));
            cluster.wait("it waits", |_| {
                Ok(source.ask("INFO replication")?.text().is_some_and(|it| it.contains("wait_bgsave")))
            })?;
            let moved = steps.iter().try_for_each(|(node, line)| cluster.nodes[*node].ask(line).map(drop));
            source.ask("CONFIG SET repl-diskless-sync-delay 0").and(moved)
        })
    };
    let (key, import) = (key_of(0, 0), (1, format!("CLUSTER SETSLOT 0 IMPORTING {from}")));
    source.ask(&format!("SET {key} v"))?;
    let migrate = (0, format!("MIGRATE 127.0.0.1 {} {key} 0 60000", target.port));
    during(&[import.clone(), migrate, (1, "CLUSTER SETSLOT 0 STABLE".into())], "has got keys by MIGRATE")?;
    let assign = format!("CLUSTER SETSLOT 0 NODE {to}");
    during(&[import, (1, assign.clone()), (0, assign)], "has other slots")?;
    during(&[(0, format!("CLUSTER SETSLOT 1 MIGRATING {to}"))], "slot 1 is being moved")?;
    assert_eq!(fs::read_dir(directory.path())?.count(), 0);

    // A killed run leaves such files.
    source.ask("CLUSTER SETSLOT 1 STABLE")?;
    ["backup.json.part", "shard-1.rdb"]
        .iter()
        .try_for_each(|file| fs::write(directory.path().join(file), "REDIS"))?;
    refused(&["restore", &address, name(directory.path())], "this backup was not finished");
    says(&done(&backup)?, &["Saved 1 key of 2 shards"]);
    Ok(())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_restore_fails_if_keys_do_not_fit() -> io::Result<()> {
    let cluster = formed(&Program::Redis, 1, &["--maxmemory-policy", "allkeys-random"])?;
    let node = &cluster.nodes[0];
    // The file is small, because these values are compressed there.
    (0..40).try_for_each(|key| node.ask(&format!("SETRANGE {key} 100000 x")).map(drop))?;
    let directory = saved(&cluster)?;
    let restore = ["restore", &entry(&cluster), name(directory.path())];
    node.ask("FLUSHALL SYNC")?;
    let info = node.ask("INFO memory")?.text().unwrap_or_default();
    let used: u64 = info_field(&info, "used_memory").and_then(|it| it.parse().ok()).expect("a number");
    node.ask("CONFIG SET maxmemory 1000")?;
    refused(&restore, "nothing was changed: the keys of");
    node.ask(&format!("CONFIG SET maxmemory {}", used + 2_000_000))?;
    refused(&restore, "has evicted keys");
    Ok(())
}

/// Returns a file with these keys and expiries.
fn dump(keys: &[(&str, Option<i64>)]) -> Vec<u8> {
    let mut file = RdbFile::new(false, true, EncodingLimits::default());
    keys.iter().for_each(|(key, expiry)| {
        file.key(0, key.as_bytes(), (&Stored::string(b"value")).into(), *expiry, None)
    });
    file.finish();
    file.take()
}

#[test]
fn a_bad_backup_is_refused_before_a_node_is_asked() -> io::Result<()> {
    let (directory, good) = (TempDir::new()?, dump(&[("a", None)]));
    let fails = |text| refused(&["restore", "no address", name(directory.path())], text);
    let put = |file: &str, bytes: &[u8]| fs::write(directory.path().join(file), bytes);
    fails("this is no backup");
    let crc = format!("{:016x}", u64::from_le_bytes(*good.last_chunk().expect("a checksum")));
    let shard = json!({"file": "s.rdb", "node": "n", "address": "h:1", "slots": [[0, 16383]], "bytes": good.len(), "crc64": crc, "keys": 1});
    let manifest = json!({"version": 1, "shards": [shard]}).to_string();
    put("backup.json", manifest.as_bytes())?;
    fails("s.rdb: No such file");
    let flipped: Vec<u8> = good.iter().map(|byte| if *byte == b'v' { b'w' } else { *byte }).collect();
    for (bytes, text) in [
        (&good[1..], "it is damaged"),
        (&flipped, "its checksum is wrong"),
        (&dump(&[("b", None)]), "belongs to another backup"),
        (&good, "is not an address"),
    ] {
        put("s.rdb", bytes)?;
        fails(text);
    }
    for (old, new, text) in [
        ("\"version\":1", "\"version\":2", "it has version 2"),
        ("16383", "16382", "no shard has slot 16383"),
        ("16383", "16384", "is not a range"),
        ("[[", "[[5,5],[", "slot 5 is listed twice"),
        ("s.rdb", "../s.rdb", "not the name of a file"),
        ("\"keys\":1", "\"keys\":2", "backup.json lists 2"),
        ("}]", "", "not the JSON of a backup"),
    ] {
        put("backup.json", manifest.replace(old, new).as_bytes())?;
        fails(text);
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn expired_and_misplaced_keys_are_left_out() -> io::Result<()> {
    let (cluster, directory) = (formed(&slotproof(), 1, &[])?, TempDir::new()?);
    let node = |name, slots| json!({"name": name, "host": "h", "port": 1, "replicate": null, "slots": slots});
    let nodes = json!([node("x", json!([[0]])), node("y", json!([[1, 16383]]))]);
    fs::write(directory.path().join("nodes.json"), nodes.to_string())?;
    fs::write(directory.path().join("redis-node-h-1-y.rdb"), dump(&[("a", None), ("expired", Some(5))]))?;
    let restore = ["restore", &entry(&cluster), name(directory.path()), "--skip-misplaced"];
    refused(&restore, "is missing: *-x.rdb");
    fs::write(directory.path().join("redis-node-h-1-x.rdb"), dump(&[("misplaced", None)]))?;
    refused(&restore[..3], "1 key of slots that h:1 did not own");
    says(&done(&restore)?, &["Expired since the backup: 1 key", "verified 1 key"]);
    assert_eq!(cluster.nodes[0].ask("DBSIZE")?, Value::Int(1));
    Ok(())
}
