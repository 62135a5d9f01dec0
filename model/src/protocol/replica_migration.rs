//! Replica migration: a replica moves to a master that has lost all its replicas, if its own master
//! has several.
//!
//! - **Source**: `clusterHandleSlaveMigration` (7.0:3773), and its call in `clusterCron`
//! - **Worlds**: `failover-replica-migration`
//! - **Seeded faults**: `MovesToReplica` (S11)

use crate::effect::Effect;
use crate::input::{Delay, Timer};
use crate::note::Note;
use crate::protocol::step::{StepContext, mutation};
use crate::state::{NodeState, Peer};
use crate::types::address::Flags;
use crate::types::id::NodeId;

impl NodeState {
    /// Notes the master that this replica is to move to, if there is one. The replica moves if that
    /// stays so for [`Delay::ReplicaMigration`]. Redis measures the time since it first saw the
    /// master without a replica.
    pub(crate) fn look_for_orphan(&mut self, cx: &mut StepContext<'_>) {
        let orphan = self.orphan_for_me(cx);
        if orphan == self.orphan {
            return;
        }
        self.orphan = orphan;
        match orphan {
            Some(_) => self.arm(Timer::ReplicaMigration, Delay::ReplicaMigration, cx.out),
            None => cx.out.push(Effect::Cancel(Timer::ReplicaMigration)),
        }
    }

    /// Moves this replica to the master without replicas, because the delay is over.
    pub(crate) fn adopt_orphan(&mut self, cx: &mut StepContext<'_>) {
        if let Some(orphan) = self.orphan.take() {
            cx.out.push(Effect::Log(Note::Migrates(orphan)));
            self.set_master(orphan, cx);
        }
    }

    /// Returns the master that this replica is to move to, if there is one. Of all replicas of the
    /// masters that have the most replicas, the one with the smallest name moves. Its master must
    /// have more than `migration_barrier` replicas that work.
    fn orphan_for_me(&self, cx: &StepContext<'_>) -> Option<NodeId> {
        let me = self.myself();
        let mine = me.master.filter(|_| me.is_replica() && cx.config.allow_replica_migration)?;
        let of_mine = self.replicas_of(&mine).filter(|p| !p.is_fail());
        if of_mine.clone().count() < 2 || !self.state_ok {
            return None;
        }
        if of_mine.clone().filter(|p| !p.is_pfail()).count() as u64 <= cx.config.migration_barrier {
            return None;
        }
        let running = |master: &Peer| self.replicas_of(&master.id).filter(|p| !p.is_fail()).count();
        let masters = || self.peers.iter().filter(|p| p.is_master() && !p.is_fail());
        let is_orphan = |p: &&Peer| p.slot_count > 0 && p.flags.any(Flags::MIGRATE_TO) && running(p) == 0;
        let orphan = masters().find(is_orphan)?;
        let most = masters().map(running).max()?;
        if of_mine.count() != most {
            return None;
        }
        let richest = masters().filter(|p| running(p) == most);
        let first = richest.flat_map(|p| self.replicas_of(&p.id)).map(|p| p.id).min();
        let to = match mutation!(cx.config, MovesToReplica) {
            true => self.replicas_of(&mine).find(|p| p.id != self.me)?,
            false => orphan,
        };
        (first == Some(self.me) && self.may_follow(to.id)).then_some(to.id)
    }

    fn replicas_of(&self, master: &NodeId) -> impl Iterator<Item = &Peer> + Clone {
        let master = *master;
        self.peers.iter().filter(move |p| p.is_replica() && p.master == Some(master))
    }
}
