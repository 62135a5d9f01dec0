//! Tests DUMP, RESTORE and MIGRATE between Slotproof and redis-server, for every type in every
//! encoding.

use crate::corrections::shorten_scores;
use crate::support::{TestClient, TestServer};
use slotproof_node::rdb::crc64;

/// Returns keys with the commands that create them, and their encodings under [`LIMITS`].
fn values() -> Vec<(String, &'static str, Vec<Vec<String>>)> {
    let mut all = Vec::new();
    let mut add = |key: &str, form: &'static str, command: &str, words: Vec<String>| {
        // The elements are added in pieces, so that no request is large.
        let pieces = words.chunks(40);
        let commands = pieces.map(|p| [&[command.to_owned(), key.to_owned()][..], p].concat()).collect();
        all.push((key.to_owned(), form, commands));
    };
    let numbers = [0, 1, -1, 127, 128, -128, 4095, 4096, -4096, -4097, 32767, -32769, 8388607, -8388609];
    let large = [2147483647i64, 2147483648, -2147483649, i64::MAX, i64::MIN];
    let ints: Vec<String> = numbers.iter().chain(&large).map(i64::to_string).collect();
    let small: Vec<String> = (0..20).map(|i| (i * 7 % 20).to_string()).collect();
    let texts: Vec<String> =
        ["", "a", "01", "-0", "1.5", "12345678901234567890", " x"].map(Into::into).into();
    let long = ["x".repeat(62), "ab".repeat(32), "y".repeat(100), "z".repeat(5000)];
    let many: Vec<String> = (0..600).map(|i| format!("member{i}")).collect();
    let pairs = |fields: &[String]| -> Vec<String> {
        fields.iter().zip(ints.iter().cycle()).flat_map(|(f, v)| [f.clone(), v.clone()]).collect()
    };
    add("hash:packed", "listpack", "HSET", pairs(&[&texts[..], &ints[..5]].concat()));
    add("hash:many", "hashtable", "HSET", pairs(&many));
    add("hash:long", "hashtable", "HSET", pairs(&long));
    add("list:small", "quicklist", "RPUSH", [&texts[..], &ints].concat());
    add("list:many", "quicklist", "RPUSH", [&many[..], &ints, &many, &texts, &many].concat());
    add("list:long", "quicklist", "RPUSH", [&long[..], &["q".repeat(9000)], &long, &small].concat());
    add("set:int16", "intset", "SADD", small.clone());
    add("set:int32", "intset", "SADD", [&small[..5], &["70000".into()]].concat());
    add("set:int64", "intset", "SADD", ints.clone());
    add("set:many-ints", "hashtable", "SADD", (0..600).map(|i| i.to_string()).collect());
    add("set:texts", "hashtable", "SADD", [&texts[..], &ints, &long].concat());
    let scores =
        ["1", "-1", "0.1", "3.1", "inf", "-inf", "1e30", "1e-5", "123456789.5", "4611686018427387904"];
    let scored = |members: &[String]| -> Vec<String> {
        let scores = scores.iter().cycle();
        members.iter().zip(scores).flat_map(|(m, s)| [(*s).into(), m.clone()]).collect()
    };
    add("zset:packed", "listpack", "ZADD", scored(&[&texts[..], &ints].concat()));
    add("zset:many", "skiplist", "ZADD", scored(&many));
    add("zset:long", "skiplist", "ZADD", scored(&long));
    add("stream", "stream", "XADD", [&["5-1".to_owned()][..], &pairs(&texts)].concat());
    add("string:int", "int", "SET", vec!["12345".into()]);
    add("hyperloglog:sparse", "raw", "PFADD", many);
    add("hyperloglog:dense", "raw", "PFADD", (0..3000).map(|i| i.to_string()).collect());
    add("string:raw", "raw", "SET", vec!["abc".repeat(50)]);
    all
}

fn run(client: &mut TestClient, words: &[&str]) -> String {
    let args: Vec<&[u8]> = words.iter().map(|w| w.as_bytes()).collect();
    client.run_args(&args)
}

/// Returns the value of a key, in an order that does not depend on the server.
fn contents(client: &mut TestClient, key: &str) -> String {
    let kind = run(client, &["TYPE", key]);
    let sorted = |reply: String, per: usize| {
        let mut words: Vec<&str> = reply.trim_matches(['[', ']']).split(", ").collect();
        let mut groups: Vec<String> = words.chunks_mut(per).map(|group| group.join(" ")).collect();
        groups.sort();
        groups.join(", ")
    };
    let what = match &*kind {
        "+hash" => sorted(run(client, &["HGETALL", key]), 2),
        "+list" => run(client, &["LRANGE", key, "0", "-1"]),
        "+set" => sorted(run(client, &["SMEMBERS", key]), 1),
        "+zset" => shorten_scores(&run(client, &["ZRANGE", key, "0", "-1", "WITHSCORES"])),
        "+stream" => run(client, &["XINFO", "STREAM", key, "FULL"]),
        _ => run(client, &["GET", key]),
    };
    format!("{} {} {what}", kind, run(client, &["OBJECT", "ENCODING", key]))
}

fn dump(client: &mut TestClient, key: &str) -> Vec<u8> {
    client.send(&[b"DUMP", key.as_bytes()]);
    client.bulk().expect("a payload")
}

fn make(client: &mut TestClient) {
    for (key, form, commands) in values() {
        for command in commands {
            let words: Vec<&str> = command.iter().map(String::as_str).collect();
            let reply = run(client, &words);
            assert!(!reply.starts_with('-'), "{key}: {reply}");
        }
        assert_eq!(run(client, &["OBJECT", "ENCODING", &key]), format!("{form:?}"), "{key}");
    }
}

fn both(options: &[&str]) -> (TestServer, TestServer) {
    (TestServer::start(options), TestServer::start_redis(options))
}

#[test]
#[ignore = "needs redis-server"]
fn payloads_are_restored_by_redis_and_by_us() {
    for compression in ["yes", "no"] {
        let (ours, redis) = both(&["--rdbcompression", compression]);
        let (mut a, mut b) = (ours.client(), redis.client());
        make(&mut a);
        make(&mut b);
        for (key, ..) in values() {
            let (mine, theirs) = (dump(&mut a, &key), dump(&mut b, &key));
            let whole = contents(&mut b, &key);
            assert_eq!(contents(&mut a, &key), whole, "{key}");
            // Each server orders hash tables in its own way, and may compress with other
            // references.
            if compression == "no" && !whole.contains(" \"hashtable\" ") {
                assert_eq!(mine, theirs, "{key}");
            }
            for (to, payload) in [(0, &theirs), (1, &mine), (0, &mine)] {
                let client = if to == 0 { &mut a } else { &mut b };
                let args: [&[u8]; 5] = [b"RESTORE", key.as_bytes(), b"0", payload, b"REPLACE"];
                assert_eq!(client.run_args(&args), "+OK", "{key}");
                assert_eq!(contents(client, &key), whole, "{key}");
            }
        }
    }
}

#[test]
#[ignore = "needs redis-server"]
fn keys_of_all_types_migrate_there_and_back() {
    let (ours, redis) = both(&[]);
    let (mut a, mut b) = (ours.client(), redis.client());
    make(&mut a);
    let (port_a, port_b) = (ours.port.to_string(), redis.port.to_string());
    for (key, ..) in values() {
        let whole = contents(&mut a, &key);
        for (from, to, port) in [(0, 1, &port_b), (1, 0, &port_a)] {
            let clients = [&mut a, &mut b];
            let migrate = ["MIGRATE", "127.0.0.1", port, &key, "0", "5000"];
            assert_eq!(run(clients[from], &migrate), "+OK", "{key}");
            assert_eq!(run(clients[from], &["EXISTS", &key]), ":0");
            assert_eq!(contents(clients[to], &key), whole, "{key}");
        }
    }
}

/// Returns a payload of version 9 with its checksum.
fn payload(body: &[u8]) -> Vec<u8> {
    let mut all = [body, &[9, 0]].concat();
    all.extend_from_slice(&crc64(0, &all).to_le_bytes());
    all
}

/// Encodes a string of up to 16 KiB like an RDB file.
fn string(bytes: &[u8]) -> Vec<u8> {
    let len = bytes.len();
    [&[0x40 | (len >> 8) as u8, len as u8][..], bytes].concat()
}

/// Returns a ziplist of strings.
fn ziplist(elements: &[&str]) -> Vec<u8> {
    let (mut body, mut before, mut tail) = (Vec::new(), 0, 10);
    for element in elements {
        tail = body.len() + 10;
        body.extend_from_slice(&[before, element.len() as u8]);
        body.extend_from_slice(element.as_bytes());
        before = element.len() as u8 + 2;
    }
    let head = [(body.len() + 11) as u32, tail as u32].map(u32::to_le_bytes).concat();
    [&head[..], &(elements.len() as u16).to_le_bytes(), &body, &[0xff]].concat()
}

#[test]
#[ignore = "needs redis-server"]
fn payloads_of_older_versions_are_read() {
    let (ours, redis) = both(&[]);
    let (mut a, mut b) = (ours.client(), redis.client());
    let strings = |words: &[&str]| words.iter().flat_map(|w| string(w.as_bytes())).collect::<Vec<u8>>();
    let zipmap = b"\x02\x01a\x03\x00one\x02bb\x03\x02two..\xff";
    for (what, body) in [
        ("list", [&[1, 3][..], &strings(&["a", "b", "12"])].concat()),
        ("set", [&[2, 3][..], &strings(&["a", "b", "12"])].concat()),
        ("set of numbers", [&[2, 3][..], &strings(&["7", "70000", "12"])].concat()),
        (
            "zset",
            [&[3, 3][..], &strings(&["a"]), b"\x031.5", &strings(&["b"]), &[254], &strings(&["c"]), &[255]]
                .concat(),
        ),
        ("hash", [&[4, 2][..], &strings(&["a", "1", "b", "2"])].concat()),
        ("zset 2", [&[5, 1][..], &strings(&["a"]), &2.5f64.to_le_bytes()].concat()),
        ("zipmap", [&[9][..], &string(zipmap)].concat()),
        ("list as ziplist", [&[10][..], &string(&ziplist(&["a", "b", "12"]))].concat()),
        ("zset as ziplist", [&[12][..], &string(&ziplist(&["a", "1", "b", "2.5"]))].concat()),
        ("hash as ziplist", [&[13][..], &string(&ziplist(&["a", "1", "b", "2"]))].concat()),
        ("quicklist", [&[14, 2][..], &string(&ziplist(&["a", "1"])), &string(&ziplist(&["b"]))].concat()),
        ("no type", vec![99, 1]),
        ("cut list", [&[1, 63][..], &strings(&["a", "b", "12"])].concat()),
        ("empty hash", vec![4, 0]),
        ("empty list", vec![18, 0]),
        ("empty set", vec![2, 0]),
        ("twice in a set", [&[2, 2][..], &strings(&["a", "a"])].concat()),
        ("twice in a zset", [&[5, 2][..], &strings(&["a"]), &[0; 8], &strings(&["a"]), &[0; 8]].concat()),
        ("not a number", [&[5, 1][..], &strings(&["a"]), &f64::NAN.to_le_bytes()].concat()),
        ("zipmap cut", [&[9][..], &string(&zipmap[..9])].concat()),
        ("ziplist too long", [&[10][..], &string(&[&ziplist(&["a"])[..], &[0]].concat())].concat()),
        ("node of no kind", [&[18, 1, 3][..], &string(&ziplist(&["a"]))].concat()),
    ] {
        let payload = payload(&body);
        let restore: [&[u8]; 5] = [b"RESTORE", b"k", b"0", &payload, b"REPLACE"];
        let (mine, theirs) = (a.run_args(&restore), b.run_args(&restore));
        assert_eq!(mine, theirs, "{what}");
        assert_eq!(contents(&mut a, "k"), contents(&mut b, "k"), "{what}");
    }
    // Redis accepts this payload unchecked, and then has the field twice.
    let twice = payload(&[&[4, 2][..], &strings(&["a", "1", "a", "2"])].concat());
    assert_eq!(a.run_args(&[b"RESTORE", b"twice", b"0", &twice]), "-ERR Bad data format");
}
