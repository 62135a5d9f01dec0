//! What clients get from a real node after a step. It asks the router, as the server does.

use super::Seen;
use crate::migration::Role;
use crate::route::{RequestKind, Route, RouteTable};

impl Seen<'_> {
    /// Returns the events for the requests that the node executes in any slot of the job.
    pub(super) fn served_requests(&self) -> Vec<&'static str> {
        let Some(side) = self.side() else { return Vec::new() };
        let routes = self.after.memory.route_table(self.step.config);
        let writes = self.would_serve(&routes) || self.executes(&routes, true);
        let reads = self.executes(&routes, false);
        match side {
            Role::Source => super::happening([("write", writes), ("read", reads)]),
            _ => super::happening([("serve", writes || reads)]),
        }
    }

    /// Whether the node claims a slot and does not hold it. This counts even while its cluster is
    /// down, which may end at any time.
    fn would_serve(&self, routes: &RouteTable) -> bool {
        let node = self.after.memory;
        node.is_master()
            && self.terms.slots.iter().any(|slot| node.myself().slots.contains(slot) && !routes.holds(slot))
    }

    /// Whether some client gets a read or a write of an existing key executed.
    fn executes(&self, routes: &RouteTable, write: bool) -> bool {
        let plain = RequestKind { write, ..RequestKind::default() };
        let kinds = [
            plain,
            // A world may open the slot by SETSLOT, which the theorem excludes.
            RequestKind { asking: self.history.is_some(), ..plain },
            // A replica may answer with old data after READONLY.
            RequestKind { readonly: write || self.after.memory.is_master(), ..plain },
        ];
        let is_served = |kind, slot| routes.route(kind, [slot], |slot| *slot, |_| true) == Route::Serve;
        self.terms.slots.iter().any(|slot| kinds.into_iter().any(|kind| is_served(kind, slot)))
    }
}
