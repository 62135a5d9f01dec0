//! Measures by how much a server's resident memory has grown, some time after most of its data has gone.
//!
//! Each row has its own processes. All rows run at once, so that they share the wait.

use std::io;
use std::time::Duration;

use slotproof_model::SLOTS;

use super::{alone, send};
use crate::lab::bench::job::Job;
use crate::lab::bench::{Figure, Plan, Unit};
use crate::lab::cluster::{Cluster, Program};

/// How long a server has to return its memory. jemalloc takes 10 s.
const WAIT: Duration = Duration::from_secs(15);
/// The bytes of data for each of [`Plan::keys`].
const BYTES_FOR_KEY: u64 = 50;
/// One of this many keys or slots stays.
const KEPT: u16 = 12;
const CONNECTIONS: usize = 400;

#[derive(Clone, Copy)]
struct Shape {
    name: &'static str,
    /// 0 for a string.
    fields: usize,
    len: usize,
}

const SHAPES: [Shape; 3] = [
    Shape { name: "strings of 100 bytes", fields: 0, len: 100 },
    Shape { name: "strings of 2000 bytes", fields: 0, len: 2000 },
    Shape { name: "hashes of 20 x 30 bytes", fields: 20, len: 30 },
];

#[derive(Clone, Copy, PartialEq)]
enum Loss {
    Flush,
    Deletions,
    Move,
}

const LOSSES: [(&str, Loss); 3] = [
    ("FLUSHALL", Loss::Flush),
    ("92 % of the keys deleted", Loss::Deletions),
    ("92 % of the slots moved", Loss::Move),
];

pub(super) fn measure(program: &Program, plan: &Plan, only: &str) -> io::Result<Vec<Figure>> {
    std::thread::scope(|scope| {
        let mut rows = Vec::new();
        for shape in SHAPES {
            for (text, loss) in LOSSES {
                let name = format!("{}: {text}", shape.name);
                if name.contains(only) {
                    rows.push((name, scope.spawn(move || after_loss(program, plan, shape, loss))));
                }
            }
        }
        let name = format!("{CONNECTIONS} idle connections that have read 50 kB");
        if name.contains(only) {
            rows.push((name, scope.spawn(|| with_idle_connections(program))));
        }
        let figures = rows.into_iter().map(|(name, thread)| {
            let growth = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
            Ok(Figure { name, unit: Unit::Bytes, of_client: false, value: growth as f64 })
        });
        figures.collect()
    })
}

fn after_loss(program: &Program, plan: &Plan, shape: Shape, loss: Loss) -> io::Result<u64> {
    // The other masters have one slot each.
    let ends = [2, 1, 0].map(|later| usize::from(SLOTS) - later);
    let ends = if loss == Loss::Move { &ends[..] } else { &ends[2..] };
    let cluster = Cluster::start(ends.len(), program, &["--cluster-node-timeout", "60000"], false)?;
    cluster.form_up_to(ends)?;
    let node = &cluster.nodes[0];
    let (mut to, empty) = (node.connect()?, node.resident_bytes()?);
    let count = (plan.keys * BYTES_FOR_KEY).div_ceil((shape.fields.max(1) * shape.len + 50) as u64);
    let is_own = |key: &String| slotproof_model::key_slot(key.as_bytes()).index() < ends[0];
    let keys: Vec<String> = (0..count).map(|n| format!("key:{n:012}")).filter(is_own).collect();
    let (value, fields) = ("v".repeat(shape.len), Vec::from_iter((0..shape.fields).map(|n| n.to_string())));
    let mut words = if fields.is_empty() { vec!["SET", "", &value] } else { vec!["HSET", ""] };
    words.extend(fields.iter().flat_map(|field| [field.as_str(), &value]));
    send(&mut to, keys.len() as u64, |to, n| {
        words[1] = &keys[n as usize];
        to.push(&words);
    })?;
    match loss {
        Loss::Flush => drop(to.ask(&["FLUSHALL"])?),
        Loss::Deletions => {
            let doomed = Vec::from_iter(keys.chunks(KEPT.into()).flat_map(|group| &group[1..]));
            send(&mut to, doomed.len() as u64, |to, n| to.push(&["DEL", doomed[n as usize]]))?;
        }
        Loss::Move => move_slots(&cluster)?,
    }
    std::thread::sleep(WAIT);
    Ok(node.resident_bytes()?.saturating_sub(empty))
}

/// Moves most slots of the first node to the second one, with the server's atomic migration.
fn move_slots(cluster: &Cluster) -> io::Result<()> {
    let (source, target) = (&cluster.nodes[0], &cluster.nodes[1]);
    let before = source.owners()?;
    let explained = |e| io::Error::other(format!("{e}: choose other rows with --only"));
    Job::new(source, target).map_err(explained)?.start(SLOTS - SLOTS / KEPT + 1)?;
    cluster.wait("the slots have moved", |_| Ok(source.owners()? != before))
}

fn with_idle_connections(program: &Program) -> io::Result<u64> {
    let cluster = alone(program, &[])?;
    let node = &cluster.nodes[0];
    node.ask("SETRANGE page 49999 v")?;
    let (before, mut pool) = (node.resident_bytes()?, Vec::new());
    for _ in 0..CONNECTIONS {
        let mut client = node.connect()?;
        client.ask(&["GET", "page"])?;
        pool.push(client);
    }
    std::thread::sleep(WAIT);
    Ok(node.resident_bytes()?.saturating_sub(before))
}
