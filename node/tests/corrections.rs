//! The replies in which a node follows Redis 8.8 and Valkey 9.1, because both have corrected Redis 7.0.
//! Each expected reply is tried on these two servers as well.

use slotproof_node::resp::{Reply, double_text, score_text};

use crate::blocking::play_scenarios;
use crate::current_data::{REDIS, VALKEY, start_peer};
use crate::seed::seed_or;
use crate::support::folder::Folder;
use crate::support::{Dice, TestClient, TestServer, field, free_port, info, play, wait_for};

/// Scenarios in the language of `blocking.rs`.
const SCENARIOS: &[(&str, &str)] = &[
    (
        "blocking commands do not wait in scripts",
        r#"a EVAL return(redis.call('BLPOP','l',0)) 0 -> (nil); a RPUSH l 1 2 3 4 -> :4; a ZADD z 1 m -> :1
         a EVAL return{redis.call('BLPOP','l',0),redis.call('BRPOP','l',0)} 0 -> [["l", "1"], ["l", "4"]]
         a EVAL return{redis.call('BLMOVE','l','m','LEFT','LEFT',0),redis.call('BRPOPLPUSH','l','m',0)} 0 -> ["2", "3"]
         a EVAL return{redis.call('BZPOPMIN','z',0),redis.call('BZPOPMAX','z',0)} 0 -> [["z", "m", "1"], (nil)]
         a XGROUP CREATE s g 0 MKSTREAM -> +OK; a EVAL return(redis.call('XREAD','BLOCK',0,'STREAMS','s',0)) 0 -> (nil)
         a EVAL return(redis.call('XREADGROUP','GROUP','g','c','BLOCK',0,'STREAMS','s','>')) 0 -> (nil)
         a EVAL return(redis.call('WAIT',1,0)) 0 -> :0"#,
    ),
    (
        "a consumer exists as soon as it has asked",
        r#"a XGROUP CREATE s g 0 MKSTREAM -> +OK; a CONFIG SET notify-keyspace-events Et -> +OK; e SUBSCRIBE __keyevent@0__:xgroup-createconsumer -> *
         a XREADGROUP GROUP g a STREAMS s > -> (nil); b XREADGROUP GROUP g b BLOCK 0 STREAMS s > waits; a XCLAIM s g c 0 9 -> []
         a XAUTOCLAIM s g d 0 9 -> ["0-0", [], []]; a XINFO GROUPS s -> [["name", "g", "consumers", :4, *
         e -> ["message", *; e -> ["message", *; e -> ["message", *; e -> ["message", *; e PING -> ["pong", ""]"#,
    ),
    (
        "a deleted entry wakes no client",
        r#"d XGROUP CREATE s g 0 MKSTREAM -> +OK; a XREAD BLOCK 0 STREAMS s $ waits; b XREADGROUP GROUP g b BLOCK 0 STREAMS s > waits
         d XADD s MAXLEN 0 1 f v -> "1-0"; d MULTI -> +OK; d XADD s 2 f v -> +QUEUED; d XDEL s 2 -> +QUEUED; d EXEC -> ["2-0", :1]
         d XADD s 3 f v -> "3-0"; a -> [["s", [["3-0", ["f", "v"]]]]]; b -> [["s", [["3-0", ["f", "v"]]]]]"#,
    ),
    (
        "a group counts the entries that were removed before their delivery",
        r#"a XADD s 1 f v -> *; a XADD s 2 f v -> *; a XADD s 3 f v -> *; a XGROUP CREATE s g 1 ENTRIESREAD 1 -> +OK; a COPY s t -> :1; a COPY s u -> :1
         a XDEL s 2 -> :1; a XTRIM t MAXLEN 1 -> :2; a XDEL u 1 -> :1; a XTRIM u MAXLEN 1 -> :1; a XREADGROUP GROUP g c STREAMS s t > > -> *
         a XINFO GROUPS s -> [["name", "g", "consumers", :1, "pending", :1, "last-delivered-id", "3-0", "entries-read", :3, "lag", :0]]
         a XINFO GROUPS t -> [["name", "g", "consumers", :1, "pending", :1, "last-delivered-id", "3-0", "entries-read", :3, "lag", :0]]
         a XINFO GROUPS u -> [["name", "g", "consumers", :0, "pending", :0, "last-delivered-id", "1-0", "entries-read", :1, "lag", :1]]"#,
    ),
    (
        "the id of a deleted entry is not given again",
        "a XADD s 5 f v -> *; a XDEL s 5 -> :1; a XSETID s 5 -> +OK
         a XSETID s 4 -> -ERR The ID specified in XSETID is smaller than current max_deleted_entry_id",
    ),
    (
        "numbers have their shortest form",
        r#"a ZADD z 0.1 a -0 b -> :2; a ZSCORE z a -> "0.1"; a ZSCAN z 0 -> ["0", ["b", "0", "a", "0.1"]]; a ZINCRBY z 0.2 a -> "0.30000000000000004"
         a ZINCRBY z 1e-6 c -> "0.000001"; a ZINCRBY z -1e-7 d -> "-1e-7"; a ZINCRBY z 1e17 e -> "100000000000000000"; a ZINCRBY z 1e19 f -> "1e+19"
         a ZINCRBY z 9223372036854775807 g -> "9223372036854776000"; a ZINCRBY z 123456.1234567 h -> "1.234561234567e+5"
         a ZINCRBY z 0.0001234 i -> "1.234e-4"; a ZINCRBY z 1700000000.123456 j -> "1700000000.123456"
         a EVAL return{redis.call('ECHO',0.1),redis.call('INCRBY','n',1e17),redis.call('ECHO',-tonumber('0'))} 0 -> ["0.1", :100000000000000000, "0"]
         a HELLO 3 -> *; a EVAL return{double=3.1} 0 -> ,3.1"#,
    ),
    (
        "errors name their cause",
        "a BLPOP k inf -> -ERR timeout is out of range; a BLPOP k 1e30 -> -ERR timeout is out of range
         a XREADGROUP STREAMS s s s s > > > -> -ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified.
         a COMMAND GETKEYS ping -> -ERR The command has no key arguments; a COMMAND GETKEYS get -> -ERR Invalid number of arguments specified for command
         a BITCOUNT none a -> -ERR *
         a BITCOUNT none a b -> -ERR value is not an integer or out of range; a BITPOS none 1 0 1 x -> -ERR syntax error",
    ),
    (
        "a refused HELLO changes nothing",
        r#"a ACL SETUSER u on nopass +@all -> +OK; a HELLO 2 AUTH u p SETNAME n x -> -ERR Syntax error in HELLO option 'x'
         a ACL WHOAMI -> "default"; a CLIENT GETNAME -> (nil)"#,
    ),
];

const SORTS: &str = r#"
RPUSH {a}l 1 2 -> :2
MSET {a}w1 5 {a}w2 3 -> +OK
HSET {a}h1 f x -> :1
SORT {a}l BY {a}w* GET # GET {a}h*->f -> ["2", (nil), "1", "x"]
SORT_RO {a}l GET {a}w* GET a -> ["5", (nil), "3", (nil)]
SORT {a}l BY {a}w* GET {a}h*->f STORE {a}l -> :2
LRANGE {a}l 0 -1 -> ["", "x"]
"#;

/// Redis 8.8 and Valkey 9.1, each with a client of RESP3.
pub(crate) struct LaterServers([(TestClient, TestServer, Folder); 2]);

impl LaterServers {
    pub(crate) fn start(options: &str) -> Self {
        Self([REDIS, VALKEY].map(|variable| {
            let folder = Folder::empty();
            let server = start_peer(variable, &folder, &format!("--cluster-port {} {options}", free_port()));
            let mut client = server.client();
            client.run("HELLO 3");
            (client, server, folder)
        }))
    }

    /// Returns the answer of the servers, unless they differ.
    pub(crate) fn agreed<T: PartialEq>(&mut self, ask: impl Fn(&mut TestClient) -> T) -> Option<T> {
        let [redis, valkey] = self.0.each_mut().map(|(client, ..)| ask(client));
        (redis == valkey).then_some(redis)
    }
}

/// Returns a score as a node writes it. A test below compares this with the later servers.
fn short(score: f64) -> String {
    let mut reply = Reply::default();
    reply.double(score);
    String::from_utf8_lossy(reply.pending()).lines().nth(1).expect("a bulk string").to_owned()
}

/// Gives each score in a reply of Redis 7.0 its shortest form.
pub(crate) fn shorten_scores(reply: &str) -> String {
    const ENDS: [char; 3] = ['"', ',', ']'];
    let shorten = |part: &str| {
        let word = part.trim_end_matches(ENDS);
        let score = word.parse().ok().filter(|it| double_text(*it) == word || score_text(*it) == word);
        score.map_or_else(|| part.to_owned(), |score| short(score) + &part[word.len()..])
    };
    reply.split_inclusive(ENDS).map(shorten).collect()
}

fn sort_in_cluster(server: &TestServer) {
    const DENIED: &str =
        "option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots.";
    let mut client = server.client();
    assert_eq!(client.run("CLUSTER ADDSLOTSRANGE 0 16383"), "+OK");
    wait_for("the cluster is up", || field(&mut client, "CLUSTER INFO", "cluster_state") == "ok");
    play(server, SORTS);
    for pattern in ["a*", "{b}*", "*{a}", "{a*}", "{}{a}*", "?{a}*"] {
        for option in ["BY", "GET"] {
            assert_eq!(
                client.run(&format!("SORT {{a}}l {option} {pattern}")),
                format!("-ERR {option} {DENIED}")
            );
        }
    }
}

#[test]
fn a_node_gives_the_corrected_replies() {
    play_scenarios(&TestServer::start(&["--appendonly", "yes", "--appendfsync", "always"]), SCENARIOS);
}

#[test]
#[ignore = "needs Redis 8.8 in SLOTPROOF_REDIS8 and Valkey 9.1 in SLOTPROOF_VALKEY"]
fn later_servers_give_the_corrected_replies() {
    for (_, server, _) in &LaterServers::start("--cluster-enabled yes").0 {
        sort_in_cluster(server);
    }
    for (_, server, _) in &LaterServers::start("").0 {
        play_scenarios(server, SCENARIOS);
    }
}

#[test]
#[ignore = "slow"]
fn a_cluster_node_sorts_by_patterns_and_propagates_the_result() {
    let folder = Folder::empty();
    sort_in_cluster(&folder.start("--cluster-enabled yes --appendonly yes"));
    let writes = folder.read("appendonlydir/appendonly.aof.1.incr.aof");
    assert!(!String::from_utf8_lossy(&writes).contains("SORT"));
    play(&folder.start("--appendonly yes"), r#"LRANGE {a}l 0 -1 -> ["", "x"]"#);
}

/// The later servers use Grisu2, which misses the shortest or the nearest digits of a few numbers.
#[test]
#[ignore = "needs Redis 8.8 in SLOTPROOF_REDIS8 and Valkey 9.1 in SLOTPROOF_VALKEY"]
fn scores_are_written_as_by_later_servers() {
    let (mut later, mut dice, mut missed) = (LaterServers::start(""), Dice(seed_or(1)), 0);
    let digits =
        |text: &str| text.split('e').next().unwrap_or(text).replace(['-', '.'], "").trim_matches('0').len();
    for n in 0..3000 {
        let power = if n % 10 == 0 { dice.below(580) as i32 - 300 } else { dice.below(45) as i32 - 25 };
        let text = format!("{}{}e{power}", dice.of(&["", "-"]), 1 + dice.below(10_usize.pow(1 + n % 17)));
        let score: f64 = text.parse().expect("a number");
        let theirs = later.agreed(|client| client.run(&format!("ZINCRBY z {text} {n}"))).expect(&text);
        let (ours, theirs) = (short(score), &theirs[1..]);
        if ours != theirs {
            assert_eq!([ours.parse(), theirs.parse()], [Ok(score), Ok(score)]);
            assert!(digits(theirs) >= digits(&ours).max(16), "{ours} and {theirs}");
            missed += 1;
        }
    }
    assert!(missed < 30, "{missed}");
}

#[test]
fn a_consumer_that_only_waits_is_in_the_append_only_file() {
    let folder = Folder::empty();
    let server = folder.start("--appendonly yes");
    let [mut first, mut second] = [server.client(), server.client()];
    assert_eq!(first.run("XGROUP CREATE s g 0 MKSTREAM"), "+OK");
    second.send_raw(b"XREADGROUP GROUP g c BLOCK 0 STREAMS s >\r\n");
    wait_for("the client waits", || info(&mut first, "blocked_clients") == 1);
    assert_eq!(first.run("SET later 1"), "+OK");
    drop(server);
    play(&folder.start("--appendonly yes"), "XGROUP CREATECONSUMER s g c -> :0");
}

/// A master's writes take the same path as those of a file.
#[test]
fn writes_from_before_the_corrections_give_the_data_of_their_writer() {
    let writes = "XADD s 1 f v;XADD s 2 f v;XADD s 3 f v;XGROUP CREATE s g 1 ENTRIESREAD 1;XDEL s 2;\
                  XCLAIM s g c 0 3 TIME 5 RETRYCOUNT 1 FORCE JUSTID LASTID 3;XCLAIM s g other 0 2 FORCE JUSTID;\
                  XADD t 5 f v;XDEL t 5;XSETID t 1;XADD t 2 f v";
    let encode = |line: &str| {
        let words: Vec<_> = line.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
        format!("*{}\r\n{}", words.len(), words.concat())
    };
    let folder = Folder::empty();
    folder.write("appendonly.aof", writes.split(';').map(encode).collect::<String>());
    let expected = r#"
XINFO GROUPS s -> [["name", "g", "consumers", :1, "pending", :1, "last-delivered-id", "3-0", "entries-read", :2, "lag", :1]]
XRANGE t - + -> [["2-0", ["f", "v"]]]"#;
    play(&folder.start("--appendonly yes"), expected);
}
