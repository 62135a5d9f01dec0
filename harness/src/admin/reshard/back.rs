//! Finds out whether a move can be finished, and brings the keys of one that cannot back to its source.
//!
//! The nodes of such a move may be unable to reach each other. Then this program carries the keys.

use std::ops::ControlFlow;

use slotproof_model::recipe::{Settlement, Stage, Step};

use super::follow::unknown;
use super::gather::settle;
use super::keys::MAX_SAME;
use super::waits::{or_stopped, tell};
use super::{Gathered, Keep, MoveStep, Observer, Operator};
use crate::admin::client::short;
use crate::admin::manager::Move;
use crate::admin::observe::Reading;
use crate::admin::resp::Value;
use crate::admin::{Error, Result};

/// The timeout of a MIGRATE that is expected to fail, in milliseconds. Its sender answers no client
/// and sends no heartbeat meanwhile.
const TRIAL_TIMEOUT_MS: u64 = 1000;
/// Codes of errors that pass with time, or that an option of the operator resolves.
const PASSING: [&str; 7] = ["BUSYKEY", "CLUSTERDOWN", "TRYAGAIN", "NOREPLICAS", "LOADING", "MOVED", "ASK"];

/// The result of one MIGRATE.
enum Trial {
    /// This number of keys has moved.
    Moved(usize),
    /// The keys may move in another attempt.
    Undecided,
    /// The receiver was not reached. Holds the error.
    Unreachable(String),
    /// One of the nodes has refused. Holds the error.
    Refused(String),
}

impl Operator {
    /// Tries to move some keys of an open slot. Returns the error if trying again would not help.
    ///
    /// # Errors
    /// When the source does not answer.
    pub(crate) fn lasting_obstacle(&mut self, it: &Move) -> Result<Option<String>> {
        let trial = match self.recipe(it)?.steps_of(&[Stage::Keys])[..] {
            _ if self.guard.holds_batch() => Trial::Undecided,
            [_, Step::MoveKeysWithJournal { .. }] => self.with_journal(it, |operator| operator.trial(it))?,
            [.., Step::Wait(_), _] => Trial::Undecided,
            _ => self.trial(it)?,
        };
        Ok(match trial {
            Trial::Moved(_) | Trial::Undecided => None,
            Trial::Unreachable(why) | Trial::Refused(why) => Some(why),
        })
    }

    /// Sends one MIGRATE, in the first database that has keys of the slot.
    fn trial(&mut self, it: &Move) -> Result<Trial> {
        let mut trial = Trial::Moved(0);
        let ended = self.in_each_database(it, |operator| {
            trial = operator.trial_in_database(it)?;
            Ok(if matches!(trial, Trial::Moved(0)) {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            })
        });
        self.forget_ahead();
        ended.map(|_| trial)
    }

    fn trial_in_database(&mut self, it: &Move) -> Result<Trial> {
        // A restart must not pass for an obstacle, after which the keys would move in another way.
        self.refuse_restarted(&[it.from, it.to])?;
        let batch = self.batch();
        let keys = self.master(&it.from)?.some_keys(it.slot, batch)?;
        if keys.is_empty() {
            return Ok(Trial::Moved(0));
        }
        let usual = self.migrate_timeout_ms;
        self.migrate_timeout_ms = usual.min(TRIAL_TIMEOUT_MS);
        let sent = self.send(it, &keys, false, &mut |_, _| ControlFlow::Continue(()));
        self.migrate_timeout_ms = usual;
        Ok(match sent {
            Ok(Ok(())) => Trial::Moved(keys.len()),
            Ok(Err(Value::Error(e))) if e.starts_with("IOERR") => Trial::Unreachable(short(&e)),
            Ok(Err(Value::Error(e))) if !e.split(' ').any(|word| PASSING.contains(&word)) => {
                Trial::Refused(short(&e))
            }
            Ok(Err(_)) => Trial::Undecided,
            Err(Error::Unconfirmed(_)) => Trial::Undecided,
            Err(e @ Error::NoJournal(_)) => return Err(e),
            // Both nodes answer, so no address of the receiver was found.
            Err(e) if self.master(&it.from)?.is_connected() && self.master(&it.to)?.is_connected() => {
                Trial::Unreachable(e.to_string())
            }
            Err(e) => return Err(e),
        })
    }

    /// Like [`Self::gather_keys`], also if `from` cannot reach the owner. `from` must import the slot.
    ///
    /// # Errors
    /// As [`Self::gather_keys`].
    pub(super) fn bring_back(
        &mut self,
        it: &Move,
        keep: Keep,
        done: &mut Gathered,
        observer: Observer<'_>,
    ) -> Result<ControlFlow<()>> {
        match self.trial(it)? {
            Trial::Unreachable(_) => {
                return or_stopped(self.in_each_database(it, |operator| {
                    operator.carry_all(it, keep, done, observer).map(ControlFlow::Continue)
                }));
            }
            Trial::Moved(keys) => {
                done.keys += keys;
                if observer(it, MoveStep::Keys(keys)).is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            }
            Trial::Undecided | Trial::Refused(_) => {}
        }
        self.gather_keys(it, keep, done, observer)
    }

    fn carry_all(
        &mut self,
        it: &Move,
        keep: Keep,
        done: &mut Gathered,
        observer: Observer<'_>,
    ) -> Result<()> {
        let mut in_vain = 0;
        loop {
            let most = self.batch() + done.left.len();
            let mut keys = self.master(&it.from)?.some_keys(it.slot, most)?;
            keys.retain(|key| !done.left.contains_key(key));
            if keys.is_empty() {
                return Ok(());
            }
            let (mut moved, left) = (0, done.left.len());
            for key in &keys {
                moved += usize::from(self.carry(it, key, keep, done, observer)?);
            }
            in_vain = if moved == 0 && done.left.len() == left { in_vain + 1 } else { 0 };
            if in_vain >= MAX_SAME {
                return Err(self.master(&it.from)?.wrong("DUMP", &"its keys change while they are copied"));
            }
            done.keys += moved;
            tell(it, observer, MoveStep::Keys(moved))?;
        }
    }

    /// Copies a key to the owner, and deletes it at `from` unless a client has changed it there
    /// meanwhile. Returns whether it was deleted.
    fn carry(
        &mut self,
        it: &Move,
        key: &[u8],
        keep: Keep,
        done: &mut Gathered,
        observer: Observer<'_>,
    ) -> Result<bool> {
        let holder = self.master(&it.from)?;
        holder.command(&["UNWATCH"])?;
        let words = |verb: &'static str| [verb.as_bytes(), key];
        let watched = holder.call_asking(&words("WATCH"))?;
        holder.is_ok(&words("WATCH"), &watched)?;
        let (dump, ttl_ms) = match (holder.call_asking(&words("DUMP"))?, holder.call_asking(&words("PTTL"))?)
        {
            (Value::Nil, _) | (_, Value::Int(-2)) => return Ok(false),
            (Value::Bulk(dump), Value::Int(-1)) => (dump, 0),
            (Value::Bulk(dump), Value::Int(ms)) => (dump, ms.max(1)),
            (Value::Bulk(_), other) => return Err(holder.unexpected(&words("PTTL"), &other)),
            (other, _) => return Err(holder.unexpected(&words("DUMP"), &other)),
        };
        let ttl_ms = ttl_ms.to_string();
        let restore: [&[u8]; 5] = [b"RESTORE", key, ttl_ms.as_bytes(), &dump, b"REPLACE"];
        let mut reply = self.master(&it.to)?.call(&restore[..4])?;
        if matches!(&reply, Value::Error(e) if e.starts_with("BUSYKEY")) {
            let (found, mut equal, mut texts) = (self.compare(it, key)?, 0, Vec::new());
            let Some(settlement) = settle(found, key, keep, done, (&mut equal, &mut texts)) else {
                return Ok(false);
            };
            tell(it, observer, MoveStep::Copies(equal, texts))?;
            reply = match settlement {
                Settlement::Overwrite => self.master(&it.to)?.call(&restore)?,
                Settlement::DeleteAtSender => Value::Status("OK".into()),
                other => return Err(unknown(&other)),
            };
        }
        self.master(&it.to)?.is_ok(&restore[..2], &reply)?;
        // The copy may be the only one in a moment, so a replica of the owner must have it. WAIT makes
        // the replicas report their offsets at once.
        let owner = self.master(&it.to)?;
        if Reading::of_info(owner)?.field("connected_slaves").is_some_and(|replicas| replicas != "0") {
            owner.call(&["WAIT", "1", "1000"])?;
        }
        self.replicated.remove(&it.to);
        self.wait_until_replicated(it, observer)?;
        let holder = self.master(&it.from)?;
        // Outside of a transaction, DEL would also delete a value that a client has written meanwhile.
        holder.command(&["ASKING"])?;
        holder.command(&["MULTI"])?;
        let delete: [Vec<&[u8]>; 2] = [vec![b"DEL", key], vec![b"EXEC"]];
        let replies = holder.call_all(&delete)?;
        match replies.iter().find(|reply| matches!(reply, Value::Error(_))) {
            Some(refusal) => Err(holder.unexpected(&words("DEL"), refusal)),
            None => Ok(matches!(replies.last(), Some(Value::Array(_)))),
        }
    }
}
