//! Decides whether a node can leave its cluster without the last copy of a key being deleted.

use std::collections::BTreeMap;

use crate::types::id::NodeId;

/// What a node that answers says about its data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Holding {
    /// Its master, if it is a replica.
    pub master: Option<NodeId>,
    /// The number of its keys. It is `None` if the node does not tell, as while it loads a file.
    pub keys: Option<usize>,
    /// Whether it is known to receive the writes of its master.
    pub is_linked: bool,
    /// Its replication ID and offset.
    pub position: Option<(String, u64)>,
}

impl Holding {
    /// Whether `master` has had each write of this node.
    fn follows(&self, master: &Self) -> bool {
        let positions = self.position.as_ref().zip(master.position.as_ref());
        self.is_linked || positions.is_some_and(|(own, other)| own.0 == other.0 && own.1 <= other.1)
    }
}

/// Why a replica may have the last copy of its keys, from the weakest sign on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum LastCopy {
    /// Nothing shows that its master has had its writes. A healthy master also takes a new replication ID,
    /// when it restarts or drops its backlog.
    OtherHistory,
    /// Like [`Self::OtherHistory`], and the master does not show as many keys.
    FewerKeys,
    /// Its master does not answer, or the nodes of its shard replicate each other.
    NoMaster,
}

impl LastCopy {
    /// Returns the replica with the strongest sign, of those that lose their keys if `leaver` is removed. RESET
    /// empties a replica that leaves, and REPLICATE empties the replicas of a node that leaves.
    ///
    /// Another replica of the shard is no excuse, because its copy may be older.
    pub fn lost_with(leaver: NodeId, answering: &BTreeMap<NodeId, Holding>) -> Option<(NodeId, Self)> {
        answering
            .iter()
            .filter(|(id, it)| it.master.is_some_and(|master| leaver == master || leaver == **id))
            .filter(|(_, it)| it.keys != Some(0))
            .filter_map(|(id, it)| Some((*id, Self::at(it, answering)?)))
            .max_by_key(|(_, sign)| *sign)
    }

    /// Whether the sign is a strong one. Otherwise a removal is safe only if the master has the
    /// replica's keys, so `slotproof cluster` stops at each sign.
    pub fn forbids_removal(self) -> bool {
        self != Self::OtherHistory
    }

    /// Follows a chain of replicas to its master.
    fn at(replica: &Holding, answering: &BTreeMap<NodeId, Holding>) -> Option<Self> {
        let chain = std::iter::successors(Some(replica), |it| answering.get(&it.master?));
        let chain = Vec::from_iter(chain.take(answering.len()));
        let Some(master) = chain.last().filter(|it| it.master.is_none()) else { return Some(Self::NoMaster) };
        if chain.windows(2).all(|pair| pair[0].follows(pair[1])) {
            return None;
        }
        // A replica that loads its first copy has no number, and can leave a master with keys.
        let has_enough = master.keys.is_some_and(|keys| keys >= replica.keys.unwrap_or(1));
        Some(if has_enough { Self::OtherHistory } else { Self::FewerKeys })
    }
}
