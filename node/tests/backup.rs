//! Tests of SYNC, which sends a dump of all keys as an RDB file. `redis-cli --rdb` and `redis-cli
//! --cluster backup` use it.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use crate::support::{TestClient, TestServer, info, wait_for};
use slotproof_node::rdb::crc64;

/// A client that receives a dump, at its own speed.
struct Taker {
    stream: TcpStream,
    mark: Vec<u8>,
}

impl Taker {
    fn start(port: u16) -> Self {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("a connection");
        stream.set_read_timeout(Some(Duration::from_secs(20))).expect("a timeout");
        stream.write_all(b"REPLCONF capa eof rdb-only 1\r\n").expect("sent");
        stream.read_exact(&mut [0; 5]).expect("an answer");
        stream.write_all(b"SYNC\r\n").expect("sent");
        // The server sends line feeds until the dump begins.
        let mut head = [b'\n'; 47];
        while head[0] == b'\n' {
            stream.read_exact(&mut head[..1]).expect("a head");
        }
        stream.read_exact(&mut head[1..]).expect("a head");
        assert!(
            head.starts_with(b"$EOF:") && head.ends_with(b"\r\n"),
            "{:?}",
            String::from_utf8_lossy(&head)
        );
        Self { stream, mark: head[5..45].to_vec() }
    }

    /// Reads up to the end of the connection. Returns the file if it is complete.
    fn finish(mut self) -> Option<Vec<u8>> {
        let mut file = Vec::new();
        self.stream.read_to_end(&mut file).ok()?;
        let file = file.strip_suffix(&self.mark[..])?.to_vec();
        let (body, crc) = file.split_at(file.len() - 8);
        assert_eq!(crc64(0, body).to_le_bytes(), crc, "the checksum is right");
        Some(file)
    }
}

/// Returns the keys of a file with their values and expiries. The file must contain only strings of
/// less than 64 bytes.
fn strings(file: &[u8]) -> BTreeMap<Vec<u8>, (Vec<u8>, Option<i64>)> {
    let mut at = b"REDIS0010".len();
    assert_eq!(&file[..at], b"REDIS0010");
    let string = |at: &mut usize| {
        let (form, len) = (file[*at] >> 6, usize::from(file[*at] & 63));
        *at += 1;
        let len = match form {
            0 => len,
            3 => 1 << len,
            other => panic!("a string of the form {other}"),
        };
        *at += len;
        file[*at - len..*at].to_vec()
    };
    let number = |at: &mut usize| {
        let (len, n) = match file[*at] >> 6 {
            0 => (1, u32::from(file[*at])),
            1 => (2, u32::from_be_bytes([0, 0, file[*at] & 63, file[*at + 1]])),
            _ => (5, u32::from_be_bytes(file[*at + 1..*at + 5].try_into().expect("four bytes"))),
        };
        *at += len;
        n
    };
    let (mut keys, mut expiry) = (BTreeMap::new(), None);
    loop {
        at += 1;
        match file[at - 1] {
            0xfa => drop((string(&mut at), string(&mut at))),
            0xfe => drop(number(&mut at)),
            0xfb => drop((number(&mut at), number(&mut at))),
            0xfc => {
                expiry = Some(i64::from_le_bytes(file[at..at + 8].try_into().expect("eight bytes")));
                at += 8;
            }
            0 => {
                let (key, value) = (string(&mut at), string(&mut at));
                assert_eq!(keys.insert(key, (value, expiry.take())), None, "each key once");
            }
            0xff => break,
            other => panic!("an unknown byte {other:#x}"),
        }
    }
    assert_eq!(at + 8, file.len());
    keys
}

/// Sends many requests and returns all replies.
pub(crate) fn pipeline(client: &mut TestClient, lines: &[String]) -> Vec<String> {
    lines
        .chunks(1000)
        .flat_map(|lines| {
            let bytes: String = lines.iter().map(|line| format!("{line}\r\n")).collect();
            client.send_raw(bytes.as_bytes());
            lines.iter().map(|_| client.reply()).collect::<Vec<_>>()
        })
        .collect()
}

#[test]
#[ignore = "slow"]
fn a_dump_shows_one_moment_whatever_is_written_meanwhile() {
    let server = TestServer::start(&["--rdbcompression", "no", "--repl-diskless-sync-delay", "0"]);
    let mut client = server.client();
    // The data is larger than the buffers of the sockets, and a third of it is in one slot.
    let name = |i: usize| if i.is_multiple_of(3) { format!("{{tag}}key-{i}") } else { format!("key-{i}") };
    let filler = "x".repeat(40);
    let value = |i: usize| format!("v-{i}-{filler}");
    let count = 150_000;
    let sets: Vec<String> = (0..count)
        .map(|i| match i % 2 {
            0 => format!("SET {} {}", name(i), value(i)),
            _ => format!("SET {} {} PXAT {}", name(i), value(i), 4_000_000_000_000u64 + i as u64),
        })
        .collect();
    assert!(pipeline(&mut client, &sets).iter().all(|reply| reply == "+OK"));
    let taker = Taker::start(server.port);
    assert!(client.run("CLIENT LIST TYPE replica").contains(" flags=S "));
    let changes: Vec<String> = (0..count)
        .map(|i| match i % 5 {
            0 => format!("SET {} changed", name(i)),
            1 => format!("DEL {}", name(i)),
            2 => format!("APPEND {} more", name(i)),
            3 => format!("PEXPIRE {} 100000", name(i)),
            _ => format!("SET new-{i} new"),
        })
        .collect();
    pipeline(&mut client, &changes);
    let keys = strings(&taker.finish().expect("a whole file"));
    assert_eq!(keys.len(), count);
    for i in 0..count {
        let expiry = (i % 2 == 1).then(|| 4_000_000_000_000 + i as i64);
        assert_eq!(keys.get(name(i).as_bytes()), Some(&(value(i).into_bytes(), expiry)), "{i}");
    }
    assert!(client.run("INFO stats").contains("sync_full:1\\r\\n"));
    let (all, dumps) = ("total_net_output_bytes", "total_net_repl_output_bytes");
    let (all, dumps) = (info(&mut client, all), info(&mut client, dumps));
    assert!(dumps > 1_000_000 && all > dumps, "{dumps} of {all} bytes");
    assert_eq!(client.run("CLIENT LIST TYPE replica"), "\"\"");

    // The dump also contains keys that FLUSHALL deletes meanwhile.
    let taker = Taker::start(server.port);
    let size: usize = client.run("DBSIZE")[1..].parse().expect("a number");
    assert_eq!(client.run("FLUSHALL"), "+OK");
    assert_eq!(strings(&taker.finish().expect("a whole file")).len(), size);
    assert_eq!(strings(&Taker::start(server.port).finish().expect("an empty file")).len(), 0);
}

/// Large values are written in parts, and clients change them in between.
#[test]
#[ignore = "long: 15 s"]
fn a_dump_has_large_values_as_they_were() {
    let options = ["--enable-debug-command", "yes", "--repl-diskless-sync-delay", "0"];
    let server = TestServer::start(&[&options[..], &["--rdbcompression", "no"]].concat());
    let mut client = server.client();
    let filler = "x".repeat(170);
    let hundred = |from: usize, element: &dyn Fn(usize) -> String| {
        (from..from + 100).map(element).collect::<Vec<String>>().join(" ")
    };
    // Each value is larger than the buffers of the sockets.
    let member = |i: usize| format!("{i}-{filler}{filler}");
    let fill: Vec<String> = (0..25_000)
        .step_by(100)
        .flat_map(|i| {
            [
                format!("HSET hash {}", hundred(i, &|i| format!("{} {i}", member(i)))),
                format!("SADD set {}", hundred(i, &member)),
                format!("ZADD zset {}", hundred(i, &|i| format!("{} {}", i % 1000, member(i)))),
                format!("RPUSH list {}", hundred(i, &member)),
            ]
        })
        .collect();
    assert!(pipeline(&mut client, &fill).iter().all(|reply| !reply.starts_with('-')));
    assert_eq!(client.run_args(&[b"SET", b"text", &b"text".repeat(2 << 20)]), "+OK");
    let before = client.run("DEBUG DIGEST");
    let taker = Taker::start(server.port);
    let mut changes: Vec<String> = (0..20_000)
        .map(|i| match i % 10 {
            0 => format!("HSET hash {} changed new-{i} v", member(i)),
            1 => format!("HDEL hash {}", member(i)),
            2 => format!("SADD set new-{i}"),
            3 => format!("SREM set {}", member(i)),
            4 => format!("ZADD zset {i} {} 5 new-{i}", member(i)),
            5 => format!("ZREM zset {}", member(i)),
            6 => format!("LSET list {i} changed"),
            7 => "RPOPLPUSH list list".to_owned(),
            8 => "ZPOPMAX zset 3".to_owned(),
            _ => format!("SETRANGE text {i} changed"),
        })
        .collect();
    changes.extend(
        ["RENAME hash other", "HSET other f v", "DEL set", "SADD set a", "MOVE zset 1"].map(Into::into),
    );
    assert!(pipeline(&mut client, &changes).iter().all(|reply| !reply.starts_with('-')));
    assert!(client.run("CLIENT LIST TYPE replica").contains(" flags=S "), "the dump is not complete");
    let file = taker.finish().expect("a whole file");

    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("dump.rdb"), file).expect("written");
    let path = dir.path().to_str().expect("a name");
    let restarted = TestServer::start(&["--dir", path, "--enable-debug-command", "yes"]);
    assert_eq!(restarted.client().run("DEBUG DIGEST"), before);
}

#[test]
fn a_client_that_leaves_too_much_of_a_dump_unread_is_closed() {
    let server = TestServer::start(&[
        "--client-output-buffer-limit",
        "replica",
        "2mb",
        "0",
        "0",
        "--rdbcompression",
        "no",
        "--repl-diskless-sync-delay",
        "0",
    ]);
    let mut client = server.client();
    let value = "x".repeat(1000);
    let sets: Vec<String> = (0..40_000).map(|i| format!("SET {{tag}}{i} {value}")).collect();
    pipeline(&mut client, &sets);
    let taker = Taker::start(server.port);
    // This write forces the server to write all keys down, as far as the limit allows.
    let before = info(&mut client, "used_memory");
    let script = "for i = 0, 39999 do redis.call('SET', '{tag}' .. i, string.rep('y', 1000)) end return 1";
    client.send_raw(format!("EVAL \"{script}\" 0\r\nMEMORY STATS\r\n").as_bytes());
    assert_eq!(client.reply(), ":1");
    let stats = client.reply();
    let after = stats.split("\"total.allocated\", :").nth(1).and_then(|s| s.split(',').next()?.parse().ok());
    assert!(after.is_some_and(|after: usize| after < before + (5 << 20)), "{before} {stats}");
    assert!(taker.finish().is_none());
    assert_eq!(info(&mut client, "client_output_buffer_limit_disconnections"), 1);
}

#[test]
fn the_limits_of_clients_are_not_those_of_a_dump() {
    let limits = ["normal", "100kb", "0", "0", "replica", "0", "0", "0"];
    let server = TestServer::start(
        &[
            &["--client-output-buffer-limit"],
            &limits[..],
            &["--rdbcompression", "no"],
            &["--repl-diskless-sync-delay", "0"],
        ]
        .concat(),
    );
    let value = vec![b'x'; 1 << 20];
    assert_eq!(server.client().run_args(&[b"SET", b"k", &value]), "+OK");
    let file = Taker::start(server.port).finish().expect("a whole file");
    assert!(file.len() > 1 << 20);
}

#[test]
fn a_client_that_takes_nothing_of_a_dump_is_closed() {
    let mut server = TestServer::start(&[
        "--repl-timeout",
        "1",
        "--rdbcompression",
        "no",
        "--repl-diskless-sync-delay",
        "0",
    ]);
    let mut client = server.client();
    let value = "x".repeat(1000);
    let sets: Vec<String> = (0..40_000).map(|i| format!("SET {i} {value}")).collect();
    pipeline(&mut client, &sets);
    let taker = Taker::start(server.port);
    server.wait_for("Disconnecting timedout replica (full sync)");
    assert_eq!(taker.finish(), None);
    assert_eq!(client.run("DBSIZE"), ":40000");
}

/// Both share a dump, so the quick one has to wait while the other one takes nothing.
#[test]
#[ignore = "slow"]
fn a_replica_is_not_closed_for_the_silence_of_another() {
    let options =
        [["--repl-timeout", "1"], ["--rdbcompression", "no"], ["--repl-diskless-sync-max-replicas", "2"]];
    let mut server =
        TestServer::start(&[&options.concat()[..], &["--repl-diskless-sync-delay", "1000"]].concat());
    let mut client = server.client();
    let value = "x".repeat(1000);
    pipeline(&mut client, &(0..40_000).map(|i| format!("SET {i} {value}")).collect::<Vec<_>>());
    let [mut quick, _silent] = [(); 2].map(|()| {
        let mut stream = TcpStream::connect(("127.0.0.1", server.port)).expect("a connection");
        stream.write_all(b"REPLCONF capa eof\r\n").expect("sent");
        stream.read_exact(&mut [0; 5]).expect("an answer");
        stream.write_all(b"PSYNC ? -1\r\n").expect("sent");
        stream
    });
    server.wait_for("Starting BGSAVE for SYNC");
    // This write waits for both replicas.
    assert_eq!(client.run("SET later 1"), "+OK");
    let taken = std::io::copy(&mut (&mut quick).take(40_000_000), &mut std::io::sink());
    assert_eq!(taken.ok(), Some(40_000_000));
    server.wait_for("Disconnecting timedout replica (full sync)");
}

/// The reply to PING is pending only if both requests run in one turn. On a busy machine the turn may end
/// between them. SYNC is valid then, and the test tries again.
#[test]
fn no_dump_begins_while_a_reply_is_pending() {
    let server = TestServer::start(&["--repl-diskless-sync-delay", "0"]);
    wait_for("SYNC is refused", || {
        let mut client = server.client();
        client.send_raw(b"PING\r\nSYNC\r\n");
        assert_eq!(client.reply(), "+PONG");
        client.line() == b"-ERR SYNC and PSYNC are invalid with pending output"
    });
}

#[test]
fn replconf_is_checked_before_a_dump() {
    let server = TestServer::start(&["--requirepass", "secret", "--repl-diskless-sync-delay", "0"]);
    let mut client = server.client();
    assert_eq!(client.run("SYNC"), "-NOAUTH Authentication required.");
    assert_eq!(client.run("AUTH secret"), "+OK");
    for (line, reply) in [
        ("REPLCONF", "+OK"),
        ("REPLCONF rdb-only", "-ERR syntax error"),
        ("REPLCONF rdb-only 2", "-ERR value is out of range, value must between 0 and 1"),
        ("REPLCONF rdb-only x", "-ERR value is not an integer or out of range"),
        ("REPLCONF foo x", "-ERR Unrecognized REPLCONF option: foo"),
        ("REPLCONF listening-port 7000", "+OK"),
        ("REPLCONF capa unknown", "+OK"),
        ("REPLCONF rdb-filter-only keys", "-ERR Unsupported rdb-filter-only option: keys"),
    ] {
        assert_eq!(client.run(line), reply, "{line}");
    }
    assert_eq!(client.run("MULTI"), "+OK");
    assert!(client.run("SYNC").contains("not allowed inside a transaction"));
    assert_eq!(client.run("DISCARD"), "+OK");
    // Without an end mark, the file follows its size. Then the writes follow.
    assert_eq!(client.run("SET k v"), "+OK");
    client.send_raw(b"SYNC\r\n");
    let len = client.bulk_head();
    let mut file = vec![0; len];
    client.read_exact(&mut file);
    assert_eq!(strings(&file).len(), 1);
    let mut other = server.client();
    assert_eq!((other.run("AUTH secret").as_str(), other.run("SET k w").as_str()), ("+OK", "+OK"));
    let mut request = [0; 50];
    client.read_exact(&mut request);
    assert!(
        request.starts_with(b"*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*3\r\n$3\r\nSET\r\n"),
        "{:?}",
        request.escape_ascii()
    );

    // This client requests a dump without keys.
    let mut empty = server.client();
    assert_eq!(empty.run("AUTH secret"), "+OK");
    assert_eq!(empty.run_args(&[b"REPLCONF", b"rdb-filter-only", b"", b"rdb-only", b"1"]), "+OK");
    assert_eq!(empty.run("SYNC"), "-ERR Filtered replica requires EOF capability");
    assert_eq!(empty.run("REPLCONF capa eof"), "+OK");
    empty.send_raw(b"SYNC\r\n");
    let mut all = Vec::new();
    empty.stream.read_to_end(&mut all).expect("a dump, and the end of the connection");
    assert_eq!(strings(&all[47..all.len() - 40]).len(), 0);
}

/// Returns everything that can be read about the keys of a server, database by database.
pub(crate) fn contents(client: &mut TestClient, databases: usize) -> Vec<String> {
    let mut seen = Vec::new();
    for db in 0..databases {
        client.run(&format!("SELECT {db}"));
        let keys = client.run("KEYS *");
        let mut keys: Vec<&str> =
            keys.trim_matches(['[', ']']).split(", ").filter(|k| !k.is_empty()).collect();
        keys.sort_unstable();
        for key in keys.iter().map(|k| k.trim_matches('"')) {
            let kind = client.run(&format!("TYPE {key}"));
            let value = match &kind[..] {
                "+string" => client.run(&format!("GET {key}")),
                "+list" => client.run(&format!("LRANGE {key} 0 -1")),
                "+zset" => client.run(&format!("ZRANGE {key} 0 -1 WITHSCORES")),
                "+set" => client.run(&format!("SORT {key} ALPHA")),
                "+stream" => ["XRANGE KEY - +", "XINFO GROUPS KEY", "XPENDING KEY group"]
                    .map(|line| client.run(&line.replace("KEY", key)))
                    .concat(),
                _ => {
                    let fields = client.run(&format!("HKEYS {key}"));
                    let mut fields: Vec<&str> = fields.trim_matches(['[', ']']).split(", ").collect();
                    fields.sort_unstable();
                    let of = |f: &&str| {
                        format!("{f} {}", client.run(&format!("HGET {key} {}", f.trim_matches('"'))))
                    };
                    fields.iter().map(of).collect::<Vec<_>>().join(", ")
                }
            };
            let expiry = client.run(&format!("PEXPIRETIME {key}"));
            // A string that was changed in place has another encoding after loading.
            let encoding = match &kind[..] {
                "+string" => String::new(),
                _ => client.run(&format!("OBJECT ENCODING {key}")),
            };
            seen.push(format!("{db} {key} {kind} {encoding} {expiry} {value}"));
        }
    }
    seen
}

/// Writes values of every type and encoding to three databases.
pub(crate) fn fill(client: &mut TestClient) {
    let mut lines: Vec<String> = Vec::new();
    for db in [0, 3, 15] {
        lines.push(format!("SELECT {db}"));
        lines.extend(
            ["SET short v", "SET number 12345678901", "SET small 7", "SET expires 1 PXAT 4000000000000"]
                .map(Into::into),
        );
        lines.push(format!("SET long:{db} {} EX 10000", "abc".repeat(5000)));
        lines.push("APPEND short more".into());
        for n in [3, 600] {
            for i in 0..n {
                lines.push(format!("HSET hash:{n} field-{i} {}", "v".repeat(i % 50 + 1)));
                lines.push(format!(
                    "RPUSH list:{n} {}",
                    if i % 2 == 0 { i.to_string() } else { "e".repeat(i) }
                ));
                lines.push(format!("SADD ints:{n} {}", i * 1_000_003));
                lines.push(format!("SADD set:{n} member-{i}"));
                lines.push(format!("ZADD zset:{n} {}.5 member-{i}", i % 17));
                lines.push(format!("XADD stream:{n} 1-{} field-{} {i} f v", i + 1, i % 3));
            }
            lines.push(format!("XDEL stream:{n} 1-2"));
            lines.push(format!("XGROUP CREATE stream:{n} group 0"));
            lines.push(format!("XREADGROUP GROUP group one COUNT {} STREAMS stream:{n} >", n / 2));
            lines.push(format!("PEXPIRE zset:{n} 1000000"));
        }
        lines.push("ZADD ends inf a -inf b 0 c 1e-300 d".into());
        lines.extend((0..300).map(|i| format!("SET k:{i} {i}")));
    }
    let replies = pipeline(client, &lines);
    assert!(replies.iter().all(|r| !r.starts_with('-')), "{replies:?}");
}

#[test]
#[ignore = "long: 15 s, needs redis-server 7.0 and redis-cli 7.0"]
fn redis_loads_what_redis_cli_has_fetched() {
    for options in [
        &[][..],
        &["--maxmemory-policy", "allkeys-lru"],
        &["--maxmemory-policy", "volatile-lfu", "--rdbcompression", "no"],
        &["--rdbchecksum", "no"],
    ] {
        let server = TestServer::start(&[options, &["--repl-diskless-sync-delay", "0"]].concat());
        let mut ours = server.client();
        fill(&mut ours);
        let dir = tempfile::TempDir::new().expect("a directory");
        let file = dir.path().join("dump.rdb");
        let port = server.port.to_string();
        let mut fetch = Command::new("redis-cli");
        fetch.args(["-p", &port, "--rdb"]).arg(&file);
        let out = fetch.output().expect("redis-cli runs");
        assert!(out.status.success(), "{out:?}");
        let check = Command::new("redis-check-rdb").arg(&file).output().expect("redis-check-rdb runs");
        assert!(check.status.success(), "{check:?}");
        assert!(String::from_utf8_lossy(&check.stdout).contains("RDB looks OK!"), "{check:?}");
        let place = dir.path().to_string_lossy().into_owned();
        let theirs = TestServer::start_redis(&["--dir", &place, "--dbfilename", "dump.rdb"]);
        let (ours, theirs) = (contents(&mut ours, 16), contents(&mut theirs.client(), 16));
        assert_eq!(ours.len(), 3 * (4 + 1 + 12 + 1 + 300), "{options:?}");
        let differ: Vec<_> = ours.iter().zip(&theirs).filter(|(a, b)| a != b).collect();
        assert!(differ.is_empty(), "{options:?}: {differ:?}");
    }
}

#[test]
fn no_write_follows_a_dump_that_was_asked_for_alone() {
    let server = TestServer::start(&["--repl-diskless-sync-delay", "0"]);
    let (_replica, mut client) = (server.played_replica(), server.client());
    // The sockets can't hold this dump, so the next write comes before its end.
    assert_eq!(client.run("CONFIG SET rdbcompression no"), "+OK");
    assert_eq!(client.run("SETRANGE large 15999999 x"), ":16000000");
    let taker = Taker::start(server.port);
    assert_eq!(client.run("SET later write"), "+OK");
    assert!(taker.finish().is_some());
}
