//! Handles masters that are replaced while slots move. A replica may replace the source or the
//! target at any moment.

use std::time::{Duration, Instant};

use slotproof_model::recipe::{SlotMove, Step};
use slotproof_model::{Flags, NodeId, SavedNode, Slot};

use super::follow::unknown;
use super::waits::{pause, tell};
use super::{MoveStep, Observer, Operator};
use crate::admin::client::Peer;
use crate::admin::manager::{Move, set_of};
use crate::admin::observe::Reading;
use crate::admin::observe::route::TARGET_REPLIED;
use crate::admin::resp::Value;
use crate::admin::{Error, Result, failed};

/// How long the other master of a move may take to learn of a new master, and the pause between two
/// checks.
const NEWS_LIMIT: Duration = Duration::from_secs(15);
const NEWS_PAUSE: Duration = Duration::from_millis(50);

/// The reply to a SETSLOT that names a replica.
const NO_MASTER: &str = "ERR Target node is not a master";

impl Operator {
    /// Returns the move with the current masters, if its source or its target was replaced since it
    /// was planned.
    pub(super) fn as_it_is_now(&self, it: &Move) -> Move {
        Move { slot: it.slot, from: self.successor(it.from), to: self.successor(it.to) }
    }

    /// Returns the master that has replaced this one since the start, or this one.
    pub(super) fn successor(&self, mut id: NodeId) -> NodeId {
        // A new master may have been replaced itself, so the chain is followed to its end.
        for _ in 0..self.replaced.len() {
            id = self.replaced.get(&id).copied().unwrap_or(id);
        }
        id
    }

    /// Whether the source has given the slot to a master that the target has replaced since. That
    /// master had received all keys before.
    pub(super) fn inherits(&mut self, it: &Move) -> bool {
        let Ok(view) = self.master(&it.from).and_then(Peer::view) else { return false };
        let owner = view.saved.nodes.iter().find(|n| n.slots.contains(Slot::new(it.slot)));
        owner.is_some_and(|owner| owner.id != it.to && self.successor(owner.id) == it.to)
    }

    /// Checks whether the source or the target has become a replica. From then on its new master is
    /// used in its place, also for later moves.
    ///
    /// # Errors
    /// When the new master cannot be reached, the other master of the move does not learn of it, or
    /// the observer stops the operator.
    pub(super) fn finds_replacement(&mut self, it: &Move, observer: Observer<'_>) -> Result<bool> {
        let mut found = false;
        for (id, other) in [(it.from, it.to), (it.to, it.from)] {
            let master = match self.master_of(&id, &other) {
                Some(master) if master.id == other && id == it.from => self.hidden_successor(it),
                master => master.filter(|master| master.id != other),
            };
            let Some(master) = master else { continue };
            let peer = Peer::open(&master.address.ip, master.address.port, &self.access)?;
            self.masters.entry(master.id).or_insert(peer);
            // The new master may have been replaced earlier.
            self.replaced.remove(&master.id);
            self.replaced.insert(id, master.id);
            self.wait_until_known(&master.id, &other, it, observer)?;
            found = true;
        }
        Ok(found)
    }

    /// Returns the replica that has replaced a source which follows the target.
    ///
    /// Usually there is none: such a source has given away its last slot. But a source that was replaced
    /// follows the target too, if it hears of the moved slot after the failover (H54). Its successor is a
    /// new master that owns the slot, or has it open as migrating.
    fn hidden_successor(&mut self, it: &Move) -> Option<SavedNode> {
        let slot = Slot::new(it.slot);
        let nodes = self.view_of_either(&it.from, &it.to)?;
        let target = self.master_of(&it.to, &it.from).map_or(it.to, |master| master.id);
        let is_new = |n: &SavedNode| !self.masters.contains_key(&n.id) || self.replaced.contains_key(&n.id);
        let may_lead = |n: &SavedNode| {
            n.id != target && !n.slots.is_empty() && !n.flags.any(Flags::PFAIL.with(Flags::FAIL))
        };
        nodes.into_iter().filter(|n| is_new(n) && may_lead(n)).find(|n| {
            let view = Peer::open(&n.address.ip, n.address.port, &self.access).and_then(|mut it| it.view());
            n.slots.contains(slot) || view.is_ok_and(|view| view.saved.migrating.contains_key(&slot))
        })
    }

    /// Returns the move with the source's successor, after the source has become a replica. The
    /// successor has the slot open too. `None` means that the source has only given away its last slot.
    ///
    /// # Errors
    /// As [`Self::finds_replacement`].
    pub(super) fn next_source(&mut self, it: &Move, observer: Observer<'_>) -> Result<Option<Move>> {
        // While the source loads the data of its new master, only the target can name that master.
        let until = Instant::now() + NEWS_LIMIT;
        while self.master_of(&it.from, &it.to).is_none() && self.loads(&it.from) && Instant::now() < until {
            pause(it, observer, NEWS_PAUSE)?;
        }
        Ok(self.finds_replacement(it, observer)?.then(|| self.as_it_is_now(it)))
    }

    /// Checks after a failed step whether it can be repeated, because a master has ended or was
    /// replaced, and prepares the masters for it.
    ///
    /// # Errors
    /// When the new master cannot be reached, the other master of the move does not learn of it, or
    /// the observer stops the operator.
    pub(super) fn finds_replacement_after(
        &mut self,
        refusal: &Error,
        it: &Move,
        observer: Observer<'_>,
    ) -> Result<bool> {
        if !self.goes_on_after_an_end(it, observer)? && !self.awaits_replacement(refusal, it, observer)? {
            return Ok(false);
        }
        match self.introduce(it, observer) {
            Err(e @ Error::Interrupted(_)) => Err(e),
            // The next attempt meets any other error again.
            _ => Ok(true),
        }
    }

    /// Like [`Self::finds_replacement`], after a node has refused a step. A master that was replaced
    /// loads the data of its new master, and cannot name it before. So this waits if a node is
    /// loading, or if it said that the other node is no master. A node also says so of a new master that it
    /// has not heard of yet, and then the steps can be repeated as soon as it has.
    fn awaits_replacement(&mut self, refusal: &Error, it: &Move, observer: Observer<'_>) -> Result<bool> {
        let until = Instant::now() + NEWS_LIMIT;
        let is_sign = refusal.reply().is_some_and(is_sign_of_replacement);
        while !self.finds_replacement(it, observer)? {
            if refusal.reply() == Some(NO_MASTER) && self.all_know_masters_of(it) {
                break;
            }
            if !is_sign || Instant::now() >= until {
                return Ok(false);
            }
            pause(it, observer, NEWS_PAUSE)?;
        }
        Ok(true)
    }

    /// Whether each master that is still in use knows the source and the target as masters.
    fn all_know_masters_of(&mut self, it: &Move) -> bool {
        let leads = |nodes: &[SavedNode], id| nodes.iter().any(|n| n.id == id && n.flags.any(Flags::MASTER));
        self.masters.iter_mut().filter(|(id, _)| !self.replaced.contains_key(id)).all(|(_, master)| {
            master.view().is_ok_and(|view| [it.from, it.to].iter().all(|&id| leads(&view.saved.nodes, id)))
        })
    }

    /// Checks whether the connection to a master was lost, and returns false if there is none. If the
    /// source or the target has ended, waits until a replica has replaced it, or until it runs again.
    /// Other masters that have ended are left out from then on: they hear of the new owner by
    /// themselves.
    ///
    /// # Errors
    /// When no replica replaces the master in time, or the observer stops the operator.
    fn goes_on_after_an_end(&mut self, it: &Move, observer: Observer<'_>) -> Result<bool> {
        let lost = self.masters.iter_mut().filter_map(|(id, master)| master.is_lost().then_some(*id));
        let lost: Vec<NodeId> = lost.collect();
        for id in &lost {
            if self.runs(id) {
                continue;
            }
            if (*id == it.from || *id == it.to) && !self.wait_for_successor(id, it, observer)? {
                return Ok(false);
            }
            if self.replaced.contains_key(id) || !self.runs(id) {
                self.masters.remove(id);
            }
        }
        Ok(!lost.is_empty())
    }

    /// If a replica has replaced a master of the move, does what the recipe has before its steps are
    /// repeated.
    fn introduce(&mut self, it: &Move, observer: Observer<'_>) -> Result<()> {
        let now = self.as_it_is_now(it);
        if now == *it || self.follows_target(&now) {
            return Ok(());
        }
        let recipe = SlotMove::new(now.from, now.to);
        recipe.introductions().into_iter().try_for_each(|wait| self.wait(it, wait, observer))?;
        let (source, target) = (self.master(&now.from)?.view()?.saved, self.master(&now.to)?.view()?.saved);
        let wrong = set_of(recipe.slots_to_correct(&source, &target).into_iter().map(u16::from));
        match recipe.correction() {
            _ if wrong.is_empty() => Ok(()),
            Step::Send { at, command, tolerated } => {
                self.master(&at)?.send_for_all(&wrong, &command, tolerated).map(drop)
            }
            other => Err(unknown(&other)),
        }
    }

    /// Waits until a replica has replaced the source or the target, which has ended, or until this
    /// master runs again. Returns false if it has no replica, and does not answer either.
    fn wait_for_successor(&mut self, ended: &NodeId, it: &Move, observer: Observer<'_>) -> Result<bool> {
        let (nodes, timeout) = self
            .ask_another(ended, |master| Ok((master.view()?.saved.nodes, master.node_timeout_or_usual())))?;
        // The failover may be over already.
        let is_replica =
            |node: &SavedNode| node.master.or(self.guard.followed.get(&node.id).copied()) == Some(*ended);
        let replicas: Vec<NodeId> =
            nodes.iter().filter(|node| is_replica(node)).map(|node| node.id).collect();
        if replicas.is_empty() && self.master(ended).and_then(is_loading).is_err() {
            return Ok(false);
        }
        let address = self.master(ended)?.address();
        tell(it, observer, MoveStep::Ended(address.clone()))?;
        // A failover takes the node timeout, and an election. There may be a second election.
        let until = Instant::now() + timeout.saturating_mul(4) + NEWS_LIMIT;
        loop {
            let nodes = self.ask_another(ended, |master| Ok(master.view()?.saved.nodes))?;
            self.guard.departed.keep_alive();
            let leads = |node: &&SavedNode| replicas.contains(&node.id) && node.flags.any(Flags::MASTER);
            if let Some(new) = nodes.iter().find(leads) {
                let peer = Peer::open(&new.address.ip, new.address.port, &self.access)?;
                self.masters.insert(new.id, peer);
                self.replaced.remove(&new.id);
                self.replaced.insert(*ended, new.id);
                return Ok(true);
            }
            if self.runs(ended) {
                return Ok(true);
            }
            if Instant::now() >= until {
                let why = match nodes.iter().any(|node| node.id == *ended && node.slots.is_empty()) {
                    true => {
                        ", because it has no slots. Start it again; slotproof cluster info says what else helps"
                    }
                    false => "",
                };
                return Err(failed(format!("{address} is down, and no replica has replaced it{why}")));
            }
            pause(it, observer, NEWS_PAUSE)?;
        }
    }

    /// Asks the masters in turn, but not this one, until one of them answers.
    pub(super) fn ask_another<T>(&mut self, not: &NodeId, ask: impl Fn(&mut Peer) -> Result<T>) -> Result<T> {
        let mut failed = failed("no other master answers");
        for (_, master) in self.masters.iter_mut().filter(|(id, _)| *id != not) {
            match ask(master) {
                Ok(answer) => return Ok(answer),
                Err(e) => failed = e,
            }
        }
        Err(failed)
    }

    /// Whether a master answers, and has loaded its data.
    fn runs(&mut self, id: &NodeId) -> bool {
        self.master(id).and_then(is_loading).is_ok_and(|loads| !loads)
    }

    /// Whether a master answers that it is loading data.
    fn loads(&mut self, id: &NodeId) -> bool {
        self.master(id).and_then(is_loading).unwrap_or(false)
    }

    /// Whether the source has become a replica of the target, because it has given away its last slot.
    /// Its keys are copies then.
    pub(super) fn follows_target(&mut self, it: &Move) -> bool {
        self.master_of(&it.from, &it.to).is_some_and(|master| master.id == it.to)
    }

    /// Returns the master of a node, if the node has become a replica.
    fn master_of(&mut self, id: &NodeId, other: &NodeId) -> Option<SavedNode> {
        let nodes = self.view_of_either(id, other)?;
        let master = nodes.iter().find(|node| node.id == *id)?.master?;
        nodes.into_iter().find(|node| node.id == master)
    }

    /// Returns the table of a node. While it loads data it does not answer, and the other one is asked.
    fn view_of_either(&mut self, id: &NodeId, other: &NodeId) -> Option<Vec<SavedNode>> {
        [id, other].into_iter().find_map(|id| Some(self.master(id).ok()?.view().ok()?.saved.nodes))
    }

    /// Waits until one node knows that another one is a master. Before that, it refuses to move
    /// slots there.
    pub(super) fn wait_until_known(
        &mut self,
        master: &NodeId,
        by: &NodeId,
        it: &Move,
        observer: Observer<'_>,
    ) -> Result<()> {
        let until = Instant::now() + NEWS_LIMIT;
        loop {
            let nodes = self.master(by)?.view()?.saved.nodes;
            if nodes.iter().any(|node| node.id == *master && node.flags.any(Flags::MASTER)) {
                return Ok(());
            }
            if Instant::now() >= until {
                let by = self.master(by)?.address();
                return Err(failed(format!("{by} does not hear that {master} is a master now")));
            }
            pause(it, observer, NEWS_PAUSE)?;
        }
    }
}

/// Whether a node may have refused a request with this error because a replica has replaced a
/// master: a node is loading its data or waits for its successor, or the other node of a move is no master.
fn is_sign_of_replacement(reply: &str) -> bool {
    // MIGRATE quotes the reply of its target.
    let own = reply.strip_prefix(TARGET_REPLIED).unwrap_or(reply);
    let has_resigned = own.starts_with("CLUSTERDOWN ") && own.ends_with("waits for a replica to take over");
    own.starts_with("LOADING ") || has_resigned || reply == NO_MASTER
}

/// Whether a node loads its data. A node tests the rights first, so a refused PING says nothing.
fn is_loading(node: &mut Peer) -> Result<bool> {
    Ok(match node.call(&["PING"])? {
        reply if reply.is_denied() => Reading::of_info(node)?.is_loading() == Some(true),
        reply => matches!(reply, Value::Error(e) if e.starts_with("LOADING")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn some_refusals_are_signs_of_a_replacement() {
        for (reply, is_sign) in [
            ("ERR Target node is not a master", true),
            ("LOADING Redis is loading the dataset in memory", true),
            ("ERR Target instance replied with error: LOADING Redis is loading the dataset in memory", true),
            ("ERR Target instance replied with error: BUSYKEY Target key name already exists.", false),
            ("CLUSTERDOWN This master has restarted, and waits for a replica to take over", true),
            ("CLUSTERDOWN The cluster is down", false),
            ("ERR I don't know about node: LOADING ", false),
        ] {
            assert_eq!(is_sign_of_replacement(reply), is_sign, "{reply}");
        }
    }
}
