//! Tests of HyperLogLogs. Their strings must have the bytes that Redis gives them.

use crate::support::{Dice, TestClient, TestServer, play};

/// Requests with their replies, in this order on an empty server.
const SCRIPT: &str = r#"
PFADD h -> :1
PFCOUNT h -> :0
PFDEBUG DECODE h -> "Z:16384"
OBJECT ENCODING h -> "raw"
TYPE h -> +string
PFADD h a b c -> :1
PFADD h a b c -> :0
PFADD h a d -> :1
PFDEBUG DECODE h -> "Z:7292 v:1,1 Z:1143 v:1,1 Z:4274 v:2,1 Z:3068 v:1,1 Z:603"
PFDEBUG ENCODING h -> +sparse
STRLEN h -> :30
PFCOUNT h -> :4
PFADD h  -> :1
PFCOUNT h -> :5
PFCOUNT none -> :0
PFCOUNT none h -> :5
PFADD i c d e f -> :1
PFCOUNT h i -> :7
PFMERGE j h i none -> +OK
PFCOUNT j -> :7
PFDEBUG DECODE j -> "Z:1646 v:1,1 Z:4291 v:2,1 Z:1353 v:1,1 Z:1143 v:1,1 Z:4274 v:2,1 Z:2445 v:1,1 Z:622 v:1,1 Z:603"
PFMERGE new -> +OK
PFDEBUG DECODE new -> "Z:16384"
PFMERGE h -> +OK
PFDEBUG TODENSE i -> :1
PFDEBUG TODENSE i -> :0
PFDEBUG ENCODING i -> +dense
PFDEBUG DECODE i -> -ERR HLL encoding is not sparse
STRLEN i -> :12304
PFCOUNT i -> :4
PFCOUNT h i -> :7
PFMERGE j i -> +OK
PFDEBUG ENCODING j -> +dense
PFCOUNT j -> :7
PFADD i a -> :1
PFCOUNT i -> :5
CONFIG SET hll-sparse-max-bytes 20 -> +OK
PFADD small a -> :1
PFADD small b -> :1
PFDEBUG ENCODING small -> +dense
PFMERGE merged h -> +OK
PFDEBUG ENCODING merged -> +dense
CONFIG SET hll-sparse-max-bytes 3000 -> +OK
PFDEBUG GETREG none -> -ERR The specified key does not exist
PFDEBUG FOO h -> -ERR Unknown PFDEBUG subcommand 'FOO'
PFDEBUG DECODE -> -ERR wrong number of arguments for 'pfdebug' command
PFDEBUG -> -ERR wrong number of arguments for 'pfdebug' command
SET text value -> +OK
PFADD text a -> -WRONGTYPE Key is not a valid HyperLogLog string value.
PFCOUNT text -> -WRONGTYPE Key is not a valid HyperLogLog string value.
PFCOUNT h text -> -WRONGTYPE Key is not a valid HyperLogLog string value.
PFMERGE new text -> -WRONGTYPE Key is not a valid HyperLogLog string value.
PFDEBUG ENCODING text -> -WRONGTYPE Key is not a valid HyperLogLog string value.
SET number 12345 -> +OK
PFADD number a -> -WRONGTYPE Key is not a valid HyperLogLog string value.
OBJECT ENCODING number -> "int"
RPUSH list a -> :1
PFADD list a -> -WRONGTYPE Operation against a key holding the wrong kind of value
PFCOUNT list -> -WRONGTYPE Operation against a key holding the wrong kind of value
PFMERGE list h -> -WRONGTYPE Operation against a key holding the wrong kind of value
APPEND h xyz -> :36
PFCOUNT h -> -INVALIDOBJ Corrupted HLL object detected
PFCOUNT h i -> -INVALIDOBJ Corrupted HLL object detected
PFMERGE new h -> -INVALIDOBJ Corrupted HLL object detected
PFDEBUG TODENSE h -> -INVALIDOBJ Corrupted HLL object detected
PFDEBUG GETREG h -> -INVALIDOBJ Corrupted HLL object detected
PFADD h a -> :0
COMMAND GETKEYS PFMERGE a b c -> ["a", "b", "c"]
COMMAND GETKEYS PFMERGE a -> -ERR Invalid arguments specified for command
COMMAND GETKEYS PFCOUNT a b -> ["a", "b"]
"#;

#[test]
fn requests_are_answered() {
    play(&TestServer::start(&[]), SCRIPT);
}

#[test]
#[ignore = "needs redis-server"]
fn requests_are_answered_as_by_redis() {
    play(&TestServer::start_redis(&[]), SCRIPT);
}

#[test]
fn the_self_test_passes() {
    let server = TestServer::start(&["--hll-sparse-max-bytes", "6000"]);
    assert_eq!(server.client().run("PFSELFTEST"), "+OK");
}

/// Sends a request to both servers. The replies, and then the strings of a key, must be equal.
fn compare(clients: [&mut TestClient; 2], key: &str, request: &[&[u8]]) {
    let [mine, theirs] = clients.map(|client| {
        let reply = client.run_args(request);
        client.send(&[b"GET", key.as_bytes()]);
        (reply, client.bulk())
    });
    let shown: Vec<_> = request.iter().map(|word| word.escape_ascii().to_string()).collect();
    assert!(mine == theirs, "{shown:?}: {} and {}", mine.0, theirs.0);
}

#[test]
#[ignore = "long: 25 s, needs redis-server"]
fn strings_have_the_bytes_of_redis() {
    for (seed, most) in [(1, "3000"), (2, "100"), (3, "0"), (4, "16000")] {
        let options = ["--hll-sparse-max-bytes", most];
        let (ours, redis) = (TestServer::start(&options), TestServer::start_redis(&options));
        let (mut a, mut b) = (ours.client(), redis.client());
        let mut dice = Dice(seed);
        for _ in 0..1_000 {
            let [key, other, third] = [0; 3].map(|_| dice.of(&["a", "b", "c", "d", "e", "f"]));
            // Elements of a small range often change nothing.
            let (range, count) = (dice.of(&[10, 1000, 1_000_000]), dice.of(&[0, 1, 1, 3, 30, 300]));
            let elements: Vec<String> = (0..count).map(|_| dice.below(range).to_string()).collect();
            let line = match dice.below(20) {
                0..10 => format!("PFADD {key} {}", elements.join(" ")),
                10..13 => format!("PFCOUNT {key}"),
                13 => format!("PFCOUNT {key} {other} {third}"),
                14..17 => format!("PFMERGE {key} {other} {third}"),
                17 => format!("PFDEBUG ENCODING {key}"),
                18 => format!("PFDEBUG DECODE {key}"),
                _ => format!("DEL {key}"),
            };
            let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            compare([&mut a, &mut b], key, &words);
        }
    }
}

#[test]
#[ignore = "needs redis-server"]
fn damaged_strings_are_treated_as_by_redis() {
    let (ours, redis) = (TestServer::start(&[]), TestServer::start_redis(&[]));
    let (mut a, mut b) = (ours.client(), redis.client());
    let mut dice = Dice(5);
    for round in 0..1_000 {
        let mut string = [&b"HYLL\x01"[..], &[0; 10], &[0x80]].concat();
        let any = dice.below(256) as u8;
        match dice.below(8) {
            0 => {
                string[4] = 0;
                string.resize(12304, any);
            }
            1 => string.truncate(dice.below(17)),
            // The longest runs lead to sums near the right one.
            _ => string.extend((0..dice.below(100)).map(|_| dice.of(&[0, 0x3f, 0x7f, 0xfb, 0xff, any]))),
        }
        if dice.percent(30) && !string.is_empty() {
            let at = dice.below(string.len().min(20));
            string[at] = any;
        }
        let element = round.to_string();
        let requests: [&[&[u8]]; 7] = [
            &[b"PFCOUNT", b"k"],
            &[b"PFCOUNT", b"k", b"none"],
            &[b"PFMERGE", b"k"],
            &[b"PFDEBUG", b"GETREG", b"k"],
            &[b"PFDEBUG", b"DECODE", b"k"],
            &[b"PFDEBUG", b"TODENSE", b"k"],
            &[b"PFADD", b"k", element.as_bytes()],
        ];
        compare([&mut a, &mut b], "k", &[b"SET", b"k", &string]);
        compare([&mut a, &mut b], "k", dice.of(&requests));
    }
}
