//! Measures how the time of a command grows with the keys of a cluster node: with a hundredth of them, and with all.
//!
//! The node has the [data of applications](DataSet), so its large keys and its crowded slot grow too.

use std::io;
use std::time::{Duration, Instant};

use super::alone;
use crate::admin::resp::{Connection, Value};
use crate::lab::bench::{Figure, Plan, Unit, median};
use crate::lab::client::Client;
use crate::lab::cluster::Program;
use crate::lab::dataset::{CROWDED_TAG, DataSet};

/// The requests that may take longer if there are more keys, more keys in a slot, or more elements in a key. `TAG` is
/// the crowded hash tag, and a word in capitals like `ZSET` is the large key of that type.
const REPEATED: &[&str] = &[
    "DBSIZE",
    "RANDOMKEY",
    "SCAN 0",
    "SCAN 0 MATCH {TAG}:none*",
    "KEYS none*",
    "KEYS {other}*",
    "INFO",
    "INFO everything",
    "MEMORY STATS",
    "MEMORY DOCTOR",
    "MEMORY USAGE HASH",
    "MEMORY USAGE ZSET",
    "MEMORY USAGE LIST",
    "MEMORY USAGE STREAM",
    "CLUSTER INFO",
    "CLUSTER NODES",
    "CLUSTER SLOTS",
    "CLUSTER SHARDS",
    "CLUSTER COUNTKEYSINSLOT 0",
    "CLUSTER GETKEYSINSLOT 0 10",
    "CLUSTER SLOT-STATS SLOTSRANGE 0 9",
    "SET {TAG}:new x EX 1000",
    "GET {TAG}:new",
    "GETRANGE STRING 0 9",
    "SETRANGE STRING 0 x",
    "APPEND STRING x",
    "EXPIRE HASH 100000",
    "OBJECT ENCODING HASH",
    "HSET HASH field:0 x",
    "HRANDFIELD HASH 5",
    "HSCAN HASH 0",
    "LINDEX LIST 500",
    "LSET LIST -500 x",
    "LPUSH LIST x",
    "LPOS LIST x",
    "SRANDMEMBER SET 5",
    "SPOP SET 5",
    "SSCAN SET 0",
    "SINTERCARD 1 SET LIMIT 5",
    "ZADD ZSET 7 x",
    "ZRANK ZSET x",
    "ZCOUNT ZSET -inf inf",
    "ZRANGEBYSCORE ZSET -inf inf LIMIT 900 5",
    "ZRANDMEMBER ZSET 5",
    "ZSCAN ZSET 0",
    "XADD STREAM * field x",
    "XREVRANGE STREAM + - COUNT 5",
    "XINFO STREAM STREAM",
    "XPENDING STREAM workers",
];
/// The requests that remove what they measure, so each of them runs once.
const ONCE: &[&str] = &[
    "COPY ZSET {TAG}:copy",
    "RENAME {TAG}:copy {TAG}:renamed",
    "SET {TAG}:renamed x",
    "DEL HASH",
    "UNLINK SET",
    "PEXPIREAT ZSET 1",
    "LTRIM LIST 0 9",
    "XTRIM STREAM MAXLEN 9",
    "FLUSHALL",
];
const REPETITIONS: usize = 15;
/// The large keys, with their numbers in the data set.
const LARGE: [(&str, usize); 6] =
    [("STRING", 0), ("HASH", 2), ("LIST", 3), ("SET", 4), ("ZSET", 6), ("STREAM", 7)];

pub(super) fn measure(program: &Program, plan: &Plan, only: &str) -> io::Result<Vec<Figure>> {
    let mut figures = Vec::new();
    for keys in [plan.keys.div_ceil(100), plan.keys].map(|keys| (keys as usize).max(LARGE.len() + 2)) {
        // A node that has met no other one does not know the address that a client needs.
        let (cluster, data) = (alone(program, &["--cluster-announce-ip", "127.0.0.1"])?, DataSet(keys));
        data.write(&mut Client::new(&[cluster.nodes[0].address()])?)?;
        let mut node = Connection::open(&cluster.nodes[0].address(), Duration::from_secs(600))?;
        let all = REPEATED.iter().map(|it| (it, REPETITIONS)).chain(ONCE.iter().map(|it| (it, 1)));
        for (line, repetitions) in all.filter(|(line, times)| *times == 1 || line.contains(only)) {
            let words = words_of(line, data);
            let mut time = |_| {
                let begun = Instant::now();
                match node.call(&words)? {
                    Value::Error(e) => Err(io::Error::other(format!("{line}: {e}"))),
                    _ => Ok(begun.elapsed().as_secs_f64() * 1e6),
                }
            };
            let value = median(&(0..repetitions).map(&mut time).collect::<io::Result<Vec<_>>>()?);
            let name = format!("{line}, {keys} keys");
            figures.extend(line.contains(only).then_some(Figure {
                name,
                unit: Unit::Micros,
                of_client: false,
                value,
            }));
        }
    }
    Ok(figures)
}

fn words_of(line: &str, data: DataSet) -> Vec<String> {
    let word = |(at, word): (usize, &str)| match LARGE.iter().find(|(name, _)| *name == word) {
        // SET is also a command, and STREAM a subcommand of XINFO.
        Some((_, number)) if at > usize::from(line.starts_with("XINFO")) => data.entry(*number).key,
        _ => word.replace("TAG", CROWDED_TAG),
    };
    line.split(' ').enumerate().map(word).collect()
}
