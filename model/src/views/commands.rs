//! What an operator may do at a node of a linearizable shard.

use crate::config::{Config, Keyspace};
use crate::effect::{Effect, Effects, Reply};
use crate::input::Dice;
use crate::input::view::Input;
use crate::note::Note;
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::state::views::Inquiry;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{Slot, SlotSet};
use crate::vocabulary::command::{Command, Failover};
use crate::vocabulary::handover::Outcome;
use crate::vocabulary::job::Role;
use crate::vocabulary::view::{Member, Stamp, View};
use crate::vocabulary::view_call::{Call, Resignation};

/// A TAKEOVER raises the bits of a view's number from this one on, so it is above all that ballots have chosen.
pub(super) const TAKEOVERS: u32 = 48;

/// Returns the view in which a copy is the only member, although it may lack writes. Its number is above all that
/// ballots of the members can choose, and `tag` tells two such views apart.
pub(super) fn view_after_loss(view: &View, tag: u16, epoch: Epoch, heir: Member) -> Option<View> {
    let above = ((view.stamp.number >> TAKEOVERS) + 1).checked_mul(1 << TAKEOVERS)?;
    let number = above | u64::from(tag) << (TAKEOVERS - 16) | 1;
    Some(View::alone(Stamp { number, ..view.stamp }, epoch.max(view.epoch).next()?, heir))
}

impl Stamp {
    /// Whether only ballots of members lead from an earlier view to this one, so that it has each acknowledged write.
    pub(crate) fn keeps_writes_of(self, earlier: Self) -> bool {
        let losses = |it: Self| (it.shard, it.number >> (TAKEOVERS - 16));
        losses(self) == losses(earlier) && self >= earlier
    }
}

impl NodeState {
    /// Whether a command takes me out of my shard.
    fn leaves_with(&self, command: &Command) -> bool {
        match command {
            Command::Replicate(master) => {
                master.as_ref().ok().copied() != self.myself().master || self.is_master()
            }
            Command::ReplicateNoOne => self.myself().master.is_some() || self.is_master(),
            command => matches!(command, Command::Reset { .. }),
        }
    }

    /// Returns what the ordinary rules answer to a command.
    fn ordinary_reply(&self, command: &Command, config: &Config, keys: &dyn Keyspace) -> Reply {
        let mut plain = Self { views: None, ..self.clone() };
        plain.command(
            command.clone(),
            Dice::Least,
            &mut StepContext { config, keys, out: &mut Effects::new() },
        )
    }

    /// Returns an input if a command has to wait. The shell gives it at each cron, for a limited time. After
    /// that the command says why it is refused.
    pub fn view_input_before(
        &self,
        command: &Command,
        config: &Config,
        keys: &dyn Keyspace,
    ) -> Option<Input> {
        let views = self.views.as_ref()?;
        if let Some(input) = self.unlike_mover(command).and_then(|peer| self.view_input_before_move(peer)) {
            // A command that is refused anyway ends no guarantee.
            return (!matches!(self.ordinary_reply(command, config, keys), Reply::Error(_))).then_some(input);
        }
        if *command == Command::Failover(Failover::Takeover)
            && self.shard_view().is_some()
            && self.may_take_over().is_ok()
        {
            let has_heard = views.inquiry.as_ref().is_some_and(|it| self.has_heard_all(it));
            let is_ready = has_heard && (views.copy != 0 || !views.is_wanted);
            return (!is_ready).then_some(Input::AsksForOwners(true));
        }
        let (waits, input) = match command {
            Command::Reset { .. } => (self.shares_view() || self.votes_beside_others(), Input::Resets(true)),
            _ => (self.shares_view() && self.leaves_with(command), Input::Resigns(Some(Resignation::Leaves))),
        };
        (waits && self.ordinary_reply(command, config, keys) == Reply::Ok).then_some(input)
    }

    /// Whether this node is one of several members, and so needs a view without it before it leaves.
    pub fn shares_view(&self) -> bool {
        self.is_member() && !self.is_sole_member()
    }

    /// Refuses a command, executes it, or prepares for its ordinary rules and returns `None`.
    pub(crate) fn command_in_view(
        &mut self,
        command: &Command,
        cx: &mut StepContext<'_>,
    ) -> Option<Result<(), Box<str>>> {
        self.views.as_ref()?;
        if let Some(why) = self.refusal_of_slots(command, cx.keys) {
            // The mistakes of a command come first.
            let reply = cx.keys.pin(Slot::new(0)).map(|_| self.ordinary_reply(command, cx.config, cx.keys));
            return Some(Err(if let Some(Reply::Error(mistake)) = reply { mistake } else { why }));
        }
        let is_in_shard = self.shard_view().is_some();
        let takes = |slots: &[Slot]| slots.iter().any(|slot| self.has_consented_for(*slot));
        let why = match command {
            Command::AddSlots(list) if takes(&list.slots) => "These slots may belong to a linearizable shard",
            Command::Failover(Failover::Takeover) if is_in_shard => return Some(self.take_shard_over(cx)),
            Command::Failover(Failover::Takeover) => {
                // The founder may be dead, and would never withdraw.
                let master = self.myself().master;
                self.views_mut().consents.retain(|_, (founder, _)| Some(*founder) != master);
                return None;
            }
            Command::Failover(Failover::Agreed { .. }) if self.joins_for_failover() => return None,
            Command::Failover(_) if self.is_outside_view() && !self.is_master() => {
                "This replica is no member of its shard, so it may lack acknowledged writes. Wait until CLUSTER INFO \
                 shows cluster_view_ready:1, or accept a loss with CLUSTER FAILOVER TAKEOVER"
            }
            Command::Failover(_) if self.awaits_comparison() && !self.is_master() => {
                "This replica has restarted without an fsync, and another member may have later writes. Start that \
                 member, or accept a loss with CLUSTER FAILOVER TAKEOVER"
            }
            Command::Failover(_) if self.resigns_from().is_some() && !self.is_master() => {
                "This replica is leaving its shard"
            }
            Command::Reset { .. } | Command::Replicate(_) | Command::ReplicateNoOne
                if self.leaves_with(command) =>
            {
                return self.leave_for(command, cx);
            }
            _ => return None,
        };
        Some(Err(why.into()))
    }

    /// Leaves my shard for RESET or REPLICATE. A member may have the last copy, so it needs a view without it.
    fn leave_for(&mut self, command: &Command, cx: &mut StepContext<'_>) -> Option<Result<(), Box<str>>> {
        if let Reply::Error(why) = self.ordinary_reply(command, cx.config, cx.keys) {
            return Some(Err(why));
        }
        if let Some(view) = self.shard_view().filter(|_| self.is_sole_member()) {
            // It has no key, and is its own only voter.
            let stamp = Stamp { number: view.stamp.number.saturating_add(1), ..view.stamp };
            let last = View { stamp, is_last: true, ..view.clone() };
            // The log would else blame a node without the setting.
            self.resetting.insert(self.me);
            self.announce_view(last, cx);
        } else if self.is_member() {
            return Some(Err(
                "This node may have the last copy of its shard, and the voters have not chosen a view \
                             without it. Start the other nodes of the cluster, and try again"
                    .into(),
            ));
        }
        self.leave_shard();
        self.resetting.remove(&self.me);
        if *command == (Command::Reset { hard: true }) {
            // The votes are those of my old name.
            let views = self.views_mut();
            views.records.clear();
            views.consents.clear();
        }
        None
    }

    fn may_take_over(&self) -> Result<(), Box<str>> {
        match self.is_master() && self.stop().is_none() {
            true => Err("You should send CLUSTER FAILOVER to a replica".into()),
            false => Ok(()),
        }
    }

    pub(super) fn new_inquiry(&self) -> Inquiry {
        Inquiry { heard: Default::default(), number: 0, elsewhere: SlotSet::new(self.slot_count()) }
    }

    pub(super) fn ask_for_owners(&mut self, goes_on: bool) {
        if self.views_mut().shard.is_some() {
            let inquiry =
                goes_on.then(|| self.views_mut().inquiry.take().unwrap_or_else(|| self.new_inquiry()));
            inquiry.iter().for_each(|inquiry| self.ask_unheard(inquiry));
            self.views_mut().inquiry = inquiry;
        }
    }

    pub(super) fn ask_unheard(&mut self, inquiry: &Inquiry) {
        let Some(shard) = self.views_mut().shard else { return };
        for id in self.others().into_iter().filter(|id| !inquiry.heard.contains(id)) {
            self.call_about_view(id, Call::AskOwners(shard));
        }
    }

    /// Whether each node within reach has answered, unless it may know nothing of views.
    pub(super) fn has_heard_all(&self, inquiry: &Inquiry) -> bool {
        let votes = |id: &NodeId| self.shard_view().is_some_and(|view| view.voters.contains(id));
        let may_answer =
            |id: &NodeId| self.status_of(id).is_some() || votes(id) || self.view_of(*id).is_some();
        self.others().iter().all(|id| inquiry.heard.contains(id) || !self.reaches(id) || !may_answer(id))
    }

    /// Returns the slots that may belong to other shards than this one, by my copy, my records and my table.
    fn slots_outside(&self, shard: u64) -> SlotSet {
        let mut slots = SlotSet::new(self.slot_count());
        let Some(views) = &self.views else { return slots };
        let masters = views
            .live()
            .filter(|view| view.stamp.shard != shard)
            .filter_map(|view| self.peer(&view.master.node));
        let is_ours = views.shard == Some(shard);
        let side = if is_ours { Role::Source } else { Role::Target };
        // A move in doubt counts, because the other shard may have learned that it is decided.
        let moves = self
            .handovers()
            .iter()
            .filter(|it| it.is_open() && it.side() == Some(side) && it.outcome() != Some(Outcome::Stayed));
        let sets = masters.map(|peer| &peer.slots).chain(moves.map(|it| &it.terms().slots));
        for slot in sets.chain(views.slots.iter().filter(|_| !is_ours)).flat_map(SlotSet::iter) {
            slots.insert(slot);
        }
        slots
    }

    pub(super) fn tell_owners(&self, shard: u64) -> Call {
        let record = self.views.as_ref().and_then(|views| views.records.get(&shard));
        let of = record.map_or(Stamp { shard, number: 0 }, |record| record.view.stamp);
        Call::Owners { of, elsewhere: self.slots_outside(shard) }
    }

    pub(super) fn read_owners(&mut self, from: NodeId, of: Stamp, elsewhere: &SlotSet) {
        let Ok(elsewhere) = self.own_sized(elsewhere) else { return };
        let note = |inquiry: &mut Inquiry| {
            inquiry.heard.insert(from);
            inquiry.number = inquiry.number.max(of.number);
            elsewhere.iter().for_each(|slot| _ = inquiry.elsewhere.insert(slot));
        };
        if self.views_mut().shard == Some(of.shard) {
            self.views_mut().inquiry.iter_mut().for_each(note);
            self.salvage_mut()
                .filter(|it| it.has_keys.is_none())
                .into_iter()
                .for_each(|it| note(&mut it.inquiry));
        }
    }

    /// Returns the slots that I take if I replace all members. I take none that another shard may have, so I need
    /// the answers of each other shard or of most nodes.
    pub(super) fn slots_after_loss(
        &self,
        Inquiry { heard, elsewhere, .. }: &Inquiry,
    ) -> Result<SlotSet, Box<str>> {
        let mut slots = SlotSet::new(self.slot_count());
        let (Some(views), Some(view)) = (self.views.as_deref(), self.shard_view()) else { return Ok(slots) };
        let has_answered = |master: &NodeId| heard.iter().any(|id| self.top_master(id) == *master);
        let masters = views.live().filter(|it| it.stamp.shard != view.stamp.shard).map(|it| it.master.node);
        let silent = masters.filter(|id| self.peer(id).is_some()).find(|id| !has_answered(id));
        if let Some(id) = silent.filter(|_| 2 * (heard.len() + 1) <= self.others().len() + 1) {
            return Err(format!(
                "No node of the shard of {id} answers, and slots may have moved there. Start one of them, or forget them"
            )
            .into());
        }
        let of_table = self.peer(&view.master.node).map(|peer| &peer.slots);
        let has_left = |slot: &Slot| elsewhere.contains(*slot) && !mistake!(views, TakeoverKeepsMovedSlots);
        for slot in
            of_table.into_iter().chain(&views.slots).flat_map(SlotSet::iter).filter(|slot| !has_left(slot))
        {
            slots.insert(slot);
        }
        Ok(slots)
    }

    /// TAKEOVER makes me the sole member without a ballot, which accepts that writes may be lost.
    fn take_shard_over(&mut self, cx: &mut StepContext<'_>) -> Result<(), Box<str>> {
        self.may_take_over()?;
        let inquiry = self.views_mut().inquiry.take();
        let Some(mut view) = self.shard_view().cloned() else { return Ok(()) };
        let inquiry = inquiry
            .ok_or("TAKEOVER has to ask the other nodes, so it can't run in a transaction or a script")?;
        if !self.has_named_copy() {
            return Err("This node needs cluster-linearizable, and a complete append-only file".into());
        }
        let slots = self.slots_after_loss(&inquiry)?;
        view.stamp.number = view.stamp.number.max(inquiry.number);
        let tag = crate::crc16(self.me.as_bytes()).max(1);
        let view = view_after_loss(&view, tag, self.max_epoch(), self.own_copy())
            .ok_or("There is no greater view")?;
        cx.out.push(Effect::Log(Note::TakesOver));
        self.views_mut().slots = Some(slots);
        self.announce_view(view, cx);
        Ok(())
    }
}
