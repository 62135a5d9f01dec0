//! Asks peers what they know of this node, before it joins the cluster.
//!
//! The questions are ordinary requests of a client, so they change nothing, and redis-server answers
//! them too, except for CLUSTER FILES. The model chooses the peers and judges the answers
//! ([`shard::Inquiry`]).

use std::collections::BTreeSet;
use std::io;
use std::ops::ControlFlow;
use std::rc::Rc;
use std::time::{Duration, Instant};

use slotproof_model::shard::{self, Answer, Contact, Decision, InquiryEvent, Limit, ReplicaData, info_field};
use slotproof_model::view::ClusterInfo;
use slotproof_model::{Address, Admission, Gap, NodeId, NodeState, Objection, Rules, nodes_conf, views};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::remarks::Remarks;
use crate::config::key;
use crate::engine::{Control, Shared};
use crate::net::{Client, Dialer, Login, probe};
use crate::persistence::Loading;
use crate::replication::copy_from_replica;
use crate::storage::{convert_files, load_journals};
use crate::trace::{ShardEvent, TraceWriter, Tracer};

/// How often the log repeats why this node stays out.
const REMINDER: Duration = Duration::from_secs(30);
/// The greatest length of an answer, in bytes.
const MAX_ANSWER: usize = 8 << 20;

/// Returns a time limit that does not depend on the node timeout.
fn limit(limit: Limit) -> Duration {
    Duration::from_millis(limit.millis(0))
}

/// The questions of a node that starts from its nodes.conf.
pub(crate) struct Inquiry {
    state: shard::Inquiry,
    rules: Rules,
    trace: Tracer,
    /// When the peers were last asked. Absent if there was none to ask.
    asked: Option<Instant>,
    /// The addresses whose refusal is in the log.
    refusers: BTreeSet<(Box<str>, u16)>,
    remarks: Remarks,
    has_view: bool,
}

impl Inquiry {
    pub(crate) fn new(core: &NodeState, rules: Rules, trace: Tracer) -> Self {
        let saved = core.saved();
        let remarks = Remarks::new(&saved);
        Self {
            state: shard::Inquiry::new(saved),
            rules,
            trace,
            asked: None,
            refusers: BTreeSet::new(),
            remarks,
            has_view: core.shard_view().is_some(),
        }
    }

    fn step(&mut self, event: InquiryEvent) -> Vec<Address> {
        let recorded = self.trace.is_on().then(|| event.clone());
        let asks = self.state.step(&self.rules, event);
        if let Some(event) = recorded {
            self.trace.shard(|| ShardEvent::Inquiry { event, asks: asks.clone() });
        }
        asks
    }

    fn decide(&self, own: shard::Own) -> Decision {
        let decision = self.state.decide(&self.rules, &own);
        self.trace.shard(|| ShardEvent::Admission { own, decision: decision.clone() });
        // The cron, which flushes the trace, does not run before the node joins.
        self.trace.write(TraceWriter::flush);
        decision
    }

    /// Asks the peers. The first time this happens before clients are served, so that clients of a
    /// node that may join notice nothing.
    pub(crate) async fn ask(&mut self, shared: &Shared) {
        self.asked = None;
        let Some((dialer, login)) = access(&shared.borrow().control) else {
            self.step(InquiryEvent::Overruled);
            return;
        };
        let mut addresses = self.step(InquiryEvent::Round);
        while !addresses.is_empty() {
            let mut questions = JoinSet::new();
            for address in addresses {
                let contact = ask_one(self.state.me(), address.clone(), dialer.clone(), login.clone());
                questions.spawn_local(async move { (address, contact.await) });
            }
            let contacts = questions.join_all().await;
            self.log_refusals(&contacts, &shared.borrow().control);
            contacts.iter().for_each(|(address, contact)| self.remarks.note(address, contact));
            addresses = self.step(InquiryEvent::Contacts(contacts));
            self.asked = Some(Instant::now());
        }
    }

    /// Warns once of each peer that refuses a question. Only the refusal of a replica keeps this node
    /// out, but any other peer may be the one that knows of newer files.
    fn log_refusals(&mut self, contacts: &[(Address, Contact)], control: &Control) {
        for (Address { ip, port, .. }, contact) in contacts {
            let text = match contact {
                Contact::Answered(answer) => answer.refusal.as_ref(),
                Contact::Refused { text, .. } => Some(text),
                _ => None,
            };
            if let Some(text) = text.filter(|_| self.refusers.insert((ip.clone(), *port))) {
                let warning =
                    format!("The peer {ip}:{port} {text}. It can't tell me whether my files are up to date.");
                control.log.warning(&warning);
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
        if self.asked.is_some_and(|when| when.elapsed() > limit(Limit::Fresh)) {
            self.ask_after(Duration::ZERO, shared).await;
        }
        let mut missing = self.note_missing_journal(None, shared);
        if shared.borrow().control.awaits_replicas() {
            self.step(InquiryEvent::MayLackWrites);
        }
        loop {
            let node_timeout = shared.borrow().control.config.int(key::CLUSTER_NODE_TIMEOUT).unsigned_abs();
            let is_late = begun.elapsed().as_millis() > Limit::Late.millis(node_timeout).into();
            let own = shared.borrow_mut().server().own_data(is_late);
            let is_behind = own.loaded.is_some_and(|loaded| loaded < self.remarks.promised);
            if is_behind {
                shared.borrow_mut().control.note_old_files();
            }
            let Decision { admission, gap, has_witness, .. } = self.decide(own);
            if let Some(is_old) = views::joins_at_once(&admission).filter(|_| self.has_view) {
                shared.borrow_mut().control.views.has_old_files = is_old || is_behind;
                return Ok(());
            }
            if admission == Admission::Join {
                missing.take().inspect(|journal| shared.borrow_mut().server().join_without(journal));
                // Files are converted only if they count, and the answers may be too old afterwards.
                if convert_files(shared).await? {
                    self.ask_after(Duration::ZERO, shared).await;
                    continue;
                }
                self.meet_replicas(shared);
            }
            let (kind, text) = match &admission {
                Admission::Join if self.asked.is_some() && !has_witness => {
                    log.notice(
                        "No peer has told me whether my files are up to date: they are down, stay out, or refuse my \
                         masterauth. I join the cluster.",
                    );
                    return Ok(());
                }
                Admission::Join => {
                    if self.remarks.is_replaced {
                        shared.borrow_mut().control.note_files_unused();
                    }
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
                Admission::Wait(Objection::OldData(who)) if *who == self.state.me() => (
                    "missing-journal",
                    format!(
                        "The journal {} is missing. It has the keys of slots that a hand-over has given to me, and \
                         my snapshot lacks them. I do not join the cluster before a replica has replaced me, or has \
                         given me that data. A replica that has restarted too needs CLUSTER FAILOVER TAKEOVER. If \
                         there is none, start me with that file. If these keys may be lost, run `slotproof cluster fix`",
                        missing.as_deref().unwrap_or_default()
                    ),
                ),
                Admission::Wait(why) => explain(why, gap.as_ref(), &self.remarks),
            };
            let text =
                format!("{text}. To join anyway: CONFIG SET {} no", key::CLUSTER_START_ASKS_PEERS.name);
            shared.borrow_mut().control.replication.set_stays_out(Some((kind, &text)));
            if logged.as_ref().is_none_or(|(what, when)| *what != text || when.elapsed() > REMINDER) {
                log.warning(&text);
                logged = Some((text, Instant::now()));
            }
            if matches!(&admission, Admission::Wait(why) if why.awaits_start()) {
                say_ready();
                match self.ask_alone(shared).await {
                    ControlFlow::Continue(()) => continue,
                    ControlFlow::Break(()) => {
                        log.notice("I join the cluster now, because an operator has changed it.");
                        return Ok(());
                    }
                }
            }
            let is_copied = match admission {
                Admission::Copy(replica) => self.copy(&replica, shared).await?,
                _ => false,
            };
            if is_copied {
                missing = self.note_missing_journal(missing.as_deref(), shared);
            }
            self.ask_after(if is_copied { Duration::ZERO } else { limit(Limit::Pause) }, shared).await;
        }
    }

    fn meet_replicas(&self, shared: &Shared) {
        for event in self.state.replicas() {
            shared.borrow_mut().server().lineage_step(event);
        }
    }

    /// Returns the name of a journal that the loaded data lacks. `before` is that of the data before it.
    fn note_missing_journal(&mut self, before: Option<&str>, shared: &Shared) -> Option<String> {
        let missing = shared.borrow().control.missing_journal();
        if missing.is_some() || before.is_some() {
            self.step(InquiryEvent::Loaded { lacks_journal: missing.is_some() });
        }
        missing
    }

    /// Replaces the data of this node by that of a replica that has answered. Returns whether that has
    /// succeeded.
    async fn copy(&self, replica: &NodeId, shared: &Shared) -> Result<bool, String> {
        let Some((address, answer)) = self.state.answer_of(*replica) else { return Ok(false) };
        let is_copied = copy_from_replica(shared, *replica, address, answer).await?;
        if is_copied {
            shared.borrow().control.log.notice(&format!("I have copied the data of my replica {replica}"));
            shared.borrow_mut().control.note_files_unused();
            load_journals(shared).await?;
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
        tokio::time::sleep(limit(Limit::Pause)).await;
        // This comes first, so that a node that has connected is asked before this one joins.
        let is_called = shared.borrow_mut().control.cluster.as_mut().is_some_and(|node| node.is_called());
        self.step(InquiryEvent::WaitedAlone { is_called });
        self.ask(shared).await;
        let control = &mut shared.borrow_mut().control;
        if control.cluster.as_ref().is_some_and(|node| node.has_joined()) {
            return ControlFlow::Break(());
        }
        control.end_loading();
        ControlFlow::Continue(())
    }
}

/// Returns the kind of an objection for INFO, and its cause and its end for an operator.
fn explain(why: &Objection, gap: Option<&(Gap, String)>, remarks: &Remarks) -> (&'static str, String) {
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
        (Objection::NoWitness, _) => match remarks.why_no_witness() {
            Some(text) => return ("no-witness", text),
            None => "no-witness",
        },
        (Objection::ManualFailover(_), _) => "manual-failover",
        (Objection::ReplicaDown(_), _) => "replica-down",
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
        Objection::ManualFailover(_) => "before that failover has finished or timed out",
        Objection::NoAnswer(_) => "before it answers, is down, or has replaced me",
        Objection::ReplicaDown(_) => "before it starts. If it is gone, send me CLUSTER FORGET with its name",
    }
}

/// Returns how peers are reached, and the login there, which is that at a master. `None` means that no
/// peer is to be asked.
fn access(control: &Control) -> Option<(Dialer, Option<Login>)> {
    let config = &control.config;
    config
        .yes(key::CLUSTER_START_ASKS_PEERS)
        .then(|| (Dialer::for_cluster(config, &control.tls), Login::new(config)))
}

async fn ask_one(me: NodeId, address: Address, dialer: Dialer, login: Option<Login>) -> Contact {
    let connect = |port: u16, patience| dialer.dial(&address.ip, port, patience);
    let stream = match connect(address.port, limit(Limit::Connect)).await {
        Ok(stream) => stream,
        // A firewall may let only the bus pass. Or the node has opened both ports just now.
        _ if connect(address.cport, limit(Limit::ConnectAgain)).await.is_ok() => {
            let Ok(stream) = connect(address.port, limit(Limit::ConnectAgain)).await else {
                return refused(&dialer, &address, "accepts connections on its bus only".into()).await;
            };
            stream
        }
        Err(e) if e.kind() == io::ErrorKind::ConnectionRefused => return Contact::Down,
        _ => return Contact::OutOfReach,
    };
    match timeout(limit(Limit::Answer), read_answer(Client::new(stream), me, login)).await {
        Ok(Ok(answer)) => Contact::Answered(Box::new(answer)),
        Ok(Err(e)) => refused(&dialer, &address, format!("refuses my questions ({e})")).await,
        Err(_) => Contact::Silent,
    }
}

/// Asks the bus of a peer that answers no questions.
async fn refused(dialer: &Dialer, address: &Address, text: String) -> Contact {
    Contact::Refused { text, bus: probe::ask(dialer, &address.ip, address.cport).await }
}

async fn read_answer(mut client: Client, me: NodeId, mut login: Option<Login>) -> io::Result<Answer> {
    // Another program may have this address by now, so the password is sent only on request.
    let mut greeting = client.ask(&[b"PING"], MAX_ANSWER).await?;
    if greeting.starts_with(b"-NOAUTH") {
        let login =
            login.take().ok_or_else(|| io::Error::other("it wants a password, and I have no masterauth"))?;
        greeting = client.ask(&login.request(), MAX_ANSWER).await?;
    }
    let mut replies = ask_all(&mut client, me).await;
    // The user `default` may need no password, and have fewer rights than `masteruser`.
    if let Some(login) = login.filter(|_| replies.iter().flatten().any(|it| is_denied(it))) {
        greeting = client.ask(&login.request(), MAX_ANSWER).await?;
        replies = ask_all(&mut client, me).await;
    }
    // A server at `maxclients` closes the connection after its first words.
    let explained = |e| if greeting.starts_with(b"-") { io::Error::other(quoted(&greeting)) } else { e };
    let replies = replies.map_err(explained)?;
    let [cluster_info, info, report, nodes] = &replies;
    let text = String::from_utf8_lossy(&[&cluster_info[..], info].concat()).into_owned();
    let refuses = |reply: &Vec<u8>| format!("refuses my questions ({})", quoted(reply));
    let mut answer = read_info(&text);
    answer.refusal = replies.iter().find(|it| is_denied(it)).map(refuses);
    if info_field(&text, "loading") == Some("1") || replies.iter().any(|it| it.starts_with(b"-LOADING")) {
        return Ok(answer);
    }
    let Some(view) = nodes_conf::parse(nodes).ok().flatten() else {
        let denied = is_denied(nodes) && is_denied(&greeting);
        let error = io::Error::other(quoted(nodes));
        return Err(if denied { error } else { explained(error) });
    };
    // Only Slotproof knows CLUSTER FILES, so another error there is no refusal.
    let failed = [cluster_info, info].into_iter().find(|reply| reply.starts_with(b"-"));
    answer.view = Some(view.saved);
    answer.refusal = failed.map(refuses).or(answer.refusal);
    answer.report = String::from_utf8_lossy(report).parse().unwrap_or_default();
    Ok(answer)
}

/// Whether a reply says that the user lacks a right.
fn is_denied(reply: &[u8]) -> bool {
    reply.starts_with(b"-NOPERM")
}

/// Reads CLUSTER INFO, and the sections `persistence`, `replication` and `keyspace` of INFO.
fn read_info(info: &str) -> Answer {
    let (field, mut answer) = (|name| info_field(info, name), Answer::default());
    let offset = field("slave_repl_offset").and_then(|offset| offset.parse().ok());
    answer.stream = (field("master_replid").unwrap_or_default().to_owned(), offset.unwrap_or(0));
    answer.data = ReplicaData::from_info(info).map(Into::into);
    answer.is_taking_over = info.contains(ClusterInfo::TAKING_OVER);
    answer.is_loading = field("loading_total_bytes").is_some_and(|bytes| bytes != "0");
    answer.unapplied = field("slave_unapplied_write").map(|write| quoted(write.as_bytes()));
    answer
}

/// Returns the replies to CLUSTER INFO, INFO, CLUSTER FILES and CLUSTER NODES. A manual failover that
/// ends between two requests shows in the table of nodes, so that comes last.
async fn ask_all(client: &mut Client, me: NodeId) -> io::Result<[Vec<u8>; 4]> {
    Ok([
        client.ask(&[b"CLUSTER", b"INFO"], MAX_ANSWER).await?,
        client.ask(&[b"INFO", b"persistence", b"replication", b"keyspace"], MAX_ANSWER).await?,
        client.ask(&[b"CLUSTER", b"FILES", me.as_bytes()], MAX_ANSWER).await?,
        client.ask(&[b"CLUSTER", b"NODES"], MAX_ANSWER).await?,
    ])
}
