//! The steps in which messages arrive on links, and the headers that are left behind.

use crate::check::explore::StepKind;
use crate::check::scenario::{link_bit, node_id};
use crate::check::world::events::calls::FirstNews;
use crate::check::world::events::sink::{Events, HeartbeatLink};
use crate::check::world::links::{FORMER_LIFE, is_reply, link, source, target};
use crate::check::world::shell::{In, Pick, Sent};
use crate::check::world::state::{Life, Rest};
use crate::check::world::store::edit::{Next, Only, Removal};
use crate::check::world::store::messages::{Item, What};
use crate::check::world::{Doing, Move, World};
use crate::message::Body;

impl World {
    /// Returns both links of the connection that `from` opened to `to`.
    pub(crate) fn connection(&self, from: usize, to: usize) -> [u8; 2] {
        [link(from, to, false), link(to, from, true)]
    }

    /// Returns whether messages from one node can reach the other.
    #[inline]
    fn open(&self, s: &Rest, from: usize, to: usize) -> bool {
        s.cut_out >> from & 1 == 0
            && s.cut_in >> to & 1 == 0
            && s.cut_links & link_bit(from, to) == 0
            && !self.is_split(s, from, to)
    }

    #[inline]
    pub(crate) fn open_both(&self, s: &Rest, a: usize, b: usize) -> bool {
        self.open(s, a, b) && self.open(s, b, a)
    }

    /// Returns whether messages on a link can arrive. A PONG needs both directions, because a PING
    /// has to arrive first.
    #[inline]
    fn link_open(&self, s: &Rest, link: u8) -> bool {
        let (from, to) = (source(link), target(link));
        if is_reply(link) { self.open_both(s, from, to) } else { self.open(s, from, to) }
    }

    /// Returns whether the sender may send its header on this link, whatever messages are there.
    /// The sender runs, the receiver is not down, they are connected, and no cut or lost PING
    /// prevents it.
    #[inline]
    pub(crate) fn may_send(&self, s: &Rest, l: u8) -> bool {
        let (from, to) = (source(l), target(l));
        let there = matches!(s.nodes[to].life, Life::Up | Life::Paused);
        let (opener, other) = if is_reply(l) { (to, from) } else { (from, to) };
        let unanswered = self.shape.pings && s.ping_lost(opener, other);
        s.runs(from) && there && self.link_open(s, l) && self.connected(s, l) && !unanswered
    }

    /// Returns whether a node is sure to hear a peer within the node timeout after it has sent a PING.
    /// A MIGRATE ends in that time, and with `pauses_below_timeout` a pause or a partition does.
    pub(crate) fn answers_in_time(&self, s: &Rest, peer: usize, node: usize) -> bool {
        let options = &self.scenario.options;
        let is_there = |at: usize| match s.nodes[at].life {
            Life::Paused => options.pauses_below_timeout,
            life => life == Life::Up,
        };
        is_there(peer)
            && is_there(node)
            && (options.pauses_below_timeout || self.open_both(s, peer, node))
            && [true, options.two_links].iter().all(|&reply| self.connected(s, link(peer, node, reply)))
            && !s.ping_lost(node, peer)
            && (options.two_links || !s.ping_lost(peer, node))
            && self.misplaced_peers(s, node) >> peer & 1 == 0
    }

    /// Returns whether the node that opened the connection of this link knows the other node.
    #[inline]
    fn connected(&self, s: &Rest, l: u8) -> bool {
        let (from, to) = (source(l), target(l));
        let (opener, other) = if is_reply(l) { (to, from) } else { (from, to) };
        self.contents.outline(s.nodes[opener].state).knows >> other & 1 == 1
    }

    /// Returns the links on which `from` sends.
    pub(crate) fn links_of(&self, from: usize) -> impl Iterator<Item = u8> + '_ {
        let two_links = self.scenario.options.two_links;
        let all = link(from, 0, false)..link(from, self.shape.nodes, false);
        all.filter(move |&l| (two_links || !is_reply(l)) && l & !1 != link(from, from, false))
    }

    /// Returns the links on which a node may send its header now.
    pub(crate) fn links_in_use<'a>(&'a self, s: &'a Rest) -> impl Iterator<Item = u8> + 'a {
        let all = (0..self.shape.nodes).flat_map(|from| self.links_of(from));
        all.filter(|&l| self.may_send(s, l))
    }

    /// Finds the steps in which a heartbeat with the sender's current header arrives on a link.
    pub(crate) fn heartbeats(&self, s: &Rest, l: u8, first: &FirstNews, steps: &mut Events<'_>) {
        steps.link = HeartbeatLink::new(l);
        if self.scenario.options.queues.is_some() {
            self.send_header(s, l, steps);
        } else if s.runs(target(l)) && self.is_next_heartbeat(s, l, first) {
            self.heartbeat(s, l, steps);
        }
        steps.link = HeartbeatLink::NONE;
    }

    /// Returns the peers that cannot answer a node, because it has a wrong address for them or none,
    /// as bits.
    pub(crate) fn misplaced_peers(&self, s: &Rest, node: usize) -> u8 {
        let outline = self.contents.outline(s.nodes[node].state);
        outline.wrong_addresses.iter().fold(outline.without_address, |peers, (peer, _)| peers | 1 << peer)
    }

    /// Returns whether a node sends PINGs to its own address, and reads them.
    fn pings_itself(&self, s: &Rest, node: usize) -> bool {
        let is_own = |&(_, there): &(u8, u8)| usize::from(there) == node;
        self.contents.configs[node].rules.own_heartbeat_sets_role
            && s.runs(node)
            && self.contents.outline(s.nodes[node].state).wrong_addresses.iter().any(is_own)
    }

    /// Finds the steps of a node that looks for a peer at the address of another node. It pings the
    /// other node, and receives its PONG. Both messages have current headers, and no stale ones are
    /// explored. The PING changes nothing at a receiver that does not know the sender. Of the PONG
    /// only the epochs are read, and then the wrong name closes the connection. An old PONG could
    /// teach nothing more than a current one, unless the epochs of its sender have risen meanwhile.
    pub(crate) fn wrong_addresses(&self, s: &Rest, steps: &mut Events<'_>) {
        for node in (0..self.shape.nodes).filter(|&n| s.runs(n)) {
            for &(peer, there) in &self.contents.outline(s.nodes[node].state).wrong_addresses {
                let to = usize::from(there);
                if to >= self.shape.nodes || !s.runs(to) || to != node && !self.open_both(s, node, to) {
                    continue;
                }
                let header = self.contents.header(s.nodes[node].state);
                let pings = if to == node {
                    Vec::new()
                } else {
                    self.contents.all_beats(s.actor(to), header, false, node)
                };
                for (pick, expired, beat) in pings {
                    let what = Move::Heartbeat { from: node as u8, to: there, reply: false, pick, expired };
                    let outcome = self.contents.outcome(beat);
                    self.apply(s.next(), to, outcome, (what, StepKind::Fair), steps);
                }
                let answer = In::WrongName(self.contents.header(s.nodes[to].state), peer);
                let what = Move::WrongName { node: node as u8, peer, there };
                self.take_step(s.next(), node, answer, (what, StepKind::Fair), steps);
            }
        }
    }

    /// Finds the steps in which the sender's current header arrives.
    fn heartbeat(&self, s: &Rest, l: u8, steps: &mut Events<'_>) {
        let (from, to, reply) = (source(l), target(l), is_reply(l));
        let header = self.contents.header(s.nodes[from].state);
        let receiver = s.actor(to);
        let what = |pick, expired| Move::Heartbeat { from: from as u8, to: to as u8, reply, pick, expired };
        if steps.is_outranked((what(Pick(0), false), StepKind::Fair)) {
            return;
        }
        let awake = s.nodes[to].suspectable_after_pause >> from & 1 == 0;
        let waking = if reply { self.waking_after_pong(s, to, from) } else { s.wakings[to] };
        if awake && waking == s.wakings[to] {
            for &(pick, expired, beat) in self.contents.beats(receiver, header, reply, from).iter() {
                let outcome = self.contents.outcome(beat);
                self.apply(s.next(), to, outcome, (what(pick, expired), StepKind::Fair), steps);
            }
        } else {
            for (pick, expired, beat) in self.contents.all_beats(receiver, header, reply, from) {
                let outcome = self.contents.outcome(beat);
                let mut next = s.next();
                next.nodes[to].suspectable_after_pause &= !(1 << from);
                next.wakings[to] = waking;
                self.apply(next, to, outcome, (what(pick, expired), StepKind::Fair), steps);
            }
        }
    }

    /// Finds the steps in which the first message of a link arrives.
    pub(crate) fn arrives(&self, s: &Rest, item: Item, steps: &mut Events<'_>) {
        let l = item.link;
        let (from, to) = (source(l), target(l));
        if !s.runs(to) || !self.link_open(s, l) {
            return;
        }
        let mut next = s.next();
        next.remove(Removal::First(l));
        next.nodes[to].suspectable_after_pause &= !(1 << from);
        let receiver = s.actor(to);
        let pong = Move::Parked { link: l, stays: false, pick: Pick::NONE, expired: true };
        match item.what {
            What::Pong(_) if steps.is_unwanted((pong, StepKind::Fair)) => {}
            What::Parked(header) => {
                let stay = self.scenario.options.redeliver_stale && self.scenario.options.queues.is_none();
                for (pick, expired, beat) in self.contents.all_beats(receiver, header, is_reply(l), from) {
                    let outcome = self.contents.outcome(beat);
                    let what = |stays| Move::Parked { link: l, stays, pick, expired };
                    self.apply(next.clone(), to, outcome, (what(false), StepKind::Fair), steps);
                    if stay {
                        let mut kept = s.next();
                        kept.nodes[to].suspectable_after_pause &= !(1 << from);
                        self.apply(kept, to, outcome, (what(true), StepKind::Neither), steps);
                    }
                }
            }
            What::Pong(header) => {
                for (pick, expired, beat) in self.contents.all_beats(receiver, header, false, from) {
                    let what = Move::Parked { link: l, stays: false, pick, expired };
                    let outcome = self.contents.outcome(beat);
                    self.apply(next.clone(), to, outcome, (what, StepKind::Fair), steps);
                }
            }
            What::Message(id) => {
                let what = |stays| Move::Message { link: l, stays };
                self.take_step(next, to, In::Message(id), (what(false), StepKind::Fair), steps);
                if item.twice {
                    let mut kept = s.next();
                    kept.nodes[to].suspectable_after_pause &= !(1 << from);
                    kept.remove(Removal::StaysOnce(l));
                    self.take_step(kept, to, In::Message(id), (what(true), StepKind::Neither), steps);
                }
            }
            What::HandshakeRequest(id, of) => {
                let what = Move::Message { link: l, stays: false };
                self.take_step(next, to, In::HandshakeRequest(id, of), (what, StepKind::Fair), steps);
            }
            What::Answer(id, of) => {
                let what = Move::Message { link: l, stays: false };
                if self.contents.in_handshake(receiver.state, of, from) {
                    self.take_step(next, to, In::Answer(id, of), (what, StepKind::Fair), steps);
                } else {
                    // The connection on which the answer came is closed.
                    steps.add(what, StepKind::Fair, &mut next);
                }
            }
        }
    }

    /// Returns whether a broadcast PONG is next on its link, may arrive now, and tells its receiver
    /// nothing.
    pub(crate) fn is_known_pong(&self, s: &Rest, pong: Item) -> bool {
        let (from, to) = (source(pong.link), target(pong.link));
        let What::Pong(header) = pong.what else { return false };
        self.scenario.options.queues.is_none()
            && s.runs(to)
            && s.nodes[to].suspectable_after_pause >> from & 1 == 0
            && self.link_open(s, pong.link)
            && self.contents.beats(s.actor(to), header, false, from).is_empty()
    }

    /// Queues a header like any other message, for the option `queues`.
    fn send_header(&self, s: &Rest, l: u8, steps: &mut Events<'_>) {
        let capacity = self.scenario.options.queues.unwrap_or(0);
        let mut next = s.next();
        let what = What::Parked(self.contents.header(s.nodes[source(l)].state));
        next.only(Only::Shorter(l, capacity));
        next.edit.sent.push((Item { link: l, what, twice: false }, false));
        steps.add(Move::SendHeader { link: l }, StepKind::Fair, &mut next);
    }

    /// Returns whether messages between two nodes may be lost, because one is paused or cut off.
    #[inline]
    pub(crate) fn may_lose(&self, s: &Rest, from: usize, to: usize) -> bool {
        [from, to].iter().any(|&n| s.nodes[n].life == Life::Paused) || !self.open_both(s, from, to)
    }

    /// Finds the steps in which any number of the last messages of a link with `count` messages are lost.
    pub(crate) fn losses(&self, s: &Rest, link: u8, count: u8, steps: &mut Events<'_>) {
        if !self.may_lose(s, source(link), target(link)) {
            return;
        }
        for keep in 0..count {
            let mut next = s.next();
            next.remove(Removal::Behind(link, keep));
            steps.add(Move::Lose { link, keep }, StepKind::Neither, &mut next);
        }
    }

    /// Ends a step. It queues the messages that were sent, and lists the old headers that may be
    /// left behind. These are headers of the nodes that acted, on links where the step ends the
    /// current heartbeat or queues a message.
    pub(crate) fn finish_step(
        &self,
        mut next: Next,
        actors: &[usize],
        sent: &[Sent],
        doing: Doing,
        steps: &mut Events<'_>,
    ) {
        let rest = self.shape.fails.then(|| self.take_fails(&mut next, sent));
        let sent = rest.as_deref().unwrap_or(sent);
        let actor = actors.first().copied().unwrap_or(0);
        next.edit.sent = self.queued(&next, actor, sent);
        let s = steps.from;
        for &(pong, _) in next.edit.sent.iter().filter(|(item, _)| item.is_pong()) {
            self.contents.broadcasts.id((pong, s.nodes[actor].state));
        }
        if self.scenario.options.queues.is_none() && self.scenario.stale_headers > 0 {
            for &from in actors {
                let old = self.contents.header(s.nodes[from].state);
                let changed = self.contents.header(next.nodes[from].state) != old || !next.runs(from);
                for l in self.links_of(from) {
                    let queues = next.edit.sent.iter().any(|(item, _)| item.link == l);
                    let closed = changed || queues || !self.may_send(&next, l);
                    let there = matches!(next.nodes[target(l)].life, Life::Up | Life::Paused);
                    let lost = is_reply(l) && !self.connected(&next, l);
                    if closed && self.may_send(s, l) && there && !lost {
                        next.edit.stale.push(Item { link: l, what: What::Parked(old), twice: false });
                    }
                }
                if self.pings_itself(s, from)
                    && (changed || !self.pings_itself(&next, from))
                    && matches!(next.nodes[from].life, Life::Up | Life::Paused)
                {
                    let link = link(from, from, false);
                    next.edit.stale.push(Item { link, what: What::Parked(old), twice: false });
                }
            }
        }
        steps.add(doing.0, doing.1, &mut next);
    }

    /// Returns the messages that a step queues. The flag says whether a message is merged with an
    /// equal one ahead of it, as FAIL and UPDATE are.
    fn queued(&self, next: &Rest, from: usize, sent: &[Sent]) -> Vec<(Item, bool)> {
        let mut items = Vec::new();
        for message in sent {
            let (to, reply, what) = match *message {
                Sent::Message { to, id } => (to, false, What::Message(id)),
                Sent::HandshakeRequest { to, id, placeholder } => {
                    (to, false, What::HandshakeRequest(id, placeholder))
                }
                Sent::Answer { to, id, placeholder } => (to, true, What::Answer(id, placeholder)),
                Sent::Pong { to, header } => (to, false, What::Pong(header)),
            };
            let to = usize::from(to);
            if !self.scenario.options.fail_to_subject && self.is_about(what, to) {
                continue;
            }
            let named = matches!(message, Sent::Message { .. } | Sent::Pong { .. });
            let node_living_at =
                if named { self.contents.node_living_at(next.nodes[from].state, to) } else { None };
            let to = node_living_at.unwrap_or(to);
            // A node does not receive its own messages, nor those for a connection of its former
            // process.
            let unheard = matches!(message, Sent::Answer { placeholder: FORMER_LIFE, .. });
            if to == from || unheard {
                continue;
            }
            // The receiver is down, so there is no connection, and the message is not sent.
            if to >= self.shape.nodes || !matches!(next.nodes[to].life, Life::Up | Life::Paused) {
                continue;
            }
            if self.stays_split(next, from, to) {
                continue;
            }
            let link = link(from, to, reply && self.scenario.options.two_links);
            let melts = match what {
                What::Message(id) => {
                    matches!(self.contents.messages.get(id).body, Body::Fail(_) | Body::Update { .. })
                }
                _ => false,
            };
            items.push((Item { link, what, twice: false }, melts));
        }
        items
    }

    /// Returns whether a message is a FAIL about this node.
    fn is_about(&self, what: What, node: usize) -> bool {
        match what {
            What::Message(id) => {
                matches!(self.contents.messages.get(id).body, Body::Fail(who) if who == node_id(node))
            }
            _ => false,
        }
    }

    /// Returns the UPDATEs among the messages that a node sends: the receiver and the number of
    /// each.
    pub(crate) fn updates<'a>(&'a self, sent: &'a [Sent]) -> impl Iterator<Item = (usize, u32)> + 'a {
        sent.iter().filter_map(|sent| match *sent {
            Sent::Message { to, id }
                if matches!(self.contents.messages.get(id).body, Body::Update { .. }) =>
            {
                Some((usize::from(to), id))
            }
            _ => None,
        })
    }

    /// Returns the link on which an UPDATE may arrive in the step that sends it, if no message is
    /// on the link.
    pub(crate) fn link_for_update(&self, next: &Rest, from: usize, to: usize) -> Option<u8> {
        let l = link(from, to, false);
        (to < self.shape.nodes && next.runs(to) && self.link_open(next, l)).then_some(l)
    }
}
