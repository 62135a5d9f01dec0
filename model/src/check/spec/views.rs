//! Compares the steps of one linearizable shard with `views.spec`.
//!
//! A state of the specification runs beside the real one. Whatever a core or a server does is looked up as an
//! action, whose conditions must hold. What the specification takes as given of a view is filled in when that
//! view is first proposed.

use serde::{Deserialize, Serialize};

use super::{Bits, Part, Stepper};
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::views::{View, Vote};
use crate::vocabulary::ballot::ROUND;

/// The specification with enough elements for a world.
pub(in crate::check) struct ViewSpec {
    stepper: Stepper,
    ids: Vec<NodeId>,
    /// The number of ballots of a run. No more views have one number, and no ballot has a later round.
    ballots: usize,
}

/// A state of the specification.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Proof {
    bits: Bits,
    /// The proposed views, each with its element. The first is `origin`.
    views: Vec<(usize, View)>,
}

/// One node's part in the specification. Requests are numbered from 0, and sets of them are bits.
pub(in crate::check) struct Actor<'a> {
    of: &'a ViewSpec,
    proof: &'a mut Proof,
    n: usize,
    copy: usize,
}

/// The requests that have made the data of a node.
pub(in crate::check) struct Holdings {
    pub(in crate::check) in_memory: u16,
    /// Those that its copy keeps for as long as it has its name.
    pub(in crate::check) filed: u16,
    /// Those that it has confirmed as a replica.
    pub(in crate::check) confirmed: u16,
}

impl ViewSpec {
    /// Each node may lose its data `losses` times. The copies of the node `n` are named `1 + n`,
    /// `1 + n + nodes`, and so on.
    pub(in crate::check) fn new(ids: Vec<NodeId>, ballots: usize, losses: usize, requests: usize) -> Self {
        let nodes = ids.len();
        let (copies, views) = (nodes * (1 + losses), 1 + ballots * ballots);
        let sizes = [nodes, copies, views, (nodes + 1) * ballots.max(1), 1 << nodes, requests.max(1)];
        Self { stepper: Stepper::new(&Part::of_views()[0], &sizes), ids, ballots }
    }

    /// Returns the state in which all nodes know this view, and have their first copies.
    pub(in crate::check) fn begin(&self, origin: &View) -> Result<Proof, String> {
        let (nodes, mut bits) = (self.ids.len(), self.stepper.nothing());
        for n in 0..nodes {
            self.stepper.give(&mut bits, "begins_with", &[n, n]);
            for set in (0..1 << nodes).filter(|set| set >> n & 1 == 1) {
                self.stepper.give(&mut bits, "among", &[n, set]);
            }
        }
        let mut proof = Proof { bits: self.stepper.initially(&bits), views: Vec::new() };
        self.actor(&mut proof, 0, 1).view(origin)?;
        Ok(proof)
    }

    /// Returns the node at a position, whose present data has or gets this name.
    pub(in crate::check) fn actor<'a>(&'a self, proof: &'a mut Proof, n: usize, name: u64) -> Actor<'a> {
        Actor { of: self, proof, n, copy: name as usize - 1 }
    }

    pub(in crate::check) fn taken_actions(&self) -> Vec<String> {
        self.stepper.taken_actions()
    }

    fn ballot(&self, ballot: u64) -> usize {
        (ballot / ROUND).saturating_sub(1) as usize * (self.ids.len() + 1) + (ballot % ROUND) as usize
    }
}

fn each(requests: u16) -> impl Iterator<Item = usize> {
    (0..16).filter(move |request| requests >> request & 1 == 1)
}

impl Actor<'_> {
    /// Explains how a step of the core has changed the node's part in the ballots.
    pub(in crate::check) fn votes(
        &mut self,
        [before, after]: [&NodeState; 2],
        stands: bool,
    ) -> Result<(), String> {
        let shard = self.proof.views[0].1.stamp().shard;
        let (old, new) = before.vote_about(shard).zip(after.vote_about(shard)).ok_or("it has no view")?;
        let place = old.view.voters().iter().position(|id| *id == before.me()).unwrap_or(0) as u64;
        self.change_vote(old, new, stands.then_some((old.promised / ROUND + 1) * ROUND + place))
    }

    /// Whether the node runs the shard that is compared.
    pub(in crate::check) fn is_in_shard(&self, core: &NodeState) -> bool {
        core.shard_view().is_some_and(|view| view.stamp().shard == self.proof.views[0].1.stamp().shard)
    }

    /// Takes `execute` or `reply`.
    pub(in crate::check) fn handles(
        &mut self,
        action: &str,
        core: &NodeState,
        request: usize,
    ) -> Result<(), String> {
        let v = self.own_view(core)?;
        self.take(action, &[self.copy, v, request])
    }

    pub(in crate::check) fn restarts(&mut self) -> Result<(), String> {
        self.take("restart", &[])
    }

    /// Whether the node should have a request that is not among these.
    pub(in crate::check) fn has_more_than(&self, requests: u16, count: usize) -> bool {
        each(!requests).take_while(|w| *w < count).any(|w| self.is("has", &[self.n, w]))
    }

    /// Explains that its earlier data is gone.
    pub(in crate::check) fn begins_copy(&mut self) -> Result<(), String> {
        self.take("lose_data", &[self.copy])
    }

    /// Explains what the node has received, filed and confirmed.
    pub(in crate::check) fn holds(&mut self, core: &NodeState, data: &Holdings) -> Result<(), String> {
        if core.has_named_copy() && core.name_of_copy() != self.copy as u64 + 1 {
            return Err("other data has the name of its copy".into());
        }
        for (requests, relation, action) in
            [(data.in_memory, "has", "receive"), (data.filed, "filed", "write_file")]
        {
            for w in each(requests) {
                if !self.is(relation, &[self.n, w]) {
                    self.take(action, &[w])?;
                }
            }
        }
        let v = self.own_view(core)?;
        for w in each(if core.is_master() { data.in_memory } else { data.confirmed }) {
            if !self.is("confirmed", &[self.copy, v, w]) {
                // A master confirms without a message, so it is taken to do so whenever it may.
                self.take("confirm", &[self.copy, v, w]).or_else(|why| core.is_master().ok_or(why))?;
            }
        }
        Ok(())
    }

    fn own_view(&mut self, core: &NodeState) -> Result<usize, String> {
        self.view(core.shard_view().ok_or("it has no view")?)
    }

    /// Takes an action of this node. Any value may stand for the parameters that are left out at the end.
    fn take(&mut self, action: &str, arguments: &[usize]) -> Result<(), String> {
        self.proof.bits = self.of.stepper.take(&self.proof.bits, action, &[&[self.n], arguments].concat())?;
        Ok(())
    }

    fn is(&self, relation: &str, arguments: &[usize]) -> bool {
        self.of.stepper.is(&self.proof.bits, relation, arguments)
    }

    /// Returns the element of a view.
    fn view(&mut self, view: &View) -> Result<usize, String> {
        let views = &self.proof.views;
        if let Some((at, _)) = views.iter().find(|(_, known)| known == view) {
            return Ok(*at);
        }
        let number = view.stamp().number;
        let at = match views.first().map(|(_, origin)| number.checked_sub(origin.stamp().number + 1)) {
            None => 0,
            Some(Some(later)) if (later as usize) < self.of.ballots => {
                1 + later as usize * self.of.ballots
                    + views.iter().filter(|it| it.1.stamp().number == number).count()
            }
            Some(_) => return Err("a view has a number that no ballot explains".into()),
        };
        self.proof.views.push((at, view.clone()));
        let (ids, all) = (&self.of.ids, (1 << self.of.ids.len()) - 1);
        let mut give =
            |relation, arguments: &[usize]| self.of.stepper.give(&mut self.proof.bits, relation, arguments);
        view.members().for_each(|member| give("member", &[member.copy as usize - 1, at]));
        give("master", &[view.master.copy as usize - 1, at]);
        let is_quorum = |set: usize| {
            view.is_quorum(|id| ids.iter().position(|it| it == id).is_some_and(|n| set >> n & 1 == 1))
        };
        for set in (0..=all).filter(|set| is_quorum(*set)) {
            if is_quorum(all & !set) {
                return Err("two quorums of a view have no voter in common".into());
            }
            give("majority", &[set, at]);
        }
        for (place, voter) in view.voters().iter().enumerate() {
            for (round, n) in
                (1..=self.of.ballots as u64).flat_map(|it| Some((it, ids.iter().position(|id| id == voter)?)))
            {
                give("leads", &[n, at, self.of.ballot(round * ROUND + place as u64)]);
            }
        }
        Ok(at)
    }

    /// Explains how a node's part in the ballots has changed. `begun` is the ballot that it has begun in this step.
    fn change_vote(&mut self, old: Vote<'_>, new: Vote<'_>, begun: Option<u64>) -> Result<(), String> {
        let (v, u) = (self.view(old.view)?, self.view(new.view)?);
        if u == v {
            return self.vote_in(v, (old.promised, old.accepted), (new.promised, new.accepted));
        }
        if !self.is("chosen", &[u]) {
            let ballot = begun.unwrap_or(old.promised);
            let last = (ballot, new.view.clone());
            self.vote_in(v, (old.promised, old.accepted), (ballot, Some(&last)))?;
            self.take("count", &[v, self.of.ballot(ballot), u])?;
        }
        self.take("learn", &[v, u])?;
        self.vote_in(u, (0, None), (new.promised, new.accepted))
    }

    fn vote_in(
        &mut self,
        v: usize,
        old: (u64, Option<&(u64, View)>),
        new: (u64, Option<&(u64, View)>),
    ) -> Result<(), String> {
        if new.0 < old.0 || old.1.is_some() && new.1.is_none() {
            return Err("a voter forgets a promise or a vote".into());
        }
        if new.0 > old.0 {
            self.take("promise", &[v, self.of.ballot(new.0)])?;
        }
        let Some((ballot, next)) = new.1.filter(|_| new.1 != old.1) else { return Ok(()) };
        let (b, u) = (self.of.ballot(*ballot), self.view(next)?);
        if self.is("proposal", &[v, b, u]) {
            return self.take("vote", &[v, b, u]);
        }
        match (0..b).rfind(|a| self.is("proposal", &[v, *a, u])).map(|a| self.take("repeat", &[v, b, a, u])) {
            Some(Ok(())) => Ok(()),
            _ => self
                .take("propose", &[self.copy, v, b, u])
                .or_else(|why| (0..b).find_map(|a| self.take("repeat", &[v, b, a, u]).ok()).ok_or(why)),
        }
    }
}
