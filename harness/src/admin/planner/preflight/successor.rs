//! Checks that a new node can take the place of an old one: it holds the data, can log in at its master,
//! and lets the clients of the old node in.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use super::context::{Preflight, Transfer, refuse_because};
use super::formats::CORE_TYPES;
use super::keys::{Budget, Keys};
use crate::admin::manager::replacement::{Replacement, Stage};
use crate::admin::planner::doubts;
use crate::admin::planner::notes::Notes;
use crate::admin::planner::snapshot::{Facts, Node, Snapshot};
use crate::admin::reshard::{Access, Peer, short};
use crate::admin::resp::Value;

/// After this time the search for keys of unknown types ends.
const SEARCH_LIMIT: Duration = Duration::from_secs(10);

/// Checks a replacement, and adds the results to `notes`.
///
/// # Errors
/// When the new node cannot take the place, or a node does not answer.
pub(in crate::admin::planner) fn replacement(
    replacement: &mut Replacement,
    snapshot: &Snapshot,
    facts: &Facts,
    notes: &mut Notes,
) -> io::Result<()> {
    let node = |id| snapshot.node(&id).ok_or_else(|| io::Error::other(format!("{id} does not answer")));
    let (old, new, stage) = (node(replacement.old)?, node(replacement.new)?, replacement.stage);
    let source = replacement.source.filter(|_| stage != Stage::Remove).map(node).transpose()?;
    let survey = &mut replacement.survey;
    let mut preflight = Preflight { survey, snapshot, facts, notes, versions: BTreeMap::new() };
    if stage != Stage::Remove {
        preflight.has_users(old, new)?;
    }
    if let Some(source) = source {
        preflight.holds_data(source, new)?;
        preflight.has_databases(source, new)?;
        preflight.has_modules(old, new)?;
        preflight.logs_in(source, new)?;
        if !old.is_volatile && new.is_volatile {
            let text = format!("{} has appendonly yes, and {} has not", old.address, new.address);
            preflight.notes.warnings.push(text);
        }
        if source.id == old.id {
            preflight.replicas_read_dumps(old, new)?;
            preflight.notes.warnings.extend((old.server.rules == "redis_8").then(|| {
                format!("A node of Redis 8.6 or 8.8 can hang after a failover, also {} (H84)", old.address)
            }));
        }
    }
    refuse_because(&format!("{} cannot take the place of {}:", new.address, old.address), &notes.obstacles)
}

impl Preflight<'_> {
    fn holds_data(&mut self, source: &Node, new: &Node) -> io::Result<()> {
        if let Some(write) = doubts::unapplied(self.facts, &new.id) {
            self.notes.obstacles.push(doubts::broken_replica(self.snapshot, new, write));
        }
        let slots: Vec<u16> = source.slots.iter().map(u16::from).collect();
        let peer = self.survey.peer(&source.id)?;
        let mut keys =
            Keys::examine(peer, source.server.is_slotproof(), &slots, &mut Budget::new(1, super::THOROUGH))?;
        if !new.server.is_same_program(&source.server) || !source.server.is_slotproof() {
            keys.samples.extend(key_of_unknown_type(peer)?);
        }
        let transfer = Transfer { source, target: new, keys, node_timeout: None };
        self.target_reads_keys(&transfer)?;
        if self.facts.field(&new.id, "master_link_status") == Some("up") {
            // The memory that it uses contains the keys.
            self.has_room(new, Some(0), true);
        } else if new.is_master() {
            self.target_has_room(&[transfer]);
        }
        Ok(())
    }

    fn has_databases(&mut self, source: &Node, new: &Node) -> io::Result<()> {
        let used = self.survey.peer(&source.id)?.used_databases()?;
        let Some(last) = used.last().filter(|last| **last > 0) else { return Ok(()) };
        let count = self.survey.peer(&new.id)?.directive("cluster-databases")?;
        let count: u32 = count.and_then(|count| count.parse().ok()).unwrap_or(1);
        if count <= *last {
            self.notes.obstacles.push(format!(
                "{} has keys in database {last}, which {} does not have (cluster-databases {count})",
                source.address, new.address
            ));
        }
        Ok(())
    }

    /// A module without keys is no obstacle, but clients may use its commands.
    fn has_modules(&mut self, old: &Node, new: &Node) -> io::Result<()> {
        if old.server.is_slotproof() {
            return Ok(());
        }
        let loaded = if new.server.is_slotproof() { Some(BTreeSet::new()) } else { self.modules(new)? };
        let (Some(needed), Some(loaded)) = (self.modules(old)?, loaded) else {
            let question = format!("whether {} has the modules of {}", new.address, old.address);
            self.notes.unchecked.push(format!("{question}, because MODULE LIST is refused"));
            return Ok(());
        };
        // Valkey lists its engine for scripts as a module.
        let missing: Vec<&str> =
            needed.difference(&loaded).map(String::as_str).filter(|name| *name != "lua").collect();
        if !missing.is_empty() {
            self.notes.warnings.push(format!(
                "{} lacks these modules of {}, so clients cannot use their commands there: {}",
                new.address,
                old.address,
                short(&missing.join(", "))
            ));
        }
        Ok(())
    }

    /// Users are not replicated. A client whose user is missing could not log in at the new node.
    fn has_users(&mut self, old: &Node, new: &Node) -> io::Result<()> {
        let (needed, known) = (users(self.survey.peer(&old.id)?)?, users(self.survey.peer(&new.id)?)?);
        let (Some(needed), Some(known)) = (needed, known) else {
            let question = format!("whether {} has the users of {}", new.address, old.address);
            self.notes.unchecked.push(format!("{question}, because ACL USERS is refused"));
            return Ok(());
        };
        let missing: Vec<&str> = needed.difference(&known).map(String::as_str).collect();
        if !missing.is_empty() {
            self.notes.obstacles.push(format!(
                "{} lacks these users of {}: {}. Their clients could not log in. Add them there",
                new.address,
                old.address,
                short(&missing.join(", "))
            ));
        }
        Ok(())
    }

    fn logs_in(&mut self, source: &Node, new: &Node) -> io::Result<()> {
        if self.survey.peer(&new.id)?.directive("masterauth")?.as_deref() != Some("") {
            return Ok(());
        }
        let access = Access { user: None, password: None, ..self.survey.access.clone() };
        let master = self.survey.peer(&source.id)?;
        let reply = Peer::open(&master.host, master.port, &access)?.call(&["PING"])?;
        if matches!(reply, Value::Error(e) if e.starts_with("NOAUTH")) {
            let text = format!("{} wants a login, and {} has no masterauth", source.address, new.address);
            self.notes.obstacles.push(text);
        }
        Ok(())
    }

    /// The other replicas of the old master need dumps of the new one, at the latest after a restart.
    fn replicas_read_dumps(&mut self, old: &Node, new: &Node) -> io::Result<()> {
        let differs = |n: &&Node| n.id != new.id && !n.server.is_same_program(&new.server);
        for replica in self.snapshot.replicas_of(&old.id).into_iter().filter(differs) {
            let version = self.written_version(new)?;
            let accepts = version.map(|version| self.accepts(replica, version)).transpose()?.flatten();
            let (reader, writer) = (&replica.address, &new.address);
            match accepts {
                Some(true) => {}
                Some(false) => self.notes.obstacles.push(format!(
                    "the replica {reader} ({}) cannot read the dumps of {writer} ({}). Replace that replica first",
                    replica.server.name, new.server.name
                )),
                None => self.notes.unchecked.push(format!("whether {reader} reads the dumps of {writer}")),
            }
        }
        Ok(())
    }
}

/// Returns the names of the users of a node, if it lists them. A node without ACL has one user.
fn users(node: &mut Peer) -> io::Result<Option<BTreeSet<String>>> {
    Ok(match node.call(&["ACL", "USERS"])? {
        Value::Array(names) => names.iter().map(Value::text).collect(),
        Value::Error(e) if e.starts_with("ERR unknown command") => Some(["default".into()].into()),
        _ => None,
    })
}

/// Searches all keys for one whose type is no core type, because one such key spoils a whole dump. If the
/// node refuses the search or the time is over, the sample of the keys stands in for it.
fn key_of_unknown_type(node: &mut Peer) -> io::Result<Option<Vec<u8>>> {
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
