//! Measures the processor time of SET at a master and at its replica.

use std::io;

use super::mixed;
use crate::admin::resp::{Connection, Value, info_field};
use crate::lab::bench::{Figure, Plan, Unit};
use crate::lab::cluster::{Cluster, Program};

/// The length of the values in KiB, the pipeline, and for how many of [`Plan::requests`] one is sent.
const LOADS: [(u64, u64, u64); 7] =
    [(1, 1, 40), (1, 16, 8), (4, 16, 20), (16, 1, 100), (64, 1, 250), (256, 1, 800), (1024, 1, 3000)];
const CONNECTIONS: usize = 8;
/// The size of all values of one load, in KiB.
const DATA: u64 = 32 * 1024;

pub(super) fn measure(program: &Program, plan: &Plan, only: &str) -> io::Result<Vec<Figure>> {
    let cluster = Cluster::start(2, program, &["--repl-diskless-sync-delay", "0"], false)?;
    cluster.form(1)?;
    let (master, replica) = (&cluster.nodes[0], &cluster.nodes[1]);
    replica.ask(&format!("CLUSTER REPLICATE {}", master.id()?))?;
    cluster.wait("the replica has its link", |_| {
        let info = replica.ask("INFO replication")?.text().unwrap_or_default();
        Ok(info_field(&info, "master_link_status") == Some("up"))
    })?;
    let mut clients = (0..CONNECTIONS).map(|_| master.connect()).collect::<io::Result<Vec<_>>>()?;
    let mut figures = Vec::new();
    for (kibibytes, pipeline, divisor) in LOADS {
        let name = format!("SET, {kibibytes} KiB, pipeline {pipeline}");
        if !name.contains(only) {
            continue;
        }
        let count = plan.requests.div_ceil(divisor);
        let load = Load {
            value: vec![b'v'; kibibytes as usize * 1024],
            pipeline,
            keys: (DATA / kibibytes).min(count.div_ceil(4)),
        };
        master.ask("FLUSHALL SYNC")?;
        load.send(&mut clients, 2 * load.keys)?;
        let before =
            [("master", master, master.processor_time()?), ("replica", replica, replica.processor_time()?)];
        let sent = load.send(&mut clients, count)?;
        for (role, node, before) in before {
            let value = node.processor_time()?.saturating_sub(before).as_secs_f64() * 1e6 / sent as f64;
            figures.push(Figure {
                name: format!("{name}: {role}"),
                unit: Unit::Micros,
                of_client: false,
                value,
            });
        }
    }
    Ok(figures)
}

struct Load {
    value: Vec<u8>,
    pipeline: u64,
    keys: u64,
}

impl Load {
    /// Sends at least `count` requests, and waits until the replica has them. Returns their number.
    fn send(&self, clients: &mut [Connection], count: u64) -> io::Result<u64> {
        let mut sent = 0;
        while sent < count {
            for client in &mut *clients {
                for n in sent..sent + self.pipeline {
                    client.push(&[
                        &b"SET"[..],
                        format!("key:{:012}", mixed(n, self.keys)).as_bytes(),
                        &self.value,
                    ]);
                }
                client.flush()?;
                sent += self.pipeline;
            }
            for client in &mut *clients {
                (0..self.pipeline).try_for_each(|_| client.read()?.ok().map(drop))?;
            }
        }
        clients[0].ask(&["SET", "last", "1"])?;
        match clients[0].ask(&["WAIT", "1", "0"])? {
            Value::Int(1) => Ok(sent),
            other => Err(io::Error::other(format!("WAIT answered {other:?}"))),
        }
    }
}
