//! What a master holds back until its replicas have heard of it: the replies of [`confirmation`], and the
//! SETSLOT of Valkey, which its online replicas execute first. The host says how far each replica has come.

use crate::check::environment::clients::Serving;
use crate::check::environment::host::{Keys, Process};
use crate::input::Input;
use crate::shard::confirmation::{self, Acknowledged, Listing, Phase, Replica, Subject, Verdict, Wait};
use crate::vocabulary::command::Command;
use crate::vocabulary::own_slots::OwnSlots;

/// How far a node has come with the SETSLOT of a master.
#[derive(Clone, Copy)]
pub(crate) struct Follower {
    /// Whether it reads the stream of that master.
    pub(crate) is_online: bool,
    pub(crate) has_repeated: bool,
}

/// What a master can do now with a SETSLOT that its replicas repeat.
#[derive(Clone, Copy, Default)]
pub(crate) struct Acknowledgements {
    /// Whether the command is in its stream, or can enter it.
    pub(crate) may_send: bool,
    pub(crate) may_execute: bool,
    /// Whether it executes the command only when `repl-timeout` has ended a connection that is cut.
    pub(crate) needs_timeout: bool,
    pub(crate) may_time_out: bool,
}

impl<K: Keys, H: Serving<K>> Holding<K> for H {}

pub(crate) trait Holding<K: Keys>: Serving<K> {
    /// Returns the replicas of a node as it knows them, each with whether it has marked it FAIL.
    fn listed_replicas<'a>(
        &'a self,
        s: &'a Self::State,
        master: usize,
    ) -> impl Iterator<Item = (usize, bool)> {
        let core = self.core(s, master);
        let mine = core.peers().iter().filter(move |peer| peer.master == Some(core.me()));
        let known = mine.filter_map(move |peer| Some((self.node_named(s, &peer.id)?, peer.is_fail())));
        known.filter(move |(node, _)| *node < self.node_count(s))
    }

    /// Returns what a master does with a reply. For each of its [replicas](Self::listed_replicas),
    /// `describe` returns whether it counts as failed, and whether it has the step that the reply relies on.
    fn held_reply(
        &self,
        s: &Self::State,
        master: usize,
        (subject, phase): (Subject, Phase),
        describe: impl Fn((usize, bool)) -> (bool, bool),
    ) -> Verdict {
        let replicas = self.listed_replicas(s, master).map(describe).map(|(is_fail, is_informed)| {
            let acknowledged = if is_informed { Acknowledged::Yes } else { Acknowledged::NotYet };
            Replica::new(if is_fail { Listing::Failed } else { Listing::Listed }, acknowledged)
        });
        let mut wait = Wait::new(subject, phase, replicas.collect());
        (wait.is_replica, wait.may_write) =
            (!self.core(s, master).is_master(), !self.holds_writes(s, master));
        confirmation::decide(self.config(s, master), &wait)
    }

    /// Returns how a command waits that gives a master slots or opens some, and what the master tells its
    /// replicas first.
    fn announcement(&self, s: &Self::State, master: usize, input: &Input) -> Option<(Subject, OwnSlots)> {
        let Input::Command { command, .. } = input else { return None };
        let told = self.core(s, master).own_slots_before(command, &self.config(s, master).rules)?;
        Some((Subject::of(command), told))
    }

    /// Whether the replicas of a master repeat commands of this kind.
    fn is_repeated(&self, s: &Self::State, master: usize, input: &Input) -> bool {
        matches!(input, Input::Command { command: Command::SetSlot { .. }, .. })
            && self.config(s, master).rules.setslot_is_replicated
    }

    /// Returns how a [repeated](Self::is_repeated) command stands, or `None` if the master answers at once.
    fn acknowledgements(
        &self,
        s: &Self::State,
        master: usize,
        is_sent: bool,
        is_refused: impl FnOnce() -> bool,
        follower: impl Fn(usize) -> Follower,
    ) -> Option<Acknowledgements> {
        // A command that is in the stream already reaches the other replicas during a pause too.
        if self.holds_writes(s, master) {
            return Some(Acknowledgements { may_send: is_sent, ..Acknowledgements::default() });
        }
        if !is_sent && (is_refused() || self.listed_replicas(s, master).next().is_none()) {
            return None;
        }
        let mut now = Acknowledgements { may_send: true, may_execute: true, ..Acknowledgements::default() };
        for node in 0..self.node_count(s) {
            let Follower { is_online, has_repeated } = follower(node);
            if is_online {
                let is_reached = self.is_open(s, node, master);
                now.may_execute &= has_repeated || !is_reached;
                now.needs_timeout |= !has_repeated;
                now.may_time_out |= !is_reached || self.process(s, node) != Process::Runs;
            } else if has_repeated {
                // A replica that turns to another master closes its connection without an answer.
                now.may_execute &= matches!(self.process(s, node), Process::Starts | Process::Ended);
                now.may_time_out = true;
            }
        }
        Some(now)
    }
}
