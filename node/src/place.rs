//! The name of a client, which the state below the engine keeps too.

/// The index of a connected client among the sessions of the engine. After the client has gone, another client may
/// get it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place(pub(crate) u32);

impl Place {
    /// Returns a number below the most clients that were ever connected at once.
    pub(crate) fn index(self) -> usize {
        self.0 as usize
    }
}
