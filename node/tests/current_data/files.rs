//! Files and payloads that real servers have written. Each directory in `fixtures` has an RDB file, an
//! append-only directory, RESTORE requests, and what that server has answered about the data.
//!
//! `SLOTPROOF_WRITE_FIXTURES=1 cargo test --test node files_of_real_servers -- --ignored` writes the
//! directories of the servers in `SLOTPROOF_REDIS8` and `SLOTPROOF_VALKEY`, whichever versions they have.

use std::path::{Path, PathBuf};

use slotproof_node::data::EncodingLimits;
use slotproof_node::rdb::{self, RdbReader};
use slotproof_node::resp::write_request;

use super::{REDIS, VALKEY, dump, start_peer};
use crate::aof::rewritten;
use crate::replication::start;
use crate::support::folder::Folder;
use crate::support::{field, files_in, free_port, play, wait_for};

/// `@` stands for the beginning of a key. A server skips the requests that it does not know.
const WRITES: &str = "SET @s old; SET @s new IFEQ old; SET @gone v; DELIFEQ @gone v; DELEX @gone; MSETEX 1 @m v PXAT 9999999999999
    RPUSH @l a 1; SADD @set a 1; ZADD @z 1.5 a; ZUNIONSTORE @z 2 @z @z WEIGHTS 2 3 AGGREGATE COUNT; BITOP ONE @bits @s @m
    HSET @h a 1 b 2 c 3 d 4; HPEXPIREAT @h 9999999999999 FIELDS 2 a b; HINCRBYFLOAT @h a 0.5; HGETDEL @h FIELDS 1 c
    HSET @table a a-value-that-is-too-long-for-the-compact-form-of-a-hash-in-all-of-these-servers b 2 c 3
    HPEXPIREAT @table 9999999999990 FIELDS 1 b; HSETEX @table PXAT 9999999999995 FIELDS 1 c 4
    XADD @x 1-1 f 1; XADD @x 1-2 f 2; XADD @x 1-3 f 3; XADD @x 1-4 f 4; XADD @x 1-5 f 5; XGROUP CREATE @x g 0; XGROUP CREATE @x idle $
    XREADGROUP GROUP g c COUNT 4 STREAMS @x >; XNACK @x g FAIL IDS 1 1-3; XACKDEL @x g ACKED IDS 1 1-2; XTRIM @x MAXLEN 3 DELREF
    XADD @once IDMP producer 1 * f v; XADD @once IDMP producer 1 * f v; XADD @once IDMPAUTO producer * f w; XCFGSET @x IDMP-MAXSIZE 7";

const READS: &str = "MGET @s @gone @m; PEXPIRETIME @m; LRANGE @l 0 -1; SMISMEMBER @set a 1 b; ZRANGE @z 0 -1 WITHSCORES; BITCOUNT @bits
    HMGET @h a b c d; HPEXPIRETIME @h FIELDS 4 a b c d; HMGET @table a b c; HPEXPIRETIME @table FIELDS 3 a b c
    XRANGE @x - +; XPENDING @x g; XRANGE @once - +";

/// The keys with the first beginning are in the base of the append-only file, the others after it.
const BEGINNINGS: [&str; 2] = ["{a}", "{b}"];

fn requests(script: &str, beginning: &str) -> Vec<String> {
    script.split([';', '\n']).map(|request| request.trim().replace('@', beginning)).collect()
}

fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/current_data/fixtures")
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to.join("appendonlydir")).expect("a directory");
    let parts = files_in(&from.join("appendonlydir")).into_iter().map(|name| format!("appendonlydir/{name}"));
    for name in parts.chain(["dump.rdb", "restore.resp", "replies.txt"].map(String::from)) {
        std::fs::copy(from.join(&name), to.join(&name)).expect(&name);
    }
}

/// Lets a cluster node of a real server write its files. Returns the name of the server.
fn write_files(variable: &str, folder: &Folder) -> String {
    let options = format!("--appendonly yes --cluster-enabled yes --cluster-port {}", free_port());
    let server = start_peer(variable, folder, &options);
    let mut client = server.client();
    assert_eq!(client.run("CLUSTER ADDSLOTSRANGE 0 16383"), "+OK");
    wait_for("the cluster is up", || field(&mut client, "CLUSTER INFO", "cluster_state") == "ok");
    let mut replies = String::new();
    for beginning in BEGINNINGS {
        client.run("BGREWRITEAOF");
        rewritten(&mut client);
        requests(WRITES, beginning).iter().for_each(|request| drop(client.run(request)));
        let reads = requests(READS, beginning)
            .into_iter()
            .map(|request| format!("{request} -> {}\n", client.run(&request)));
        replies.extend(reads.filter(|line| !line.contains("-> -ERR unknown command")));
    }
    let name = if variable == VALKEY { "valkey" } else { "redis" };
    let library = format!(
        "#!lua name=library\n{}.register_function('one', function() return 1 end)",
        name.replace("valkey", "server")
    );
    assert_eq!(client.run_args(&[b"FUNCTION", b"LOAD", library.as_bytes()]), "\"library\"");
    let mut restore = Vec::new();
    for key in client.run("KEYS *").split('"').skip(1).step_by(2) {
        let expiry = client.run(&format!("PEXPIRETIME {key}")).replace(":-1", ":0");
        let words = [b"RESTORE", key.as_bytes(), &expiry.as_bytes()[1..], &dump(&mut client, key), b"ABSTTL"];
        write_request(&mut restore, words.iter());
    }
    assert_eq!(client.run("SAVE"), "+OK");
    folder.write("restore.resp", restore);
    folder.write("replies.txt", replies);
    format!("{name}-{}", field(&mut client, "INFO server", &format!("{name}_version")))
}

/// Checks that each of the three forms gives the data of the server.
fn load_files(folder: &Folder) {
    let replies = String::from_utf8(folder.read("replies.txt")).expect("text");
    assert!(replies.lines().count() >= 22, "{replies}");
    for options in ["--appendonly no", "--appendonly yes"] {
        play(&folder.start(options), &format!("{replies}FCALL one 0 -> :1"));
    }
    let server = start(&[]);
    let mut client = server.client();
    client.send_raw(&folder.read("restore.resp"));
    client.send(&[b"PING"]);
    assert_eq!(
        std::iter::repeat_with(|| client.reply()).find(|reply| reply != "+OK").as_deref(),
        Some("+PONG")
    );
    play(&server, &replies);
}

#[test]
#[ignore = "needs Redis 8.8 in SLOTPROOF_REDIS8 and Valkey 9.1 in SLOTPROOF_VALKEY"]
fn files_of_real_servers_are_loaded() {
    for variable in [REDIS, VALKEY] {
        let folder = Folder::empty();
        let name = write_files(variable, &folder);
        if std::env::var_os("SLOTPROOF_WRITE_FIXTURES").is_some() {
            copy(&folder.path(""), &fixtures().join(name));
        }
        load_files(&folder);
    }
}

#[test]
fn the_fixtures_are_loaded() {
    let names = files_in(&fixtures());
    assert_eq!(names.len(), 5, "{names:?}");
    for name in names {
        let folder = Folder::empty();
        copy(&fixtures().join(name), &folder.path(""));
        load_files(&folder);
    }
}

/// Reads a file in pieces. Returns whether it has ended, or the error.
fn read(file: &[u8], piece: usize, checksum: bool) -> Result<bool, String> {
    let mut reader = RdbReader::new(EncodingLimits::default(), checksum);
    for piece in file.chunks(piece) {
        reader.feed(piece);
        while reader.read_item().map_err(|bad| bad.to_string())?.is_some() {}
    }
    Ok(reader.has_ended())
}

#[test]
fn damage_to_a_fixture_is_noticed() {
    for name in ["redis-8.8.0", "valkey-9.1.0"] {
        let file = std::fs::read(fixtures().join(name).join("dump.rdb")).expect("a file");
        assert_eq!(read(&file, 1, true), Ok(true), "{name}");
        for at in 0..file.len() {
            let mut damaged = file.clone();
            damaged[at] ^= 1 << (at % 8);
            assert_ne!(read(&damaged, 64, true), Ok(true), "{name}: byte {at}");
            // Without the checksum, a damaged value may be another value. It must not be a panic.
            let _ = read(&damaged, 64, false);
        }
    }
}

#[test]
fn lacking_types_are_refused_by_name() {
    let server = start(&[]);
    let mut client = server.client();
    assert_eq!(client.run("SET k old"), "+OK");
    // The first two are the beginnings of an array and of a vector set of Redis 8.8.
    let cases: [(&[u8], u8, &str); 4] = [
        (b"\x1c\x01\x00\x00\x03\x01a", 14, "an array (type 28)"),
        (b"\x07\x81\xbd\xe7\x2d\xa2\xbb\x1e\xb4\x00\x02", 14, "a value of a module (type 'vectorset')"),
        (b"\xf3\x01", 13, "a key with metadata of a module (type 243)"),
        (b"\x16\x01", 12, "a hash of a release candidate of Redis 7.4 (type 22)"),
    ];
    for (value, version, name) in cases {
        let payload = rdb::with_right_checksum(&[value, &[version, 0], &[0; 8]].concat());
        let reply = client.run_args(&[b"RESTORE", b"k", b"0", &payload, b"REPLACE"]);
        assert_eq!(
            reply,
            format!("-ERR Bad data format: the payload has {name}, which this server does not know")
        );
        let header = format!("REDIS00{version}");
        let file = [header.as_bytes(), &value[..1], b"\x01k", &value[1..]].concat();
        let why = read(&file, 1, true).expect_err("refused");
        assert!(why.starts_with(&format!("The file has {name}")), "{why}");
    }
    assert_eq!(client.run("GET k"), "\"old\"");
    // This is a hash in Redis, and no type of Valkey.
    let why = read(b"VALKEY080\x18\x01k", 1, true).expect_err("refused");
    assert!(why.starts_with("The file has a value of an unknown type (type 24)"), "{why}");
}
