//! Puts load on a cluster. First all keys are written, then several clients read, write and delete
//! them. Every operation is recorded.
//!
//! Only client `k % clients` changes key `k`, and it stops after a change of unknown outcome. All
//! clients read all keys. [`crate::lab::history`] checks the records.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::admin::resp::Value;
use crate::lab::client::{Answer, Client, RedirectCounts, Request};
use crate::lab::history::{Operation, What};
use crate::lab::random::Random;

/// The number of requests that are given to a client's pipeline at a time.
const CHUNK: usize = 5000;
/// How long a replica may take to confirm a write, in milliseconds, before the client goes on.
const CONFIRM_LIMIT_MS: &str = "200";
/// The greatest number of operations that one client records. Then the client ends.
const MAX_RECORD: usize = 8 << 20;

/// The parameters of a load.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The number of keys.
    pub keys: u32,
    /// The number of clients. Each has a thread of its own.
    pub clients: u32,
    /// The approximate length of a value, in bytes.
    pub value_bytes: usize,
    /// Keys that two of three operations use, for example those whose slots move.
    pub hot: Vec<u32>,
    /// On average, a client waits after one of this number of changes until a replica has confirmed
    /// the change. With 0 it never waits.
    pub confirm_one_of: u64,
    /// The seed of all random choices.
    pub seed: u64,
}

/// Returns the name of a key.
pub(crate) fn key_name(key: u32) -> String {
    format!("key:{key}")
}

/// What clients have done.
#[derive(Debug, Default)]
pub struct Record {
    /// All operations that were not refused.
    pub operations: Vec<Operation>,
    /// The number of operations that were refused even after repetition.
    pub refused: u64,
    /// One of the refusals.
    pub refusal: Option<String>,
    /// How often the requests of clients were redirected, or had to wait.
    pub detours: RedirectCounts,
    /// The duration of the load.
    pub elapsed: Duration,
}

impl Record {
    fn add(&mut self, other: Self) {
        self.operations.extend(other.operations);
        self.refused += other.refused;
        self.refusal = self.refusal.take().or(other.refusal);
        self.detours.moved += other.detours.moved;
        self.detours.asked += other.detours.asked;
        self.detours.waited += other.detours.waited;
    }
}

/// A load on a cluster.
#[derive(Debug)]
pub struct Load {
    plan: Plan,
    seeds: Vec<String>,
    aliases: Vec<String>,
    pause: Duration,
    replicas: usize,
    epoch: Instant,
}

impl Load {
    /// Creates a load on the cluster of these nodes (`host:port`). All nodes must be given, because
    /// [`Operation::node`] is a position in this list.
    pub fn new(plan: Plan, seeds: Vec<String>) -> Self {
        let plan = Plan { clients: plan.clients.max(1), ..plan };
        Self { plan, seeds, aliases: Vec::new(), pause: Duration::ZERO, replicas: 1, epoch: Instant::now() }
    }

    /// Lets each client pause before each request. `aliases` are the addresses that the nodes announce.
    pub(crate) fn gentle(self, pause: Duration, aliases: Vec<String>) -> Self {
        Self { aliases, pause, ..self }
    }

    /// Lets a change count as confirmed only when this number of replicas has it.
    pub(crate) fn confirmed_by(self, replicas: usize) -> Self {
        Self { replicas, ..self }
    }

    /// Returns a client that numbers the nodes as the history does.
    pub(crate) fn client(&self) -> io::Result<Client> {
        Client::gentle(&self.seeds, 5 * self.pause, &self.aliases)
    }

    /// Returns the start of the history, from which its times are counted.
    pub(crate) fn epoch(&self) -> Instant {
        self.epoch
    }

    /// Writes every key once, in pipelines. This is change 1 of each key.
    ///
    /// # Errors
    /// When a key cannot be written.
    pub fn fill(&self) -> io::Result<Record> {
        let value = |key| value_of(key, 1, self.plan.value_bytes);
        self.everything(
            |key, name| vec![b"SET".to_vec(), name, value(key)],
            |_, reply| matches!(reply, Value::Status(_)).then_some(What::Write(1)),
        )
    }

    /// Reads every key once, in pipelines.
    ///
    /// # Errors
    /// When a key cannot be read.
    pub fn read_all(&self) -> io::Result<Record> {
        self.everything(|_, name| vec![b"GET".to_vec(), name], |key, reply| Some(seen(key, reply)))
    }

    /// Starts the clients. [`Load::fill`] must have written every key before.
    ///
    /// # Errors
    /// When the cluster cannot be reached.
    pub fn start(&self) -> io::Result<Running> {
        let stop = Arc::new(AtomicBool::new(false));
        let count = Arc::new(AtomicU64::new(0));
        // If a later client fails to start, dropping this value ends the earlier ones.
        let mut running = Running { stop, count, threads: Vec::new(), since: Instant::now() };
        for number in 0..self.plan.clients {
            let mine = |keys: &mut dyn Iterator<Item = u32>| -> Vec<u32> {
                keys.filter(|k| k % self.plan.clients == number).collect()
            };
            let worker = Worker {
                client: self.client()?,
                pause: self.pause,
                replicas: self.replicas,
                versions: vec![Some(1); self.plan.keys as usize],
                own: mine(&mut (0..self.plan.keys)),
                own_hot: mine(&mut self.plan.hot.iter().copied()),
                plan: self.plan.clone(),
                random: Random::new(self.plan.seed ^ ((u64::from(number) + 1) << 32)),
                epoch: self.epoch,
                record: Record::default(),
            };
            let (stop, count) = (Arc::clone(&running.stop), Arc::clone(&running.count));
            running.threads.push(thread::spawn(move || worker.run(&stop, &count)));
        }
        Ok(running)
    }

    fn everything(
        &self,
        request: impl Fn(u32, Vec<u8>) -> Vec<Vec<u8>>,
        judge: impl Fn(u32, &Value) -> Option<What>,
    ) -> io::Result<Record> {
        let begun = Instant::now();
        let mut client = self.client()?;
        let mut record = Record::default();
        let keys: Vec<u32> = (0..self.plan.keys).collect();
        for chunk in keys.chunks(CHUNK) {
            let of = |&key: &u32| -> Request {
                let name = key_name(key).into_bytes();
                (name.clone(), request(key, name))
            };
            let requests: Vec<Request> = chunk.iter().map(of).collect();
            let start_ns = nanos(self.epoch);
            let replies = client.pipeline(&requests)?;
            let end_ns = Some(nanos(self.epoch));
            for (&key, reply) in chunk.iter().zip(&replies) {
                let what = judge(key, reply)
                    .ok_or_else(|| io::Error::other(format!("{}: {reply:?}", key_name(key))))?;
                let node = client.owner(key_name(key).as_bytes()).unwrap_or(0) as u16;
                record.operations.push(Operation { key, what, start_ns, end_ns, node });
            }
        }
        record.detours = client.detours;
        record.elapsed = begun.elapsed();
        Ok(record)
    }
}

/// Clients that are running. They end when this value is dropped.
#[derive(Debug)]
pub struct Running {
    stop: Arc<AtomicBool>,
    count: Arc<AtomicU64>,
    threads: Vec<JoinHandle<Record>>,
    since: Instant,
}

impl Running {
    /// Returns the number of operations that have ended so far.
    pub fn operations(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    /// Ends the clients after their current operations, and returns what they did.
    ///
    /// # Errors
    /// When a client panicked.
    pub fn finish(mut self) -> io::Result<Record> {
        self.stop.store(true, Ordering::Relaxed);
        let mut all = Record::default();
        for thread in self.threads.drain(..) {
            all.add(thread.join().map_err(|_| io::Error::other("a client of the load panicked"))?);
        }
        all.elapsed = self.since.elapsed();
        Ok(all)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            // An error is ignored, because the caller is failing already.
            let _ = thread.join();
        }
    }
}

/// One client of the load.
struct Worker {
    client: Client,
    pause: Duration,
    replicas: usize,
    /// The number of each key's last change, or `None` if the key must not be changed any more.
    versions: Vec<Option<u32>>,
    own: Vec<u32>,
    own_hot: Vec<u32>,
    plan: Plan,
    random: Random,
    epoch: Instant,
    record: Record,
}

impl Worker {
    fn run(mut self, stop: &AtomicBool, count: &AtomicU64) -> Record {
        while !stop.load(Ordering::Relaxed) && self.record.operations.len() < MAX_RECORD {
            thread::sleep(self.pause);
            match self.random.below(100) {
                0..50 => self.read(),
                50..85 => self.change(true),
                _ => self.change(false),
            }
            count.fetch_add(1, Ordering::Relaxed);
        }
        self.record.detours = self.client.detours;
        self.record
    }

    fn read(&mut self) {
        let hot = !self.plan.hot.is_empty() && self.random.below(3) < 2;
        let key = match hot {
            true => self.plan.hot[self.random.below(self.plan.hot.len() as u64) as usize],
            false => self.random.below(u64::from(self.plan.keys.max(1))) as u32,
        };
        let name = key_name(key);
        let start_ns = nanos(self.epoch);
        match self.client.call(name.as_bytes(), &["GET", &name]) {
            Answer::Done(value) => self.note(key, seen(key, &value), start_ns, true),
            Answer::Refused(text) => self.refused(text),
            // A read changes nothing, so it does not matter whether it was executed.
            Answer::Unknown(_) => {}
        }
    }

    fn change(&mut self, write: bool) {
        let hot = !self.own_hot.is_empty() && self.random.below(3) < 2;
        let from = if hot { &self.own_hot } else { &self.own };
        if from.is_empty() {
            return;
        }
        let key = from[self.random.below(from.len() as u64) as usize];
        let Some(last) = self.versions[key as usize] else { return };
        let number = last + 1;
        let name = key_name(key);
        let start_ns = nanos(self.epoch);
        let answer = if write {
            let value = value_of(key, number, self.plan.value_bytes);
            self.client.call(name.as_bytes(), &[&b"SET"[..], name.as_bytes(), &value])
        } else {
            self.client.call(name.as_bytes(), &["DEL", &name])
        };
        let what = |found| if write { What::Write(number) } else { What::Delete { number, found } };
        match answer {
            Answer::Done(value) => {
                let found = if let Value::Int(n) = value { Some(n > 0) } else { None };
                self.versions[key as usize] = Some(number);
                self.note(key, what(found), start_ns, true);
                if self.plan.confirm_one_of > 0 && self.random.below(self.plan.confirm_one_of) == 0 {
                    self.confirm(key, number);
                }
            }
            Answer::Refused(text) => self.refused(text),
            Answer::Unknown(_) => {
                self.versions[key as usize] = None;
                self.note(key, what(None), start_ns, false);
            }
        }
    }

    /// Waits until the replicas have confirmed the change. If they do not in time, nothing is
    /// recorded.
    fn confirm(&mut self, key: u32, number: u32) {
        let start_ns = nanos(self.epoch);
        let reply = self.client.call_there(&["WAIT", &self.replicas.to_string(), CONFIRM_LIMIT_MS]);
        if matches!(reply, Ok(Value::Int(n)) if n >= self.replicas as i64) {
            self.note(key, What::Confirmed(number), start_ns, true);
        }
    }

    fn note(&mut self, key: u32, what: What, start_ns: u64, answered: bool) {
        let end_ns = answered.then(|| nanos(self.epoch));
        let node = self.client.last_node() as u16;
        self.record.operations.push(Operation { key, what, start_ns, end_ns, node });
    }

    fn refused(&mut self, text: String) {
        self.record.refused += 1;
        self.record.refusal.get_or_insert(text);
    }
}

/// Returns the nanoseconds since the start of a history.
pub(crate) fn nanos(epoch: Instant) -> u64 {
    u64::try_from(epoch.elapsed().as_nanos()).unwrap_or(u64::MAX)
}

/// Returns the value that a change writes: `KEY:NUMBER:`, filled up to the wanted length.
pub(crate) fn value_of(key: u32, number: u32, bytes: usize) -> Vec<u8> {
    let mut value = format!("{key}:{number}:").into_bytes();
    value.resize(bytes.max(value.len()), b'x');
    value
}

/// Returns what the reply to a GET of a key shows.
pub(crate) fn seen(key: u32, value: &Value) -> What {
    let number = |bytes: &[u8]| {
        let mut parts = std::str::from_utf8(bytes).ok()?.split(':');
        let of = parts.next()?.parse::<u32>().ok()?;
        parts.next()?.parse::<u32>().ok().filter(|_| of == key)
    };
    match value {
        Value::Nil => What::Read(None),
        Value::Bulk(bytes) => number(bytes).map_or(What::ReadForeign, |n| What::Read(Some(n))),
        _ => What::ReadForeign,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_names_its_key_and_number() {
        let value = |bytes: Vec<u8>| Value::Bulk(bytes);
        assert_eq!(seen(7, &value(value_of(7, 12, 64))), What::Read(Some(12)));
        assert_eq!(seen(8, &value(value_of(7, 12, 64))), What::ReadForeign);
        assert_eq!(seen(7, &value(b"junk".to_vec())), What::ReadForeign);
        assert_eq!(seen(7, &Value::Nil), What::Read(None));
        assert_eq!(value_of(7, 12, 64).len(), 64);
    }
}
