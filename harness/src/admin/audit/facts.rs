//! Reads facts from each node that its view of the cluster does not contain: INFO, and numbers of
//! keys.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use slotproof_model::NodeId;

use super::addresses::{self, Endpoint};
use crate::admin::client::info::{Info, Told};
use crate::admin::client::short;
use crate::admin::manager::candidate::Candidate;
use crate::admin::manager::jobs::Record;
use crate::admin::manager::parallel::side_by_side;
use crate::admin::manager::{Absent, Member, Survey};
use crate::admin::observe::Reading;
use crate::admin::resp::Value;
use crate::admin::{Error, Result, failed};

/// Names of at most `EXAMPLES` keys are read for a slot, and for at most `SLOTS_WITH_EXAMPLES`
/// slots of a node.
const EXAMPLES: usize = 3;
const SLOTS_WITH_EXAMPLES: usize = 100;

/// The facts that one node reported.
#[derive(Debug, Default)]
pub(super) struct Facts {
    pub(super) reading: Reading,
    /// The number of keys at the node.
    pub(super) keys: Option<usize>,
    /// The keys that a master holds of slots which are open at any node, as numbers by slot.
    pub(super) open: BTreeMap<u16, usize>,
    /// The keys that a master holds of slots which it neither owns nor imports, as numbers by slot.
    pub(super) foreign: BTreeMap<u16, usize>,
    /// The number of further such keys, whose slots the master does not show.
    pub(super) hidden: usize,
    /// Names of some keys in `foreign`, for the first of its slots.
    pub(super) examples: BTreeMap<u16, Vec<String>>,
    /// The addresses that it gives to clients.
    pub(super) endpoints: BTreeSet<Endpoint>,
    /// What a replica says about its data.
    pub(super) candidate: Candidate,
    /// Its jobs of atomic migration, unless it has refused to list them.
    pub(super) jobs: Option<Vec<Record>>,
    /// What a job has kept from being checked.
    pub(super) not_checked: Option<String>,
    /// The requests that the node refused, with the reasons.
    pub(super) refused: Vec<String>,
}

/// The facts of all nodes that answer.
pub(super) type AllFacts = BTreeMap<NodeId, Facts>;

impl Facts {
    /// Asks all members in parallel. Moves a member that does not answer to the absent ones.
    pub(super) fn read_all(survey: &mut Survey) -> AllFacts {
        // Counting keys takes a few requests for each thousand slots.
        let limit = survey.access.patience.saturating_mul(6).max(Duration::from_secs(1));
        let members = std::mem::take(&mut survey.members);
        let open: BTreeSet<u16> =
            members.iter().flat_map(|m| m.migrating.keys().chain(m.importing.keys()).copied()).collect();
        let open: Vec<u16> = open.into_iter().collect();
        let names: Vec<(NodeId, String, String, bool, bool)> = members
            .iter()
            .map(|m| (m.id, m.host().to_string(), m.address(), m.is_master(), !m.slots.is_empty()))
            .collect();
        let mut all = AllFacts::new();
        let read = side_by_side(members, limit, move |mut member| {
            Self::read(&mut member, &open).map(|facts| (member, facts))
        });
        for ((id, host, address, is_master, has_slots), read) in names.into_iter().zip(read) {
            match read.unwrap_or_else(|| Err(failed(format!("{address}: no reply in time")))) {
                Ok((member, facts)) => {
                    survey.members.push(member);
                    all.insert(id, facts);
                }
                Err(why) => survey.absent.push(Absent { id, host, address, is_master, has_slots, why }),
            }
        }
        all
    }

    /// # Errors
    /// When the connection fails. A refused request is no error: it is recorded in `refused`.
    fn read(member: &mut Member, open: &[u16]) -> Result<Self> {
        let mut facts = Self::default();
        let reading = Reading::take(&mut member.peer)?;
        facts.refused.extend(
            [&reading.info, &reading.cluster].into_iter().filter_map(|told| told.as_ref().err().cloned()),
        );
        let jobs = member.peer.jobs_given(member.id, &reading)?;
        facts.jobs = facts.told(jobs);
        facts.endpoints = facts.told(addresses::read(member)?).unwrap_or_default();
        if reading.info.is_ok() && !member.is_master() {
            facts.candidate = Candidate::with(&mut member.peer, &reading)?;
            facts.refused.extend(facts.candidate.unknown.clone());
        }
        match if member.peer.shows_no_keys { Value::Int(0) } else { member.peer.size_reply()? } {
            Value::Int(n) => facts.keys = usize::try_from(n).ok(),
            Value::Error(e) => facts.refuse("DBSIZE", &e),
            _ => facts.refuse("DBSIZE", "an answer that is no number"),
        }
        // DBSIZE of Redis 8.4 may leave out keys that the node hides, and it counts one database.
        let all = reading.info.as_ref().map_or(0, Info::keys_of_all_databases);
        facts.keys = facts.keys.map(|keys| keys.max(all));
        facts.reading = reading;
        if member.is_master() && facts.keys != Some(0) {
            facts.count(member, open)?;
        }
        Ok(facts)
    }

    fn count(&mut self, member: &mut Member, open: &[u16]) -> Result<()> {
        let counted = member.peer.keys_in_slots(open).and_then(|open| Ok((open, member.foreign_keys()?)));
        match counted {
            Ok((open, foreign)) => (self.open, self.foreign) = (open, foreign),
            // The connection is still open, so the node refused the request or gave an unexpected
            // answer.
            Err(e) if member.peer.is_connected() => {
                self.refused
                    .push(short(e.to_string().trim_start_matches(&format!("{}: ", member.address()))));
                return Ok(());
            }
            Err(e) => return Err(e),
        }
        // A refused INFO is a finding already.
        match self.reading.info.as_ref().map_or(Ok(0), |_| member.peer.hidden_keys_given(&self.reading)) {
            Ok(hidden) => self.hidden = hidden,
            Err(e @ Error::DuringJob(_)) => self.not_checked = Some(e.to_string()),
            Err(e) if member.peer.is_connected() => self.refused.push(short(&e.to_string())),
            Err(e) => return Err(e),
        }
        for &slot in self.foreign.keys().take(SLOTS_WITH_EXAMPLES) {
            let keys = match member.peer.some_keys(slot, EXAMPLES) {
                Ok(keys) => keys,
                Err(_) if member.peer.is_connected() => break,
                Err(e) => return Err(e),
            };
            let shown = keys.iter().map(|key| short(&key.escape_ascii().to_string())).collect();
            self.examples.insert(slot, shown);
        }
        Ok(())
    }

    fn refuse(&mut self, request: &str, why: &str) {
        self.refused.push(format!("{request}: {}", short(why)));
    }

    /// Returns an answer, or records that it was refused.
    fn told<T>(&mut self, told: Told<T>) -> Option<T> {
        told.map_err(|why| self.refused.push(why)).ok()
    }
}
