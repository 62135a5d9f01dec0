//! Compares each step of the first shard with `views.spec`.
//!
//! A state of the specification runs beside the real one. Whatever a core or a server does is looked up as an
//! action, whose conditions must hold. What the specification takes as given of a view is filled in when that
//! view is first proposed.

use super::cores::{Given, Shared};
use super::shell::Run;
use super::state::Entry;
use super::worlds::ViewWorld;
use crate::check::spec::{Bits, Part, Stepper};
use crate::migration::JobInput;
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::views::{self, View, Vote};
use crate::vocabulary::ballot::ROUND;

/// The specification with enough elements for a world.
pub(super) struct Refinement {
    stepper: Stepper,
    /// The number of ballots of a run. No more views have one number, and no ballot has a later round.
    ballots: usize,
    nodes: usize,
}

/// The state of the specification.
#[derive(Clone, Debug, PartialEq, Hash)]
pub(super) struct Proof {
    bits: Bits,
    /// The proposed views, each with its element. The first is `origin`.
    views: Vec<(usize, Shared<View>)>,
}

impl Refinement {
    pub(super) fn new(world: &ViewWorld) -> Self {
        let (limits, nodes) = (world.limits, world.nodes.len());
        let ballots = usize::from(limits.ballots);
        // A restart or a ballot can cost a replica its data too.
        let losses =
            usize::from(2 * (limits.crashes + limits.power_failures + limits.cuts) + limits.dumps) + ballots;
        let sizes = [
            nodes,
            nodes * (1 + losses),
            1 + ballots * ballots,
            (nodes + 1) * ballots.max(1),
            1 << nodes,
            limits.requests.max(1).into(),
        ];
        Self { stepper: Stepper::new(&Part::of_views()[0], &sizes), ballots, nodes }
    }

    pub(super) fn taken_actions(&self) -> Vec<String> {
        self.stepper.taken_actions()
    }

    fn ballot(&self, ballot: u64) -> usize {
        (ballot / ROUND).saturating_sub(1) as usize * (self.nodes + 1) + (ballot % ROUND) as usize
    }
}

/// One node's part in the specification.
struct Actor<'a> {
    of: &'a Refinement,
    ids: &'a [NodeId],
    proof: &'a mut Proof,
    n: usize,
    copy: usize,
}

impl Actor<'_> {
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
        if let Some((at, _)) = views.iter().find(|(_, known)| **known == *view) {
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
        self.proof.views.push((at, Shared::new(view.clone())));
        let (ids, all) = (self.ids, (1 << self.of.nodes) - 1);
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

fn requests_in(stream: &[Entry]) -> impl Iterator<Item = usize> {
    stream.iter().flat_map(|entry| {
        let bits = match entry {
            Entry::Write(request) => 1 << request,
            Entry::Mark(reads) => *reads,
            _ => 0,
        };
        (0..16).filter(move |request| bits >> request & 1 == 1)
    })
}

impl Run<'_> {
    /// Gives the specification its first state, which stands for the present one.
    pub(super) fn begin_proof(&mut self) {
        let Some(of) = &self.setting.refinement else { return };
        let mut proof = Proof { bits: of.stepper.nothing(), views: Vec::new() };
        for n in 0..of.nodes {
            of.stepper.give(&mut proof.bits, "begins_with", &[n, self.s.name_of_data(n) as usize - 1]);
            (0..1 << of.nodes)
                .filter(|set| set >> n & 1 == 1)
                .for_each(|set| of.stepper.give(&mut proof.bits, "among", &[n, set]));
        }
        proof.bits = of.stepper.initially(&proof.bits);
        self.s.proof = Some(proof);
        let origin = self.s.nodes[0].core.shard_view().cloned();
        self.refine(0, |actor| origin.map_or(Ok(()), |view| actor.view(&view).map(drop)));
    }

    fn refine(&mut self, n: usize, act: impl FnOnce(&mut Actor<'_>) -> Result<(), String>) {
        let copy = self.s.name_of_data(n) as usize - 1;
        let (Some(of), Some(proof)) = (&self.setting.refinement, &mut self.s.proof) else { return };
        if let Err(why) = act(&mut Actor { of, ids: &self.setting.ids, proof, n, copy }) {
            self.s.proof = None;
            self.s.fail(format!(
                "the specification does not allow this at {}: {why}",
                self.setting.world.name_of(n)
            ));
        }
    }

    /// Like [`Self::refine`], for the data of the first shard. The action gets the element of the node's view.
    fn refine_copy(&mut self, n: usize, act: impl FnOnce(&mut Actor<'_>, usize) -> Result<(), String>) {
        let core = self.s.nodes[n].core.clone();
        if let Some(view) = core.shard_view().filter(|_| self.setting.world.are_mates(0, n)) {
            self.refine(n, |actor| actor.view(view).and_then(|v| act(actor, v)));
        }
    }

    pub(super) fn refine_core(&mut self, n: usize, before: &NodeState, given: &Given) {
        let Some(shard) = self.s.proof.as_ref().and_then(|it| it.views.first()).map(|it| it.1.stamp().shard)
        else {
            return;
        };
        let after = self.s.nodes[n].core.clone();
        self.refine(n, |actor| {
            let (old, new) = before.vote_about(shard).zip(after.vote_about(shard)).ok_or("it has no view")?;
            let place = old.view.voters().iter().position(|id| *id == before.me()).unwrap_or(0) as u64;
            let stands =
                matches!(given, Given::Input(crate::Input::Job(JobInput::View(views::Input::Stand(..)))));
            actor.change_vote(old, new, stands.then_some((old.promised / ROUND + 1) * ROUND + place))
        });
    }

    /// Explains what a node has received, filed and confirmed.
    pub(super) fn refine_data(&mut self, n: usize) {
        if self.s.proof.is_none() {
            return;
        }
        let node = self.s.nodes[n].clone();
        self.refine_copy(n, |actor, v| {
            let name = node.core.own_copy().copy as usize;
            if name != 0 && name != actor.copy + 1 {
                return Err("other data has the name of its copy".into());
            }
            for (stream, relation, action) in
                [(&node.stream[..], "has", "receive"), (node.stream_of(node.kept()), "filed", "write_file")]
            {
                for w in requests_in(stream) {
                    if !actor.is(relation, &[n, w]) {
                        actor.take(action, &[w])?;
                    }
                }
            }
            let confirmed = node.confirmer.confirmation().map(|it| it.offset as usize);
            for w in requests_in(&node.stream[..confirmed.unwrap_or(0)]) {
                if !actor.is("confirmed", &[actor.copy, v, w]) {
                    actor.take("confirm", &[actor.copy, v, w])?;
                }
            }
            // A master confirms without a message, so it is taken to do so whenever it may.
            for w in requests_in(&node.stream).filter(|_| node.core.is_master()) {
                if !actor.is("confirmed", &[actor.copy, v, w]) {
                    _ = actor.take("confirm", &[actor.copy, v, w]);
                }
            }
            Ok(())
        });
    }

    pub(super) fn refine_request(&mut self, n: usize, request: u8) {
        self.refine_copy(n, |actor, v| actor.take("execute", &[actor.copy, v, request.into()]));
    }

    pub(super) fn refine_reply(&mut self, n: usize, request: u8) {
        self.refine_copy(n, |actor, v| actor.take("reply", &[actor.copy, v, request.into()]));
    }

    pub(super) fn refine_restart(&mut self, n: usize) {
        self.refine(n, |actor| actor.take("restart", &[]));
    }

    pub(super) fn refine_loss(&mut self, n: usize) {
        self.refine(n, |actor| actor.take("lose_data", &[actor.copy]));
    }
}
