//! Controls a MIGRATE between two real nodes. Its request and its answer are held back until the
//! story (the counterexample) lets them arrive.

use std::io;
use std::net::TcpStream;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use crate::admin::resp::{Connection, Value};
use crate::lab::cluster::Node;
use crate::lab::proxy::Proxy;

const PATIENCE: Duration = Duration::from_secs(10);
/// The timeout of a MIGRATE that is to be answered, in milliseconds.
const LONG_MS: u32 = 60_000;
/// The timeout of a MIGRATE that is not to be answered.
const SHORT_MS: u32 = 1_500;

/// A MIGRATE of one key.
#[derive(Debug)]
pub(super) struct Courier {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) key: usize,
    /// Whether the source has given up although the request may still arrive.
    pub(super) is_late: bool,
    /// `None` for a request that the source has sent again.
    call: Option<Call>,
    source: Option<Connection>,
    requests: Vec<Vec<Vec<u8>>>,
    replies: Vec<Value>,
}

/// The command that the source executes.
#[derive(Debug)]
struct Call {
    /// The port that the source believes to be its target, and the connections that arrive there.
    proxy: (Proxy, Receiver<TcpStream>),
    /// The reply of the source to the operator.
    result: Receiver<io::Result<Value>>,
}

impl Courier {
    /// Sends the command to the source, and receives its request to the target. If the source sends
    /// no request, returns its reply to the operator as the inner error.
    pub(super) fn send(
        source: &Node,
        (from, to, key): (usize, usize, usize),
        name: &str,
        replace: bool,
        is_answered: bool,
    ) -> io::Result<Result<Self, Value>> {
        // Each MIGRATE uses a new port, so that the source opens a new connection.
        let (accepted, connections) = channel();
        let proxy = (Proxy::listen()?.serve(move |near| drop(accepted.send(near))), connections);
        let port = proxy.0.port().to_string();
        let timeout = if is_answered { LONG_MS } else { SHORT_MS }.to_string();
        let mut words = vec!["MIGRATE", "127.0.0.1", &port, "", "0", &timeout];
        words.extend(replace.then_some("REPLACE"));
        words.extend(["KEYS", name]);
        let mut operator = Connection::open(&source.address(), Duration::from_secs(70))?;
        operator.push(&words);
        operator.flush()?;
        let (done, result) = channel();
        thread::spawn(move || {
            // Sending fails only if the replay has ended.
            let _ = done.send(operator.read());
        });
        let (source, requests, replies) = (None, Vec::new(), Vec::new());
        let mut courier = Self {
            from,
            to,
            key,
            is_late: false,
            call: Some(Call { proxy, result }),
            source,
            requests,
            replies,
        };
        Ok(match courier.accept()? {
            None => Ok(courier),
            Some(answer) => Err(answer),
        })
    }

    fn call(&self) -> io::Result<&Call> {
        self.call.as_ref().ok_or_else(|| io::Error::other("the source does not wait for this request"))
    }

    /// Receives a request of the source. If the source sends none, returns its reply to the
    /// operator.
    fn accept(&mut self) -> io::Result<Option<Value>> {
        let until = Instant::now() + PATIENCE;
        let stream = loop {
            match self.call()?.proxy.1.try_recv() {
                Ok(stream) => break stream,
                Err(_) if Instant::now() < until => {}
                Err(_) => return Err(io::ErrorKind::TimedOut.into()),
            }
            match self.call()?.result.recv_timeout(Duration::from_millis(2)) {
                Ok(answer) => return answer.map(Some),
                Err(RecvTimeoutError::Timeout) => {}
                Err(e) => return Err(io::Error::other(e)),
            }
        };
        let mut source = Connection::over(stream, PATIENCE)?;
        self.requests.clear();
        self.replies.clear();
        loop {
            let Value::Array(words) = source.read()? else { return Err(io::Error::other("no request came")) };
            let words: Vec<Vec<u8>> = words.into_iter().filter_map(bytes).collect();
            let is_last = words.first().is_some_and(|word| word.to_ascii_uppercase().starts_with(b"RESTORE"));
            self.requests.push(words);
            if is_last {
                break;
            }
        }
        self.source = Some(source);
        Ok(None)
    }

    /// Lets the target execute the request.
    pub(super) fn restore(&mut self, target: &Node) -> io::Result<()> {
        let mut target = target.connect()?;
        for request in &self.requests {
            self.replies.push(target.call(request)?);
        }
        Ok(())
    }

    /// Sends the answers of the target to the source, and returns the reply of the source to the
    /// operator.
    pub(super) fn answer(mut self) -> io::Result<Value> {
        if let Some(source) = &mut self.source {
            self.replies.iter().try_for_each(|reply| source.answer(reply))?;
        }
        self.call()?.result.recv_timeout(PATIENCE).map_err(io::Error::other)?
    }

    /// Waits until the source gives up, because it has received no answer in time.
    pub(super) fn gives_up(&mut self) -> io::Result<()> {
        self.call()?.result.recv_timeout(PATIENCE).map_err(io::Error::other)??;
        (self.source, self.is_late) = (None, true);
        Ok(())
    }

    /// Handles the end of a node. Returns whether the request or its answer may still arrive.
    pub(super) fn survives(&mut self, ended: usize) -> bool {
        if self.from == ended {
            (self.source, self.is_late) = (None, true);
            return self.replies.is_empty();
        }
        self.to != ended || !self.replies.is_empty()
    }

    /// Closes the connection to the source, which then gives up or tries once more. In the second case it
    /// returns the first request, if that may still arrive.
    pub(super) fn breaks(&mut self) -> io::Result<Option<Self>> {
        let (requests, was_executed) = (self.requests.clone(), !self.replies.is_empty());
        self.source = None;
        self.is_late = self.accept()?.is_some();
        let first = Self { is_late: true, call: None, source: None, requests, replies: Vec::new(), ..*self };
        Ok((!self.is_late && !was_executed).then_some(first))
    }
}

fn bytes(value: Value) -> Option<Vec<u8>> {
    if let Value::Bulk(bytes) = value { Some(bytes) } else { None }
}
