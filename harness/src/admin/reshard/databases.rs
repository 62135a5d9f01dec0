//! Stops a move key by key when a client has begun to use another database than 0 at its source.
//! Those keys would stay behind, and Valkey deletes them when the slot gets its new owner.

use std::io;

use slotproof_model::NodeId;
use slotproof_model::rules::Product;

use super::{Move, Operator, Peer};
use crate::admin::observe::Reading;
use crate::admin::resp::Value;

impl Operator {
    /// Fails if the source has keys outside database 0. If slots are `open`, only their keys count, so
    /// that these slots are finished where that is safe.
    pub(super) fn refuse_further_databases(
        &mut self,
        source: &NodeId,
        open: Option<&[Move]>,
    ) -> io::Result<()> {
        let can_have = match self.has_databases.get(source) {
            Some(known) => *known,
            None => can_have_databases(self.master(source)?)?,
        };
        self.has_databases.insert(*source, can_have);
        if !can_have {
            return Ok(());
        }
        let master = self.master(source)?;
        let Some(database) = master.further_database()? else { return Ok(()) };
        if open.map(|open| are_only_in_database_0(master, open)).transpose()? == Some(true) {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "{} now has keys in database {database}, and a move key by key would destroy them. Only \
             valkey-cli --cluster fix can finish an open slot now, and CLUSTER MIGRATESLOTS moves the others",
            master.address()
        )))
    }
}

/// Whether a master is known to have no key of these slots in another database.
fn are_only_in_database_0(master: &mut Peer, moves: &[Move]) -> io::Result<bool> {
    let mut requests = Vec::new();
    for database in master.used_databases()?.into_iter().filter(|database| *database > 0) {
        requests.push(vec!["SELECT".to_string(), database.to_string()]);
        let count = |it: &Move| vec!["CLUSTER".into(), "COUNTKEYSINSLOT".into(), it.slot.to_string()];
        requests.extend(moves.iter().map(count));
    }
    requests.push(vec!["SELECT".into(), "0".into()]);
    Ok(master.call_all(&requests)?.iter().all(|reply| matches!(reply, Value::Status(_) | Value::Int(0))))
}

/// Only Valkey 9 has further databases in a cluster, and their number is fixed at its start.
fn can_have_databases(master: &mut Peer) -> io::Result<bool> {
    let version = Reading::take_sections(master, &["server"])?.version();
    let is_valkey_9 = matches!(version, Some((Product::Valkey, [major, ..])) if major >= 9);
    Ok(is_valkey_9 && master.directive("cluster-databases")?.as_deref() != Some("1"))
}
