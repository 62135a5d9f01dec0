//! Measures SET and GET at one node, and the memory that a key takes.

use std::io;

use super::{Clock, Figure, Plan, Unit};
use crate::admin::client::{Access, Tls};
use crate::admin::resp::{Connection, Value};
use crate::lab::cluster::Node;
use crate::lab::random::Random;

/// Number of connections that send at the same time.
const CONNECTIONS: usize = 50;
/// Numbers of requests that each connection sends before it reads the replies.
const PIPELINES: [usize; 3] = [1, 16, 64];
/// Bytes of a key and of a value.
const LENGTH: usize = 16;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Command {
    Set,
    Get,
}

/// Measures the memory of a key, then SET and GET with each pipeline. The clients connect to `address`.
pub(super) fn measure(
    node: &Node,
    (address, tls): (&str, Option<&Tls>),
    plan: &Plan,
    figures: &mut Vec<Figure>,
) -> io::Result<()> {
    let access = Access { tls: tls.cloned(), ..Access::default() };
    let connect = |_| access.connect(address);
    let mut connections = (0..CONNECTIONS).map(connect).collect::<io::Result<Vec<_>>>()?;
    let before = node.resident_bytes()?;
    let mut next = 0;
    send(&mut connections, Command::Set, 64, plan.keys, || {
        next += 1;
        next % plan.keys
    })?;
    let growth = node.resident_bytes()?.saturating_sub(before);
    let value = growth as f64 / plan.keys as f64;
    figures.push(Figure { name: "memory of a key".into(), unit: Unit::Bytes, of_client: false, value });

    let mut random = Random::new(1);
    for (command, name) in [(Command::Set, "SET"), (Command::Get, "GET")] {
        for pipeline in PIPELINES {
            // Fewer requests are enough here: without a pipeline a request takes about ten times as
            // long.
            let requests = if pipeline == 1 { plan.requests.div_ceil(5) } else { plan.requests };
            let clock = Clock::start(std::slice::from_ref(node))?;
            let sent = send(&mut connections, command, pipeline, requests, || random.below(plan.keys))?;
            clock.stop()?.tell(&format!("{name}, pipeline {pipeline}"), Unit::Requests, sent, figures);
        }
    }
    Ok(())
}

/// Sends at least `requests` requests, and checks the replies. Returns the number of requests.
fn send(
    connections: &mut [Connection],
    command: Command,
    pipeline: usize,
    requests: u64,
    mut key: impl FnMut() -> u64,
) -> io::Result<u64> {
    let mut sent = 0;
    while sent < requests {
        for connection in &mut *connections {
            for _ in 0..pipeline {
                let name = format!("key:{:012}", key());
                match command {
                    Command::Set => connection.push(&["SET", &name, &name]),
                    Command::Get => connection.push(&["GET", &name]),
                }
            }
            connection.flush()?;
        }
        for connection in &mut *connections {
            for _ in 0..pipeline {
                let answer = connection.read()?;
                let good = match &answer {
                    Value::Status(text) => command == Command::Set && text == "OK",
                    Value::Bulk(value) => command == Command::Get && value.len() == LENGTH,
                    _ => false,
                };
                if !good {
                    return Err(io::Error::other(format!("the server answered {answer:?}")));
                }
            }
        }
        sent += (connections.len() * pipeline) as u64;
    }
    Ok(sent)
}
