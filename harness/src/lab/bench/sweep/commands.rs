//! Measures the processor time of the most used commands.

use std::io;

use super::{mixed, send};
use crate::admin::resp::Connection;
use crate::lab::bench::{Clock, Figure, Plan, Unit};
use crate::lab::cluster::Node;

/// The requests for each type. The first one writes the data of the others. `k` is a key, `e` an
/// element of 16 bytes, and `n` a number.
const FAMILIES: [&[&str]; 6] = [
    &[
        "SET k n",
        "GET k",
        "SETEX k 9999 e",
        "INCR k",
        "MGET k k k",
        "MSET k e k n",
        "DEL k",
        "EXISTS k",
        "EXPIRE k 9999",
        "TTL k",
    ],
    &["HSET k e n", "HGET k e", "HMGET k e n", "HGETALL k", "HINCRBY k e 1", "HDEL k e"],
    &["LPUSH k e", "RPUSH k n", "LPOP k", "RPOP k", "LRANGE k 0 9"],
    &["SADD k e", "SISMEMBER k e", "SMEMBERS k", "SREM k e"],
    &[
        "ZADD k n e",
        "ZSCORE k e",
        "ZINCRBY k 1.5 e",
        "ZRANGE k 0 9 WITHSCORES",
        "ZRANGEBYSCORE k n inf LIMIT 0 10",
        "ZREM k e",
        "ZPOPMIN k",
    ],
    &["XADD k * field e", "XRANGE k - + COUNT 3"],
];
/// The number of elements in a small collection. A large one has one for each request.
const SMALL: u64 = 20;

pub(super) fn measure(node: &Node, plan: &Plan, only: &str) -> io::Result<Vec<Figure>> {
    let (count, mut to, mut figures) = (plan.requests.div_ceil(10), node.connect()?, Vec::new());
    for family in FAMILIES {
        let shapes: &[_] = match family == FAMILIES[0] {
            true => &[("strings", count)],
            false => &[("small keys", count.div_ceil(SMALL)), ("one large key", 1)],
        };
        for (request, &(shape, keys)) in
            family.iter().flat_map(|it| shapes.iter().map(move |shape| (*it, shape)))
        {
            let command = request.split(' ').next().unwrap_or_default();
            let name = format!("{command}, {shape}");
            if !name.contains(only) {
                continue;
            }
            to.ask(&["FLUSHALL", "SYNC"])?;
            if request != family[0] {
                send(&mut to, count, |to, n| push(to, family[0], n, keys))?;
            }
            let sent = if matches!(command, "HGETALL" | "SMEMBERS") { 3 * keys } else { count };
            let clock = Clock::start(std::slice::from_ref(node))?;
            send(&mut to, sent, |to, n| push(to, request, mixed(n, count), keys))?;
            let value = clock.stop()?.servers.as_secs_f64() * 1e6 / sent as f64;
            figures.push(Figure { name, unit: Unit::Micros, of_client: false, value });
        }
    }
    Ok(figures)
}

fn push(to: &mut Connection, request: &str, n: u64, keys: u64) {
    let words = request.split(' ').map(|word| match word {
        "k" => format!("key:{:012}", n % keys),
        "e" => format!("member:{n:09}"),
        "n" => mixed(n, 1 << 32).to_string(),
        _ => word.to_owned(),
    });
    to.push(&Vec::from_iter(words));
}
