//! Holds the messages of jobs at a chosen step, so that a fault can begin there. Without this, the
//! freeze and the decision are over within milliseconds.
//!
//! Each node announces a gate for its bus, and a proxy for the port of its clients. So the streams of
//! jobs and of replication pass a proxy too. The clients of the load connect to the nodes themselves.

use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use slotproof_model::migration::Call;

use super::calls::{Calls, call_of};
use crate::lab::cluster::{Cluster, Node, wait_for};
use crate::lab::gate::{Gate, Inspector, Route, gates_before};
use crate::lab::proxy::{Pair, Proxy, Unit};
use crate::lab::random::Random;

/// How long a round waits for a job to reach the step.
const REACH_LIMIT: Duration = Duration::from_secs(10);
/// The longest time for which messages are held.
const HOLD_LIMIT: Duration = Duration::from_millis(300);
/// The longest time for which they are still held after the fault has been injected, in milliseconds.
const LINGER_MS: u64 = 50;

/// The part of a hand-over in which a fault began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Phase {
    /// The source serves the slots, and sends their keys.
    Copy,
    /// The source tells its replicas the terms.
    Announcement,
    /// The source holds the clients of the slots, and the target's shard stores the last writes.
    Freeze,
    /// The voters decide.
    Decision,
    /// The nodes learn the outcome.
    Release,
    /// No job has reached the chosen step in time.
    Outside,
}

/// A message of a job that is under way, in the order of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    LargeValue,
    SnapshotEnd,
    Copied,
    PauseRequest,
    TermsOfSource,
    Frozen,
    TermsOfTarget,
    Proposal,
    Vote,
    Outcome,
    Settled,
}

const STEPS: [(Step, Phase); 11] = [
    (Step::LargeValue, Phase::Copy),
    (Step::SnapshotEnd, Phase::Copy),
    (Step::Copied, Phase::Copy),
    (Step::PauseRequest, Phase::Copy),
    (Step::TermsOfSource, Phase::Announcement),
    (Step::Frozen, Phase::Freeze),
    (Step::TermsOfTarget, Phase::Freeze),
    (Step::Proposal, Phase::Decision),
    (Step::Vote, Phase::Decision),
    (Step::Outcome, Phase::Release),
    (Step::Settled, Phase::Release),
];

/// What all proxies of a cluster share.
#[derive(Debug, Default)]
pub(crate) struct Trap {
    state: Mutex<State>,
    changed: Condvar,
    calls: Mutex<Calls>,
}

#[derive(Debug, Default)]
struct State {
    /// The step at which the trap springs, and how many such messages pass before.
    awaited: Option<(Step, u64)>,
    phase: Option<Phase>,
    /// Whether the connection of that message is cut after the hold.
    cuts: bool,
    linger: Duration,
    held_until: Option<Instant>,
    has_frozen: bool,
}

impl Trap {
    /// Chooses the step of one of the next `jobs` jobs at which the trap springs.
    pub(super) fn set(&self, random: &mut Random, jobs: u64, has_replicas: bool) -> Step {
        let mut steps = STEPS.to_vec();
        steps.retain(|(step, _)| {
            has_replicas || !matches!(step, Step::Copied | Step::TermsOfSource | Step::TermsOfTarget)
        });
        let (step, phase) = steps[random.below(steps.len() as u64) as usize];
        // Several voters get each of these calls. Two votes, with that of the target, are a majority.
        let each = match step {
            Step::Proposal | Step::Vote => 2,
            Step::Outcome if has_replicas => 3,
            Step::LargeValue => 3,
            _ => 1,
        };
        *self.state() = State {
            awaited: Some((step, random.below(if step == Step::TermsOfSource { 1 } else { jobs * each }))),
            phase: Some(phase),
            cuts: random.below(5) == 0,
            linger: Duration::from_millis(random.below(LINGER_MS)),
            ..State::default()
        };
        step
    }

    /// Waits until a job has reached the step, and returns its phase.
    pub(super) fn wait_until_sprung(&self) -> Phase {
        let waited = self.changed.wait_timeout_while(self.state(), REACH_LIMIT, |it| it.awaited.is_some());
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let is_sprung = state.awaited.take().is_none();
        state.phase.filter(|_| is_sprung).unwrap_or(Phase::Outside)
    }

    /// Lets the messages go on soon, because the fault has been injected.
    pub(crate) fn release(&self) {
        let mut state = self.state();
        state.held_until = state.held_until.min(Some(Instant::now() + state.linger));
        self.changed.notify_all();
    }

    /// Waits as long as this message is held. An error cuts its connection.
    fn pass(&self, step: Step) -> io::Result<()> {
        let mut state = self.state();
        state.has_frozen |= step == Step::Frozen;
        let step = if step == Step::TermsOfSource && state.has_frozen { Step::TermsOfTarget } else { step };
        if step >= Step::Proposal && !state.has_frozen {
            // This is about an earlier job, or about one that has failed.
            return Ok(());
        }
        let mut cuts = false;
        if let Some((_, earlier)) = state.awaited.filter(|(awaited, _)| *awaited == step) {
            state.awaited = earlier.checked_sub(1).map(|earlier| (step, earlier));
            if state.awaited.is_none() {
                (state.held_until, cuts) = (Some(Instant::now() + HOLD_LIMIT), state.cuts);
                self.changed.notify_all();
            }
        }
        while let Some(left) = state.held_until.and_then(|until| until.checked_duration_since(Instant::now()))
        {
            (state, _) = self.changed.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner);
        }
        if cuts { Err(io::ErrorKind::ConnectionAborted.into()) } else { Ok(()) }
    }

    /// Returns the calls that pass the gates.
    pub(super) fn calls(&self) -> MutexGuard<'_, Calls> {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inspector for Trap {
    fn hold(&self, frame: &[u8]) -> io::Result<()> {
        step_of_frame(frame).map_or(Ok(()), |step| self.pass(step))
    }

    fn deliver(&self, route: Route, frame: &[u8]) -> Vec<u8> {
        let is_call = call_of(frame).is_some();
        self.calls().deliver(route, frame, is_call, Instant::now())
    }
}

/// Returns the steps that these bytes of a stream contain. A word that is split over two reads passes.
fn steps_of_stream(bytes: &[u8]) -> impl Iterator<Item = Step> + use<> {
    const WORDS: [(&str, Step); 10] = [
        ("HMSET", Step::LargeValue),
        ("SADD", Step::LargeValue),
        ("ZADD", Step::LargeValue),
        ("SNAPSHOT-EOF", Step::SnapshotEnd),
        ("COPIED", Step::Copied),
        ("REQUEST-PAUSE", Step::PauseRequest),
        ("FROZEN", Step::Frozen),
        ("TERMS", Step::TermsOfSource),
        ("DECIDED", Step::Outcome),
        ("SETTLED", Step::Settled),
    ];
    // Only the beginnings of lines are searched, because long values are most of the bytes.
    let text = String::from_utf8_lossy(bytes);
    let text: String = text.split_inclusive('\n').map(|line| line.get(..64).unwrap_or(line)).collect();
    WORDS.into_iter().filter(move |(word, _)| text.contains(word)).map(|(_, step)| step)
}

/// Returns the step of a call on the bus.
fn step_of_frame(frame: &[u8]) -> Option<Step> {
    match call_of(frame)? {
        Call::Accept { .. } => Some(Step::Proposal),
        Call::Accepted { .. } => Some(Step::Vote),
        Call::Decided { .. } => Some(Step::Outcome),
        Call::Settled(_) => Some(Step::Settled),
        _ => None,
    }
}

/// The proxies in front of the nodes of a cluster.
#[derive(Debug)]
pub(crate) struct Proxies {
    pub(crate) trap: Arc<Trap>,
    pub(super) gates: Vec<Gate>,
    of_clients: Vec<Proxy>,
}

impl Proxies {
    /// Puts proxies in front of both ports of each node, and waits until all peers know them.
    pub(super) fn before(cluster: &mut Cluster) -> io::Result<Self> {
        let (trap, gates, mut of_clients) = (Arc::new(Trap::default()), gates_before(cluster)?, Vec::new());
        for (node, gate) in cluster.nodes.iter_mut().zip(&gates) {
            gate.inspect(trap.clone());
            let proxy = before_clients(node.port, Arc::clone(&trap))?;
            node.set("cluster-announce-port", &proxy.port().to_string())?;
            of_clients.push(proxy);
        }
        let knows_all = |node: &Node| {
            let text = node.ask("CLUSTER NODES")?.text().unwrap_or_default();
            Ok(of_clients.iter().all(|proxy| text.contains(&format!(":{}@", proxy.port()))))
        };
        cluster.wait("all nodes are reached through their proxies", |c| c.all(knows_all))?;
        Ok(Self { trap, gates, of_clients })
    }

    /// Lets both proxies of a node refuse connections, or accept them again. A master that starts waits
    /// for each replica whose ports accept, so only then it joins with its own files.
    pub(crate) fn set_down(&self, node: usize, is_down: bool) -> io::Result<()> {
        // A child process that is being started may hold the closed socket for a moment.
        let set =
            |proxy: &Proxy| wait_for("a proxy listens again", || proxy.set_refusing(is_down).map(|()| true));
        set(&self.gates[node].proxy).and_then(|()| set(&self.of_clients[node]))
    }

    /// Returns the address that each node announces to clients.
    pub(super) fn addresses(&self) -> Vec<String> {
        self.of_clients.iter().map(|proxy| format!("127.0.0.1:{}", proxy.port())).collect()
    }
}

fn before_clients(port: u16, trap: Arc<Trap>) -> io::Result<Proxy> {
    Ok(Proxy::listen()?.serve(move |near| {
        let Ok(pair) = Pair::new(near, port) else { return };
        let trap = Arc::clone(&trap);
        pair.forward(Unit::Bytes, move |part| {
            steps_of_stream(part.bytes).try_for_each(|step| trap.pass(step))?;
            part.pass()
        });
    }))
}
