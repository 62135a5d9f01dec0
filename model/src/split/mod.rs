//! The split: a SETSLOT move between linearizable shards. `docs/design/split.md` explains the rules.
//!
//! Each key of a slot is at one shard. The *home* is the only shard that may create keys, and its
//! *guest* serves the keys that it still has. Commands only steer, and only calls change who may serve.
//!
//! | file | what it holds |
//! |---|---|
//! | `record.rs`, `message.rs` | what a shard commits, and what it sends |
//! | `serving.rs` | which shard runs a request, and the home's question about missing keys |
//! | `calls.rs` | HOME, KEYS and DONE, and the loss of a peer |
//! | `steering.rs` | which calls the table of slots, the marks and MIGRATE cause |
//! | `founding.rs` | how a slot gets its first home |
//! | `table.rs`, `stored.rs`, `requests.rs`, `commands.rs` | [`Splits`]: all slots of a shard beside a node's core, with their commits |
//!
//! # What a shell must promise
//!
//! - It keeps one [`Split`] for each slot, at the master of the shard. [`Splits`] does that and the timing below.
//! - It commits each change of the [`Record`] together with the [`Effects`] of that step. A successor
//!   or a restarted master gives the last committed record to [`Split::new`].
//! - A reply to a client leaves only after the gate has confirmed all earlier steps. So does each
//!   message that [`Split::awaits_commit`].
//! - It calls [`Split::advance`] after each change, with a pause after a refusal. It repeats the
//!   messages of [`Split::unanswered`].
//! - A key changes only by a request that [`Split::route`] serves, or by an effect, or it expires or is evicted.

/// Whether a seeded fault of these rules is set.
macro_rules! mistake {
    ($split:expr, $mistake:ident) => {{
        #[cfg(feature = "check")]
        {
            $split.mistake == Some(crate::split::Mistake::$mistake)
        }
        #[cfg(not(feature = "check"))]
        {
            false
        }
    }};
}

mod calls;
mod commands;
mod founding;
mod message;
mod record;
mod requests;
mod serving;
mod steering;
mod stored;
mod table;

use std::collections::BTreeSet;

pub use commands::{Order, Transfer};
pub use message::Message;
pub use record::{Call, Record, Role, Verdict};
pub use requests::{Answer, Asker, Delivery};
pub use serving::{Request, Route};
pub use steering::{Migration, Steering};
pub use stored::Records;
pub use table::{Changes, Key, Keys, Parcel, Remark, Splits};

#[cfg(feature = "check")]
pub use crate::mutation::split::Mistake;

/// What the rules read of their shard. `S` names a shard, and `K` a key.
pub trait Shard<S, K> {
    /// Whether the shard has this key, frozen or not.
    fn has(&self, key: &K) -> bool;
    /// Whether it has no key of the slot.
    fn is_empty(&self) -> bool;
    /// Whether it has the memory for what the present call brings.
    fn has_room(&self) -> bool;
    /// The other shards that it knows. A shard that was forgotten never returns under its name.
    fn peers(&self) -> &[S];
    /// Whether a TAKEOVER may have undone committed steps of this shard, or of the sender of the present message.
    fn may_have_lost_steps(&self) -> bool {
        false
    }
}

/// What the shell has to do after a message.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Effects<S, K> {
    /// Whether it stores the keys that came with the message.
    pub stores: bool,
    /// The keys that it deletes, because the home has them.
    pub deletes: Vec<K>,
    /// The verdict on its own call, if the message has ended that.
    pub is_accepted: Option<bool>,
    /// What it sends back.
    pub reply: Option<Message<S, K>>,
}

impl<S, K> Effects<S, K> {
    const NONE: Self = Self { stores: false, deletes: Vec::new(), is_accepted: None, reply: None };

    fn reply(reply: Option<Message<S, K>>) -> Self {
        Self { reply, ..Self::NONE }
    }
}

/// One shard's part in one slot. Slots share nothing, so any number of them can move at once.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Split<S: Ord, K> {
    me: S,
    record: Record<S, K>,
    steering: Steering<S>,
    /// The keys that the guest is known to lack.
    lacks: BTreeSet<K>,
    founding: Option<founding::Rounds<S>>,
    #[cfg(feature = "check")]
    mistake: Option<Mistake>,
}

impl<S: Copy + Ord, K: Clone + Ord> Split<S, K> {
    /// Starts from a committed record. The default record is that of a shard that never had the slot.
    pub fn new(me: S, record: Record<S, K>, steering: Steering<S>) -> Self {
        Self {
            me,
            record,
            steering,
            lacks: BTreeSet::new(),
            founding: None,
            #[cfg(feature = "check")]
            mistake: None,
        }
    }

    /// Returns what the shard commits.
    pub fn record(&self) -> &Record<S, K> {
        &self.record
    }

    /// Handles a message, which may be late or a duplicate.
    pub fn receive(&mut self, from: S, message: &Message<S, K>, shard: &impl Shard<S, K>) -> Effects<S, K> {
        // The late offer of a forgotten shard would open a split that never ends.
        if !shard.peers().contains(&from) && !mistake!(self, HearsForgottenShard) {
            return Effects::NONE;
        }
        match message {
            Message::Call { number, call } => return self.apply(from, *number, call, shard),
            Message::Answer(verdict) => return self.finish(from, *verdict),
            // The sender still takes this shard for its peer, and would wait forever.
            Message::Question(_) if self.record.role.is_none() && shard.may_have_lost_steps() => {
                self.founding = None;
                self.call(from, Call::Done);
            }
            Message::Question(keys) => return Effects::reply(self.answer_question(from, keys, shard)),
            Message::Inquiry { number } => return Effects::reply(self.answer_inquiry(*number, shard)),
            Message::Lacks { keys, sent } => self.note_lacks(from, keys, *sent),
            Message::Vacant { number, sent, peers } => self.note_vacancy(from, *number, *sent, peers, shard),
            Message::WantHome => _ = self.offer(from),
        }
        Effects::NONE
    }

    /// Returns the message to which a peer owes an answer.
    pub fn unanswered(&self, peer: S) -> Option<Message<S, K>> {
        let number = self.record.sent;
        match &self.record.call {
            Some((to, call)) => (*to == peer).then(|| Message::Call { number, call: call.clone() }),
            None => self.awaits_vacancy(peer).then_some(Message::Inquiry { number }),
        }
    }

    /// Whether a message tells something that a failover could undo before the commit.
    pub fn awaits_commit(&self, message: &Message<S, K>) -> bool {
        match message {
            Message::Call { .. } => !mistake!(self, CallSkipsGate),
            Message::Answer(_) => !mistake!(self, AnswerSkipsGate),
            Message::Lacks { .. } => !mistake!(self, LacksSkipsGate),
            Message::Inquiry { .. } | Message::Vacant { .. } => true,
            Message::Question(_) | Message::WantHome => false,
        }
    }
}

#[cfg(feature = "check")]
impl<S: Copy + Ord, K: Clone + Ord> Split<S, K> {
    /// Breaks one rule on purpose.
    #[must_use]
    pub fn seeded(self, mistake: Option<Mistake>) -> Self {
        Self { mistake, ..self }
    }

    /// Lets a world drop the verdicts that no message can ask for any more.
    pub fn retain_verdicts(&mut self, is_needed: impl Fn(S, u64) -> bool) {
        self.record.seen.retain(|peer, verdict| is_needed(*peer, verdict.number));
    }

    /// Visits each number, with the shard that counts it. The rules only compare numbers, so a world
    /// can replace them by their ranks.
    pub fn visit_numbers(&mut self, visit: &mut impl FnMut(S, &mut u64)) {
        visit(self.me, &mut self.record.sent);
        self.record.seen.iter_mut().for_each(|(peer, verdict)| visit(*peer, &mut verdict.number));
        if let Some(rounds) = &mut self.founding {
            rounds.earlier.iter_mut().chain(&mut rounds.present).for_each(|(peer, sent)| visit(*peer, sent));
        }
    }
}
