//! Tests of blocking commands. Clients are served in the order in which they began to wait, right
//! after the command that wakes them. The scenarios must hold for this server and for redis-server.

use std::collections::BTreeMap;

use crate::support::{TestClient, TestServer, free_port, info, wait_for};

/// Scenarios, each on an empty server. Steps are separated by semicolons and line ends:
///
/// - `a REQUEST -> REPLY`: client `a` gets this reply (a `*` at its end stands for any text);
/// - `a REQUEST waits`: the client must wait, and `a -> REPLY` is its reply in the end;
/// - `a REQUEST later`: the request is sent, and nothing is read;
/// - `a ends`: the client's connection ends.
///
/// `$a` is the id of client `a`.
const SCENARIOS: &[(&str, &str)] = &[
    (
        "clients are served in the order in which they came",
        r#"a BLPOP k 0 waits; b BRPOP k 0 waits; c BLPOP k 0 waits; d RPUSH k 1 2 3 4 -> :4; a -> ["k", "1"]; b -> ["k", "4"]; c -> ["k", "2"]
         d LRANGE k 0 -1 -> ["3"]; d EXISTS other -> :0"#,
    ),
    (
        "a value that is there is taken at once",
        r#"d RPUSH l 1 2 3 4 5 6 7 -> :7; d ZADD z 1 a 2 b 3 c 4 d -> :4
         a BLPOP none l 0 -> ["l", "1"]; a BRPOP l none 0 -> ["l", "7"]; a BLMPOP 0 2 none l LEFT COUNT 2 -> ["l", ["2", "3"]]
         a BLMPOP 0 1 l RIGHT -> ["l", ["6"]]; a BLMOVE l m LEFT RIGHT 0 -> "4"; a BRPOPLPUSH l m 0 -> "5"; a LRANGE m 0 -1 -> ["5", "4"]
         a BZPOPMIN none z 0 -> ["z", "a", "1"]; a BZPOPMAX z 0 -> ["z", "d", "4"]
         a BZMPOP 0 2 none z MIN COUNT 9 -> ["z", [["b", "2"], ["c", "3"]]]; a EXISTS l z -> :0"#,
    ),
    (
        "sorted sets in both protocols",
        r#"b HELLO 3 -> *; a BZPOPMIN z 0 waits; b BZPOPMAX z 0 waits; c BZMPOP 0 1 z MAX COUNT 2 waits; d ZADD z 1 a 2 b 3.5 c 4 d 5 e -> :5
         a -> ["z", "a", "1"]; b -> ["z", "e", ,5]; c -> ["z", [["d", "4"], ["c", "3.5"]]]; d ZRANGE z 0 -1 -> ["b"]"#,
    ),
    (
        "the key that was written first counts, not the first argument",
        r#"a BLPOP x y 0 waits; d MULTI -> +OK; d RPUSH y 1 -> +QUEUED; d RPUSH x 2 -> +QUEUED; d EXEC -> [:1, :1]; a -> ["y", "1"]; d LLEN x -> :1"#,
    ),
    (
        "a transaction is looked at when it is done",
        r#"a BLPOP k 0 waits; d MULTI -> +OK; d RPUSH k 1 -> +QUEUED; d DEL k -> +QUEUED; d EXEC -> [:1, :1]
         d MULTI -> +OK; d RPUSH k 2 -> +QUEUED; d LPUSH k 3 -> +QUEUED; d EXEC -> [:1, :2]; a -> ["k", "3"]"#,
    ),
    (
        "within a transaction nothing waits",
        "a MULTI -> +OK; a BLPOP k 0 -> +QUEUED; a BRPOP k 0 -> +QUEUED; a BLMOVE k l LEFT LEFT 0 -> +QUEUED; a BRPOPLPUSH k l 0 -> +QUEUED
         a BLMPOP 0 1 k LEFT -> +QUEUED; a BZPOPMIN k 0 -> +QUEUED; a BZPOPMAX k 0 -> +QUEUED; a BZMPOP 0 1 k MIN -> +QUEUED
         a EXEC -> [(nil), (nil), (nil), (nil), (nil), (nil), (nil), (nil)]",
    ),
    (
        "timeouts",
        r#"a BLPOP k 0.01 -> (nil); a BRPOP k 0.001 -> (nil); a BLMOVE k l LEFT LEFT 0.01 -> (nil); a BRPOPLPUSH k l 0.01 -> (nil)
         a BLMPOP 0.01 1 k LEFT -> (nil); a BZPOPMIN k 0.01 -> (nil); a BZMPOP 0.01 1 k MIN -> (nil); a BLPOP k 1e-3 -> (nil)
         a BLPOP k -1 -> -ERR timeout is negative; a BLPOP k x -> -ERR timeout is not a float or out of range
         a BLPOP k nan -> -ERR timeout is not a float or out of range
         a BLPOP k -inf -> -ERR timeout is negative; a BLPOP k 9223372036854000 waits; d RPUSH k v -> :1
         a -> ["k", "v"]; a BLPOP k -0.0001 waits; d RPUSH k v -> :1
         a -> ["k", "v"]; a BLMOVE k l LEFT LEFT -1 -> -ERR timeout is negative; a BRPOPLPUSH k l x -> -ERR timeout is not a float or out of range
         a BLMPOP -1 1 k LEFT -> -ERR timeout is negative; a BZMPOP x 1 k MIN -> -ERR timeout is not a float or out of range
         a BZPOPMAX k -1 -> -ERR timeout is negative"#,
    ),
    (
        "wrong arguments",
        "a BLMPOP 0 0 k LEFT -> -ERR numkeys should be greater than 0; a BLMPOP 0 2 k LEFT -> -ERR syntax error; a BLMPOP 0 1 k UP -> -ERR syntax error
         a BLMPOP 0 1 k LEFT COUNT 0 -> -ERR count should be greater than 0; a BLMPOP x 1 k UP -> -ERR syntax error
         a BZMPOP 0 1 k LEFT -> -ERR syntax error; a BZMPOP 0 1 k MIN COUNT x -> -ERR count should be greater than 0
         a BLMOVE k l UP LEFT 0 -> -ERR syntax error; a BLMOVE k l LEFT UP x -> -ERR syntax error
         a BLPOP k -> -ERR wrong number of arguments for 'blpop' command",
    ),
    (
        "values of other types",
        r#"d SET s v -> +OK; d RPUSH l 1 -> :1; a BLPOP s 0 -> -WRONGTYPE *; a BLPOP none s l 0 -> -WRONGTYPE *; a BLPOP l s 0 -> ["l", "1"]
         a BZPOPMIN s 0 -> -WRONGTYPE *; a BLMOVE s l LEFT LEFT 0 -> -WRONGTYPE *; a BLMPOP 0 1 s LEFT -> -WRONGTYPE *; a BZMPOP 0 1 s MIN -> -WRONGTYPE *
         a BLPOP k 0 waits; d SET k v -> +OK; d DEL k -> :1; d ZADD k 1 m -> :1; d DEL k -> :1; d RPUSH k 1 -> :1; a -> ["k", "1"]
         a BLMOVE k s LEFT LEFT 0 waits; b BLPOP k 0 waits; d RPUSH k 2 -> :1; a -> -WRONGTYPE *; b -> ["k", "2"]"#,
    ),
    (
        "waiting for a list and for a sorted set of one name",
        r#"a BZPOPMIN k 0 waits; b BLPOP k 0 waits; c BZPOPMAX k 0 waits; d LPUSH k 1 -> :1; b -> ["k", "1"]; d ZADD k 1 m 2 n -> :2; a -> ["k", "m", "1"]; c -> ["k", "n", "2"]"#,
    ),
    (
        "keys that other commands create",
        r#"d RPUSH src 3 1 2 -> :3; a BLPOP k 0 waits; d RENAME src k -> +OK; a -> ["k", "3"]; a BLPOP j 0 waits; d COPY k j -> :1; a -> ["j", "1"]
         a BLPOP s 0 waits; d SORT k STORE s -> :2; a -> ["s", "1"]; a BLPOP m 0 waits; d LMOVE k m LEFT LEFT -> "1"; a -> ["m", "1"]
         a BLPOP p 0 waits; d RPOPLPUSH k p -> "2"; a -> ["p", "2"]; a BLPOP x 0 waits; d LPUSHX x 1 -> :0; d LPUSH x 1 -> :1; a -> ["x", "1"]
         d ZADD z 1 a 2 b -> :2; a BZPOPMIN u 0 waits; d ZUNIONSTORE u 1 z -> :2; a -> ["u", "a", "1"]; a BZPOPMIN r 0 waits; d ZRANGESTORE r z 1 1 -> :1
         a -> ["r", "b", "2"]; a BZPOPMIN i 0 waits; d ZINCRBY i 5 m -> "5"; a -> ["i", "m", "5"]"#,
    ),
    (
        "databases",
        r#"a SELECT 3 -> +OK; a BLPOP k 0 waits; d RPUSH k 0 -> :1; d MOVE k 3 -> :1; a -> ["k", "0"]; a BLPOP k 0 waits; d RPUSH k 1 2 -> :2; d SWAPDB 0 3 -> +OK
         a -> ["k", "1"]; b BLPOP k 0 waits; d FLUSHALL -> +OK; d RPUSH k 3 -> :1; b -> ["k", "3"]; d SWAPDB 0 3 -> +OK"#,
    ),
    (
        "elements go from list to list",
        r#"a BLMOVE one two LEFT RIGHT 0 waits; b BLMOVE two three RIGHT LEFT 0 waits; c BRPOPLPUSH three four 0 waits; e BLPOP four 0 waits; d RPUSH one x -> :1
         a -> "x"; b -> "x"; c -> "x"; e -> ["four", "x"]; d DBSIZE -> :0
         a BRPOPLPUSH one two 0 waits; b BRPOPLPUSH two one 0 waits; d RPUSH one y -> :1; a -> "y"; b -> "y"; d LRANGE one 0 -1 -> ["y"]; d DEL one -> :1
         a BLMOVE self self LEFT RIGHT 0 waits; d RPUSH self z -> :1; a -> "z"; d LRANGE self 0 -1 -> ["z"]"#,
    ),
    (
        "one key several times",
        r#"a BLPOP k k k 0 waits; d RPUSH k 1 2 -> :2; a -> ["k", "1"]; a BLPOP k k 0 -> ["k", "2"]"#,
    ),
    (
        "a client that has gone is not served",
        r#"a BLPOP k 0 waits; b BLPOP k 0 waits; a ends; d RPUSH k 1 2 -> :2; b -> ["k", "1"]; d LLEN k -> :1"#,
    ),
    (
        "a client that is killed is not served",
        r#"a BLPOP k 0 waits; b BLPOP k 0 waits; d CLIENT KILL ID $a -> :1; a ends; d RPUSH k 1 2 -> :2; b -> ["k", "1"]; d LLEN k -> :1"#,
    ),
    (
        "requests behind one that waits",
        r#"a BLPOP k 0 waits; a PING later; a INCR n later; d GET n -> (nil); d RPUSH k 1 -> :1; a -> ["k", "1"]; a -> +PONG; a -> :1"#,
    ),
    (
        "a client can be told not to wait any more",
        "a BLPOP k 0 waits; d CLIENT UNBLOCK $a -> :1; a -> (nil); a BZPOPMIN k 0 waits; d CLIENT UNBLOCK $a TIMEOUT -> :1; a -> (nil)
         a BLMOVE k l LEFT LEFT 0 waits; d CLIENT UNBLOCK $a ERROR -> :1; a -> -UNBLOCKED client unblocked via CLIENT UNBLOCK
         d CLIENT UNBLOCK $a -> :0; d CLIENT UNBLOCK 99999 -> :0; d RPUSH k 1 -> :1; d LLEN k -> :1",
    ),
    (
        "clients wait for entries that follow an id",
        r#"a XREAD BLOCK 0 STREAMS s $ waits; b XREAD BLOCK 0 COUNT 1 STREAMS t s 0 0 waits; c XREAD BLOCK 0 STREAMS s 5 waits; e HELLO 3 -> *
         e XREAD BLOCK 0 STREAMS s 0 waits; d XADD s 1-0 f v -> "1-0"; a -> [["s", [["1-0", ["f", "v"]]]]]; b -> [["s", [["1-0", ["f", "v"]]]]]
         e -> {"s": [["1-0", ["f", "v"]]]}; d XADD s 5-0 f v -> "5-0"; d XADD s 5-1 f w -> "5-1"; c -> [["s", [["5-1", ["f", "w"]]]]]
         a XREAD BLOCK 0 STREAMS k k 0 5 waits; d XADD k 1-0 f v -> "1-0"; a -> [["k", [["1-0", ["f", "v"]]]]]
         a XREAD BLOCK 0 STREAMS s 5-0 -> [["s", [["5-1", ["f", "w"]]]]]"#,
    ),
    (
        "entries of a transaction, and a stream that is not there at its end",
        r#"a XREAD BLOCK 0 STREAMS s $ waits; d MULTI -> +OK; d XADD s 1-0 f v -> +QUEUED; d XADD s 2-0 f w -> +QUEUED; d EXEC -> ["1-0", "2-0"]
         a -> [["s", [["1-0", ["f", "v"]], ["2-0", ["f", "w"]]]]]; a XREAD BLOCK 0 STREAMS s $ waits
         d MULTI -> +OK; d XADD s 3-0 f v -> +QUEUED; d DEL s -> +QUEUED; d LPUSH s x -> +QUEUED; d EXEC -> ["3-0", :1, :1]; d DEL s -> :1
         d XADD s 9-0 f w -> "9-0"; a -> [["s", [["9-0", ["f", "w"]]]]]
         a MULTI -> +OK; a XREAD BLOCK 0 STREAMS s $ -> +QUEUED; a EXEC -> [(nil)]"#,
    ),
    (
        "each new entry goes to one consumer of a group",
        r#"d XGROUP CREATE s g $ MKSTREAM -> +OK; a XREADGROUP GROUP g a BLOCK 0 STREAMS s > waits; b XREADGROUP GROUP g b BLOCK 0 STREAMS s > waits
         c XREADGROUP GROUP g c BLOCK 0 NOACK STREAMS s > waits; d XADD s 1-0 f v -> "1-0"; a -> [["s", [["1-0", ["f", "v"]]]]]
         d XADD s 2-0 f v -> "2-0"; b -> [["s", [["2-0", ["f", "v"]]]]]; d XADD s 3-0 f v -> "3-0"; c -> [["s", [["3-0", ["f", "v"]]]]]
         d XPENDING s g -> [:2, "1-0", "2-0", [["a", "1"], ["b", "1"]]]; a XREADGROUP GROUP g a BLOCK 0 STREAMS s 0 -> [["s", [["1-0", ["f", "v"]]]]]
         a XREADGROUP GROUP g a BLOCK 0 STREAMS s 9 -> [["s", []]]; a XREADGROUP GROUP g a BLOCK 10 STREAMS s > -> (nil)"#,
    ),
    (
        "a consumer does not wait for a group that has gone",
        r#"d XGROUP CREATE s g $ MKSTREAM -> +OK; a XREADGROUP GROUP g a BLOCK 0 STREAMS s > waits; b XREAD BLOCK 0 STREAMS s $ waits; d DEL s -> :1
         a -> -UNBLOCKED the stream key no longer exists; d XGROUP CREATE s g $ MKSTREAM -> +OK; a XREADGROUP GROUP g a BLOCK 0 STREAMS s > waits
         d SET s v -> +OK; a -> -UNBLOCKED the stream key no longer exists; d DEL s -> :1; d XGROUP CREATE s g $ MKSTREAM -> +OK
         a XREADGROUP GROUP g a BLOCK 0 STREAMS s > waits; d XGROUP DESTROY s g -> :1
         a -> -NOGROUP the consumer group this client was blocked on no longer exists; d XGROUP CREATE s g $ -> +OK
         a XREADGROUP GROUP g a BLOCK 0 STREAMS s > waits; d RENAME s t -> +OK; a -> -UNBLOCKED the stream key no longer exists
         d XGROUP CREATE s g $ MKSTREAM -> +OK; a XREADGROUP GROUP g a BLOCK 0 STREAMS s > waits; d FLUSHALL -> +OK; a -> -UNBLOCKED the stream key no longer exists
         d XGROUP CREATE s g $ MKSTREAM -> +OK; a XREADGROUP GROUP g a BLOCK 0 STREAMS s > waits; d PEXPIRE s 1 -> :1; a -> -UNBLOCKED the stream key no longer exists
         d XGROUP CREATE s g $ MKSTREAM -> +OK; a XREADGROUP GROUP g a BLOCK 0 STREAMS s > waits; d MULTI -> +OK; d DEL s -> +QUEUED; d XADD s 7-0 f v -> +QUEUED
         d EXEC -> [:1, "7-0"]; a -> -NOGROUP the consumer group this client was blocked on no longer exists; b -> [["s", [["7-0", ["f", "v"]]]]]"#,
    ),
    (
        "streams, other types and databases",
        r#"a BLPOP k 0 waits; b XREAD BLOCK 0 STREAMS k 0 waits; d XADD k 1-0 f v -> "1-0"; b -> [["k", [["1-0", ["f", "v"]]]]]; d DEL k -> :1; d LPUSH k v -> :1; a -> ["k", "v"]
         a SELECT 3 -> +OK; a XREAD BLOCK 0 STREAMS m 0 waits; d XADD m 1-0 f v -> "1-0"; d MOVE m 3 -> :1; a -> [["m", [["1-0", ["f", "v"]]]]]
         a XREAD BLOCK 0 STREAMS m $ waits; d XADD m 2-0 f v -> "2-0"; d SWAPDB 0 3 -> +OK; a -> [["m", [["2-0", ["f", "v"]]]]]"#,
    ),
    (
        "streams and timeouts",
        r#"a XREAD BLOCK 10 STREAMS s $ -> (nil); a XREAD BLOCK -1 STREAMS s $ -> -ERR timeout is negative
         a XREAD BLOCK 1.5 STREAMS s $ -> -ERR timeout is not an integer or out of range; a XREAD BLOCK 0 STREAMS s $ waits; d CLIENT UNBLOCK $a -> :1; a -> (nil)
         a XREAD BLOCK 0 STREAMS s $ waits; d CLIENT UNBLOCK $a ERROR -> :1; a -> -UNBLOCKED client unblocked via CLIENT UNBLOCK"#,
    ),
    (
        "clients that want no replies",
        "a CLIENT REPLY SKIP later; a BLPOP k 0 waits; d RPUSH k 1 -> :1; a PING -> +PONG; d EXISTS k -> :0",
    ),
];

/// The clients of a scenario.
struct Player<'a> {
    server: &'a TestServer,
    /// Each client with its id.
    clients: BTreeMap<String, (TestClient, String)>,
    observer: TestClient,
}

impl Player<'_> {
    fn client(&mut self, name: &str) -> &mut (TestClient, String) {
        self.clients.entry(name.to_owned()).or_insert_with(|| {
            let mut client = self.server.client();
            let id = client.run("CLIENT ID").trim_start_matches(':').to_owned();
            (client, id)
        })
    }

    fn send(&mut self, name: &str, request: &str) {
        let words: Vec<String> = request
            .split(' ')
            .map(|word| match word.strip_prefix('$') {
                Some(other) if !other.is_empty() => self.client(other).1.clone(),
                _ => word.to_owned(),
            })
            .collect();
        let words: Vec<&[u8]> = words.iter().map(|w| w.as_bytes()).collect();
        self.client(name).0.send(&words);
    }

    /// Returns what the server says about a client, which is nothing after the client has gone.
    fn described(&mut self, id: &str) -> String {
        self.observer.run(&format!("CLIENT LIST ID {id}"))
    }

    fn step(&mut self, step: &str) {
        let (name, rest) = step.split_once(' ').expect("a client and what it does");
        let id = self.client(name).1.clone();
        if let Some((request, expected)) = rest.split_once("-> ") {
            if !request.is_empty() {
                self.send(name, request.trim_end());
            }
            let reply = self.client(name).0.reply();
            let fits = match expected.strip_suffix('*') {
                Some(start) => reply.starts_with(start),
                None => reply == expected,
            };
            assert!(fits, "{step}: {reply}");
        } else if let Some(request) = rest.strip_suffix(" waits") {
            self.send(name, request);
            wait_for("the client waits", || self.described(&id).contains("flags=b"));
        } else if let Some(request) = rest.strip_suffix(" later") {
            self.send(name, request);
        } else {
            assert_eq!(rest, "ends", "{step}");
            self.clients.remove(name);
            wait_for("the client has gone", || !self.described(&id).contains("id="));
        }
    }
}

pub(crate) fn play(server: &TestServer) {
    play_scenarios(server, SCENARIOS);
}

pub(crate) fn play_scenarios(server: &TestServer, scenarios: &[(&str, &str)]) {
    for (name, script) in scenarios {
        eprintln!("{name}");
        let mut player = Player { server, clients: BTreeMap::new(), observer: server.client() };
        for step in script.split([';', '\n']).map(str::trim) {
            eprintln!("  {step}");
            player.step(step);
        }
        let ids: Vec<String> = player.clients.values().map(|(_, id)| id.clone()).collect();
        player.clients.clear();
        wait_for("all clients have gone", || !ids.iter().any(|id| player.described(id).contains("id=")));
        assert_eq!(info(&mut player.observer, "blocked_clients"), 0, "after {name}");
        player.observer.run("FLUSHALL");
    }
}

#[test]
fn waiting_clients_are_served() {
    play(&TestServer::start(&[]));
}

#[test]
#[ignore = "needs redis-server"]
fn waiting_clients_are_served_as_by_redis() {
    play(&TestServer::start_redis(&[]));
}

/// The first of two nodes owns slot 0, and loses it while a client waits for a key in it.
fn lose_slots(nodes: [(TestServer, u16); 2]) {
    let [(first, _), (second, bus)] = &nodes;
    let (mut admin, mut other) = (first.client(), second.client());
    let target = other.run("CLUSTER MYID").trim_matches('"').to_owned();
    assert_eq!(admin.run("CONFIG SET cluster-require-full-coverage no"), "+OK");
    assert_eq!(admin.run("CLUSTER ADDSLOTSRANGE 0 16383"), "+OK");
    let meet = format!("CLUSTER MEET 127.0.0.1 {} {bus}", second.port);
    assert_eq!(admin.run(&meet), "+OK");
    wait_for("the nodes know each other", || {
        let nodes = admin.run("CLUSTER NODES");
        nodes.contains(&target) && !nodes.contains("handshake") && admin.run("SET k v") == "+OK"
    });
    let mut waiting = |request: &str, clients: usize| {
        let mut client = first.client();
        let words: Vec<&[u8]> = request.split(' ').map(str::as_bytes).collect();
        client.send(&words);
        wait_for("the client waits", || info(&mut admin, "blocked_clients") == clients);
        client
    };
    let mut client = waiting("BLPOP {none}1 0", 1);
    let mut reader = waiting("XREAD BLOCK 0 STREAMS {none}2 0", 2);
    let slot = first.client().run("CLUSTER KEYSLOT none").trim_start_matches(':').to_owned();
    assert_eq!(first.client().run(&format!("CLUSTER SETSLOT {slot} NODE {target}")), "+OK");
    let moved = format!("-MOVED {slot} 127.0.0.1:{}", second.port);
    assert_eq!((client.reply(), reader.reply()), (moved.clone(), moved));
    let mut client = waiting("BLPOP {gone}1 0", 1);
    let slot = first.client().run("CLUSTER KEYSLOT gone").trim_start_matches(':').to_owned();
    assert_eq!(first.client().run(&format!("CLUSTER SETSLOT {slot} MIGRATING {target}")), "+OK");
    assert_eq!(first.client().run("PING"), "+PONG");
    assert_eq!(first.client().run(&format!("CLUSTER DELSLOTS {slot}")), "+OK");
    assert_eq!(client.reply(), "-CLUSTERDOWN Hash slot not served");
    assert_eq!(client.run("PING"), "+PONG");
    // Clients of a replica have nothing to wait for.
    let mut client = second.client();
    client.send(&[b"WAIT", b"1", b"0"]);
    wait_for("the client waits", || info(&mut other, "blocked_clients") == 1);
    let master = admin.run("CLUSTER MYID").trim_matches('"').to_owned();
    wait_for("the second node knows the first", || other.run("CLUSTER NODES").contains(&master));
    assert_eq!(other.run(&format!("CLUSTER REPLICATE {master}")), "+OK");
    assert_eq!(
        client.reply(),
        "-UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"
    );
    assert!(client.is_closed());
}

#[test]
fn clients_do_not_wait_for_slots_that_have_left() {
    lose_slots([TestServer::start_node(&[]), TestServer::start_node(&[])]);
}

#[test]
#[ignore = "needs redis-server"]
fn waiting_clients_are_redirected_as_by_redis() {
    let start = || {
        let bus = free_port();
        let options = ["--cluster-enabled", "yes", "--cluster-port", &bus.to_string()];
        (TestServer::start_redis(&options), bus)
    };
    lose_slots([start(), start()]);
}

/// If there is nothing for a consumer, there is nothing for the others of its group either.
#[test]
fn an_entry_does_not_concern_all_waiting_consumers() {
    let server = TestServer::start(&[]);
    let mut other = server.client();
    assert_eq!(other.run("XGROUP CREATE s g $ MKSTREAM"), "+OK");
    let mut consumers: Vec<TestClient> = (0..30).map(|_| server.client()).collect();
    for (i, client) in consumers.iter_mut().enumerate() {
        let request = format!("XREADGROUP GROUP g {i} BLOCK 0 STREAMS s >");
        client.send(&request.split(' ').map(str::as_bytes).collect::<Vec<_>>());
        wait_for("the client waits", || info(&mut other, "blocked_clients") == i + 1);
    }
    let before = info(&mut other, "keyspace_hits");
    assert_eq!(other.run("XADD s 1-0 f v"), "\"1-0\"");
    assert_eq!(consumers[0].reply(), r#"[["s", [["1-0", ["f", "v"]]]]]"#);
    // Each consumer that looks for entries counts as a hit.
    let hits = info(&mut other, "keyspace_hits") - before;
    assert!(hits <= 2, "{hits} consumers have looked for one entry");
}

#[test]
fn a_restored_key_wakes_its_client() {
    let server = TestServer::start(&[]);
    let (mut waiting, mut other) = (server.client(), server.client());
    other.run("RPUSH l 1 2");
    other.send(&[b"DUMP", b"l"]);
    let payload = other.bulk().expect("a payload");
    waiting.send(&[b"BRPOP", b"k", b"0"]);
    wait_for("the client waits", || info(&mut other, "blocked_clients") == 1);
    assert_eq!(other.run_args(&[b"RESTORE", b"k", b"0", &payload]), "+OK");
    assert_eq!(waiting.reply(), "[\"k\", \"2\"]");
}
