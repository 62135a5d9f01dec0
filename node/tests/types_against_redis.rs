//! Sends equal commands for hashes, lists, sets and sorted sets to Slotproof and to redis-server,
//! and compares the replies.
//!
//! The commands are random, from a fixed seed. Replies without order are sorted before they are
//! compared. Random picks are only checked for what must be true of them.

use crate::corrections::shorten_scores;
use crate::seed::seed_or;
use crate::support::{Dice, TestClient, TestServer};

impl Dice {
    /// Returns a random word for a letter of a template.
    fn word(&mut self, letter: char) -> String {
        match letter {
            // These are keys of one type, and sometimes of a wrong one.
            'H' => self.key("h"),
            'L' => self.key("l"),
            'S' => self.key("s"),
            'Z' => self.key("z"),
            'm' => self.member(),
            'i' => (self.below(30) as i64 - 10).to_string(),
            'c' => self.of(&["0", "1", "2", "5", "100", "-1", "-3", "x", "9223372036854775807"]).into(),
            'n' => {
                self.of(&["1", "-1", "10", "9223372036854775807", "-9223372036854775808", "x", "1.5"]).into()
            }
            'f' => self.of(&["1", "-0.1", "2.5", "1e3", "3.14159", "inf", "-inf", "nan", "x", "0"]).into(),
            'b' => self.of(&["-inf", "+inf", "(1", "1", "2.5", "(3", "5", "-1", "x", "0.3"]).into(),
            'l' => self.of(&["-", "+", "[a", "(b", "[m3", "(m5", "[zz", "m"]).into(),
            'e' => self.of(&["LEFT", "RIGHT", "left", "up"]).into(),
            'x' => self.of(&["MIN", "MAX", "min", "none"]).into(),
            'k' => self.of(&["1", "2", "3", "0", "-1", "x"]).into(),
            other => other.to_string(),
        }
    }

    fn key(&mut self, kind: &str) -> String {
        match self.below(40) {
            0 => ["h1", "l1", "s1", "z1", "string", "missing"][self.below(6)].into(),
            n => format!("{kind}{}", n % 4),
        }
    }

    fn member(&mut self) -> String {
        match self.below(12) {
            0 => "x".repeat(60 + self.below(10)),
            1 => self.of(&["", "0", "-0", "12345678901", "-70000", "1.50", "01", " "]).into(),
            2..5 => self.below(40).to_string(),
            _ => format!("m{}", self.below(25)),
        }
    }

    /// Returns a random command for a template. `@` and a letter are replaced by a word. A word
    /// after `?` is optional, and a word after `*` may be repeated.
    fn command(&mut self, template: &str) -> Vec<String> {
        let mut words = Vec::new();
        for word in template.split(' ') {
            let (word, times) = match word.split_at(1) {
                ("?", rest) => (rest, self.below(2)),
                ("*", rest) => (rest, 1 + self.below(4)),
                _ => (word, 1),
            };
            for _ in 0..times {
                for part in word.split('_') {
                    words.push(match part.strip_prefix('@') {
                        Some(letter) => self.word(letter.chars().next().unwrap_or('m')),
                        None => part.to_owned(),
                    });
                }
            }
        }
        words
    }
}

/// Commands whose replies must be equal word for word, or, after `~`, equal in any order.
const TEMPLATES: &[&str] = &[
    "HSET @H *@m_@m",
    "HSET @H *@m_@m",
    "HSET @H @m @m ?@m",
    "HMSET @H *@m_@m",
    "HSETNX @H @m @m",
    "HGET @H @m",
    "HMGET @H *@m",
    "~HGETALL @H",
    "~HKEYS @H",
    "~HVALS @H",
    "HDEL @H *@m",
    "HLEN @H",
    "HEXISTS @H @m",
    "HSTRLEN @H @m",
    "HINCRBY @H @m @n",
    "HINCRBYFLOAT @H @m @f",
    "~HRANDFIELD @H 1000 ?WITHVALUES",
    "HRANDFIELD @H 0",
    "HRANDFIELD nokey ?@c ?WITHVALUES",
    "HRANDFIELD @H -9223372036854775808 ?WITHVALUES ?X",
    "~HSCAN @H 0 COUNT 1000 ?MATCH_m*",
    "HSCAN @H x",
    "HSCAN @H 0 COUNT 0",
    "HSCAN @H 0 TYPE hash",
    "HSCAN @H 0 COUNT",
    "LPUSH @L *@m",
    "RPUSH @L *@m",
    "RPUSH @L *@m",
    "LPUSHX @L *@m",
    "RPUSHX @L *@m",
    "LPOP @L ?@c",
    "RPOP @L ?@c",
    "LPOP @L 1 1",
    "LLEN @L",
    "LINDEX @L @i",
    "LSET @L @i @m",
    "LINSERT @L BEFORE @m @m",
    "LINSERT @L AFTER @m @m",
    "LINSERT @L x @m @m",
    "LRANGE @L @i @i",
    "LRANGE @L 0 -1",
    "LREM @L @i @m",
    "LTRIM @L @i @i",
    "LPOS @L @m ?RANK_@i ?COUNT_@c ?MAXLEN_@c",
    "LPOS @L @m ?RANK",
    "LMOVE @L @L @e @e",
    "RPOPLPUSH @L @L",
    "LMPOP 2 @L @L @e ?COUNT_@c",
    "LMPOP @k @L @L @e ?COUNT_@c",
    "SADD @S *@m",
    "SADD @S *@m",
    "SADD @S @i @i @i",
    "SREM @S *@m",
    "~SMEMBERS @S",
    "SISMEMBER @S @m",
    "SMISMEMBER @S *@m",
    "SCARD @S",
    "SPOP @S 0",
    "~SPOP @S 100",
    "SPOP nokey ?@c ?@c",
    "SRANDMEMBER nokey ?@c",
    "~SRANDMEMBER @S 100",
    "SMOVE @S @S @m",
    "~SINTER @S @S ?@S",
    "~SUNION @S @S ?@S",
    "~SDIFF @S @S ?@S",
    "SINTERSTORE @S @S @S",
    "SUNIONSTORE @S @S @S",
    "SDIFFSTORE @S @S @S",
    "SINTERCARD @k @S @S ?LIMIT_@c",
    "~SSCAN @S 0 COUNT 1000 ?MATCH_*1*",
    "ZADD @Z *@f_@m",
    "ZADD @Z *@i_@m",
    "ZADD @Z *@i_@m",
    "ZADD @Z 0 a 0 b 0 m3 0 m7 0 zz",
    "ZADD @Z ?NX ?XX ?GT ?LT ?CH ?INCR @f @m ?@f_@m",
    "ZADD @Z XX ?GT ?CH ?INCR @i @m",
    "ZINCRBY @Z @f @m",
    "ZREM @Z *@m",
    "ZCARD @Z",
    "ZSCORE @Z @m",
    "ZMSCORE @Z *@m",
    "ZRANK @Z @m",
    "ZREVRANK @Z @m",
    "ZCOUNT @Z @b @b",
    "ZLEXCOUNT lex @l @l",
    "ZRANGE @Z @i @i ?REV ?WITHSCORES ?LIMIT_1_2",
    "ZRANGE @Z 0 -1 WITHSCORES",
    "ZRANGE @Z @b @b BYSCORE ?REV ?WITHSCORES ?LIMIT_@i_@i",
    "ZRANGE lex @l @l BYLEX ?REV ?WITHSCORES ?LIMIT_@i_@i",
    "ZRANGESTORE @Z @Z @i @i ?REV",
    "ZRANGESTORE @Z @Z @b @b BYSCORE ?REV ?LIMIT_@i_@i",
    "ZRANGEBYSCORE @Z @b @b ?WITHSCORES ?LIMIT_@i_@i",
    "ZREVRANGEBYSCORE @Z @b @b ?WITHSCORES ?LIMIT_@i_@i",
    "ZRANGEBYLEX lex @l @l ?LIMIT_@i_@i",
    "ZREVRANGEBYLEX lex @l @l ?LIMIT_@i_@i ?WITHSCORES",
    "ZREVRANGE @Z @i @i ?WITHSCORES ?REV",
    "ZREMRANGEBYRANK @Z @i @i",
    "ZREMRANGEBYSCORE @Z @b @b",
    "ZREMRANGEBYLEX lex @l (a",
    "ZADD lex 0 a 0 b 0 c 0 m3 0 m5 0 m50 0 zz",
    "ZPOPMIN @Z ?@c",
    "ZPOPMAX @Z ?@c",
    "ZMPOP @k @Z @Z @x ?COUNT_@c",
    "~ZRANDMEMBER @Z 1000 ?WITHSCORES",
    "ZRANDMEMBER nokey ?@c ?WITHSCORES",
    "~ZSCAN @Z 0 COUNT 1000",
    "ZUNION 2 @Z @Z ?WEIGHTS_@i_@f ?AGGREGATE_MIN ?WITHSCORES",
    "ZINTER 2 @Z @S ?WEIGHTS_@i_@f ?AGGREGATE_MAX ?WITHSCORES",
    "ZDIFF 2 @Z @Z ?WITHSCORES",
    "ZUNION @k @Z @S ?AGGREGATE_SUM",
    "ZUNIONSTORE @Z 2 @Z @S ?WEIGHTS_@i_@f ?AGGREGATE_MAX",
    "ZINTERSTORE @Z 2 @Z @Z ?WEIGHTS_@i_@i ?AGGREGATE_SUM ?WITHSCORES",
    "ZDIFFSTORE @Z 2 @Z @Z ?WEIGHTS_1_1",
    "ZINTERCARD @k @Z @Z ?LIMIT_@c",
    // SORT has its own keys, because in Redis it leaves a sorted set in its large encoding.
    "RPUSH nolist @m @m @m",
    "RPUSH numbers @i 1.5 1e3",
    "SADD noset @m @m @m",
    "SADD some 1 2 30 7",
    "SORT numbers ?DESC ?LIMIT_@i_@i",
    "SORT some ?ALPHA ?DESC ?LIMIT_@i_@c",
    "SORT nolist ALPHA ?DESC ?LIMIT_@i_@i",
    "SORT nolist BY nosort ?DESC ?LIMIT_1_3 ?STORE_nolist",
    "SORT noset ALPHA ?DESC ?STORE_l3",
    "SORT noset BY nosort STORE l3",
    "SORT lex ALPHA ?DESC ?LIMIT_@i_@c",
    "SORT lex BY nosort ?DESC ?LIMIT_1_3 ?GET_#",
    "SORT_RO nolist ALPHA GET # GET h1->* ?STORE_l1",
    "SORT nolist BY h*->m1 ALPHA GET #",
    "SORT some BY @m* ?ALPHA GET # GET h*->m1 LIMIT 0 2",
    "SORT string",
    "OBJECT ENCODING @H",
    "OBJECT ENCODING @L",
    "OBJECT ENCODING @S",
    "OBJECT ENCODING @Z",
    "TYPE @Z",
    "TYPE @H",
    "DEL @H @Z",
    "DEL @S @L",
    "EXISTS @H @L @S @Z lex",
    "GET @H",
    "APPEND @L x",
    "INCR @S",
    "STRLEN @Z",
    "GETRANGE @Z 0 1",
    "SETRANGE @Z 1 x",
    "SETNX @Z 1",
    "GETSET @Z 1",
    "GETDEL @H",
    "GETEX @H PERSIST",
    "MGET @H @L string",
    "SET string @m",
    "HSET @H",
    "LPUSH @L",
    "SADD @S",
    "ZADD @Z 1",
    "ZRANGE @Z 0",
    "SINTERCARD 1",
];

fn ask(client: &mut TestClient, command: &[String], unordered: bool, shortens: bool) -> String {
    let args: Vec<&[u8]> = command.iter().map(|w| w.as_bytes()).collect();
    let reply = client.run_args(&args);
    let reply = if shortens { shorten_scores(&reply) } else { reply };
    // A large sorted set of Redis can store a negative zero.
    let without_sign = |reply: String, zero: &str| reply.replace(zero, &zero.replace('-', ""));
    let zeros: &[&str] = if command[0].starts_with('Z') { &["\"-0\"", ",-0,", ",-0]"] } else { &[] };
    let reply = if reply == ",-0" { ",0".into() } else { zeros.iter().copied().fold(reply, without_sign) };
    if !unordered {
        return reply;
    }
    // If a reply has pairs, their members follow each other and must stay together.
    let paired = match command[0].as_str() {
        "HGETALL" | "HSCAN" | "ZSCAN" => true,
        _ => command.iter().any(|w| w == "WITHVALUES" || w == "WITHSCORES"),
    };
    let flat = reply.replace("[\"0\", [", "[").replace("]]", "]");
    let trimmed = flat.trim_matches(['[', ']', '{', '}']);
    let mut words: Vec<String> = trimmed.split(", ").map(Into::into).collect();
    if paired && !trimmed.contains("], [") && !reply.starts_with('{') && words.len().is_multiple_of(2) {
        words = words.chunks(2).map(|pair| pair.join(": ")).collect();
    } else if trimmed.contains("], [") {
        words = trimmed.split("], [").map(Into::into).collect();
    }
    words.sort();
    format!("{}{}", &reply[..1], words.join(", "))
}

fn compare(options: &[&str], protocol: &str, seed: u64, steps: usize) {
    let (ours, redis) = (TestServer::start(options), TestServer::start_redis(options));
    let (mut a, mut b) = (ours.client(), redis.client());
    for client in [&mut a, &mut b] {
        client.run(&format!("HELLO {protocol}"));
    }
    let mut dice = Dice(seed);
    let mut history: Vec<String> = Vec::new();
    for step in 0..steps {
        let template = dice.of(TEMPLATES);
        let (template, unordered) = match template.strip_prefix('~') {
            Some(template) => (template, true),
            None => (template, false),
        };
        let command = dice.command(template);
        history.push(command.join(" "));
        let shortens = match command[0].as_str() {
            "ZSCAN" => b.run(&format!("OBJECT ENCODING {}", command[1])) == "\"listpack\"",
            name => name.starts_with('Z'),
        };
        let (mine, theirs) =
            (ask(&mut a, &command, unordered, false), ask(&mut b, &command, unordered, shortens));
        let from = history.len().saturating_sub(15);
        assert_eq!(mine, theirs, "step {step}: {command:?}, after\n{}", history[from..].join("\n"));
    }
}

#[test]
#[ignore = "long: 60 s, needs redis-server"]
fn random_commands_are_answered_as_by_redis() {
    for protocol in ["2", "3"] {
        compare(&[], protocol, seed_or(1), 30_000);
        // With small limits, collections have all encodings, and change between them.
        let small = [
            ["--hash-max-listpack-entries", "6", "--hash-max-listpack-value", "62"],
            ["--zset-max-listpack-entries", "5", "--set-max-intset-entries", "4"],
        ];
        compare(&small.concat(), protocol, seed_or(2), 60_000);
    }
}

#[test]
#[ignore = "needs redis-server"]
fn the_table_of_commands_is_that_of_redis() {
    let (ours, redis) = (TestServer::start(&[]), TestServer::start_redis(&[]));
    let (mut a, mut b) = (ours.client(), redis.client());
    let names: std::collections::BTreeSet<String> = TEMPLATES
        .iter()
        .filter_map(|t| t.trim_start_matches('~').split(' ').next())
        .filter(|name| *name != "OBJECT")
        .map(str::to_lowercase)
        .collect();
    for name in names {
        let ask = |client: &mut TestClient| client.run(&format!("COMMAND INFO {name}"));
        let (mine, theirs) = (ask(&mut a), ask(&mut b));
        // WITHSCORE has changed the arity of ZRANK and ZREVRANK.
        let theirs = theirs.replace("rank\", :3,", "rank\", :-3,");
        // `command_docs.rs` takes this correction from later servers.
        let theirs = if name == "sinterstore" { theirs.replace("+RW", "+OW") } else { theirs };
        // Two commands have notes for people, which this server does not have.
        if theirs.contains("\"notes\"") {
            assert_eq!(mine.split(", [[").next(), theirs.split(", [[").next(), "{name}");
        } else {
            assert_eq!(mine, theirs, "{name}");
        }
    }
    for line in [
        "COMMAND GETKEYSANDFLAGS ZUNIONSTORE d 2 a b WEIGHTS 1 2",
        "COMMAND GETKEYSANDFLAGS SINTERCARD 2 a b LIMIT 1",
        "COMMAND GETKEYSANDFLAGS LMPOP 2 a b LEFT",
        "COMMAND GETKEYSANDFLAGS ZMPOP 1 a MIN COUNT 3",
        "COMMAND GETKEYSANDFLAGS SORT a LIMIT 0 1 STORE x STORE b ALPHA",
        "COMMAND GETKEYSANDFLAGS SORT a BY store GET store",
        "COMMAND GETKEYSANDFLAGS SORT_RO a ALPHA",
        "COMMAND GETKEYSANDFLAGS LMOVE a b LEFT RIGHT",
        "COMMAND GETKEYSANDFLAGS SUNIONSTORE a b c d",
        "COMMAND GETKEYSANDFLAGS SMOVE a b c",
        "COMMAND GETKEYSANDFLAGS ZRANGESTORE a b 0 1",
        "COMMAND GETKEYSANDFLAGS ZINTER 1 a",
        "COMMAND GETKEYS ZDIFFSTORE d 9 a",
        "COMMAND GETKEYS ZDIFF x a",
    ] {
        assert_eq!(a.run(line), b.run(line), "{line}");
    }
}
