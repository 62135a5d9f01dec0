//! Stops a move key by key when a client has begun to use another database than 0 at its source.
//! Those keys would stay behind, and Valkey deletes them when the slot gets its new owner.

use std::io;

use slotproof_model::NodeId;
use slotproof_model::rules::Product;

use super::{Operator, Peer};
use crate::admin::observe::Reading;

impl Operator {
    pub(super) fn refuse_further_databases(&mut self, source: &NodeId) -> io::Result<()> {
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
        Err(io::Error::other(format!(
            "{} now has keys in database {database}, and a move key by key would destroy them. valkey-cli \
             --cluster fix finishes an open slot with all databases, and CLUSTER MIGRATESLOTS moves the others",
            master.address()
        )))
    }
}

/// Only Valkey 9 has further databases in a cluster, and their number is fixed at its start.
fn can_have_databases(master: &mut Peer) -> io::Result<bool> {
    let version = Reading::take_sections(master, &["server"])?.version();
    let is_valkey_9 = matches!(version, Some((Product::Valkey, [major, ..])) if major >= 9);
    Ok(is_valkey_9 && master.directive("cluster-databases")?.as_deref() != Some("1"))
}
