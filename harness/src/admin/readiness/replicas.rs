//! Checks that replicas answer, have a link to their master, and keep up with it.

use std::time::{Duration, Instant};

use slotproof_model::{Flags, NodeId};

use super::context::Check;
use super::nodes::Node;
use crate::admin::findings::replicas::lacks_write;
use crate::admin::findings::{Kind, links};
use crate::admin::manager::shell::quote;
use crate::admin::manager::{Member, jobs};
use crate::admin::observe::{Link, Reading};

/// How long a replica may take to reach the offset that its master had at the start of the check.
const LAG_LIMIT: Duration = Duration::from_secs(3);
/// The first and the longest pause between two requests for that offset.
const FIRST_PAUSE: Duration = Duration::from_millis(1);
const LONGEST_PAUSE: Duration = Duration::from_millis(100);

impl Check<'_> {
    /// Checks that all nodes of the shards of a source and a target are there, in their roles.
    pub(super) fn shards_are_whole(&mut self, masters: [NodeId; 2]) {
        let (survey, nodes) = (&*self.survey, self.nodes);
        let viewers: Vec<&Member> = masters.iter().filter_map(|id| survey.member(id)).collect();
        let may_hand_over = masters.iter().all(|id| nodes.get(id).is_some_and(Node::is_slotproof));
        for master in masters {
            let (own, of) = (jobs::shard(survey, master), jobs::called(survey, &master));
            if nodes
                .get(&master)
                .is_none_or(|node| !node.is_master() || node.reading.is_master() == Some(false))
            {
                self.answer.refuse(Kind::NoMaster, master, format!("{of} does not answer as a master"));
                continue;
            }
            for id in jobs::supposed_shard(survey, masters, master) {
                let Some(node) = nodes.get(&id).filter(|_| own.contains(&id)) else {
                    if own.contains(&id) || survey.member(&id).is_none() {
                        let text = jobs::silent_replica(survey, id, master);
                        if !self.can_do_without(id, master, master == masters[1]) {
                            self.answer.refuse(Kind::Silent, id, text);
                            continue;
                        }
                        let name = jobs::called(survey, &id);
                        self.answer.warn(
                            Kind::Silent,
                            id,
                            format!("The replica {name} of {of} has failed, and takes no part in the move"),
                        );
                        if may_hand_over {
                            self.answer.refuse(Kind::Dead, id, text);
                        }
                    } else if may_hand_over {
                        let text = format!("{} says that it does not follow {of}", survey.called(&id));
                        self.answer.refuse(Kind::Disputed, id, text);
                    }
                    continue;
                };
                let name = if id == master { of.clone() } else { format!("{} of {of}", node.name()) };
                let mut refuse = |kind, why: &str| self.answer.refuse(kind, id, format!("{name} {why}"));
                if viewers.iter().any(|m| m.seen(&id).is_some_and(|seen| seen.flags.any(Flags::FAIL))) {
                    refuse(Kind::ReplicaWithoutLink, "is marked as failed");
                }
                if !may_hand_over {
                    continue;
                }
                if let Some(viewer) = viewers.iter().find(|viewer| jobs::leader(viewer, id) != master) {
                    refuse(Kind::Disputed, &format!("is not known in this role to {}", viewer.address()));
                }
                if let Some(status) = failed_save(node).filter(|_| master == masters[1]) {
                    refuse(Kind::Unsaved, &format!("cannot write its data files ({status}:err)"));
                }
                if node.reading.has_open_handover() == Some(true) {
                    refuse(Kind::Unfinished, "has not finished an earlier hand-over");
                }
            }
        }
    }

    /// Whether slots can move although a replica does not answer. Its master must have marked it as failed and
    /// have no link to it, so that no step waits for it. A target needs another replica for the keys.
    fn can_do_without(&self, replica: NodeId, master: NodeId, is_target: bool) -> bool {
        let seen = self.survey.member(&master).and_then(|master| master.seen(&replica));
        let links = self.nodes.get(&master).and_then(|master| master.reading.number("connected_slaves"));
        let others = self.nodes.replicas_of(master).count() as u64;
        seen.is_some_and(|seen| seen.flags.any(Flags::FAIL))
            && links == Some(others)
            && (others > 0 || !is_target)
    }

    /// Checks that a replica has met no write that it could not apply, and returns whether that is so.
    pub(super) fn applies_writes(&mut self, replica: &Node) -> bool {
        let found = self.survey.member(&replica.id).and_then(|it| lacks_write(self.survey, it));
        let Some(mut finding) = found else { return true };
        finding.text += &format!(
            ". Remove it with slotproof cluster del-node {} {}, and add a replica that runs the program of its master",
            quote(&self.survey.entry),
            replica.id
        );
        self.answer.add_new(finding);
        false
    }

    /// Checks that a replica has the writes of its master.
    pub(super) fn follows(&mut self, replica: &Node, master: &Node) {
        let (id, name) = (replica.id, format!("the replica {} of {}", replica.address, master.address));
        let applies = self.applies_writes(replica);
        match replica.reading.link() {
            Some(Link::Up) if applies => self.keeps_up(replica, master, &name),
            Some(Link::Up) => {}
            Some(link) => {
                let refusal =
                    (link == Link::Down).then(|| self.survey.refused_login(id, master.id)).flatten();
                if let Some(finding) = links::broken(self.survey, [id, master.id], &replica.reading, refusal)
                {
                    self.answer.add_new(finding);
                }
            }
            None if replica.reading.is_master() == Some(true) => {
                self.answer.refuse(Kind::NoMaster, id, format!("{name} has just become a master"));
            }
            None => {
                let question =
                    format!("whether {name} is in sync, because it does not show master_link_status");
                self.answer.doubt(Kind::ReplicaWithoutLink, id, question);
            }
        }
    }

    /// The field `lag` of a master does not show a replica that stands still and goes on sending its old
    /// offset. So the replica itself is asked.
    fn keeps_up(&mut self, replica: &Node, master: &Node, name: &str) {
        let (Some(wanted), Some(_)) = (master.reading.offset(), replica.reading.number("slave_repl_offset"))
        else {
            let question = format!("whether {name} keeps up, because INFO shows no offsets");
            return self.answer.doubt(Kind::ReplicaLags, replica.id, question);
        };
        let (mut reached, mut pause) = (replica.reading.applied_of(&master.reading), FIRST_PAUSE);
        let until = *self.lag_deadline.get_or_insert_with(|| Instant::now() + LAG_LIMIT);
        let mut is_late = false;
        while reached.is_some_and(|offset| offset < wanted) && !is_late {
            std::thread::park_timeout(pause);
            // The last request begins after the deadline, so a slow tool does not blame the replica.
            (is_late, pause) = (Instant::now() >= until, LONGEST_PAUSE.min(pause * 2));
            let now =
                self.survey.peer(&replica.id).and_then(|peer| Reading::take_sections(peer, &["replication"]));
            reached = now.ok().and_then(|now| now.applied_of(&master.reading));
        }
        match reached.map(|offset| wanted.saturating_sub(offset)) {
            Some(0) => {}
            Some(missing) => {
                let text =
                    format!("{name} lags: after {LAG_LIMIT:?} it still lacks {missing} bytes of the stream");
                self.answer.refuse(Kind::ReplicaLags, replica.id, text);
            }
            None => {
                let text = format!("{name} is not in sync with its master: it does not read that stream");
                self.answer.refuse(Kind::ReplicaWithoutLink, replica.id, text);
            }
        }
    }
}

/// Returns the field of INFO that shows a failed write to the files which a hand-over needs.
fn failed_save(node: &Node) -> Option<&'static str> {
    let status = match node.reading.field("handover_files")? {
        "aof" => "aof_last_write_status",
        "snapshot" => "rdb_last_bgsave_status",
        _ => return None,
    };
    node.reading.says(status, "err").then_some(status)
}
