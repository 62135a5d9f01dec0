//! The connection of a source. One task opens it, sends the snapshot and the writes in short turns,
//! and reads the messages of the target.

use std::io::{self, ErrorKind};
use std::rc::Rc;
use std::time::{Duration, Instant};

use slotproof_model::Address;
use slotproof_model::migration::{End, Job, JobInput, JobName, Message, Stage, Wait};
use tokio::sync::Notify;

use super::TAKES_BLOCKS;
use super::snapshot::SlotSnapshot;
use crate::cluster::Cluster;
use crate::cluster::bus::tasks::Node;
use crate::config::key;
use crate::data::Progress;
use crate::engine::{Server, Shared, message_words, probe_number};
use crate::net::tls::is_tls_error;
use crate::net::{Client, Dialer, Login, handshake, line};
use crate::resp::{Limits, Parser, write_request};

/// How long an export works before clients are served.
const TURN: Duration = Duration::from_micros(300);
/// The greatest length of a reply or a message of the target, in bytes.
const MAX_MESSAGE: usize = 4096;
/// How many messages of the target are handled in one turn.
const MOST_MESSAGES: usize = 16;
/// How long the source waits for the reason of a target that has ended the job.
const REASON_TIMEOUT: Duration = Duration::from_secs(1);

/// An open connection.
struct Stream {
    client: Client,
    /// The bytes that are being sent, and how many of them have left.
    piece: Vec<u8>,
    sent: usize,
    /// The name and the address of the target.
    target: String,
    /// The number of the last probe that the target has answered.
    answered: Option<u64>,
    takes_blocks: bool,
}

/// What the task does after a turn.
enum Next {
    GoesOn,
    /// It waits for a message, for a change of the job, or until the socket takes more.
    Waits,
    Ends,
}

/// A connection that has failed, with the reason if the core's text does not say it.
struct Lost(Option<String>);

/// Serves the connection of an export until the job closes it. The timer of silence limits all waits.
pub(super) async fn run(shared: Shared, node: Node, job: JobName, address: Address, wake: Rc<Notify>) {
    let (dialer, login, limit) = {
        let control = &shared.borrow().control;
        let (config, tls) = (&control.config, &control.tls);
        (
            Dialer::for_migration(config, tls),
            Login::new(config),
            config.int(key::REPL_TIMEOUT).max(1).unsigned_abs(),
        )
    };
    let lose = |Lost(reason)| {
        let input = JobInput::ConnectionLost(job);
        node.borrow_mut().fail(&mut shared.borrow_mut().server(), input, job, reason);
    };
    let target = node.borrow().describe_peer(job);
    let mut stream = match open(dialer, login, &address, Duration::from_secs(limit)).await {
        Ok(client) => {
            Stream { client, piece: Vec::new(), sent: 0, target, answered: None, takes_blocks: false }
        }
        Err(reason) => return lose(Lost(Some(reason))),
    };
    loop {
        let next = node.borrow_mut().export_turn(&mut shared.borrow_mut().server(), job, &mut stream);
        match next {
            Err(Lost(None)) => return lose(Lost(stream.last_reason().await)),
            Err(lost) => return lose(lost),
            Ok(Next::Ends) => {
                if let Some(reason) = stream.last_reason().await {
                    node.borrow_mut().add_reason(job, reason);
                }
                return;
            }
            Ok(Next::GoesOn) => {}
            Ok(Next::Waits) => tokio::select! {
                () = wake.notified() => {}
                () = stream.client.ready(stream.sent < stream.piece.len()) => {}
            },
        }
        tokio::task::yield_now().await;
    }
}

async fn open(dialer: Dialer, login: Option<Login>, to: &Address, limit: Duration) -> Result<Client, String> {
    let unable = |e| format!("Unable to connect to target node: {e}");
    let mut connection = dialer.dial(&to.ip, dialer.port_of(to), limit).await.map_err(unable)?;
    handshake(|cx| connection.poll_handshake(cx)).await.map_err(unable)?;
    let mut client = Client::new(connection);
    if let Some(login) = login {
        let failed = |why: &dyn std::fmt::Display| format!("Failed to AUTH to target node: {why}");
        let reply = client.ask(&login.request(), 0).await.map_err(|e| failed(&e))?;
        if !reply.starts_with(b"+") {
            return Err(failed(&printable(&reply)));
        }
    }
    Ok(client)
}

/// Returns a text of the target without control characters.
fn printable(text: &[u8]) -> String {
    String::from_utf8_lossy(text).replace(char::is_control, " ")
}

impl Stream {
    /// Reads the rest of the connection, and returns the reason for which the target has closed it.
    async fn last_reason(&mut self) -> Option<String> {
        let read = async {
            loop {
                match self.next_message(Stage::Frozen) {
                    Err(Lost(reason)) => return reason,
                    Ok(None) if !matches!(self.client.fill().await, Ok(1..)) => return None,
                    Ok(_) => tokio::task::coop::consume_budget().await,
                }
            }
        };
        tokio::time::timeout(REASON_TIMEOUT, read).await.ok().flatten()
    }

    /// Returns the next message, if it has arrived. The first one is the reply to ESTABLISH.
    fn next_message(&mut self, stage: Stage) -> Result<Option<Message>, Lost> {
        let malformed = || Lost(Some("The target has sent something that is not a message".to_owned()));
        let rest = self.client.rest();
        if rest.first().is_some_and(|first| *first != b'*') {
            let Some(line) = self.client.take(|it| line(it, MAX_MESSAGE)).map_err(|_| malformed())? else {
                return Ok(None);
            };
            let error =
                line.strip_prefix(b"-").map(|text| printable(text.strip_prefix(b"ERR ").unwrap_or(text)));
            return match (stage, error) {
                (Stage::Establishing, Some(text)) => Ok(Some(Message::Refused(text.into()))),
                (Stage::Establishing, None) if line == b"+OK handover" => Ok(Some(Message::Offered)),
                (Stage::Establishing, None) if line.starts_with(b"+") => Ok(Some(Message::Established)),
                (_, Some(text)) => {
                    Err(Lost(Some(format!("The target {} has ended the job: {text}", self.target))))
                }
                (_, None) => Err(malformed()),
            };
        }
        let (mut parser, limits) =
            (Parser::default(), Limits { max_bulk: MAX_MESSAGE as i64, unauthenticated: false });
        let Some(len) = parser.parse(rest, &limits).map_err(|_| malformed())? else {
            return if rest.len() > MAX_MESSAGE { Err(malformed()) } else { Ok(None) };
        };
        let message = match message_words(parser.args(rest)).map(|words| Message::parse(&words)) {
            // CAPA only shows that the target is there.
            Some(Ok(message)) => message.unwrap_or(Message::Ack),
            _ => Message::Unknown,
        };
        self.answered = probe_number(parser.args(rest)).or(self.answered);
        self.takes_blocks |= parser.args(rest).iter().eq(TAKES_BLOCKS.map(str::as_bytes));
        self.client.consume(len);
        Ok(Some(message))
    }
}

/// Returns how many bytes a call has moved, or `None` if the socket is not ready.
fn moved(result: io::Result<usize>) -> Result<Option<usize>, Lost> {
    match result {
        Ok(bytes @ 1..) => Ok(Some(bytes)),
        Err(e) if e.kind() == ErrorKind::WouldBlock => Ok(None),
        Err(e) if is_tls_error(&e) => Err(Lost(Some(e.to_string()))),
        _ => Err(Lost(None)),
    }
}

impl Cluster {
    /// Gives the reason of the target to a job that the voters have undone.
    fn add_reason(&mut self, job: JobName, reason: String) {
        let entry = self.transfers.ended.iter_mut().rfind(|entry| entry.job.name == job);
        if let Some(entry) = entry.filter(|entry| entry.job.stage == Stage::Frozen)
            && let Some((End::Failed, message)) = &mut entry.end
        {
            *message = format!("The hand-over was undone. {reason}");
            self.log.warning(&entry.summary());
        }
    }

    fn export_turn(
        &mut self,
        server: &mut Server<'_>,
        job: JobName,
        stream: &mut Stream,
    ) -> Result<Next, Lost> {
        server.tick();
        let has_messages = self.read_messages(server, job, stream)?;
        self.transfers.open.entry(job).and_modify(|it| it.waits.probes.answered = stream.answered);
        let has_output = self.write_output(server, job, stream)?;
        self.end_late_pause(server, job);
        let Some(outflow) = server.control.moves.outflows.get(&job) else { return Ok(Next::Ends) };
        let has_snapshot = self.transfers.open.get(&job).is_some_and(|it| it.snapshot.is_some());
        let is_drained = !has_snapshot && outflow.len() == 0 && stream.sent == stream.piece.len();
        let input = match self.core.job(&job).and_then(Job::waits_for) {
            Some(Wait::Connected) => Some(JobInput::Proceed(job)),
            Some(Wait::SnapshotPossible) if server.control.loading.is_some() => None,
            Some(Wait::SnapshotPossible | Wait::OutputDrained) => {
                is_drained.then_some(JobInput::Proceed(job))
            }
            Some(Wait::SnapshotSent) => (!has_snapshot).then_some(JobInput::Proceed(job)),
            _ => None,
        };
        let has_stepped = input.map(|input| self.job_input(server, input)).is_some();
        Ok(if has_messages || has_output || has_stepped { Next::GoesOn } else { Next::Waits })
    }

    /// Handles the messages that have arrived. Returns whether there may be more.
    fn read_messages(
        &mut self,
        server: &mut Server<'_>,
        job: JobName,
        stream: &mut Stream,
    ) -> Result<bool, Lost> {
        for _ in 0..MOST_MESSAGES {
            let is_open = server.control.moves.outflows.contains_key(&job);
            let Some(stage) = self.core.job(&job).filter(|_| is_open).map(|job| job.stage) else {
                return Ok(false);
            };
            match stream.next_message(stage)? {
                Some(message) => self.received(server, job, message),
                None if moved(stream.client.try_fill())?.is_none() => return Ok(false),
                None => {}
            }
        }
        Ok(true)
    }

    /// Sends for one turn. Returns whether the turn has ended although more could be sent.
    fn write_output(
        &mut self,
        server: &mut Server<'_>,
        job: JobName,
        stream: &mut Stream,
    ) -> Result<bool, Lost> {
        let begun = Instant::now();
        let Some(transfer) = self.transfers.open.get_mut(&job) else { return Ok(false) };
        let is_cut = server.control.moves.outflows.get(&job).is_some_and(|outflow| outflow.is_cut);
        if is_cut || transfer.snapshot.as_ref().is_some_and(SlotSnapshot::is_cut) {
            return Err(Lost(Some(format!(
                "The target is too slow: more data waits for {} than client-output-buffer-limit allows for a replica",
                stream.target
            ))));
        }
        loop {
            while stream.sent < stream.piece.len() {
                let rest = &stream.piece[stream.sent..];
                let Some(bytes) = moved(stream.client.try_write(rest))? else { return Ok(false) };
                stream.sent += bytes;
                if begun.elapsed() >= TURN {
                    return Ok(true);
                }
            }
            // The writes wait until the batch has ended, and the next batch waits for them.
            let piece = match transfer
                .snapshot
                .as_mut()
                .and_then(|snapshot| snapshot.next(server, stream.takes_blocks))
            {
                Some((piece, Progress::More)) => Some(piece),
                Some((mut piece, Progress::Done)) => {
                    transfer.snapshot = None;
                    write_request(&mut piece, ["CLUSTER", "SYNCSLOTS", "SNAPSHOT-EOF"].iter());
                    Some(piece)
                }
                Some((_, Progress::Lost)) => return Err(Lost(Some("Failed to perform snapshot".to_owned()))),
                None => server.control.moves.outflows.get_mut(&job).and_then(|outflow| outflow.take()),
            };
            let is_idle = piece.is_none();
            (stream.piece, stream.sent) = (piece.unwrap_or_default(), 0);
            if is_idle {
                let Some(snapshot) = transfer.snapshot.as_mut().filter(|_| server.control.loading.is_none())
                else {
                    return Ok(false);
                };
                snapshot.begin_batch(server);
                server
                    .control
                    .moves
                    .outflows
                    .entry(job)
                    .and_modify(|it| it.slots = Some(snapshot.begun().clone()));
            }
        }
    }
}
