//! Removes messages with an outdated epoch. The epochs that a node knows only rise while it runs,
//! so such a message changes nothing at its receiver, now or later. If the option
//! `outdated_messages` is off, it is removed from its link at once.

use crate::check::world::World;
use crate::check::world::links::{source, target};
use crate::check::world::state::Rest;
use crate::check::world::store::messages::{Item, What};
use crate::message::Body;
use crate::protocol::election::Stage;

/// All that [`World::tells_nothing`] reads of a state, for the messages to one node.
pub(crate) type Listener = (u32, u16, u64, u64);

impl Rest {
    pub(crate) fn listener(&self, node: usize) -> Listener {
        let (cell, runs) = (self.nodes[node], self.runs(node).into());
        let small = [
            node as u8,
            runs,
            self.key_mask(node),
            cell.suspectable_after_pause,
            cell.marks,
            self.cut_in,
            self.cut_out,
            0,
        ];
        (cell.state, self.partitions, u64::from_le_bytes(small), self.cut_links)
    }
}

impl World {
    /// Returns whether a message of this kind may be removed from its link before it arrives.
    #[inline]
    pub(crate) fn may_be_left_out(&self, item: Item) -> bool {
        item.is_pong() || !self.scenario.options.outdated_messages && matches!(item.what, What::Message(_))
    }

    /// Returns whether the next message of a link tells its receiver nothing, so that it can be
    /// removed. The answer is remembered by [`Rest::listener`], so it may depend on nothing else.
    pub(crate) fn tells_nothing(&self, s: &Rest, item: Item) -> bool {
        match item.what {
            What::Pong(_) => self.is_known_pong(s, item),
            What::Message(id) if !self.scenario.options.outdated_messages => self.is_outdated(s, item, id),
            _ => false,
        }
    }

    fn is_outdated(&self, s: &Rest, item: Item, id: u32) -> bool {
        let (from, to) = (source(item.link), target(item.link));
        if s.nodes[to].suspectable_after_pause >> from & 1 == 1 {
            return false;
        }
        let (message, rules) = (self.contents.messages.get(id), &self.contents.configs[to].rules);
        let (header, node) = (&message.header, &self.contents.facts(s.nodes[to].state).state);
        let recorded = |id| node.peer(id).map(|peer| peer.config_epoch);
        let raises_epoch = header.current_epoch > node.current_epoch()
            || rules.any_message_raises_epoch
                && recorded(&header.sender).is_none_or(|e| e < header.config_epoch);
        if raises_epoch || header.paused || node.has_news_of_failed_master(&header.sender, header, rules) {
            return false;
        }
        let election = node.election();
        match &message.body {
            // A node votes for at most one replica in an epoch, and never in a past epoch.
            Body::AuthRequest => {
                let asked = header.current_epoch;
                let is_over = asked < node.current_epoch() || asked <= node.last_vote_epoch();
                is_over && !node.votes_again(&header.sender, asked)
            }
            Body::AuthAck if rules.old_votes_count => header.current_epoch < election.epoch,
            Body::AuthAck => {
                let is_asked = election.stage == Stage::Asking && election.epoch == header.current_epoch;
                !is_asked || election.votes.contains(&header.sender)
            }
            // A replica may need an UPDATE about its failed master later, at an epoch that it knows
            // now. It is then sent again.
            Body::Update { node: owner, config_epoch, .. } => {
                node.peer(owner).is_some_and(|known| !node.is_news(known, *config_epoch, rules))
            }
            _ => false,
        }
    }
}
