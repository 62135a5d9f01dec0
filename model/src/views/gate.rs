//! The gate: when the replies of a master may leave, and what a replica confirms.
//!
//! A master executes requests at once, and then writes a *mark* into its stream, also after reads. Their output
//! leaves when each member has confirmed that mark in the master's view. A member that has promised a ballot
//! confirms nothing more in that view. So a deposed master answers nothing new, and no clock is trusted.

use std::collections::{BTreeMap, VecDeque};

use crate::shard::commit::LeastReplicas;
use crate::shard::durability::{DurableOffset, Log};
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::vocabulary::view::{Member, Stamp};

/// The greatest number of marks that wait. A further one takes the place of the last.
const MAX_MARKS: usize = 4096;

/// What the gate needs of the core. The default is that of a node outside a linearizable shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "check", derive(serde::Serialize, serde::Deserialize))]
pub struct Duty {
    view: Option<Stamp>,
    copy: u64,
    is_replica: bool,
    /// Whether it is a member, and does not suspect the master of its view.
    is_in_touch: bool,
    /// Whether it is a master with a view, and whether that view has its copy as the master.
    is_master: bool,
    leads: bool,
    /// The other members, if the node is the master.
    replicas: Vec<Member>,
    may_confirm: bool,
    /// Whether a start would notice that the system has lost writes without fsync.
    has_boot_id: bool,
    /// Whether each start gives the name of the copy up, unless it follows a shutdown with an fsync.
    is_volatile: bool,
    #[cfg(feature = "check")]
    mistake: Option<super::Mistake>,
}

/// What a replica adds to its acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Confirmation {
    /// The latest view that it knows.
    pub view: Stamp,
    /// The name of its copy.
    pub copy: u64,
    /// The offset up to which a restart would load the stream, or give the copy another name.
    pub offset: i64,
}

impl NodeState {
    /// Returns what the gate needs. The shell passes it on after each step, before any effect. A node
    /// whose nodes.conf is not `is_saved` confirms nothing, because a restart could forget its slots. Nor does a
    /// restarted member, whose report has to stay true.
    pub fn duty(&self, is_saved: bool) -> Duty {
        let Some(views) = &self.views else { return Duty::default() };
        let outside = Duty { copy: views.copy, is_replica: !self.is_master(), ..Duty::default() };
        let Some(record) = views.own() else { return outside };
        let has_promised = record.promised > 0 && !mistake!(views, ConfirmsAfterPromise);
        let may_confirm = match (self.is_master(), self.is_member()) {
            (true, _) => self.leads_view() && !has_promised,
            (false, true) => !has_promised,
            (false, false) => views.is_wanted && views.copy != 0 && views.slots.is_some(),
        };
        Duty {
            view: Some(record.view.stamp),
            is_in_touch: self.is_member() && self.reaches(&record.view.master.node),
            is_master: self.is_master(),
            leads: self.is_master() && self.leads_view(),
            replicas: if self.is_master() { record.view.replicas.clone() } else { Vec::new() },
            may_confirm: may_confirm && is_saved && self.restart().is_none(),
            has_boot_id: views.boot.is_some(),
            is_volatile: views.boot == Some(0),
            #[cfg(feature = "check")]
            mistake: views.mistake,
            ..outside
        }
    }
}

impl Duty {
    /// Returns the last group of writes that a restart loads, unless it gives the copy another name.
    fn safe_group(&self, log: &Log) -> Option<u64> {
        if super::watch::has_no_file(log) && (self.is_volatile || mistake!(self, ConfirmsFromMemory)) {
            return Some(u64::MAX);
        }
        let durable = log.durable().filter(|_| log.before_dump.is_none())?;
        Some(if self.has_boot_id || mistake!(self, ConfirmsWithoutBootId) { log.written } else { durable })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "check", derive(serde::Serialize, serde::Deserialize))]
struct Mark {
    number: u64,
    /// The offset of its first byte, and the group of the last write before it.
    offset: i64,
    group: u64,
}

/// The marks of a master, and what the members have confirmed of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "check", derive(serde::Serialize, serde::Deserialize))]
pub struct Gate {
    duty: Duty,
    /// The marks that have not passed, oldest first.
    marks: VecDeque<Mark>,
    /// The number of the last mark, and whether something waits for the next one.
    written: u64,
    is_due: bool,
    /// The last mark that the master itself has confirmed in this view.
    own: u64,
    /// The last word of each node that reads the stream.
    confirmations: BTreeMap<NodeId, Confirmation>,
    passed: u64,
    /// The last mark that has passed with as many members as writes need.
    passed_for_writes: u64,
}

impl Gate {
    /// Takes a new duty. Returns true if the held output must never leave, because the node has been deposed.
    /// Errors replace it, and that of a write says that it may or may not take effect.
    #[must_use]
    pub fn set_duty(&mut self, duty: Duty) -> bool {
        let (old, has_returned) = (&self.duty, duty.view.is_none() && !duty.is_replica);
        let has_other_role = old.is_master && (old.is_master, old.leads) != (duty.is_master, duty.leads);
        let is_deposed =
            has_other_role && !(old.leads && has_returned || mistake!(old, DeposedMasterAnswers));
        if has_other_role {
            self.written += u64::from(core::mem::take(&mut self.is_due));
            (self.passed, self.passed_for_writes) = (self.written, self.written);
            self.marks.clear();
            self.confirmations.clear();
        }
        if duty.view != self.duty.view {
            self.own = self.passed;
        }
        self.duty = duty;
        is_deposed
    }

    /// Whether [`Self::set_duty`] would change nothing.
    pub fn has_duty(&self, duty: &Duty) -> bool {
        self.duty == *duty
    }

    /// Whether the node belongs to a linearizable shard.
    #[inline]
    pub fn has_view(&self) -> bool {
        self.duty.view.is_some()
    }

    /// Whether the copy of the node has a name.
    pub fn has_name(&self) -> bool {
        self.duty.copy != 0
    }

    /// Whether a view may name the data, so that no dump may replace it.
    pub fn must_keep_data(&self) -> bool {
        self.has_name() && !mistake!(self.duty, NameSurvivesDump)
    }

    /// Whether a mark has to ask other members for their confirmation.
    pub fn has_other_members(&self) -> bool {
        !self.duty.replicas.is_empty()
    }

    /// Whether a key or a field that has expired is deleted before a command may miss it. A successor with
    /// a slower clock would else bring it back.
    #[inline]
    pub fn deletes_expired(&self) -> bool {
        self.duty.is_master && !mistake!(self.duty, ExpiryStaysHidden)
    }

    /// Whether output that shows data needs a mark.
    #[inline]
    pub fn holds_output(&self) -> bool {
        self.duty.is_master
    }

    /// Whether a replica must show no data. One that is no member may lack acknowledged writes. One that suspects
    /// its master or does not read its stream may have been dropped, or may have writes that a new master lacks.
    #[inline]
    pub fn hides_data(&self, reads_stream: bool) -> bool {
        self.needs_lease() && !(self.duty.is_in_touch && reads_stream)
    }

    /// Whether the node is a replica that shows data only with a [lease](crate::shard::commit::ReadLease).
    #[inline]
    pub fn needs_lease(&self) -> bool {
        self.has_view() && self.duty.is_replica && !mistake!(self.duty, OutsiderShowsData)
    }

    /// Whether a node is a member beside this master.
    pub fn has_member(&self, node: NodeId) -> bool {
        self.duty.replicas.iter().any(|member| member.node == node)
    }

    /// Whether a replica gets the [lease](crate::shard::commit::ReadLease) that it has asked for before a mark
    /// that has passed. It owes no earlier confirmation then, but a ballot may be about to drop it.
    pub fn may_grant_lease(&self, node: NodeId) -> bool {
        self.duty.may_confirm && self.has_member(node)
    }

    /// Returns the mark for all that has run until now. An earlier mark says nothing about it: the node may
    /// have been deposed since. The mark 0 has always passed.
    #[inline]
    pub fn next_mark(&mut self, is_write: bool) -> u64 {
        if !self.duty.is_master || !is_write && mistake!(self.duty, ReadsSkipGate) {
            return 0;
        }
        if !is_write && mistake!(self.duty, ReadHasNoMark) && self.written > 0 && self.marks.is_empty() {
            return self.written;
        }
        self.is_due = true;
        self.written + 1
    }

    /// Returns the last mark that [`Self::next_mark`] has given out.
    pub fn last_mark(&self) -> u64 {
        self.written + u64::from(self.is_due)
    }

    /// Whether the shell has to write a mark.
    #[inline]
    pub fn is_due(&self) -> bool {
        self.is_due
    }

    /// Notes a mark, before which the stream had the offset `before`. `group` has the last write. Only
    /// a confirmation of a later byte counts, also if no stream has taken the mark.
    pub fn write_mark(&mut self, before: i64, group: u64) {
        let offset = before + 1;
        (self.written, self.is_due) = (self.written + 1, false);
        self.marks.truncate(MAX_MARKS - 1);
        self.marks.push_back(Mark { number: self.written, offset, group });
    }

    /// Notes the acknowledgement of a node that reads the stream of this master.
    pub fn hear(&mut self, node: NodeId, confirmation: Confirmation) {
        if self.duty.is_master {
            self.confirmations.insert(node, confirmation);
        }
    }

    /// Forgets a node that has stopped reading the stream, unless it is a member.
    pub fn forget(&mut self, node: NodeId) {
        if !self.has_member(node) {
            self.confirmations.remove(&node);
        }
    }

    pub(crate) fn confirmation_of(&self, node: &NodeId) -> Option<Confirmation> {
        self.confirmations.get(node).copied()
    }

    /// Returns the offset that a member has confirmed in my view.
    pub(super) fn confirmed_by(&self, member: &Member) -> Option<i64> {
        let is_of_view =
            |it: &Confirmation| Some(it.view) == self.duty.view || mistake!(self.duty, CountsOtherView);
        self.confirmation_of(&member.node)
            .filter(|it| it.copy == member.copy && is_of_view(it))
            .map(|it| it.offset)
    }

    /// The offset of the last mark that waits.
    pub(super) fn awaited_offset(&self) -> Option<i64> {
        self.marks.back().map(|mark| mark.offset)
    }

    /// Lets the marks pass that all members have confirmed. The shell calls it after each change.
    pub fn advance(&mut self, log: &Log, least: LeastReplicas) {
        if self.duty.may_confirm {
            let group =
                if mistake!(self.duty, SkipsOwnFile) { Some(u64::MAX) } else { self.duty.safe_group(log) };
            let filed = self.marks.partition_point(|mark| Some(mark.group) <= group);
            self.own = filed.checked_sub(1).map_or(self.own, |at| self.own.max(self.marks[at].number));
        }
        let confirmed = self.duty.replicas.iter().map(|member| self.confirmed_by(member)).min();
        while let Some(mark) = self.marks.front()
            && mark.number <= self.own
            && confirmed.is_none_or(|offset| offset >= Some(mark.offset))
        {
            self.passed = mark.number;
            self.marks.pop_front();
        }
        if !least.refuses(least.is_required().then_some(self.duty.replicas.len() as i64)) {
            self.passed_for_writes = self.passed;
        }
    }

    /// Returns the last mark that has passed, and the last one whose writes may be acknowledged.
    #[inline]
    pub fn passed(&self) -> (u64, u64) {
        (self.passed, self.passed_for_writes)
    }
}

/// What a replica has confirmed on one connection with its master.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "check", derive(serde::Serialize, serde::Deserialize))]
pub struct Confirmer {
    safe: DurableOffset,
    last: Option<Confirmation>,
}

impl Confirmer {
    /// Notes that the stream up to `offset` is in the groups up to `last_group`. Returns whether the
    /// confirmation has changed, which the master hears at once.
    pub fn advance(&mut self, gate: &Gate, log: &Log, last_group: u64, offset: i64) -> bool {
        let duty = &gate.duty;
        let group = if mistake!(duty, ConfirmsBeforeFile) { Some(last_group) } else { duty.safe_group(log) };
        self.safe.advance_to(group, last_group, offset);
        let view = duty.view.filter(|_| duty.may_confirm);
        let new = view.zip(self.safe.reached()).map(|(view, offset)| Confirmation {
            view,
            copy: duty.copy,
            offset,
        });
        core::mem::replace(&mut self.last, new) != new && new.is_some()
    }

    /// Returns what the next acknowledgement says. It is valid until the next step of the core.
    pub fn confirmation(&self) -> Option<Confirmation> {
        self.last
    }
}
