//! Keeps the tool from hanging a replica of Redis whose master leads into a circle of replicas (H84).
//!
//! Redis 8.4 and later shows the keys of a replica only in the slots of the master at the top of its
//! chain. In a circle it looks for that master without end, in DBSIZE, SCAN and COUNTKEYSINSLOT. Such a
//! replica has no master with slots, so the tool takes all its keys for hidden and does not ask.

use std::io;

use slotproof_model::Saved;

use super::Peer;
use crate::admin::observe::Reading;

/// Whether the masters of a node lead into a circle, in its own view.
fn leads_into_circle(view: &Saved) -> bool {
    let master_of = |id: &_| view.nodes.iter().find(|node| node.id == *id)?.master;
    std::iter::successors(Some(view.me), master_of).nth(view.nodes.len()).is_some()
}

impl Peer {
    /// Notes from the node's view whether it may be asked about its keys. A node in a circle that refuses
    /// INFO may be such a server, so that is an error.
    pub(super) fn note_circle(&mut self, view: &Saved) -> io::Result<()> {
        self.shows_no_keys =
            leads_into_circle(view) && Reading::of_info(self)?.info.is_ok_and(|info| info.hides_keys());
        Ok(())
    }

    /// Returns the number of keys that the node shows (DBSIZE).
    ///
    /// # Errors
    /// As [`Self::count`].
    pub(crate) fn shown_keys(&mut self) -> io::Result<usize> {
        if self.shows_no_keys { Ok(0) } else { self.size() }
    }
}
