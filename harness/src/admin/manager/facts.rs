//! What a survey reads of a node beside its view: INFO, settings, jobs, and numbers of keys. A command reads what it
//! needs, and each finding is derived from what was read last.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use slotproof_model::{NodeId, SLOTS, Slot};

use super::candidate::Candidate;
use super::jobs::Record;
use super::parallel::side_by_side;
use super::server::Server;
use super::settings::Settings;
use super::{Member, Survey};
use crate::admin::client::info::{Info, Told, refusal};
use crate::admin::client::short;
use crate::admin::observe::{Policy, Reading};
use crate::admin::resp::Value;
use crate::admin::{Error, Result, failed};

/// Names of at most `EXAMPLES` keys are read for a slot, and for at most `SLOTS_WITH_EXAMPLES`
/// slots of a node.
const EXAMPLES: usize = 3;
const SLOTS_WITH_EXAMPLES: usize = 100;

/// A node, and the host and the port that clients are given for it.
pub(crate) type Endpoint = (NodeId, String, u16);

/// What a node has reported. Each field is empty until it is read. Maps have numbers of keys by slot.
#[derive(Clone, Debug, Default)]
pub(crate) struct Facts {
    pub(crate) reading: Option<Arc<Reading>>,
    /// The program that it runs. For saved views, the operator names it.
    pub(crate) server: Option<Server>,
    /// The directives that the protocol reads.
    pub(crate) settings: Settings,
    /// When its append-only file gets a write, if it has one.
    pub(crate) policy: Option<Policy>,
    /// Its jobs of atomic migration, or why it does not list them.
    pub(crate) jobs: Option<Told<Vec<Record>>>,
    /// The number of all its keys.
    pub(crate) keys: Option<usize>,
    /// The keys that a master shows of the slots that were [counted](Survey::count_keys).
    counted: BTreeMap<u16, usize>,
    /// The keys that a master shows of slots which it neither owns nor imports.
    pub(crate) foreign: BTreeMap<u16, usize>,
    /// Names of some of these keys, for the first slots.
    pub(crate) examples: BTreeMap<u16, Vec<String>>,
    /// The number of further such keys, whose slots the master does not show, or why a job makes it unknown.
    pub(crate) hidden: Option<Told<usize>>,
    /// These hidden keys, after a repair has [located](Survey::locate_hidden) them.
    pub(crate) located: BTreeMap<u16, usize>,
    /// The addresses that it gives to clients.
    pub(crate) endpoints: BTreeSet<Endpoint>,
    /// What a replica says about its data.
    pub(crate) candidate: Candidate,
    /// The requests of [`Survey::read_all`] that it has refused, with the reasons.
    pub(crate) refused: Vec<String>,
}

impl Survey {
    /// Reads all facts of all members, for an audit. A refused request is noted, and a member that does not
    /// answer becomes absent.
    pub(crate) fn read_all(&mut self) {
        // Counting keys takes a few requests for each thousand slots.
        let limit = self.access.patience.saturating_mul(6).max(Duration::from_secs(1));
        let open = Vec::from_iter(BTreeSet::from_iter(self.members.iter().flat_map(Member::marks)));
        for (id, read) in self.ask_each(limit, move |member| member.read_all(&open)) {
            if let Err(why) = read {
                let lost = self.members.extract_if(.., |it| it.id == id);
                self.absent.extend(lost.map(|it| it.absent(why.clone())));
            }
        }
    }

    /// Asks all members at the same time, and returns their answers. A member that takes longer than
    /// `limit` becomes absent.
    pub(crate) fn ask_each<T: Send + 'static>(
        &mut self,
        limit: Duration,
        ask: impl Fn(&mut Member) -> T + Send + Sync + 'static,
    ) -> Vec<(NodeId, T)> {
        let late = |it: &Member| it.absent(failed(format!("{}: no reply in time", it.address())));
        let late = Vec::from_iter(self.members.iter().map(late));
        let members = std::mem::take(&mut self.members);
        let answers = side_by_side(members, limit, move |mut member| (ask(&mut member), member));
        let mut all = Vec::with_capacity(answers.len());
        for (late, answer) in late.into_iter().zip(answers) {
            match answer {
                Some((answer, member)) => {
                    all.push((member.id, answer));
                    self.members.push(member);
                }
                None => self.absent.push(late),
            }
        }
        all
    }

    /// Sends INFO to all members. Replicas come first, because a later reading of a replica could be ahead
    /// of its master's.
    pub(crate) fn read_info(&mut self) {
        let mut members = Vec::from_iter(&mut self.members);
        members.sort_by_key(|member| member.is_master());
        for member in members {
            member.facts.reading = Reading::take_sections(&mut member.peer, &[]).ok().map(Arc::new);
        }
    }

    /// Returns the last reading of a member, if it has answered.
    pub(crate) fn reading(&self, id: &NodeId) -> Option<&Reading> {
        self.member(id)?.reading()
    }

    /// Whether a master with slots is known to be linearizable.
    pub(crate) fn has_views(&mut self) -> bool {
        self.any_owner(Reading::is_linearizable)
    }

    /// Whether such a master keeps its views beside nodes without the setting.
    pub(crate) fn insists_on_views(&mut self) -> bool {
        self.any_owner(Reading::insists_on_view)
    }

    fn any_owner(&mut self, says: fn(&Reading) -> bool) -> bool {
        let mut owners = self.masters_mut().filter(|it| !it.slots.is_empty());
        owners.any(|it| Reading::take(&mut it.peer).is_ok_and(|it| says(&it)))
    }

    /// Counts the keys of these slots at each master, in place of earlier counts.
    pub(crate) fn count_keys(&mut self, slots: &[u16]) -> Result<()> {
        self.masters_mut().try_for_each(|master| master.count_keys(slots))
    }

    /// Returns the masters that are known to hold keys of a slot, with the number of keys.
    pub(crate) fn holders(&self, slot: u16) -> Vec<(NodeId, usize)> {
        let held = |it: &Member| {
            let Facts { counted, foreign, located, .. } = &it.facts;
            Some((it.id, *[counted, foreign, located].into_iter().find_map(|keys| keys.get(&slot))?))
        };
        self.masters().filter_map(held).collect()
    }

    /// Counts the keys that each master shows of foreign slots.
    pub(crate) fn count_foreign(&mut self) -> Result<()> {
        self.masters_mut().try_for_each(Member::count_foreign)
    }

    /// Counts the keys that each master hides. Nothing is changed.
    pub(crate) fn count_hidden(&mut self) -> Result<()> {
        self.masters_mut().try_for_each(|master| {
            let counted = master.peer.hidden_keys();
            master.facts.note_hidden(counted)
        })
    }

    /// Finds the slots of all hidden keys. Only a repair may call this, because it sends SETSLOT to
    /// masters that hide keys.
    pub(crate) fn locate_hidden(&mut self) -> Result<()> {
        self.masters_mut().try_for_each(|it| it.peer.locate_hidden_keys().map(|keys| it.facts.located = keys))
    }
}

impl Member {
    /// Returns its last reading, if it has answered.
    pub(crate) fn reading(&self) -> Option<&Reading> {
        self.facts.reading.as_deref()
    }

    /// Sends INFO and CLUSTER INFO, and keeps the reading.
    pub(crate) fn read_state(&mut self) -> Result<Arc<Reading>> {
        self.facts.reading = None;
        Ok(Arc::clone(self.facts.reading.insert(Arc::new(Reading::take(&mut self.peer)?))))
    }

    /// Reads its state, its program, its settings and its jobs, and returns the first two.
    ///
    /// # Errors
    /// When the connection fails, or the node refuses INFO or CLUSTER INFO.
    pub(crate) fn read_setup(&mut self) -> Result<(Arc<Reading>, Server)> {
        let reading = self.read_state()?;
        let peer = &mut self.peer;
        if let Some(why) = reading.info.as_ref().err().or(reading.cluster.as_ref().err()) {
            return Err(failed(format!("{}: {why}", peer.address())));
        }
        let mut server = Server::new(|name| reading.field(name), reading.cluster_rules(peer)?.as_deref());
        if server.hands_over() && !peer.hands_over()? {
            server = server.without_jobs();
        }
        self.facts.server = Some(server.clone());
        self.facts.settings = Settings::read(peer)?;
        self.read_jobs(&reading)?;
        let has_file = reading.has_aof() == Some(true) || reading.says("handover_files", "aof");
        self.facts.policy = has_file.then(|| Policy::read(&mut self.peer)).transpose()?;
        Ok((reading, server))
    }

    /// Asks for its jobs. `reading` is its present one.
    pub(crate) fn read_jobs(&mut self, reading: &Reading) -> Result<()> {
        self.peer.jobs_given(self.id, reading).map(|jobs| self.facts.jobs = Some(jobs))
    }

    /// Returns why it has not listed its jobs.
    pub(crate) fn unlisted_jobs(&self) -> Option<&String> {
        self.facts.jobs.as_ref()?.as_ref().err()
    }

    pub(crate) fn count_keys(&mut self, slots: &[u16]) -> Result<()> {
        self.peer.keys_in_slots(slots).map(|keys| self.facts.counted = keys)
    }

    pub(crate) fn count_foreign(&mut self) -> Result<()> {
        self.foreign_keys().map(|keys| self.facts.foreign = keys)
    }

    /// Returns the slots that this node neither owns nor imports although it holds keys of them,
    /// with the number of keys. A job of an atomic migration counts as an import.
    ///
    /// A slot may move during the search. Therefore the node is asked for its jobs, then again which
    /// slots it owns, and then for its keys.
    ///
    /// # Errors
    /// When the node does not answer, or its answer is invalid.
    fn foreign_keys(&mut self) -> Result<BTreeMap<u16, usize>> {
        let foreign: Vec<u16> = (0..SLOTS).filter(|s| !self.slots.contains(Slot::new(*s))).collect();
        let mut held = self.peer.keys_in_slots(&foreign)?;
        if held.is_empty() {
            return Ok(held);
        }
        let jobs = self.peer.jobs(self.id)?.map_err(|why| {
            failed(format!(
                "it is not known whether {} imports the slots of some keys: {why}",
                self.address()
            ))
        })?;
        for job in jobs.iter().filter(|job| job.is_import && job.is_live()) {
            job.slots().iter().for_each(|slot| _ = held.remove(&slot.into()));
        }
        let now = self.peer.view()?.saved;
        let own = now.nodes.iter().find(|n| n.id == now.me).map(|n| &n.slots);
        held.retain(|slot, _| {
            let slot = Slot::new(*slot);
            !own.is_some_and(|own| own.contains(slot)) && !now.importing.contains_key(&slot)
        });
        self.peer.keys_in_slots(&held.into_keys().collect::<Vec<_>>())
    }

    /// # Errors
    /// When the connection fails. A refused request is no error.
    fn read_all(&mut self, open: &[u16]) -> Result<()> {
        let reading = self.read_state()?;
        self.read_jobs(&reading)?;
        let refusals = [reading.info.as_ref().err(), reading.cluster.as_ref().err(), self.unlisted_jobs()];
        self.facts.refused = refusals.into_iter().flatten().cloned().collect();
        match endpoints(self)? {
            Ok(endpoints) => self.facts.endpoints = endpoints,
            Err(why) => self.facts.refused.push(why),
        }
        if reading.info.is_ok() && !self.is_master() {
            self.facts.candidate = Candidate::with(&mut self.peer, &reading)?;
            self.facts.refused.extend(self.facts.candidate.unknown.clone());
        }
        // DBSIZE of Redis 8.4 may leave out keys that the node hides, and it counts one database.
        let all = reading.info.as_ref().map_or(0, Info::keys_of_all_databases);
        match if self.peer.shows_no_keys { Value::Int(0) } else { self.peer.size_reply()? } {
            Value::Int(n) => self.facts.keys = usize::try_from(n).ok().map(|keys| keys.max(all)),
            Value::Error(e) => self.facts.refused.push(format!("DBSIZE: {}", short(&e))),
            _ => self.facts.refused.push("DBSIZE: an answer that is no number".into()),
        }
        if self.is_master() && self.facts.keys != Some(0) { self.read_keys(&reading, open) } else { Ok(()) }
    }

    /// If the connection is still open after an error, the node has refused the request or has given an
    /// unexpected answer.
    fn read_keys(&mut self, reading: &Reading, open: &[u16]) -> Result<()> {
        match self.count_keys(open).and_then(|()| self.count_foreign()) {
            Err(e) if self.peer.is_connected() => {
                let why = short(e.to_string().trim_start_matches(&format!("{}: ", self.address())));
                self.facts.refused.push(why);
                return Ok(());
            }
            counted => counted?,
        }
        // A refused INFO is noted already.
        let hidden = reading.info.as_ref().map_or(Ok(0), |_| self.peer.hidden_keys_given(reading));
        match self.facts.note_hidden(hidden) {
            Err(e) if self.peer.is_connected() => self.facts.refused.push(short(&e.to_string())),
            noted => noted?,
        }
        for &slot in self.facts.foreign.keys().take(SLOTS_WITH_EXAMPLES) {
            let keys = match self.peer.some_keys(slot, EXAMPLES) {
                Err(_) if self.peer.is_connected() => break,
                keys => keys?,
            };
            let shown = keys.iter().map(|key| short(&key.escape_ascii().to_string())).collect();
            self.facts.examples.insert(slot, shown);
        }
        Ok(())
    }
}

impl Facts {
    fn note_hidden(&mut self, counted: Result<usize>) -> Result<()> {
        self.hidden = Some(match counted {
            Err(Error::DuringJob(why)) => Err(why),
            counted => Ok(counted?),
        });
        Ok(())
    }
}

/// Returns the endpoints that a node gives to clients.
///
/// # Errors
/// When the connection fails.
fn endpoints(member: &mut Member) -> Result<Told<BTreeSet<Endpoint>>> {
    let ranges = match member.peer.call(&["CLUSTER", "SLOTS"])? {
        Value::Array(ranges) => ranges,
        other => return Ok(Err(format!("CLUSTER SLOTS: {}", refusal(&other)))),
    };
    let endpoint = |node: &Value| {
        let Value::Array(parts) = node else { return None };
        let [host, Value::Int(port), id, ..] = &parts[..] else { return None };
        // Without a host, a client uses the one of its connection.
        let host = host.text().filter(|host| !host.is_empty()).unwrap_or_else(|| member.peer.host.clone());
        Some((id.text()?.parse().ok()?, host, u16::try_from(*port).ok()?))
    };
    // CLUSTER SLOTS leaves out a master without slots, to which ASK may send clients.
    let mut all: BTreeSet<Endpoint> =
        member.peer.known_as.iter().map(|(ip, port)| (member.id, ip.clone(), *port)).collect();
    for range in &ranges {
        let nodes = if let Value::Array(parts) = range { parts.get(2..) } else { None };
        match nodes.and_then(|nodes| nodes.iter().map(endpoint).collect::<Option<Vec<_>>>()) {
            Some(endpoints) => all.extend(endpoints),
            None => return Ok(Err(format!("CLUSTER SLOTS: {}", refusal(range)))),
        }
    }
    Ok(Ok(all))
}
