//! A client that never stops. It knows what each reply must be, so it notices a lost write at its next request.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use slotproof::admin::resp::Value;
use slotproof::lab::client::{Answer, Client};
use slotproof::lab::cluster::wait_for;
use slotproof::lab::dataset::CROWDED_TAG;

const ACCOUNTS: usize = 50;
/// It limits the rate of requests.
const PAUSE: Duration = Duration::from_millis(4);
const SCRIPT: &str = "return {redis.call('INCR', KEYS[1]), redis.call('RPUSH', KEYS[2], 'x')}";

/// A counter, and a list with one item for each increment. Only a transaction or a script changes the two.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Account {
    confirmed: i64,
    /// The increments since the last reply, which may have been executed.
    unanswered: i64,
}

#[derive(Clone, Debug)]
pub(super) struct Books {
    accounts: [Account; ACCOUNTS],
    rounds: usize,
    failure: Option<String>,
}

pub(super) struct Application {
    books: Arc<Mutex<Books>>,
    ends: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

fn keys_of(account: usize) -> [String; 2] {
    let tag = if account == 0 { CROWDED_TAG.into() } else { format!("account:{account}") };
    ["balance", "bookings"].map(|name| format!("{{{tag}}}:{name}"))
}

impl Application {
    pub(super) fn start(mut client: Client) -> Self {
        let books = Books { accounts: [Account::default(); ACCOUNTS], rounds: 0, failure: None };
        let (books, ends) = (Arc::new(Mutex::new(books)), Arc::new(AtomicBool::new(false)));
        let (shared, is_ending) = (books.clone(), ends.clone());
        let thread = std::thread::spawn(move || {
            let mut own = shared.lock().unwrap().clone();
            let mut locks = [Some(false); ACCOUNTS];
            while own.failure.is_none() && !is_ending.load(Ordering::Relaxed) {
                let round = (0..ACCOUNTS).try_for_each(|at| {
                    std::thread::park_timeout(PAUSE);
                    own.accounts[at].book(&mut client, at, (own.rounds + at).is_multiple_of(2))?;
                    toggle_lock(&mut client, at, &mut locks[at])?;
                    let cached = format!("cache:{}:{at}", own.rounds);
                    reply(client.call(cached.as_bytes(), &["SET", &cached, "x", "PX", "300"])).map(drop)
                });
                (own.failure, own.rounds) = (round.err(), own.rounds + 1);
                shared.lock().unwrap().clone_from(&own);
            }
        });
        Self { books, ends, thread: Some(thread) }
    }

    /// Waits for a whole round of requests that begins after this call.
    pub(super) fn check(&self) -> io::Result<Books> {
        let books = || self.books.lock().unwrap().clone();
        let wanted = books().rounds + 2;
        wait_for("the client goes on", || Ok(books().rounds >= wanted || books().failure.is_some()))?;
        books().failure.map_or_else(|| Ok(books()), |failure| Err(io::Error::other(failure)))
    }
}

impl Drop for Application {
    fn drop(&mut self) {
        self.ends.store(true, Ordering::Relaxed);
        drop(self.thread.take().map(JoinHandle::join));
    }
}

/// Returns `None` if the connection broke, as it does when a node restarts.
fn reply(answer: Answer) -> Result<Option<Value>, String> {
    match answer {
        Answer::Done(value) => Ok(Some(value)),
        Answer::Unknown(_) => Ok(None),
        Answer::Refused(error) => Err(format!("the client is shut out: {error}")),
    }
}

impl Account {
    fn book(&mut self, client: &mut Client, number: usize, by_script: bool) -> Result<(), String> {
        let [balance, bookings] = keys_of(number);
        let answer = match by_script {
            true => client.call(balance.as_bytes(), &["EVAL", SCRIPT, "2", &balance, &bookings]),
            false => {
                client.transaction(balance.as_bytes(), &[&["INCR", &balance], &["RPUSH", &bookings, "x"]])
            }
        };
        self.unanswered += 1;
        let Some(reply) = reply(answer)? else { return Ok(()) };
        let mut possible = self.confirmed + 1..=self.confirmed + self.unanswered;
        let confirmed = possible.find(|count| reply == Value::Array(vec![Value::Int(*count); 2]));
        let confirmed = confirmed.ok_or_else(|| format!("{balance} answers {reply:?} after {self:?}"))?;
        *self = Self { confirmed, unanswered: 0 };
        Ok(())
    }
}

/// Creates or deletes a key. A deleted key must not come back.
fn toggle_lock(client: &mut Client, number: usize, exists: &mut Option<bool>) -> Result<(), String> {
    let (key, creates) = (format!("lock:{number}"), *exists == Some(false));
    let words: &[&str] = if creates { &["SETNX", &key, "x"] } else { &["DEL", &key] };
    let reply = reply(client.call(key.as_bytes(), words))?;
    if exists.is_some() && reply.as_ref().is_some_and(|it| *it != Value::Int(1)) {
        return Err(format!("{words:?} answers {reply:?}"));
    }
    *exists = reply.map(|_| creates);
    Ok(())
}

/// Checks that a cluster has each account as it was at one moment between two readings of the books.
pub(super) fn is_between(client: &mut Client, first: &Books, last: &Books) -> io::Result<()> {
    for (number, (first, last)) in first.accounts.iter().zip(last.accounts).enumerate() {
        let [balance, bookings] = keys_of(number);
        let found = client
            .transaction(balance.as_bytes(), &[&["INCRBY", &balance, "0"], &["LLEN", &bookings]])
            .done()?;
        let mut possible = first.confirmed..=last.confirmed + last.unanswered;
        assert!(
            possible.any(|count| found == Value::Array(vec![Value::Int(count); 2])),
            "{balance} is {found:?}, and not between {first:?} and {last:?}"
        );
    }
    Ok(())
}
