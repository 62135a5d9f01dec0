//! How views spread. Each node tells its peers which views it knows, and gets those that it lacks.

use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::vocabulary::view::Stamp;
use crate::vocabulary::view_call::{Call, Resignation, Status};

/// The greatest number of views that a status names.
pub(super) const MAX_KNOWN: usize = 4;

impl NodeState {
    /// Whether I have a reason to send my status.
    pub(crate) fn speaks_of_views(&self) -> bool {
        self.views
            .as_ref()
            .is_some_and(|it| it.is_wanted || !it.consents.is_empty() || it.live().next().is_some())
    }

    pub(crate) fn status_of(&self, node: &NodeId) -> Option<&Status> {
        self.views.as_ref()?.statuses.get(node)
    }

    pub(super) fn has_setting(&self, node: &NodeId) -> bool {
        self.status_of(node).is_some_and(|status| status.is_wanted)
    }

    /// Whether a member has asked for a view without it, or has lost its copy. A word about another view is old.
    pub(super) fn has_resigned(&self, node: &NodeId, view: Stamp) -> bool {
        let resigns = if *node == self.me {
            self.resigns_from()
        } else {
            self.status_of(node).and_then(|it| it.resigns)
        };
        resigns == Some(view)
    }

    pub(super) fn has_lost_copy(&self, node: &NodeId, view: Stamp) -> bool {
        self.status_of(node).is_some_and(|it| it.resigns == Some(view) && !it.has_copy)
    }

    /// Whether a replica has said that it leaves. It must not be added again meanwhile.
    pub(super) fn is_leaving(&self, node: &NodeId) -> bool {
        self.status_of(node).is_some_and(|it| it.resigns.is_some())
    }

    pub(super) fn resigns_from(&self) -> Option<Stamp> {
        let view = self.shard_view()?;
        (self.views.as_ref()?.resignation.is_some() || view.names(self.me) && !self.is_member())
            .then_some(view.stamp)
    }

    pub(super) fn resign(&mut self, why: Option<Resignation>) {
        // Nobody could take the place of a sole member.
        let why = why.filter(|why| {
            self.shard_view().is_some() && (*why == Resignation::Files || !self.is_sole_member())
        });
        let views = self.views_mut();
        if views.resignation != why && views.resignation != Some(Resignation::Restarted) {
            views.resignation = why;
            self.tell_members();
        }
    }

    /// Asks all shards for views without me, or takes that back. If most voters were reset one by one, the others could
    /// else never leave.
    pub(super) fn prepare_reset(&mut self, waits: bool) {
        self.resign(waits.then_some(Resignation::Leaves));
        let is_news = if waits { self.resetting.insert(self.me) } else { self.resetting.remove(&self.me) };
        self.others().into_iter().filter(|_| is_news).for_each(|id| self.send_status(id, None));
    }

    pub(super) fn tell_members(&mut self) {
        let members: Vec<NodeId> =
            self.shard_view().iter().flat_map(|view| view.members()).map(|it| it.node).collect();
        members.into_iter().for_each(|id| self.send_status(id, None));
    }

    /// Answers the PONG of a peer with my status.
    pub(crate) fn view_hears_pong(&mut self, peer: NodeId) {
        if self.speaks_of_views() {
            self.send_status(peer, None);
        }
    }

    /// `lacks` is a view of which I want the successor.
    pub(super) fn send_status(&mut self, to: NodeId, lacks: Option<Stamp>) {
        let Some(views) = &self.views else { return };
        let of_peer = self.view_of(to).or_else(|| self.view_of(self.peer(&to)?.master?));
        let consented = views.consents.iter().filter(|(_, (founder, _))| *founder == to);
        let mut knows: Vec<Stamp> = lacks
            .into_iter()
            .chain(self.shard_view().into_iter().chain(of_peer).map(|view| view.stamp))
            .chain(consented.map(|(shard, _)| Stamp { shard: *shard, number: 0 }))
            .take(MAX_KNOWN)
            .collect();
        knows.dedup();
        let status = Status {
            is_wanted: views.is_wanted,
            resigns: self.resigns_from(),
            has_copy: self.is_member(),
            knows,
        };
        self.call_about_view(to, Call::Status { status, asks: self.status_of(&to).is_none() });
        if self.resetting.contains(&self.me) {
            self.call_about_view(to, Call::Resets);
        }
    }

    pub(super) fn read_status(&mut self, from: NodeId, status: Status, asks: bool) {
        self.views_mut().statuses.insert(from, status.clone());
        self.resetting.remove(&from);
        // The sender must also hear that I have turned the setting off.
        if asks || !self.speaks_of_views() && (status.is_wanted || !status.knows.is_empty()) {
            self.send_status(from, None);
        }
        for theirs in status.knows {
            let views = self.views_mut();
            let view = views.records.get(&theirs.shard).map(|record| &record.view);
            let mine = view.map_or(Stamp { number: 0, ..theirs }, |view| view.stamp);
            match view {
                Some(view) if mine > theirs => {
                    let call = Call::Chosen(Box::new(view.clone()));
                    self.call_about_view(from, call);
                }
                _ if mine < theirs => self.send_status(from, Some(mine)),
                None if views.founding.as_ref().is_none_or(|it| it.shard != theirs.shard) => {
                    self.call_about_view(from, Call::Withdrawn(theirs.shard));
                }
                _ => {}
            }
        }
    }
}
