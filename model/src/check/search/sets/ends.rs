//! Finds the bottom components of the fair graph, and judges the properties at rest there.
//!
//! Nearly all are single states without a fair step. A state from which no fair steps lead to one of these, or
//! to a step that is cut off, leads to a larger component. Real steps find that one.

use std::collections::HashMap;

use super::Unfinished;
use super::diagram::EMPTY;
use super::relation::Need;
use super::search::{Purpose, Search};
use crate::check::explore::{Bottoms, Explorable, StepKind, Test};
use crate::check::world::{World, WorldState};

/// The greatest number of states that are taken one by one: the ends of a frame, or those on the way to a
/// larger component.
const MAX_SINGLE: usize = 500_000;

impl Search<'_> {
    pub(super) fn judge_ends(&mut self) -> Result<Bottoms<World>, Unfinished> {
        let mut bottoms = Bottoms::none();
        let frames =
            Vec::from_iter((0..self.frames.len() as u32).filter(|&it| self.frame(it).reached != EMPTY));
        let mut sources = vec![Vec::new(); self.frames.len()];
        for &frame in &frames {
            self.judge_single_ends(frame, &mut bottoms)?;
            let others =
                self.frame(frame).ways().into_iter().filter(|&(to, is_fair, _)| is_fair && to != frame);
            others.for_each(|(to, ..)| sources[to as usize].push(frame));
        }
        self.waiting.extend(&frames);
        loop {
            self.find_ancestors(&sources)?;
            let is_open = |&&frame: &&u32| self.frame(frame).ending != self.frame(frame).reached;
            let Some(&frame) = frames.iter().rev().find(is_open) else { return Ok(bottoms) };
            let open = self.engine.all.minus(self.frame(frame).reached, self.frame(frame).ending);
            let members = self.bottom_after(self.example(frame, open, true))?;
            bottoms.larger_left_out += 1;
            self.judge_bottom(&members);
            let (frame, locals) = self.split(&members[0]);
            let member = self.engine.all.of_vector(&locals);
            let ending = self.engine.all.union(self.frame(frame).ending, member);
            let is_known = ending == self.frame(frame).ending;
            if members.len() == 1 || is_known || !self.engine.all.contains(self.frame(frame).reached, &locals)
            {
                return Err(Unfinished::Differs);
            }
            self.frame_mut(frame).ending = ending;
            self.waiting.extend(sources[frame as usize].iter().chain([&frame]));
        }
    }

    fn judge_single_ends(&mut self, frame: u32, bottoms: &mut Bottoms<World>) -> Result<(), Unfinished> {
        let (reached, room) = (self.frame(frame).reached, self.engine.room);
        let (mut still, mut cut) = (reached, EMPTY);
        for (purpose, relation) in self.frame(frame).relations.clone() {
            let need = match purpose {
                Purpose::Leads { to, is_fair: true } => {
                    let need = if to == frame { Need::Change } else { Need::Nothing };
                    let moving = self.engine.enabled(still, relation, need, room);
                    still = self.engine.all.minus(still, moving);
                    Need::Overflow
                }
                Purpose::IsCut { is_fair: true, .. } => Need::Nothing,
                _ => continue,
            };
            if !self.bounds.is_empty() {
                let more = self.engine.enabled(reached, relation, need, room);
                cut = self.engine.all.union(cut, more);
            }
        }
        self.frame_mut(frame).ending = self.engine.all.union(still, cut);
        let ends = self.engine.all.minus(still, cut);
        let (all, judged) = (self.engine.all.count(still), self.engine.all.count(ends));
        bottoms.unjudged = bottoms.unjudged.saturating_add((all - judged).try_into().unwrap_or(usize::MAX));
        if judged > MAX_SINGLE as u64 {
            return self.pause().and(Err(Unfinished::TooLarge));
        }
        for locals in self.engine.all.vectors(ends, MAX_SINGLE) {
            let state = self.state(frame, &locals);
            let is_quiescent = self.world.is_quiescent(&state, false);
            *(if is_quiescent { &mut bottoms.quiescent } else { &mut bottoms.stuck }) += 1;
            self.judge_bottom(&[state]);
        }
        self.pause()
    }

    fn judge_bottom(&mut self, members: &[WorldState]) {
        for (property, violation) in self.properties.iter().zip(&mut self.violations) {
            if let (Test::EventuallyAlways(holds), None) = (&property.test, &violation)
                && members.iter().any(|state| !holds(self.world, state))
            {
                *violation = Some(members.to_vec());
            }
        }
    }

    /// Adds each state to the `ending` ones from which fair steps lead to these.
    fn find_ancestors(&mut self, sources: &[Vec<u32>]) -> Result<(), Unfinished> {
        let mut frame = 0;
        while let Some(next) = self.next_waiting(frame, true) {
            frame = next;
            let (reached, before) = (self.frame(frame).reached, self.frame(frame).ending);
            let mut ending = before;
            for (to, is_fair, relation) in self.frame(frame).ways() {
                if is_fair && to != frame && ending != reached {
                    let more = self.engine.sources(reached, relation, self.frame(to).ending);
                    ending = self.engine.all.union(ending, more);
                }
            }
            ending = self.engine.ancestors(reached, self.frame(frame).relation(frame, true), ending);
            if std::mem::replace(&mut self.frame_mut(frame).ending, ending) != ending {
                self.waiting.extend(&sources[frame as usize]);
            }
            self.pause()?;
        }
        Ok(())
    }

    /// Returns a bottom component that fair steps reach from a state. It is the first component that a
    /// depth-first search completes.
    fn bottom_after(&self, start: WorldState) -> Result<Vec<WorldState>, Unfinished> {
        let (mut states, mut numbers) = (Vec::new(), HashMap::new());
        // Each entry has a state, the first state that it is known to reach, and its remaining targets.
        let mut path: Vec<(usize, usize, Vec<WorldState>)> = Vec::new();
        let mut next = Some(start);
        while states.len() < MAX_SINGLE {
            if let Some(state) = next.take() {
                let mut targets = Vec::new();
                self.world.for_each_step(&state, &mut |_, taken| {
                    targets.extend(taken.to.filter(|_| taken.kind == StepKind::Fair).cloned());
                });
                path.push((states.len(), states.len(), targets));
                numbers.insert(state.clone(), states.len());
                states.push(state);
            }
            let Some((own, first, targets)) = path.last_mut() else { break };
            match targets.pop().map(|target| (numbers.get(&target), target)) {
                Some((Some(&known), _)) => *first = known.min(*first),
                Some((None, target)) => next = Some(target),
                None if first == own => return Ok(states.split_off(*own)),
                None => {
                    let first = *first;
                    path.pop();
                    path.last_mut().into_iter().for_each(|before| before.1 = first.min(before.1));
                }
            }
        }
        Err(Unfinished::TooLarge)
    }
}
