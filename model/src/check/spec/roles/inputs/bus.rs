//! The inputs of `step`.

use super::Alphabet;
use crate::check::spec::roles::cluster::{EPOCH, MASTERS, MOVING_SLOTS, NAMES, S, SLOT, T, W, slots};
use crate::check::spec::roles::course::{Claim, Moment, Phase, Way};
use crate::check::spec::roles::letter::{Given, Letter, Now};
use crate::input::{Dice, Input, Link, Receipt, Timer};
use crate::message::{Body, Header, Heartbeat, Message};
use crate::types::id::Epoch;
use crate::vocabulary::command::{Command, Failover, SetSlot, SlotList};

impl Now<'_> {
    /// As a bound, the node is promoted once, and only in its own shard.
    fn may_stand(&self) -> bool {
        let is_ours = |slot| self.node.owner(slot).map(|it| it.id) == self.node.myself().master;
        // It follows a node of the source's shard that has become the master of the target's.
        let has_joined = self.is_of(S)
            && self.history.moves
            && self.history.is_superseded
            && slots(&[1, 2]).iter().all(is_ours);
        !(self.node.is_master() || self.has_left() || has_joined || self.was_promoted)
    }

    /// Whether a claim from before the end of the job is so late that the bus takes it for news. The theorem
    /// assumes that this does not happen.
    fn is_misled_by(&self, claim: &Claim) -> bool {
        let (node, history) = (self.node, self.history);
        let has_acted = history.moves && (history.past || self.record().is_some_and(|it| it.is_applied));
        match (MASTERS[claim.node], claim.slots.contains(&SLOT.into())) {
            // A replaced master would take its successor for its replica again.
            _ if claim.master == self.cluster.me && node.replaced_by == Some(self.cluster.id(claim.node)) => {
                true
            }
            // Any claim gets a slot that its owner seems not to claim. A record prevents that only while it lasts.
            (S, true) => history.past && node.unclaimed(SLOT),
            // The stream is in order, and has the report with the slot before SETTLED.
            (T, false) if self.is_of(T) && has_acted && !node.is_master() && claim.master == claim.node => {
                let known = node.peer(&self.cluster.id(claim.node)).map_or(0, |peer| peer.config_epoch.0);
                claim.way == Way::Report
                    || claim.epoch > known
                    || claim.epoch == known && !node.master_reports
            }
            // Without its record, a target knows its successor only by the slots that this node takes from it.
            (T, false) => self.cluster.me == T && history.past && claim.slots.is_empty(),
            _ => false,
        }
    }
}

impl Alphabet<'_> {
    pub(super) fn claim(&mut self, claim: &Claim, moment: Moment) {
        let (cluster, epoch, claimed) = (self.cluster, Epoch(claim.epoch), slots(&claim.slots));
        let name = NAMES[claim.master];
        let numbers: Vec<u16> = claimed.iter().map(u16::from).collect();
        let what = format!("the slots {numbers:?} at epoch {epoch}");
        let letter = match claim.way {
            Way::Heartbeat => {
                let master = (claim.master != claim.node).then(|| cluster.id(claim.master));
                let words = master
                    .map_or(format!("a claim to {what}"), |_| format!("that it follows {name}, with {what}"));
                let body = Body::Heartbeat { kind: Heartbeat::Pong, gossip: Vec::new(), hostname: None };
                self.message(&words, claim.node, body, |it| {
                    (it.config_epoch, it.current_epoch, it.slots, it.master) =
                        (epoch, epoch, claimed, master);
                })
            }
            Way::Update => {
                let body = Body::Update { node: cluster.id(claim.node), config_epoch: epoch, slots: claimed };
                let words = format!("an UPDATE that gives {name} {what}");
                self.message(&words, self.bystander(claim.node), body, |it| it.current_epoch = epoch)
            }
            Way::Report => {
                let mut told = cluster.node(claim.node).own_slots();
                (told.config_epoch, told.slots) = (epoch, claimed);
                self.add(
                    &format!("the stream of {name} reports {what}"),
                    Given::Input(Input::MasterSlots(told.into())),
                )
            }
        };
        let (claim, is_old) = (claim.clone(), !matches!(moment.phase, Phase::Stayed | Phase::Taken));
        // As a bound, a node that has left its shard hears only of masters, and of the node that it follows.
        let (id, is_master) = (cluster.id(claim.node), claim.node == claim.master);
        let is_meant =
            move |now: &Now<'_>| is_master || !now.has_left() || now.node.myself().master == Some(id);
        letter.only(move |now| is_meant(now) && !(is_old && now.is_misled_by(&claim))).moment = moment;
    }

    pub(super) fn election(&mut self) {
        for master in self.cluster.shard() {
            let id = self.cluster.id(master);
            self.message("that its master has failed", W, Body::Fail(id), |_| {})
                .only(move |now| now.may_stand() && now.node.myself().master == Some(id));
        }
        self.timers([
            Timer::ElectionDelay,
            Timer::ElectionTimeout,
            Timer::ElectionRetry,
            Timer::AskForVotesAgain,
        ]);
        self.votes();
    }

    pub(super) fn manual_failover(&mut self) {
        for other in self.cluster.shard().filter(|it| *it != self.cluster.me) {
            self.message("MFSTART", other, Body::ManualFailoverStart, |_| {});
            // Only the header of that heartbeat counts.
            self.message("that it has stopped its writes", other, Body::Other(0), |it| it.paused = true);
        }
        for (words, how) in
            [("FAILOVER", Failover::Agreed { connected: true }), ("FAILOVER FORCE", Failover::Force)]
        {
            self.command(words, Command::Failover(how)).only(|now| now.may_stand());
        }
        self.timers([Timer::ManualFailoverEnds]);
        self.votes();
    }

    pub(super) fn takeover(&mut self) {
        self.command("FAILOVER TAKEOVER", Command::Failover(Failover::Takeover)).only(|now| now.may_stand());
    }

    pub(super) fn bump_epoch(&mut self) {
        self.command("BUMPEPOCH", Command::BumpEpoch).only(|now| now.node.is_master());
    }

    fn votes(&mut self) {
        for voter in self.cluster.others().filter(|it| MASTERS[*it] != MASTERS[self.cluster.me]) {
            self.message("a vote", voter, Body::AuthAck, |_| {}).only(|now| now.may_stand());
        }
    }

    pub(super) fn requests_for_votes(&mut self) {
        for candidate in self.cluster.others().filter(|it| MASTERS[*it] != *it) {
            let force = |it: &mut Header| (it.current_epoch, it.force_ack) = (Epoch(2 * EPOCH), true);
            self.message("a request for a vote", candidate, Body::AuthRequest, force);
        }
    }

    pub(super) fn failure(&mut self, node: usize) {
        let body = Body::Fail(self.cluster.id(node));
        self.message(&format!("that {} has failed", NAMES[node]), self.bystander(node), body, |_| {});
        self.timers([Timer::ReplicaMigration, Timer::RejoinDelay]);
    }

    pub(super) fn suspicion(&mut self, node: usize) {
        let overdue = Input::Timer(Timer::PongOverdue(self.cluster.id(node)));
        self.add(&format!("{} does not answer, and is marked PFAIL", NAMES[node]), Given::Input(overdue));
    }

    pub(super) fn strays_of_bus(&mut self) {
        let (cluster, dice) = (self.cluster, Dice::Least);
        let list = SlotList { slots: MOVING_SLOTS.into(), then: None };
        let set = |action| Command::SetSlot { slots: MOVING_SLOTS.into(), action };
        let mut refused = vec![Command::AddSlots(list.clone()), Command::DelSlots(list), Command::FlushSlots];
        refused.extend([Command::Reset { hard: false }, Command::Reset { hard: true }, set(SetSlot::Stable)]);
        for node in cluster.nodes() {
            let (id, name) = (cluster.id(node), NAMES[node]);
            refused.extend(
                [SetSlot::Migrating, SetSlot::Importing, SetSlot::Node].map(|action| set(action(Ok(id)))),
            );
            self.command(&format!("REPLICATE {name}"), Command::Replicate(Ok(id))).only(|now| now.is_open());
        }
        // The theorem assumes that no operator sends these at another time.
        for command in refused {
            self.command(&format!("{command:?}"), command)
                .only(|now| now.is_in_doubt() || now.is_open() && now.node.is_master());
        }
        self.command("SET-CONFIG-EPOCH", Command::SetConfigEpoch(99));
        self.command("SAVECONFIG", Command::SaveConfig);
        let peer = cluster.id(self.bystander(cluster.me));
        for input in
            [Input::LinkUp { peer, dice }, Input::HeartbeatDue { to: peer, dice }, Input::BeforeSleep]
        {
            self.add("it sends a heartbeat, or sleeps", Given::Input(input));
        }
        self.add("its data is recent", Given::Input(Input::Replicated { offset: 0, outdated: false }))
            .only(|now| !(now.has_left() && now.is_open()));
    }

    /// Returns a third master.
    fn bystander(&self, node: usize) -> usize {
        [W, S, T].into_iter().find(|it| ![node, self.cluster.me].contains(it)).unwrap_or(W)
    }

    fn message(
        &mut self,
        words: &str,
        from: usize,
        body: Body,
        change: impl FnOnce(&mut Header),
    ) -> &mut Letter {
        let mut header = self.cluster.node(from).header(&self.cluster.config);
        change(&mut header);
        let (link, message) = (Link::Inbound(Some(header.sender)), Box::new(Message { header, body }));
        let input = Input::Receive { link, message, receipt: Receipt::default(), dice: Dice::Least };
        self.add(&format!("{} sends {words}", NAMES[from]), Given::Input(input))
    }

    fn command(&mut self, words: &str, command: Command) -> &mut Letter {
        self.add(
            &format!("an operator sends {words}"),
            Given::Input(Input::Command { command, dice: Dice::Least }),
        )
    }

    fn timers(&mut self, timers: impl IntoIterator<Item = Timer>) {
        for timer in timers {
            self.add(&format!("the timer {timer:?} ends"), Given::Input(Input::Timer(timer)));
        }
    }
}
