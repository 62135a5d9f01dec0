//! Reads what a node knows of its cluster.
//!
//! The view also keeps the tool from hanging a replica of Redis whose master leads into a circle of
//! replicas (H84).
//!
//! Redis 8.4 and later shows the keys of a replica only in the slots of the master at the top of its
//! chain. In a circle it looks for that master without end, in DBSIZE, SCAN and COUNTKEYSINSLOT. Such a
//! replica has no master with slots, so the tool takes all its keys for hidden and does not ask.

use slotproof_model::nodes_conf::Loaded;
use slotproof_model::{Saved, nodes_conf};

use super::Peer;
use super::limits::check_view;
use crate::admin::Result;
use crate::admin::resp::info_field;

/// Whether the masters of a node lead into a circle, in its own view.
fn leads_into_circle(view: &Saved) -> bool {
    let master_of = |id: &_| view.nodes.iter().find(|node| node.id == *id)?.master;
    std::iter::successors(Some(view.me), master_of).nth(view.nodes.len()).is_some()
}

impl Peer {
    /// Returns the node's view of the cluster (CLUSTER NODES). Its own address is empty there if it
    /// has not met another node yet.
    ///
    /// # Errors
    /// When the reply is not a valid text of this kind, or is too large.
    pub(crate) fn view(&mut self) -> Result<Loaded> {
        let words = ["CLUSTER", "NODES"];
        let text = self.text(&words)?;
        check_view(&text).map_err(|e| self.wrong("CLUSTER NODES", &e))?;
        match nodes_conf::parse_view(text.as_bytes()) {
            Ok(Some(view)) => self.note_circle(&view.saved).map(|()| view),
            Ok(None) => Err(self.wrong("CLUSTER NODES", &"an empty answer")),
            Err(e) => Err(self.wrong("CLUSTER NODES", &e)),
        }
    }

    /// Returns the node's config epoch and its current epoch (CLUSTER INFO).
    ///
    /// # Errors
    /// When the reply has no such fields.
    pub(crate) fn epochs(&mut self) -> Result<[u64; 2]> {
        let text = self.text(&["CLUSTER", "INFO"])?;
        let field = |name: &str| {
            let value = info_field(&text, name).and_then(|v| v.parse().ok());
            value.ok_or_else(|| self.wrong("CLUSTER INFO", &format!("has no {name}")))
        };
        Ok([field("cluster_my_epoch")?, field("cluster_current_epoch")?])
    }

    /// Notes from the node's view whether it may be asked about its keys. A node in a circle that refuses
    /// INFO may be such a server, so that is an error.
    fn note_circle(&mut self, view: &Saved) -> Result<()> {
        self.shows_no_keys = leads_into_circle(view) && self.required_info(&[])?.hides_keys();
        Ok(())
    }
}
