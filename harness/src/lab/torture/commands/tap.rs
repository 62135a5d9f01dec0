//! The proxy before each node. It records the program's requests, and holds some of them until the
//! run lets them pass. A close by either side closes the other side too.

use std::io;
use std::net::SocketAddrV4;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use super::lock;
use super::nodes::Role;
use super::points::{Command, Point, Request, frame};
use crate::lab::proxy::{Pair, Part, Proxy, Unit};
use crate::lab::torture::rounds::within;

/// Later reads of a program are not recorded.
const MAX_READS: usize = 100_000;
/// A connection with a longer request is closed.
const MAX_REQUEST: usize = 64 << 20;
/// Programs send this for thousands of slots in one pipeline. Such a series counts as one request.
const COUNT_KEYS: &[u8] = b"*3\r\n$7\r\nCLUSTER\r\n$15\r\nCOUNTKEYSINSLOT\r\n";

/// What happens to the reply of a request that was held.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Reply {
    #[default]
    Passes,
    Late(Duration),
    Lost,
}

/// A request that waits in a proxy.
pub(super) struct Held {
    pub(super) request: Request,
    /// Its position among all requests.
    pub(super) position: usize,
    pub(super) release: Sender<Reply>,
}

/// What the proxies of one cluster share.
#[derive(Default)]
pub(super) struct Tap(Mutex<Option<Recording>>);

struct Recording {
    requests: Vec<Request>,
    point: Option<Point>,
    held: Sender<Held>,
    links: Vec<Weak<Link>>,
}

impl Tap {
    /// Lets a proxy forward to the node at `address`.
    pub(super) fn attach(self: &Arc<Self>, proxy: Proxy, node: Role, address: SocketAddrV4) -> Proxy {
        let tap = Arc::clone(self);
        proxy.serve(move |near| {
            let Ok(pair) = Pair::to(near, address) else { return };
            let link = Arc::new(Link {
                tap: Arc::clone(&tap),
                node,
                input: Mutex::default(),
                reply: Mutex::default(),
                has_lost_reply: AtomicBool::new(false),
            });
            pair.forward(Unit::Bytes, move |part| {
                if part.is_inward { link.pass_requests(part) } else { link.pass_reply(part) }
            });
        })
    }

    /// Begins to record. Each changing request is held, and so is the one at `point`.
    pub(super) fn record(&self, point: Option<Point>) -> Receiver<Held> {
        let (held, receiver) = mpsc::channel();
        *lock(&self.0) = Some(Recording { requests: Vec::new(), point, held, links: Vec::new() });
        receiver
    }

    /// Ends the recording, and returns it.
    pub(super) fn finish(&self) -> Vec<Request> {
        lock(&self.0).take().map(|it| it.requests).unwrap_or_default()
    }

    /// Returns the number of requests so far.
    pub(super) fn count(&self) -> usize {
        lock(&self.0).as_ref().map_or(0, |it| it.requests.len())
    }

    /// Whether the program waits: it has repeated one read many times since its last change. The time
    /// alone does not show that on a busy machine.
    pub(super) fn is_polled(&self) -> bool {
        let recording = lock(&self.0);
        let mut reads = recording.iter().flat_map(|it| &it.requests).rev().take_while(|it| !it.changes());
        let Some(last) = reads.next() else { return false };
        reads.filter(|it| it.node == last.node && it.text == last.text).nth(30).is_some()
    }

    /// Whether a node still has a connection of the program.
    pub(super) fn has_links(&self) -> bool {
        lock(&self.0).iter().flat_map(|it| &it.links).any(|link| link.strong_count() > 0)
    }

    /// Records a request. If it must be held, returns it with the way to the run.
    fn note(&self, node: Role, command: Command) -> Option<(Request, usize, Sender<Held>)> {
        let mut recording = lock(&self.0);
        let Recording { requests, point, held, .. } = recording.as_mut()?;
        let request = command.place(node, requests);
        let is_held = request.changes() || point.as_ref() == Some(&request.point);
        let hold = is_held.then(|| (request.clone(), requests.len(), held.clone()));
        if is_held || requests.len() < MAX_READS {
            requests.push(request);
        }
        hold
    }
}

/// One connection through a proxy.
struct Link {
    tap: Arc<Tap>,
    node: Role,
    input: Mutex<Input>,
    reply: Mutex<Reply>,
    has_lost_reply: AtomicBool,
}

#[derive(Default)]
struct Input {
    /// The beginning of a request.
    pending: Vec<u8>,
    /// Nodes announce their proxies, so replication and migrations come this way too.
    is_of_server: Option<bool>,
    is_counting: bool,
    is_in_transaction: bool,
    /// The first change of an open transaction.
    queued: Option<Command>,
}

impl Link {
    fn pass_requests(self: &Arc<Self>, part: Part<'_>) -> io::Result<()> {
        let mut input = lock(&self.input);
        let mut bytes = std::mem::take(&mut input.pending);
        bytes.extend_from_slice(part.bytes);
        let mut sent = 0;
        let mut end = 0;
        while input.is_of_server != Some(true)
            && let Some(length) = frame(&bytes[end..], |_| {})
        {
            let first = end;
            end += length;
            let Some(command) = self.read(&mut input, &bytes[first..end]) else { continue };
            let Some((request, position, run)) = self.tap.note(self.node, command) else { continue };
            part.replace(&bytes[sent..first])?;
            sent = first;
            let (release, released) = mpsc::channel();
            // If the run is over, the request passes.
            drop(run.send(Held { request, position, release }));
            let reply = released.recv().unwrap_or_default();
            *lock(&self.reply) = reply;
            if reply == Reply::Lost {
                part.replace(&bytes[first..end])?;
                // A server may drop the request of a connection that has closed already.
                within(Duration::from_secs(3), || Ok(self.has_lost_reply.load(SeqCst)));
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
        }
        if input.is_of_server == Some(true) {
            end = bytes.len();
        }
        part.replace(&bytes[sent..end])?;
        bytes.drain(..end);
        input.pending = bytes;
        if input.pending.len() > MAX_REQUEST { Err(io::ErrorKind::InvalidData.into()) } else { Ok(()) }
    }

    /// Returns what a request executes, if it is the program's and counts as a point.
    fn read(self: &Arc<Self>, input: &mut Input, request: &[u8]) -> Option<Command> {
        let was_counting = std::mem::replace(&mut input.is_counting, request.starts_with(COUNT_KEYS));
        if was_counting && input.is_counting {
            return None;
        }
        let mut words = Vec::new();
        frame(request, |word| words.push(word));
        let command = Command::new(&words);
        if words.is_empty() || command.is_greeting() {
            return None;
        }
        if input.is_of_server.is_none() {
            if *input.is_of_server.insert(command.is_of_server()) {
                return None;
            }
            lock(&self.tap.0).as_mut()?.links.push(Arc::downgrade(self));
        }
        match command.name.as_str() {
            // A subscriber repeats this to keep its connection open. It is no look at the node.
            "subscribe" => {}
            "multi" => input.is_in_transaction = true,
            "exec" | "discard" => {
                input.is_in_transaction = false;
                return input.queued.take().filter(|_| command.name == "exec").or(Some(command));
            }
            _ if !input.is_in_transaction => return Some(command),
            _ if input.queued.is_none() && command.changes() => input.queued = Some(command),
            _ => {}
        }
        None
    }

    fn pass_reply(&self, part: Part<'_>) -> io::Result<()> {
        let mut reply = lock(&self.reply);
        if *reply == Reply::Lost {
            self.has_lost_reply.store(true, SeqCst);
            return Ok(());
        }
        let fate = std::mem::take(&mut *reply);
        drop(reply);
        if let Reply::Late(delay) = fate {
            std::thread::sleep(delay);
        }
        part.pass()
    }
}
