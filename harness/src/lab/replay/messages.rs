//! Finds the real message for each message of a story, and delivers it.

use slotproof_model::NodeId;
use slotproof_model::check::world::{Deed, Letter};

use super::bus::{kind_name, names_only};
use super::frame::Frame;
use super::player::Player;
use super::{Trouble, time};

/// How many heartbeats of a node are tried until one contains gossip about the right nodes. A node
/// chooses them at random.
const TRIES: usize = 40;

impl Player<'_> {
    /// Waits until the nodes have sent what is under way after a step. The `later` steps behind it happen
    /// by themselves. With `is_eager` the next one may do so too.
    pub(super) fn expect_messages(&self, n: usize, later: usize, is_eager: bool) -> Result<(), Trouble> {
        // With data lines, a later step may need data that is still held back.
        let sent = if self.stage.data.is_some() { n + 1 } else { n + 1 + later };
        let letters = self.stage.world.letters(self.states[sent]);
        // A node rarely has a connection to a node that it has just found to be failing.
        let is_sure = |l: &Letter| !l.is_routine && l.about != Some(l.to);
        let letters: Vec<Letter> = letters.into_iter().filter(is_sure).collect();
        let forgets = !is_eager && (later == 0 || self.stage.data.is_none());
        self.stage.bus.expect(&letters, forgets, self.loses_newest(n)).map_err(|letter| {
            let (from, to) = (self.name(letter.from), self.name(letter.to));
            Trouble::Differs(format!("{from} was to send {} to {to}, and did not", named(letter.kind)))
        })
    }

    /// Waits until each node has connected to the peers that it has learned of in a step. The model connects
    /// at once, so a PONG to all nodes reaches them in this step already. They get a later one instead.
    pub(super) fn connect_to_new_peers(&self, n: usize) -> Result<(), Trouble> {
        let (stage, state) = (&self.stage, self.states[n + 1]);
        if !matches!(self.deeds[n], Deed::Hears { .. } | Deed::Receives { .. }) {
            return Ok(());
        }
        let [before, after] = [n, n + 1].map(|at| stage.world.node_states(self.states[at]));
        for node in
            (0..stage.ids.len()).filter(|&node| stage.answers(state, node) && !stage.is_cron_held(node))
        {
            let is_new = |&peer: &usize| {
                let Some(known) = after[node].0.peer(&stage.ids[peer]) else { return false };
                before[node].0.peers().iter().all(|it| it.id != known.id && it.address != known.address)
            };
            for peer in (0..stage.ids.len()).filter(is_new) {
                stage.bus.is_connected(node, peer)?;
                for letter in self.new_pongs(n, node).iter().filter(|letter| letter.to == peer) {
                    stage.bus.send(letter, stage.pong(state, node, peer)?);
                }
            }
        }
        Ok(())
    }

    /// Returns the PONGs that a node broadcasts in a step.
    pub(super) fn new_pongs(&self, n: usize, node: usize) -> Vec<Letter> {
        let [before, mut after] = [n, n + 1].map(|at| self.stage.world.letters(self.states[at]));
        for letter in before {
            after.iter().position(|it| *it == letter).map(|at| after.remove(at));
        }
        after.retain(|it| it.from == node && !it.is_routine && !it.reply && kind_name(it.kind) == "pong");
        after
    }

    /// Whether a step may take the newest messages from a connection, and leave the older ones.
    fn loses_newest(&self, n: usize) -> bool {
        matches!(self.deeds[n], Deed::Crashes { .. } | Deed::Loses { .. })
    }

    /// Collects the heartbeats that are outdated after a step. They must be sent before it.
    pub(super) fn write_old_heartbeats(&mut self, n: usize) -> Result<(), Trouble> {
        let world = self.stage.world;
        let known = world.old_heartbeats(self.states[n]);
        for old in world.old_heartbeats(self.states[n + 1]).into_iter().filter(|it| !known.contains(it)) {
            // It may arrive several times, with other gossip.
            let stays = |&at: &usize| world.old_heartbeats(self.states[at]).contains(&old);
            let mut named = Vec::new();
            for at in (n + 1..self.deeds.len()).take_while(stays) {
                if let Deed::Receives { letter, gossip, .. } = &self.deeds[at]
                    && self.next_old_heartbeat(at, letter).as_ref() == Some(&old)
                {
                    named.extend(gossip);
                }
            }
            let message = self.heartbeat(n, old.0.from, old.0.to, old.0.reply, &named)?;
            self.parked.retain(|(it, _)| *it != old);
            self.parked.push((old, message));
        }
        Ok(())
    }

    /// Returns the first old heartbeat with this letter in a state of the story.
    fn next_old_heartbeat(&self, at: usize, letter: &Letter) -> Option<(Letter, u32)> {
        self.stage.world.old_heartbeats(self.states[at]).into_iter().find(|(it, _)| it == letter)
    }

    /// Makes a node send a heartbeat with gossip about these nodes. Nodes that it suspects are
    /// always included.
    pub(super) fn heartbeat(
        &self,
        n: usize,
        from: usize,
        to: usize,
        reply: bool,
        gossip: &[usize],
    ) -> Result<Frame, Trouble> {
        let state = &self.stage.world.node_states(self.states[n])[from].0;
        let mut wanted = self.named_in_gossip(from, to, gossip);
        wanted.extend(state.gossip_pfail(&self.stage.rules_of(from)).map(|entry| entry.node));
        // If a PING from the receiver contains no news for this node, such a PING is delivered, and
        // its answer is used.
        let is_answer = reply
            && self.stage.answers(self.states[n], to)
            && !self.stage.world.would_tell(self.states[n], to, from);
        for _ in 0..TRIES {
            let mut message = match (reply, is_answer) {
                (false, _) => self.stage.ping(from, to)?,
                (true, false) => self.stage.pong(self.states[n], from, to)?,
                (true, true) => {
                    let mut ping = self.stage.ping(to, from)?;
                    names_only(&mut ping, &[]);
                    let answer = self.stage.bus.deliver(to, from, &ping)?;
                    answer.ok_or_else(|| Trouble::Differs("a PING was not answered".into()))?
                }
            };
            if names_only(&mut message, &wanted) {
                return Ok(message);
            }
        }
        let wanted: Vec<&str> = gossip.iter().map(|&node| self.name(node)).collect();
        let (from, to) = (self.name(from), self.name(to));
        Err(Trouble::Differs(format!("no heartbeat of {from} to {to} names {}", wanted.join(" and "))))
    }

    /// Returns the nodes that the gossip of a heartbeat must name. A story may name the receiver although
    /// the sender's rules leave it out, because the receiver ignores that entry.
    fn named_in_gossip(&self, from: usize, to: usize, gossip: &[usize]) -> Vec<NodeId> {
        let skips_receiver = self.stage.rules_of(from).gossip_excludes_receiver;
        gossip
            .iter()
            .filter(|&&node| node != to || !skips_receiver)
            .map(|&node| self.stage.ids[node])
            .collect()
    }

    /// Lets a node hear the PONG of whichever node is at the address of a peer.
    pub(super) fn hears_wrong_name(&self, node: usize, peer: usize) -> Result<(), Trouble> {
        // The PING that it answers does not arrive in the story.
        let mut pong = self.stage.bus.pong(self.stage.bus.leads_to(node, peer))?;
        names_only(&mut pong, &[]);
        Ok(self.stage.bus.answer(node, peer, &pong)?)
    }

    /// Handles the step in which a node connects to a new peer. Real nodes have connected already,
    /// and have sent a MEET if one was needed. A PING must be sent again. A line does not notice that
    /// its peer has crashed, so its connection is still there then.
    pub(super) fn connect(&self, n: usize, node: usize, to: usize) -> Result<(), Trouble> {
        let last = self.deeds[..n].iter().rposition(|deed| *deed == self.deeds[n]);
        let since = last.map_or(&[][..], |at| &self.deeds[at..n]);
        let crashes =
            |it: usize| since.iter().any(|deed| matches!(deed, Deed::Crashes { node, .. } if *node == it));
        if crashes(to) && !crashes(node) && !since.contains(&Deed::Breaks { from: node, to }) {
            time::reconnects(self, n, node, to)?;
        }
        let is_first = |l: &Letter| !l.reply && !l.is_routine && (l.from, l.to, l.kind) == (node, to, 0);
        if let Some(letter) = self.stage.world.letters(self.states[n + 1]).into_iter().find(is_first) {
            let message = self.stage.ping(node, to)?;
            self.stage.bus.put_back(&letter, message);
        }
        Ok(())
    }

    /// Returns a PONG with the gossip of a later one in the same epoch, in which chance has named the wanted nodes.
    fn with_other_gossip(
        &self,
        n: usize,
        letter: &Letter,
        sent: &Frame,
        wanted: &[NodeId],
    ) -> Result<Frame, Trouble> {
        let can_repeat = kind_name(letter.kind) == "pong" && self.stage.answers(self.states[n], letter.from);
        for _ in (0..TRIES).filter(|_| can_repeat) {
            let mut again = self.stage.pong(self.states[n], letter.from, letter.to)?;
            if again.header.current_epoch == sent.header.current_epoch && names_only(&mut again, wanted) {
                again.header = sent.header.clone();
                return Ok(again);
            }
        }
        Err(Trouble::Differs(format!("the heartbeat of {} names other nodes", self.name(letter.from))))
    }

    /// Delivers a message that was on its way.
    pub(super) fn receive(
        &mut self,
        n: usize,
        letter: &Letter,
        gossip: &[usize],
        stays: bool,
    ) -> Result<(), Trouble> {
        // The real sender may have had no connection to the node that it calls failed, which ignores that.
        if kind_name(letter.kind) == "fail" && letter.about == Some(letter.to) {
            return Ok(self.stage.bus.fail(letter.to, letter.to, letter.from)?);
        }
        let mut message = if letter.is_routine {
            let wanted = self.next_old_heartbeat(n, letter);
            let found = self.parked.iter().find(|(it, _)| Some(it) == wanted.as_ref());
            found.ok_or_else(|| Trouble::Differs("no stale heartbeat is under way".into()))?.1.clone()
        } else {
            let message = self.stage.bus.take(letter)?;
            if stays {
                self.stage.bus.put_back(letter, message.clone());
            }
            message
        };
        let wanted = self.named_in_gossip(letter.from, letter.to, gossip);
        if !names_only(&mut message, &wanted) {
            message = self.with_other_gossip(n, letter, &message, &wanted)?;
        }
        let (from, to) = (letter.from, letter.to);
        if letter.reply {
            return Ok(self.stage.bus.answer(to, from, &message)?);
        }
        let answer = self.stage.bus.deliver(from, to, &message)?;
        let is_awaited = |l: &Letter| l.reply && !l.is_routine && (l.from, l.to) == (to, from);
        if let Some(answer) = answer
            && self.stage.world.letters(self.states[n + 1]).iter().any(is_awaited)
        {
            self.stage.bus.keep_answer(from, to, answer);
        }
        Ok(())
    }
}

/// Returns the name of a type of message in a story.
fn named(kind: u16) -> String {
    match kind_name(kind) {
        "auth-req" => "a request for votes".into(),
        "auth-ack" => "a vote".into(),
        "mfstart" => "MFSTART".into(),
        other => format!("a message of the type {}", other.to_uppercase()),
    }
}
