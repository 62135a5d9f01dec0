//! Refuses a change before its first step if a node lacks a command of a later one. The command may be
//! renamed, absent from that release, or denied to the user.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::NodeId;
use slotproof_model::recipe::Atomic;
use slotproof_model::recipe::membership::Step;

use super::answer::refuse_because;
use super::nodes::Nodes;
use super::replacement::{Replacement, Stage};
use crate::admin::Result;
use crate::admin::manager::{Move, Survey};
use crate::admin::observe::probes;

/// The commands in which a job of Valkey sends values.
const VALUES: [&str; 8] = ["select", "set", "rpush", "sadd", "zadd", "hmset", "xadd", "pexpireat"];

/// The commands that each node gets in a change.
#[derive(Default)]
pub(crate) struct Needs {
    /// Those that come with the login of this tool.
    sent: BTreeMap<NodeId, Vec<&'static str>>,
    /// Those that come in a stream. A replica of Redis or Valkey skips one that it lacks, and still
    /// confirms it.
    streamed: BTreeMap<NodeId, BTreeSet<&'static str>>,
}

impl Needs {
    pub(crate) fn of_steps(steps: &[Step]) -> Self {
        let mut needs = Self::default();
        for step in steps {
            let name = match step {
                Step::Meet(..) => "cluster|meet",
                Step::AwaitEpoch(..) | Step::AwaitDeparture(..) => continue,
                Step::Replicate(..) => "cluster|replicate",
                Step::Forget(..) => "cluster|forget",
                Step::Reset(_) => "cluster|reset",
                Step::Failover(..) => "cluster|failover",
            };
            needs.sends(step.nodes()[0], &[name]);
        }
        needs
    }

    /// Returns the needs of the remaining steps. `compares` says that the keys are compared.
    pub(crate) fn of_replacement(it: &Replacement, compares: bool) -> Self {
        let mut needs = Self::default();
        for node in &it.survey.members {
            needs.sends(node.id, &[if node.id == it.old { "cluster|reset" } else { "cluster|forget" }]);
        }
        for (name, is_left) in [
            ("cluster|meet", it.stage == Stage::Join),
            ("cluster|replicate", matches!(it.stage, Stage::Join | Stage::Replicate) && it.source.is_some()),
            ("cluster|failover", it.needs_failover()),
        ] {
            needs.sends(it.new, is_left.then_some(name).as_slice());
        }
        if let Some(source) = it.source.filter(|_| compares && it.stage != Stage::Remove) {
            [source, it.new].into_iter().for_each(|id| needs.sends(id, &["scan", "type", "pexpiretime"]));
        }
        needs
    }

    /// Returns the needs of moves by this atomic migration, or else key by key.
    pub(crate) fn of_moves(survey: &mut Survey, moves: &[Move], atomic: Option<Atomic>) -> Self {
        let pairs = BTreeSet::from_iter(moves.iter().map(|it| [it.from, it.to]));
        let (nodes, mut needs) = (Nodes::of_shards(survey, pairs.iter().flatten().copied()), Self::default());
        if atomic.is_none() {
            survey.masters().for_each(|master| needs.sends(master.id, &["cluster|setslot"]));
        }
        for pair @ [from, to] in pairs {
            let [Some(source), Some(target)] = pair.map(|id| nodes.get(&id)) else { continue };
            let has_keys = source.reading.keys() != Some(0);
            let values: &[&str] = match atomic {
                _ if !has_keys => &[],
                None => &["restore-asking"],
                Some(Atomic::Valkey) => &VALUES,
                Some(_) => &["restore"],
            };
            for node in nodes.shard(to).filter(|node| atomic.is_some() || node.id != to) {
                needs.streamed.entry(node.id).or_default().extend(values);
            }
            pair.into_iter().for_each(|id| needs.sends(id, &["cluster|info"]));
            if atomic.is_some() {
                continue;
            }
            needs.sends(from, &["cluster|getkeysinslot"]);
            if has_keys {
                needs.sends(from, &["migrate"]);
                needs.sends(to, &["select", "restore-asking"]);
                nodes
                    .replicas_of(from)
                    .for_each(|it| needs.streamed.entry(it.id).or_default().extend(["del"]));
            }
            if source.reading.version().and(target.reading.version()).is_none() {
                let waits = |id: &NodeId| survey.replicas_of(id) > 0 && (has_keys || *id == to);
                pair.into_iter().filter(waits).for_each(|id| needs.sends(id, &["wait"]));
            } else if survey.replicas_of(&to) > 0 {
                pair.into_iter().zip(probes::JOURNAL).for_each(|(id, names)| needs.sends(id, names));
            }
        }
        needs
    }

    /// Returns the needs of a restore to the masters among these nodes.
    pub(crate) fn of_restore(survey: &Survey, nodes: &[NodeId]) -> Self {
        let mut needs = Self::default();
        for node in survey.roles().iter().filter(|it| nodes.contains(&it.master.unwrap_or(it.id))) {
            match node.master {
                Some(_) => needs.streamed.entry(node.id).or_default().extend(["restore"]),
                None if node.has_slots => needs.sends(node.id, &["restore"]),
                None => {}
            }
        }
        needs
    }

    /// Adds commands that this tool sends to a node.
    pub(crate) fn sends(&mut self, node: NodeId, names: &[&'static str]) {
        for name in names {
            let known = self.sent.entry(node).or_default();
            if !known.contains(name) {
                known.push(name);
            }
        }
    }

    /// Asks the nodes. One that does not answer is left to the checks that can wait for it.
    ///
    /// # Errors
    /// When a node lacks a command.
    pub(crate) fn require(self, survey: &mut Survey) -> Result<()> {
        let (user, mut obstacles) = (survey.access.user.clone().unwrap_or("default".into()), Vec::new());
        let lacks = |at: &str, name: &str| {
            format!("{at} lacks or has renamed {}", name.to_uppercase().replace('|', " "))
        };
        for node in &mut survey.members {
            let (at, peer) = (node.address(), &mut node.peer);
            let streamed = Vec::from_iter(self.streamed.get(&node.id).into_iter().flatten().copied());
            obstacles
                .extend(probes::absent(peer, &streamed).into_iter().flatten().map(|name| lacks(&at, name)));
            let Some(names) = self.sent.get(&node.id) else { continue };
            if probes::are_granted(peer, &user, names).unwrap_or(true) {
                continue;
            }
            for (name, reply) in probes::refused(peer, names).unwrap_or_default() {
                obstacles.push(match reply.is_unknown() {
                    true => lacks(&at, name),
                    false => format!("{at} answers NOPERM. Send it ACL SETUSER {user} +{name}"),
                });
            }
        }
        refuse_because("this change has not begun, because it needs commands that are missing:", &obstacles)
    }
}
