//! Requests that wait for a replica while a slot moves: SETSLOT, MIGRATE, and a GETKEYSINSLOT that finds
//! no key. Each comes here again after each wait, and [`Subject`] says why it waits.

use slotproof_model::Slot;
use slotproof_model::shard::confirmation::{self, Phase, Subject, Verdict};

use super::held_replies::UNSENT;
use super::{Control, Place, Reason, Server};
use crate::resp::{Args, OwnedArgs};
use crate::shard::Link;

/// The error of SETSLOT NODE.
const SLOT_UNCONFIRMED: &str = "-NOREPLICAS A replica of this node has not confirmed the new slots in time";
/// The error of a [departure](Subject::Departure).
const MOVE_UNCONFIRMED: &str =
    "-NOREPLICAS A replica of this node has not confirmed this step of the move in time";
/// The error of a departure that cannot wait.
const MOVE_CANNOT_WAIT: &str =
    "This step of a move has to wait for a replica, so send it as a command of its own";

/// All requests that wait for a replica. Each client has at most one.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    held: Vec<HeldRequest>,
    /// How many reports of slots without an announcement the stream has had.
    pub(crate) reports: u64,
}

#[derive(Clone, Copy, Debug)]
struct HeldRequest {
    client: Place,
    /// The position in the stream up to which a replica must have it.
    offset: i64,
    kind: Kind,
    until_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// A SETSLOT, which was announced at this [`Control::report_stamp`].
    SetSlot((u64, bool)),
    /// A MIGRATE. Writes to its slot wait for it until this time, or the replica would never catch up.
    Migrate(Slot, i64),
    EmptyList,
}

/// Why a request waits, `None` if it runs, or its error.
type Step = Result<Option<Reason>, &'static str>;

impl Control {
    /// Whether a request waits for a replica.
    #[inline]
    pub(super) fn holds_requests(&self) -> bool {
        !self.held_requests.held.is_empty()
    }

    /// Returns a value that changes when a replica may lack an earlier announcement: a later report
    /// has replaced it, or the replica has joined after it.
    fn report_stamp(&self) -> (u64, bool) {
        (self.held_requests.reports, self.replication.joined)
    }
}

impl Server<'_> {
    /// Lets a SETSLOT wait that gives slots to this server or opens some, until a replica knows of that.
    pub(super) fn set_slot_step(&mut self, client: Place, args: Args<'_>) -> Step {
        let (earlier, stamp) = (self.take_request(client), self.control.report_stamp());
        let subject = self.control.cluster.as_ref().and_then(|cluster| cluster.subject_of(args));
        // A queued SETSLOT can't wait. It fails when it runs, if it would have to.
        let Some(subject) = subject.filter(|_| self.control.clients[client].multi.is_none()) else {
            return Ok(None);
        };
        let kind = Kind::SetSlot(stamp);
        let announced = earlier.filter(|it| it.kind == kind).map(|it| it.offset);
        let judged = self.judge_request(subject, earlier, announced);
        // The next report takes the announcement back.
        self.control.replication.joined |= judged.is_err();
        let Some(until_ms) = judged? else { return Ok(None) };
        if announced.is_none() {
            if self.with_cluster(|cluster, server| cluster.tell_new_slots(server, args)) != Some(true) {
                return Ok(None);
            }
            self.control.held_requests.reports = stamp.0;
            self.control.clients[client].has_told_slots = true;
        }
        let offset = announced.unwrap_or_else(|| self.ask_for_end_of_stream());
        self.hold_request(HeldRequest { client, offset, kind, until_ms })
    }

    /// Lets a MIGRATE of keys of a slot, or its EXEC, wait until a replica has their last writes.
    pub(super) fn migrate_step(&mut self, client: Place, slot: Slot) -> Step {
        self.departure_step(client, slot, Kind::Migrate(slot, self.end_of_wait(Subject::SetSlot, 0)))
    }

    /// Lets a GETKEYSINSLOT that finds no key wait until a replica has none either.
    pub(super) fn empty_list_step(&mut self, client: Place, slot: Slot) -> Step {
        match self.doubt_about_empty_list(slot) {
            Some(text) => Err(text),
            None => self.departure_step(client, slot, Kind::EmptyList),
        }
    }

    fn doubt_about_empty_list(&self, slot: Slot) -> Option<&'static str> {
        let has_stream = self.control.replication.master().is_some_and(|it| it.link == Link::Connected);
        self.control.cluster.as_ref()?.refusal_of_empty_list(slot, has_stream)
    }

    /// Returns the error for a GETKEYSINSLOT that finds no key within a transaction or a script.
    pub(crate) fn refusal_of_nested_empty_list(&self, slot: Slot) -> Option<&'static str> {
        self.doubt_about_empty_list(slot).or_else(|| self.refusal_of_nested_departure(slot))
    }

    /// Returns the error for a departure that would have to wait for a replica, and cannot.
    pub(crate) fn refusal_of_nested_departure(&self, slot: Slot) -> Option<&'static str> {
        let waits = self.control.cluster.as_ref().is_some_and(|cluster| cluster.confirms_departures(slot));
        let is_refused =
            waits && self.verdict(Subject::Departure, Phase::CannotWait, UNSENT) != Verdict::Send;
        is_refused.then_some(MOVE_CANNOT_WAIT)
    }

    fn departure_step(&mut self, client: Place, slot: Slot, kind: Kind) -> Step {
        let earlier = self.take_request(client);
        let waits = self.control.cluster.as_ref().is_some_and(|cluster| cluster.confirms_departures(slot));
        if !waits {
            return Ok(None);
        }
        let is_outdated = |it: &HeldRequest| match it.kind {
            Kind::Migrate(_, until_ms) => {
                confirmation::is_outdated(self.is_known(it.offset), until_ms, self.data.now_ms)
            }
            _ => false,
        };
        let asked = earlier.filter(|it| !is_outdated(it));
        let Some(until_ms) = self.judge_request(Subject::Departure, earlier, asked.map(|it| it.offset))?
        else {
            return Ok(None);
        };
        let request = asked.unwrap_or_else(|| {
            // A replica that has taken over may have acknowledged all earlier entries.
            if !self.control.replication.awaits_successor {
                self.control.propagation.add_for_replicas(OwnedArgs::new(["PING"]).args());
            }
            HeldRequest { client, offset: self.ask_for_end_of_stream(), kind, until_ms }
        });
        self.hold_request(request)
    }

    /// Returns the time until which a request waits on, `None` if it runs, or its error. `offset` is absent if
    /// the replicas have yet to be asked.
    fn judge_request(
        &mut self,
        subject: Subject,
        earlier: Option<HeldRequest>,
        offset: Option<i64>,
    ) -> Result<Option<i64>, &'static str> {
        let (phase, until_ms) = match earlier {
            None => (Phase::Due, self.end_of_wait(subject, 0)),
            Some(it) if it.until_ms <= self.data.now_ms => (Phase::Overdue, it.until_ms),
            Some(it) => (Phase::Held, it.until_ms),
        };
        match self.verdict(subject, phase, offset.unwrap_or(UNSENT)) {
            Verdict::Hold => Ok(Some(until_ms)),
            Verdict::Send => Ok(None),
            _ if subject == Subject::Departure => Err(MOVE_UNCONFIRMED),
            _ => Err(SLOT_UNCONFIRMED),
        }
    }

    /// Asks the replicas for their offsets, and returns the one that has all entries until now.
    fn ask_for_end_of_stream(&mut self) -> i64 {
        self.hand_over();
        let offset = self.control.replication_offset();
        self.control.replication.asks = true;
        self.hand_over();
        offset
    }

    fn hold_request(&mut self, request: HeldRequest) -> Step {
        self.control.held_requests.held.push(request);
        Ok(Some(Reason::Replica { offset: request.offset, until_ms: request.until_ms }))
    }

    /// Ends the wait of a client. The writes that it has held try again when its turn is over.
    fn take_request(&mut self, client: Place) -> Option<HeldRequest> {
        let request = self.control.held_requests.held.extract_if(.., |it| it.client == client).next()?;
        self.wake_postponed_for(|reason| matches!(reason, Reason::Migrate { .. }));
        Some(request)
    }

    /// Forgets that a client has waited, because it has gone, or its request has ended in another way.
    pub(super) fn forget_request(&mut self, client: Place) {
        let request = self.take_request(client);
        self.control.replication.joined |= request.is_some_and(|it| matches!(it.kind, Kind::SetSlot(_)));
    }

    /// Lets the request of a client fail at this time at the latest. Returns false if it has none that is held.
    pub(super) fn shorten_held_request(&mut self, client: Place, until_ms: i64) -> bool {
        let held = self.control.held_requests.held.iter_mut().find(|it| it.client == client);
        held.map(|request| request.until_ms = request.until_ms.min(until_ms)).is_some()
    }

    /// Returns until when a write waits, if a MIGRATE is held whose slot it `may_use`.
    pub(super) fn end_of_held_migrate(&self, may_use: impl Fn(Slot) -> bool) -> Option<i64> {
        self.control.held_requests.held.iter().find_map(|it| match it.kind {
            Kind::Migrate(slot, until_ms) if self.data.now_ms < until_ms && may_use(slot) => Some(until_ms),
            _ => None,
        })
    }

    /// Whether a request may run that relies on the stream up to this offset.
    pub(crate) fn is_known(&self, offset: i64) -> bool {
        self.verdict(Subject::SetSlot, Phase::Held, offset) == Verdict::Send
    }
}
