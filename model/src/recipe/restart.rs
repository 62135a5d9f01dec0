//! What a guarded move and its repair do after a master has restarted. Replication offsets then no
//! longer show which keys the master has got.

/// Whether keys may go on moving from or to a master that has restarted. A master is durable if it
/// syncs each write to a complete append-only file.
///
/// A master that was not durable has lost writes. One that is not durable now may have started
/// without reading that file.
pub fn may_go_on(was_durable: bool, is_durable: bool) -> bool {
    was_durable && is_durable
}

/// What happens to a key of a journal whose target may have lost it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeptKey {
    /// The key has expired, or the owner has a value, which may be newer.
    Leave,
    /// The key was lost, or a client has deleted it. No node knows which.
    Report,
    /// The key is restored, unless a client creates it first.
    Restore,
}

impl KeptKey {
    /// Decides for one key. With `may_revive`, the operator accepts that a deleted key comes back.
    pub fn of(is_at_owner: bool, has_expired: bool, may_revive: bool) -> Self {
        match (is_at_owner || has_expired, may_revive) {
            (true, _) => Self::Leave,
            (false, false) => Self::Report,
            (false, true) => Self::Restore,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_key_is_restored_and_only_on_request() {
        assert_eq!(KeptKey::of(false, false, true), KeptKey::Restore);
        assert_eq!(KeptKey::of(false, false, false), KeptKey::Report);
        assert_eq!(KeptKey::of(true, false, true), KeptKey::Leave);
        assert_eq!(KeptKey::of(false, true, true), KeptKey::Leave);
    }
}
