//! Asks peers what they know of this node, before it joins the cluster.
//!
//! The questions are ordinary requests of a client, so they change nothing, and redis-server answers
//! them too. The core judges the answers ([`Saved::admission`]).

use std::collections::BTreeSet;
use std::io;
use std::time::{Duration, Instant};

use slotproof_model::view::ClusterInfo;
use slotproof_model::{Address, Admission, Objection, Rules, Saved, Validity, Witness, nodes_conf};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::settings::validity;
use crate::config::key;
use crate::engine::{Control, Shared};
use crate::replication::Origin;
use crate::resp::write_request;

/// How long a peer may take to answer.
const PATIENCE: Duration = Duration::from_millis(500);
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
    answers: Vec<Answer>,
    /// When the peers were last asked. Absent if there was none to ask.
    asked: Option<Instant>,
}

/// What a peer has answered.
struct Answer {
    address: Address,
    view: Saved,
    /// CLUSTER INFO, and the sections `replication` and `keyspace` of INFO.
    info: String,
}

impl Inquiry {
    pub(super) fn new(saved: Saved, rules: Rules) -> Self {
        Self { saved, rules, answers: Vec::new(), asked: None }
    }

    /// Asks the peers. The first time this happens before clients are served, so that clients of a
    /// node that may join notice nothing.
    ///
    /// A peer that is only slow keeps its last answer: one late answer must not let this node destroy
    /// the data of its replica.
    pub(crate) async fn ask(&mut self, shared: &Shared) {
        let mut before = std::mem::take(&mut self.answers);
        self.asked = None;
        let Some(login) = login(&shared.borrow().control) else { return };
        let me = self.saved.nodes.iter().filter(|node| node.id == self.saved.me);
        let mut asked: BTreeSet<_> = me.map(|me| (me.address.ip.clone(), me.address.port)).collect();
        // The first answers may name further nodes.
        for _ in 0..2 {
            let heard = self.witnesses(&Origin::Unknown, validity(&shared.borrow().control));
            let addresses = self.saved.witnesses(&self.rules, &heard);
            let room = (MAX_WITNESSES + 1).saturating_sub(asked.len());
            let new = addresses.into_iter().filter(|it| asked.insert((it.ip.clone(), it.port))).take(room);
            let mut questions = JoinSet::new();
            for address in new {
                let answer = tokio::time::timeout(PATIENCE, ask_one(address.clone(), login.clone()));
                questions.spawn_local(async move { (address, answer.await) });
            }
            for (address, answer) in questions.join_all().await {
                match answer {
                    Ok(answer) => self.answers.extend(answer),
                    Err(_) => self.answers.extend(before.extract_if(.., |old| old.address == address)),
                }
                self.asked = Some(Instant::now());
            }
        }
    }

    /// Returns when this node may join. Its data must be loaded. Meanwhile clients and replicas get
    /// the error LOADING, and a signal ends the node without a save.
    pub(crate) async fn wait(mut self, shared: &Shared) {
        let log = std::rc::Rc::clone(&shared.borrow().control.log);
        let (begun, mut logged) = (Instant::now(), None::<Instant>);
        let origin = match &shared.borrow().control.replication.origin {
            // An earlier start without files has left an empty append-only file.
            Origin::Unknown if shared.borrow().data.dbs[0].is_empty() => Origin::Empty,
            origin => origin.clone(),
        };
        if self.asked.is_some_and(|when| when.elapsed() > FRESH) {
            self.ask_after(Duration::ZERO, shared).await;
        }
        loop {
            let validity = validity(&shared.borrow().control);
            let is_late =
                begun.elapsed().as_millis() > Admission::patience_millis(validity.node_timeout_ms).into();
            match self.saved.admission(&self.rules, &self.witnesses(&origin, validity), is_late) {
                Admission::Join if self.asked.is_some() && self.answers.is_empty() => {
                    break log.notice(
                        "No peer has told me whether my files are up to date: they are down, or refuse my \
                         masterauth. I join the cluster.",
                    );
                }
                Admission::Join if logged.is_some() => break log.notice("I join the cluster now."),
                Admission::Join => break,
                Admission::JoinDespite(why) => {
                    break log.warning(&format!("{why}. No replica can replace me, so I join all the same."));
                }
                Admission::Wait(why) if logged.is_none_or(|when| when.elapsed() > REMINDER) => {
                    log.warning(&format!(
                        "{why}. I do not join the cluster {}. To join all the same: CONFIG SET {} no",
                        until(&why),
                        key::CLUSTER_START_ASKS_PEERS.name
                    ));
                    logged = Some(Instant::now());
                }
                Admission::Wait(_) => {}
            }
            self.ask_after(PAUSE, shared).await;
        }
    }

    /// Repeats the questions after a pause. Clients and replicas get the error LOADING meanwhile.
    async fn ask_after(&mut self, pause: Duration, shared: &Shared) {
        shared.borrow_mut().control.begin_loading(0);
        tokio::time::sleep(pause).await;
        self.ask(shared).await;
        shared.borrow_mut().control.end_loading();
    }

    /// Returns the answers as the core takes them. The peers are taken to have the `validity` of this
    /// node.
    fn witnesses(&self, origin: &Origin, validity: Validity) -> Vec<Witness<'_>> {
        let witness = |answer| Answer::witness(answer, origin, validity);
        self.answers.iter().map(witness).collect()
    }
}

impl Answer {
    fn witness(&self, origin: &Origin, validity: Validity) -> Witness<'_> {
        let down = self.info.lines().find_map(|line| line.strip_prefix("master_link_down_since_seconds:"));
        // The value is -1 if the replica has not reached its master since its own start.
        let age_ms =
            down.map_or(0, |seconds| seconds.parse().map_or(u64::MAX, |n: u64| n.saturating_mul(1000)));
        Witness {
            view: &self.view,
            has_newer_data: origin.is_behind(&self.info),
            is_outdated: validity.is_outdated(age_ms),
            is_taking_over: self.info.contains(ClusterInfo::TAKING_OVER),
        }
    }
}

/// Says what ends the wait, as a part of a sentence.
fn until(why: &Objection) -> &'static str {
    match why {
        Objection::SecondNode(_) => {
            "while that node runs. Stop it, or remove my nodes.conf to start a new node"
        }
        Objection::OldFile { .. } => {
            "before my replica has replaced me. If it is not elected, send CLUSTER FAILOVER TAKEOVER to it"
        }
        Objection::ManualFailover(_) => "before that is over",
        Objection::OldData(_) => "before my replica has replaced me, so that it keeps these writes",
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

async fn ask_one(address: Address, login: Vec<Vec<u8>>) -> io::Result<Answer> {
    let mut stream = BufReader::new(TcpStream::connect((&*address.ip, address.port)).await?);
    // Another program may have this address by now, so the password is sent only on request.
    if request(&mut stream, &[b"PING"]).await?.starts_with(b"-NOAUTH") && !login.is_empty() {
        let words: Vec<&[u8]> = [&b"AUTH"[..]].into_iter().chain(login.iter().map(Vec::as_slice)).collect();
        request(&mut stream, &words).await?;
    }
    // A manual failover that ends between two requests shows in the table of nodes, so that comes last.
    let mut info = request(&mut stream, &[b"CLUSTER", b"INFO"]).await?;
    info.extend(request(&mut stream, &[b"INFO", b"replication", b"keyspace"]).await?);
    let nodes = request(&mut stream, &[b"CLUSTER", b"NODES"]).await?;
    let view = nodes_conf::parse(&nodes).ok().flatten().ok_or(io::ErrorKind::InvalidData)?.saved;
    Ok(Answer { address, view, info: String::from_utf8_lossy(&info).into_owned() })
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
