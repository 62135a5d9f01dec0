//! Measures large values at one node: a hash, a sorted set, and strings of megabytes.

use std::io;

use super::{Clock, Figure, Plan, Unit};
use crate::admin::resp::{Connection, Value};
use crate::lab::cluster::Node;
use crate::lab::random::Random;

/// Number of connections that send at the same time.
const CONNECTIONS: usize = 4;
/// Number of members that each connection adds before it reads the replies.
const PIPELINE: u64 = 64;
/// The hash has this many fields for each key of the plan.
const FIELDS_FOR_KEY: u64 = 3;
/// The value of each field. Fields and members have 16 bytes.
const FIELD_VALUE: [u8; 40] = [b'v'; 40];
/// The lengths of the strings, in MiB. A socket can take the first one at once, but not the second.
const MEBIBYTES: [u64; 2] = [1, 8];
/// Number of keys that hold such strings.
const STRINGS: u64 = 8;
/// One MiB is sent for this many requests of the plan.
const REQUESTS_FOR_MEBIBYTE: u64 = 1000;

/// Appends the figures. The node must not have freed much memory before, which the collections would use.
pub(super) fn measure(node: &Node, plan: &Plan, figures: &mut Vec<Figure>) -> io::Result<()> {
    let connections = (0..CONNECTIONS).map(|_| node.connect()).collect::<io::Result<_>>()?;
    let mut load = Load { node, connections, figures };
    let member = |n: u64| format!("member:{n:09}");
    load.collection("HSET, large hash", "a hash field", FIELDS_FOR_KEY * plan.keys, |to, n| {
        to.push(&[&b"HSET"[..], b"hash", member(n).as_bytes(), &FIELD_VALUE]);
    })?;
    let mut random = Random::new(1);
    load.collection("ZADD, large set", "a sorted set member", plan.keys, |to, n| {
        to.push(&["ZADD", "zset", &random.below(1 << 30).to_string(), &member(n)]);
    })?;
    MEBIBYTES
        .into_iter()
        .try_for_each(|size| load.strings(size, plan.requests.div_ceil(size * REQUESTS_FOR_MEBIBYTE)))
}

struct Load<'a> {
    node: &'a Node,
    connections: Vec<Connection>,
    figures: &'a mut Vec<Figure>,
}

impl Load<'_> {
    /// Measures the time and the memory for each of `count` new members.
    fn collection(
        &mut self,
        name: &str,
        member: &str,
        count: u64,
        add: impl FnMut(&mut Connection, u64),
    ) -> io::Result<()> {
        let before = self.node.resident_bytes()?;
        let sent = self.timed(name, count, PIPELINE, &Value::Int(1), add)?;
        let value = self.node.resident_bytes()?.saturating_sub(before) as f64 / sent as f64;
        self.figures.push(Figure {
            name: format!("memory of {member}"),
            unit: Unit::Bytes,
            of_client: false,
            value,
        });
        Ok(())
    }

    /// Measures SET and GET of keys that exist already.
    fn strings(&mut self, mebibytes: u64, count: u64) -> io::Result<()> {
        let (value, ok) = (vec![b'v'; (mebibytes << 20) as usize], Value::Status("OK".into()));
        let key = |n: u64| format!("string:{}", n % STRINGS);
        let set = |to: &mut Connection, n| to.push(&[&b"SET"[..], key(n).as_bytes(), &value]);
        self.send(STRINGS.min(count), 1, &ok, set)?;
        self.timed(&format!("SET, {mebibytes} MiB"), count, 1, &ok, set)?;
        let get = |to: &mut Connection, n| to.push(&["GET", &key(n)]);
        self.timed(&format!("GET, {mebibytes} MiB"), count, 1, &Value::Bulk(value), get).map(drop)
    }

    /// Does [`Self::send`], and appends its figures.
    fn timed(
        &mut self,
        name: &str,
        count: u64,
        pipeline: u64,
        expected: &Value,
        push: impl FnMut(&mut Connection, u64),
    ) -> io::Result<u64> {
        let clock = Clock::start(std::slice::from_ref(self.node))?;
        let sent = self.send(count, pipeline, expected, push)?;
        clock.stop()?.tell(name, Unit::Requests, sent, self.figures);
        Ok(sent)
    }

    /// Sends at least `count` requests, and checks the replies. Returns the number of requests.
    fn send(
        &mut self,
        count: u64,
        pipeline: u64,
        expected: &Value,
        mut push: impl FnMut(&mut Connection, u64),
    ) -> io::Result<u64> {
        let mut sent = 0;
        while sent < count {
            for connection in &mut self.connections {
                (sent..sent + pipeline).for_each(|n| push(connection, n));
                connection.flush()?;
                sent += pipeline;
            }
            for connection in &mut self.connections {
                for _ in 0..pipeline {
                    let answer = connection.read()?;
                    if answer != *expected {
                        return Err(io::Error::other(format!(
                            "the server answered {:.200}",
                            format!("{answer:?}")
                        )));
                    }
                }
            }
        }
        Ok(sent)
    }
}
