//! Failure detection: from suspicion to agreement, and back.

use crate::effect::{Effect, Stamp, To};
use crate::input::{Delay, Timer};
use crate::message::{Body, Message};
use crate::note::Note;
use crate::protocol::step::{StepContext, mutation};
use crate::rules::Rules;
use crate::state::{NodeState, Peer, Report};
use crate::types::address::Flags;
use crate::types::id::NodeId;

impl Rules {
    /// Whether my connection to a peer is stuck, and has to be opened again. `unanswered` says that
    /// its PING has had no answer for half the node timeout. `silent` says that nothing has been
    /// heard from the peer for that time, on any connection.
    ///
    /// - **Source**: `clusterCron` (7.0:4151)
    /// - **Switches**: `unanswered_ping_needs_silence`
    /// - **Worlds**: `fd-2-lost-ping`, `fd-3-lost-ping`, `hardened-lost-ping`
    pub(crate) const fn drops_connection(&self, unanswered: bool, silent: bool) -> bool {
        unanswered && (silent || !self.unanswered_ping_needs_silence)
    }

    /// Whether a failed connection to a peer starts the wait for an answer, so that the peer can be
    /// suspected. Without `refused_connections_count` it does so only if the connection could not
    /// even be `begun`.
    pub const fn failed_connection_counts(&self, begun: bool) -> bool {
        !begun || self.refused_connections_count()
    }
}

impl Peer {
    /// Whether this peer is suspected if it does not answer. A peer loses its address if another node
    /// answers there. It gets no PING from then on, so the shell has to treat it as one that does not
    /// answer. It becomes FAIL by a majority like any other, because one wrong address proves no failure.
    ///
    /// - **Source**: `clusterCron` (7.0:4032)
    /// - **Switches**: `peers_without_address_fail`
    /// - **Worlds**: `failover-taken-address`, `hardened-taken-address`,
    ///   `hardened-taken-address-lost-fail`
    #[inline]
    pub fn owes_answers(&self, rules: &Rules) -> bool {
        !self.flags.any(Flags::MYSELF.with(Flags::HANDSHAKE))
            && (!self.no_address() || rules.peers_without_address_fail)
    }
}

impl NodeState {
    /// Marks a peer PFAIL, because it has not answered a PING in time. PFAIL is only the opinion of
    /// this node, so nodes.conf is not written because of it. Switches decide when the wait for the
    /// answer begins, and when the masters hear of the suspicion.
    ///
    /// - **Source**: `clusterCron` (7.0:4202)
    /// - **Switches**: `single_voter_fails_at_once`, `refused_connections_count`,
    ///   `suspicions_are_announced`, `suspicion_counts_reports`
    /// - **Worlds**: `fd-3-pause`, `fd-one-voter`, `fd-restart-size`, `hardened-slotless`,
    ///   `valkey-fd-3-pause`
    pub(crate) fn pong_overdue(&mut self, id: &NodeId, cx: &mut StepContext<'_>) {
        let is_news = |p: &Peer| p.owes_answers(&cx.config.rules) && !p.is_pfail() && !p.is_fail();
        let Some(i) = self.index(id).filter(|&i| is_news(&self.peers[i])) else { return };
        let peer = self.peer_at(i);
        peer.flags = peer.flags.with(Flags::PFAIL);
        self.todo.update_state = true;
        let (rules, me) = (&cx.config.rules, self.myself());
        let reports = me.is_voting() || me.is_master() && rules.slotless_masters_report;
        if reports && (rules.suspicion_counts_reports || rules.single_voter_fails_at_once && self.size == 1) {
            self.mark_failing_if_needed(i, cx);
        }
    }

    /// Marks a peer FAIL and tells all nodes, because another node has answered at its address. No other
    /// node has to agree.
    ///
    /// - **Source**: none, `clusterProcessPacket` in Valkey 8.1
    /// - **Switches**: `wrong_name_fails_at_once`
    /// - **Worlds**: `valkey-taken-address`
    pub(crate) fn lost_its_address(&mut self, i: usize, cx: &mut StepContext<'_>) {
        if cx.config.rules.wrong_name_fails_at_once && !self.peers[i].is_fail() {
            self.set_fail(i, cx);
            let lost = self.peers[i].id;
            self.broadcast(Body::Fail(lost), cx);
            // The connection to the peer has just been closed.
            let is_to_it =
                |effect: &Effect| matches!(effect, Effect::Send { to, .. } if *to == To::Outbound(lost));
            if let Some(at) = cx.out.0.iter().rposition(is_to_it) {
                cx.out.0.remove(at);
            }
        }
    }

    /// The masters that get a heartbeat as soon as this node suspects a peer. Each heartbeat names
    /// the suspected peer. The peer can only be replaced after a majority has reported it. Under
    /// the rules of Redis this list is empty: the masters learn of the suspicion from the next
    /// regular heartbeat (switch `suspicions_are_announced`).
    pub fn told_of_suspicion<'a>(&'a self, rules: &Rules) -> impl Iterator<Item = NodeId> + use<'a> {
        let at_once = rules.suspicions_are_announced();
        let hears =
            move |p: &&Peer| at_once && p.id != self.me && p.is_voting() && !p.is_pfail() && !p.is_fail();
        self.peers.iter().filter(hears).map(|p| p.id)
    }

    /// Notes the failure report of a master about a node, and counts the reports.
    ///
    /// - **Source**: `clusterNodeAddFailureReport` (7.0:1018)
    /// - **Switches**: `failed_nodes_get_reports`
    /// - **Worlds**: `fd-3-pause`, `valkey-fd-3-pause`
    /// - **Seeded faults**: `ReportsNeverExpire` (S5)
    pub(crate) fn add_report(&mut self, subject: usize, reporter: NodeId, cx: &mut StepContext<'_>) {
        if self.peers[subject].is_fail() && !cx.config.rules.failed_nodes_get_reports {
            return;
        }
        let reports = self.reports_at(subject);
        let fresh = Report { reporter, before_fail: false };
        match reports.binary_search_by(|r| r.reporter.cmp(&reporter)) {
            Ok(at) => reports[at] = fresh,
            Err(at) => reports.insert(at, fresh),
        }
        let timer = Timer::ReportExpires { subject: self.peers[subject].id, reporter };
        self.arm(timer, Delay::ReportValidity, cx.out);
        self.mark_failing_if_needed(subject, cx);
    }

    /// Removes a failure report, because it is too old or the reporter no longer suspects the node.
    /// Returns whether there was such a report.
    ///
    /// - **Source**: `clusterNodeDelFailureReport` (7.0:1075)
    /// - **Worlds**: `fd-3-early`, `fd-3-pause`
    /// - **Seeded faults**: `ReportsNeverExpire` (S5)
    pub(crate) fn remove_report(&mut self, subject: &NodeId, reporter: &NodeId) -> bool {
        let Some(i) = self.index(subject) else { return false };
        let Some(at) = self.peers[i].reports.iter().position(|r| r.reporter == *reporter) else {
            return false;
        };
        self.reports_at(i).remove(at);
        true
    }

    /// Keeps a report that has expired, so that it still counts. This is a seeded fault.
    pub(crate) fn age_report(&mut self, subject: &NodeId, reporter: &NodeId) {
        if let Some(p) = self.peer_mut(subject) {
            p.reports.iter_mut().filter(|r| r.reporter == *reporter).for_each(|r| r.before_fail = true);
        }
    }

    /// Marks a PFAIL node as FAIL once a majority of masters has reported it, and tells all nodes.
    ///
    /// - **Source**: `markNodeAsFailingIfNeeded` (7.0:1505)
    /// - **Switches**: `slotless_masters_report`, `majority_is_counted`, `former_owners_count`,
    ///   `former_voters_reports_count`
    /// - **Worlds**: `fd-3-crash`, `fd-slotless`, `fd-4-restart`, `hardened-slotless`,
    ///   `hardened-restart`, `fd-forgotten-voter`, `hardened-forgotten-reporter`,
    ///   `failover-replaced-reporter`, `valkey-former-voter`
    /// - **Seeded faults**: `QuorumOneLess` (S5), `NeverCountsReports` (L10)
    pub(crate) fn mark_failing_if_needed(&mut self, subject: usize, cx: &mut StepContext<'_>) {
        let peer = &self.peers[subject];
        if !peer.is_pfail() || peer.is_fail() {
            return;
        }
        let counts = |i: usize| cx.config.rules.slotless_masters_report || self.peers[i].is_voting();
        let still_counts = |i: usize| cx.config.rules.former_voters_reports_count || counts(i);
        let reporters =
            peer.reports.iter().filter(|r| self.index(&r.reporter).is_some_and(still_counts)).count() as u32;
        let me = self.my_index();
        let mine = u32::from(self.peers[me].is_master() && counts(me));
        let majority = self.majority(cx) as u32;
        let needed = if mutation!(cx.config, QuorumOneLess) { majority - 1 } else { majority };
        if reporters + mine < needed || mutation!(cx.config, NeverCountsReports) {
            return;
        }
        self.set_fail(subject, cx);
        let id = self.peers[subject].id;
        self.broadcast(Body::Fail(id), cx);
    }

    /// The number of masters with slots. Redis takes it from the last count, which can be outdated.
    pub(crate) fn voters(&self, cx: &StepContext<'_>) -> u32 {
        match cx.config.rules.majority_is_counted {
            true => self.peers.iter().filter(|p| p.is_voting()).count() as u32,
            false => self.size,
        }
    }

    /// Marks a node as FAIL, because another node says that a majority has agreed. The message
    /// contains no proof of that.
    ///
    /// - **Source**: `clusterProcessPacket` (7.0:2522)
    /// - **Worlds**: `fd-3-crash`, `liar-says-fail`
    pub(crate) fn fail_message(
        &mut self,
        sender: Option<NodeId>,
        subject: &NodeId,
        cx: &mut StepContext<'_>,
    ) {
        if let Some(sender) = sender.filter(|_| *subject == self.me) {
            return cx.out.push(Effect::Log(Note::CalledFailed(sender)));
        }
        let Some(i) = self.index(subject) else { return };
        if !self.peers[i].flags.any(Flags::MYSELF.with(Flags::FAIL)) {
            self.set_fail(i, cx);
        }
    }

    fn set_fail(&mut self, i: usize, cx: &mut StepContext<'_>) {
        let peer = self.peer_at(i);
        peer.flags = peer.flags.without(Flags::PFAIL).with(Flags::FAIL);
        peer.reports.iter_mut().for_each(|r| r.before_fail = true);
        let node = peer.id;
        cx.out.push(Effect::Stamp { node, stamp: Stamp::Failed });
        self.note_failed_master(&node, &cx.config.rules);
        self.save_update();
    }

    /// Clears PFAIL or FAIL of a peer, because it has sent a PONG on my own connection to it. A
    /// master with slots stays FAIL for 2 x node timeout (`expired`), so that its replica can be
    /// elected.
    ///
    /// - **Source**: `clearNodeFailureIfNeeded` (7.0:1537)
    /// - **Worlds**: `fd-3-early`, `fd-5-cut-in`
    /// - **Seeded faults**: `FailForever` (L6), `PfailForever` (L6)
    pub(crate) fn pong_clears_failure(&mut self, i: usize, expired: bool, cx: &mut StepContext<'_>) {
        let peer = &self.peers[i];
        if peer.is_pfail() {
            if !mutation!(cx.config, PfailForever) {
                let peer = self.peer_at(i);
                peer.flags = peer.flags.without(Flags::PFAIL);
                self.save_update();
            }
            return;
        }
        let at_once = peer.is_replica() || peer.slot_count == 0;
        if !peer.is_fail() || !(at_once || expired) || mutation!(cx.config, FailForever) {
            return;
        }
        let subject = peer.id;
        let peer = self.peer_at(i);
        peer.flags = peer.flags.without(Flags::FAIL);
        if !at_once {
            // Reports that are as old as FAIL have expired too: both last for 2 x node timeout.
            for r in peer.reports.iter().filter(|r| r.before_fail) {
                cx.out.push(Effect::Cancel(Timer::ReportExpires { subject, reporter: r.reporter }));
            }
            peer.reports.retain(|r| !r.before_fail);
        }
        peer.reports.iter_mut().for_each(|r| r.before_fail = false);
        self.save_update();
    }

    /// Queues one message for every node, except myself and nodes in handshake (7.0
    /// `clusterBroadcastMessage`).
    pub(crate) fn broadcast(&mut self, body: Body, cx: &mut StepContext<'_>) {
        let header = self.header(cx.config);
        for p in self.peers.iter().filter(|p| p.id != self.me && !p.in_handshake()) {
            let message = Box::new(Message { header: header.clone(), body: body.clone() });
            cx.out.push(Effect::Send { to: To::Outbound(p.id), message });
        }
    }
}
