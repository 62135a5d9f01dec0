//! Seals the pieces of a dump in a thread of its own, and hands them back. It is for a dump that goes to sockets:
//! the thread that writes a file seals its pieces itself.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};

use tokio::sync::Notify;

use super::scheduling::Yielding;
use super::{Account, DumpStep};
use crate::data::{Garbage, SetAside};
use crate::rdb::{Piece, Sealer};

/// A handle on the thread, which ends when this is dropped.
pub(crate) struct Sealing {
    pieces: Sender<(Piece, SetAside)>,
    sealed: Receiver<(Vec<u8>, SetAside)>,
    accounts: Arc<Garbage>,
    /// How many pieces have not come back.
    away: usize,
    has_last: bool,
}

impl Sealing {
    /// Starts the thread. It notifies `wake` of each piece, and reports its use of memory to `accounts`.
    pub(crate) fn start(mut sealer: Sealer, wake: Arc<Notify>, accounts: &Arc<Garbage>) -> io::Result<Self> {
        let ((pieces, orders), (results, sealed)) = (channel::<(Piece, SetAside)>(), channel());
        let garbage = Arc::clone(accounts);
        std::thread::Builder::new().name("seal-dump".into()).spawn(move || {
            let mut yielding = Yielding::as_helper();
            let mut account = Account::new(&garbage);
            for (piece, aside) in orders {
                let bytes = sealer.seal(piece);
                account.report();
                let _ = results.send((bytes, aside));
                wake.notify_one();
                yielding.give_way();
            }
            drop(results);
            account.report();
        })?;
        Ok(Self { pieces, sealed, accounts: Arc::clone(accounts), away: 0, has_last: false })
    }

    /// Whether the thread should get another piece.
    pub(crate) fn has_room(&self) -> bool {
        const MOST_AWAY: usize = 8;
        self.away < MOST_AWAY && !self.has_last
    }

    pub(crate) fn give(&mut self, piece: Piece, is_last: bool) {
        let aside = self.accounts.unevictable.set_aside(piece.memory());
        (self.away, self.has_last) = (self.away + 1, is_last);
        let _ = self.pieces.send((piece, aside));
    }

    /// Returns the next piece, if it is sealed.
    pub(crate) fn take(&mut self) -> Option<DumpStep> {
        let bytes = match self.sealed.try_recv() {
            Ok((bytes, _)) => bytes,
            Err(TryRecvError::Empty) => return None,
            Err(TryRecvError::Disconnected) => return Some(DumpStep::Lost),
        };
        self.away -= 1;
        Some(if self.has_last && self.away == 0 { DumpStep::Done(bytes) } else { DumpStep::More(bytes) })
    }
}
