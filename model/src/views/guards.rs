//! What elections, hand-overs, replication and a start ask the views.

use crate::config::Config;
use crate::effect::view::Effect;
use crate::input::view::Files;
use crate::message::Header;
use crate::shard::admission::{Admission, Objection};
use crate::state::{NodeState, Peer};
use crate::types::id::NodeId;
use crate::types::slot::Slot;
use crate::vocabulary::handover::Terms;
use crate::vocabulary::job::{JobName, Role};
use crate::vocabulary::view_call::{Resignation, Ticket};

/// Returns whether a node of a linearizable shard joins in spite of this decision, and whether that shows old
/// files. It neither copies its replica nor waits for it: the view says which data counts, and others need its
/// vote. An old nodes.conf or a second node would vote twice.
pub fn joins_at_once(admission: &Admission) -> Option<bool> {
    match admission {
        Admission::Wait(Objection::OldFile { .. } | Objection::SecondNode(_)) => None,
        admission => Some(matches!(admission, Admission::Wait(Objection::OldData(_)))),
    }
}

/// Returns the error of a move in which only this node has no views.
pub(super) fn between_unlike_shards(without: NodeId) -> String {
    format!(
        "Slots move only between two linearizable shards or two ordinary ones, and that of {without} is not \
         linearizable. CLUSTER INFO there shows what it waits for"
    )
}

impl NodeState {
    /// Keeps the name of my copy only if the files have all that it has confirmed.
    pub(super) fn judge_files(&mut self, files: Files) {
        let views = self.views_mut();
        let has_power = views.boot.is_none_or(|boot| boot != 0 && boot == files.boot);
        let is_whole = files.copy == views.copy
            && !files.are_old
            && (has_power || mistake!(views, NameSurvivesPowerLoss));
        let (is_lost, has_slots) =
            (views.copy != 0 && !is_whole, views.slots.as_ref().is_some_and(|it| !it.is_empty()));
        if is_lost {
            // The slots stay, so that a master that has lost its copy can say why it does not serve them.
            let slots = views.slots.take();
            views.give_copy_up();
            let was_member = self.shard_view().is_some_and(|view| view.names(self.me));
            let is_heir =
                self.auto.is_some() && self.shard_view().is_some_and(|it| it.master.node == self.me);
            self.views_mut().slots = slots.filter(|_| self.is_master() || is_heir);
            self.save_fsync();
            if was_member {
                let why = match (has_power, files.are_old) {
                    (false, _) => "it had writes without an fsync, and they may be lost",
                    (_, true) => "a peer knows of newer files",
                    _ => "its files are missing, or are other ones",
                };
                self.log_about_view(format!(
                    "My data may lack acknowledged writes, because {why}. I am no member any more."
                ));
            }
        }
        self.note_remains(is_lost && has_power && has_slots);
        if self.leads_view() && !self.is_sole_member() && !mistake!(self.views_mut(), RestartedMasterStays) {
            self.views_mut().resignation = Some(Resignation::Restarted);
        }
    }

    /// Whether a dump may replace my data once my copy has lost its name. A member may be the last one.
    pub(crate) fn view_allows_dump(&self) -> bool {
        self.views.as_ref().is_none_or(|views| {
            views.inquiry.is_none() && (!self.is_member() || mistake!(views, MemberLoadsDump))
        })
    }

    pub(super) fn prepare_for_dump(&mut self) {
        if self.view_allows_dump() && !self.is_master() && !mistake!(self.views_mut(), NameSurvivesDump) {
            self.views_mut().give_copy_up();
            self.save_fsync();
        }
    }

    /// Whether the copy of this node has a name.
    pub fn has_named_copy(&self) -> bool {
        self.own_copy().copy != 0
    }

    /// Returns the name of the copy of this node, or 0.
    pub fn name_of_copy(&self) -> u64 {
        self.own_copy().copy
    }

    /// Whether I am a master whose data may lack acknowledged writes. It must not replace any other data.
    pub(crate) fn has_lost_view(&self) -> bool {
        self.is_master() && self.shard_view().is_some() && !self.leads_view()
    }

    /// Whether I am a master that feeds no replica, because its data is about to be replaced or may be old.
    pub(crate) fn withholds_data(&self) -> bool {
        self.has_lost_view()
            || self.views.as_ref().is_some_and(|it| it.resignation == Some(Resignation::Restarted))
    }

    /// Whether I am a replica that may lack acknowledged writes, and so serves no reads.
    pub(crate) fn is_outside_view(&self) -> bool {
        self.shard_view().is_some() && !self.is_member()
    }

    /// Whether a replica may move to a master without replicas. Its shard must keep enough members.
    pub(crate) fn view_allows_migration(&self, config: &Config) -> bool {
        self.shard_view()
            .is_none_or(|view| view.replicas.len() as u64 > config.migration_barrier || !self.is_member())
    }

    /// Whether I may replace my master by the ordinary rules.
    pub(crate) fn views_allow_election(&self, master: &Peer) -> bool {
        self.views.as_ref().is_none_or(|views| {
            let is_free =
                views.consents.is_empty() || master.slots.iter().all(|slot| !self.has_consented_for(slot));
            views.shard.is_none() && (is_free || mistake!(views, ElectedAfterConsent))
        })
    }

    /// Whether a candidate asks for slots that only a view may give to it.
    pub(crate) fn view_refuses_vote(&self, header: &Header) -> bool {
        self.views.iter().flat_map(|views| views.live()).any(|view| {
            let owns = |master: &Peer| master.slots.iter().any(|slot| header.slots.contains(slot));
            header.master == Some(view.master.node) || self.peer(&view.master.node).is_some_and(owns)
        })
    }

    /// Whether a start or a promotion may take a slot without an owner, because I have keys of it.
    pub(crate) fn views_allow_taking(&self, slot: Slot) -> bool {
        self.shard_view().is_none() && !self.has_consented_for(slot)
    }

    /// Refuses a job with another master, unless both shards are linearizable or none is.
    pub(crate) fn views_allow_job(&self, peer: NodeId) -> Result<(), String> {
        let Some(views) = &self.views else { return Ok(()) };
        match self.lacks_view_beside(peer) {
            _ if self.has_lost_view() => Err("The shard of this node has stopped".into()),
            _ if !views.consents.is_empty() || views.founding.is_some() => {
                Err("The cluster is becoming linearizable. Try again in a moment".into())
            }
            without => without.map_or(Ok(()), |node| Err(between_unlike_shards(node))),
        }
    }

    /// Whether a ballot keeps this master from opening the record of a hand-over.
    pub fn is_choosing_view(&self) -> bool {
        self.own_record().is_some_and(|record| record.promised > 0)
    }

    /// Refuses a record that a later member could lack.
    pub(crate) fn view_allows_record(&self, terms: &Terms, side: Role) -> Result<(), String> {
        let (ours, theirs) = if side == Role::Source {
            (&terms.source, &terms.target)
        } else {
            (&terms.target, &terms.source)
        };
        theirs.first().map_or(Ok(()), |peer| self.views_allow_job(*peer))?;
        let Some(view) = self.shard_view() else { return Ok(()) };
        if self.is_choosing_view() || !view.members().all(|it| ours.contains(&it.node)) {
            return Err("The members of this shard are changing. Try again".into());
        }
        Ok(())
    }

    /// Asks for a mark behind the terms of a hand-over.
    pub(crate) fn send_terms_through_gate(&mut self, job: JobName) {
        if self.shard_view().is_some() {
            self.emit_for_view(Effect::AwaitGate(Ticket::Terms(job)));
        }
    }

    /// Whether all members have the terms in their files. A deposed master could else move its old data, or
    /// take slots that its successor never gets.
    pub(crate) fn terms_have_passed_gate(&self, job: JobName) -> bool {
        self.views.as_ref().is_none_or(|it| it.shard.is_none() || it.passed.contains(&job))
    }
}
