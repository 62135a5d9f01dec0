//! Sends every command with wrong arguments of all kinds: keys of other types, numbers at the
//! limits of their ranges, and misplaced options. Any reply is right, but there must be one.

use std::collections::BTreeSet;

use crate::seed::seed_or;
use crate::support::{self, Dice, TestClient, TestServer};

const KEYS: [&str; 13] = [
    "str", "int", "list", "hash", "set", "ints", "zset", "stream", "geo", "hll", "damaged", "large",
    "missing",
];

pub(crate) const NUMBERS: [&str; 30] = [
    "0",
    "-0",
    "1",
    "-1",
    "2",
    "3",
    "100",
    "-100",
    "2147483647",
    "-2147483648",
    "4294967295",
    "4294967296",
    "9223372036854775807",
    "-9223372036854775808",
    "9223372036854775808",
    "-9223372036854775809",
    "18446744073709551615",
    "18446744073709551616",
    "1e308",
    "-1e309",
    "inf",
    "-inf",
    "nan",
    "1e-400",
    "0x10",
    "+1",
    " 1",
    "1 ",
    "1.5",
    "",
];

pub(crate) const WORDS: [&str; 95] = [
    "nx",
    "xx",
    "gt",
    "lt",
    "ch",
    "incr",
    "ex",
    "px",
    "exat",
    "pxat",
    "keepttl",
    "persist",
    "get",
    "limit",
    "withscores",
    "withscore",
    "count",
    "match",
    "type",
    "by",
    "asc",
    "desc",
    "alpha",
    "store",
    "weights",
    "aggregate",
    "sum",
    "min",
    "max",
    "left",
    "right",
    "before",
    "after",
    "rank",
    "maxlen",
    "withvalues",
    "rev",
    "byscore",
    "bylex",
    "(1",
    "[a",
    "(",
    "-",
    "+",
    "#0",
    "#",
    "u8",
    "i64",
    "u64",
    "i65",
    "overflow",
    "fail",
    "sat",
    "wrap",
    "incrby",
    "set",
    "idx",
    "len",
    "minmatchlen",
    "bit",
    "byte",
    "replace",
    "absttl",
    "freq",
    "idletime",
    "db",
    "*",
    "[a-",
    "\r\n\u{0}\u{7f}",
    "help",
    "group",
    "streams",
    "noack",
    "minid",
    "~",
    "=",
    "$",
    ">",
    "1-*",
    "force",
    "justid",
    "full",
    "entriesread",
    "mkstream",
    "frommember",
    "fromlonlat",
    "byradius",
    "bybox",
    "km",
    "any",
    "withcoord",
    "storedist",
    "getreg",
    "decode",
    "todense",
];

/// Commands that end or stop the server or this connection, send several replies, or wait for other
/// clients.
const NOT_HERE: [&str; 26] = [
    "shutdown",
    "debug",
    "quit",
    "monitor",
    "subscribe",
    "psubscribe",
    "ssubscribe",
    "unsubscribe",
    "punsubscribe",
    "sunsubscribe",
    "client",
    "config",
    "migrate",
    "wait",
    "waitaof",
    "cluster",
    "reset",
    "hello",
    "auth",
    "select",
    "psync",
    "sync",
    "replconf",
    "replicaof",
    "slaveof",
    "failover",
];

/// Commands that may wait for a key.
pub(crate) const WAITS: [&str; 10] = [
    "blpop",
    "brpop",
    "blmove",
    "brpoplpush",
    "blmpop",
    "bzpopmin",
    "bzpopmax",
    "bzmpop",
    "xread",
    "xreadgroup",
];

/// Subcommands of the commands in [`NOT_HERE`] that may be called with any arguments.
const SUBCOMMANDS: [&str; 24] = [
    "client|id",
    "client|info",
    "client|list",
    "client|setname",
    "client|getname",
    "client|setinfo",
    "client|no-evict",
    "client|no-touch",
    "client|unblock",
    "client|tracking",
    "config|get",
    "cluster|addslots",
    "cluster|addslotsrange",
    "cluster|delslots",
    "cluster|delslotsrange",
    "cluster|setslot",
    "cluster|forget",
    "cluster|countkeysinslot",
    "cluster|getkeysinslot",
    "cluster|keyslot",
    "cluster|set-config-epoch",
    "cluster|slots",
    "cluster|bumpepoch",
    "cluster|replicate",
];

fn fill(client: &mut TestClient) {
    let zeros = "0 ".repeat(200);
    let large = format!("ZADD large {}", (0..200).map(|n| format!("{n} member:{n} ")).collect::<String>());
    for line in [
        "SET str abc\u{ff}",
        "SET int 9223372036854775807",
        "RPUSH list a b 1 -9223372036854775808",
        "HSET hash f 9223372036854775807 g abc h 1e308",
        "SADD set a b 1",
        "SADD ints 1 -9223372036854775808 9223372036854775807",
        "ZADD zset inf a -inf b 0 c 1e308 d",
        "XADD stream 1 f v g 1",
        "XADD stream 2 f w",
        "XGROUP CREATE stream group 0",
        "XREADGROUP GROUP group group COUNT 1 STREAMS stream >",
        "GEOADD geo 13.4 38.1 a 180 -85 b",
        "PFADD hll a b c",
        "SET damaged HYLL\u{1}\u{0}\u{0}\u{0}\u{0}\u{0}\u{0}\u{0}\u{0}\u{0}\u{0}\u{0}\u{3f}\u{7f}",
        large.trim(),
        &format!("RPUSH zeros {}", zeros.trim()),
    ] {
        client.run(line);
    }
}

fn ask_everything(options: &[&str], seed: u64, rounds: usize) {
    eprintln!("seed {seed}");
    let server = TestServer::start(options);
    let mut dice = Dice(seed);
    let mut client = server.client();
    let list = client.run("COMMAND LIST");
    let all: BTreeSet<String> = list.split('"').skip(1).step_by(2).map(str::to_owned).collect();
    assert!(all.len() > 150, "{} commands", all.len());
    let alone = all
        .iter()
        .map(String::as_str)
        .filter(|name| !NOT_HERE.iter().any(|n| name.split('|').next() == Some(n)));
    let long = "x".repeat(5_000);
    for name in alone.chain(SUBCOMMANDS) {
        for round in 0..rounds {
            if round % 10 == 0 {
                client.run("DISCARD");
                client.run("FLUSHALL");
                fill(&mut client);
            }
            let mut args: Vec<&str> = name.split('|').collect();
            for _ in 0..dice.below(8) {
                args.push(match dice.below(10) {
                    0..4 => dice.of(&KEYS),
                    4..7 => dice.of(&NUMBERS),
                    7..9 => dice.of(&WORDS),
                    _ => &long,
                });
            }
            let args: Vec<&[u8]> = args.iter().map(|a| a.as_bytes()).collect();
            let shown =
                || args.iter().map(|a| String::from_utf8_lossy(&a[..a.len().min(40)])).collect::<Vec<_>>();
            eprintln!("{:?}", shown());
            // Commands in a transaction do not wait.
            let waits = WAITS.contains(&name);
            if waits {
                client.run("MULTI");
            }
            let mut reply = client.run_args(&args);
            if waits {
                reply = client.run("EXEC");
            }
            assert!(!reply.is_empty(), "{:?}", shown());
        }
        client.run("DISCARD");
    }
    ask_as_replica(&server, &mut dice, rounds);
    assert_eq!(client.run("PING"), "+PONG");
    assert_eq!(server.client().run("PING"), "+PONG");
}

/// Commands between masters and replicas change the meaning of a connection, or make the server a
/// replica. So each is sent on a new connection, and the server is made a master again.
fn ask_as_replica(server: &TestServer, dice: &mut Dice, rounds: usize) {
    for name in ["PSYNC", "SYNC", "REPLCONF", "REPLICAOF", "SLAVEOF", "FAILOVER"] {
        for _ in 0..rounds {
            let mut args = vec![name];
            for _ in 0..dice.below(5) {
                args.push(match dice.below(3) {
                    0 => dice.of(&NUMBERS),
                    1 => dice.of(&WORDS),
                    _ => dice.of(&[
                        "listening-port",
                        "ack",
                        "getack",
                        "capa",
                        "to",
                        "force",
                        "timeout",
                        "abort",
                    ]),
                });
            }
            eprintln!("{args:?}");
            let args: Vec<&[u8]> = args.iter().map(|a| a.as_bytes()).collect();
            server.client().send(&args);
            let mut client = server.client();
            assert!(!client.run("FAILOVER ABORT").is_empty());
            assert!(!client.run("REPLICAOF NO ONE").is_empty());
        }
    }
}

#[test]
#[ignore = "long: 40 s"]
fn hostile_arguments_do_not_end_a_plain_server() {
    ask_everything(&["--proto-max-bulk-len", "1mb"], seed_or(1), 80);
}

#[test]
#[ignore = "slow"]
fn hostile_arguments_do_not_end_a_cluster_node() {
    let bus = support::free_port().to_string();
    let options = ["--cluster-enabled", "yes", "--cluster-port", &bus, "--proto-max-bulk-len", "1mb"];
    ask_everything(&options, seed_or(2), 40);
}
