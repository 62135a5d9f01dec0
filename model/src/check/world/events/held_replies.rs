//! Replies that wait for a replica. The world describes the replicas of a master, and
//! [`confirmation::decide`] says what happens to the reply, as it does in a real node.

use crate::check::world::World;
use crate::check::world::shell::{In, node_id};
use crate::check::world::state::Rest;
use crate::shard::confirmation::{self, Acknowledged, Listing, Phase, Replica, Subject, Verdict, Wait};

/// A reply of a master, with the step that it relies on.
#[derive(Clone, Copy)]
pub(crate) enum Reply {
    /// The answer to RESTORE-ASKING of this key.
    Import(usize),
    /// ASK for this key.
    Ask(usize),
    /// SETSLOT NODE, which the master announces with this input for its replicas.
    SetSlot(In),
}

impl World {
    /// Returns what a master does with a reply.
    pub(crate) fn verdict(&self, s: &Rest, master: usize, reply: Reply, phase: Phase) -> Verdict {
        let describe = |replica: usize| match s.runs(replica) {
            false => Replica::new(Listing::Failed, Acknowledged::NoStream),
            true if self.has_step(s, master, replica, reply) => {
                Replica::new(Listing::Listed, Acknowledged::Yes)
            }
            true => Replica::new(Listing::Listed, Acknowledged::NotYet),
        };
        let subject = match reply {
            Reply::Import(_) => Subject::Import,
            Reply::Ask(_) => Subject::Ask,
            Reply::SetSlot(_) => Subject::SetSlot,
        };
        let mut wait = Wait::new(subject, phase, self.listed_replicas(s, master).map(describe).collect());
        wait.is_replica = self.contents.facts(s.nodes[master].state).replica_of.is_some();
        wait.may_write = !self.holds_writes(s, master);
        confirmation::decide(&self.contents.configs[master], &wait)
    }

    /// Returns whether a replica has the step that a reply of its master relies on.
    fn has_step(&self, s: &Rest, master: usize, replica: usize, reply: Reply) -> bool {
        match reply {
            Reply::Import(key) | Reply::Ask(key) => s.keys[key].memory[replica] == s.keys[key].memory[master],
            Reply::SetSlot(announcement) => {
                let state = s.nodes[replica].state;
                let follows = self.contents.facts(state).replica_of.map(usize::from) == Some(master);
                follows && !self.contents.step(s.actor(replica), announcement).changes(state)
            }
        }
    }

    /// Returns the replicas of a node, as the node itself knows them.
    pub(crate) fn listed_replicas(&self, s: &Rest, master: usize) -> impl Iterator<Item = usize> {
        let state = &self.contents.facts(s.nodes[master].state).state;
        let follows =
            move |node| state.peer(&node_id(node)).is_some_and(|peer| peer.master == Some(state.me()));
        (0..self.shape.nodes).filter(move |&node| follows(node))
    }

    /// Returns whether a reply may leave that is due now.
    pub(crate) fn may_reply(&self, s: &Rest, master: usize, reply: Reply) -> bool {
        self.verdict(s, master, reply, Phase::Due) == Verdict::Send
    }
}
