//! Finds the reasons for which a node refuses or holds the writes of clients.

use std::time::Duration;

use super::context::Check;
use super::nodes::Node;
use crate::admin::Result;
use crate::admin::client::info::{directive, refusal};
use crate::admin::client::{Access, Peer};
use crate::admin::findings::Kind;
use crate::admin::manager::{bytes, counted};
use crate::admin::observe::Memory;
use crate::admin::resp::Value;

/// The fields of INFO without which a refusal could go unnoticed.
const FIELDS: [&str; 5] =
    ["loading", "rdb_last_bgsave_status", "aof_last_write_status", "used_memory", "maxmemory"];
/// A write that needs no key and changes nothing, because its payload is too short for a dump.
const EMPTY_WRITE: [&str; 3] = ["FUNCTION", "RESTORE", "none"];
/// A write that gets no reply in this time counts as held.
const HELD: Duration = Duration::from_secs(5);
const MIN_REPLICAS: &str = "min-replicas-to-write";

/// What a master does with [`EMPTY_WRITE`].
enum Tried {
    Executed,
    Held,
    Refused(String),
    /// The master lacks the command, or the user lacks the right.
    Unknown,
}

impl Check<'_> {
    /// Checks that a node of a cluster serves at the moment.
    pub(super) fn serves(&mut self, node: &Node) {
        let (id, name) = (node.id, node.name());
        match node.reading.is_cluster_up() {
            Some(true) => {}
            Some(false) => {
                self.answer.refuse(Kind::ClusterDown, id, format!("{name} says that the cluster is down"))
            }
            None => self.answer.doubt(
                Kind::Fields,
                id,
                format!("whether {name} serves: it shows no cluster_state"),
            ),
        }
        if node.is_master() && node.reading.is_loading() == Some(true) {
            self.answer.refuse(Kind::Paused, id, format!("{name} is loading its data (LOADING)"));
        }
        if node.reading.is_paused() == Some(true) {
            self.answer.refuse(Kind::Paused, id, format!("{name} has paused its writes (paused_actions)"));
        }
    }

    /// Checks that the disk of a node lets it write.
    pub(super) fn saves(&mut self, node: &Node) -> Result<()> {
        let (id, name) = (node.id, node.name());
        if let Some(field) = FIELDS.iter().find(|field| node.reading.field(field).is_none()) {
            self.answer.doubt(
                Kind::Fields,
                id,
                format!("whether {name} accepts writes: INFO shows no {field}"),
            );
        }
        if node.reading.says("aof_last_write_status", "err") && node.reading.has_aof() != Some(false) {
            let text = format!("{name} refuses writes (MISCONF): it cannot write its append-only file");
            self.answer.refuse(Kind::RefusedWrites, id, text);
        } else if node.reading.says("rdb_last_bgsave_status", "err") {
            // Several directives decide what follows. A node that refuses writes for it refuses PING too.
            match self.survey.peer(&id)?.call(&["PING"])? {
                Value::Status(_) => {}
                Value::Error(e) if e.starts_with("MISCONF") => {
                    let text = format!("{name} refuses writes (MISCONF): its last snapshot has failed");
                    self.answer.refuse(Kind::RefusedWrites, id, text);
                }
                _ if directive(self.survey.peer(&id)?, "stop-writes-on-bgsave-error")?.as_deref()
                    == Ok("no") => {}
                _ if directive(self.survey.peer(&id)?, "save")?.as_deref() == Ok("") => {}
                other => {
                    let why = refusal(&other);
                    let question =
                        format!("whether {name} accepts writes after its failed snapshot (PING: {why})");
                    self.answer.doubt(Kind::RefusedWrites, id, question);
                }
            }
        }
        Ok(())
    }

    /// Checks that a master is below `maxmemory`, or can evict keys.
    pub(super) fn is_not_full(&mut self, node: &Node) {
        let Some(Memory { used, limit, has_maxmemory: true }) = node.reading.memory() else { return };
        if used > limit && !node.reading.has_keys_to_evict() {
            let (name, used, limit) = (node.name(), bytes(used), bytes(limit));
            let text = format!(
                "{name} refuses writes (OOM): it uses {used} of {limit} (maxmemory), and can evict no key"
            );
            self.answer.refuse(Kind::RefusedWrites, node.id, text);
        }
    }

    /// Checks that a master has the replicas that it needs for writes. `later` is their number for a node that
    /// is not the master yet.
    pub(super) fn has_enough_replicas(&mut self, node: &Node, later: Option<usize>) -> Result<()> {
        // A node shows this field only if it needs replicas.
        let Some(good) = node.reading.number("min_slaves_good_slaves") else { return Ok(()) };
        let (good, address) = (later.unwrap_or(good as usize), &node.address);
        let least = directive(self.survey.peer(&node.id)?, MIN_REPLICAS)?;
        let lacks = match least.ok().and_then(|text| text.parse::<usize>().ok()) {
            Some(least) => Some(good < least),
            None if good == 0 => Some(true),
            None if later.is_some() || node.reading.is_paused() == Some(true) => None,
            None => match self.try_write(node)? {
                Tried::Executed => Some(false),
                Tried::Refused(e) => e.starts_with("NOREPLICAS").then_some(true),
                Tried::Held | Tried::Unknown => None,
            },
        };
        let verb = if later.is_some() { "would refuse" } else { "refuses" };
        match lacks {
            Some(false) => {}
            Some(true) => {
                let good = counted(good, "good replica");
                let text = format!(
                    "{address} {verb} writes (NOREPLICAS): {MIN_REPLICAS} asks for more than its {good}"
                );
                self.answer.refuse(Kind::RefusedWrites, node.id, text);
            }
            None => {
                let question =
                    format!("whether {address} {verb} writes, because it does not show {MIN_REPLICAS}");
                self.answer.doubt(Kind::RefusedWrites, node.id, question);
            }
        }
        Ok(())
    }

    /// Checks that a master holds no writes. Only Valkey shows a pause in INFO.
    pub(super) fn holds_no_write(&mut self, node: &Node) -> Result<()> {
        if node.reading.is_paused().is_some() {
            return Ok(());
        }
        match self.try_write(node)? {
            // The other checks name the cause of a refusal.
            Tried::Executed | Tried::Refused(_) => {}
            Tried::Held => {
                let text = format!("{} has paused its writes: it holds one for {HELD:?}", node.address);
                self.answer.refuse(Kind::Paused, node.id, text);
            }
            Tried::Unknown => self.answer.leave_out("CLIENT PAUSE at a target that refuses FUNCTION RESTORE"),
        }
        Ok(())
    }

    fn try_write(&mut self, node: &Node) -> Result<Tried> {
        let access = Access { patience: HELD, ..self.survey.access.clone() };
        let known = self.survey.peer(&node.id)?;
        Ok(match Peer::open(&known.host, known.port, &access)?.call(&EMPTY_WRITE) {
            // This fails if the node has ended, or answers nothing at all.
            Err(_) => known.call(&["CLUSTER", "INFO"]).map(|_| Tried::Held)?,
            Ok(reply) if reply.is_denied() => Tried::Unknown,
            Ok(Value::Error(e)) if e.starts_with("ERR unknown") => Tried::Unknown,
            Ok(Value::Error(e)) if e.starts_with("ERR ") => Tried::Executed,
            Ok(Value::Error(e)) => Tried::Refused(e),
            Ok(_) => Tried::Unknown,
        })
    }
}
