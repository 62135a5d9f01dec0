//! Takes the reading of a node, and tells its program, its keys and whether it serves.

use slotproof_model::rules::{Product, Rules, Version};

use crate::admin::client::Peer;
use crate::admin::client::info::{Info, Told};
use crate::admin::resp::Value;
use crate::admin::{Result, failed};

/// What a node has reported at one moment. The default is that of a node which was not asked.
#[derive(Clone, Debug)]
pub(crate) struct Reading {
    /// The fields of INFO.
    pub(crate) info: Told<Info>,
    /// The fields of CLUSTER INFO.
    pub(crate) cluster: Told<Info>,
    /// Whether a script blocks the node, so that it serves no client.
    pub(crate) is_busy: bool,
}

impl Default for Reading {
    fn default() -> Self {
        let not_asked = || Err("the node was not asked".into());
        Self { info: not_asked(), cluster: not_asked(), is_busy: false }
    }
}

impl Reading {
    /// Sends INFO and CLUSTER INFO.
    ///
    /// # Errors
    /// When the connection fails. A refused request is no error.
    pub(crate) fn take(peer: &mut Peer) -> Result<Self> {
        let own = Self::take_sections(peer, &[])?;
        Ok(Self { cluster: Info::ask(peer, &["CLUSTER", "INFO"])?, ..own })
    }

    /// Sends only INFO, for these sections or else the default ones. All other facts are unknown.
    pub(crate) fn take_sections(peer: &mut Peer, sections: &[&str]) -> Result<Self> {
        let words = Info::request(sections);
        let reply = peer.call(&words)?;
        let info = Info::of(&reply).map_err(|why| format!("{}: {why}", words.join(" ")));
        let is_busy = matches!(reply, Value::Error(e) if e.starts_with("BUSY "));
        Ok(Self { info, is_busy, ..Self::default() })
    }

    /// Sends only INFO, which is [required](Self::required).
    pub(crate) fn of_info(peer: &mut Peer) -> Result<Self> {
        Self::take_sections(peer, &[])?.required(peer)
    }

    /// Turns a refused INFO into an error, for a caller that cannot go on without it.
    pub(crate) fn required(self, peer: &Peer) -> Result<Self> {
        match &self.info {
            Ok(_) => Ok(self),
            Err(why) => Err(failed(format!("{}: {why}", peer.address()))),
        }
    }

    /// Returns a field of INFO or CLUSTER INFO. A field that two modules need gets an accessor.
    pub(crate) fn field(&self, name: &str) -> Option<&str> {
        [&self.cluster, &self.info].into_iter().flatten().find_map(|info| info.field(name))
    }

    pub(crate) fn number(&self, name: &str) -> Option<u64> {
        self.field(name)?.parse().ok()
    }

    /// Returns a field that is a sentence of the node, in a form that can be printed within a line.
    pub(crate) fn sentence(&self, name: &str) -> Option<String> {
        const MAX_CHARS: usize = 600;
        let text = self.field(name)?.trim_end_matches('.');
        Some(text.chars().take(MAX_CHARS).map(|c| if c.is_control() { '?' } else { c }).collect())
    }

    /// Whether a field is known to have this value.
    pub(crate) fn says(&self, name: &str, value: &str) -> bool {
        self.field(name) == Some(value)
    }

    /// Whether the node is known to run Slotproof.
    pub(crate) fn is_slotproof(&self) -> bool {
        self.field("slotproof_version").is_some()
    }

    /// Returns the product and the version of a server other than Slotproof.
    pub(crate) fn version(&self) -> Option<(Product, Version)> {
        self.info.as_ref().ok()?.version()
    }

    /// Returns the value of `cluster-rules` of a Slotproof node. Only the hardened rules have the
    /// hand-over, so its fields show them without CONFIG.
    pub(crate) fn cluster_rules(&self, peer: &mut Peer) -> Result<Option<String>> {
        let told = if self.is_slotproof() { peer.directive("cluster-rules")? } else { None };
        Ok(told.or_else(|| self.field("handover_version").map(|_| "hardened".into())))
    }

    /// Returns the rules that the node follows.
    pub(crate) fn rules(&self, peer: &mut Peer) -> Result<Option<Rules>> {
        Ok(match self.version() {
            Some((product, version)) => Some(Rules::of(product, version).rules),
            None => self.cluster_rules(peer)?.as_deref().and_then(Rules::named),
        })
    }

    /// Whether it loads a file or a full copy.
    pub(crate) fn is_loading(&self) -> Option<bool> {
        Some(self.field("loading")? == "1")
    }

    /// Counts the keys of all databases, with those that Redis 8 hides. A node that loads does not
    /// know their number yet. A node without keys has no field for them, so use a whole reading.
    pub(crate) fn keys(&self) -> Option<usize> {
        let info = self.info.as_ref().ok()?;
        (!self.is_loading()?).then(|| info.keys_of_all_databases())
    }

    /// Counts the keys that have a time to live. It is 0 if the node does not tell.
    pub(crate) fn volatile_keys(&self) -> usize {
        self.info.as_ref().map_or(0, Info::volatile_keys)
    }

    /// Counts the keys that are in database 0 so far. Use it for progress, and never as proof that a
    /// node is empty: it is also 0 if the node does not tell.
    pub(crate) fn keys_so_far(&self) -> usize {
        self.info.as_ref().map_or(0, Info::keys)
    }

    /// Whether it says that the cluster is up.
    pub(crate) fn is_cluster_up(&self) -> Option<bool> {
        Some(self.field("cluster_state")? == "ok")
    }

    /// Whether it has paused its writes. Only Valkey tells.
    pub(crate) fn is_paused(&self) -> Option<bool> {
        Some(self.field("paused_actions")? != "none")
    }

    /// Whether a Slotproof node has not finished a hand-over.
    pub(crate) fn has_open_handover(&self) -> Option<bool> {
        Some(self.field("handover_open_records")? != "0")
    }
}
