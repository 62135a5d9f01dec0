//! Restores backups that people make by hand, and compares the result with a server that starts from them.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};

use slotproof::admin::resp::{Value, info_field};
use slotproof::lab::client::Client;
use slotproof::lab::cluster::{Cluster, Node, Program, wait_for};
use slotproof::lab::dataset::DataSet;
use slotproof::lab::tools::{Output, run};
use tempfile::TempDir;

use super::{beside, dump, entry, formed, name, send};
use crate::support::{LIMIT, done, redis_8, refused, says, slotproof, tool, valkey};

const DATA: DataSet = DataSet(200);
const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../node/tests/released");

/// Each way has the script that makes the backup `b` from the data directory `$D`, the script that puts it
/// into a server's directory, and that server's `appendonly`.
const WAYS: &[(&str, &str, &str)] = &[
    ("cp $D/dump.rdb b", "cp b $D/dump.rdb", "no"),
    ("cp -r $D b", "cp -r b/appendonlydir b/dump.rdb $D", "yes"),
    ("cp -pr $D b; gzip -r b", "gunzip -r b; cp -r b/appendonlydir $D", "yes"),
    ("cp -r $D/appendonlydir b", "cp -r b $D/appendonlydir", "yes"),
    (
        r"cp -r $D/appendonlydir b; printf '*3\r\n$3\r\nSET\r\n$1' >> $(ls b/*incr.aof)",
        "cp -r b $D/appendonlydir",
        "yes",
    ),
    (
        r"cp -r $D/appendonlydir b; printf '*1\r\n$5\r\nMULTI\r\n*1\r\n$8\r\nFLUSHALL\r\n' >> $(ls b/*incr.aof)",
        "cp -r b $D/appendonlydir",
        "yes",
    ),
    ("mkdir b; cp $D/dump.rdb b; cat $D/*/*.base.* $D/*/*.incr.aof > b/appendonly.aof", "cp b/* $D", "yes"),
    ("$CLI -p $PORT --rdb b", "cp b $D/dump.rdb", "no"),
    ("$CLI -p $PORT --rdb - | gzip > b", "gunzip < b > $D/dump.rdb", "no"),
    (
        "mkdir b; $CLI --cluster backup 127.0.0.1:$PORT b; gzip b/*.rdb",
        "gunzip < $(ls b/*.gz) > $D/dump.rdb",
        "no",
    ),
    ("$TOOL cluster backup 127.0.0.1:$PORT b; gzip b/*.rdb", "gunzip < b/shard-1.rdb.gz > $D/dump.rdb", "no"),
];

/// Runs a script in a folder, with these variables.
fn shell(folder: &Path, variables: &[(&str, &str)], script: &str) -> io::Result<Output> {
    let all = [&[("TOOL", name(tool())), ("HERE", name(folder))], variables].concat();
    let mut words = Vec::from_iter(all.iter().map(|(name, value)| format!("{name}={value}")));
    words.extend(["sh".into(), "-ec".into(), format!("IFS='\n'; cd $HERE; {script}")]);
    run("env", &words, "", LIMIT)
}

fn rewrite(node: &Node) -> io::Result<()> {
    node.ask("BGREWRITEAOF")?;
    wait_for("the rewrite has ended", || {
        let info = node.ask("INFO persistence")?.text().unwrap_or_default();
        Ok(["aof_rewrite_in_progress", "aof_rewrite_scheduled"]
            .iter()
            .all(|it| info_field(&info, it) == Some("0")))
    })
}

fn contents(node: &Node) -> io::Result<Vec<Value>> {
    ["DBSIZE", "DEBUG DIGEST", "FUNCTION LIST", "PEXPIRETIME later"]
        .iter()
        .map(|line| node.ask(line))
        .collect()
}

fn each_way_restores_what_a_server_loads(program: &Program, cli: &Path) -> io::Result<()> {
    let options =
        ["--enable-debug-command", "yes", "--cluster-announce-ip", "127.0.0.1", "--appendfsync", "always"];
    let [from, to] =
        ["yes", "no"].map(|it| formed(program, 1, &[&options[..], &["--appendonly", it]].concat()));
    let (from, to) = (from?, to?);
    let (source, target) = (&from.nodes[0], &to.nodes[0]);
    send(&from, "SET deleted 1, RPUSH queue a b c")?;
    rewrite(source)?;
    DATA.write(&mut Client::new(&[entry(&from)])?)?;
    source.ask("SAVE")?;
    send(&from, "DEL deleted, LPOP queue, SET later 1 EX 100000, INCRBYFLOAT sum 0.5")?;
    let mut client = source.connect()?;
    client.ask(&["EVAL", "redis.call('incr', KEYS[1]) redis.call('incr', KEYS[1])", "1", "later"])?;
    client.ask(&[
        "FUNCTION",
        "LOAD",
        "#!lua name=lib\nredis.register_function('one', function() return 1 end)",
    ])?;
    let compare = |(make, install, appendonly): &(&str, &str, &str)| {
        let (folder, port) = (TempDir::new()?, source.port.to_string());
        shell(folder.path(), &[("D", name(&source.dir)), ("CLI", name(cli)), ("PORT", &port)], make)?
            .success()?;
        let sums = || shell(folder.path(), &[], "find . -type f | sort | xargs cksum").map(|out| out.stdout);
        let before = sums()?;
        ["FLUSHALL", "FUNCTION FLUSH"].iter().try_for_each(|line| target.ask(line).map(drop))?;
        done(&["restore", &entry(&to), name(&folder.path().join("b"))])?;
        assert_eq!(sums()?, before, "{make}");
        DATA.verify(&mut Client::new(&[entry(&to)])?)?;

        let alone = [&options[..], &["--appendonly", appendonly, "--cluster-enabled", "no"]].concat();
        let mut started = Cluster::start(1, program, &alone, false)?;
        let server = &mut started.nodes[0];
        server.kill();
        let script = format!("rm -rf ${{D:?}}/appendonlydir; {install}");
        shell(folder.path(), &[("D", name(&server.dir))], &script)?.success()?;
        server.restart()?;
        wait_for("the server has loaded its files", || Ok(server.ask("DBSIZE").is_ok()))?;
        assert_eq!(contents(target)?, contents(server)?, "{make}");
        Ok(())
    };
    WAYS.iter().try_for_each(compare)?;
    source.ask("CONFIG SET aof-use-rdb-preamble no")?;
    rewrite(source)?;
    send(&from, "HSET fields f v g w, HEXPIRE fields 100000 FIELDS 1 f")?;
    compare(&WAYS[1])
        .and_then(|()| compare(&("cat $D/*/*.base.aof $D/*/*.incr.aof > b", "cp b $D/appendonly.aof", "yes")))
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn copies_of_valkey_come_back() -> io::Result<()> {
    each_way_restores_what_a_server_loads(&valkey(), &beside(&valkey(), "valkey-cli"))
}

#[test]
#[ignore = "long: 10 s, needs Redis 8.8"]
fn copies_of_redis_8_come_back() -> io::Result<()> {
    each_way_restores_what_a_server_loads(&redis_8(), &beside(&redis_8(), "redis-cli"))
}

#[test]
#[ignore = "long: 15 s, needs redis-server 7.0"]
fn copies_of_slotproof_come_back() -> io::Result<()> {
    each_way_restores_what_a_server_loads(&slotproof(), Path::new("redis-cli"))
}

#[test]
#[ignore = "slow"]
fn a_journal_completes_its_dump_and_old_copies_and_replicas_are_left_out() -> io::Result<()> {
    let cluster = formed(&slotproof(), 1, &["--cluster-announce-ip", "127.0.0.1"])?;
    let folder = TempDir::new()?;
    let conf = fs::read_to_string(format!("{RELEASED}/0.1.2/import/target/nodes.conf"))?;
    let replica = format!("{} 127.0.0.1:1@2 myself,slave {} 0 0 3 connected", "a".repeat(40), &conf[..40]);
    let script = "cp -r $R/0.1.2/import/* .; mkdir replica; cp target/dump.rdb replica; echo $LINE > replica/nodes.conf
        cp source/dump.rdb source/dump.rdb.superseded-1; echo attributes > source/._dump.rdb";
    shell(folder.path(), &[("R", RELEASED), ("LINE", &replica)], script)?.success()?;
    let out = done(&["restore", &entry(&cluster), name(folder.path())])?;
    says(&out, &["The files of 1 replica are left out", "verified 404 keys"]);
    assert_eq!(send(&cluster, "GET {a}count, GET {a}deleted")?, [Value::Bulk("8".into()), Value::Nil]);

    fs::remove_file(folder.path().join("target/nodes.conf"))?;
    for path in ["", "target", "target/dump.rdb"] {
        refused(&["restore", "no address", name(&folder.path().join(path))], "it has keys of a hand-over");
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_dump_counts_if_the_server_had_stopped_appending() -> io::Result<()> {
    let from = formed(&slotproof(), 1, &["--appendonly", "yes", "--appendfsync", "always"])?;
    let (to, source) = (formed(&slotproof(), 1, &[])?, &from.nodes[0]);
    let restored = |flags: &[&str]| -> io::Result<String> {
        to.nodes[0].ask("FLUSHALL")?;
        done(&[&["restore", &entry(&to), name(&source.dir)], flags].concat())?;
        Ok(to.nodes[0].ask("GET key")?.text().unwrap_or_default())
    };
    let ask = |lines: &str| lines.split(", ").try_for_each(|line| source.ask(line).map(drop));
    let stamp = |time: SystemTime| {
        fs::read_dir(source.dir.join("appendonlydir"))?
            .try_for_each(|it| fs::File::open(it?.path())?.set_modified(time))
    };
    ask("SET key logged, CONFIG SET appendonly no, SET key saved, SAVE")?;
    stamp(SystemTime::now() - Duration::from_secs(3600))?;
    assert_eq!([restored(&[])?, restored(&["--appendonly", "yes"])?], ["saved", "logged"]);
    // A copy has new time stamps. Only a value that the log has never got shows which file is later then.
    stamp(SystemTime::now() + Duration::from_secs(3600))?;
    assert_eq!([restored(&[])?, restored(&["--appendonly", "no"])?], ["saved", "saved"]);
    ask("SET key logged, SAVE")?;
    assert_eq!(restored(&[])?, "logged");
    ask("SET key saved, SET new 1, SAVE")?;
    assert_eq!(restored(&[])?, "saved");
    Ok(())
}

/// Returns an append-only file with the requests that commas separate.
pub(super) fn log(requests: &str) -> Vec<u8> {
    let request = |line: &str| {
        let words = String::from_iter(line.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())));
        format!("*{}\r\n{words}", line.split(' ').count())
    };
    String::from_iter(requests.split(", ").map(request)).into()
}

fn folder_with(file: &str, bytes: &[u8]) -> io::Result<(TempDir, PathBuf)> {
    let folder = TempDir::new()?;
    let path = folder.path().join(file);
    fs::write(&path, bytes).map(|()| (folder, path))
}

#[test]
#[ignore = "slow"]
fn only_a_damaged_file_is_called_damaged() -> io::Result<()> {
    const ACCEPTED: &str = "is not an address";
    let good = dump(&[("a", None)]);
    let followed = |rest: &[u8]| [&good, rest].concat();
    for (file, bytes, text) in [
        ("version-3.rdb", b"REDIS0003\xfe\0\0\x01a\x01b\xff".to_vec(), ACCEPTED),
        ("padded.rdb", followed(b"Transfer finished\n"), ACCEPTED),
        ("two.rdb", followed(&good), "another dump follows"),
        ("renamed.rdb", followed(&log("SET b 1")), "requests follow its end"),
        ("archive.zip", b"PK\x03\x04 and further bytes".to_vec(), "unpack"),
        ("short.rdb", good[..good.len() - 9].to_vec(), "it is damaged"),
        (
            "flipped.rdb",
            good.iter().map(|it| if *it == b'v' { b'w' } else { *it }).collect(),
            "it is damaged",
        ),
        ("a.aof.manifest", b"file a.aof.1.base.rdb seq 1 type b\n".to_vec(), "this part is missing"),
        ("a.aof.manifest", b"file ../a seq 1 type b\n".to_vec(), "it is damaged"),
        ("a.aof.1.incr.aof", log("SET a 1"), "a part of"),
        ("a.aof", [log("SET a 1"), b"?".into(), log("SET b 1")].concat(), "Bad file format"),
        ("a.aof", log("JSON.SET a . 1"), "Unknown command 'JSON.SET'"),
        ("a.aof", log("MULTI, SET a 1 FUTURE, EXEC"), "a write of the transaction is refused"),
        ("a.aof", log("SET a 1, SAVE"), "no server writes this command"),
        ("a.aof", log("SET a 1, FLUSHALL, EVAL redis.call('set','b',1) 0"), ACCEPTED),
    ] {
        let (folder, path) = folder_with(file, &bytes)?;
        for path in [folder.path(), &path] {
            let out = shell(folder.path(), &[("B", name(path))], "$TOOL cluster restore 'no address' $B")?;
            assert!(out.status.code() == Some(1) && out.stderr.contains(text), "{file}: {}", out.text());
            assert_eq!(out.stderr.contains("damaged"), text.contains("damaged"), "{}", out.text());
            assert_eq!(fs::read_dir(folder.path())?.count(), 1);
        }
    }
    Ok(())
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn data_beyond_the_memory_is_refused() -> io::Result<()> {
    // One letter, and references that repeat it 264 times each.
    let compressed = |references: u32| {
        let [stored, whole] = [2 + 3 * references, 1 + 264 * references].map(u32::to_be_bytes);
        [&b"\xc3\x80"[..], &stored, b"\x80", &whole, b"\0x", &b"\xe0\xff\0".repeat(references as usize)]
            .concat()
    };
    let file = |entry: &[u8], rest: Vec<u8>| [b"REDIS0010", entry, &rest, b"\xff", &[0; 8]].concat();
    let many = Vec::from_iter((0..100).map(|key| format!("SETRANGE {key} 9000000 x"))).join(", ");
    for (file, bytes, text) in [
        ("string.rdb", file(b"\0\x01k", compressed(1_000_000)), "exceeds a limit"),
        ("request.rdb", file(b"\0\x01k", compressed(60_000)), "in one piece"),
        ("field.rdb", file(b"\x04\x01k\x01", compressed(36_000).repeat(2)), "in one piece"),
        ("short.rdb", file(b"\x01\x01k\x80\0\x10\0\0", b"\x01x".repeat(1 << 20)), "exceeds a limit"),
        ("element.rdb", file(b"\x01\x01k\x01", compressed(1_000_000)), "exceeds a limit"),
        ("list.rdb", file(b"\x01\x01k\x3f", compressed(20_000).repeat(63)), "exceeds a limit"),
        ("key.rdb", file(b"\0", [compressed(1_000_000), vec![0]].concat()), "exceeds a limit"),
        ("one.aof", log("SETRANGE k 4000000000 x"), "exceeds"),
        ("many.aof", log(&many), "exceeds"),
    ] {
        let (folder, _) = folder_with(file, &bytes)?;
        let out = shell(folder.path(), &[], "ulimit -d 100000; $TOOL cluster restore 'no address' .")?;
        assert!(out.status.code() == Some(1) && out.stderr.contains(text), "{file}: {}", out.text());
    }
    Ok(())
}
