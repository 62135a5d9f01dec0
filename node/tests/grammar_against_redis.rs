//! Creates random requests from the arguments that COMMAND DOCS describes, and sends them to this
//! server and to the installed redis-server. Replies, error texts and encodings must be equal.

use crate::corrections::{LaterServers, shorten_scores};
use crate::hostile_arguments::WAITS;
use crate::seed::seed_or;
use crate::support::grammar::{self, KEYS};
use crate::support::{Dice, TestClient, TestServer, Value};

/// Commands that are left out, for these reasons: they have random or timed replies (DBSIZE counts
/// expired keys) or replies with an order of their own. XADD names entries by the time. They need equal scores for ranges of names.
/// They concern the connection or the server, need a cluster, or show how often a number is shared.
/// PFSELFTEST of redis-server takes seconds. After SORT, redis-server keeps a sorted set in its large encoding. It has a debugger for
/// scripts.
const LEFT_OUT: &str = "time randomkey srandmember hrandfield zrandmember spop keys scan sscan hscan zscan dump sort sort_ro info debug \
    save bgsave bgrewriteaof lastsave shutdown subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe migrate monitor reset quit wait waitaof auth hello role lolwut \
    sync psync replconf replicaof slaveof failover exec multi discard watch unwatch select asking readonly readwrite restore restore-asking flushall flushdb swapdb move client config \
    acl dbsize slowlog latency command cluster memory pubsub object|freq object|idletime object|refcount \
    module|help object|help pfselftest xadd xinfo xgroup|help script|help function|help script|debug zlexcount zrangebylex zrevrangebylex zremrangebylex";

/// Commands whose replies have no order.
const UNORDERED: &str = "smembers sinter sunion sdiff hkeys hvals hgetall";

/// Commands whose replies contain a remaining time.
const TIMED: &str = "ttl pttl expiretime pexpiretime";

/// The commands that give the keys their values, at the start and sometimes again.
const CONTENTS: [&str; 11] = [
    "FLUSHALL",
    "SET k0 hello",
    "SET k1 10",
    "RPUSH k2 a b c 1 2",
    "SADD k3 a b c",
    "SADD k4 1 2 3",
    "HSET k5 a 1 b 2 c x",
    "ZADD k6 1 a 2 b 3 c",
    "ZADD k7 0 a 0 b 0 c",
    "GEOADD k8 1 2 a 1.5 2 b -2 3 c",
    "PFADD k9 a b c",
];

fn run(client: &mut TestClient, words: &[String]) -> Value {
    // Commands in a transaction do not wait.
    let waits = WAITS.contains(&words[0].to_ascii_lowercase().as_str());
    if waits {
        client.run("MULTI");
    }
    let words: Vec<&[u8]> = words.iter().map(String::as_bytes).collect();
    client.send(&words);
    let reply = client.value();
    if !waits {
        return reply;
    }
    client.send(&[b"EXEC"]);
    Value::List(vec![reply, client.value()])
}

/// Returns a reply without the parts that may differ.
fn comparable(name: &str, reply: Value) -> Value {
    let is = |names: &str| names.split_whitespace().any(|known| known == name);
    match reply {
        Value::List(items) if is(UNORDERED) => {
            let mut items = items;
            items.sort();
            Value::List(items)
        }
        Value::Text(text) if is(TIMED) && text.len() > 4 && text.starts_with(':') => {
            Value::Text("later".into())
        }
        reply => reply,
    }
}

/// Returns a reply of Redis 7.0 with the corrections of later servers. Those have no keys here, which
/// makes no difference for the errors that they are asked for.
fn corrected(later: &mut LaterServers, words: &[String], reply: Value) -> Value {
    let name = words[0].as_str();
    let has = |reply: &Value, text: &str| format!("{reply:?}").contains(text);
    let may_be_wrong = match name {
        "bitcount" | "bitpos" => !has(&reply, "-ERR") && !has(&reply, "-WRONGTYPE"),
        "xreadgroup" => has(&reply, "Unbalanced"),
        _ => has(&reply, "timeout is negative"),
    };
    if may_be_wrong {
        // A node waits without a limit where later servers find the time too far away.
        let is_block = |at: usize| at > 0 && words[at - 1] == "BLOCK" && words[at].len() > 18;
        let words: Vec<_> =
            (0..words.len()).map(|at| if is_block(at) { "0".into() } else { words[at].clone() }).collect();
        return later.agreed(|client| run(client, &words)).filter(|it| has(it, "-ERR")).unwrap_or(reply);
    }
    with_short_scores(reply, name.starts_with('z') || name.starts_with("bz"))
}

fn with_short_scores(reply: Value, has_scores: bool) -> Value {
    match reply {
        Value::List(items) => {
            Value::List(items.into_iter().map(|it| with_short_scores(it, has_scores)).collect())
        }
        Value::Text(text) if has_scores && text.starts_with(',') => Value::Text(shorten_scores(&text)),
        other => other,
    }
}

#[test]
#[ignore = "long: 30 s, needs redis-server, Redis 8.8 in SLOTPROOF_REDIS8 and Valkey 9.1 in SLOTPROOF_VALKEY"]
fn requests_that_the_grammar_allows_are_answered_as_by_redis() {
    let seed = seed_or(1);
    let mut dice = Dice(seed);
    let options = ["--proto-max-bulk-len", "1mb"];
    let (ours, theirs) = (TestServer::start(&options), TestServer::start_redis(&options));
    let (mut ours, mut theirs) = (ours.client(), theirs.client());
    let mut grammar = grammar::commands(&mut ours);
    theirs.run("HELLO 3");
    let left_out =
        |name: &str| LEFT_OUT.split_whitespace().any(|n| n == name || name.split('|').next() == Some(n));
    grammar.retain(|(name, _)| !left_out(name) && !crate::current_data::is_new_command(name));
    assert!(grammar.len() > 110, "{}", grammar.len());
    let mut later = LaterServers::start("");
    let mut since = Vec::new();
    for round in 0..20_000 {
        if round % 60 == 0 {
            since.clear();
            for line in CONTENTS {
                ours.run(line);
                theirs.run(line);
            }
        }
        let (name, arguments) = &grammar[dice.below(grammar.len())];
        let words = grammar::request(&mut dice, name, arguments, &|_, _, _| None);
        if words.iter().any(|word| word == "BYLEX") {
            continue;
        }
        let encoding = ["OBJECT", "ENCODING", dice.of(&KEYS)].map(String::from);
        since.push(words.join(" "));
        for (name, words) in [(name.as_str(), &words[..]), ("object|encoding", &encoding[..])] {
            let (mine, redis) = (run(&mut ours, words), run(&mut theirs, words));
            assert_eq!(
                comparable(name, mine),
                comparable(name, corrected(&mut later, words, redis)),
                "{words:?}, SLOTPROOF_SEED={seed}, after {since:#?}"
            );
        }
    }
}
