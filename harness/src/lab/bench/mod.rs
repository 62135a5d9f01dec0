//! Compares servers: each gets the same requests, memory measurements and moves of keys, in rounds
//! that take turns.
//!
//! Rates depend on what else the machine does, but the processor time of a request hardly does. So
//! processor time is measured as well, for the servers and for the client separately.

pub mod atomic;
mod chart;
mod etcd;
mod job;
mod large;
pub mod life;
pub mod linearizable;
mod moves;
mod relay;
mod requests;
pub mod reshard;
mod sweep;
mod tls;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;

pub(crate) use self::moves::tags;
use crate::lab::cluster::{Cluster, Node, Program, processor_time};
use crate::lab::tools;

pub use chart::{chart, number};
pub use sweep::{Sweep, sweep};
pub use tls::compare_with_tls;

/// What is measured, and how long.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// The number of rounds. Each server is measured once in each round.
    pub rounds: u32,
    /// Requests in each measurement of SET and GET. Of long strings, one MiB is sent for each 1,000.
    pub requests: u64,
    /// Keys in the data set of those requests, and members of the large sorted set. The large hash has
    /// three times as many fields.
    pub keys: u64,
    /// Slots that move from one node to another.
    pub slots: u16,
    /// Keys in each of these slots.
    pub keys_in_slot: u32,
}

/// A server that is measured.
#[derive(Clone, Debug, Serialize)]
pub struct Contestant {
    /// Its name in the report.
    pub name: String,
    /// The version that it reports.
    pub version: String,
    #[serde(skip)]
    program: Program,
}

impl Contestant {
    /// Returns the server that is built into this tool. `tool` is the path of the tool.
    ///
    /// # Errors
    /// When it cannot be run.
    pub fn slotproof(tool: &Path) -> io::Result<Self> {
        let program = Program::Slotproof(tool.into(), vec!["node".into()]);
        Ok(Self { name: "slotproof".into(), version: version(tool)?, program })
    }

    /// Returns a program that takes the options of redis-server.
    ///
    /// # Errors
    /// When it cannot be run.
    pub fn compatible(path: &str) -> io::Result<Self> {
        let path = PathBuf::from(path);
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Ok(Self { name, version: version(&path)?, program: Program::Compatible(path) })
    }
}

fn version(program: &Path) -> io::Result<String> {
    let said =
        tools::run(&program.to_string_lossy(), &["--version"], "", Duration::from_secs(20))?.success()?;
    // Redis says "Redis server v=7.0.15 sha=...", this tool "slotproof 0.1.0 (...)".
    let mut words = said.stdout.split_whitespace().map(|word| word.strip_prefix("v=").unwrap_or(word));
    let number = words.find(|word| word.starts_with(|c: char| c.is_ascii_digit()));
    Ok(number.unwrap_or("unknown version").into())
}

/// One figure of one round.
#[derive(Clone, Debug)]
struct Figure {
    name: String,
    unit: Unit,
    of_client: bool,
    value: f64,
}

/// The unit of a figure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Unit {
    /// Requests a second.
    #[serde(rename = "requests/s")]
    Requests,
    /// Keys a second.
    #[serde(rename = "keys/s")]
    Keys,
    /// Microseconds of processor time for each request or key.
    #[serde(rename = "us")]
    Micros,
    /// Bytes of memory for each key, field or member.
    #[serde(rename = "bytes")]
    Bytes,
}

impl Unit {
    /// Returns its name in tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Requests => "requests/s",
            Self::Keys => "keys/s",
            Self::Micros => "µs",
            Self::Bytes => "bytes",
        }
    }

    /// Whether a greater figure is the better one.
    pub(crate) fn more_is_better(self) -> bool {
        matches!(self, Self::Requests | Self::Keys)
    }
}

/// A measurement of all contestants.
#[derive(Clone, Debug, Serialize)]
pub struct Row {
    /// What was measured.
    pub name: String,
    /// The unit of all figures.
    pub unit: Unit,
    /// Whether it measures the client, and so says nothing about the servers.
    pub of_client: bool,
    /// The median of each contestant.
    pub medians: Vec<f64>,
    /// The figures of each contestant, round by round.
    pub rounds: Vec<Vec<f64>>,
}

impl Row {
    /// Returns how many times as good the first contestant is as the contestant at position `over`.
    pub fn advantage(&self, over: usize) -> f64 {
        let (first, other) = (self.medians[0], self.medians[over]);
        if self.unit.more_is_better() { first / other } else { other / first }
    }

    /// Returns the cost of the first contestant as a share of that of the worst other one, or 1 if
    /// there is no other.
    pub fn share(&self) -> f64 {
        (1..self.medians.len()).map(|other| self.advantage(other)).reduce(f64::max).map_or(1.0, f64::recip)
    }
}

/// The result of a comparison.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// The contestants. The others are compared with the first one.
    pub contestants: Vec<Contestant>,
    /// All measurements.
    pub rows: Vec<Row>,
}

/// Measures all contestants in turn. `told` receives a line before each measurement.
///
/// # Errors
/// When a server does not start, or gives an unexpected answer.
pub fn compare(contestants: Vec<Contestant>, plan: &Plan, told: impl FnMut(&str)) -> io::Result<Report> {
    in_rounds(contestants, plan, told, measure)
}

fn in_rounds(
    contestants: Vec<Contestant>,
    plan: &Plan,
    mut told: impl FnMut(&str),
    measure: impl Fn(&Program, &Plan) -> io::Result<Vec<Figure>>,
) -> io::Result<Report> {
    let mut rows: Vec<Row> = Vec::new();
    for round in 1..=plan.rounds {
        for (at, contestant) in contestants.iter().enumerate() {
            told(&format!("round {round} of {}: {}", plan.rounds, contestant.name));
            let figures = measure(&contestant.program, plan)
                .map_err(|e| io::Error::new(e.kind(), format!("{}: {e}", contestant.name)))?;
            for (i, Figure { name, unit, of_client, value }) in figures.into_iter().enumerate() {
                if i == rows.len() {
                    let rounds = vec![Vec::new(); contestants.len()];
                    rows.push(Row { name, unit, of_client, medians: Vec::new(), rounds });
                }
                rows[i].rounds[at].push(value);
            }
        }
    }
    for row in &mut rows {
        row.medians = row.rounds.iter().map(|figures| median(figures)).collect();
    }
    Ok(Report { contestants, rows })
}

fn median(figures: &[f64]) -> f64 {
    let mut sorted = figures.to_vec();
    sorted.sort_unstable_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    if sorted.len() % 2 == 1 { sorted[middle] } else { f64::midpoint(sorted[middle - 1], sorted[middle]) }
}

/// Measures one contestant once. Returns its figures always in the same order. The servers are
/// started for this, and end afterwards.
fn measure(program: &Program, plan: &Plan) -> io::Result<Vec<Figure>> {
    let mut figures = Vec::new();
    let alone = Cluster::start(1, program, &[], false)?;
    alone.form(1)?;
    let node = &alone.nodes[0];
    requests::measure(node, (&node.address(), None), plan, &mut figures)?;
    // These rows come last, so that the others keep their positions in the report.
    let mut of_large = Vec::new();
    large::measure(node, plan, &mut of_large)?;
    drop(alone);
    let pair = Cluster::start(2, program, &[], false)?;
    pair.form(2)?;
    moves::measure(&pair, plan, &mut figures)?;
    figures.extend(of_large);
    Ok(figures)
}

/// Measures the time and the processor time since its start, for some servers and for this process,
/// which is the client.
struct Clock<'a> {
    nodes: &'a [Node],
    servers: Duration,
    client: Duration,
    begun: std::time::Instant,
}

/// The times that a [`Clock`] has measured.
struct Spent {
    servers: Duration,
    client: Duration,
    time: Duration,
}

impl<'a> Clock<'a> {
    fn start(nodes: &'a [Node]) -> io::Result<Self> {
        let (servers, client) = (Self::servers(nodes)?, processor_time("self")?);
        Ok(Self { nodes, servers, client, begun: std::time::Instant::now() })
    }

    fn stop(&self) -> io::Result<Spent> {
        let time = self.begun.elapsed();
        let client = processor_time("self")?.saturating_sub(self.client);
        Ok(Spent { servers: Self::servers(self.nodes)?.saturating_sub(self.servers), client, time })
    }

    fn servers(nodes: &[Node]) -> io::Result<Duration> {
        nodes.iter().map(Node::processor_time).sum()
    }
}

impl Spent {
    /// Appends two kinds of figures for `count` requests or keys: their rate, and the processor
    /// time for each of them.
    fn tell(&self, name: &str, rate: Unit, count: u64, figures: &mut Vec<Figure>) {
        let count = count as f64;
        let value = count / self.time.as_secs_f64();
        figures.push(Figure { name: name.into(), unit: rate, of_client: false, value });
        for (who, of_client, spent) in [("server", false, self.servers), ("client", true, self.client)] {
            let (name, value) = (format!("{name}: processor time, {who}"), spent.as_secs_f64() * 1e6 / count);
            figures.push(Figure { name, unit: Unit::Micros, of_client, value });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn medians_and_advantages() {
        assert_eq!(median(&[3.0, 1.0, 2.0]), 2.0);
        assert_eq!(median(&[4.0, 1.0, 2.0, 3.0]), 2.5);
        let row = |unit| Row {
            name: String::new(),
            unit,
            of_client: false,
            medians: vec![1.0, 2.0],
            rounds: vec![],
        };
        assert_eq!(row(Unit::Requests).advantage(1), 0.5);
        assert_eq!(row(Unit::Micros).advantage(1), 2.0);
    }
}
