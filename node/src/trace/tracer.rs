//! The one trace of a node, which the bus, the replication and the questions of a start share.

use std::cell::RefCell;
use std::io;
use std::mem::discriminant;
use std::rc::Rc;

use slotproof_model::shard::{Event, Stream};

use super::{GateEvent, ShardEvent, TraceWriter};
use crate::observe::Log;

/// A handle on the trace. The default has no trace, and then each call costs one comparison.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tracer(Option<Rc<RefCell<Open>>>);

#[derive(Debug)]
struct Open {
    /// Absent after the end of the trace.
    writer: Option<TraceWriter>,
    /// The last write that this server has made, and the last one that it has repeated, in their order.
    /// They wait here until a record of another kind follows.
    writes: Vec<(Stream, Event)>,
    log: Rc<Log>,
}

impl Tracer {
    pub(crate) fn new(writer: TraceWriter, log: Rc<Log>) -> Self {
        Self(Some(Rc::new(RefCell::new(Open { writer: Some(writer), writes: Vec::new(), log }))))
    }

    /// Whether records are written.
    #[inline]
    pub(crate) fn is_on(&self) -> bool {
        self.0.as_ref().is_some_and(|open| open.borrow().writer.is_some())
    }

    /// Writes to the trace. If that fails, the trace ends, and the node continues.
    pub(crate) fn write(&self, write: impl FnOnce(&mut TraceWriter) -> io::Result<()>) {
        let Some(open) = &self.0 else { return };
        let Open { writer: slot, writes, log } = &mut *open.borrow_mut();
        let Some(writer) = slot else { return };
        let earlier = writes
            .drain(..)
            .try_for_each(|(stream, event)| writer.shard(&ShardEvent::Write { stream, event }));
        if let Err(e) = earlier.and_then(|()| write(writer)) {
            log.warning(&format!("The trace ends here, it can't be written: {e}"));
            *slot = None;
        }
    }

    /// Writes a record about the shard. `event` is called only if there is a trace.
    #[inline]
    pub(crate) fn shard(&self, event: impl FnOnce() -> ShardEvent) {
        let Some(open) = self.0.as_ref().filter(|_| self.is_on()) else { return };
        match event() {
            ShardEvent::Write { stream, event } => {
                let writes = &mut open.borrow_mut().writes;
                writes.retain(|(_, earlier)| discriminant(earlier) != discriminant(&event));
                writes.push((stream, event));
            }
            event => self.write(|writer| writer.shard(&event)),
        }
    }

    /// Writes a record about the gate. `event` is called only if there is a trace.
    #[inline]
    pub(crate) fn gate(&self, event: impl FnOnce() -> GateEvent) {
        self.shard(|| ShardEvent::Gate(event()));
    }

    /// Writes what is buffered, and closes the file.
    pub(crate) fn close(&self) {
        self.write(TraceWriter::flush);
        self.0.iter().for_each(|open| open.borrow_mut().writer = None);
    }
}
