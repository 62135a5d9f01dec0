//! Stores the states that other processes have found, and answers where a state is stored.

use std::io;
use std::ops::Range;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::peers::Sent;
use crate::check::explore::found::Place;
use crate::check::explore::search::Search;
use crate::check::explore::{Explorable, Pair, read_number};

/// Where the parents of some states are that another process has found. No such parent is stored: a path
/// finds it again among the [`super::CHUNK`] states that begin at `chunk`.
#[derive(Clone, Serialize, Deserialize)]
pub(in crate::check::explore) struct Origin {
    pub(in crate::check::explore) states: Range<u32>,
    pub(in crate::check::explore) process: u16,
    pub(in crate::check::explore) chunk: u32,
}

impl<M: Explorable> Search<'_, M> {
    /// Returns the process that owns a state.
    pub(in crate::check::explore) fn owner(&mut self, state: Pair) -> usize {
        self.peers.as_mut().map_or(0, |peers| peers.owner(&self.parts, state))
    }

    /// Sends a list of states to each process, and returns the list from each.
    pub(in crate::check::explore) fn trade(&mut self, lists: Vec<Vec<Pair>>) -> io::Result<Vec<Vec<Pair>>> {
        let Some(peers) = &mut self.peers else { return Ok(lists) };
        peers.trade(&self.parts, lists)
    }

    /// Sends one value to each process, and returns one from each.
    pub(super) fn scatter<T: Serialize + DeserializeOwned>(&mut self, values: Vec<T>) -> io::Result<Vec<T>> {
        let Some(peers) = &mut self.peers else { return Ok(values) };
        peers.post.scatter(&values)
    }

    /// Stores the states that have arrived. `onward` has the fair steps of the batch from the state `first`
    /// on. If one is missing or leads back, a step to another process takes its place.
    pub(in crate::check::explore) fn receive(
        &mut self,
        Sent { arrived, mut exits }: Sent,
        first: u32,
        onward: &mut [Pair],
    ) -> io::Result<()> {
        for (from, parcel) in arrived.into_iter().enumerate() {
            let mut input = parcel.as_slice();
            while let Some(peers) = self.peers.as_mut().filter(|_| !input.is_empty()) {
                let (chunk, count) = (read_number(&mut input)? as u32, read_number(&mut input)?);
                let states = (0..count).map(|_| peers.codec.read(from, &self.parts, &mut input));
                let states = states.collect::<io::Result<Vec<_>>>()?;
                self.add_arrived(from as u16, chunk, &states)?;
            }
        }
        exits.retain(|&(number, _)| onward[(number - first) as usize].halves()[0] <= number);
        let (numbers, targets): (Vec<u32>, Vec<Pair>) = exits.into_iter().unzip();
        for (number, to) in numbers.into_iter().zip(self.places_of(&targets)?) {
            onward[(number - first) as usize] = Pair::new(to.number + 1, to.process as u32);
        }
        Ok(())
    }

    /// Stores the successors of a chunk of another process's states.
    fn add_arrived(&mut self, process: u16, chunk: u32, states: &[Pair]) -> io::Result<()> {
        let (first, mut numbers) = (self.store.len() as u32, Vec::new());
        self.store.find_most(states, &mut numbers);
        for (&state, _) in states.iter().zip(numbers).filter(|(_, number)| number.is_none()) {
            // A state with two owners would be counted twice.
            if self.owner(state) != self.process {
                return Err(io::Error::other("two processes disagree on the owner of a state"));
            }
            if self.find_or_add(state).is_none() {
                return Err(io::Error::other("a process has no number left for a state: use more processes"));
            }
        }
        let states = first..self.store.len() as u32;
        if !states.is_empty() {
            self.origins.push(Origin { states, process, chunk });
        }
        Ok(())
    }

    /// Sends states that are stored to their owners. Returns the numbers of those that have arrived here, by
    /// their senders.
    pub(super) fn send_to_owners(&mut self, states: &[Pair]) -> io::Result<Vec<Vec<u32>>> {
        let mut lists = vec![Vec::new(); self.processes];
        states.iter().for_each(|&state| lists[self.owner(state)].push(state));
        let arrived = self.trade(lists)?;
        let numbers = arrived.iter().map(|list| list.iter().map(|&state| self.store.find(state)).collect());
        numbers.collect::<Option<_>>().ok_or_else(|| io::Error::other("a state is missing at its owner"))
    }

    /// Asks the owners of some states where these are stored, and answers the other processes.
    pub(super) fn places_of(&mut self, states: &[Pair]) -> io::Result<Vec<Place>> {
        let asked = self.send_to_owners(states)?;
        let answers =
            asked.iter().map(|list| Vec::from_iter(list.iter().map(|&it| self.place(it)))).collect();
        let mut by_owner = Vec::from_iter(self.scatter(answers)?.into_iter().map(Vec::into_iter));
        let missing = || io::Error::other("an owner has not said where a state is");
        states.iter().map(|&state| by_owner[self.owner(state)].next().ok_or_else(missing)).collect()
    }
}
