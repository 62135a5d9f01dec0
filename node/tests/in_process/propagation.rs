//! Tests that a server which repeats the propagated writes has the same data, whatever its clock
//! says.

use std::collections::BTreeMap;

use slotproof_node::config::key;
use slotproof_node::data::{Keyspace, Stream, StreamPart, ValueRef, unpack};
use slotproof_node::engine::{Place, PropagatedWrites};
use slotproof_node::resp::{Limits, OwnedArgs, Parser};

use super::{Node, request};

/// Writes of every kind. Words are separated by blanks. `@N` sets the clock to N milliseconds.
const SCRIPT: &str = "
    @1000; SET a 1; SET b 2 EX 10; SETEX c 10 3; PSETEX d 500 4; MSET e 5 f 6; APPEND a x; SETRANGE a 3 y; INCR e; INCRBYFLOAT e 0.1
    GETEX f EX 5; GETEX f PERSIST; GETEX f PXAT 9000; EXPIRE a 100; PEXPIRE a 50 GT; EXPIREAT e 8; PERSIST e; GETSET e 7; GETDEL f
    SET g 1 NX; SET g 2 NX; SET g 3 XX KEEPTTL; SETBIT h 7 1; BITFIELD h SET u8 8 255; BITOP NOT i h; COPY a j; COPY a k DB 3; RENAME j l
    @1400; SET d 5 XX; @1500; GET d; SET d 6 XX; EXPIRE g -1; SET m 1 PX 100; @1700; EXISTS m; SET n 1 PX 100; @1900; SETNX n 2
    RPUSH q 1 2 3 4 5 6 7 8 9; LPOP q; RPOP q 2; LMPOP 2 none q LEFT COUNT 2; LINSERT q BEFORE 6 x; LSET q 0 y; LREM q 1 x; LTRIM q 0 9
    LMOVE q r LEFT RIGHT; RPOPLPUSH q r; BLPOP none r 0; BRPOPLPUSH r r 0; BLMOVE r q LEFT LEFT 0; BLMPOP 0 1 q RIGHT COUNT 1
    SADD s 1 2 3 a b c d e f; SPOP s; SPOP s 4; SMOVE s t a; SMOVE s t b; SADD t x; SUNIONSTORE u s t; SDIFFSTORE v u t; SINTERSTORE w s t
    ZADD z 1 a 2 b 3 c 4 d 5 e 6 f; ZINCRBY z 0.1 a; ZPOPMIN z; ZPOPMAX z 1; ZMPOP 1 z MIN COUNT 1; BZPOPMIN none z 0; BZMPOP 0 1 z MAX
    ZADD z 1 a 2 b; ZREMRANGEBYRANK z 0 0; ZUNIONSTORE y 2 z s; ZRANGESTORE x y 0 1; SORT t ALPHA STORE o; HSET p f 1 g 2; HINCRBYFLOAT p f 1.5
    HDEL p g; HSETNX p h 1; MOVE e 2; SELECT 2; SET e2 1 PX 10; SWAPDB 2 4; SELECT 0; SET aa 1; SET ab 1 PX 20
    XADD st * f v; XADD st * f w g x; XADD st 5000-* f y; XADD st MAXLEN ~ 2 * f z; XADD st NOMKSTREAM MINID ~ 1 LIMIT 5 * f a
    XGROUP CREATE st g 0; XGROUP CREATE su g $ MKSTREAM; XREADGROUP GROUP g c COUNT 2 STREAMS st >; XREADGROUP GROUP g d NOACK STREAMS st >
    XREADGROUP GROUP g e STREAMS st 0; XCLAIM st g h 0 1900-0 JUSTID; XADD st * f b; XCLAIM st g h 0 5000-3 FORCE LASTID 5000-3
    XDEL st 1900-1; XAUTOCLAIM st g i 0 - COUNT 5; XACK st g 1900-0; XTRIM st MAXLEN ~ 1; XTRIM st MINID 5000-1; XGROUP SETID st g 0 ENTRIESREAD 0
    XREADGROUP GROUP g c BLOCK 0 STREAMS st >; XSETID st 6000-0 ENTRIESADDED 9 MAXDELETEDID 5999; XGROUP DELCONSUMER st g c; XADD st * f c
    XREADGROUP GROUP g j COUNT 1 STREAMS st >; XGROUP CREATECONSUMER st g k; XGROUP DESTROY su g; COPY st sv; RENAME sv sw
    XADD sz 1 f v; XADD sz 2 f v; XADD sz 3 f v; XGROUP CREATE sz g 0; XREADGROUP GROUP g a COUNT 1 STREAMS sz >; XDEL sz 2
    XREADGROUP GROUP g a STREAMS sz >; XREADGROUP GROUP g b STREAMS sz >; XCLAIM sz g c 0 9; XAUTOCLAIM sz g d 0 9
    MULTI; XADD sx * f v; XGROUP CREATE sx g 0; XREADGROUP GROUP g c STREAMS sx >; EXEC
    GEOADD ge 13.361389 38.115556 a 15.087269 37.502669 b; GEOADD ge XX CH 13.5 38 a; GEORADIUS ge 15 37 200 km COUNT 1 STORE gf
    GEORADIUSBYMEMBER ge a 200 km STOREDIST gg; GEOSEARCHSTORE gh ge FROMMEMBER a BYBOX 400 400 km ASC; GEORADIUS ge 0 0 1 m STORE gf
    PFADD hl a b c; PFCOUNT hl; PFADD hm d; PFMERGE hn hl hm; PFCOUNT hn hl; PFDEBUG TODENSE hm; PFADD hm e; PFCOUNT hm
    HSETEX fe PX 100 FIELDS 3 a 1 b 2 c 3; HEXPIRE fe 50 GT FIELDS 2 a x; HINCRBYFLOAT fe a 0.5; HSETEX fe KEEPTTL FIELDS 2 a 7 d 8
    HGETEX fe EX 9 FIELDS 1 d; HPERSIST fe FIELDS 1 d; HSETEX ff PX 50 FIELDS 1 a 1; @2500; HINCRBY fe b 1; HGET fe c; HGETALL ff
    HGETDEL fe FIELDS 1 d; HSETEX fe FNX EX 0 FIELDS 1 e 1; MSETEX 2 ca 1 cb 2 NX EX 5; SET ca 2 IFEQ 1 KEEPTTL; DELEX cb IFNE 1; DELIFEQ ca 2
    XADD sy 1 f v; XADD sy 2 f v; XADD sy 3 f v; XADD sy 4 f v; XADD sy 5 f v; XGROUP CREATE sy g 0; XREADGROUP GROUP g c STREAMS sy >
    XNACK sy g SILENT IDS 1 1; XACK sy g 2; XTRIM sy MAXLEN 0 ACKED; XDELEX sy IDS 1 3; XNACK sy g FATAL IDS 1 3; XACKDEL sy g IDS 1 4
    XDELEX sy DELREF IDS 1 3; XADD sy DELREF MAXLEN 1 * f v
    MULTI; SET ma 1 EX 9; SPOP s; INCR ma; EXEC; MULTI; SET mb 1; EXEC; MULTI; GET mb; EXEC; SELECT 3; FLUSHDB; SELECT 0; DEL aa none; UNLINK l
";

/// The keys of a database, with their members and expiries.
type Contents = BTreeMap<Vec<u8>, (Vec<String>, Option<i64>)>;

impl Node {
    /// Runs a request, or sets the clock. Returns what this has propagated.
    fn line(&mut self, line: &str) -> Vec<String> {
        match line.strip_prefix('@') {
            Some(time) => self.engine.data.now_ms = time.parse().expect("a time"),
            None => {
                let reply = self.run(line);
                assert!(!reply.starts_with('-'), "{line}: {reply}");
            }
        }
        shown(&self.engine.control.propagation.take())
    }

    /// Repeats writes as the client `repeater`.
    fn repeat(&mut self, repeater: Place, writes: &PropagatedWrites) {
        self.engine.server().while_repeating(|server| {
            for request in requests(writes) {
                assert_eq!(server.repeat(repeater, request.args()), Ok(()), "{request:?}");
            }
        });
    }

    fn data(&self) -> Vec<Contents> {
        let of_db = |db: &Keyspace| {
            db.iter().map(|(key, value, expiry)| (key.to_vec(), (members(value), expiry))).collect()
        };
        self.engine.data.dbs.iter().map(of_db).collect()
    }
}

/// Returns the elements of a value. Those of a set or a hash are sorted by their bytes.
pub(super) fn members(value: ValueRef<'_>) -> Vec<String> {
    let text = |bytes: &[u8]| bytes.escape_ascii().to_string();
    let mut all: Vec<String> = match value {
        ValueRef::Str(s) => return vec![text(&s.bytes())],
        ValueRef::List(list) => return list.elements().map(|e| text(&e)).collect(),
        ValueRef::Set(set) => set.iter().map(|m| text(&m)).collect(),
        ValueRef::Hash(hash) => {
            hash.fields().map(|(f, v)| format!("{}={} {:?}", text(&f), text(&v), hash.expiry(&f))).collect()
        }
        ValueRef::Zset(zset) => zset.members().map(|(m, score)| format!("{}={score}", text(&m))).collect(),
        ValueRef::Stream(stream) => return parts(stream),
    };
    all.sort();
    all
}

/// Returns all that a client can learn of a stream, except how its entries are packed into blocks.
fn parts(stream: &Stream) -> Vec<String> {
    let (mut parts, mut all) = (stream.parts(), Vec::new());
    let mut add = |part: StreamPart<'_>| match part {
        StreamPart::Block { first, listpack } => all.extend(unpack(first, listpack).map(|entry| {
            let words = entry.fields().flat_map(|(name, value)| [name.bytes(), value.bytes()]);
            format!("{} {}", entry.id.to_text(), Vec::from_iter(words).join(&b' ').escape_ascii())
        })),
        // No reply shows the consumer that only holds released entries.
        StreamPart::Consumers(_) | StreamPart::Consumer { name: [], seen_ms: 0, .. } => {}
        _ => all.push(format!("{part:?}")),
    };
    while parts.hand_over(&mut add) {}
    all
}

fn requests(writes: &PropagatedWrites) -> Vec<OwnedArgs> {
    parsed(&writes.for_replicas().collect::<Vec<_>>().concat())
}

/// Returns the requests that these bytes consist of.
pub(super) fn parsed(mut rest: &[u8]) -> Vec<OwnedArgs> {
    let (mut parser, mut found) = (Parser::default(), Vec::new());
    let limits = Limits { max_bulk: i64::MAX, unauthenticated: false };
    while let Ok(Some(len)) = parser.parse(rest, &limits) {
        found.push(parser.args(rest).to_owned());
        parser.next();
        rest = &rest[len..];
    }
    assert!(rest.is_empty(), "{}", rest.escape_ascii());
    found
}

pub(super) fn shown(writes: &PropagatedWrites) -> Vec<String> {
    let words = |request: &OwnedArgs| {
        let words: Vec<_> = request.args().iter().map(String::from_utf8_lossy).collect();
        words.join(" ")
    };
    requests(writes).iter().map(words).collect()
}

#[test]
fn repeated_writes_make_equal_data_at_another_time() {
    let (mut first, mut second) = (Node::new(&[]), Node::new(&[]));
    let repeater = second.engine.server().register_repeater("master".into());
    // On the second server all expiries are in the past.
    second.engine.data.now_ms = i64::MAX / 4;
    first.engine.server().propagate_to_file(true);
    let mut commands = 0;
    for line in SCRIPT.split([';', '\n']).map(str::trim).filter(|line| !line.is_empty()) {
        if let Some(time) = line.strip_prefix('@') {
            first.engine.data.now_ms = time.parse().expect("a time");
            continue;
        }
        let reply = first.run(line);
        assert!(!reply.starts_with('-'), "{line}: {reply}");
        second.repeat(repeater, &first.engine.control.propagation.take());
        commands += 1;
        assert_eq!(second.data(), first.data(), "after {line}");
    }
    assert!(commands > 90, "{commands}");
    assert!(second.data().iter().flatten().any(|(_, (_, expiry))| expiry.is_some()));
    // The second server does not delete expired keys by itself.
    first.engine.data.now_ms = i64::MAX / 2;
    for db in &mut first.engine.data.dbs {
        db.expire_cycle(i64::MAX / 2, usize::MAX);
    }
    // The next command propagates what has been deleted, whatever command it is.
    first.run("PING");
    second.repeat(repeater, &first.engine.control.propagation.take());
    assert_eq!(second.data(), first.data(), "keys whose time has come are deleted by name");
    assert_eq!(second.engine.data.dbs.iter().map(Keyspace::expired).sum::<u64>(), 0);
}

#[test]
fn writes_are_propagated_in_deterministic_form() {
    let mut node = Node::new(&[]);
    node.engine.server().propagate_to_file(true);
    node.line("@1000");
    for (line, writes) in [
        ("SET a v EX 1", &["SELECT 0", "SET a v PXAT 2000"][..]),
        ("EXPIRE a 5", &["PEXPIREAT a 6000"]),
        ("GET a", &[]),
        ("SET a w NX", &[]),
        ("INCRBYFLOAT f 1.5", &["SET f 1.5 KEEPTTL"]),
        ("@9000", &[]),
        ("SET a x", &["MULTI", "DEL a", "SET a x", "EXEC"]),
        ("MULTI", &[]),
        ("SET b 1", &[]),
        ("SELECT 1", &[]),
        ("SET c 1", &[]),
        ("EXEC", &["MULTI", "SET b 1", "SELECT 1", "SET c 1", "EXEC"]),
        ("SELECT 0", &[]),
        ("RPUSH l 1 2", &["SELECT 0", "RPUSH l 1 2"]),
        ("BLMPOP 0 2 none l LEFT COUNT 5", &["LPOP l 2"]),
        ("ZADD z 1 a 2 b", &["ZADD z 1 a 2 b"]),
        ("BZMPOP 0 2 none z MIN COUNT 5", &["ZPOPMIN z 2"]),
        ("GETDEL f", &["DEL f"]),
        ("MSET a 1 b 1 c 1", &["MSET a 1 b 1 c 1"]),
        ("PEXPIRE a 1", &["PEXPIREAT a 9001"]),
        ("PEXPIRE b 1", &["PEXPIREAT b 9001"]),
        ("PEXPIRE c 1", &["PEXPIREAT c 9001"]),
        ("@9500", &[]),
        // What has expired needs no transaction.
        ("MGET a b", &["DEL a", "DEL b"]),
        ("SCAN 0", &["DEL c"]),
        ("@9000", &[]),
        ("XADD s * f v", &["XADD s 9000-0 f v"]),
        ("XADD s MAXLEN ~ 1 9000-* f v", &["XADD s MAXLEN = 2 9000-1 f v"]),
        ("XADD s 9001-0 f v", &["XADD s 9001-0 f v"]),
        ("XGROUP CREATE s g 0", &["XGROUP CREATE s g 0"]),
        ("GEOADD p CH 13.361389 38.115556 a", &["zadd p CH 3479099956230698 a"]),
        ("GEOADD p CH 13.361389 38.115556 a", &[]),
        ("GEORADIUS p 13 38 100 km", &[]),
        ("GEORADIUS p 13 38 100 km STORE q", &["MULTI", "DEL q", "ZADD q 3479099956230698 a", "EXEC"]),
        ("ZADD z 1 a 1 b 1 c 2 d", &["ZADD z 1 a 1 b 1 c 2 d"]),
        ("ZRANGESTORE y z [c [b BYLEX REV", &["ZRANGESTORE y z 1 2"]),
        ("ZREMRANGEBYLEX z [d +", &["ZREMRANGEBYRANK z 3 3"]),
        ("ZREMRANGEBYLEX z [c +", &["ZREMRANGEBYLEX z [c +"]),
        ("SORT z BY w* STORE y", &["MULTI", "DEL y", "RPUSH y a b", "EXEC"]),
        ("PFADD h a", &["PFADD h a"]),
        ("PFADD h a", &[]),
        ("PFCOUNT h i", &[]),
        ("PFCOUNT h", &["PFCOUNT h"]),
        ("PFCOUNT h", &[]),
        ("PFDEBUG TODENSE h", &["PFDEBUG TODENSE h"]),
        (
            "XREADGROUP GROUP g c COUNT 2 STREAMS s >",
            &[
                "MULTI",
                "XCLAIM s g c 0 9000-0 TIME 9000 RETRYCOUNT 1 FORCE JUSTID LASTID 9000-0",
                "XCLAIM s g c 0 9000-1 TIME 9000 RETRYCOUNT 1 FORCE JUSTID LASTID 9000-1",
                "XGROUP SETID s g 9000-1 ENTRIESREAD 2",
                "EXEC",
            ],
        ),
        (
            "XREADGROUP GROUP g c STREAMS s 9000-0",
            &["XCLAIM s g c 0 9000-1 TIME 9000 RETRYCOUNT 2 FORCE JUSTID LASTID 9000-1"],
        ),
        ("XREADGROUP GROUP g c STREAMS s 9000-1", &[]),
        ("@9001", &[]),
        ("XREADGROUP GROUP g c STREAMS s 9000-1", &["XCLAIM s g c 0 TIME 9001 JUSTID FORCE FORCE"]),
        ("@9000", &[]),
        (
            "XREADGROUP GROUP g d NOACK STREAMS s >",
            &[
                "MULTI",
                "XGROUP CREATECONSUMER s g d",
                "XCLAIM s g d 0 TIME 9000 JUSTID FORCE FORCE",
                "XGROUP SETID s g 9001-0 ENTRIESREAD 3",
                "EXEC",
            ],
        ),
        (
            "XCLAIM s g d 0 9000-0 JUSTID",
            &["XCLAIM s g d 0 9000-0 TIME 9000 RETRYCOUNT 1 FORCE JUSTID LASTID 9001-0"],
        ),
        (
            "XAUTOCLAIM s g e 0 (9000-0",
            &["XCLAIM s g e 0 9000-1 TIME 9000 RETRYCOUNT 3 FORCE JUSTID LASTID 9001-0"],
        ),
    ] {
        assert_eq!(node.line(line), writes, "{line}");
    }
    let mut server = node.engine.server();
    let waiting = server.register("other".into(), "local".into());
    let killed = server.register("killed".into(), "local".into());
    assert_eq!(request(&mut server, killed, ["BLPOP", "l", "0"]), "");
    server.control.clients[killed].kill();
    assert_eq!(request(&mut server, waiting, ["BRPOP", "k", "l", "0"]), "");
    assert_eq!(node.line("RPUSH l 1"), ["RPUSH l 1", "RPOP l"]);
}

#[test]
fn elements_that_a_damaged_hyperloglog_takes_are_propagated() {
    let (mut first, mut second) = (Node::new(&[]), Node::new(&[]));
    let repeater = second.engine.server().register_repeater("master".into());
    first.engine.server().propagate_to_file(true);
    // This HyperLogLog lacks the last registers. The element 254 belongs to one of them.
    assert_eq!(first.run("SET h HYLL\u{1}\0\0\0\0\0\0\0\0\0\0\0\u{7f}\u{7f}"), "+OK");
    assert_eq!(first.run("PFADD h 0 254"), "-INVALIDOBJ Corrupted HLL object detected");
    assert_eq!(first.run("STRLEN h"), ":21", "the element 0 was added");
    second.repeat(repeater, &first.engine.control.propagation.take());
    assert_eq!(second.data(), first.data());
}

#[test]
fn evicted_keys_are_deleted_by_name() {
    let mut node = Node::new(&[("maxmemory-policy", "allkeys-random")]);
    node.engine.server().propagate_to_file(true);
    assert_eq!(node.line("SET a v"), ["SELECT 0", "SET a v"]);
    node.engine.control.config.put(key::MAXMEMORY, b"1");
    node.engine.server().refresh();
    assert_eq!(node.line("PING"), ["DEL a"]);
}

#[test]
fn an_expired_key_serves_no_waiting_client_and_is_deleted() {
    let mut node = Node::new(&[]);
    let mut server = node.engine.server();
    server.propagate_to_file(true);
    let waiting = server.register("other".into(), "local".into());
    assert_eq!(request(&mut server, waiting, ["SELECT", "1"]), "+OK");
    assert_eq!(request(&mut server, waiting, ["BLPOP", "k", "0"]), "");
    node.line("@1000");
    for (line, writes) in [
        ("RPUSH k v", &["SELECT 0", "RPUSH k v"][..]),
        ("PEXPIRE k 100", &["PEXPIREAT k 1100"]),
        ("@1200", &[]),
        ("SWAPDB 0 1", &["SWAPDB 0 1"]),
        // What was deleted without a command is recorded ahead of the next one.
        ("PING", &["SELECT 1", "DEL k"]),
    ] {
        assert_eq!(node.line(line), writes, "{line}");
    }
}

/// The error goes to the log, which more people read than the data.
#[test]
fn the_error_of_a_repeated_request_has_none_of_its_arguments() {
    let mut node = Node::new(&[]);
    let mut server = node.engine.server();
    let (repeater, request) =
        (server.register_repeater("master".into()), OwnedArgs::new(["ARSET", "key", "0", "secret"]));
    assert_eq!(server.repeat(repeater, request.args()), Err("ERR unknown command 'ARSET'".into()));
}
