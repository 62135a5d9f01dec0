//! Repairs slots that are in the middle of a move. The move is finished. If the target cannot take
//! the keys, the move is taken back.
//!
//! A source that has a slot in state MIGRATING refuses the keys that it lacks. So it must close the
//! slot before they come back, and clients miss these keys for that time. **If they cannot come back,
//! the source opens the slot again**, so that clients find all keys as before. While clients ask for
//! these keys, `--yes` is no consent to that.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::ControlFlow;
use std::time::Duration;

use slotproof_model::recipe::{Course, SlotMove};
use slotproof_model::{NodeId, Slot};

use super::misplaced;
use super::slots::SlotRepairs;
use super::told::{step, stopped};
use crate::admin::manager::{Console, Move, Permit, Survey, accepted, counted, not_explored, set_of};
use crate::admin::observe::{count_redirections, count_writes};
use crate::admin::planner::MoveOptions;
use crate::admin::readiness::{Filling, Receiver};
use crate::admin::reshard::{Gathered, MoveStep, Operator, Transport};
use crate::admin::{Error, Result, failed};

/// How long a source must send no client to a target before the keys there count as unused.
const QUIET: Duration = Duration::from_secs(1);

/// The decisions about the interrupted moves of one run of `fix`.
pub(super) struct Halfway {
    /// Whether each move is taken back without an attempt to finish it.
    always_back: bool,
    /// The sources and targets between which keys do not move.
    blocked: BTreeSet<(NodeId, NodeId)>,
    /// Whether the operator has accepted that clients miss keys for a moment.
    is_accepted: bool,
    /// The number of redirections of each source when it was last quiet.
    quiet: BTreeMap<NodeId, u64>,
    /// Whether the operator has accepted that a target evicts keys.
    may_evict: bool,
    /// Further connections, on which a target that can evict is measured while keys move.
    watcher: Option<Survey>,
}

impl Halfway {
    pub(super) fn new(how: &MoveOptions, always_back: bool) -> Self {
        Self {
            always_back,
            blocked: BTreeSet::new(),
            is_accepted: how.yes,
            quiet: BTreeMap::new(),
            may_evict: false,
            watcher: None,
        }
    }

    /// Finishes a move, or takes it back. `at` has the number of open slots that are repaired, and the
    /// number of all.
    pub(super) fn repair(
        &mut self,
        console: &mut dyn Console,
        survey: &Survey,
        operator: &mut Operator,
        slots: &mut SlotRepairs<'_>,
        it: &Move,
        at: (usize, usize),
    ) -> Result<()> {
        let goes_back = self.always_back || self.blocked.contains(&(it.from, it.to));
        if goes_back && is_undecided(operator, it)? {
            return self.take_back(console, survey, operator, slots, it, at);
        }
        let (from, to) = (survey.called(&it.from), survey.called(&it.to));
        let target_evicts = would_evict(operator, it.slot, &it.from, &it.to)? && is_undecided(operator, it)?;
        let source_evicts = target_evicts && would_evict(operator, it.slot, &it.to, &it.from)?;
        let course = Course::by_room(target_evicts, source_evicts);
        if course != Course::Finish {
            console.warn(format_args!("{to} would evict keys to make room for those of slot {}.", it.slot));
            not_explored(console, "limits of memory");
            if course == Course::TakeBack {
                self.blocked.insert((it.from, it.to));
                return self.take_back(console, survey, operator, slots, it, at);
            }
            let question = format!(
                "{from} would evict keys too if the move were taken back. Finish such moves anyway? (type 'yes' to accept): "
            );
            self.allow_eviction(console, slots, &question, (it.slot, &format!("{from} or at {to}")), at)?;
        }
        // An operator follows the usual recipe by itself, also when a master is replaced meanwhile.
        if !slots.checked(console, it.slot, it.to)?.is_usual {
            return slots.gather(console, survey, operator, it.slot, at);
        }
        // The estimate can be too low while few keys have arrived.
        let mut filling = Filling::default();
        if let (Course::Finish, Some(target)) = (course, evicting(operator, &it.to, &[])?)
            && is_undecided(operator, it)?
        {
            filling = Filling::of_receiver(it, &target);
            self.watcher = Some(self.watcher.take().map_or_else(|| survey.again(), Ok)?);
        }
        let mut full = None;
        let ended = step(console, survey, it, at, &mut |observer| {
            operator.move_slot(it, &mut 0, &mut |now, step| {
                if let (MoveStep::Keys(_), Some(watcher), None) = (&step, &mut self.watcher, &full) {
                    full = filling.measure(watcher);
                }
                observer(now, step)?;
                if full.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })
        });
        if let Some(reason) = full {
            let slot = it.slot;
            return Err(failed(format!(
                "slot {slot} stays open, because {reason}, or run this command with --take-back. {}",
                progress(at)
            )));
        }
        let error = match ended {
            Ok(None) => return Ok(()),
            Ok(Some(MoveStep::NodeAtOthers)) if at.0 + 1 == at.1 => return Ok(()),
            Ok(Some(last)) => return Err(stopped(survey, it, &last, at)),
            Err(e) => e,
        };
        // If a node does not answer these questions, the first error says more.
        if !is_undecided(operator, it).unwrap_or(false) {
            return Err(error.and_line(progress(at)));
        }
        let Ok(Some(why)) = operator.lasting_obstacle(it) else {
            let other = format!("With --take-back slot {} stays with {from} instead", it.slot);
            return Err(error.and_line(format!("{}. {other}", progress(at))));
        };
        console.warn(format_args!("The move from {from} to {to} cannot be finished: {why}"));
        self.blocked.insert((it.from, it.to));
        self.take_back(console, survey, operator, slots, it, at)
    }

    /// Fails unless the operator accepts that a master evicts keys. `full` names the masters that lack room.
    fn allow_eviction(
        &mut self,
        console: &mut dyn Console,
        slots: &SlotRepairs<'_>,
        question: &str,
        (slot, full): (u16, &str),
        at: (usize, usize),
    ) -> Result<()> {
        let permit = Permit { yes: slots.how.yes, has_option: slots.how.accept_evictions };
        self.may_evict = self.may_evict || permit.is_granted(console, question)?;
        self.may_evict.then_some(()).ok_or_else(|| {
            failed(format!(
                "slot {slot} stays open, and clients find all its keys. Raise maxmemory at {full}, or add \
                 --accept-evictions. {}",
                progress(at)
            ))
        })
    }

    /// Whether clients may be asking a source for keys that it lacks. That holds if it does not tell.
    fn redirects_clients(&mut self, operator: &mut Operator, source: NodeId) -> Result<bool> {
        let Ok(before) = count_redirections(operator.master(&source)?)? else { return Ok(true) };
        if self.quiet.insert(source, before) == Some(before) {
            return Ok(false);
        }
        std::thread::sleep(QUIET);
        Ok(count_redirections(operator.master(&source)?)? != Ok(before))
    }

    fn take_back(
        &mut self,
        console: &mut dyn Console,
        survey: &Survey,
        operator: &mut Operator,
        slots: &mut SlotRepairs<'_>,
        it: &Move,
        at: (usize, usize),
    ) -> Result<()> {
        let (slot, from, to) = (it.slot, survey.called(&it.from), survey.called(&it.to));
        let keys = operator.master(&it.to)?.keys_in_slot(slot)?;
        // Without --yes, the question below names the risk.
        let is_asked_for = self.always_back || !slots.how.yes;
        let are_in_use = keys > 0 && !is_asked_for && self.redirects_clients(operator, it.from)?;
        if Course::by_clients(are_in_use, is_asked_for) == Course::LeaveOpen {
            return Err(failed(format!(
                "slot {slot} stays open, and clients find all its keys. They may use those at {to}, so taking the \
                 move back can lose their writes. Change {to} so that it can take the keys, or stop the clients, \
                 and run this command again. --take-back accepts that loss. {}",
                progress(at)
            )));
        }
        if would_evict(operator, slot, &it.to, &it.from)? {
            console.warn(format_args!("{from} would evict keys to make room for those of slot {slot}."));
            let question = "Take such moves back anyway? (type 'yes' to accept): ";
            self.allow_eviction(console, slots, question, (slot, &from), at)?;
        }
        console.step(format_args!(
            "Taking the move back: slot {slot} stays with {from}, and {to} holds {} of it.",
            counted(keys, "key")
        ));
        let repair = slots.checked(console, slot, it.from)?;
        if keys > 0 && !self.is_accepted {
            let question = "Clients miss the keys of the target until they are back. If they write one meanwhile, both \
                            values stay; if they delete one, it returns. Take such moves back? (type 'yes' to accept): ";
            if !accepted(console, false, question)? {
                let state = format!("slot {slot} stays open, and clients find all its keys");
                return Err(failed(format!("the move was not taken back: {state}. {}", progress(at))));
            }
            self.is_accepted = true;
        }
        let (back, mut gathered) = (Move { slot, from: it.to, to: it.from }, Gathered::default());
        // From here on a request to stop waits for the end of a step.
        if console.stopped() {
            return Err(stopped(survey, it, &MoveStep::Waiting, at));
        }
        let work = (&back, &*repair, Transport::MigrateOrCarry);
        let writes = count_writes(operator.master(&it.from)?)?;
        let ended = slots.execute(console, survey, operator, work, &mut gathered, at);
        // A client that deletes a key before it is back leaves no trace but this count.
        match writes {
            _ if gathered.keys == 0 => {}
            Err(why) => slots.doubts.push(format!(
                "It is not known whether clients have deleted keys of slot {slot} that are back now: {why}"
            )),
            _ if operator.master(&it.from).and_then(count_writes).is_ok_and(|now| now == writes) => {}
            _ => slots.doubts.push(format!(
                "Slot {slot} may lack deletions and other changes of {}: clients wrote at {from} while the keys came back",
                counted(gathered.keys, "key")
            )),
        }
        let error = match (ended, misplaced::left(&gathered.left)) {
            (Ok(Some(MoveStep::Closed)), _) if at.0 + 1 < at.1 => {
                return Err(stopped(survey, it, &MoveStep::Closed, at));
            }
            (Ok(None | Some(MoveStep::Closed)), None) => return Ok(()),
            (Ok(None), Some(text)) => failed(text),
            (Ok(Some(_)), _) => Error::Interrupted("stopped".into()),
            (Err(e), _) => failed(format!(
                "the move of slot {slot} cannot be taken back: {e}\nChange one of the two nodes so that it can take the keys"
            )),
        };
        let state = match operator.send_commands(&set_of([slot]), &SlotMove::new(it.from, it.to).opening()) {
            Ok(()) => {
                format!("Slot {slot} is open again, and clients find all its keys, at the source or by ASK")
            }
            Err(e) => {
                format!("Clients may miss the keys at {to}, because the slot was not opened again: {e}")
            }
        };
        Err(error.reworded(|error| format!("{error}.\n{state}. {}", progress(at))))
    }
}

/// Whether the source still owns the slot, and the target still imports it.
fn is_undecided(operator: &mut Operator, it: &Move) -> Result<bool> {
    let slot = Slot::new(it.slot);
    let source = operator.master(&it.from)?.view()?.saved;
    let owns = source.nodes.iter().any(|n| n.id == it.from && n.slots.contains(slot));
    Ok(owns && operator.master(&it.to)?.view()?.saved.importing.contains_key(&slot))
}

/// Whether `receiver` would evict keys to make room for those that `holder` has of a slot. A node that
/// does not evict refuses them instead.
fn would_evict(operator: &mut Operator, slot: u16, holder: &NodeId, receiver: &NodeId) -> Result<bool> {
    evicting(operator, receiver, &[slot])?.map_or(Ok(false), |it| it.evicts_for(operator.master(holder)?))
}

/// Returns this master if it evicts keys when it is full.
fn evicting<'a>(operator: &mut Operator, id: &NodeId, slots: &'a [u16]) -> Result<Option<Receiver<'a>>> {
    // A master that has ended gets no keys. The move waits for its replica.
    let Ok(master) = operator.master(id) else { return Ok(None) };
    match Receiver::read(master, slots) {
        Err(Error::Io(_, io::ErrorKind::ConnectionRefused)) => Ok(None),
        // A master that has only stalled would get the keys unchecked, and evict others.
        read => read,
    }
}

fn progress((done, all): (usize, usize)) -> String {
    format!("Open slots that are repaired: {done} of {all}")
}
