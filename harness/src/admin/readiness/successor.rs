//! Checks that a new node can take the place of an old one: it holds the data, can log in at its master,
//! and lets the clients of the old node in.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use slotproof_model::NodeId;
use slotproof_model::rules::Product;

use super::context::{Check, Transfer};
use super::formats::CORE_TYPES;
use super::keys::{Budget, Keys, THOROUGH};
use super::nodes::{Node, Nodes};
use super::replacement::{Replacement, Stage};
use crate::admin::Result;
use crate::admin::client::{Peer, short};
use crate::admin::findings::{Findings, Kind, Weight};
use crate::admin::manager::Survey;
use crate::admin::observe::Link;

/// After this time the search for keys of unknown types ends.
const SEARCH_LIMIT: Duration = Duration::from_secs(10);

/// Checks a replacement before its remaining steps.
///
/// # Errors
/// When a node does not answer.
pub(crate) fn of_replacement(replacement: &mut Replacement) -> Result<Findings> {
    let Replacement { ref mut survey, old, new, source, stage } = *replacement;
    if stage == Stage::Remove {
        return Ok(Findings::default());
    }
    let nodes = Nodes::of_shards(survey, [old, new].into_iter().chain(source));
    let (old, new) = (nodes.needed(survey, &old)?, nodes.needed(survey, &new)?);
    let source = source.map(|id| nodes.needed(survey, &id)).transpose()?;
    let mut check = Check::new(survey, &nodes);
    check.takes_place(old, new)?;
    if let Some(source) = source {
        check.holds_data(source, new)?;
        check.has_databases(source, new)?;
        check.has_modules(old, new)?;
        if let Some(why) = check.survey.refused_login(new.id, source.id) {
            check.answer.refuse(Kind::Route, new.id, why);
        }
        if old.reading.has_aof() == Some(true) && new.reading.has_aof() != Some(true) {
            let text = format!("{} has appendonly yes, and {} has not", old.address, new.address);
            check.answer.warn(Kind::Data, new.id, text);
        }
        if source.id == old.id {
            check.replicas_read_dumps(old, new)?;
            if matches!(old.reading.version(), Some((Product::Redis, [(8..), ..]))) {
                let text =
                    format!("If {} runs Redis 8.6 or 8.8, it can hang after a failover (H84)", old.address);
                check.answer.warn(Kind::KnownBug, old.id, text);
            }
        }
    }
    Ok(check.answer)
}

/// Checks the new node when it is a replica of `source`, directly before the old node loses its place. The
/// memory of the new node contains the keys by then, so nothing is estimated.
///
/// # Errors
/// When a node does not answer.
pub(crate) fn of_successor(survey: &mut Survey, [old, new, source]: [NodeId; 3]) -> Result<Findings> {
    let nodes = Nodes::of_shards(survey, [old, new, source]);
    let (old, new, source) =
        (nodes.needed(survey, &old)?, nodes.needed(survey, &new)?, nodes.needed(survey, &source)?);
    let mut check = Check::new(survey, &nodes);
    check.follows(new, source);
    check.serves(new);
    check.has_room(new, Some(0), true);
    check.takes_place(old, new)?;
    check.has_functions(source, new)?;
    Ok(check.answer)
}

impl Check<'_> {
    /// Checks what does not depend on the data.
    fn takes_place(&mut self, old: &Node, new: &Node) -> Result<()> {
        self.saves(new)?;
        if self.survey.member(&old.id).is_some_and(|old| !old.slots.is_empty()) {
            let others = self.nodes.replicas_of(old.id).filter(|replica| replica.id != new.id);
            self.has_enough_replicas(new, Some(others.count()))?;
        }
        self.serves_clients(old, new, Weight::Obstacle)
    }

    fn holds_data(&mut self, source: &Node, new: &Node) -> Result<()> {
        self.applies_writes(new);
        let slots: Vec<u16> =
            self.survey.member(&source.id).iter().flat_map(|it| it.slots.iter()).map(u16::from).collect();
        let peer = self.survey.peer(&source.id)?;
        let mut keys = Keys::examine(peer, source.is_slotproof(), &slots, &mut Budget::new(1, THOROUGH))?;
        if !new.is_same_program(source) || !source.is_slotproof() {
            keys.samples.extend(key_of_unknown_type(peer)?);
        }
        let transfer = Transfer { source, target: new, keys, node_timeout: None };
        self.target_reads_keys(&transfer)?;
        if new.reading.link() == Some(Link::Up) {
            // The memory that it uses contains the keys.
            self.has_room(new, Some(0), true);
        } else if new.is_master() {
            self.target_has_room(&[transfer]);
        }
        Ok(())
    }

    fn has_databases(&mut self, source: &Node, new: &Node) -> Result<()> {
        let used = self.survey.peer(&source.id)?.used_databases()?;
        let Some(last) = used.last().filter(|last| **last > 0) else { return Ok(()) };
        let count = self.survey.peer(&new.id)?.directive("cluster-databases")?;
        let count: u32 = count.and_then(|count| count.parse().ok()).unwrap_or(1);
        if count <= *last {
            self.answer.refuse(
                Kind::Data,
                new.id,
                format!(
                    "{} has keys in database {last}, which {} does not have (cluster-databases {count})",
                    source.address, new.address
                ),
            );
        }
        Ok(())
    }

    /// A module without keys is no obstacle, unless clients have used its commands.
    fn has_modules(&mut self, old: &Node, new: &Node) -> Result<()> {
        if old.is_slotproof() {
            return Ok(());
        }
        let loaded = if new.is_slotproof() { Some(BTreeSet::new()) } else { self.modules(new)? };
        let (Some(needed), Some(loaded)) = (self.modules(old)?, loaded) else {
            let question = format!("whether {} has the modules of {}", new.address, old.address);
            self.answer.warn(
                Kind::Commands,
                new.id,
                format!("It is not known {question}, because MODULE LIST is refused"),
            );
            return Ok(());
        };
        // Valkey lists its engine for scripts as a module.
        let missing: Vec<&str> =
            needed.difference(&loaded).map(String::as_str).filter(|name| *name != "lua").collect();
        if !missing.is_empty() {
            self.answer.warn(
                Kind::Commands,
                new.id,
                format!(
                    "{} lacks these modules of {}, so clients cannot use their commands there: {}",
                    new.address,
                    old.address,
                    short(&missing.join(", "))
                ),
            );
        }
        Ok(())
    }

    /// The other replicas of the old master need dumps of the new one, at the latest after a restart.
    fn replicas_read_dumps(&mut self, old: &Node, new: &Node) -> Result<()> {
        let differs = |n: &&Node| n.id != new.id && !n.is_same_program(new);
        for replica in self.nodes.replicas_of(old.id).filter(differs) {
            let version = self.written_version(new)?;
            let accepts = version.map(|version| self.accepts(replica, version)).transpose()?.flatten();
            let (reader, writer) = (&replica.address, &new.address);
            match accepts {
                Some(true) => {}
                Some(false) => self.answer.refuse(Kind::Data, new.id, format!(
                    "the replica {reader} ({}) cannot read the dumps of {writer} ({}). Replace that replica first",
                    replica.program(), new.program()
                )),
                None => self.answer.doubt(Kind::Data, new.id, format!("whether {reader} reads the dumps of {writer}")),
            }
        }
        Ok(())
    }
}

/// Searches all keys for one whose type is no core type, because one such key spoils a whole dump. If the
/// node refuses the search or the time is over, the sample of the keys stands in for it.
fn key_of_unknown_type(node: &mut Peer) -> Result<Option<Vec<u8>>> {
    let (until, mut cursor) = (Instant::now() + SEARCH_LIMIT, None);
    while Instant::now() < until {
        let keys = match node.scan(&mut cursor) {
            Ok(Some(keys)) => keys,
            Err(e) if !node.is_connected() => return Err(e),
            _ => break,
        };
        let is_unknown = |kind: &Option<String>| kind.as_deref().is_some_and(|it| !CORE_TYPES.contains(&it));
        if let Some(at) = node.types(&keys)?.iter().position(is_unknown) {
            return Ok(keys.into_iter().nth(at));
        }
    }
    Ok(None)
}
