//! The move of a slot from one master to another.
//!
//! The commands have the order of `redis-cli` (`clusterManagerMoveSlot`). **Every step can be
//! repeated.** So an operator that finds an open slot, or a master that was replaced, begins again
//! with the first step. The refusals that it meets show how far the move had come.

use super::{Command, Refusal, Step, Wait};
use crate::rules::Rules;
use crate::state::Saved;
use crate::types::address::Flags;
use crate::types::id::NodeId;
use crate::types::slot::Slot;

/// How a slot moves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Method {
    /// Key by key, with the waits of `slotproof cluster`.
    #[default]
    KeyByKey,
    /// Key by key, without any wait, as `redis-cli --cluster` and `valkey-cli --cluster` do it.
    RedisCli,
    /// Key by key, for servers that hold no reply for a replica. It begins and ends in a cluster that
    /// agrees, and keeps a journal. It changes no setting and pauses no client, so an operator that is
    /// killed leaves only an open slot.
    Guarded,
}

/// A part of a move. An operator reports it when its steps are done, and can stop then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stage {
    /// The target imports the slot.
    Importing,
    /// The source sends clients to the target for keys that it lacks.
    Migrating,
    /// The keys move.
    Keys,
    /// The target takes the slot.
    NodeAtTarget,
    /// The source gives the slot up.
    NodeAtSource,
    /// The other masters are told the new owner. They also hear of it by gossip, so the move does not
    /// wait for one that cannot take the command now.
    NodeAtOthers,
}

/// What an operator does after a refusal that a step tolerates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reaction {
    /// It goes on.
    GoOn,
    /// The target owns the slot. If the source has become its replica, the keys of the source are
    /// copies. Then the operator acts as for [`Self::CloseAtSuccessor`], and goes on with this stage.
    SkipIfSourceFollows(Stage),
    /// Neither master owns the slot. The operator does this step and gives up, unless the source has
    /// given the slot to a master that the target has replaced since.
    CancelUnlessInherited(Step),
    /// If a replica has replaced the source, it has the slot open too. The operator sends it
    /// [`SlotMove::closing`].
    CloseAtSuccessor,
}

/// The recipe of a move.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SlotMove {
    /// The source.
    pub from: NodeId,
    /// The target.
    pub to: NodeId,
    /// The other masters that are told the new owner.
    pub others: Vec<NodeId>,
    /// How the slot moves.
    pub method: Method,
    /// The replicas of the target. Only [`Method::Guarded`] needs them.
    pub replicas: Vec<NodeId>,
    /// The former targets that must be replicas before the move goes on.
    former: Vec<NodeId>,
    /// Those that must be replicas before a further slot opens.
    rivals: Vec<NodeId>,
}

impl SlotMove {
    /// Returns the move of `slotproof cluster`, without other masters.
    pub fn new(from: NodeId, to: NodeId) -> Self {
        Self {
            from,
            to,
            others: Vec::new(),
            method: Method::default(),
            replicas: Vec::new(),
            former: Vec::new(),
            rivals: Vec::new(),
        }
    }

    /// Returns this move with other masters, which are told the new owner.
    #[must_use]
    pub fn with_others(self, others: impl IntoIterator<Item = NodeId>) -> Self {
        Self { others: others.into_iter().collect(), ..self }
    }

    /// Returns this move with [`Method::Guarded`], for a target with these replicas.
    #[must_use]
    pub fn guarded(self, replicas: impl IntoIterator<Item = NodeId>) -> Self {
        Self { method: Method::Guarded, replicas: replicas.into_iter().collect(), ..self }
    }

    /// Returns this move after the target has replaced masters that imported the slot. Under some rules such a
    /// master takes the slot when the source no longer claims it. Its new epoch then wins its old slots too.
    #[must_use]
    pub fn after_targets(self, former: impl IntoIterator<Item = NodeId>, rules: &Rules) -> Self {
        Self { former: former.into_iter().filter(|_| rules.importer_takes_unclaimed_slot).collect(), ..self }
    }

    /// Returns the masters that may have imported a slot before the target, by the view of the target. A replica
    /// of Valkey has each such mark before its master.
    ///
    /// `present` gives the master that now leads the shard of a node, if the operator has talked to that node.
    /// CLUSTER NODES does not show the shard that a master had, so each other master without slots counts.
    pub fn former_targets(
        &self,
        slot: Slot,
        target: &Saved,
        present: &dyn Fn(NodeId) -> Option<NodeId>,
    ) -> Vec<NodeId> {
        let is_open = target.importing.contains_key(&slot);
        let others = target.nodes.iter().filter(|n| is_open && n.flags.any(Flags::MASTER) && n.id != self.to);
        others
            .filter(|n| present(n.id).map_or(n.slots.is_empty(), |it| it == self.to))
            .map(|n| n.id)
            .collect()
    }

    /// Returns this move after `successor` has replaced a target that was told to take a slot, before its
    /// replicas knew the result. `view` is that of any master.
    ///
    /// The former target may have saved a new epoch that nobody has heard of. Its successor is then elected at
    /// the same one, and can lose the shard to it (H31). That cannot be if its known epoch was the greatest.
    /// It may also still import the slot, as in [`Self::after_targets`], although its replica does not.
    #[must_use]
    pub fn after_claim(mut self, former: NodeId, successor: NodeId, view: &Saved, rules: &Rules) -> Self {
        let epoch =
            |id| view.nodes.iter().find(|n| n.id == id && n.master.is_none()).map(|n| n.config_epoch.0);
        let was_greatest = |old: u64| old > 0 && epoch(successor) == Some(old.saturating_add(1));
        let may_win =
            epoch(former).is_some_and(|old| rules.importer_takes_unclaimed_slot || !was_greatest(old));
        self.rivals.extend(may_win.then_some(former));
        self
    }

    /// Returns the wait before the first slot that moves between these masters, and after the last one.
    pub fn barrier(&self) -> Option<Wait> {
        (self.method == Method::Guarded).then_some(Wait::Agreement)
    }

    /// Returns the waits before a slot is opened. A slot that is open already is finished without them.
    pub fn preparation(&self) -> Vec<Wait> {
        let demotions = self.rivals.iter().flat_map(|&master| [Wait::Demoted(master), Wait::Agreement]);
        let all = demotions.chain([self.from, self.to].map(Wait::AllReplicas));
        all.filter(|_| self.method == Method::Guarded).collect()
    }

    /// Returns the stages in their order, each with its steps.
    pub fn stages(&self) -> Vec<(Stage, Vec<Step>)> {
        let Self { from, to, .. } = *self;
        let send = |at, command, refusal| Step::Send { at, command, tolerated: Some(refusal) };
        let demotions = self.former.iter().map(|&master| Step::Wait(Wait::Demoted(master)));
        let old_copies = (self.method == Method::Guarded).then_some(Step::DeleteOldCopies { from, to });
        let mut stages = vec![
            (Stage::Importing, vec![send(to, Command::Importing(from), Refusal::AlreadyOwner)]),
            (Stage::Migrating, vec![send(from, Command::Migrating(to), Refusal::NotOwner)]),
            (
                Stage::Keys,
                old_copies.into_iter().chain(demotions).chain([Step::MoveKeys { from, to }]).collect(),
            ),
            (
                Stage::NodeAtTarget,
                vec![
                    // From now on clients delete keys at the target without asking the source. A replica
                    // that still had them would keep its copies if it replaced the source.
                    Step::Wait(Wait::Replica(from)),
                    Step::Wait(Wait::Epochs { from, to }),
                    Step::send(to, Command::Node(to)),
                ],
            ),
            // Without this wait no node owns the slot if the target fails now (H05).
            (Stage::NodeAtSource, vec![Step::Wait(Wait::Replica(to)), self.closing()]),
            (Stage::NodeAtOthers, self.others.iter().map(|other| tell_owner(*other, to)).collect()),
        ];
        for (_, steps) in &mut stages {
            *steps = steps.iter().flat_map(|step| self.by_method(*step)).collect();
        }
        stages
    }

    /// Returns what the method has in place of a step of [`Method::KeyByKey`].
    fn by_method(&self, step: Step) -> Vec<Step> {
        match (self.method, step) {
            (Method::RedisCli, Step::Wait(_)) => Vec::new(),
            (Method::Guarded, Step::MoveKeys { from, to }) if !self.replicas.is_empty() => {
                vec![Step::MoveKeysWithJournal { from, to }]
            }
            // Such a source answers ASK before its replica knows that a key has left (H48). The longer the
            // slot stays open, the more writes depend on that replica.
            (Method::Guarded, Step::Wait(Wait::Replica(master))) if master == self.from => Vec::new(),
            // The new owner reaches such a replica on the bus, and not in the stream.
            (Method::Guarded, Step::Wait(Wait::Replica(owner))) => {
                self.replicas.iter().map(|&by| Step::Wait(Wait::KnowsOwner { by, owner })).collect()
            }
            _ => vec![step],
        }
    }

    /// Returns all steps in their order.
    pub fn steps(&self) -> Vec<Step> {
        self.stages().into_iter().flat_map(|(_, steps)| steps).collect()
    }

    /// Returns the steps of these stages, in the order of the move.
    pub fn steps_of(&self, wanted: &[Stage]) -> Vec<Step> {
        let stages = self.stages().into_iter().filter(|(stage, _)| wanted.contains(stage));
        stages.flat_map(|(_, steps)| steps).collect()
    }

    /// Returns the steps that open the slot.
    pub fn opening(&self) -> Vec<Step> {
        self.steps_of(&[Stage::Importing, Stage::Migrating])
    }

    /// Returns the step that closes the slot at the source.
    pub fn closing(&self) -> Step {
        tell_owner(self.from, self.to)
    }

    /// Returns what follows a tolerated refusal in a stage. `earlier` are those of the earlier stages.
    pub fn reaction(&self, stage: Stage, earlier: &[Refusal]) -> Reaction {
        match stage {
            Stage::Importing => Reaction::SkipIfSourceFollows(Stage::NodeAtOthers),
            Stage::Migrating if !earlier.contains(&Refusal::AlreadyOwner) => {
                Reaction::CancelUnlessInherited(Step::send(self.to, Command::Stable))
            }
            Stage::NodeAtSource => Reaction::CloseAtSuccessor,
            Stage::Migrating | Stage::Keys | Stage::NodeAtTarget | Stage::NodeAtOthers => Reaction::GoOn,
        }
    }

    /// Whether a step is left out after these refusals. A source that does not own the slot makes no
    /// claim that the target has to beat. Its replica has nothing to hear of unless keys have moved.
    pub fn skips(&self, step: &Step, earlier: &[Refusal], have_keys_moved: bool) -> bool {
        match *step {
            Step::Wait(Wait::Epochs { .. }) => earlier.contains(&Refusal::NotOwner),
            Step::Wait(Wait::Replica(master)) => master == self.from && !have_keys_moved,
            _ => false,
        }
    }

    /// Returns the first waits after a replica has replaced the source or the target. This move names
    /// the present masters, which refuse SETSLOT until they know each other as masters. Then follow
    /// [`Self::correction`] and all steps.
    pub fn introductions(&self) -> [Wait; 2] {
        let Self { from, to, .. } = *self;
        [Wait::KnowsMaster { by: to, master: from }, Wait::KnowsMaster { by: from, master: to }]
    }

    /// Returns the step that tells the target who has replaced the source.
    ///
    /// Under the rules of Redis 7.0 an importing node ignores every claim to the slot (H43). So the
    /// target takes the dead source for the owner. It considers the cluster down, and refuses all keys.
    pub fn correction(&self) -> Step {
        tell_owner(self.to, self.from)
    }

    /// Returns the slots that need [`Self::correction`], from the views of the source and the target.
    /// [`Script::needs_correction`](super::Script::needs_correction) asks the same in a world.
    pub fn slots_to_correct(&self, source: &Saved, target: &Saved) -> Vec<Slot> {
        let owns =
            |view: &Saved, slot| view.nodes.iter().any(|n| n.id == self.from && n.slots.contains(slot));
        target.importing.keys().copied().filter(|slot| owns(source, *slot) && !owns(target, *slot)).collect()
    }
}

/// Returns the step that tells a master the owner. A master that has lost its last slot is a replica.
pub(super) fn tell_owner(at: NodeId, owner: NodeId) -> Step {
    Step::Send { at, command: Command::Node(owner), tolerated: Some(Refusal::NotMaster) }
}
