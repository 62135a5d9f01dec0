//! Tests of the explorer with small models whose results are known.

mod counts;
mod graphs;
mod random;
mod together;

use slotproof_model::check::explore::{Explorable, Pair, Parts, StepKind, Taken};
use stateright::{Model, Property};

/// A graph that is written by hand. Its nodes are the states. An action is the index of an edge of
/// the current node.
#[derive(Clone, Debug, Default)]
struct Drawn {
    starts: Vec<u32>,
    /// The edges of each node.
    edges: Vec<Vec<Edge>>,
    quiescent: Vec<u32>,
    outside: Vec<u32>,
    /// Only the lowest byte of a node's number is stored.
    is_lossy: bool,
    /// The goal for Stateright's `eventually`.
    eventually: Option<fn(&Drawn, &u32) -> bool>,
}

#[derive(Clone, Debug, PartialEq)]
enum Edge {
    To(StepKind, u32),
    /// A step that reaches the named capacity.
    Cut(StepKind, &'static str),
}

/// A fair edge.
fn fair(to: u32) -> Edge {
    Edge::To(StepKind::Fair, to)
}

fn fault(to: u32) -> Edge {
    Edge::To(StepKind::Fault, to)
}

fn neither(to: u32) -> Edge {
    Edge::To(StepKind::Neither, to)
}

/// Returns the graph with these edges, which starts at node 0.
fn drawn(edges: Vec<Vec<Edge>>) -> Drawn {
    Drawn { starts: vec![0], edges, ..Drawn::default() }
}

impl Model for Drawn {
    type State = u32;
    type Action = usize;

    fn init_states(&self) -> Vec<u32> {
        self.starts.clone()
    }

    fn actions(&self, from: &u32, actions: &mut Vec<usize>) {
        actions.extend(0..self.edges[*from as usize].len());
    }

    fn next_state(&self, from: &u32, action: usize) -> Option<u32> {
        self.take(from, &action).to
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let eventually = self.eventually.map(|goal| Property::eventually("goal", goal));
        eventually.into_iter().chain([Property::always("sentinel", |_, _| true)]).collect()
    }

    fn within_boundary(&self, state: &u32) -> bool {
        !self.outside.contains(state)
    }
}

impl Explorable for Drawn {
    fn take(&self, from: &u32, action: &usize) -> Taken<u32> {
        match self.edges[*from as usize][*action] {
            Edge::To(kind, to) => Taken::to(kind, to),
            Edge::Cut(kind, bound) => Taken::cut_off(kind, bound),
        }
    }

    fn is_quiescent(&self, state: &u32, _: bool) -> bool {
        self.quiescent.contains(state)
    }

    type Memory = ();

    fn store(&self, parts: &Parts, state: &u32) -> Pair {
        let length = if self.is_lossy { 1 } else { 4 };
        parts.pair(&state.to_le_bytes()[..length], &[])
    }

    fn load(&self, parts: &Parts, pair: Pair) -> u32 {
        let [stored, _] = parts.bytes(pair);
        let mut bytes = [0; 4];
        bytes[..stored.len()].copy_from_slice(stored);
        u32::from_le_bytes(bytes)
    }

    fn format_state(&self, state: &u32) -> String {
        format!("at node {state}\nof {}", self.edges.len())
    }
}
