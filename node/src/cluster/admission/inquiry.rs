//! Asks peers what they know of this node, before it joins the cluster.
//!
//! The questions are ordinary requests of a client, so they change nothing, and redis-server answers
//! them too, except for CLUSTER FILES. The core judges the answers ([`Saved::admission`]).

use std::collections::BTreeSet;
use std::io;
use std::ops::ControlFlow;
use std::rc::Rc;
use std::time::{Duration, Instant};

use slotproof_model::view::ClusterInfo;
use slotproof_model::{
    Address, Admission, Busy, FileReport, Gap, NodeId, Objection, Progress, Return, Rules, Saved, Witness,
    nodes_conf,
};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::config::key;
use crate::engine::{Control, Shared};
use crate::persistence::Loading;
use crate::persistence::aof::boot_number;
use crate::replication::copy_from_replica;
use crate::replication::{Origin, ReplicaData, info_field, probe};
use crate::resp::write_request;

/// How long a peer may take to accept a connection, and then to answer.
const PATIENCE: Duration = Duration::from_millis(500);
/// How long a peer may take to accept a further connection, after the first one has failed.
const SHORT_PATIENCE: Duration = Duration::from_millis(200);
/// The time between two questions to a peer, while this node stays out.
const PAUSE: Duration = Duration::from_millis(200);
/// If the data takes longer than this to load, the peers are asked again afterwards.
const FRESH: Duration = Duration::from_secs(1);
/// How often the log repeats why this node stays out.
const REMINDER: Duration = Duration::from_secs(30);
/// The greatest length of an answer, in bytes.
const MAX_ANSWER: u64 = 8 << 20;
/// The greatest number of peers that are asked.
const MAX_WITNESSES: usize = 16;

/// The questions of a node that starts from its nodes.conf, and the last answers.
pub(crate) struct Inquiry {
    saved: Saved,
    rules: Rules,
    /// The last answer from each address at which a node runs.
    answers: Vec<Answer>,
    /// When the peers were last asked. Absent if there was none to ask.
    asked: Option<Instant>,
    /// Whether another node runs that cannot be asked.
    has_company: bool,
    /// How often no other node has answered.
    turn: usize,
}

/// What a peer has answered.
struct Answer {
    address: Address,
    /// Its table of nodes. Absent if it was too busy to tell it.
    view: Option<Saved>,
    /// CLUSTER INFO, and the sections `persistence`, `replication` and `keyspace` of INFO.
    info: String,
    /// What this node has last reported to it about its files.
    report: FileReport,
    /// Present if it has not answered all questions: the cause, and its words for an operator.
    gap: Option<(Gap, String)>,
}

/// How a question to a peer has ended.
enum Outcome {
    Answered(Box<Answer>),
    /// The connection was accepted, and no answer came in time.
    Silent,
    /// The connection was neither accepted nor refused.
    OutOfReach,
    /// A program runs there that does not tell what it knows, and may be a replica of this node. The
    /// text says what it has answered.
    Refused(String),
    /// A program runs there that does not tell what it knows, and is not a replica of this node.
    Stranger,
    /// No node runs there.
    Down,
}

impl Inquiry {
    pub(crate) fn new(saved: Saved, rules: Rules) -> Self {
        Self { saved, rules, answers: Vec::new(), asked: None, has_company: false, turn: 0 }
    }

    /// Asks the peers. The first time this happens before clients are served, so that clients of a
    /// node that may join notice nothing.
    ///
    /// A peer that is only slow keeps its last answer: one late answer must not let this node destroy
    /// the data of its replica.
    pub(crate) async fn ask(&mut self, shared: &Shared) {
        let mut before = std::mem::take(&mut self.answers);
        self.asked = None;
        let Some(login) = login(&shared.borrow().control) else {
            self.has_company = true;
            return;
        };
        let me = self.saved.nodes.iter().filter(|node| node.id == self.saved.me);
        let mut asked: BTreeSet<_> = me.map(|me| (me.address.ip.clone(), me.address.port)).collect();
        // The first answers may name further nodes.
        for _ in 0..2 {
            let heard = self.witnesses(&Origin::Unknown);
            let addresses = self.saved.witnesses(&self.rules, &heard, self.turn);
            let room = (MAX_WITNESSES + 1).saturating_sub(asked.len());
            let new = addresses.into_iter().filter(|it| asked.insert((it.ip.clone(), it.port))).take(room);
            let mut questions = JoinSet::new();
            for address in new {
                let answer = ask_one(self.saved.me, address.clone(), login.clone());
                questions.spawn_local(async move { (address, answer.await) });
            }
            for (address, answer) in questions.join_all().await {
                let old = before.extract_if(.., |old| old.address == address).next();
                let old = old.filter(|old| old.gap.is_none());
                self.has_company |= matches!(answer, Outcome::Refused(_) | Outcome::Stranger);
                let with_gap = |gap: Gap, text: String| Answer {
                    gap: Some((gap, text)),
                    ..Answer::without_view(address.clone(), String::new())
                };
                self.answers.extend(match answer {
                    Outcome::Answered(answer) => Some(*answer),
                    Outcome::Silent => old.or(Some(Answer::without_view(address, String::new()))),
                    Outcome::OutOfReach => old.or(Some(with_gap(Gap::OutOfReach, "is out of reach".into()))),
                    Outcome::Refused(text) => Some(with_gap(Gap::Refuses, text)),
                    Outcome::Stranger | Outcome::Down => None,
                });
                self.asked = Some(Instant::now());
            }
        }
    }

    /// Returns when this node may join. Its data must be loaded. Meanwhile clients and replicas get
    /// the error LOADING, and a signal ends the node without a save. An error ends the start.
    ///
    /// `say_ready` is called if the node waits for a first other node. A supervisor may start that one only
    /// after this one is ready.
    pub(crate) async fn wait(self, shared: &Shared, say_ready: &mut dyn FnMut()) -> Result<(), String> {
        let result = self.stay_out(shared, say_ready).await;
        shared.borrow_mut().control.replication.set_stays_out(None);
        result
    }

    async fn stay_out(mut self, shared: &Shared, say_ready: &mut dyn FnMut()) -> Result<(), String> {
        let log = Rc::clone(&shared.borrow().control.log);
        shared.borrow_mut().server().note_loaded();
        let (begun, mut logged) = (Instant::now(), None::<(String, Instant)>);
        if self.asked.is_some_and(|when| when.elapsed() > FRESH) {
            self.ask_after(Duration::ZERO, shared).await;
        }
        loop {
            let node_timeout = shared.borrow().control.config.int(key::CLUSTER_NODE_TIMEOUT).unsigned_abs();
            let is_late = begun.elapsed().as_millis() > Admission::patience_millis(node_timeout).into();
            let origin = shared.borrow_mut().server().origin();
            let heard = self.witnesses(&origin);
            let me = self.saved.me.to_string();
            let (busy, gaps): (Vec<Busy>, Vec<_>) =
                self.answers.iter().filter_map(|answer| answer.busy(&me, &origin, is_late, &heard)).unzip();
            let (loaded, has_company) = (shared.borrow_mut().server().loaded_progress(), self.has_company);
            let start = Return { loaded, boot: boot_number(), is_late, has_company };
            let admission = self.saved.admission(&self.rules, start, &heard, &busy);
            let (kind, text) = match &admission {
                Admission::Join if self.asked.is_some() && heard.is_empty() => {
                    log.notice(
                        "No peer has told me whether my files are up to date: they are down, or refuse my \
                         masterauth. I join the cluster.",
                    );
                    return Ok(());
                }
                Admission::Join => {
                    logged.inspect(|_| log.notice("I join the cluster now."));
                    return Ok(());
                }
                Admission::Copy(replica) => (
                    "copies-replica",
                    format!(
                        "My replica {replica} has writes that are not in my files. I do not join the cluster before \
                         I have copied its data, or it has replaced me"
                    ),
                ),
                Admission::Wait(why) => {
                    let gap = self.gap_of(why, &heard, busy.iter().zip(&gaps));
                    explain(why, gap)
                }
            };
            let text =
                format!("{text}. To join all the same: CONFIG SET {} no", key::CLUSTER_START_ASKS_PEERS.name);
            shared.borrow_mut().control.replication.set_stays_out(Some((kind, &text)));
            if logged.as_ref().is_none_or(|(what, when)| *what != text || when.elapsed() > REMINDER) {
                log.warning(&text);
                logged = Some((text, Instant::now()));
            }
            if admission == Admission::Wait(Objection::NoWitness) {
                say_ready();
                match self.ask_alone(shared).await {
                    ControlFlow::Continue(()) => continue,
                    ControlFlow::Break(()) => return Ok(()),
                }
            }
            let is_copied = match admission {
                Admission::Copy(replica) => self.copy(&replica, shared).await?,
                _ => false,
            };
            self.ask_after(if is_copied { Duration::ZERO } else { PAUSE }, shared).await;
        }
    }

    /// Returns why the replica that an objection names has not answered, if that is known.
    fn gap_of<'a>(
        &self,
        why: &Objection,
        heard: &[Witness<'_>],
        mut busy: impl Iterator<Item = (&'a Busy, &'a Option<(Gap, String)>)>,
    ) -> Option<&'a (Gap, String)> {
        let Objection::NoAnswer(replica) = why else { return None };
        let views = || heard.iter().map(|witness| witness.view).chain([&self.saved]);
        let is_it = |(Busy::Loading(at) | Busy::Silent(at)): &Busy| {
            let mut nodes = views().flat_map(|view| &view.nodes);
            nodes.any(|node| node.id == *replica && node.address.ip == at.ip && node.address.port == at.port)
        };
        busy.find(|(busy, _)| is_it(busy))?.1.as_ref()
    }

    /// Replaces the data of this node by that of a replica that has answered. Returns whether that has
    /// succeeded.
    async fn copy(&self, replica: &NodeId, shared: &Shared) -> Result<bool, String> {
        let is_it = |answer: &&Answer| answer.view.as_ref().is_some_and(|view| view.me == *replica);
        let Some(Answer { address, info, .. }) = self.answers.iter().find(is_it) else { return Ok(false) };
        let is_copied = copy_from_replica(shared, *replica, address, info).await?;
        if is_copied {
            shared.borrow().control.log.notice(&format!("I have copied the data of my replica {replica}"));
        }
        Ok(is_copied)
    }

    /// Repeats the questions after a pause. Clients and replicas get the error LOADING meanwhile.
    async fn ask_after(&mut self, pause: Duration, shared: &Shared) {
        shared.borrow_mut().control.begin_loading(0);
        tokio::time::sleep(pause).await;
        self.ask(shared).await;
        shared.borrow_mut().control.end_loading();
    }

    /// Like [`Self::ask_after`], but this node answers questions meanwhile: other nodes may wait for a
    /// first witness too. `Break` means that a command of an operator has made it join.
    async fn ask_alone(&mut self, shared: &Shared) -> ControlFlow<()> {
        shared.borrow_mut().control.loading = Some(Loading { is_alone: true, ..Loading::default() });
        tokio::time::sleep(PAUSE).await;
        // This comes first, so that a node that has connected is asked before this one joins.
        self.has_company |= shared.borrow_mut().control.cluster.as_mut().is_some_and(|node| node.is_called());
        self.turn += 1;
        self.ask(shared).await;
        let control = &mut shared.borrow_mut().control;
        if control.cluster.as_ref().is_some_and(|node| node.has_joined()) {
            return ControlFlow::Break(());
        }
        control.end_loading();
        ControlFlow::Continue(())
    }

    /// Returns the answers as the core takes them.
    fn witnesses(&self, origin: &Origin) -> Vec<Witness<'_>> {
        let me = self.saved.me.to_string();
        self.answers.iter().filter_map(|answer| answer.witness(&me, origin)).collect()
    }
}

impl Answer {
    fn without_view(address: Address, info: String) -> Self {
        Self { address, view: None, info, report: FileReport::default(), gap: None }
    }

    fn witness(&self, me: &str, origin: &Origin) -> Option<Witness<'_>> {
        Some(Witness {
            view: self.view.as_ref()?,
            newer_data: self.newer_data(me, origin).filter(|_| self.unapplied_write().is_none()),
            report: self.report,
            is_taking_over: self.info.contains(ClusterInfo::TAKING_OVER),
        })
    }

    fn newer_data(&self, me: &str, origin: &Origin) -> Option<Progress> {
        origin.newer_data(me, &ReplicaData::from_info(&self.info)?)
    }

    fn unapplied_write(&self) -> Option<&str> {
        info_field(&self.info, "slave_unapplied_write")
    }

    /// Returns how the core takes this answer if something is missing in it, and the gap if there is one.
    ///
    /// A node that only stays out answers LOADING too, but has no file to load. It counts as silent, so
    /// that two nodes do not wait for each other forever.
    fn busy(
        &self,
        me: &str,
        origin: &Origin,
        is_late: bool,
        heard: &[Witness<'_>],
    ) -> Option<(Busy, Option<(Gap, String)>)> {
        let write = self.unapplied_write().filter(|_| self.newer_data(me, origin).is_some());
        let incomplete = write.map(|write| (Gap::Incomplete, quoted(write.as_bytes())));
        if let Some((gap, text)) = self.gap.clone().or(incomplete) {
            return Some((gap.as_busy(&self.address, is_late, heard)?, Some((gap, text))));
        }
        let loads = info_field(&self.info, "loading_total_bytes").is_some_and(|bytes| bytes != "0");
        let busy = if loads { Busy::Loading } else { Busy::Silent };
        self.view.is_none().then(|| (busy(self.address.clone()), None))
    }
}

/// Returns the kind of an objection for INFO, and its cause and its end for an operator.
fn explain(why: &Objection, gap: Option<&(Gap, String)>) -> (&'static str, String) {
    let kind = match (why, gap) {
        (Objection::NoAnswer(replica), Some((Gap::Incomplete, write))) => {
            let text = format!(
                "My replica {replica} has newer data than my files, but lacks a write ({write}). I neither copy that \
                 data nor replace it. Start me with my latest files"
            );
            return ("incomplete-replica", text);
        }
        (Objection::NoAnswer(_), Some((gap, text))) => {
            let kind = if *gap == Gap::Refuses { "replica-refuses" } else { "replica-silent" };
            let end = "before it answers, is down, or has replaced me";
            return (kind, format!("{why}: it {text}. I do not join the cluster {end}"));
        }
        (Objection::NoAnswer(_), None) => "replica-silent",
        (Objection::SecondNode(_), _) => "second-node",
        (Objection::OldFile { .. }, _) => "old-config",
        (Objection::OldData(_), _) => "old-backup",
        (Objection::NoWitness, _) => "no-witness",
        (Objection::ManualFailover(_), _) => "manual-failover",
    };
    (kind, format!("{why}. I do not join the cluster {}", until(why)))
}

/// Returns the start of a text of a peer, for one line of the log.
fn quoted(text: &[u8]) -> String {
    String::from_utf8_lossy(&text[..text.len().min(200)]).trim_end().replace(char::is_control, "?")
}

/// Says what ends the wait, as a part of a sentence.
fn until(why: &Objection) -> &'static str {
    match why {
        Objection::SecondNode(_) => {
            "while that node runs. Stop it, or remove my nodes.conf to start a new node"
        }
        Objection::OldFile { .. } => {
            "before a replica has replaced me. If it is not elected, send CLUSTER FAILOVER TAKEOVER to it. If there \
             is none, start me with my latest files. If this restore is intended, run `slotproof cluster fix`"
        }
        Objection::OldData(_) => {
            "before a replica has replaced me, or has given me that data. If there is none, start me with my latest \
             files. If this restore is intended, run `slotproof cluster fix`"
        }
        Objection::NoWitness => "before one of them starts",
        Objection::ManualFailover(_) => "before that is over",
        Objection::NoAnswer(_) => "before it answers, is down, or has replaced me",
    }
}

/// Returns the arguments of AUTH for the peers, which are those for a master. They are empty without a
/// password. `None` means that no peer is to be asked.
fn login(control: &Control) -> Option<Vec<Vec<u8>>> {
    let config = &control.config;
    let words = [key::MASTERUSER, key::MASTERAUTH].map(|key| config.bytes(key));
    let words = words.into_iter().filter(|word| !word.is_empty()).map(<[u8]>::to_vec);
    config.yes(key::CLUSTER_START_ASKS_PEERS).then(|| words.collect())
}

async fn ask_one(me: NodeId, address: Address, login: Vec<Vec<u8>>) -> Outcome {
    let connect = |port: u16, patience| timeout(patience, TcpStream::connect((address.ip.to_string(), port)));
    let stream = match connect(address.port, PATIENCE).await {
        Ok(Ok(stream)) => stream,
        // A firewall may let only the bus pass. Or the node has opened both ports just now.
        _ if matches!(connect(address.cport, SHORT_PATIENCE).await, Ok(Ok(_))) => {
            let Ok(Ok(stream)) = connect(address.port, SHORT_PATIENCE).await else {
                return refused(me, &address, "accepts connections on its bus only".into()).await;
            };
            stream
        }
        Ok(Err(e)) if e.kind() == io::ErrorKind::ConnectionRefused => return Outcome::Down,
        _ => return Outcome::OutOfReach,
    };
    match timeout(PATIENCE, read_answer(BufReader::new(stream), me, address.clone(), login)).await {
        Ok(Ok(answer)) => Outcome::Answered(Box::new(answer)),
        Ok(Err(e)) => refused(me, &address, format!("refuses my questions ({e})")).await,
        Err(_) => Outcome::Silent,
    }
}

/// Judges a peer that answers no questions. Its bus may still tell that it does not follow this node,
/// for example because it has replaced it.
async fn refused(me: NodeId, address: &Address, text: String) -> Outcome {
    match probe::header_at(&address.ip, address.cport).await {
        Ok(header) if header.master != Some(me) => Outcome::Stranger,
        Err(e) if e.kind() == io::ErrorKind::ConnectionRefused => Outcome::Stranger,
        _ => Outcome::Refused(text),
    }
}

async fn read_answer(
    mut stream: BufReader<TcpStream>,
    me: NodeId,
    address: Address,
    login: Vec<Vec<u8>>,
) -> io::Result<Answer> {
    // Another program may have this address by now, so the password is sent only on request.
    let mut greeting = request(&mut stream, &[b"PING"]).await?;
    let wants_password = greeting.starts_with(b"-NOAUTH");
    if wants_password && login.is_empty() {
        return Err(io::Error::other("it wants a password, and I have no masterauth"));
    }
    if wants_password {
        let words: Vec<&[u8]> = [&b"AUTH"[..]].into_iter().chain(login.iter().map(Vec::as_slice)).collect();
        greeting = request(&mut stream, &words).await?;
    }
    // A server at `maxclients` closes the connection after its first words.
    let explained = |e| if greeting.starts_with(b"-") { io::Error::other(quoted(&greeting)) } else { e };
    let replies = ask_all(&mut stream, me).await.map_err(explained)?;
    let [cluster_info, info, report, nodes] = &replies;
    let text = String::from_utf8_lossy(&[&cluster_info[..], info].concat()).into_owned();
    if info_field(&text, "loading") == Some("1") || replies.iter().any(|it| it.starts_with(b"-LOADING")) {
        return Ok(Answer::without_view(address, text));
    }
    let Some(view) = nodes_conf::parse(nodes).ok().flatten() else {
        return Err(explained(io::Error::other(quoted(nodes))));
    };
    // Only Slotproof knows CLUSTER FILES, so an error there is no refusal.
    let refusal = [cluster_info, info].into_iter().find(|reply| reply.starts_with(b"-"));
    let gap = refusal.map(|reply| (Gap::Refuses, format!("refuses my questions ({})", quoted(reply))));
    let report = String::from_utf8_lossy(report).parse().unwrap_or_default();
    Ok(Answer { address, view: Some(view.saved), info: text, report, gap })
}

/// Returns the replies to CLUSTER INFO, INFO, CLUSTER FILES and CLUSTER NODES. A manual failover that
/// ends between two requests shows in the table of nodes, so that comes last.
async fn ask_all(stream: &mut BufReader<TcpStream>, me: NodeId) -> io::Result<[Vec<u8>; 4]> {
    Ok([
        request(stream, &[b"CLUSTER", b"INFO"]).await?,
        request(stream, &[b"INFO", b"persistence", b"replication", b"keyspace"]).await?,
        request(stream, &[b"CLUSTER", b"FILES", me.as_bytes()]).await?,
        request(stream, &[b"CLUSTER", b"NODES"]).await?,
    ])
}

/// Sends a request, and returns the text of the reply. Of a status or an error it returns the line.
async fn request(stream: &mut BufReader<TcpStream>, words: &[&[u8]]) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    write_request(&mut bytes, words.iter());
    stream.write_all(&bytes).await?;
    let mut line = String::new();
    (&mut *stream).take(1024).read_line(&mut line).await?;
    let Some(len) = line.strip_prefix('$') else { return Ok(line.into_bytes()) };
    let len = len
        .trim_end()
        .parse::<u64>()
        .ok()
        .filter(|len| *len <= MAX_ANSWER)
        .ok_or(io::ErrorKind::InvalidData)?;
    let mut text = vec![0; len as usize + 2];
    stream.read_exact(&mut text).await?;
    text.truncate(len as usize);
    Ok(text)
}
