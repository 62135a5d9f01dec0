//! The seeds of the fuzz targets. The encoders of this project and a redis-server write them.

use slotproof::admin::resp::Value as Reply;
use slotproof::lab::cluster::{Cluster, Program};
use slotproof_model::wire::encode;
use slotproof_model::{Body, Epoch, Flags, Heartbeat, Message, NodeId, SLOTS, Slot, SlotSet};
use slotproof_node::data::{
    EncodingLimits, End, Group, Hash, List, Set, Stream, StreamId, Typed, UseNote, Value, Zset,
};
use slotproof_node::rdb::{RdbFile, dump};
use slotproof_node::resp::OwnedArgs;
use slotproof_proofs::bad_input::heartbeat;

/// Returns the target, the name and the bytes of each seed.
pub(crate) fn all() -> Vec<(&'static str, String, Vec<u8>)> {
    let mut all = Vec::new();
    let mut add = |target, name: &str, bytes: Vec<u8>| all.push((target, name.to_owned(), bytes));
    for (name, text) in REQUESTS {
        add("requests", name, [b"\x00\x1d", text.as_bytes()].concat());
    }
    add("requests", "stranger", b"\x01\x1d*2\r\n$4\r\nAUTH\r\n$6\r\nsecret\r\n*11\r\n".to_vec());
    for (name, connection, messages) in messages() {
        let frames: Vec<u8> = messages.iter().flat_map(encode).collect();
        add("bus", name, [&[connection][..], &frames].concat());
    }
    for (name, value) in values() {
        add("payloads", name, value_of(&dump(&value, true, &EncodingLimits::default())));
    }
    add("payloads", "whole", dump(&Value::string(b"a string"), true, &EncodingLimits::default()));
    add("payloads", "block", b"\0\x01k\x01v\xfc\x01\0\0\0\0\0\0\x01\x02\x04{k}2\x02\x01a\xc0\x07".to_vec());
    for (name, text) in FILES {
        add("nodes_conf", name, text.replace("\n ", "\n").into_bytes());
    }
    for (name, lines) in STREAMS {
        add("stream", name, requests(lines));
    }
    for (name, text) in APPEND_ONLY {
        add("aof", name, text.into());
    }
    add("rdb_files", "ours", our_file());
    for (name, entry) in ENTRIES {
        add("rdb_files", name, file_of([entry.to_vec()]));
    }
    let dumps = dumps_of_redis();
    add("rdb_files", "redis", file_of(dumps.iter().map(|(name, payload)| key_of(name, &value_of(payload)))));
    for (name, payload) in dumps {
        add("payloads", &format!("redis_{name}"), value_of(&payload));
    }
    all
}

/// Returns a payload without its version and its checksum.
fn value_of(payload: &[u8]) -> Vec<u8> {
    payload[..payload.len() - 10].to_vec()
}

const APPEND_ONLY: [(&str, &str); 7] = [
    ("writes", "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nvalue\r\n"),
    ("stamps", "#TS:1628217470\r\n*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n#TS:1628217471\r\n#TS:1628217472\r\n"),
    ("transaction", "*1\r\n$5\r\nMULTI\r\n*2\r\n$4\r\nINCR\r\n$1\r\nk\r\n*1\r\n$4\r\nEXEC\r\n"),
    ("short", "*1\r\n$8\r\nFLUSHALL\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$100\r\nvalue"),
    ("damaged", "*2\r\n$3\r\nDEL\r\n$99\r\nk\r\n*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n"),
    (
        "manifest",
        "file appendonly.aof.2.base.rdb seq 2 type b\nfile appendonly.aof.1.incr.aof seq 1 type h\n\
         file appendonly.aof.2.incr.aof seq 2 type i\n",
    ),
    ("manifest_quoted", "# a comment\nfile \"a b\\x00.1.incr.aof\" seq 1 type i new value\n"),
];

/// Returns a file without a checksum, so that changed copies are read beyond the first key.
fn our_file() -> Vec<u8> {
    let mut file = RdbFile::new(true, false, EncodingLimits::default());
    file.field("redis-ver", b"7.0.15");
    let values = values();
    file.sizes(0, values.len(), 1);
    for (i, (name, value)) in values.iter().enumerate() {
        let used = [None, Some(UseNote::IdleSeconds(70)), Some(UseNote::Frequency(9))][i % 3];
        file.key(i % 2, name.as_bytes(), value.into(), (i % 4 == 0).then_some(4_000_000_000_000), used);
    }
    file.finish();
    file.take()
}

/// Returns the entry of a file, with its key.
fn key_of(name: &str, value: &[u8]) -> Vec<u8> {
    [&value[..1], &[name.len() as u8], name.as_bytes(), &value[1..]].concat()
}

/// Returns a file with these entries.
fn file_of(entries: impl IntoIterator<Item = Vec<u8>>) -> Vec<u8> {
    let entries: Vec<u8> = entries.into_iter().flatten().collect();
    [b"REDIS0010\xfe\x00", &entries[..], &[0xff], &[0; 8]].concat()
}

/// Entries of files: old types, types that are not known here, and lengths that lie.
const ENTRIES: [(&str, &[u8]); 7] = [
    ("old_types", b"\x01\x01l\x02\x01a\xc0\x05\x02\x01s\x01\x01m\x03\x01z\x02\x01a\x031.5\x01b\xfe\x04\x01h\x01\x01f\x01v"),
    ("expiries", b"\xfd\x01\x02\x03\x04\x00\x01a\x01v\xfc\x01\x02\x03\x04\x05\x06\x07\x00\xf8\x05\x00\x01b\x01v"),
    ("stream", b"\x13\x01k\x01\x10"),
    ("functions", b"\xf5\x05#!lua"),
    ("module", b"\xf7\x81\x00\x00\x00\x00\x00\x00\x00\x01\x02\x02"),
    ("long_key", b"\x00\x80\x7f\xff\xff\xffk"),
    ("many_members", b"\x02\x01s\x81\xff\xff\xff\xff\xff\xff\xff\xff\x01m"),
];

const REQUESTS: [(&str, &str); 6] = [
    (
        "pipeline",
        "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nvalue\r\n*2\r\n$3\r\nGET\r\n$1\r\nk\r\n*1\r\n$4\r\nPING\r\n",
    ),
    ("inline", "SET k \"a\\x41\\n\" 'b \\' c'\r\nPING\n\r\nget k\r\n"),
    ("nothing", "*0\r\n*-1\r\n\r\n*1\r\n$0\r\n\r\n"),
    ("half", "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1000\r\nvalu"),
    ("too_large", "*2\r\n$3\r\nGET\r\n$536870913\r\n"),
    ("no_bulk", "*2\r\n$3\r\nGET\r\n:12\r\n"),
];

/// Streams of a master, as commands with semicolons between them.
const STREAMS: [(&str, &str); 8] = [
    (
        "writes",
        "SELECT 0;SET a 1 PXAT 5000;HSET h f 1 g 2;RPUSH l 1 2 3;ZADD z 1.5 m;SADD s x y;DEL a;FLUSHALL",
    ),
    ("transaction", "SET a 1;MULTI;INCR a;SELECT 3;SET b 2;EXEC;SET c 3"),
    ("open_transaction", "SET a 1;MULTI;INCR a;SET b 2"),
    ("keeps_in_touch", "PING;REPLCONF GETACK *;PUBLISH news today;PING"),
    (
        "orders",
        "REPLICAOF NO ONE;SHUTDOWN;SYNC;BLPOP l 0;CLIENT KILL TYPE master;DEBUG SLEEP 9;FAILOVER;SET a 1",
    ),
    (
        "groups",
        "XADD s 1-0 f v;XGROUP CREATE s g 0;XCLAIM s g c 0 1-0 TIME 5 RETRYCOUNT 1 FORCE JUSTID LASTID 1-0;XADD s MAXLEN = 1 2-0 f w;\
         XGROUP SETID s g 2-0 ENTRIESREAD 2;XACK s g 1-0;XSETID s 9-0 ENTRIESADDED 7 MAXDELETEDID 3-0",
    ),
    (
        "sketches_and_positions",
        "PFADD h a b c;PFCOUNT h;SETRANGE h 17 ~~;PFADD h d e f;PFMERGE i h;PFDEBUG TODENSE i;GEOADD g 13.4 38.1 a 15.1 37.5 b;\
         GEORADIUS g 15 37 200 km COUNT 1 STORE f;GEOSEARCHSTORE f g FROMMEMBER a BYBOX 9 9 m",
    ),
    ("errors", "NOSUCH s 1 f v;LPUSH l 1;INCR l;EXEC;SWAPDB 0 1;SELECT 99;SET a"),
];

/// Writes commands as requests in RESP.
fn requests(lines: &str) -> Vec<u8> {
    let mut all = Vec::new();
    for line in lines.split(';') {
        slotproof_node::resp::write_request(&mut all, line.split(' ').collect::<Vec<_>>().iter());
    }
    all
}

fn messages() -> Vec<(&'static str, u8, Vec<Message>)> {
    let with = |n, body| Message { header: heartbeat(Heartbeat::Ping, n).header, body };
    let mut slots = SlotSet::new(SLOTS);
    (50..60).for_each(|s| {
        slots.insert(Slot::new(s));
    });
    let mut named = heartbeat(Heartbeat::Ping, 2);
    if let Body::Heartbeat { hostname, .. } = &mut named.body {
        *hostname = Some("node-2.example".into());
    }
    let mut replica = heartbeat(Heartbeat::Pong, 2);
    replica.header.master = Some(NodeId::from_seed(1));
    replica.header.flags = Flags::REPLICA;
    let mut mirror = heartbeat(Heartbeat::Meet, 1);
    mirror.header.sender = NodeId::from_seed(0);
    let mut greedy = heartbeat(Heartbeat::Pong, 1);
    greedy.header.slots = slots.clone();
    greedy.header.config_epoch = Epoch(u64::MAX);
    let mut suspects = heartbeat(Heartbeat::Ping, 1);
    if let Body::Heartbeat { gossip, .. } = &mut suspects.body {
        gossip[0].flags = Flags::MASTER.with(Flags::PFAIL);
    }
    let mut unknown = heartbeat(Heartbeat::Meet, 2);
    unknown.header.sender = NodeId::from_seed(77);
    let update = Body::Update { node: NodeId::from_seed(2), config_epoch: Epoch(9), slots };
    let publish = Body::Publish { sharded: false, channel: (*b"news").into(), message: (*b"hello").into() };
    vec![
        ("ping_with_hostname", 1, vec![named]),
        ("pong_of_replica", 0, vec![replica]),
        ("meet_with_my_name", 2, vec![mirror]),
        ("meet_of_stranger", 2, vec![unknown]),
        ("answer_of_stranger", 3, vec![heartbeat(Heartbeat::Pong, 1)]),
        ("claims_my_slots", 0, vec![greedy]),
        ("suspicion_then_fail", 1, vec![suspects, with(1, Body::Fail(NodeId::from_seed(2)))]),
        ("update", 1, vec![with(1, update)]),
        ("publish_and_votes", 1, vec![with(1, publish), with(1, Body::AuthRequest)]),
        (
            "module",
            2,
            vec![with(1, Body::Module { id: *b"moduleid", kind: 3, payload: (*b"payload").into() })],
        ),
    ]
}

fn values() -> Vec<(&'static str, Value)> {
    let packing = EncodingLimits::default();
    let (mut hash, mut list, mut set, mut ints) =
        (Hash::default(), List::default(), Set::default(), Set::default());
    let (mut zset, mut large, mut stream) = (Zset::default(), Hash::default(), Stream::default());
    stream.add_group(b"group", Group::default());
    for i in 0..12 {
        let word = format!("word {i}");
        hash.set(word.as_bytes(), i.to_string().as_bytes(), &packing);
        list.push(End::Right, word.as_bytes());
        list.push(End::Left, i.to_string().as_bytes());
        set.add(word.as_bytes(), &packing);
        ints.add((i * 70_000).to_string().as_bytes(), &packing);
        zset.insert(word.as_bytes(), f64::from(i) / 8.0, &packing);
        let id = StreamId { ms: 5, seq: i as u64 + 1 };
        stream.entries.append(id, OwnedArgs::new(["item", &word]).args(), &packing);
        if let Some((_, group)) = stream.group_mut(b"group").filter(|_| i % 3 == 0) {
            group.see_consumer(b"consumer", 7);
            group.assign(id, b"consumer", 7, 1);
        }
    }
    large.set(b"field", &[b'x'; 70], &packing);
    zset.insert(b"inf", f64::NEG_INFINITY, &packing);
    let mut top = zset.clone();
    top.insert(&[b'y'; 70], -0.0, &packing);
    vec![
        ("number", Value::string(b"-70000")),
        ("text", Value::string(b"hello world")),
        ("compressed", Value::string(&b"the same again, ".repeat(20))),
        ("hash", hash.into_value()),
        ("hash_large", large.into_value()),
        ("list", list.into_value()),
        ("set", set.into_value()),
        ("set_of_numbers", ints.into_value()),
        ("zset", zset.into_value()),
        ("zset_large", top.into_value()),
        ("stream", stream.into_value()),
    ]
}

const FILES: [(&str, &str); 5] = [
    (
        "three",
        "07c37dfeb235213a872192d90877d0cd55635b91 127.0.0.1:30004@31004,host.example slave e7d1eecce10fd6bb5eb35b9f99a514335d9ba9ca 0 1426238317239 4 connected
 67ed2db8d677e59ec4a4cefb06858cf2a1a89fa1 127.0.0.1:30002@31002 master,fail? - 1426238316232 0 2 disconnected 5461-10922
 e7d1eecce10fd6bb5eb35b9f99a514335d9ba9ca 127.0.0.1:30001@31001 myself,master - 0 0 1 connected 0-5460 11000 [93-<-67ed2db8d677e59ec4a4cefb06858cf2a1a89fa1] [95->-67ed2db8d677e59ec4a4cefb06858cf2a1a89fa1]
 vars currentEpoch 6 lastVoteEpoch 5
 ",
    ),
    (
        "alone",
        "e7d1eecce10fd6bb5eb35b9f99a514335d9ba9ca :0@0 myself,master - 0 0 0 connected
 vars currentEpoch 0 lastVoteEpoch 0
 ",
    ),
    (
        "of_7_2",
        "e7d1eecce10fd6bb5eb35b9f99a514335d9ba9ca 10.0.0.1:7000@17000,,tls-port=0,shard-id=69bc080733d1355567173199cff4a6a039a2f024 myself,master - 0 0 18446744073709551615 connected 1 3 5-7
 vars currentEpoch 1 lastVoteEpoch 0
 ",
    ),
    (
        "quoted",
        "\"e7d1eecce10fd6bb5eb35b9f99a514335d9ba9ca\" '::1:7000' myself,slave,nofailover 67ed2db8d677e59ec4a4cefb06858cf2a1a89fa1 0 0 0 x

 VARS currentepoch 1
 ",
    ),
    (
        "handshake",
        "hhhhhhhhhhhhhhhhhhhhhhhhhhhhhhhhhhhh0000 :1@2 handshake - 0 0 0 connected
 e7d1eecce10fd6bb5eb35b9f99a514335d9ba9ca :0@0 myself,master,noaddr - 0 0 0 connected 0-16383",
    ),
];

/// Returns what redis-server dumps for a value of each type and encoding.
fn dumps_of_redis() -> Vec<(String, Vec<u8>)> {
    let options = ["--cluster-enabled", "no", "--list-max-listpack-size", "4"];
    let redis = Cluster::start(1, &Program::Redis, &options, false).expect("redis-server starts");
    let long = "z".repeat(70);
    let many = "same ".repeat(30);
    let numbers = (0..520).map(|n| format!("{n} ")).collect::<String>();
    let commands = [
        ("string", format!("SET k {long}")),
        ("hash", "HSET k f 1 g word h 1234567890123".to_owned()),
        ("hash_large", format!("HSET k f {long} g 1")),
        ("list", format!("RPUSH k 1 two {long} 70000 {many}")),
        ("set", "SADD k a b c 1".to_owned()),
        ("set_of_numbers", "SADD k 1 -70000 5000000000".to_owned()),
        ("set_large", format!("SADD k {numbers}")),
        ("zset", "ZADD k 1.5 a -inf b 3 c".to_owned()),
        ("zset_large", format!("ZADD k 1.5 {long} inf b")),
        (
            "stream",
            format!(
                "XADD k 1-1 f v g word;XADD k 1-2 f {long} g 7;XADD k 2-0 h x;XDEL k 1-1;XGROUP CREATE k a 1-2 ENTRIESREAD 2;\
                 XGROUP CREATECONSUMER k a b"
            ),
        ),
    ];
    let ask = |line: &str| match redis.nodes[0].ask(line).expect(line) {
        Reply::Bulk(bytes) => bytes,
        _ => Vec::new(),
    };
    commands
        .map(|(name, line)| {
            ask("DEL k");
            line.split(';').for_each(|line| drop(ask(line.trim())));
            (name.to_owned(), ask("DUMP k"))
        })
        .into()
}
