//! The steps with which a node joins a cluster, leaves it, or replaces its master. The tool sends
//! them, and its plan explores them.

use std::collections::BTreeMap;

use super::LastCopy;
use super::sighting::{Sighting, Sightings, last_copy, shard};
use crate::NodeId;

/// One step. Its first node receives the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The first node meets the second.
    Meet(NodeId, NodeId),
    /// Waits until both nodes know each other, and the first knows the config epoch of the second.
    /// A replica would announce the epoch 0 before that, which a master of Redis 8 can take for its
    /// own after a stale heartbeat.
    AwaitEpoch(NodeId, NodeId),
    /// The first node replicates the second, which replaces its data.
    Replicate(NodeId, NodeId),
    /// The first node forgets the second, if it knows it.
    Forget(NodeId, NodeId),
    /// Waits until the first node has a view of its linearizable shard without the second.
    AwaitDeparture(NodeId, NodeId),
    /// The node forgets all others. A replica also deletes its keys.
    Reset(NodeId),
    /// The replica replaces its master, and the rest of the shard copies its data.
    Failover(NodeId, Manner),
}

/// The option of CLUSTER FAILOVER.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// The master holds its writes until the replica has them.
    Agreed,
    /// The replica does not wait for its master.
    Force,
    /// The replica needs no votes either.
    Takeover,
}

/// What the operator has agreed to destroy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Consent {
    /// Only a copy whose writes a master is known to have.
    #[default]
    Spare,
    /// Also the older copies of a shard, in favour of one that has keys.
    Older,
    /// Any copy.
    Last,
}

/// Why a step must not be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Danger {
    /// The node that would receive it does not answer, or has become a master with slots.
    Changed,
    /// It would empty a replica with this sign of a last copy.
    Empties(LastCopy),
    /// This node may have keys, and would copy a node that has never got them.
    Overwrites(NodeId),
}

/// A node that answers.
#[derive(Clone, Copy, Debug)]
pub struct Role {
    /// Its name.
    pub id: NodeId,
    /// Its master, if it is a replica.
    pub master: Option<NodeId>,
    /// Whether it owns a slot.
    pub has_slots: bool,
}

/// Returns the steps with which a node meets `host` and then replicates `master`.
pub fn join(node: NodeId, host: Option<NodeId>, master: Option<NodeId>) -> Vec<Step> {
    let follow = master.map(|master| [Step::AwaitEpoch(node, master), Step::Replicate(node, master)]);
    host.map(|host| Step::Meet(node, host)).into_iter().chain(follow.into_iter().flatten()).collect()
}

/// Returns the master that needs a replica most: one with slots, and of these the first one with
/// the fewest replicas.
pub fn neediest_master(roles: &[Role], except: NodeId) -> Option<NodeId> {
    let mut replicas: BTreeMap<NodeId, usize> = BTreeMap::new();
    roles.iter().filter_map(|it| it.master).for_each(|master| *replicas.entry(master).or_default() += 1);
    let masters = roles.iter().filter(|it| it.master.is_none() && it.id != except);
    masters.min_by_key(|it| (!it.has_slots, replicas.get(&it.id))).map(|it| it.id)
}

/// Returns the steps with which a node leaves, or `None` if no master is left for its replicas.
pub fn leave(node: NodeId, roles: &[Role]) -> Option<Vec<Step>> {
    let others = || roles.iter().filter(|it| it.id != node);
    let mut steps = Vec::new();
    // A replica refuses to forget its master.
    for replica in others().filter(|it| it.master == Some(node)) {
        steps.push(Step::Replicate(replica.id, neediest_master(roles, node)?));
    }
    steps.extend(others().map(|it| Step::Forget(it.id, node)));
    // The reset comes last, so that the node still has its keys if its master fails meanwhile.
    steps.extend(roles.iter().any(|it| it.id == node).then_some(Step::Reset(node)));
    Some(steps)
}

/// Changes the steps of [`leave`] for a replica of a linearizable shard. A member is elected at once if its master
/// restarts, so the other nodes must know it until the shard has a view without it.
pub fn leave_view_first(steps: &mut Vec<Step>, master: NodeId, node: NodeId) {
    steps.retain(|step| *step != Step::Forget(master, node));
    steps.splice(..0, [Step::Forget(master, node), Step::AwaitDeparture(master, node)]);
}

impl Step {
    /// Returns the node that receives the step, and the node that the step names or else the same.
    pub fn nodes(self) -> [NodeId; 2] {
        match self {
            Self::Meet(at, other)
            | Self::AwaitEpoch(at, other)
            | Self::AwaitDeparture(at, other)
            | Self::Replicate(at, other)
            | Self::Forget(at, other) => [at, other],
            Self::Reset(at) | Self::Failover(at, _) => [at, at],
        }
    }

    /// Returns the words after CLUSTER, or `None` for a wait. `other` stands for the named node.
    pub fn command(self, other: &str) -> Option<String> {
        Some(match self {
            Self::AwaitEpoch(..) | Self::AwaitDeparture(..) => return None,
            Self::Meet(..) => format!("MEET {other}"),
            Self::Replicate(..) => format!("REPLICATE {other}"),
            Self::Forget(..) => format!("FORGET {other}"),
            Self::Reset(_) => "RESET SOFT".into(),
            Self::Failover(_, Manner::Agreed) => "FAILOVER".into(),
            Self::Failover(_, Manner::Force) => "FAILOVER FORCE".into(),
            Self::Failover(_, Manner::Takeover) => "FAILOVER TAKEOVER".into(),
        })
    }

    /// Returns the line for the script of a world. `redis-cli` does not wait for the epoch.
    pub fn line(self, name: &dyn Fn(&NodeId) -> String, waits_for_epoch: bool) -> String {
        let [at, other] = self.nodes().map(|id| name(&id));
        let known =
            format!("wait {at}.up && {other}.up && {at}.sees({other}).known && {other}.sees({at}).known");
        match self.command(&other) {
            None if matches!(self, Self::AwaitDeparture(..)) => {
                format!("wait {at}.up && !{at}.has_member({other})")
            }
            None if waits_for_epoch => format!("{known} && {at}.sees({other}).epoch == {other}.epoch"),
            None => known,
            Some(command) if matches!(self, Self::Forget(..)) => format!("{at}?: {command}"),
            Some(command) => format!("{at}: {command}"),
        }
    }

    /// Whether a node deletes or replaces its keys after the step.
    pub fn may_destroy(self) -> bool {
        matches!(self, Self::Replicate(..) | Self::Reset(_) | Self::Failover(..))
    }

    /// Decides whether the step may be sent. `nodes` has the shards of both of its nodes.
    pub fn danger(self, nodes: &Sightings, consent: Consent) -> Option<Danger> {
        let [at, other] = self.nodes();
        match (self, nodes.get(&at), consent) {
            _ if !self.may_destroy() => None,
            (_, None, _) => Some(Danger::Changed),
            // An election may have promoted the replica, and RESET would drop its slots.
            (Self::Reset(_), Some(node), _) if !node.slots.is_empty() => Some(Danger::Changed),
            (.., Consent::Last) => None,
            // A master refuses FAILOVER, and the two other commands while it has keys.
            (_, Some(node), _) if node.is_master() => None,
            (Self::Failover(..), Some(node), _) => {
                // A master that is down may return with its files, and would then copy an empty replica.
                let is_empty = node.was_never_linked && !node.may_have_keys() && consent == Consent::Spare;
                let down = node.holding.master.filter(|id| is_empty && !nodes.contains_key(id));
                shard(at, nodes)
                    .find(|id| has_missed(node, &nodes[id], consent))
                    .or(down)
                    .map(Danger::Overwrites)
            }
            (Self::Replicate(..), Some(node), Consent::Older) => {
                let has_source = nodes.get(&other).is_some_and(|it| it.holding.keys > Some(0));
                (node.may_have_keys() && !has_source).then_some(Danger::Overwrites(at))
            }
            _ => last_copy(at, nodes).map(Danger::Empties),
        }
    }
}

/// Whether a replica has never got the keys of another node (H92), and does not just lag behind it.
fn has_missed(replica: &Sighting, other: &Sighting, consent: Consent) -> bool {
    let is_newcomer = replica.was_never_linked && consent == Consent::Spare;
    if replica.stream() == other.stream() {
        // It was down while another replica went on.
        return is_newcomer
            && !other.is_master()
            && other.may_have_keys()
            && other.offset() > replica.offset();
    }
    (is_newcomer || !replica.may_have_keys()) && other.holding.keys > replica.holding.keys.or(Some(0))
}
