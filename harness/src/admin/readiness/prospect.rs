//! Audits the state that a change of members is about to make. A state that costs keys or shuts
//! clients out is an obstacle, and each other new risk is a warning.

use slotproof_model::NodeId;
use slotproof_model::recipe::membership::{Manner, Step};

use super::answer::refuse_because;
use super::context::Check;
use super::nodes::{Node, Nodes};
use crate::admin::Result;
use crate::admin::client::Peer;
use crate::admin::findings::{Findings, Kind, Weight};
use crate::admin::manager::{Console, Survey};
use crate::admin::observe::login_obstacle;

/// Checks the state after these steps. A node that joins must be a member of the survey.
///
/// # Errors
/// When a node stops answering.
pub(crate) fn after_steps(survey: &mut Survey, steps: &[Step]) -> Result<Findings> {
    let steps = Vec::from_iter(steps.iter().filter(|step| step.may_destroy()));
    let shards = survey.shards_of(&Vec::from_iter(steps.iter().flat_map(|step| step.nodes())));
    let nodes = Nodes::read(survey, &shards.into_keys().collect());
    let mut check = Check::new(survey, &nodes);
    for step in steps {
        let [Some(node), Some(other)] = step.nodes().map(|id| nodes.get(&id)) else { continue };
        match (step, node.master.and_then(|id| nodes.get(&id))) {
            (Step::Replicate(..), _) => check.gains_replica(other, node)?,
            (Step::Reset(_), Some(master)) => check.loses_replica(master, node)?,
            (Step::Failover(_, Manner::Agreed), Some(master)) => check.swaps_roles(master, node)?,
            // A forced failover is for an emergency, in which any master is better than none.
            (Step::Failover(..), Some(master)) => check.only_warn(|it| it.swaps_roles(master, node))?,
            _ => {}
        }
    }
    // These commands need no permission for the checks, so a missing answer stops none of them.
    for reason in check.answer.all.iter_mut().filter(|it| it.lacks_answer()) {
        reason.text = format!("It is not known {}", reason.text);
        reason.weight = Weight::Assumed;
    }
    Ok(check.answer)
}

impl Findings {
    /// Fails if there is an obstacle. Otherwise it returns the warnings.
    pub(crate) fn into_warnings(self) -> Result<Vec<String>> {
        let (obstacles, others): (Vec<_>, Vec<_>) =
            self.all.into_iter().filter(|it| it.weight != Weight::LeftOut).partition(|it| it.stops_change());
        let [obstacles, mut others] =
            [obstacles, others].map(|all| Vec::from_iter(all.into_iter().map(|it| it.text)));
        refuse_because("this change is refused, because of the state that it would make:", &obstacles)?;
        others.sort();
        others.dedup();
        Ok(others)
    }

    /// Like [`Self::into_warnings`], and prints them. Returns a sentence for each check that could not be made.
    pub(crate) fn enforce(self, console: &mut dyn Console) -> Result<Vec<String>> {
        let unanswered = self.all.iter().filter(|it| it.lacks_answer());
        let unchecked = unanswered.map(|it| format!("{}.", it.text)).collect();
        self.into_warnings()?.iter().for_each(|text| console.warn(format_args!("{text}.")));
        Ok(unchecked)
    }
}

impl Check<'_> {
    fn gains_replica(&mut self, master: &Node, replica: &Node) -> Result<()> {
        if let Some(why) = self.login_obstacle(replica, master)? {
            // A node that only needs another master must not keep its old one from leaving.
            let weight = if replica.is_master() { Weight::Obstacle } else { Weight::Warning };
            self.answer.weigh(
                weight,
                Kind::Route,
                replica.id,
                format!("{why}, so the replica would get no data"),
            );
        }
        if let Some(why) = self.producer_problem(master, replica)? {
            let text = format!("{} cannot keep the data of {}: {why}", replica.address, master.address);
            self.answer.refuse(Kind::Data, replica.id, text);
        }
        self.only_warn(|it| it.serves_clients(master, replica, Weight::Warning))
    }

    fn loses_replica(&mut self, master: &Node, leaver: &Node) -> Result<()> {
        if self.survey.member(&master.id).is_none_or(|it| it.slots.is_empty()) {
            return Ok(());
        }
        let others = Vec::from_iter(self.nodes.replicas_of(master.id).filter(|it| it.id != leaver.id));
        let host = |id: &NodeId| self.survey.member(id).map(|it| it.host());
        let is_beside_master = |node: &Node| host(&node.id) == host(&master.id);
        let risk = match others[..] {
            [] => Some("no replica, so its failure loses or hides its keys"),
            _ if !others.iter().any(|it| it.reading.is_linked_to(&master.reading)) => {
                Some("only replicas that have not synchronised, so its failure can lose its keys")
            }
            _ if !is_beside_master(leaver) && others.iter().all(|it| is_beside_master(it)) => {
                Some("replicas only on its own host")
            }
            _ => None,
        };
        if let Some(risk) = risk {
            self.answer.warn(
                Kind::Data,
                master.id,
                format!("After this change {} has {risk}", master.address),
            );
        }
        match master.reading.number("min_slaves_good_slaves") {
            _ if master.reading.disregards(&leaver.address) => Ok(()),
            Some(good @ 1..) if leaver.reading.is_linked_to(&master.reading) => {
                self.has_enough_replicas(master, Some(good as usize - 1))
            }
            _ => Ok(()),
        }
    }

    fn swaps_roles(&mut self, master: &Node, replica: &Node) -> Result<()> {
        self.saves(replica)?;
        self.applies_writes(replica);
        // A monitor keeps asking the former master.
        self.owner_stays = true;
        self.serves_clients(master, replica, Weight::Obstacle)?;
        self.owner_stays = false;
        // The replica of a cache that is always full is full too, which is no new risk.
        let [own, its] = [replica, master].map(|node| node.reading.memory().map(|it| it.limit));
        if own < its {
            self.has_room(replica, Some(0), true);
        }
        let mut followers = 0;
        for node in self.nodes.shard(master.id).filter(|it| it.id != replica.id) {
            match self.login_obstacle(node, replica)? {
                Some(why) => self.answer.warn(Kind::Route, node.id, format!("{why}, so it will get no data")),
                None => followers += 1,
            }
        }
        if master.reading.has_aof() == Some(true) && replica.reading.has_aof() == Some(false) {
            let text = format!("{} has appendonly yes, and {} has not", master.address, replica.address);
            self.answer.warn(Kind::Data, replica.id, text);
        }
        self.has_enough_replicas(replica, Some(followers))
    }

    fn login_obstacle(&mut self, replica: &Node, master: &Node) -> Result<Option<String>> {
        let mut master = Peer::at(&master.address, &self.survey.access)?;
        login_obstacle(self.survey.peer(&replica.id)?, &mut master)
    }

    /// Turns the obstacles that a check finds into warnings.
    fn only_warn(&mut self, check: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        let known = self.answer.all.len();
        check(self)?;
        let new = self.answer.all[known..].iter_mut();
        new.filter(|it| it.weight == Weight::Obstacle).for_each(|it| it.weight = Weight::Warning);
        Ok(())
    }
}
