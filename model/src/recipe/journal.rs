//! The journal of a guarded move. MIGRATE deletes a key at the source when only the target has it (H47). So
//! the operator keeps the values of each batch until the replicas of the target have them, and sends
//! nothing else meanwhile.

/// Whether the replicas of a master have a write. Each comes with whether it is marked FAIL, and whether it
/// has the write.
///
/// Any replica that is not marked can be elected, so all of them need the write. A marked one may return and
/// be elected too. So one replica is needed in any case, if the master `had_replicas` when the move began.
pub fn is_replicated(had_replicas: bool, replicas: impl IntoIterator<Item = (bool, bool)>) -> bool {
    let add = |(any, all), (is_fail, has_it)| (any || has_it, all && (is_fail || has_it));
    replicas.into_iter().fold((!had_replicas, true), add) == (true, true)
}

/// What has become of a batch at the present master of the target's shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fate {
    /// It has got the batch. A key that it lacks was deleted since.
    Received,
    /// It may have missed the batch. The operator restores each key that it lacks, and replaces none.
    Missed,
    /// Its data has another history, for example after a restart. Nothing is restored.
    Unknown,
}

impl Fate {
    /// Decides for a batch that has entered the replication stream `history`, and ends at the offset `end` if
    /// the target could still tell that. The master has the stream `id`, and may have a `former` one, with the
    /// first offset that it lacks of it.
    pub fn of((history, end): (&str, Option<u64>), id: &str, former: Option<(&str, u64)>) -> Self {
        match former.filter(|(former, _)| *former == history) {
            _ if id == history => Self::Received,
            Some((_, lacked)) if end.is_some_and(|end| end < lacked) => Self::Received,
            Some(_) => Self::Missed,
            None => Self::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_replica_that_can_be_elected_needs_the_write() {
        let (has, lags, failed) = ((false, true), (false, false), (true, false));
        assert!(is_replicated(true, [has, failed]) && is_replicated(false, [failed]));
        assert!(!is_replicated(true, [has, lags]) && !is_replicated(false, [lags]));
        assert!(!is_replicated(true, [failed]) && !is_replicated(true, []));
    }

    #[test]
    fn only_a_successor_that_may_lack_the_batch_gets_it() {
        for (end, id, former, fate) in [
            (None, "a", None, Fate::Received),
            (Some(9), "b", Some(("a", 10)), Fate::Received),
            (Some(9), "b", Some(("a", 9)), Fate::Missed),
            (None, "b", Some(("a", 10)), Fate::Missed),
            (Some(9), "c", Some(("b", 1)), Fate::Unknown),
        ] {
            assert_eq!(Fate::of(("a", end), id, former), fate, "{end:?} {id} {former:?}");
        }
    }
}
