//! Tests of scripts and functions: clients while a script takes too long, what is there after a
//! restart, and a comparison with the installed redis-server.

use std::io::{Read, Write};
use std::time::Duration;

use tempfile::TempDir;

use crate::aof::rewritten;
use crate::replication::{follow, start};
use crate::support::{TestClient, TestServer, wait_for};

const NOT_BUSY: &str = "-NOTBUSY No scripts in execution right now.";
const LIBRARY: &str = "#!lua name=lib\nredis.register_function('f', function(keys, args) return #args end)";

fn run(client: &mut TestClient, words: &[&str]) -> String {
    let words: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
    client.run_args(&words)
}

/// Lets a client run a script that takes too long, and returns it with a client that has got the
/// error BUSY.
fn occupy(server: &TestServer, code: &str) -> (TestClient, TestClient) {
    let (mut first, mut second) = (server.client(), server.client());
    first.send(&[b"EVAL", code.as_bytes(), b"0"]);
    wait_for("the script takes too long", || second.run("PING").starts_with("-BUSY "));
    (first, second)
}

/// This needs the server's own program, because the frames of unoptimised code are larger.
#[test]
fn deep_nesting_does_not_overflow_the_stack_of_the_server() {
    let server = TestServer::start(&[]);
    for (code, expected) in [
        ("return string.find(string.rep('a', 10^4), string.rep('a?', 10^4))", "pattern too complex"),
        ("local function f() coroutine.wrap(f)() end f()", "C stack overflow"),
        ("return cjson.decode(string.rep('[', 10^5))", "too many nested"),
        ("return cmsgpack.unpack(string.rep('\\145', 10^5))", "Bad data format"),
        ("local a = {} a[1] = {a} return a", "*1\r\n-ERR reached lua stack limit"),
    ] {
        let mut stream = std::net::TcpStream::connect(("127.0.0.1", server.port)).unwrap();
        write!(stream, "*3\r\n$4\r\nEVAL\r\n${}\r\n{code}\r\n$1\r\n0\r\nQUIT\r\n", code.len()).unwrap();
        let mut replies = String::new();
        stream.read_to_string(&mut replies).unwrap();
        assert!(replies.contains(expected) && replies.ends_with("+OK\r\n"), "{code}: {replies:.200}");
    }
}

#[test]
fn other_clients_can_end_a_script_that_takes_too_long() {
    let mut server = TestServer::start(&["--busy-reply-threshold", "10"]);
    let (mut first, mut second) = occupy(&server, "while true do end");
    first.send(&[b"PING"]);
    second.send_raw(b"*1\r\n$4\r\nPI");
    let mut third = server.client();
    let busy = "-BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.";
    for line in ["GET k", "FUNCTION KILL", "SHUTDOWN"] {
        assert_eq!(third.run(line), busy, "{line}");
    }
    assert_eq!(third.run("SCRIPT KILL"), "+OK");
    assert!(first.reply().starts_with("-ERR Script killed by user with SCRIPT KILL... script: "));
    assert_eq!(first.reply(), "+PONG");
    second.send_raw(b"NG\r\n");
    assert_eq!((second.reply(), third.run("SCRIPT KILL")), ("+PONG".into(), NOT_BUSY.into()));

    let (_first, mut second) = occupy(&server, "redis.call('SET', 'k', 1) while true do end");
    assert!(second.run("SCRIPT KILL").starts_with("-UNKILLABLE "));
    second.send(&[b"SHUTDOWN", b"NOSAVE"]);
    assert!(second.is_closed());
    assert!(server.child.wait().expect("it ended").success());
}

#[test]
fn a_client_that_leaves_meanwhile_is_still_obeyed() {
    let server = TestServer::start(&["--busy-reply-threshold", "10"]);
    let (mut first, mut second) = occupy(&server, "while true do end");
    second.send(&[b"SCRIPT", b"KILL"]);
    drop(second);
    assert!(first.reply().starts_with("-ERR Script killed"));
    assert_eq!(first.run("PING"), "+PONG");
}

#[test]
fn errors_that_a_client_does_not_read_take_little_memory() {
    let server = TestServer::start(&["--busy-reply-threshold", "10"]);
    let (mut first, mut second) = occupy(&server, "while true do end");
    second.stream.set_write_timeout(Some(Duration::from_millis(500))).expect("a timeout");
    let sent = second.stream.write_all(&b"PING\r\n".repeat(10_000_000));
    assert!(sent.is_err(), "the server still reads from a client that does not");
    assert_eq!(server.client().run("SCRIPT KILL"), "+OK");
    assert!(first.reply().starts_with("-ERR Script killed"));
}

#[test]
fn functions_are_there_after_a_restart() {
    for appends in ["no", "yes"] {
        let home = TempDir::new().expect("a directory");
        let path = home.path().display().to_string();
        let start =
            || TestServer::start(&["--dir", &path, "--appendonly", appends, "--enable-debug-command", "yes"]);
        let server = start();
        let mut client = server.client();
        assert_eq!(run(&mut client, &["FUNCTION", "LOAD", LIBRARY]), "\"lib\"");
        assert_eq!(client.run("DEBUG RELOAD"), "+OK");
        assert_eq!(client.run("FCALL f 0 a b"), ":2");
        drop(server);
        let server = start();
        let mut client = server.client();
        assert_eq!(client.run("FCALL f 0 a b"), ":2");
        assert_eq!(client.run("BGREWRITEAOF"), "+Background append only file rewriting started");
        rewritten(&mut client);
        drop(server);
        let server = start();
        assert_eq!(server.client().run("FCALL f 0 a b"), ":2");
    }
}

#[test]
fn replicas_have_the_functions_of_their_master() {
    for way in ["disabled", "on-empty-db", "swapdb"] {
        let (master, other) = (start(&[]), start(&["--repl-diskless-load", way]));
        let (mut ours, mut replica) = (master.client(), other.client());
        assert_eq!(run(&mut ours, &["FUNCTION", "LOAD", LIBRARY]), "\"lib\"");
        follow(&mut replica, &master);
        assert_eq!(replica.run("FUNCTION LIST"), ours.run("FUNCTION LIST"));
        assert!(replica.run("FCALL f 0").starts_with("-READONLY "), "it does not say that it only reads");
        assert_eq!(
            run(&mut ours, &["FUNCTION", "LOAD", &LIBRARY.replace("'f'", "'g'").replace("lib", "new")]),
            "\"new\""
        );
        assert_eq!(ours.run("FUNCTION DELETE lib"), "+OK");
        wait_for("the replica has the new library", || {
            replica.run("FUNCTION LIST") == ours.run("FUNCTION LIST")
        });
    }
}

#[test]
fn a_client_can_ask_for_the_functions_alone() {
    let server = TestServer::start(&["--rdbcompression", "no", "--repl-diskless-sync-delay", "0"]);
    let mut client = server.client();
    assert_eq!(run(&mut client, &["FUNCTION", "LOAD", LIBRARY]), "\"lib\"");
    assert_eq!(client.run("SET some-key v"), "+OK");
    assert_eq!(client.run("REPLCONF rdb-filter-only functions rdb-only 1 capa eof"), "+OK");
    client.send(&[b"SYNC"]);
    let mut dump = Vec::new();
    client.stream.read_to_end(&mut dump).expect("a dump, and the end of the connection");
    let has = |text: &str| dump.windows(text.len()).any(|part| part == text.as_bytes());
    assert!(has(LIBRARY) && !has("some-key"));
}

/// Scripts, with the number of their keys and their arguments. The names of errors, the conversions
/// and the libraries are those of Redis.
const SCRIPTS: &[&[&str]] = &[
    &["return {KEYS, ARGV}", "2", "a", "b", "c"],
    &["return redis.call('SET', KEYS[1], ARGV[1])", "1", "k", "7"],
    &["return redis.call('INCRBYFLOAT', KEYS[1], 1.5)", "1", "k"],
    &["redis.call('HSET', 'h', 'f', 'v') return redis.call('HGETALL', 'h')", "0"],
    &["redis.setresp(3) return redis.call('HGETALL', 'h')", "0"],
    &["redis.setresp(3) redis.call('ZADD', 'z', 1.5, 'm') return redis.call('ZSCORE', 'z', 'm')", "0"],
    &["redis.setresp(3) return {redis.call('GET', 'none'), redis.call('SMEMBERS', 'none')}", "0"],
    &["return redis.call('INCR', 'h')", "0"],
    &["return redis.pcall('INCR', 'h')", "0"],
    &["return {pcall(redis.call, 'INCR', 'h')}", "0"],
    &["return redis.call('NOSUCH')", "0"],
    &["return redis.call('GET')", "0"],
    &["return redis.call('SUBSCRIBE', 'c')", "0"],
    &["local t = {}\nt.x.y = 1", "0"],
    &["return undefined", "0"],
    &["global = 1", "0"],
    &["error({err = 'CODE text'})", "0"],
    &["return redis.error_reply('CODE text')", "0"],
    &["return {1.9, -1.9, 'x', true, false, {ok = 'fine'}, nil, 5}", "0"],
    &["return tostring(1e15) .. tostring(0.1) .. tostring(2^53)", "0"],
    &["return cjson.encode({1, 2.5, {a = cjson.null}, {}, 'ü/\"'})", "0"],
    &["return cjson.decode('{\"a\": [1, null, {\"b\": \"c\"}]}').a[3].b", "0"],
    &["return cmsgpack.unpack(cmsgpack.pack({1, 'x', {y = 2.5}}))", "0"],
    &["return {struct.unpack('>Is', struct.pack('>Is', 7, 'abc'))}", "0"],
    &["return bit.tohex(bit.bnot(5))", "0"],
    &[
        "return {string.format('%5.2f|%q', 3.14159, 'a\"b'), ('a,b'):gsub(',', ';'), ('key=v'):match('(%w+)=(%w+)')}",
        "0",
    ],
    &["return redis.sha1hex('x') .. redis.REDIS_VERSION", "0"],
    &["#!lua flags=no-writes\nreturn redis.call('SET', 'a', 1)", "0"],
    &["#!lua flags=nothing\nreturn 1", "0"],
    &["#!ruby\nreturn 1", "0"],
    &["return", "x"],
    &["return", "2", "a"],
    &["return", "-1"],
    &["not a script", "0"],
];

/// Requests about functions. `LIBRARY` stands for the text of a library.
const ABOUT_FUNCTIONS: &str = "
    FUNCTION LOAD LIBRARY
    FUNCTION LOAD LIBRARY
    FUNCTION LOAD REPLACE LIBRARY
    FUNCTION LOAD x
    FUNCTION LIST
    FUNCTION LIST WITHCODE LIBRARYNAME l*
    FUNCTION LIST LIBRARYNAME x
    FUNCTION LIST x
    FUNCTION STATS
    FUNCTION KILL
    FCALL f 0 a b
    FCALL f 1
    FCALL f x
    FCALL nosuch 0
    FCALL_RO f 0
    FUNCTION DELETE nosuch
    FUNCTION RESTORE x
    FUNCTION FLUSH x
    SCRIPT KILL
    SCRIPT EXISTS x
    SCRIPT FLUSH x
    EVALSHA x 0
";

#[test]
#[ignore = "needs redis-server"]
fn scripts_and_functions_are_answered_as_by_redis() {
    let (ours, theirs) = (TestServer::start(&[]), TestServer::start_redis(&[]));
    for hello in ["HELLO 2", "HELLO 3"] {
        let (mut ours, mut theirs) = (ours.client(), theirs.client());
        for client in [&mut ours, &mut theirs] {
            client.run(hello);
            client.run("FLUSHALL");
            client.run("FUNCTION FLUSH");
        }
        for &script in SCRIPTS {
            let words = [&["EVAL"][..], script].concat();
            assert_eq!(run(&mut ours, &words), run(&mut theirs, &words), "{script:?}");
        }
        for line in ABOUT_FUNCTIONS.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let words: Vec<&str> =
                line.split(' ').map(|word| if word == "LIBRARY" { LIBRARY } else { word }).collect();
            assert_eq!(run(&mut ours, &words), run(&mut theirs, &words), "{line}");
        }
        let (mut from, mut to) = (&mut ours, &mut theirs);
        for _ in 0..2 {
            from.send(&[b"FUNCTION", b"DUMP"]);
            let payload = from.bulk().expect("a payload");
            assert_eq!(to.run_args(&[b"FUNCTION", b"RESTORE", &payload, b"FLUSH"]), "+OK");
            assert_eq!(to.run("FCALL f 0 a b"), ":2");
            (from, to) = (to, from);
        }
    }
}
