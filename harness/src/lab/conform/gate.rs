//! Replays the gate of a linearizable shard, and checks why each held reply has left.
//!
//! The gate and the confirmer are carried from record to record, and their duty comes from the replayed core. No
//! byte that waits for a mark may reach its socket before that mark has passed this gate.

use std::collections::{HashMap, HashSet, VecDeque};

use slotproof_model::views::{Confirmation, Confirmer, Gate};
use slotproof_model::{NodeId, NodeState};
use slotproof_node::trace::GateEvent;

use super::shard::{Mismatch, Replayed, problem, require, same};

pub(super) const LEFT: &str = "gate: a reply left after its mark had passed";
pub(super) const GIVEN_UP: &str = "gate: an error replaced a held reply";
pub(super) const DEPOSED: &str = "gate: a master was deposed";
pub(super) const CONFIRMED: &str = "gate: a replica confirmed its stream";

/// A part of a client's output that waits for a mark.
struct Hold {
    from: u64,
    /// Absent if the mark can never pass, because its master was deposed.
    mark: Option<u64>,
    is_write: bool,
}

/// The gate of one node, and the output that waits for it.
#[derive(Default)]
pub(super) struct GateReplay {
    gate: Gate,
    confirmer: Confirmer,
    /// Whether the node had saved its nodes.conf when the gate got its duty.
    is_saved: bool,
    holds: HashMap<u64, VecDeque<Hold>>,
    /// The confirmations that this node has made, with its name.
    pub(super) made: HashSet<(NodeId, Confirmation)>,
    /// The confirmations that it has heard as a master, with their senders.
    pub(super) heard: Vec<(NodeId, Confirmation)>,
}

/// What the other records of the trace say about the node.
#[derive(Clone, Copy)]
pub(super) struct Known<'a> {
    pub(super) core: &'a NodeState,
    pub(super) is_saved: bool,
    /// The offset of the stream at the last record that has one.
    pub(super) offset: u64,
}

impl Hold {
    fn has_passed(&self, gate: &Gate) -> bool {
        let (for_reads, for_writes) = gate.passed();
        self.mark.is_some_and(|mark| mark <= if self.is_write { for_writes } else { for_reads })
    }
}

impl GateReplay {
    /// Replays a record.
    pub(super) fn take(&mut self, event: GateEvent, known: Known<'_>) -> Replayed {
        match event {
            GateEvent::Duty { is_saved, is_deposed } => return self.take_duty(is_saved, is_deposed, known),
            GateEvent::Asks { is_write } => _ = self.gate.next_mark(is_write),
            GateEvent::Marks { before, group } => {
                let is_behind_writes =
                    before < i64::MAX && u64::try_from(before).is_ok_and(|it| it >= known.offset);
                require(is_behind_writes, "a mark stands before a write that it has to cover")?;
                self.gate.write_mark(before, group);
            }
            GateEvent::Hears(node, confirmation) => {
                self.gate.hear(node, confirmation);
                if self.gate.holds_output() && self.heard.last() != Some(&(node, confirmation)) {
                    self.heard.push((node, confirmation));
                }
            }
            GateEvent::Forgets(node) => self.gate.forget(node),
            GateEvent::Advances { log, least, passed } => {
                self.check_duty(known)?;
                self.gate.advance(&log, least);
                same("the last mark that has passed the gate", &self.gate.passed(), &passed)?;
            }
            GateEvent::Holds { client, from, mark, is_write } => {
                same("the mark for which a reply waits", &self.gate.next_mark(is_write), &mark)?;
                self.holds.entry(client).or_default().push_back(Hold { from, mark: Some(mark), is_write });
            }
            GateEvent::Sent { client, until } => return self.take_sent(client, until),
            GateEvent::Replaced { client } => return Ok(self.holds.remove(&client).map(|_| GIVEN_UP)),
            GateEvent::Connects => self.confirmer = Confirmer::default(),
            GateEvent::Confirms { log, group, offset, confirmation } => {
                self.check_duty(known)?;
                let is_news = self.confirmer.advance(&self.gate, &log, group, offset);
                same("the confirmation of a replica", &self.confirmer.confirmation(), &confirmation)?;
                self.made.extend(confirmation.map(|it| (known.core.me(), it)));
                return Ok(is_news.then_some(CONFIRMED));
            }
            _ => return Err(problem("a record about the gate of an unknown kind")),
        }
        Ok(None)
    }

    fn take_duty(&mut self, is_saved: bool, is_deposed: bool, known: Known<'_>) -> Replayed {
        let mut gate = self.gate.clone();
        same("whether the master is deposed", &gate.set_duty(known.core.duty(is_saved)), &is_deposed)?;
        let waiting = self.holds.values_mut().flatten().filter(|it| is_deposed && !it.has_passed(&self.gate));
        waiting.for_each(|it| it.mark = None);
        (self.gate, self.is_saved) = (gate, is_saved);
        Ok(is_deposed.then_some(DEPOSED))
    }

    fn check_duty(&self, known: Known<'_>) -> Result<(), Mismatch> {
        let is_current = self.gate.has_duty(&known.core.duty(self.is_saved && known.is_saved));
        require(is_current, "the gate acts before it has heard of the last step of the core")
    }

    fn take_sent(&mut self, client: u64, until: u64) -> Replayed {
        let Some(holds) = self.holds.get_mut(&client) else { return Ok(None) };
        if let Some(early) = holds.iter().find(|it| it.from < until && !it.has_passed(&self.gate)) {
            return Err(problem(&match early.mark {
                Some(mark) => format!("a reply has left before its mark {mark} has passed the gate"),
                None => "a reply has left that a deposed master had to give up".into(),
            }));
        }
        let count = holds.len();
        holds.retain(|it| it.from >= until);
        let has_left = holds.len() < count;
        if holds.is_empty() {
            self.holds.remove(&client);
        }
        Ok(has_left.then_some(LEFT))
    }
}
