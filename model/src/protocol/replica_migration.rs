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
            if !self.resigns_for(orphan) {
                self.set_master(orphan, cx);
            }
        }
    }

    /// Returns the master that this replica is to move to, if there is one. Its own master must have
    /// more than `migration_barrier` replicas that work.
    fn orphan_for_me(&mut self, cx: &StepContext<'_>) -> Option<NodeId> {
        let me = self.myself();
        let mine = me.master.filter(|_| me.is_replica() && cx.config.allow_replica_migration)?;
        if !self.state_ok || self.scratch.shortcuts.has_no_orphan() {
            return None;
        }
        let Some(orphan) = self.orphan_in_table(&mine) else {
            self.scratch.shortcuts.note_no_orphan();
            return None;
        };
        let working = self.replicas_of(&mine).filter(|p| !p.is_fail() && !p.is_pfail()).count();
        let to = match mutation!(cx.config, MovesToReplica) {
            true => self.replicas_of(&mine).find(|p| p.id != self.me)?.id,
            false => orphan,
        };
        let may_leave = self.records_allow_following(to) && self.view_allows_migration(cx.config);
        (working as u64 > cx.config.migration_barrier && may_leave).then_some(to)
    }

    /// Returns a master without replicas, if it is my turn to move. Of all replicas of the masters
    /// that have the most replicas, the one with the smallest name moves. This reads only the table.
    fn orphan_in_table(&self, mine: &NodeId) -> Option<NodeId> {
        let of_mine = self.replicas_of(mine).filter(|p| !p.is_fail()).count();
        if of_mine < 2 {
            return None;
        }
        let master_of = |p: &Peer| self.index(&p.master.filter(|_| p.is_replica())?);
        let mut running = vec![0; self.peers.len()];
        self.peers.iter().filter(|p| !p.is_fail()).filter_map(master_of).for_each(|at| running[at] += 1);
        let works = |at: &usize| self.peers[*at].is_master() && !self.peers[*at].is_fail();
        let masters = || (0..self.peers.len()).filter(works).map(|at| (&self.peers[at], running[at]));
        let (orphan, _) = masters()
            .find(|(p, running)| p.slot_count > 0 && p.flags.any(Flags::MIGRATE_TO) && *running == 0)?;
        let most = masters().map(|(_, running)| running).max()?;
        let first =
            self.peers.iter().find(|p| master_of(p).filter(works).is_some_and(|at| running[at] == most))?;
        (of_mine == most && first.id == self.me).then_some(orphan.id)
    }

    fn replicas_of(&self, master: &NodeId) -> impl Iterator<Item = &Peer> + Clone {
        let master = *master;
        self.peers.iter().filter(move |p| p.is_replica() && p.master == Some(master))
    }
}
