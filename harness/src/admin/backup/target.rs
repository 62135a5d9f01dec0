//! The cluster that a backup is restored into, and whether it can hold that backup.

use std::collections::BTreeMap;
use std::time::Duration;

use slotproof_model::{NodeId, SLOTS, key_slot};
use slotproof_node::rdb::restore_libraries;

use super::contents::{Contents, Needs, library_name};
use super::file::Entry;
use crate::admin::client::info::{directive, refusal};
use crate::admin::client::{Access, Peer};
use crate::admin::manager::{Survey, bytes};
use crate::admin::observe::Reading;
use crate::admin::resp::Value;
use crate::admin::{Result, failed};

/// How long a master may take for a batch at least.
const BATCH_TIMEOUT: Duration = Duration::from_secs(120);
/// The default of `proto-max-bulk-len`.
const MAX_BULK: usize = 512 << 20;

/// The masters of a cluster, each with a connection that only the restore uses.
pub(super) struct Target {
    pub(super) masters: Vec<Master>,
    /// The position of the master of each slot that is restored.
    owners: Vec<Option<usize>>,
}

pub(super) struct Master {
    pub(super) id: NodeId,
    pub(super) peer: Peer,
    /// Its slots that are restored.
    pub(super) slots: Vec<u16>,
    database: usize,
    /// The size of the longest argument that it accepts.
    pub(super) max_bulk: usize,
    /// For each of its slots, the name under which a key is built that takes several requests.
    pub(super) drafts: BTreeMap<usize, String>,
}

impl Master {
    pub(super) fn select(&mut self, database: usize) -> Result<()> {
        if std::mem::replace(&mut self.database, database) != database {
            self.peer.command(&["SELECT", &database.to_string()])?;
        }
        Ok(())
    }

    /// Fails if this number of further bytes would evict the keys of its other slots, or block their writes.
    fn require_room(&mut self, needed: u64) -> Result<()> {
        // An interrupted run has used a part of the room already.
        let is_begun = !self.peer.keys_in_slots(&self.slots)?.is_empty();
        match Reading::of_info(&mut self.peer)?.memory().filter(|it| it.has_maxmemory && !is_begun) {
            Some(memory) if !memory.fits(needed) => Err(failed(format!(
                "the keys need more than {}, and {} uses {} of its maxmemory of {}",
                bytes(needed),
                self.peer.address(),
                bytes(memory.used),
                bytes(memory.limit)
            ))),
            _ => Ok(()),
        }
    }

    /// Returns its time, which decides what has expired, as Unix time in milliseconds.
    pub(super) fn now_ms(&mut self) -> Result<i64> {
        let reply = self.peer.call(&["TIME"])?;
        let number = |at: usize| match &reply {
            Value::Array(parts) => parts.get(at)?.text()?.parse::<i64>().ok(),
            _ => None,
        };
        let time = number(0)
            .zip(number(1))
            .and_then(|(seconds, micros)| seconds.checked_mul(1000)?.checked_add(micros / 1000));
        time.ok_or_else(|| self.peer.unexpected(&["TIME"], &reply))
    }

    /// Returns the libraries of the backup that it lacks. Another library with one of their names is an error.
    pub(super) fn missing_libraries<'c>(&mut self, contents: &'c Contents<'_>) -> Result<Vec<&'c [u8]>> {
        let mut missing: BTreeMap<_, _> =
            contents.libraries.iter().map(|(name, text)| (&name[..], &text[..])).collect();
        if !missing.is_empty() {
            let words = ["FUNCTION", "DUMP"];
            let reply = self.peer.call(&words)?;
            let texts =
                if let Value::Bulk(payload) = &reply { restore_libraries(payload).ok() } else { None };
            for text in texts.ok_or_else(|| self.peer.unexpected(&words, &reply))? {
                let (name, address) = (library_name(&text), self.peer.address());
                if missing.remove(&name[..]).is_some_and(|wanted| wanted != text) {
                    return Err(failed(format!(
                        "{address} has another library with the name {name}. FUNCTION DELETE removes it"
                    )));
                }
            }
        }
        Ok(missing.into_values().collect())
    }
}

impl Target {
    /// Connects to the masters of the slots that are restored, and checks that all nodes can hold their part of the backup.
    pub(super) fn open(survey: &mut Survey, contents: &Contents<'_>) -> Result<Self> {
        let access = Access { patience: survey.access.patience.max(BATCH_TIMEOUT), ..survey.access.clone() };
        let (mut it, mut shares) =
            (Self { masters: Vec::new(), owners: vec![None; SLOTS.into()] }, BTreeMap::new());
        for member in survey.masters() {
            let slots = Vec::from_iter(
                member.slots.iter().filter(|slot| contents.slots.contains(*slot)).map(u16::from),
            );
            if slots.is_empty() {
                continue;
            }
            for slot in slots.iter().copied().map(usize::from) {
                it.owners[slot] = Some(it.masters.len());
                *shares.entry(member.id).or_insert(0) += contents.needs.slot_bytes[slot];
            }
            let mut peer = Peer::open(&member.peer.host, member.peer.port, &access)?;
            let max_bulk =
                directive(&mut peer, "proto-max-bulk-len")?.ok().and_then(|text| text.parse().ok());
            if max_bulk.is_some_and(|limit| contents.needs.longest > limit) {
                let (address, longest) = (member.address(), contents.needs.longest);
                return Err(failed(format!(
                    "the backup has a string of {longest} bytes. Raise proto-max-bulk-len at {address}"
                )));
            }
            let mut master = Master {
                id: member.id,
                peer,
                slots,
                database: 0,
                max_bulk: max_bulk.unwrap_or(MAX_BULK),
                drafts: BTreeMap::new(),
            };
            master.missing_libraries(contents)?;
            if master.slots.len() < member.slots.len() {
                master.require_room(shares[&member.id])?;
            }
            it.masters.push(master);
        }
        for member in &mut survey.members {
            if let Some(share) = shares.get(&member.master.unwrap_or(member.id)) {
                can_hold(&mut member.peer, &contents.needs, *share)?;
            }
        }
        it.name_drafts(contents.identity);
        Ok(it)
    }

    fn name_drafts(&mut self, identity: u64) {
        let (mut left, mut is_named, mut number) = (SLOTS, vec![false; SLOTS.into()], 0u32);
        while left > 0 {
            let slot = usize::from(u16::from(key_slot(number.to_string().as_bytes())));
            if !std::mem::replace(&mut is_named[slot], true) {
                let name = format!("slotproof-restore-{identity:016x}-{{{number}}}");
                self.owners[slot]
                    .into_iter()
                    .for_each(|owner| _ = self.masters[owner].drafts.insert(slot, name.clone()));
                left -= 1;
            }
            number += 1;
        }
    }

    /// Calls `work` for each master that owns keys of a batch, with their database selected. Leaves out the
    /// keys that have expired, and returns their number.
    pub(super) fn divide(
        &mut self,
        database: usize,
        batch: &[Entry],
        mut work: impl FnMut(&mut Master, &[&Entry]) -> Result<()>,
    ) -> Result<usize> {
        let (mut shares, mut expired) = (BTreeMap::<usize, Vec<&Entry>>::new(), batch.len());
        for entry in batch {
            let owner =
                self.owners[entry.slot].ok_or_else(|| failed(format!("slot {} has no owner", entry.slot)))?;
            shares.entry(owner).or_default().push(entry);
        }
        for (owner, mut entries) in shares {
            let master = &mut self.masters[owner];
            let now_ms = master.now_ms()?;
            entries.retain(|entry| !entry.has_expired(now_ms));
            expired -= entries.len();
            if !entries.is_empty() {
                master.select(database)?;
                work(master, &entries)?;
            }
        }
        Ok(expired)
    }

    /// Calls `count` for each database with keys at each master, and returns the sum.
    pub(super) fn sum(&mut self, mut count: impl FnMut(&mut Master) -> Result<usize>) -> Result<usize> {
        let mut sum = 0usize;
        for master in &mut self.masters {
            for database in master.peer.used_databases()? {
                master.select(database as usize)?;
                sum = sum.saturating_add(count(master)?);
            }
        }
        Ok(sum)
    }
}

/// Checks a master or a replica whose keys have `share` bytes in the files.
fn can_hold(node: &mut Peer, needs: &Needs, share: u64) -> Result<()> {
    let address = node.address();
    if let database @ 1.. = needs.last_database {
        if let reply @ Value::Error(_) = node.call(&["SELECT", &database.to_string()])? {
            return Err(failed(format!(
                "the backup has keys in database {database}, and {address} refuses it: {}. It needs Valkey 9 with \
                 enough cluster-databases",
                refusal(&reply)
            )));
        }
        node.command(&["SELECT", "0"])?;
    }
    if needs.has_expiring_fields
        && node.call(&["COMMAND", "INFO", "HPEXPIREAT"])? == Value::Array(vec![Value::Nil])
    {
        return Err(failed(format!(
            "the backup has hash fields that expire, and {address} has no such fields. It needs Slotproof, Redis 7.4 or Valkey 9"
        )));
    }
    if needs.has_producers && node.call(&["COMMAND", "INFO", "XCFGSET"])? == Value::Array(vec![Value::Nil]) {
        return Err(failed(format!(
            "the backup has streams with idempotent producers, and {address} has no such producers. It needs Slotproof or \
             Redis 8.6. Add --skip-producers to accept that a repeated XADD adds its entry again"
        )));
    }
    match Reading::of_info(node)?.number("maxmemory") {
        Some(limit @ 1..) if share > limit => Err(failed(format!(
            "the keys of {address} need more than {}, and its maxmemory is {}",
            bytes(share),
            bytes(limit)
        ))),
        _ => Ok(()),
    }
}
