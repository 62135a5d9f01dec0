//! Tests of users and their rights. The units `acl` and `acl-v2` of `scripts/redis-suite` add many
//! single rules.

mod files;
mod peers;

use crate::support::{TestClient, TestServer, info, play, wait_for};

const NO_KEY: &str = "-NOPERM this user has no permissions to access one of the keys used as arguments";

fn no_command(name: &str) -> String {
    format!("-NOPERM this user has no permissions to run the '{name}' command")
}

/// Gives a user these rights and the password `pw`, and returns a client that has logged in.
fn client_with(server: &TestServer, name: &str, rights: &str) -> TestClient {
    let mut client = server.client();
    assert_eq!(client.run(&format!("ACL SETUSER {name} reset on >pw {rights}")), "+OK");
    assert_eq!(client.run(&format!("AUTH {name} pw")), "+OK");
    client
}

#[test]
fn a_request_needs_one_selector_that_allows_all_of_it() {
    let server = TestServer::start(&[]);
    let mut app =
        client_with(&server, "app", "+@all -@dangerous ~own:* %R~in:* %W~out:* &news:* (+del ~tmp:*)");
    let channel = "-NOPERM this user has no permissions to access one of the channels used as arguments";
    for (request, reply) in [
        ("SET own:a 1", "+OK"),
        ("SET out:a 1", "+OK"),
        ("SET out:a 1 GET", NO_KEY),
        ("GET in:a", "(nil)"),
        ("SET in:a 1", NO_KEY),
        ("MSET own:b 1 other 2", NO_KEY),
        ("EXISTS own:b", ":0"),
        ("COPY in:a out:b", ":0"),
        ("COPY out:a own:b", NO_KEY),
        ("ZUNIONSTORE own:z 2 in:z other", NO_KEY),
        ("XREAD STREAMS in:s other 0 0", NO_KEY),
        ("XREAD UNKNOWN STREAMS other 0", NO_KEY),
        ("DEL tmp:a", ":0"),
        ("DEL tmp:a own:a", NO_KEY),
        ("FLUSHALL", &no_command("flushall")),
        ("CONFIG GET port", &no_command("config|get")),
        ("PUBLISH news:1 text", ":0"),
        ("SPUBLISH news:1 text", ":0"),
        ("PUBLISH other text", channel),
        ("PSUBSCRIBE news:1*", channel),
        ("ACL WHOAMI", "\"app\""),
        ("RESET", "+RESET"),
        ("ACL WHOAMI", "\"default\""),
    ] {
        assert_eq!(app.run(request), reply, "{request}");
    }
}

#[test]
fn a_wrong_rule_changes_nothing() {
    play(
        &TestServer::start(&[]),
        "ACL SETUSER u on nopass +get ~a -> +OK
ACL SETUSER u +set -flushal -> -ERR Error in ACL SETUSER modifier '-flushal': Unknown command or category name in ACL
ACL SETUSER u +set %~b -> -ERR Error in ACL SETUSER modifier '%~b': Syntax error
ACL SETUSER u +set db=x -> -ERR Error in ACL SETUSER modifier 'db=x': Syntax error
ACL SETUSER u +set (+get -> -ERR Unmatched parenthesis in acl selector starting at '(+get'.
ACL LIST -> [\"user default on nopass ~* &* +@all\", \"user u on nopass ~a resetchannels -@all +get\"]",
    );
}

#[test]
fn exec_checks_the_rights_that_the_user_has_by_then() {
    let server = TestServer::start(&[]);
    let (mut admin, mut app) = (server.client(), client_with(&server, "app", "+@all ~*"));
    for request in ["MULTI", "SET a 1", "SET b 1"] {
        app.run(request);
    }
    assert_eq!(admin.run("ACL SETUSER app resetkeys ~a"), "+OK");
    let replies = app.run("EXEC");
    assert!(replies.starts_with("[+OK, -NOPERM ACLs rules changed"), "{replies}");
    let queued = ["MULTI", "SET a 2", "SET b 2", "EXEC"].map(|request| app.run(request));
    assert_eq!(queued[2..], [NO_KEY, "-EXECABORT Transaction discarded because of previous errors."]);
    let queued = ["MULTI", "ACL DELUSER app", "SET a 3", "EXEC"].map(|request| app.run(request));
    assert!(queued[3].starts_with("[:1, -NOPERM") && app.is_closed(), "{queued:?}");
    assert_eq!(admin.run("MGET a b"), "[\"1\", (nil)]");
}

#[test]
fn a_script_has_the_rights_of_its_client() {
    let server = TestServer::start(&[]);
    let mut app = client_with(&server, "app", "+@scripting +set +sort ~a");
    for (script, reply) in [
        ("return redis.call('set','a',1)", "+OK"),
        ("return redis.call('set','b',1)", "-ERR The user executing the script can't access at least one"),
        ("return redis.call('get','a')", "-ERR The user executing the script can't run this command"),
        ("return redis.call('sort','a','get','*')", "-ERR GET option of SORT denied due to insufficient ACL"),
        ("return redis.acl_check_cmd('set','a',1)", ":1"),
        ("return redis.acl_check_cmd('set','b',1)", "(nil)"),
    ] {
        let got = app.run_args(&[b"EVAL", script.as_bytes(), b"0"]);
        assert!(got.starts_with(reply), "{script}: {got}");
    }
    assert_eq!(server.client().run("EXISTS b"), ":0");
}

#[test]
fn a_waiting_client_that_loses_a_right_gets_nothing() {
    let server = TestServer::start(&[]);
    let mut admin = server.client();
    let (mut loser, mut keeper) =
        (client_with(&server, "loser", "+@all ~*"), client_with(&server, "keeper", "+@all ~*"));
    loser.send(&[b"BLPOP", b"list", b"0"]);
    keeper.send(&[b"XREAD", b"BLOCK", b"0", b"STREAMS", b"stream", b"$"]);
    wait_for("both wait", || info(&mut admin, "blocked_clients") == 2);
    for request in ["ACL SETUSER loser resetkeys", "ACL SETUSER keeper resetkeys ~stream"] {
        assert_eq!(admin.run(request), "+OK");
    }
    assert_eq!([admin.run("RPUSH list x"), admin.run("LLEN list")], [":1", ":1"]);
    assert_eq!(loser.reply(), NO_KEY);
    admin.run("XADD stream 1-1 f v");
    assert_eq!(keeper.reply(), "[[\"stream\", [[\"1-1\", [\"f\", \"v\"]]]]]");
}

#[test]
fn a_subscriber_that_loses_its_channel_is_disconnected() {
    let server = TestServer::start(&[]);
    let mut admin = server.client();
    let subscribers = ["SUBSCRIBE a", "PSUBSCRIBE a*", "SSUBSCRIBE a", "SUBSCRIBE b"].map(|request| {
        let mut client = client_with(&server, "app", "+@pubsub &*");
        client.run(request);
        client
    });
    let [losers @ .., mut keeper] = subscribers;
    assert_eq!(admin.run("ACL SETUSER app resetchannels &b"), "+OK");
    assert_eq!(["PUBLISH a x", "SPUBLISH a x", "PUBLISH b x"].map(|it| admin.run(it)), [":0", ":0", ":1"]);
    assert!(losers.into_iter().all(|mut client| client.is_closed()));
    assert_eq!(keeper.reply(), "[\"message\", \"b\", \"x\"]");
    assert_eq!(admin.run("CLIENT KILL USER app"), ":1");
}

#[test]
fn the_log_of_denials_is_limited_and_no_log_shows_a_password() {
    let server = TestServer::start(&["--acllog-max-len", "3", "--slowlog-log-slower-than", "0"]);
    let (mut admin, mut app) = (server.client(), client_with(&server, "app", "+get >hunter2"));
    for key in 0..5 {
        assert_eq!(app.run(&format!("GET {key}{}", "x".repeat(100_000))), NO_KEY);
    }
    for _ in 0..2 {
        assert!(app.run("AUTH nobody hunter2").starts_with("-WRONGPASS"));
    }
    let log = admin.run("ACL LOG");
    assert!(log.starts_with("[[\"count\", :2, \"reason\", \"auth\", \"context\", \"toplevel\""), "{log}");
    assert!(log.matches("\"count\"").count() == 3 && log.len() < 12_000, "{log}");
    assert!(!(log + &admin.run("SLOWLOG GET 100") + &admin.run("ACL LIST")).contains("hunter2"));
}

#[test]
fn a_replica_and_migrate_log_in_as_users() {
    let master =
        TestServer::start(&["--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "3600"]);
    let mut admin = client_with(&master, "admin", "+@all ~*");
    for request in ["ACL SETUSER copy on >pw +psync", "ACL SETUSER default off", "SET a 1"] {
        assert_eq!(admin.run(request), "+OK");
    }
    let port = master.port.to_string();
    let mut replica =
        TestServer::start(&["--masteruser", "copy", "--masterauth", "pw", "--replicaof", "127.0.0.1", &port]);
    let mut reader = client_with(&replica, "reader", "+get ~*");
    // What the master sends does not depend on the users of the replica.
    assert_eq!(replica.client().run("ACL SETUSER default off -@all"), "+OK");
    replica.wait_for("The master does not allow REPLCONF");
    assert_eq!(admin.run("ACL SETUSER copy +replconf"), "+OK");
    wait_for("the replica has the dump", || reader.run("GET a") == "\"1\"");

    let source = TestServer::start(&[]);
    let mut mover = source.client();
    mover.run("SET b 2");
    let migrate = format!("MIGRATE 127.0.0.1 {port} b 0 60000 AUTH2 copy pw");
    assert!(mover.run(&migrate).contains("NOPERM"));
    assert_eq!(admin.run("ACL SETUSER copy +select +restore ~*"), "+OK");
    assert_eq!(mover.run(&migrate), "+OK");
    wait_for("the replica has the write", || reader.run("GET b") == "\"2\"");
    // The connection that MIGRATE has kept does not lend its login to another request.
    mover.run("SET c 3");
    let reply = mover.run(&format!("MIGRATE 127.0.0.1 {port} c 0 60000"));
    assert!(reply.contains("NOAUTH"), "{reply}");
    assert_eq!([mover.run("EXISTS c"), admin.run("EXISTS c")], [":1", ":0"]);
}
