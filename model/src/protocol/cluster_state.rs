//! Whether the cluster is ok, as a node sees it (cluster.c `clusterUpdateState`, 7.0:4429).

use crate::effect::Effect;
use crate::input::{Delay, Timer};
use crate::message::Header;
use crate::protocol::step::{StepContext, mutation};
use crate::rules::Rules;
use crate::state::{NodeState, Peer, Rejoin};
use crate::types::id::NodeId;
use crate::types::slot::Slot;

impl NodeState {
    /// Judges whether the cluster is ok, as this node sees it. A master that starts, or that comes
    /// back from the minority, waits before its state becomes ok.
    ///
    /// - **Source**: `clusterUpdateState` (7.0:4429)
    /// - **Switches**: `size_starts_at_one`
    /// - **Worlds**: `fd-5-minority`, `fd-4-restart`, `fd-restart-size`
    /// - **Seeded faults**: `HalfIsMajority` (L9)
    pub(crate) fn update_cluster_state(&mut self, cx: &mut StepContext<'_>) {
        if !self.started {
            self.started = true;
            self.startup_hold = true;
            self.arm(Timer::StartupDelay, Delay::Startup, cx.out);
        }
        if self.is_master() && !self.state_ok && self.startup_hold {
            return;
        }
        let mut ok = !cx.config.require_full_coverage || self.covered(&cx.config.rules);
        let voting = self.peers.iter().filter(|p| p.is_voting());
        let (mut size, mut reachable) = (0u32, 0u32);
        for p in voting {
            size += 1;
            reachable += u32::from(!p.is_pfail() && !p.is_fail());
        }
        self.size = size;
        reachable += u32::from(mutation!(cx.config, HalfIsMajority) && 2 * reachable == size);
        if reachable < size / 2 + 1 {
            ok = false;
            if self.rejoin == Rejoin::Waiting {
                cx.out.push(Effect::Cancel(Timer::RejoinDelay));
            }
            self.rejoin = Rejoin::InMinority;
        } else if self.rejoin == Rejoin::InMinority {
            // Redis notes the time at every cron while it is in the minority. So the wait begins
            // when the node leaves the minority.
            self.rejoin = Rejoin::Waiting;
            self.arm(Timer::RejoinDelay, Delay::Rejoin, cx.out);
        }
        if ok == self.state_ok || (ok && self.is_master() && self.rejoin == Rejoin::Waiting) {
            return;
        }
        self.state_ok = ok;
        self.routes_changed();
        cx.out.push(Effect::StateChanged { ok });
    }

    pub(crate) fn rejoin_delay_over(&mut self) {
        if self.rejoin == Rejoin::Waiting {
            self.rejoin = Rejoin::No;
            self.todo.update_state = true;
        }
    }

    /// Returns each slot without an owner whose claim is about to arrive, with the node that will
    /// send it. After a failover, the old master can say whom it follows before that node has said
    /// that it has the slots. The cluster is not down meanwhile, and clients are sent to that node.
    ///
    /// The old master may instead have deleted its slots. So the wait ends at a heartbeat of that
    /// node which lacks them.
    ///
    /// - **Source**: none, Redis 7.4 and Valkey 8.0 decide this by shard ids
    /// - **Switches**: `successors_cover_slots`
    /// - **Worlds**: `hardened-bystander`, `hardened-deleted-slot`
    pub(crate) fn awaited_claims(&self, rules: &Rules) -> impl Iterator<Item = (Slot, &Peer)> {
        let applies = rules.successors_cover_slots;
        self.former_owners.iter().filter(move |_| applies).filter_map(|(&slot, former)| {
            let former = self.peer(former).filter(|_| !self.not_claiming.contains(slot))?;
            // A stale heartbeat can make it a master again in my table. It knows where the slot is.
            let successor = if former.is_master() { former } else { self.peer(&former.master?)? };
            (successor.id != self.me).then_some((slot, successor))
        })
    }

    /// Stops awaiting the claims that a heartbeat of this node should have had.
    pub(crate) fn note_missing_claims(&mut self, sender: NodeId, header: &Header, rules: &Rules) {
        let of_sender = self.awaited_claims(rules).filter(|(_, successor)| successor.id == sender);
        let missing = of_sender.map(|(slot, _)| slot).filter(|slot| !header.slots.contains(*slot));
        for slot in missing.collect::<Vec<Slot>>() {
            self.set_not_claiming(slot, true);
            self.routes_changed();
            self.todo.update_state = true;
        }
    }

    /// Forgets that a slot without an owner was not claimed, because it gets an owner now. Otherwise
    /// any claim could take the slot from that owner.
    pub(crate) fn forget_missing_claim(&mut self, slot: Slot, rules: &Rules) {
        if rules.successors_cover_slots && self.former_owners.contains_key(&slot) {
            self.set_not_claiming(slot, false);
        }
    }

    /// Whether each slot has an owner that is not FAIL, or such a node is about to claim it.
    fn covered(&self, rules: &Rules) -> bool {
        let owned: usize =
            self.peers.iter().filter(|p| !p.is_fail()).map(|p| usize::from(p.slot_count)).sum();
        let awaited = self.awaited_claims(rules).filter(|(_, successor)| !successor.is_fail()).count();
        owned + awaited == self.owners.len()
    }
}
