//! All connected clients.

use std::collections::BTreeMap;
use std::ops::{Index, IndexMut};

use super::{Place, Session};

/// The sessions of all connected clients.
#[derive(Debug, Default)]
pub struct Clients {
    sessions: Vec<Option<Box<Session>>>,
    free: Vec<Place>,
    by_id: BTreeMap<u64, Place>,
    last_id: u64,
}

impl Clients {
    /// Adds a client. `new` makes its session for an id that no client had before.
    pub(crate) fn add(&mut self, new: impl FnOnce(u64) -> Session) -> Place {
        self.last_id += 1;
        let place = self.free.pop().unwrap_or_else(|| {
            self.sessions.push(None);
            // There are fewer clients than descriptors.
            Place(self.sessions.len() as u32 - 1)
        });
        self.sessions[place.0 as usize] = Some(Box::new(new(self.last_id)));
        self.by_id.insert(self.last_id, place);
        place
    }

    /// Removes a client. Its place may be given to another one.
    pub(crate) fn remove(&mut self, place: Place) {
        if let Some(session) = self.sessions[place.0 as usize].take() {
            self.by_id.remove(&session.id);
            self.free.push(place);
        }
    }

    /// Finds a client by its id.
    pub(crate) fn find(&self, id: u64) -> Option<Place> {
        self.by_id.get(&id).copied()
    }

    /// Returns the client at a place, or `None` if there is none. It may be another client than
    /// before.
    pub(crate) fn get(&self, place: Place) -> Option<&Session> {
        self.sessions.get(place.0 as usize)?.as_deref()
    }

    /// How many clients there are.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Returns whether there are no clients.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// All clients, the oldest connection first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Session> {
        self.by_id.values().map(|&place| &self[place])
    }

    /// The places of all clients, the oldest connection first.
    pub(crate) fn places(&self) -> Vec<Place> {
        self.by_id.values().copied().collect()
    }
}

impl Index<Place> for Clients {
    type Output = Session;

    /// # Panics
    /// When the client is not connected any more.
    #[inline]
    fn index(&self, place: Place) -> &Session {
        self.sessions[place.0 as usize].as_ref().expect("a connected client")
    }
}

impl IndexMut<Place> for Clients {
    #[inline]
    fn index_mut(&mut self, place: Place) -> &mut Session {
        self.sessions[place.0 as usize].as_mut().expect("a connected client")
    }
}
