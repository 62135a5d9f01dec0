//! Finds a run to a state, backwards through the reached sets.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashSet};

use super::diagram::EMPTY;
use super::search::Search;
use super::{Map, Unfinished};
use crate::check::explore::{Diversion, Pair, Parts};
use crate::check::world::{World, WorldState};

/// The greatest number of states that one relation offers as the sources of a state.
const MAX_SOURCES: usize = 32;
/// The greatest number of states that the way back may visit.
const MAX_VISITED: usize = 200_000;

/// A frame with its locals.
type Split = (u32, Vec<u32>);

impl Search<'_> {
    /// Returns the states of some run from the start to this state.
    pub(super) fn run_to(&mut self, end: &WorldState) -> Result<Vec<WorldState>, Unfinished> {
        let mut ways = vec![Vec::new(); self.frames.len()];
        for from in 0..self.frames.len() as u32 {
            self.frame(from)
                .ways()
                .into_iter()
                .for_each(|(to, is_fair, _)| ways[to as usize].push((from, is_fair)));
        }
        let starts = Vec::from_iter(self.world.initial.iter().map(|state| self.split(state)));
        let end = self.split(end);
        // Frames and locals are numbered as they are met, so those with small numbers are near the start.
        let entry = |it: Split| Reverse((it.0, it.1.iter().copied().map(u64::from).sum::<u64>(), it.1));
        let mut later: Map<Split, Option<Split>> = Map::from_iter([(end.clone(), None)]);
        let mut open = BinaryHeap::from([entry(end)]);
        while let Some(Reverse((frame, _, locals))) = open.pop().filter(|_| later.len() < MAX_VISITED) {
            let (target, state) = (self.engine.all.of_vector(&locals), (frame, locals));
            if starts.contains(&state) {
                let run = std::iter::successors(Some(&state), |state| later[*state].as_ref());
                return Ok(run.map(|(frame, locals)| self.state(*frame, locals)).collect());
            }
            for &(from, is_fair) in &ways[frame as usize] {
                let (reached, relation) =
                    (self.frame(from).reached, self.frame(from).relation(frame, is_fair));
                let sources =
                    if reached == EMPTY { EMPTY } else { self.engine.sources(reached, relation, target) };
                for locals in self.engine.all.vectors(sources, MAX_SOURCES) {
                    later.entry((from, locals)).or_insert_with_key(|source| {
                        open.push(entry(source.clone()));
                        Some(state.clone())
                    });
                }
            }
            self.pause()?;
        }
        Err(Unfinished::NoRun)
    }
}

/// The states in which the explorer finds the counterexamples again, with real steps.
pub(super) struct Track<'w> {
    pub(super) world: &'w World,
    pub(super) states: HashSet<WorldState>,
}

impl Diversion<World> for Track<'_> {
    type Memory = ();

    fn name(&self) -> String {
        format!("a track of {} states", self.states.len())
    }

    fn memory_bytes((): &()) -> usize {
        0
    }

    fn state(&self, to: WorldState) -> Option<WorldState> {
        self.states.contains(&to).then_some(to)
    }

    fn pair(&self, parts: &Parts, (): &mut (), _: Pair, to: Pair) -> Option<Pair> {
        self.states.contains(&self.world.state_of(parts, to)).then_some(to)
    }
}
