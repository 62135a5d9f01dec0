//! Serves Stateright's Explorer for a world.
//!
//! The Explorer prints states and steps by their `Debug` form. A state of a world consists of
//! numbers that only the world can read, so here each state carries its world.

use std::convert::Infallible;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use stateright::{Model, Property};

use super::for_stateright::{OfWorld, properties};
use crate::check::explore::{Explorable, PathStep};
use crate::check::world::{Step, World, WorldState};

impl World {
    /// Serves Stateright's Explorer for this world, with steps and states in words, until the
    /// process ends. The Explorer has no login, so choose an address of the loopback interface.
    ///
    /// With the port 0 the system chooses one. `announce` gets the address just before the Explorer
    /// listens there.
    ///
    /// ```no_run
    /// use slotproof_model::check::{scenario::Scenario, world::World};
    ///
    /// let world = World::new(Scenario::built_in("abort-during-ask")?)?;
    /// world.serve_stateright(([127, 0, 0, 1], 3000).into(), |address| println!("http://{address}/"))?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// If the address can't be used.
    pub fn serve_stateright(
        self,
        address: SocketAddr,
        announce: impl FnOnce(SocketAddr),
    ) -> io::Result<Infallible> {
        // Stateright panics if it can't listen, and does not say which port it has got.
        let address = TcpListener::bind(address)?.local_addr()?;
        announce(address);
        Slotproof(Arc::new(self)).checker().serve(address);
        Err(io::Error::other("Stateright's Explorer has ended"))
    }
}

/// A world whose states and steps can be printed. The Explorer shows the name of this type as its title.
struct Slotproof(Arc<World>);

#[derive(Clone)]
struct State(Arc<World>, Arc<WorldState>);

#[derive(Clone, PartialEq)]
struct Action {
    from: State,
    step: Step,
}

impl PartialEq for State {
    fn eq(&self, other: &Self) -> bool {
        self.1 == other.1
    }
}

impl Hash for State {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.1.hash(hasher);
    }
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> = self.0.scenario.nodes.iter().map(|node| node.name.clone()).collect();
        f.write_str(&self.0.scene(&self.1).in_full(&names).join("\n"))
    }
}

impl fmt::Debug for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.from.0.text_of(&self.from.1, &self.step))
    }
}

impl Slotproof {
    fn state(&self, state: WorldState) -> State {
        State(Arc::clone(&self.0), Arc::new(state))
    }
}

impl OfWorld for Slotproof {
    fn parts<'a>(&'a self, state: &'a State) -> (&'a World, &'a WorldState) {
        (&self.0, &state.1)
    }
}

impl Model for Slotproof {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        self.0.init_states().into_iter().map(|state| self.state(state)).collect()
    }

    fn actions(&self, from: &State, actions: &mut Vec<Action>) {
        actions.extend(self.0.expand(&from.1).iter().map(|&(step, _)| Action { from: from.clone(), step }));
    }

    fn next_state(&self, from: &State, action: Action) -> Option<State> {
        self.0.next_state(&from.1, action.step).map(|state| self.state(state))
    }

    /// Returns what the step changes, and then the state after it.
    fn format_step(&self, from: &State, action: Action) -> Option<String> {
        let taken = self.0.take(&from.1, &action.step);
        let step = PathStep { action: action.step, kind: taken.kind, state: taken.to? };
        let changes = self.0.event(&from.1, &step).details().join("\n");
        Some(format!("This step:\n{changes}\n\nAfter it:\n{:?}", self.state(step.state)))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        properties(&self.0)
    }
}
