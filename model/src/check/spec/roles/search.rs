//! The breadth-first search of one node, once for each course. Courses share most of their states, so the
//! step for a state and an input is taken and checked only once.

use std::cell::Cell;

use super::cluster::{Cluster, EPOCH, EPOCH_STEP, NAMES, T};
use super::course::{Course, Local, Phase, courses};
use super::inputs::letters;
use super::letter::{Given, Letter, Now};
use super::steps::{State, Steps};
use super::{RoleReport, action_names};
use crate::check::spec::finite::Bits;
use crate::check::spec::{Broken, Map};
use crate::migration::{Job, MAX_VOTERS, Outcome};

/// A course of a faulty node may have no end.
const MOST_STATES: usize = 1_000_000;

#[derive(Clone, Copy, Default)]
struct Edge {
    letter: u16,
    is_full: bool,
    to: u32,
}

struct Vertex {
    state: State,
    /// The inputs that were given, and those of them that lead elsewhere.
    tried: Bits,
    edges: Vec<Edge>,
    /// The number of the last course that has reached it, and by which step from which state.
    course: usize,
    reached_by: (u32, Edge),
    /// Whether inputs of that course end the job from here.
    ends: Cell<bool>,
    /// Whether the job has ended, or may need a second promotion for that.
    is_over: bool,
    is_in_doubt: bool,
    /// The round of its latest ballot.
    round: u64,
    own_epochs: u64,
    has_other_terms: bool,
}

/// The inputs and the bounds of one course. A step beyond them is checked, and the run ends there.
struct Scope {
    number: usize,
    /// At any time, and while the node does not know the outcome.
    letters: [Bits; 2],
    rounds: u64,
    own_epochs: u64,
}

struct Search<'a> {
    letters: &'a [Letter],
    steps: Steps<'a>,
    vertices: Vec<Vertex>,
    positions: Map<State, u32>,
}

pub(super) fn run(cluster: &Cluster, depth: usize) -> Result<RoleReport, Broken> {
    let courses = courses(cluster, depth);
    let ((letters, of_courses), (steps, first)) = (letters(cluster, &courses), Steps::new(cluster));
    let mut search = Search { letters: &letters, steps, vertices: Vec::new(), positions: Map::default() };
    search.add(first).map_err(|why| Broken { steps: Vec::new(), why })?;
    // No step has led to the first state, so no action has checked that a snapshot was sent.
    if search.steps.now(first).job().is_some_and(Job::forwards_writes) {
        return Err(search.broken(
            0,
            None,
            "It forwards writes before it was asked for its snapshot.".into(),
        ));
    }
    for (at, (course, positions)) in courses.iter().zip(of_courses).enumerate() {
        search
            .explore(&search.scope(at + 1, course, &positions))
            .map_err(|broken| with_course(broken, course))?;
    }
    Ok(RoleReport {
        courses: courses.len(),
        states: search.vertices.iter().filter(|vertex| vertex.course > 0).count(),
        steps: search.steps.checked,
        actions: action_names(search.steps.actions),
    })
}

fn with_course(mut broken: Broken, course: &Course) -> Broken {
    if !course.words.is_empty() {
        broken.why += &format!("\nBeside the job: {}.", course.words.join("; "));
    }
    broken
}

impl Search<'_> {
    fn scope(&self, number: usize, course: &Course, positions: &[usize]) -> Scope {
        let (has_ballots, mut letters) =
            (course.locals.contains(&Local::Ballots), [self.no_letters(), self.no_letters()]);
        for &at in positions {
            letters[0].set(at, true);
            // As a bound, a node that gets the calls of ballots learns the outcome before it hears of its effects.
            letters[1].set(at, !has_ballots || self.letters[at].moment.phase <= Phase::Proposed);
        }
        let attempts = if course.words.len() == 1 { 2 } else { 1 };
        let stands = course.locals.iter().any(|it| matches!(it, Local::Election | Local::ManualFailover));
        Scope {
            number,
            letters,
            rounds: if has_ballots { attempts } else { 1 },
            own_epochs: if stands { attempts } else { 2 },
        }
    }

    fn no_letters(&self) -> Bits {
        Bits(vec![0; self.letters.len().div_ceil(64)].into())
    }

    fn explore(&mut self, scope: &Scope) -> Result<(), Broken> {
        let (mut reached, mut next) = (vec![0], 0);
        self.vertices[0].course = scope.number;
        while let Some(&at) = reached.get(next) {
            if next == MOST_STATES {
                return Err(self.broken(
                    at,
                    None,
                    "The search is cut off: the node has too many states.".into(),
                ));
            }
            self.expand(at, scope)?;
            for edge in self.edges(at, scope).collect::<Vec<_>>() {
                let vertex = &mut self.vertices[edge.to as usize];
                let is_within = vertex.round <= scope.rounds && vertex.own_epochs <= scope.own_epochs;
                if vertex.course != scope.number && is_within && !vertex.has_other_terms {
                    (vertex.course, vertex.reached_by) = (scope.number, (at, edge));
                    reached.push(edge.to);
                }
            }
            next += 1;
        }
        let stuck = |at| Err(self.broken(at, None, "No inputs end its job and its record from here.".into()));
        self.dead_end(reached, scope).map_or(Ok(()), stuck)
    }

    /// Gives the node those inputs of the course that no earlier course has given it in this state.
    fn expand(&mut self, at: u32, scope: &Scope) -> Result<(), Broken> {
        let vertex = &self.vertices[at as usize];
        let (state, new) =
            (vertex.state, scope.letters[usize::from(vertex.is_in_doubt)].with(&vertex.tried, |a, b| a & !b));
        for letter in new.ones() {
            self.vertices[at as usize].tried.set(letter, true);
            for (next, is_full) in
                self.steps.take(state, &self.letters[letter]).into_iter().zip([false, true])
            {
                let edge = Edge { letter: letter as u16, is_full, to: at };
                let to =
                    next.and_then(|next| next.filter(|it| *it != state).map(|it| self.add(it)).transpose());
                let to = to.map_err(|why| self.broken(at, Some(edge), why))?;
                self.vertices[at as usize].edges.extend(to.map(|to| Edge { to, ..edge }));
            }
        }
        Ok(())
    }

    fn edges(&self, at: u32, scope: &Scope) -> impl Iterator<Item = Edge> {
        let vertex = &self.vertices[at as usize];
        let letters = &scope.letters[usize::from(vertex.is_in_doubt)];
        vertex.edges.iter().copied().filter(|edge| letters.get(edge.letter.into()))
    }

    fn add(&mut self, state: State) -> Result<u32, String> {
        if let Some(known) = self.positions.get(&state) {
            return Ok(*known);
        }
        let now = self.steps.now(state);
        let (record, has_other_terms) = (now.node.record(now.cluster.terms.job), now.has_other_terms());
        if let Some(breach) = now.node.own_rule.as_ref().and_then(|own| own.kept.breach) {
            return Err(format!("The rule {breach}."));
        }
        now.neglects().filter(|_| !has_other_terms).map_or(Ok(()), Err)?;
        self.vertices.push(Vertex {
            state,
            tried: self.no_letters(),
            edges: Vec::new(),
            course: 0,
            reached_by: Default::default(),
            ends: Cell::new(false),
            is_over: record.is_none() && now.job().is_none() || now.was_promoted && !now.node.is_master(),
            is_in_doubt: record.is_some_and(|record| record.outcome.is_none()),
            round: now.node.handovers().iter().map(|it| it.promised / MAX_VOTERS as u64).max().unwrap_or(0),
            own_epochs: now.own_epochs(),
            has_other_terms,
        });
        Ok(*self.positions.entry(state).or_insert(self.vertices.len() as u32 - 1))
    }

    /// Returns a state from which no inputs without a fault lead to the end of the job and of the record.
    fn dead_end(&self, mut open: Vec<u32>, scope: &Scope) -> Option<u32> {
        let vertex = |at: u32| &self.vertices[at as usize];
        let leads_on = |edge: Edge| {
            let to = vertex(edge.to);
            (to.course == scope.number && to.ends.get() || to.own_epochs > scope.own_epochs)
                && !edge.is_full
                && !matches!(self.letters[usize::from(edge.letter)].given, Given::Restart(_))
        };
        open.iter().for_each(|at| vertex(*at).ends.set(false));
        open.reverse();
        loop {
            let before = open.len();
            open.retain(|at| {
                vertex(*at).ends.set(vertex(*at).is_over || self.edges(*at, scope).any(leads_on));
                !vertex(*at).ends.get()
            });
            if open.len() == before {
                return open.pop();
            }
        }
    }

    fn broken(&self, mut at: u32, last: Option<Edge>, why: String) -> Broken {
        let now = |at: u32| self.steps.now(self.vertices[at as usize].state);
        let stage = |at: u32| now(at).job().map_or("none", |job| job.stage.name());
        let tell = |edge: Edge| {
            let full = if edge.is_full { ", and the disk is full" } else { "" };
            format!("at {}: {}{full}", NAMES[now(0).cluster.me], self.letters[usize::from(edge.letter)].words)
        };
        let mut steps: Vec<String> = last.into_iter().map(tell).collect();
        while at > 0 {
            let (from, edge) = self.vertices[at as usize].reached_by;
            let news =
                if stage(at) == stage(from) { String::new() } else { format!(" (job: {})", stage(at)) };
            steps.insert(0, tell(edge) + &news);
            at = from;
        }
        Broken { steps, why }
    }
}

impl Now<'_> {
    /// Returns how many epochs it has taken since the last one that it was told.
    fn own_epochs(&self) -> u64 {
        match self.node.current_epoch.0 {
            current if current < EPOCH_STEP => current - Cluster::first_epoch(T),
            current if current == EPOCH - 1 => 0,
            current => current % EPOCH_STEP,
        }
    }

    /// Whether its job has other voters or another epoch than the inputs, so that the run ends here.
    fn has_other_terms(&self) -> bool {
        self.record().is_some_and(|record| {
            let epoch = record.accepted().and_then(Outcome::epoch);
            record.terms != self.cluster.terms || epoch.is_some_and(|epoch| epoch.0 != EPOCH)
        })
    }
}
