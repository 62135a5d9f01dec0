//! Waits for the replicas of a master. They are asked directly: WAIT covers only the writes of its own
//! connection, and does not say which replica has them.

use std::time::{Duration, Instant};

use slotproof_model::recipe::is_replicated;
use slotproof_model::{Flags, NodeId, Saved, SavedNode, Slot};

use crate::admin::Result;
use crate::admin::client::Peer;
use crate::admin::manager::Move;
use crate::admin::observe::Reading;
use crate::admin::reshard::confirm::Retries;
use crate::admin::reshard::waits::pause;
use crate::admin::reshard::{Observer, Operator};

/// A replica is late after this time. It is also the longest pause between two requests.
pub(super) const LATE: Duration = Duration::from_millis(50);

/// The position of a node in its replication stream.
#[derive(Debug)]
pub(super) struct Position {
    pub(super) history: String,
    pub(super) offset: u64,
    /// The stream before its promotion, and the first offset that it lacks of it.
    pub(super) former: Option<(String, u64)>,
    is_master: bool,
}

impl Position {
    pub(super) fn read(node: &mut Peer) -> Result<Self> {
        let info = Reading::take_sections(node, &["replication"])?.required(node)?;
        let is_master = info.is_master() == Some(true);
        let offset = info.number(if is_master { "master_repl_offset" } else { "slave_repl_offset" });
        let (history, offset) = info
            .field("master_replid")
            .zip(offset)
            .ok_or_else(|| node.wrong("INFO replication", &"it shows no offset"))?;
        let former = info.field("master_replid2").map(String::from).zip(info.number("second_repl_offset"));
        Ok(Self { history: history.into(), offset, former, is_master })
    }

    pub(super) fn is_reached_by(&self, replica: &mut Peer) -> Result<bool> {
        Self::read(replica).map(|now| now.history == self.history && now.offset >= self.offset)
    }

    /// # Errors
    /// Also when the node has become a replica.
    pub(super) fn of_master(node: &mut Peer) -> Result<Self> {
        let found = Some(Self::read(node)?).filter(|it| it.is_master);
        found.ok_or_else(|| node.wrong("INFO replication", &"it is no longer a master"))
    }
}

/// Returns the replicas of a master that are not marked as failed.
pub(super) fn live(nodes: &[SavedNode], master: NodeId) -> Vec<SavedNode> {
    let is_live = |node: &&SavedNode| !node.flags.any(Flags::FAIL.with(Flags::NOADDR));
    nodes.iter().filter(|node| node.master == Some(master)).filter(is_live).cloned().collect()
}

impl Operator {
    /// Waits until all that a master has written so far is replicated.
    pub(in crate::admin::reshard) fn wait_for_all_replicas(
        &mut self,
        master: NodeId,
        it: &Move,
        observer: Observer<'_>,
    ) -> Result<()> {
        let replicas = live(&self.master(&master)?.view()?.saved.nodes, master);
        if replicas.is_empty() {
            return Ok(());
        }
        let end = Position::of_master(self.master(&master)?)?;
        self.replicas_reach(&end, (master, &replicas), it, observer)
    }

    pub(super) fn replicas_reach(
        &mut self,
        end: &Position,
        shard: (NodeId, &[SavedNode]),
        it: &Move,
        observer: Observer<'_>,
    ) -> Result<()> {
        let has_it = |replica: &mut Peer| end.is_reached_by(replica);
        self.poll(shard, !shard.1.is_empty(), ("its writes", &has_it), it, observer)
    }

    /// Waits until a replica knows that its master owns the slot, and at which epoch.
    pub(in crate::admin::reshard) fn wait_until_owner_is_known(
        &mut self,
        (by, owner): (NodeId, NodeId),
        it: &Move,
        observer: Observer<'_>,
    ) -> Result<()> {
        let claim = |view: &Saved| {
            let owns = |node: &&SavedNode| node.id == owner && node.slots.contains(Slot::new(it.slot));
            view.nodes.iter().find(owns).map(|node| node.config_epoch)
        };
        let own = self.master(&owner)?.view()?.saved;
        let replica = Vec::from_iter(live(&own.nodes, owner).into_iter().filter(|node| node.id == by));
        let knows = |replica: &mut Peer| Ok(claim(&replica.view()?.saved) >= claim(&own));
        self.poll((owner, &replica), false, ("the new owner of the slot", &knows), it, observer)
    }

    /// Asks the replicas of a master until they have something. With `needs_one`, it is not enough that all
    /// of them have failed.
    fn poll(
        &mut self,
        (master, replicas): (NodeId, &[SavedNode]),
        needs_one: bool,
        (what, has_it): (&str, Question<'_>),
        it: &Move,
        observer: Observer<'_>,
    ) -> Result<()> {
        let (begun, mut retries) = (Instant::now(), Retries::default());
        // Whether each replica has failed, and whether it has confirmed.
        let mut states = vec![(false, false); replicas.len()];
        loop {
            let mut why = "all of them have failed".to_string();
            for (node, state) in replicas.iter().zip(&mut states).filter(|(_, it)| **it == (false, false)) {
                let prompt =
                    self.guard.watched.get_mut(&node.id).and_then(|peer| peer.within(LATE, has_it).ok());
                if prompt.is_none() {
                    self.forget_ahead();
                    self.save_journal();
                }
                match prompt.map_or_else(|| self.guard.watch(node, &self.access).and_then(has_it), Ok) {
                    Ok(true) => state.1 = true,
                    Ok(false) => why = format!("{}:{} lags", node.address.ip, node.address.port),
                    Err(e) => why = e.to_string(),
                }
            }
            if is_replicated(needs_one, states.iter().copied()) {
                return Ok(());
            }
            if begun.elapsed() < LATE {
                std::thread::park_timeout(begun.elapsed() / 4);
                continue;
            }
            self.forget_ahead();
            self.save_journal();
            self.refuse_restarted(&[master])?;
            self.guard.departed.keep_alive();
            let peer = self.master(&master)?;
            Position::of_master(peer)?;
            let left = live(&peer.view()?.saved.nodes, master);
            for (node, state) in replicas.iter().zip(&mut states) {
                state.0 = left.iter().all(|it| it.id != node.id);
            }
            retries.allow(peer, what, &why)?;
            pause(it, observer, LATE)?;
        }
    }
}

type Question<'a> = &'a dyn Fn(&mut Peer) -> Result<bool>;
