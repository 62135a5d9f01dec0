//! Finds values that the source cannot send to this program. **Such a value never moves**, because the
//! journal would lack it, and a failover of the target could lose it.

use std::io;
use std::time::Duration;

use slotproof_model::key_slot;

use super::batch::entry;
use super::journal::Entry;
use crate::admin::client::{Peer, short};
use crate::admin::manager::Move;
use crate::admin::observe::Size;
use crate::admin::reshard::Operator;
use crate::admin::resp::{MAX_BULK, Value};
use crate::admin::{Error, Result};

/// The limit at a source that has none of its own, in bytes.
const OWN_LIMIT: u64 = MAX_BULK as u64;
/// A dump can be larger than the memory that its value takes, but not by this factor.
const MARGIN: u64 = 2;
/// The greatest number of values that are read before a move. Each blocks the source like a MIGRATE.
const MAX_TRIED: usize = 3;

/// Returns the least of the limits for normal clients, from the value of `client-output-buffer-limit`.
fn limit_of_normal(directive: &str) -> Option<u64> {
    let mut numbers = directive.strip_prefix("normal ")?.split(' ').map(|word| word.parse::<u64>().ok());
    let limits = [numbers.next()??, numbers.next()??];
    Some(limits.into_iter().filter(|limit| *limit > 0).fold(OWN_LIMIT, u64::min))
}

/// What a source does with large replies. Both fields are in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReplyLimits {
    /// The size from which a reply may not arrive. It is 0 if that is not known.
    least: u64,
    /// `maxmemory-clients`. A larger reply arrives only by chance, so a trial shows nothing about it.
    of_all_clients: u64,
}

impl Peer {
    fn reply_limits(&mut self) -> Result<ReplyLimits> {
        let of_client = self.directive("client-output-buffer-limit")?.and_then(|it| limit_of_normal(&it));
        let number = |text: &str| text.parse::<u64>().unwrap_or(0);
        let shared = self.directive("maxmemory-clients")?.unwrap_or_default();
        let shared = match shared.strip_suffix('%') {
            Some(percent) => (number(&self.directive("maxmemory")?.unwrap_or_default()) / 100)
                .saturating_mul(number(percent)),
            None => number(&shared),
        };
        let of_all_clients = if shared == 0 { u64::MAX } else { shared };
        Ok(ReplyLimits { least: of_client.unwrap_or(0).min(of_all_clients), of_all_clients })
    }

    /// Reads the values of these keys. Returns `None` if they do not arrive in one reply.
    fn read_values(&mut self, keys: &[Vec<u8>], limits: ReplyLimits) -> Result<Option<Vec<Entry>>> {
        let each = |command: &'static str| keys.iter().map(move |key| vec![command.as_bytes(), key]);
        let reads = Vec::from_iter(["DUMP", "PTTL", "PTTL"].into_iter().flat_map(each));
        let transaction = [&[vec![&b"MULTI"[..]]], &reads[..], &[vec![&b"EXEC"[..]]]].concat();
        let process = self.run_id()?;
        // A full master refuses the transaction, and so does one that lacks one of the keys.
        let sent = self.call_all(&transaction).and_then(|mut replies| match replies.pop() {
            Some(Value::Array(replies)) if replies.len() == reads.len() => Ok(replies),
            _ => self.call_all(&reads),
        });
        let error = match sent {
            Ok(mut payloads) => {
                let lives = payloads.split_off(keys.len());
                let all = keys.iter().zip(payloads).zip(&lives);
                let entries =
                    Vec::from_iter(all.filter_map(|((key, payload), life)| entry(key, payload, life)));
                let bytes: u64 = entries.iter().map(|it| it.payload.len() as u64).sum();
                return Ok((bytes < limits.of_all_clients).then_some(entries));
            }
            Err(error) => error,
        };
        if !matches!(error, Error::Closed(_) | Error::Io(_, io::ErrorKind::FileTooLarge))
            || self.run_id()? != process
        {
            self.disconnect();
            return Err(error);
        }
        Ok(None)
    }

    /// Tries the largest of these keys that may exceed a limit. If one does, returns the reason for
    /// a refusal, as a sentence without its full stop.
    ///
    /// # Errors
    /// When the node does not answer.
    pub(crate) fn find_oversized(&mut self, keys: &[Vec<u8>]) -> Result<Option<String>> {
        if keys.is_empty() {
            return Ok(None);
        }
        let limits = self.reply_limits()?;
        let mut large = Vec::new();
        for (key, size) in keys.iter().zip(self.estimate_sizes(keys)?) {
            if let Size::Bytes(bytes) = size
                && bytes >= limits.least / MARGIN
            {
                large.push((bytes, key));
            }
        }
        large.sort_unstable();
        for (_, key) in large.into_iter().rev().take(MAX_TRIED) {
            if self.read_values(std::slice::from_ref(key), limits)?.is_none() {
                return Ok(Some(self.why_oversized(key)));
            }
        }
        Ok(None)
    }

    fn why_oversized(&self, key: &[u8]) -> String {
        format!(
            "the key \"{}\" is too large for the journal, so a failover of the target could lose it. Raise \
             client-output-buffer-limit normal and maxmemory-clients at {} while the slots move. A value \
             above {} MiB needs --migration atomic, or must be split",
            short(&key[..key.len().min(1000)].escape_ascii().to_string()),
            self.address(),
            MAX_BULK >> 20
        )
    }
}

impl Operator {
    /// Reads the values of a batch before it leaves. Returns `None` if the journal can't get them at once.
    ///
    /// # Errors
    /// When it is a single key that does not fit, or the source does not answer.
    pub(super) fn read_batch(
        &mut self,
        it: &Move,
        keys: &[Vec<u8>],
        time: Duration,
    ) -> Result<Option<Vec<Entry>>> {
        if !self.guard.reply_limits.contains_key(&it.from) {
            let limits = self.master(&it.from)?.reply_limits()?;
            self.guard.reply_limits.insert(it.from, limits);
        }
        let limits = self.guard.reply_limits[&it.from];
        let source = self.master(&it.from)?;
        let mut read = || source.slowly(time, |source| source.read_values(keys, limits));
        match (read()?, keys) {
            // The connection may have been closed for another reason.
            (None, [key]) => read()?.map(Some).ok_or_else(|| Error::NoJournal(source.why_oversized(key))),
            (entries, _) => Ok(entries),
        }
    }

    /// Keeps a slot closed if it has such a value among the large keys that the plan has not seen.
    pub(super) fn refuse_oversized(&mut self, it: &Move) -> Result<()> {
        if !self.checked.is_sample || self.guard.replicas.is_empty() {
            return Ok(());
        }
        let is_of_slot = |key: &&Vec<u8>| u16::from(key_slot(key)) == it.slot;
        let large = Vec::from_iter(self.checked.large_keys.lock().iter().filter(is_of_slot).cloned());
        let found = self.master(&it.from)?.find_oversized(&large)?;
        found.map_or(Ok(()), |why| Err(Error::NoJournal(why)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lesser_of_the_hard_and_the_soft_limit_counts() {
        for (directive, limit) in [
            ("normal 0 0 0 slave 1 1 60", Some(OWN_LIMIT)),
            ("normal 900 0 0 slave 1 1 60", Some(900)),
            ("normal 900 500 10", Some(500)),
            ("normal 0 500 10", Some(500)),
            ("slave 1 1 60", None),
        ] {
            assert_eq!(limit_of_normal(directive), limit, "{directive}");
        }
    }
}
