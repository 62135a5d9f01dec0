//! The clients of a round. Each slot has several writers, a reader that stays with its node, and a probe that
//! looks for a node that takes writes. None of them sends WAIT. The writers repeat requests as libraries do.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use slotproof_model::key_slot;

use super::habits::Habit;
use super::history::{Action, Entry};
use super::rig::Rig;
use crate::admin::resp::{Connection, IN_DOUBT, Value};
use crate::lab::client::Answer;
use crate::lab::random::Random;

/// The objects of a slot: a register, two counters that change together, and a queue.
pub(super) const OBJECTS: [&str; 3] = ["register", "counter", "queue"];
const REDIRECTIONS: usize = 4;
const WRITERS: usize = Habit::LIBRARIES.len();
const SWAP: &str = "local old = redis.call('GET', KEYS[1]) redis.call('SET', KEYS[1], ARGV[1]) return old";
const COUNT: &str = "return {redis.call('INCR', KEYS[1]), redis.call('INCR', KEYS[2])}";

/// Returns a hash tag of this slot.
pub fn tag_of(slot: u16) -> String {
    let is_there = |number: &u32| u16::from(key_slot(number.to_string().as_bytes())) == slot;
    format!("{{{}}}", (0..).find(is_there).unwrap_or(0))
}

/// A client that follows MOVED and ASK. It knows the real port behind each announced one.
#[derive(Debug)]
pub struct Client {
    /// The real and the announced port of each node.
    ports: Vec<(u16, u16)>,
    node: usize,
    connection: Option<Connection>,
    patience: Duration,
}

impl Client {
    /// Returns a client that asks this node first.
    pub fn new(rig: &Rig, node: usize, patience: Duration) -> Self {
        let of_node = |(at, node): (usize, &crate::lab::cluster::Node)| (node.port, rig.network.ports(at)[0]);
        Self {
            ports: rig.cluster.nodes.iter().enumerate().map(of_node).collect(),
            node,
            connection: None,
            patience,
        }
    }

    /// Asks this node next.
    pub(crate) fn turn_to(&mut self, node: usize) {
        if std::mem::replace(&mut self.node, node % self.ports.len()) != self.node {
            self.connection = None;
        }
    }

    /// Sends requests in one piece, and returns the last reply. Any error but INDOUBT says that
    /// nothing has happened.
    pub(crate) fn call(&mut self, requests: &[&[&str]]) -> Answer {
        let mut answer = self.call_here(requests);
        for _ in 0..REDIRECTIONS {
            let Answer::Refused(error) = &answer else { break };
            let is_ask = error.starts_with("ASK ");
            let port = error.rsplit(':').next().filter(|_| is_ask || error.starts_with("MOVED "));
            let is_named = |(_, announced): &(u16, u16)| port == Some(&announced.to_string());
            let Some(node) = self.ports.iter().position(is_named) else { break };
            self.turn_to(node);
            answer = self.call_here(&[&[&["ASKING"][..]][..usize::from(is_ask)], requests].concat());
        }
        answer
    }

    fn call_here(&mut self, requests: &[&[&str]]) -> Answer {
        let open = || Connection::open(&format!("127.0.0.1:{}", self.ports[self.node].0), self.patience);
        let mut connection = match self.connection.take().map_or_else(open, Ok) {
            Ok(connection) => connection,
            Err(e) => return Answer::Refused(e.to_string()),
        };
        requests.iter().for_each(|words| connection.push(words));
        let mut replies = match connection.flush().and_then(|()| connection.read_all(requests.len())) {
            Ok(replies) => replies,
            Err(e) => return Answer::Unknown(e.to_string()),
        };
        let error =
            replies.iter().find_map(|it| if let Value::Error(text) = it { Some(text.clone()) } else { None });
        // A node closes the connection after this error.
        self.connection = error.as_ref().is_none_or(|it| !it.starts_with("UNBLOCKED")).then_some(connection);
        match error {
            Some(error) if error.starts_with(IN_DOUBT) => Answer::Unknown(error),
            Some(error) => Answer::Refused(error),
            None => Answer::Done(replies.pop().unwrap_or(Value::Nil)),
        }
    }

    /// Repeats a request that may be executed twice, at one node after the other, until it is answered.
    pub fn insist(&mut self, request: &[&str]) -> io::Result<Value> {
        let mut reply = Value::Nil;
        crate::lab::cluster::wait_for("an answer of the cluster", || {
            reply = self.call(&[request]).done().inspect_err(|_| self.turn_to(self.node + 1))?;
            Ok(true)
        })?;
        Ok(reply)
    }
}

/// What the clients of one slot do in one round.
#[derive(Debug)]
pub(super) struct Work {
    /// How each key begins.
    prefix: String,
    begun: Instant,
    /// Whether a write may run twice, because a node can't answer its first attempt.
    excuses_repeats: bool,
    pub(super) histories: [Mutex<Vec<Entry>>; OBJECTS.len()],
    /// When the writes of the probe were acknowledged.
    pub(super) served: Mutex<Vec<Instant>>,
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the number in a reply. Two counters that differ give one that no history explains.
fn number(reply: &Value) -> Option<i64> {
    match reply {
        Value::Int(number) => Some(*number),
        Value::Bulk(_) => reply.text()?.parse().ok(),
        Value::Array(both) if both.len() == 2 && number(&both[0]) != number(&both[1]) => Some(-1),
        Value::Array(parts) => number(parts.first()?),
        _ => None,
    }
}

impl Work {
    pub(super) fn new(slot: u16, round: u64, excuses_repeats: bool) -> Self {
        let prefix = format!("{}:{round}", tag_of(slot));
        let (histories, served) = Default::default();
        Self { prefix, begun: Instant::now(), excuses_repeats, histories, served }
    }

    /// Returns the keys of the register, the counter, the queue and the second counter.
    pub(super) fn keys(&self) -> [String; 4] {
        [OBJECTS[0], OBJECTS[1], OBJECTS[2], "twin"].map(|name| format!("{}:{name}", self.prefix))
    }

    /// Starts the clients, which run until `stops` is set.
    pub(super) fn start<'s>(
        &'s self,
        scope: &'s std::thread::Scope<'s, '_>,
        rig: &Rig,
        random: &mut Random,
        stops: &'s AtomicBool,
    ) {
        for role in 0..WRITERS + 2 {
            let habit = Habit::LIBRARIES.get(role).unwrap_or(&Habit::IMPATIENT);
            let mut client = Client::new(rig, role, habit.patience);
            let mut random = Random::new(random.bits());
            scope.spawn(move || {
                while !stops.load(Ordering::Relaxed) {
                    let (is_served, loyalty) = match role.checked_sub(WRITERS) {
                        None => (
                            self.request(&mut client, habit, random.below(12), random.below(1 << 40) as i64),
                            2,
                        ),
                        Some(0) => (self.request(&mut client, habit, random.below(3), 0), 16),
                        Some(_) => (self.probe(&mut client), 1),
                    };
                    if !is_served && random.below(loyalty) == 0 {
                        client.turn_to(random.below(64) as usize);
                    }
                    std::thread::park_timeout(Duration::from_micros(random.below(20_000)));
                }
            });
        }
    }

    fn probe(&self, client: &mut Client) -> bool {
        let is_done =
            matches!(client.call(&[&["SET", &format!("{}:probe", self.prefix), "1"]]), Answer::Done(_));
        lock(&self.served).extend(is_done.then(Instant::now));
        is_done
    }

    /// Reads each object once more.
    pub(super) fn read_all(&self, client: &mut Client) -> io::Result<()> {
        (0..3).try_for_each(|kind| {
            crate::lab::cluster::wait_for("a last read", || {
                Ok(self.request(client, &Habit::IMPATIENT, kind, 0))
            })
        })
    }

    /// Sends a request of one of twelve kinds, of which the first three only read. Returns whether it was answered.
    fn request(&self, client: &mut Client, habit: &Habit, kind: u64, value: i64) -> bool {
        let (keys, text) = (self.keys(), value.to_string());
        let [register, counter, queue, twin] = keys.each_ref().map(String::as_str);
        let (object, action, requests): (usize, Action, &[&[&str]]) = match kind {
            0 => (0, Action::Get, &[&["GET", register]]),
            1 => (1, Action::Get, &[&["MGET", counter, twin]]),
            2 => (2, Action::Length, &[&["LLEN", queue]]),
            3 => (0, Action::Set { value, expires: false }, &[&["SET", register, &text]]),
            4 => (0, Action::Set { value, expires: true }, &[&["SET", register, &text, "PX", "15"]]),
            5 => (0, Action::Swap(Some(value)), &[&["EVAL", SWAP, "1", register, &text]]),
            6 => (0, Action::Swap(None), &[&["GETDEL", register]]),
            7 => (1, Action::Increment, &[&["MULTI"], &["INCR", counter], &["INCR", twin], &["EXEC"]]),
            8 => (1, Action::Increment, &[&["EVAL", COUNT, "2", counter, twin]]),
            9 => (2, Action::Push(value), &[&["RPUSH", queue, &text]]),
            10 => (2, Action::Pop, &[&["BLPOP", queue, "0.03"]]),
            _ => (0, Action::Get, &[&["GET", register]]),
        };
        let now = || self.begun.elapsed().as_micros() as i64;
        let (called, mut reply) = (now(), None);
        // For each attempt that may have run without a reply, whether it has timed out.
        let mut unanswered = Vec::new();
        for attempt in 1..=habit.attempts {
            let sent = Instant::now();
            match client.call(requests) {
                Answer::Done(Value::Array(popped)) if action == Action::Pop => {
                    reply = Some((now(), popped.last().and_then(number)));
                }
                Answer::Done(value) => reply = Some((now(), number(&value))),
                Answer::Refused(error) if habit.repeats_after(&error) => continue,
                Answer::Refused(_) => {}
                Answer::Unknown(why) => {
                    unanswered.push(sent.elapsed() >= habit.patience);
                    if !why.starts_with(IN_DOUBT) && attempt < habit.attempts {
                        client.turn_to(client.node + 1);
                        continue;
                    }
                }
            }
            break;
        }
        if matches!(action, Action::Get | Action::Length) {
            unanswered.clear();
        }
        let entry = Entry { action, called, reply, port: client.ports[client.node].0, is_surplus: false };
        let call = (reply.is_some() || unanswered.pop().is_some()).then(|| entry.clone());
        // A further attempt that has no entry makes the history illegal if it has run.
        let further = unanswered.into_iter().filter(|has_timed_out| *has_timed_out || self.excuses_repeats);
        let further = further.map(|_| Entry { reply: None, is_surplus: !self.excuses_repeats, ..entry });
        lock(&self.histories[object]).extend(further.chain(call));
        reply.is_some()
    }

    /// Returns the longest time without a write of the probe, in a span of time.
    pub(super) fn longest_gap(&self, from: Instant, to: Instant) -> Duration {
        let within =
            lock(&self.served).iter().copied().filter(|at| (from..to).contains(at)).collect::<Vec<_>>();
        let times = [&[from][..], &within, &[to]].concat();
        times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
    }

    /// Whether the probe has written since a time.
    pub(super) fn is_served_since(&self, time: Instant) -> bool {
        lock(&self.served).iter().rev().take(2).filter(|at| **at > time).count() == 2
    }
}
