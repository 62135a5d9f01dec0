//! Sends the commands of a recipe to a node, for one slot or for several.

use std::time::{Duration, Instant};

use slotproof_model::recipe::{Command, Refusal};
use slotproof_model::{BEING_REPLACED, NodeId, SlotSet};

use super::confirm::lacks_replica;
use crate::admin::Result;
use crate::admin::client::Peer;
use crate::admin::resp::Value;

/// How long a node may refuse to change its slots because a replica is about to replace it, and the
/// pause between two attempts. Such a failover takes at most five seconds.
const REPLACED_LIMIT: Duration = Duration::from_secs(10);
const REPLACED_PAUSE: Duration = Duration::from_millis(50);

impl Peer {
    /// Sends a command, and returns the reply. While a replica is about to replace the node, the node
    /// refuses SETSLOT, which is then repeated. `pause` waits between two attempts, or ends them with an error.
    pub(super) fn call_until_replaced(
        &mut self,
        words: &[String],
        pause: &mut dyn FnMut(Duration) -> Result<()>,
    ) -> Result<Value> {
        let until = Instant::now() + REPLACED_LIMIT;
        loop {
            let reply = self.call(words)?;
            let is_held = matches!(&reply, Value::Error(e) if e.strip_prefix("ERR ") == Some(BEING_REPLACED));
            if !is_held || Instant::now() >= until {
                return Ok(reply);
            }
            pause(REPLACED_PAUSE)?;
        }
    }

    /// Sends a command for each of these slots. Returns the refusal, if it is the tolerated one.
    ///
    /// A Slotproof node does this in one step (SETSLOTSRANGE). Other nodes do not know this command,
    /// and receive a SETSLOT for each slot. So does a node at which the user may not send it.
    ///
    /// # Errors
    /// When the node refuses a slot. A Slotproof node has changed no slot then. Another node may
    /// have changed some.
    pub(super) fn send_for_all(
        &mut self,
        slots: &SlotSet,
        command: &Command,
        tolerated: Option<Refusal>,
    ) -> Result<Option<Refusal>> {
        let bounds: Vec<String> = slots.ranges().map(|(first, last)| format!("{first} {last}")).collect();
        let mut requests = vec![split(&command.text_for_ranges(&bounds.join(" "), &NodeId::to_string))];
        let mut replies = self.call_all(&requests)?;
        if replies.iter().any(|reply| reply.is_unknown() || reply.is_denied()) {
            requests = slots.iter().map(|slot| words(command, slot.into())).collect();
            // Valkey waits two seconds for a stalled replica at each SETSLOT, so one is sent first.
            let (first, others) = requests.split_at(requests.len().min(1));
            replies = self.call_all(first)?;
            if !matches!(&replies[..], [Value::Error(e)] if lacks_replica(e)) {
                replies.extend(self.call_all(others)?);
            }
        }
        let mut refused = None;
        for (words, reply) in requests.iter().zip(&replies) {
            refused = refused.or(outcome(self, words, reply, command, tolerated)?);
        }
        Ok(refused)
    }
}

/// Reads the reply to a command. Returns the refusal, if it is the tolerated one.
///
/// # Errors
/// When the node has not accepted the command for another reason.
pub(super) fn outcome(
    node: &Peer,
    words: &[String],
    reply: &Value,
    command: &Command,
    tolerated: Option<Refusal>,
) -> Result<Option<Refusal>> {
    match (reply, command) {
        (Value::Error(e), _) if tolerated.is_some() && Refusal::parse(e) == tolerated => Ok(tolerated),
        (Value::Status(s), Command::Bump) if s.starts_with("BUMPED") || s.starts_with("STILL") => Ok(None),
        _ => node.is_ok(words, reply).map(|()| None),
    }
}

/// Returns the request with which a command is sent for one slot.
pub(super) fn words(command: &Command, slot: u16) -> Vec<String> {
    split(&command.text(&slot.to_string(), &NodeId::to_string))
}

fn split(text: &str) -> Vec<String> {
    ["CLUSTER"].into_iter().chain(text.split(' ')).map(String::from).collect()
}
