//! Moves keys to the owner of their slot, from a node that does not own it.
//!
//! Meanwhile clients read and write these keys at the owner. So a value at the owner is replaced
//! only if the caller requests it. The copy at the other node is deleted if it is equal, and stays
//! if it is different.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use slotproof_model::recipe::Settlement;

use super::follow::unknown;
use super::keys::{Found, MAX_SAME, Migrated};
use super::waits::or_stopped;
use super::{Keep, MoveStep, Observer, Operator};
use crate::admin::client::short;
use crate::admin::manager::Move;
use crate::admin::resp::Value;
use crate::admin::{Result, failed};

/// The greatest number of keys with two different values in a slot. If there are more, the operator
/// gives up.
const MAX_LEFT: usize = 10_000;

/// The result of moving the keys of a slot to its owner.
#[derive(Debug, Default)]
pub(crate) struct Gathered {
    /// The number of keys that have left the wrong node.
    pub keys: usize,
    /// Keys that were not moved, each with a description of its two values.
    pub left: BTreeMap<Vec<u8>, String>,
}

impl Operator {
    /// Moves the keys of a slot from `from`, which must import it, to the owner `to`. The slot must not be
    /// open at the owner. An error names the slot.
    pub(super) fn gather_keys(
        &mut self,
        it: &Move,
        keep: Keep,
        done: &mut Gathered,
        observer: Observer<'_>,
    ) -> Result<ControlFlow<()>> {
        let ended = self.in_each_database(it, |operator| operator.gather_all(it, keep, done, observer));
        or_stopped(ended)
            .map_err(|e| e.reworded(|e| format!("bringing the keys of slot {} to its owner: {e}", it.slot)))
    }

    fn gather_all(
        &mut self,
        it: &Move,
        keep: Keep,
        done: &mut Gathered,
        observer: Observer<'_>,
    ) -> Result<ControlFlow<()>> {
        let (mut last, mut same, are_old) = (Vec::new(), 0, self.has_old_copies(it)?);
        loop {
            let most = self.batch() + done.left.len();
            let source = self.master(&it.from)?;
            let mut found = source.some_keys(it.slot, most)?;
            found.retain(|key| !done.left.contains_key(key));
            if found.is_empty() {
                return Ok(ControlFlow::Continue(()));
            }
            same = if found == last { same + 1 } else { 0 };
            if same >= MAX_SAME {
                let problem = "lists the same keys after they were moved";
                return Err(source.wrong("CLUSTER GETKEYSINSLOT", &problem));
            }
            let before = done.left.len();
            if (are_old || self.try_migrate(it, &found, observer)? == Migrated::SomeAreThere)
                && self.weigh(it, (&found, are_old), keep, done, observer)?.is_break()
            {
                return Ok(ControlFlow::Break(()));
            }
            // Clients do not reach the keys of this sender, so none was deleted there.
            self.guard.forget_broken(it);
            let moved = found.len() - (done.left.len() - before);
            done.keys += moved;
            if observer(it, MoveStep::Keys(moved)).is_break() {
                return Ok(ControlFlow::Break(()));
            }
            if done.left.len() > MAX_LEFT {
                let problem = format!("more than {MAX_LEFT} keys have two different values");
                return Err(failed(problem));
            }
            last = found;
        }
    }

    /// Decides about keys of which some are at both nodes. If they `are_old` copies, the owner has had all of
    /// them, so its deletion of one counts as another value.
    fn weigh(
        &mut self,
        it: &Move,
        (keys, are_old): (&[Vec<u8>], bool),
        keep: Keep,
        done: &mut Gathered,
        observer: Observer<'_>,
    ) -> Result<ControlFlow<()>> {
        let (mut equal, mut texts) = (0, Vec::new());
        let (mut dropped, mut replacing) = (Vec::new(), Vec::new());
        for key in keys {
            let found = match self.compare(it, key)? {
                Found::Alone if are_old => {
                    let (key, holder) =
                        (short(&key.escape_ascii().to_string()), self.master(&it.from)?.address());
                    Found::Different(format!(
                        "key \"{key}\": {holder} holds a copy from before the move, and the owner has no value"
                    ))
                }
                found => found,
            };
            let Some(settlement) = settle(found, key, keep, done, (&mut equal, &mut texts)) else { continue };
            match settlement {
                Settlement::DeleteAtSender => dropped.push(key),
                Settlement::Overwrite => replacing.push(key.clone()),
                other => return Err(unknown(&other)),
            }
        }
        if equal + texts.len() > 0 && observer(it, MoveStep::Copies(equal, texts)).is_break() {
            return Ok(ControlFlow::Break(()));
        }
        if !dropped.is_empty() {
            self.wait_until_replicated(it, observer)?;
        }
        for key in dropped {
            let words: [&[u8]; 2] = [b"DEL", key];
            let source = self.master(&it.from)?;
            let reply = source.call_asking(&words)?;
            if !matches!(reply, Value::Int(_)) {
                return Err(source.unexpected(&words, &reply));
            }
        }
        self.overwrite(it, &replacing, observer)?;
        Ok(ControlFlow::Continue(()))
    }
}

/// Decides about a key that the owner has refused. Returns `None` if nothing is to be done now. A key
/// whose two values stay is added to `done`. The others are added to the two parts of
/// [`MoveStep::Copies`].
pub(super) fn settle(
    found: Found,
    key: &[u8],
    keep: Keep,
    done: &mut Gathered,
    (equal, texts): (&mut usize, &mut Vec<String>),
) -> Option<Settlement> {
    let settlement = Settlement::while_gathering(matches!(found, Found::Equal), keep);
    match (found, settlement) {
        (Found::Alone, _) => return None,
        (Found::Equal, _) => *equal += 1,
        (Found::Different(text), Settlement::Leave) => {
            done.left.insert(key.to_vec(), text);
            return None;
        }
        (Found::Different(text), Settlement::Overwrite) => {
            texts.push(format!("{text}. The value that clients did not get stays"));
        }
        (Found::Different(text), _) => texts.push(format!("{text}. The value that clients get stays")),
    }
    Some(settlement)
}
