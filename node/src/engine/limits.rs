//! The limits of clients: the output that one may leave unread (`client-output-buffer-limit`), and
//! the memory of all (`maxmemory-clients`).

use super::{Close, Control, Place, Server, Session};
use crate::resp::parse_i64;
use crate::shard::backlog_size;

/// The output limits of a class of clients. 0 means that there is no limit.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OutputLimit {
    hard: usize,
    soft: usize,
    soft_ms: i64,
}

/// The output that a client may leave unread before it has authenticated itself, in bytes
/// (CVE-2025-21605).
const UNAUTHENTICATED: usize = 1024;

/// The longest reply, in bytes, whatever the directives allow. Without this limit, a request of a
/// few bytes could ask for any amount of output.
const LONGEST_REPLY: usize = 4 << 30;

impl OutputLimit {
    /// Parses the value of the directive. Returns the limits of normal clients, of clients with
    /// subscriptions, and of replicas.
    pub(crate) fn parse(value: &[u8]) -> [Self; 3] {
        let words: Vec<&[u8]> = value.split(|&b| b == b' ').collect();
        let number = |word: &[u8]| parse_i64(word).unwrap_or(0).max(0);
        let of = |class: &[u8]| {
            let four = words.as_chunks::<4>().0.iter().find(|four| four[0] == class);
            four.map_or(Self::default(), |four| Self {
                hard: number(four[1]) as usize,
                soft: number(four[2]) as usize,
                soft_ms: number(four[3]).saturating_mul(1000),
            })
        };
        [of(b"normal"), of(b"pubsub"), of(b"slave")]
    }
}

/// Parses `maxmemory-clients` and returns how many bytes all clients may take together. The value
/// is a number of bytes, or a share of `maxmemory` (networking.c `getClientEvictionLimit`).
pub(super) fn clients_limit(value: &[u8], max_memory: usize) -> usize {
    /// With less than this no client could use the server.
    const LEAST: usize = 128 * 1024;
    let number = |digits| parse_i64(digits).and_then(|n| usize::try_from(n).ok()).unwrap_or(0);
    let limit = match value.strip_suffix(b"%") {
        Some(_) if max_memory == usize::MAX => 0,
        Some(percent) => max_memory / 100 * number(percent),
        None => number(value),
    };
    if limit == 0 { usize::MAX } else { limit.max(LEAST) }
}

impl Control {
    /// The limits of a client's class. A client in MONITOR mode has the limits of class `pubsub`:
    /// it receives output that it did not request.
    fn output_limit(&self, session: &Session) -> OutputLimit {
        if session.replica.is_none() {
            return self.limits.output[usize::from(session.monitor || !session.subscriptions.is_empty())];
        }
        let mut limit = self.limits.output[2];
        if limit.hard > 0 {
            // A replica reads from the backlog, which takes its memory anyway.
            limit.hard = limit.hard.max(backlog_size(&self.config));
        }
        limit
    }

    /// How many bytes may wait for a replica.
    pub(crate) fn most_for_replicas(&self) -> usize {
        match self.limits.output[2].hard {
            0 => usize::MAX,
            hard => hard.max(backlog_size(&self.config)),
        }
    }

    /// How many unsent bytes a client may have before the rest of its output is lost. The
    /// connection is closed then ([`Server::check_output`]).
    pub(crate) fn most_output(&self, client: Place) -> usize {
        let session = &self.clients[client];
        match self.output_limit(session).hard {
            0 => LONGEST_REPLY,
            hard => hard.min(LONGEST_REPLY),
        }
    }
}

impl Server<'_> {
    /// Counts the memory of a client again. If all clients take too much, those that take most are
    /// closed.
    pub(crate) fn weigh(&mut self, client: Place) {
        let session = &mut self.control.clients[client];
        let memory = session.memory();
        let before = std::mem::replace(&mut session.weight, memory);
        self.control.clients_memory = self.control.clients_memory + memory - before;
        if self.control.clients_memory > self.control.limits.clients_memory {
            self.evict_clients();
        }
    }

    fn evict_clients(&mut self) {
        let places = self.control.clients.places();
        // Clients that are being closed give their memory back soon.
        let open = places.into_iter().filter(|&place| self.control.clients[place].close != Close::Now);
        let (mut total, mut largest) = (0, Vec::new());
        for place in open {
            let session = &self.control.clients[place];
            total += session.weight;
            let may_go = !session.no_evict && session.replica.is_none() && !session.repeats;
            largest.extend(may_go.then_some((session.weight, session.id, place)));
        }
        largest.sort_unstable_by_key(|&(weight, id, _)| (weight, id));
        while total > self.control.limits.clients_memory
            && let Some((weight, _, place)) = largest.pop()
        {
            let line = format!("Evicting client: {}", self.control.clients[place].describe(self.data.now_ms));
            self.control.log.notice(&line);
            self.control.clients[place].kill();
            self.control.stats.evicted_clients += 1;
            total -= weight;
        }
    }

    /// Closes a client whose unread output exceeds its limits.
    pub(crate) fn check_output(&mut self, client: Place) {
        self.weigh(client);
        let (now, control) = (self.data.now_ms, &mut *self.control);
        let limit = control.output_limit(&control.clients[client]);
        let session = &mut control.clients[client];
        let replica = session.replica.as_deref();
        let waiting = session.outbox.unsent() + replica.map_or(0, |r| control.replication.waiting_for(r));
        control.stats.waiting.output(waiting, now / 1000);
        let soft = limit.soft > 0 && waiting > limit.soft;
        let since = if soft { Some(*session.outbox.soft_limit_since.get_or_insert(now)) } else { None };
        session.outbox.soft_limit_since = since;
        let over = session.outbox.is_cut()
            || session.replica.as_deref().is_some_and(|replica| control.replication.is_cut(replica))
            || limit.hard > 0 && waiting > limit.hard
            || since.is_some_and(|since| now - since > limit.soft_ms)
            || !session.authenticated && waiting > UNAUTHENTICATED;
        if over && session.close != Close::Now {
            control.stats.output_limit_disconnections += 1;
            let line = format!(
                "Client {} scheduled to be closed ASAP for overcoming of output buffer limits.",
                session.describe(now)
            );
            control.log.warning(&line);
            session.kill();
        }
    }

    /// Sends a client a message that is not a reply.
    pub(crate) fn send(&mut self, client: Place, message: &[u8]) {
        let session = &mut self.control.clients[client];
        if session.close != Close::Now {
            session.outbox.send(message);
            self.check_output(client);
        }
    }

    /// Like [`Self::send`], for a message that need not wait until the last writes are safe.
    pub(super) fn send_without_data(&mut self, client: Place, message: &[u8]) {
        let session = &mut self.control.clients[client];
        if session.close != Close::Now {
            session.outbox.send_without_data(message);
            self.check_output(client);
        }
    }
}
