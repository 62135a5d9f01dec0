//! What a node remembers of the views of linearizable shards.

use std::collections::{BTreeMap, BTreeSet};

use super::digest::Hash;
use super::value::Digested;
use crate::types::files::Progress;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::SlotSet;
use crate::vocabulary::ballot::{Lead, Proposal};
use crate::vocabulary::job::JobName;
use crate::vocabulary::view::{Member, Stamp, View};
use crate::vocabulary::view_call::{Plan, Report, Resignation, Status};

/// All that a node remembers of views. A node that has never heard of one has none of this.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Views {
    pub(crate) is_wanted: bool,
    /// The name of my copy, or 0. The files have it too.
    pub(crate) copy: u64,
    /// See [`crate::views::Input::Boot`].
    pub(crate) boot: Option<u32>,
    /// The shard whose views give me my role.
    pub(crate) shard: Option<u64>,
    /// The slots of my copy. A replica has them from the stream of its master.
    pub(crate) slots: Option<SlotSet>,
    pub(crate) records: BTreeMap<u64, Record>,
    /// The first views that I have consented to and not heard of, each with its founder and its slots.
    pub(crate) consents: BTreeMap<u64, (NodeId, SlotSet)>,

    // A restart loses the other fields.
    pub(crate) statuses: BTreeMap<NodeId, Status>,
    pub(crate) resignation: Option<Resignation>,
    pub(crate) standing: Option<Standing>,
    pub(crate) founding: Option<Founding>,
    pub(crate) inquiry: Option<Inquiry>,
    /// The hand-overs whose terms have passed my gate.
    pub(crate) passed: BTreeSet<JobName>,
    /// The greatest epoch at which another node claims my slots, while I wait for my gate.
    pub(crate) rival_epoch: Option<Epoch>,
    /// The master that I follow when I have left my shard.
    pub(crate) next_master: Option<NodeId>,
    /// Whether my stream lacks my view or my slots.
    pub(crate) is_untold: bool,
    /// What my routes and my log have.
    pub(crate) stop: Option<Stop>,
    #[cfg(feature = "check")]
    #[serde(skip)]
    pub(crate) mistake: Option<crate::mutation::views::Mistake>,
}

/// The latest view that a node knows of a shard, and its part in the choice of the next one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Record {
    pub(crate) view: View,
    pub(crate) promised: u64,
    pub(crate) accepted: Option<Proposal<View>>,
    pub(crate) lead: Option<Lead<View>>,
    pub(crate) heard: BTreeSet<NodeId>,
}

/// My ballot, until I propose a view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Standing {
    /// Its `adds` are the replicas that have not caught up yet.
    pub(crate) plan: Plan,
    /// The offset of my stream at my promise. I have confirmed nothing behind it.
    pub(crate) fence: i64,
    pub(crate) added: Vec<Member>,
}

/// My attempt at a first view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Founding {
    pub(crate) shard: u64,
    pub(crate) slots: SlotSet,
    pub(crate) consenting: BTreeSet<NodeId>,
}

/// What other nodes have told me before a TAKEOVER, or before my shard accepts a loss.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Inquiry {
    pub(crate) heard: BTreeSet<NodeId>,
    pub(crate) number: u64,
    pub(crate) elsewhere: SlotSet,
}

/// The reason for which a shard answers no request for keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Stop {
    /// This master waits for its successor.
    Resigned(Resignation),
    /// This master has lost its copy, or does not know the node that has replaced it. A member is left.
    Replaced,
    /// No member runs. This one is down, and may come back with its copy.
    MemberDown(NodeId),
    /// Each member has lost its copy or was forgotten. The value is the last master.
    NoMember(NodeId),
    /// A member is down, and too few voters are within reach to go on without it.
    NoQuorum,
    /// This member has restarted with writes that had no fsync. The other one may have more, and does not take over.
    Unproven(NodeId),
}

/// What a node knows of its own files and those of its peers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Comparison {
    /// Present from my start as one of several members until I stand, or am that no more. It is saved, because
    /// the files go on after a start, and the next start could not tell how far they went.
    pub(crate) restart: Option<Restart>,
    /// The last answer of each node that I have asked.
    pub(crate) reports: BTreeMap<NodeId, Report>,
    /// The nodes that wait for my answer.
    pub(crate) askers: BTreeSet<NodeId>,
}

/// What a member has found at its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Restart {
    pub(crate) reach: Option<Progress>,
    /// Whether all that it had confirmed has had an fsync.
    pub(crate) is_proven: bool,
}

/// What a node remembers for `cluster-linearizable auto`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Auto {
    /// Present from my start until I read the stream of a master, or go on as a member.
    pub(crate) remains: Option<Remains>,
    /// How often my shard has accepted a loss since an operator has cleared this number.
    pub(crate) losses: u64,

    // A restart loses the other fields.
    /// How far the loaded files go, until the start has judged them.
    pub(crate) loaded: Option<Progress>,
    /// The master without views with which a waiting command moves a slot.
    pub(crate) mover: Option<NodeId>,
    pub(crate) salvage: Option<Salvage>,
}

/// What the files of a node had at its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Remains {
    pub(crate) reach: Option<Progress>,
    /// Whether other files have all that the copy has confirmed. An operator may bring them back.
    pub(crate) lacks_files: bool,
}

/// My part in going on after a view whose members have all lost their copies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Salvage {
    pub(crate) of: Stamp,
    pub(crate) inquiry: Inquiry,
    /// Present once I have saved the slots that I would take. It says whether I have keys.
    pub(crate) has_keys: Option<bool>,
    /// The copy that my ballot proposes.
    pub(crate) heir: Option<Member>,
}

fn reach(progress: Option<Progress>) -> Option<(u64, u64)> {
    progress.map(|it| (it.history, it.offset))
}

impl Digested for Box<Auto> {
    fn add_to(&self, h: &mut Hash) {
        (self.remains.map(|it| (reach(it.reach), it.lacks_files)), (self.losses, self.mover)).add_to(h);
        self.salvage.as_ref().map(|it| (it.has_keys, it.heir.map(|it| it.node))).add_to(h);
    }
}

impl Digested for Box<Comparison> {
    fn add_to(&self, h: &mut Hash) {
        self.restart.map(|it| (reach(it.reach), it.is_proven)).add_to(h);
        for (id, it) in &self.reports {
            ((*id, (it.of.shard, it.of.number)), (reach(it.reach), it.has_restarted)).add_to(h);
            it.offer.iter().for_each(|it| ((it.copy, it.has_keys), reach(it.reach)).add_to(h));
        }
        self.askers.add_to(h);
    }
}
