//! One round: a move, its fault, the repair, and the check of the keys.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::Options;
use super::keys::{Keys, MOVED_SLOTS, Signals, unchanged};
use super::mover::{End, Mover, Programs, Running, log};
use super::nodes::{self, SOURCE, TARGET, is_replaced, replica_of};
use super::strike::{Fault, Point, Strike};
use crate::admin::resp::Connection;
use crate::lab::client::Client;
use crate::lab::cluster::{Cluster, Node, Program};
use crate::lab::random::Random;
use crate::lab::torture::changes::Harm;
use crate::lab::torture::role;
use crate::lab::torture::rounds::within;

/// How long a mover may take while nothing has failed.
const MOVE_LIMIT: Duration = Duration::from_secs(300);
/// How long a mover or a repair may run after a fault.
const END_LIMIT: Duration = Duration::from_secs(40);
/// The pause between two looks at the progress.
const PAUSE: Duration = Duration::from_millis(1);
/// The options of the attempts to repair. `--cluster fix` asks for the first one after each
/// failover of a dead master, and both movers ask for the second if two copies of a key differ.
const REPAIRS: [&str; 3] = [
    "",
    "--cluster-fix-with-unreachable-masters",
    "--cluster-fix-with-unreachable-masters --cluster-replace",
];

/// What can happen in a round, apart from harm to keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// The target had no key when the mover ended before any crash, or when a stall ended.
    Refused,
    /// The move did not reach the point, or no mover was left to kill. Nothing was struck.
    NotStruck,
    /// The point was within the move, but the mover had ended when it was seen.
    StruckLate,
    /// The mover was killed at its time limit.
    Hung,
    /// A master was replaced while it ran, as happens on an overloaded machine.
    Disturbed,
    RepairFailed,
}

/// The result of a round. It is displayed as one line.
#[derive(Debug)]
pub struct Outcome {
    pub(super) strike: Strike,
    pub(super) mover: (Mover, &'static str),
    /// The progress that was seen directly before the fault.
    pub(super) seen: Option<Point>,
    pub(super) end: Option<End>,
    pub(super) repairs: usize,
    pub(super) events: Vec<Event>,
    /// The number of the client's changes that were acknowledged, and of those confirmed.
    pub(super) changes: [usize; 2],
    pub(super) harms: BTreeMap<Harm, usize>,
    /// Why the round has no result.
    pub(super) error: Option<String>,
}

impl Outcome {
    /// Returns a name that no other round of the run has.
    pub fn name(&self) -> String {
        format!("seed-{}-{}", self.strike.seed, self.mover.1)
    }

    /// Whether no key was harmed, and the fault and the repair went as planned.
    pub fn is_clean(&self) -> bool {
        self.harms.is_empty() && self.events.is_empty() && self.error.is_none()
    }
}

pub(super) fn run(
    cluster: &mut Cluster,
    options: &Options,
    programs: &Programs,
    strike: Strike,
    mover: Mover,
) -> Outcome {
    let outcome = Outcome {
        strike: if mover == Mover::None { Strike { point: Point::Start, ..strike } } else { strike },
        mover: (mover, programs.name(mover)),
        seen: None,
        end: None,
        repairs: 0,
        events: Vec::new(),
        changes: [0; 2],
        harms: BTreeMap::new(),
        error: None,
    };
    let mut round = Round { cluster, options, programs, outcome };
    let error = round.run().err().map(|e| e.to_string());
    Outcome { error, ..round.outcome }
}

struct Round<'a> {
    cluster: &'a mut Cluster,
    options: &'a Options,
    programs: &'a Programs,
    outcome: Outcome,
}

impl Round<'_> {
    fn run(&mut self) -> io::Result<()> {
        let seed = self.outcome.strike.seed;
        nodes::form(self.cluster, &Program::Compatible(self.options.server.clone()), seed)?;
        let addresses: Vec<String> = self.cluster.nodes.iter().map(Node::address).collect();
        self.note(&format!("Source, target, third master, and the two replicas: {}", addresses.join(", ")))?;
        let mut keys = Keys::fill(&mut self.cluster.nodes[SOURCE].connect()?, self.options.keys)?;
        let (client, signals) = (Client::new(&addresses)?.impatient(), Signals::default());
        std::thread::scope(|scope| {
            scope.spawn(|| keys.change(client, Random::new(!seed), &signals));
            let result = self.move_and_strike(&signals).and_then(|()| self.repair());
            signals.is_over.store(true, Ordering::Relaxed);
            result
        })?;
        self.outcome.changes = keys.changes();
        let (harms, lines): (Vec<_>, Vec<_>) = keys.check(&addresses)?.into_iter().unzip();
        harms.into_iter().for_each(|harm| *self.outcome.harms.entry(harm).or_default() += 1);
        self.note(&format!("At the end:{}\n{}", self.cluster.views(), lines.join("\n")))
    }

    fn note(&self, text: &str) -> io::Result<()> {
        log(self.cluster)?.write_all(format!("\n# {text}\n").as_bytes())
    }

    fn start(&self, verb: &str, args: &str) -> io::Result<Running> {
        self.programs.start(self.outcome.mover.0, self.cluster, verb, args)
    }

    fn start_move(&self) -> io::Result<Running> {
        let (from, to) = (self.cluster.nodes[SOURCE].id()?, self.cluster.nodes[TARGET].id()?);
        let more = match self.outcome.mover.0 {
            Mover::Tool => &self.options.tool_args,
            Mover::Cli => &self.options.cli_args,
            Mover::None => return self.start("info", ""),
        };
        let args = format!("--cluster-from {from} --cluster-to {to} --cluster-slots {MOVED_SLOTS} {more}");
        self.start("reshard", &args)
    }

    fn move_and_strike(&mut self, signals: &Signals) -> io::Result<()> {
        let Strike { fault, point, .. } = self.outcome.strike;
        let master = match fault {
            Fault::SourceKilled | Fault::SourceRestarted | Fault::SourceReplicaStalled => SOURCE,
            _ => TARGET,
        };
        // The connections are open before the move, which may take only milliseconds.
        let mut masters = [self.cluster.nodes[SOURCE].connect()?, self.cluster.nodes[TARGET].connect()?];
        let mut replica = replica_of(self.cluster, master).connect()?;
        let mut stall = || replica.ask(&["CLIENT", "PAUSE", "3600000", "WRITE"]);
        if point == Point::Start && fault.stalls() {
            stall()?;
        }
        let mut mover = self.start_move()?;
        self.outcome.seen = self.reach(point, &mut masters, &mut mover)?;
        let is_late = mover.end()?.is_some() && !matches!(point, Point::Start | Point::End(_));
        let strikes = self.outcome.seen.is_some() && !(is_late && fault == Fault::MoverKilled);
        if strikes && fault.stalls() {
            stall()?;
            std::thread::sleep(self.outcome.strike.stall);
        }
        let has_refused =
            (fault.stalls() || mover.end()?.is_some()) && nodes::stored_keys(&mut masters[TARGET])? == 0;
        let was_replaced = fault.stalls() && is_replaced(&mut masters[master]);
        signals.has_crashed.store(true, Ordering::Relaxed);
        match fault {
            _ if !strikes => {}
            Fault::None => {}
            Fault::MoverKilled => mover.process.kill()?,
            _ => self.crash(master)?,
        }
        self.outcome.end = mover.wait(END_LIMIT)?;
        let events = [
            has_refused.then_some(Event::Refused),
            (!strikes).then_some(Event::NotStruck),
            (strikes && is_late).then_some(Event::StruckLate),
            self.outcome.end.is_none().then_some(Event::Hung),
            (was_replaced || masters.iter_mut().any(is_replaced)).then_some(Event::Disturbed),
        ];
        self.outcome.events.extend(events.into_iter().flatten());
        Ok(())
    }

    /// Waits until the move has reached a point, and returns how far it is then. Returns `None` if it
    /// does not get there.
    fn reach(
        &self,
        point: Point,
        [source, target]: &mut [Connection; 2],
        mover: &mut Running,
    ) -> io::Result<Option<Point>> {
        // The client's deletions must neither look like progress, nor keep a move from 100 %.
        let keys = u64::from(unchanged(self.options.keys));
        let percent = |part: u64| (100 * part / keys).min(100);
        let mut until = Instant::now() + MOVE_LIMIT;
        loop {
            let end = mover.end()?;
            let seen = match point {
                Point::Start => Some(point),
                Point::Copied(wanted) => {
                    Some(percent(nodes::stored_keys(target)?)).filter(|n| *n >= wanted).map(Point::Copied)
                }
                Point::Deleted(wanted) => {
                    let deleted = keys.saturating_sub(nodes::stored_keys(source)?);
                    Some(percent(deleted)).filter(|n| *n >= wanted).map(Point::Deleted)
                }
                Point::Claimed(wanted) => {
                    Some(nodes::claimed_slots(target)?).filter(|n| *n >= wanted).map(Point::Claimed)
                }
                Point::End(delay) => {
                    // The status is not enough: valkey-cli 9.1 ends with 0 after a failed move too.
                    let is_done = matches!(mover.wait(MOVE_LIMIT)?, Some(End::Done(_)))
                        && nodes::claimed_slots(target)? == u64::from(MOVED_SLOTS);
                    std::thread::sleep(delay);
                    return Ok(is_done.then_some(point));
                }
            };
            if seen.is_some() || matches!(end, Some(End::InDoubt | End::Failed)) || Instant::now() > until {
                return Ok(seen);
            }
            if end.is_some() {
                // The source of an atomic migration may delete its keys after the mover's end.
                until = until.min(Instant::now() + Duration::from_secs(1));
            }
            std::thread::sleep(PAUSE);
        }
    }

    fn crash(&mut self, master: usize) -> io::Result<()> {
        let Strike { fault, restarts_late, .. } = self.outcome.strike;
        self.cluster.nodes[master].kill();
        self.note(&format!("{} is killed.", self.cluster.nodes[master].address()))?;
        // A replica drops the part of the stream that it has not applied when its link closes. A
        // child process of the dead master may keep that link open.
        let replica = replica_of(self.cluster, master);
        if fault.stalls() {
            replica.ask("CLIENT KILL TYPE master")?;
            replica.ask("CLIENT UNPAUSE")?;
        }
        within(END_LIMIT, || Ok(!role(replica)?.1));
        if fault.restarts() {
            if restarts_late {
                self.settle();
            }
            self.cluster.nodes[master].restart()?;
        }
        Ok(())
    }

    /// Gives the cluster the time for a failover with two elections. Returns whether it has settled.
    fn settle(&self) -> bool {
        let limit = Duration::from_millis(10 * self.options.node_timeout.max(1000));
        within(limit, || nodes::is_settled(self.cluster))
    }

    fn repair(&mut self) -> io::Result<()> {
        self.settle();
        self.note(&format!("Before the repair:{}", self.cluster.views()))?;
        let consent = if self.outcome.mover.0 == Mover::Cli { "" } else { "--accept-misplaced" };
        for args in REPAIRS {
            self.outcome.repairs += 1;
            let end = self.start("fix", &format!("{args} {consent}"))?.wait(END_LIMIT)?;
            if matches!(end, Some(End::Done(_) | End::InDoubt))
                && self.settle()
                && nodes::is_closed(self.cluster)?
            {
                return Ok(());
            }
        }
        self.outcome.events.push(Event::RepairFailed);
        Ok(())
    }
}
