//! Reads the jobs of a real node, and whether it blocks writers.

use std::io;

use slotproof_model::migration::{Job, Role};
use slotproof_model::{Rules, Slot, SlotSet};

use crate::admin::resp::Value;
use crate::lab::replay::stage::Stage;
use crate::lab::replay::{Trouble, time};

/// A job as CLUSTER GETSLOTMIGRATIONS or CLUSTER MIGRATION STATUS shows it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Shown {
    pub(super) slots: Vec<u16>,
    pub(super) is_import: bool,
    /// The name of the other node. A replica does not know it.
    pub(super) peer: Option<String>,
    pub(super) state: String,
}

impl Shown {
    /// Returns what a server shows of a job of the world in a state with this name.
    pub(super) fn of(job: &Job, state: &str) -> Self {
        let peer = job.peer.filter(|_| job.role != Role::Tracking).map(|id| id.to_string());
        Self { slots: numbers(&job.slots), is_import: job.role != Role::Source, peer, state: state.into() }
    }

    /// Reads one entry of the reply. Returns it with the reason for its last failure.
    fn read(entry: &Value) -> Option<(Self, String)> {
        let Value::Array(fields) = entry else { return None };
        let field = |names: [&str; 2]| {
            let is_it =
                |pair: &&[Value; 2]| pair[0].text().is_some_and(|name| names.contains(&name.as_str()));
            fields.as_chunks::<2>().0.iter().find(is_it)?[1].text()
        };
        let mut slots = Vec::new();
        for range in field(["slot_ranges", "slots"])?.split(' ') {
            let (first, last) = range.split_once('-')?;
            slots.extend(first.parse::<u16>().ok()?..=last.parse().ok()?);
        }
        slots.sort_unstable();
        let is_import = field(["operation"; 2])?.eq_ignore_ascii_case("import");
        let peer = field(if is_import { ["source_node", "source"] } else { ["target_node", "dest"] });
        Some((
            Self { slots, is_import, peer, state: field(["state"; 2])? },
            field(["message", "last_error"])?,
        ))
    }
}

fn numbers(slots: &SlotSet) -> Vec<u16> {
    slots.iter().map(<u16 as From<Slot>>::from).collect()
}

impl Stage<'_> {
    /// Returns the rules of a node that runs another server than Slotproof.
    pub(super) fn rules(&self, node: usize) -> Option<Rules> {
        self.servers[node].as_ref().map(|_| self.rules_of(node))
    }

    /// Returns all jobs of a node, the newest first, each with the reason for its last failure.
    pub(super) fn shown_jobs(&self, node: usize) -> io::Result<Vec<(Shown, String)>> {
        let request: &[&str] = match self.rules(node) {
            Some(rules) if rules.exports_slots => &["CLUSTER", "GETSLOTMIGRATIONS"],
            Some(rules) if rules.imports_slots => &["CLUSTER", "MIGRATION", "STATUS", "ALL"],
            _ => return Ok(Vec::new()),
        };
        let all = match self.query(node, &[request])?.remove(0).ok()? {
            Value::Array(all) => all.iter().map(Shown::read).collect(),
            _ => None,
        };
        all.ok_or_else(|| io::Error::other(format!("the reply to {} has an unknown form", request.join(" "))))
    }

    /// Whether a node blocks a client that writes. The client deletes a library that does not exist,
    /// which needs no slot and changes nothing.
    pub(super) fn blocks_writer(&self, node: usize) -> Result<bool, Trouble> {
        let mut writer = self.cluster.nodes[node].connect()?;
        let Value::Int(id) = writer.ask(&["CLIENT", "ID"])? else {
            return Err(Trouble::Differs("CLIENT ID is not a number".into()));
        };
        writer.push(&["FUNCTION", "DELETE", "none"]);
        writer.flush()?;
        let mut client = String::new();
        time::wait("the node reads the request of a client", || {
            client = self.text(node, &["CLIENT", "LIST", "ID", &id.to_string()])?;
            Ok(client.contains(" cmd=function"))
        })?;
        Ok(client.split(' ').any(|field| field.strip_prefix("flags=").is_some_and(|it| it.contains('b'))))
    }

    /// Waits until a node has handled what was written to it before.
    pub(super) fn await_turn(&self, node: usize) -> io::Result<()> {
        // The first request may be handled earlier in the same turn of the event loop.
        (0..2).try_for_each(|_| self.text(node, &["PING"]).map(drop))
    }
}
