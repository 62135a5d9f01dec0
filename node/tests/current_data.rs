//! The data and the writes of Redis 7.2 to 8.8 and of Valkey 8 and 9.

mod common;
mod files;
pub(crate) mod peers;
mod producers;

use std::process::Command;

use crate::aof::rewritten;
use crate::replication::{QUICK, follow, start, wait_until_equal};
use crate::support::folder::Folder;
use crate::support::{TestClient, TestServer, play, wait_for};

/// The commands of later servers that Redis 7.0 does not have.
const COMMANDS: &str = "cluster|myshardid cluster|slot-stats \
                        cluster|flushslot delex delifeq digest hexpire hexpireat hexpiretime hgetdel hgetex hpersist \
                        hpexpire hpexpireat hpexpiretime hpttl hsetex httl msetex trimslots xackdel xcfgset xdelex \
                        xidmprecord xnack";

pub(crate) fn is_new_command(name: &str) -> bool {
    COMMANDS.split_whitespace().any(|new| new == name)
}

pub(crate) const REDIS: &str = "SLOTPROOF_REDIS8";
pub(crate) const VALKEY: &str = "SLOTPROOF_VALKEY";

/// Starts the server that a variable of the environment names.
pub(crate) fn start_peer(variable: &str, folder: &Folder, options: &str) -> TestServer {
    let program = std::env::var_os(variable).unwrap_or_else(|| panic!("{variable} names a server"));
    let (mut command, port) = folder.command(Command::new(program));
    command.args(["--bind", "127.0.0.1"]).args(QUICK).args(options.split_whitespace());
    TestServer::spawn(command, port)
}

fn dump(client: &mut TestClient, key: &str) -> Vec<u8> {
    client.send(&[b"DUMP", key.as_bytes()]);
    client.bulk().expect("the key exists")
}

/// Returns the names of the fields of the large hash.
fn many_fields() -> String {
    (0..3000).map(|n| format!(" f{n}")).collect()
}

/// Writes a small hash, and one that is written in parts. Some fields of both expire.
fn write_hashes(client: &mut TestClient) {
    let script = "for i = 0, 2999 do redis.call('hset', 'large', 'f' .. i, 'some value ' .. i) \
                  if i % 3 > 0 then redis.call('hpexpireat', 'large', '999999999' .. 1000 + i, 'FIELDS', 1, 'f' .. i) end end";
    assert_eq!(client.run_args(&[b"EVAL", script.as_bytes(), b"0"]), "(nil)");
    assert_eq!(client.run("HSET small a 1 b 2"), ":2");
    assert_eq!(client.run("HPEXPIREAT small 9999999999999 FIELDS 1 b"), "[:1]");
    assert_eq!(client.run("PEXPIREAT small 9999999999998"), ":1");
}

/// Returns the values and all expiries of these hashes.
fn hashes(client: &mut TestClient) -> Vec<String> {
    let fields = many_fields();
    let large = [format!("HPEXPIRETIME large FIELDS 3000{fields}"), format!("HMGET large{fields}")];
    let small = ["HPEXPIRETIME small FIELDS 2 a b", "HMGET small a b", "PEXPIRETIME small"];
    large.iter().map(String::as_str).chain(small).map(|request| client.run(request)).collect()
}

/// The replies are those of Redis 8.8, and for DELIFEQ and NX those of Valkey 9.1.
#[test]
fn the_new_commands_answer_like_their_servers() {
    play(
        &start(&[]),
        "HSET h a 1 b 2 c 3 -> :3
HPEXPIREAT h 9999999999001 FIELDS 2 a x -> [:1, :-2]
HPEXPIREAT h 9999999999999 GT FIELDS 2 a b -> [:1, :0]
HEXPIRE h 1000 NX FIELDS 2 a b -> [:0, :1]
HINCRBYFLOAT h a 1.5 -> \"2.5\"
HEXPIRETIME h FIELDS 3 a c x -> [:10000000000, :-1, :-2]
HSET h b 5 -> :0
HPERSIST h FIELDS 3 a b x -> [:1, :-1, :-2]
HPEXPIREAT h 70368744177664 FIELDS 1 a -> -ERR invalid expire time in 'hpexpireat' command
HEXPIRE h 1 FIELDS 2 a -> -ERR wrong number of arguments
HSETEX h FNX EX 100 FIELDS 2 a 1 z 2 -> :0
HSETEX h NX EX 100 FIELDS 1 a 1 -> :0
HGETEX h PXAT 1 FIELDS 2 a a -> [\"2.5\", (nil)]
HGETDEL h FIELDS 3 b c x -> [\"5\", \"3\", (nil)]
EXISTS h -> :0
SET s a IFEQ a -> (nil)
SET s d IFNE a -> +OK
DIGEST s -> \"45f80274c9c7a7ca\"
SET s e IFDEQ 45F80274C9C7A7CA GET -> \"d\"
DELEX s IFEQ d -> :0
DELIFEQ s e -> :1
MSETEX 2 a 1 b 2 NX PXAT 9999999999999 -> :1
MSETEX 2 a 3 c 4 XX -> :0
PEXPIRETIME b -> :9999999999999
COMMAND GETKEYS MSETEX 2 a 1 b 2 NX -> [\"a\", \"b\"]
BITOP ONE one a b a -> :1
BITCOUNT one -> :1
XADD x 1-1 f v -> \"1-1\"
XADD x 1-2 f v -> \"1-2\"
XADD x 1-3 f v -> \"1-3\"
XGROUP CREATE x g 0 -> +OK
XCLAIM x g c 0 1-1 1-2 FORCE JUSTID LASTID 1-2 -> [\"1-1\", \"1-2\"]
XNACK x g FATAL IDS 1 1-1 -> :1
XPENDING x g - + 1 -> [[\"1-1\", \"\", :-1, :9223372036854775807]]
XPENDING x g -> [:2, \"1-1\", \"1-2\", [[\"c\", \"1\"]]]
XDELEX x ACKED IDS 3 1-1 1-3 0-1 -> [:2, :2, :-1]
XACKDEL x g ACKED IDS 2 1-2 1-3 -> [:1, :-1]
XTRIM x MAXLEN 0 ACKED -> :0
XTRIM x MAXLEN 1 DELREF -> :1
XPENDING x g -> [:0, (nil), (nil), (nil)]",
    );
}

#[test]
fn what_only_masters_may_send_is_refused_for_clients() {
    play(
        &start(&[]),
        "XIDMPRECORD x producer message 1-1 -> -ERR only a master may send 'xidmprecord' to this server
TRIMSLOTS RANGES 1 0 16383 -> -ERR only a master may send 'trimslots' to this server
CLUSTER FLUSHSLOT 0 -> -ERR only a master may send 'cluster|flushslot' to this server",
    );
}

#[test]
fn the_slots_that_a_master_has_emptied_are_emptied() {
    let folder = Folder::empty();
    let writes = [
        "MSET a 1 b 1 c 1",
        "MULTI",
        "SET {a}2 1",
        "CLUSTER FLUSHSLOT 15495",
        "EXEC",
        "TRIMSLOTS RANGES 1 3000 3300",
    ];
    let mut file = Vec::new();
    for write in writes {
        slotproof_node::resp::write_request(&mut file, write.split(' ').collect::<Vec<_>>().iter());
    }
    folder.write("appendonly.aof", file);
    play(&folder.start("--appendonly yes"), "KEYS * -> [\"c\"]");
}

#[test]
fn the_expiry_of_fields_survives_files_payloads_and_copies() {
    for options in ["", "--appendonly yes", "--appendonly yes --aof-use-rdb-preamble no"] {
        let folder = Folder::empty();
        let server = folder.start(options);
        let mut client = server.client();
        write_hashes(&mut client);
        let before = hashes(&mut client);
        assert!(before[0].starts_with("[:-1, :9999999991001, :9999999991002, :-1,"));
        if !options.is_empty() {
            client.run("BGREWRITEAOF");
            rewritten(&mut client);
        }
        let payload = dump(&mut client, "small");
        let restore = [&b"RESTORE"[..], b"copy", b"9999999999998", &payload, b"ABSTTL"];
        assert_eq!(client.run_args(&restore), "+OK");
        assert_eq!([client.run("COPY copy small REPLACE"), client.run("SAVE")], [":1", "+OK"]);
        drop(server);
        let (server, target) = (folder.start(options), start(&[]));
        let mut client = server.client();
        assert!(hashes(&mut client) == before, "{options}");
        assert_eq!(client.run(&format!("MIGRATE 127.0.0.1 {} large 0 60000", target.port)), "+OK");
        assert!(hashes(&mut target.client())[..2] == before[..2]);
    }
}

#[test]
fn the_version_is_that_of_redis_7_unless_a_field_expires() {
    let folder = Folder::empty();
    let server = folder.start("--enable-debug-command yes");
    let mut client = server.client();
    let mut after = |request: &str| {
        assert!(!client.run(request).starts_with('-') && client.run("SAVE") == "+OK");
        let payload = dump(&mut client, "h");
        let header = String::from_utf8_lossy(&folder.read("dump.rdb")[..9]).into_owned();
        (header, payload[payload.len() - 10], client.run("DEBUG DIGEST-VALUE h"))
    };
    // The digests are those of Redis 8.8.
    let plain = ("REDIS0010".to_owned(), 10, "[+626a7b57a269f8f179a44902458ecb2f5920d35d]".to_owned());
    let expiring = ("REDIS0012".to_owned(), 12, "[+ce98eed535a9bd6c62403cf0d79da44325cdc96f]".to_owned());
    assert_eq!(after("HSET h a 1"), plain);
    for removal in ["HPERSIST h FIELDS 1 a", "HSET h a 1", "RENAME plain h"] {
        after("HSET plain a 1");
        assert_eq!(after("HEXPIRE h 1000 FIELDS 1 a"), expiring);
        assert_eq!(after(removal), plain, "{removal}");
    }
}

#[test]
fn only_a_master_deletes_expired_fields() {
    let (server, copy) = (start(&[]), start(&[]));
    let (mut master, mut replica) = (server.client(), copy.client());
    write_hashes(&mut master);
    follow(&mut replica, &server);
    assert!(hashes(&mut replica) == hashes(&mut master));
    for request in [
        "DEBUG SET-ACTIVE-EXPIRE 0",
        "HSET h stays 1",
        "HSETEX h PX 1 FIELDS 3 a 1 b 1 c 1",
        "HSETEX all PX 1 FIELDS 1 a 1",
    ] {
        assert!(!master.run(request).starts_with('-'), "{request}");
    }
    wait_until_equal(&mut master, &mut replica);
    wait_for("the fields are hidden", || replica.run("HGETALL h") == "[\"stays\", \"1\"]");
    play(
        &copy,
        "HGET h a -> (nil)\nHRANDFIELD h -2 -> [\"stays\", \"stays\"]\nHTTL h FIELDS 1 a -> [:-2]\nHLEN h -> :1",
    );
    play(&server, "HGET h a -> (nil)\nHINCRBY h b 5 -> :5\nHLEN h -> :2");
    wait_until_equal(&mut master, &mut replica);
    play(&copy, "HLEN h -> :2\nEXISTS all -> :0\nDBSIZE -> :4\nHPTTL h FIELDS 1 b -> [:-1]");
    assert_eq!(master.run("DEBUG SET-ACTIVE-EXPIRE 1"), "+OK");
    wait_for("the other hash is deleted", || replica.run("DBSIZE") == ":3");
}
