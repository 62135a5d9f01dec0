//! The one list of the fields of a node's state. `node_state.rs` derives the rest from it: the
//! struct, a new node, copies, the stored form, the digest, the renaming for symmetry, and the
//! words of a counterexample.
//!
//! **A new field is one line at the end of `added`**, for example
//! `met: BTreeSet<NodeId>, since 17;`. The number is the first format of traces that stores the
//! field. The field has its default value in a new node, after a restart, and in older traces.
//!
//! The compiler asks for two more things where it needs them:
//! - A type of your own implements the two traits of `value.rs`.
//! - A field with an epoch says `=> kept` if exchanging nodes leaves it as it is.
//!
//! If a name must not outlive its node, `NodeState::remove_peer` removes it. The layout of [`Peer`]
//! is part of the released formats, so a new value for each peer is a map in this list.

use std::collections::{BTreeMap, BTreeSet};

use super::{Election, ManualFailover, NO_OWNER, Peer, Rejoin, Scratch, Todo};
use crate::types::id::{Epoch, NodeId};
use crate::types::shard_id::ShardId;
use crate::types::slot::{Slot, SlotSet};

node_state! {
    new(me, config);

    // The fields of the formats 15 and 16, each with its value in a new node. Their order is fixed,
    // and so is their digest, which `digest.rs` spells out.
    released {
        me: NodeId = me;
        current_epoch: Epoch = Epoch::ZERO => kept;
        last_vote_epoch: Epoch = Epoch::ZERO => kept;
        /// The cluster state as I see it: ok, or fail.
        state_ok: bool = false;
        /// The number of masters with slots, as of the last count.
        size: u32 = u32::from(config.rules.size_starts_at_one);
        /// All nodes that I know, and myself, sorted by name.
        peers: Vec<Peer> = vec![Peer::myself(me, config)];
        /// For each slot the position of its owner in `peers`, or [`NO_OWNER`]. After a renaming it
        /// is computed from `peers`.
        owners: Box<[u16]> = vec![NO_OWNER; usize::from(config.slots)].into() => kept;
        not_claiming: SlotSet = SlotSet::new(config.slots);
        migrating: BTreeMap<Slot, NodeId> = BTreeMap::new();
        importing: BTreeMap<Slot, NodeId> = BTreeMap::new();
        /// Slots of mine that I have imported, each with its source. A slot is removed once I have
        /// outbid the source.
        recent_imports: BTreeMap<Slot, NodeId> = BTreeMap::new();
        /// Slots without an owner, each with the master that has left it
        /// ([`NodeState::has_left_slots`]).
        former_owners: BTreeMap<Slot, NodeId> = BTreeMap::new();
        blacklist: BTreeSet<NodeId> = BTreeSet::new();
        election: Election = Election::default();
        /// Masters about whose replicas I have voted, within two node timeouts.
        voted_about: BTreeSet<NodeId> = BTreeSet::new();
        /// The replica that I have voted for in the current epoch, if it may ask for this vote again.
        voted_for: Option<NodeId> = None;
        /// Whether I am a replica whose data is too old to replace its master.
        outdated: bool = false;
        /// Whether I am a replica whose master reports its slots in the stream of its data.
        master_reports: bool = false;
        /// Replicas of my shard that have announced more data than the master has written, each with
        /// that offset.
        false_offsets: BTreeMap<NodeId, u64> = BTreeMap::new();
        manual: ManualFailover = ManualFailover::None;
        /// The master without replicas that this replica will move to.
        orphan: Option<NodeId> = None;
        /// Whether the first cluster state update has happened.
        started: bool = false;
        /// Whether the first two seconds after the start are not over yet.
        startup_hold: bool = false;
        /// Whether I was in the minority, and the delay after that.
        rejoin: Rejoin = Rejoin::No;
        /// Work put off to the end of the step.
        todo: Todo = Todo::default();
    }

    // The fields of later formats, oldest first.
    added {
        /// Whether a command has ended my replication, or moved me to a master without slots. Peers
        /// may have recorded the epoch of my former master for me.
        has_left_master: bool, since 17;
        /// The IP address and bus port of each handshake that has expired. An invitation from there
        /// begins it again.
        expired_handshakes: BTreeSet<(Box<str>, u16)>, since 17 => kept;
        /// The nodes whose headers say that they have marked their master FAIL, myself included.
        saw_master_fail: BTreeSet<NodeId>, since 17;
        /// Whether I am a master that has replaced a master without slots, and announce it.
        replaced_slotless: bool, since 17;
        /// Whether I may ask for votes although I am outdated, because I have only changed my shard.
        stands_without_data: bool, since 17;
        /// My atomic slot migrations. Worlds with one have no exchangeable nodes.
        jobs: super::jobs::Jobs, since 17 => kept;
        /// The shard ids that I have heard or drawn ([`NodeState::shard_of`]).
        shards: BTreeMap<NodeId, ShardId>, since 17;
        /// How many further shard ids I have drawn for myself.
        shard_draws: u32, since 17;
        /// The replica that has replaced the master of my shard, and has left it slots that have moved away.
        replaced_by: Option<NodeId>, since 19;
        /// The slots that I was migrating when I was replaced, until my new master reports its slots.
        left_open: BTreeSet<Slot>, since 21;
        /// The views of linearizable shards. Worlds with one have no exchangeable nodes.
        views: Option<Box<super::views::Views>>, since 21 => kept;
        /// How far the files of the members of my view go.
        comparison: Option<Box<super::views::Comparison>>, since 22 => kept;
        /// Present while the node has `cluster-linearizable auto`.
        auto: Option<Box<super::views::Auto>>, since 22 => kept;
        /// The nodes at which a RESET waits, myself included. They are to vote in no further view.
        resetting: BTreeSet<NodeId>, since 22;
    }

    // Traces and digests leave these out. They have their default values in a new node.
    unstored {
        scratch: Scratch => kept;
        /// The rule of another crate that takes my steps. Worlds with one have no exchangeable nodes.
        own_rule: Option<Box<super::own_rule::Attached>> => kept;
    }
}
