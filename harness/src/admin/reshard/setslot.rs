//! Sends CLUSTER SETSLOT to a node, for one slot or for several.

use std::io;
use std::time::{Duration, Instant};

use slotproof_model::{BEING_REPLACED, NodeId, SlotSet};

use super::confirm::lacks_replica;
use super::{Peer, Taken};
use crate::admin::resp::Value;

/// How long a node may refuse to change its slots because a replica is about to replace it, and the
/// pause between two attempts. Such a failover takes at most five seconds.
const REPLACED_LIMIT: Duration = Duration::from_secs(10);
const REPLACED_PAUSE: Duration = Duration::from_millis(50);

impl Peer {
    /// Sends CLUSTER SETSLOT, and returns the reply. While a replica is about to replace the node,
    /// the node refuses the command, which is then repeated.
    ///
    /// # Errors
    /// As [`Self::call`].
    pub fn setslot(&mut self, slot: u16, verb: &str, node: Option<&NodeId>) -> io::Result<Value> {
        self.setslot_with(slot, verb, node, &mut |time| {
            std::thread::park_timeout(time);
            Ok(())
        })
    }

    /// Like [`Self::setslot`]. `pause` waits between two attempts, or ends them with an error.
    pub(super) fn setslot_with(
        &mut self,
        slot: u16,
        verb: &str,
        node: Option<&NodeId>,
        pause: &mut dyn FnMut(Duration) -> io::Result<()>,
    ) -> io::Result<Value> {
        let (words, until) = (setslot_words(slot, verb, node), Instant::now() + REPLACED_LIMIT);
        loop {
            let reply = self.call(&words)?;
            let is_held = matches!(&reply, Value::Error(e) if e.strip_prefix("ERR ") == Some(BEING_REPLACED));
            if !is_held || Instant::now() >= until {
                return Ok(reply);
            }
            pause(REPLACED_PAUSE)?;
        }
    }

    /// Sends CLUSTER SETSLOT, which must be answered with OK.
    ///
    /// # Errors
    /// When the answer is a different one.
    pub fn must_setslot(&mut self, slot: u16, verb: &str, node: Option<&NodeId>) -> io::Result<()> {
        let reply = self.setslot(slot, verb, node)?;
        self.is_ok(&setslot_words(slot, verb, node), &reply)
    }

    /// Does the same as SETSLOT for each of these slots. The error reply `tolerated` means that a
    /// later step was done already.
    ///
    /// A Slotproof node does this in one step (SETSLOTSRANGE). Other nodes do not know this command,
    /// and receive a SETSLOT for each slot.
    ///
    /// # Errors
    /// When the node refuses a slot. A Slotproof node has changed no slot then. Another node may
    /// have changed some.
    pub(super) fn setslots(
        &mut self,
        slots: &SlotSet,
        verb: &str,
        node: &NodeId,
        tolerated: &str,
    ) -> io::Result<Taken> {
        let mut words = vec!["CLUSTER".to_string(), "SETSLOTSRANGE".to_string()];
        words.extend(slots.ranges().flat_map(|(first, last)| [first.to_string(), last.to_string()]));
        words.extend([verb.to_string(), node.to_string()]);
        let mut requests = vec![words];
        let mut replies = self.call_all(&requests)?;
        if replies.iter().any(is_unknown_subcommand) {
            requests = slots.iter().map(|slot| setslot_words(slot.into(), verb, Some(node))).collect();
            // Valkey waits two seconds for a stalled replica at each SETSLOT, so one is sent first.
            let (first, others) = requests.split_at(requests.len().min(1));
            replies = self.call_all(first)?;
            if !matches!(&replies[..], [Value::Error(e)] if lacks_replica(e)) {
                replies.extend(self.call_all(others)?);
            }
        }
        let mut taken = Taken::Now;
        for (words, reply) in requests.iter().zip(&replies) {
            match reply {
                Value::Error(e) if e == tolerated => taken = Taken::Already,
                reply => self.is_ok(words, reply)?,
            }
        }
        Ok(taken)
    }
}

/// Whether a node does not know a subcommand. Before version 7.0, Redis began this text with a
/// capital letter.
fn is_unknown_subcommand(reply: &Value) -> bool {
    let texts = ["ERR unknown subcommand", "ERR Unknown subcommand"];
    matches!(reply, Value::Error(e) if texts.iter().any(|text| e.starts_with(*text)))
}

/// Returns the words of CLUSTER SETSLOT.
pub(super) fn setslot_words(slot: u16, verb: &str, node: Option<&NodeId>) -> Vec<String> {
    let mut words = vec!["CLUSTER".into(), "SETSLOT".into(), slot.to_string(), verb.into()];
    words.extend(node.map(NodeId::to_string));
    words
}
