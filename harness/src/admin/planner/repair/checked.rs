//! Checks the repairs of `slotproof cluster fix` before they are sent.
//!
//! The usual repair of the recipe is explored from the state of the real cluster. If it does harm there,
//! other steps with the same owner are searched. **A repair is never held back for lack of a proof**,
//! because the cluster may be down meanwhile. The verdict says what is known about it.

use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::time::{Duration, Instant};

use slotproof_model::recipe::{Attempt, Diagnosis, Masters, Step, Trouble};
use slotproof_model::{NodeId, SlotSet};

use super::super::laboratory::Laboratory;
use super::super::tried::Harm;
use super::search::{Executor, Explored, Found, NEEDED, Patient};
use crate::admin::Result;
use crate::admin::manager::{Event, EventKind, Survey, set_of};
use crate::admin::planner::snapshot::Snapshot;

/// The parts of the whole time that the usual repair of one kind of trouble gets, and a search for
/// another one.
const USUAL_SHARE: u32 = 4;
const SEARCH_SHARE: u32 = 10;

/// The steps for all slots with one trouble, and what is known about them.
#[derive(Debug)]
pub(crate) struct CheckedRepair {
    pub(crate) steps: Vec<Step>,
    /// Whether they are [`Trouble::usual`].
    pub(crate) is_usual: bool,
    /// The slot for which they were explored.
    slot: u16,
    verdict: Verdict,
}

#[derive(Debug)]
enum Verdict {
    Safe(Found),
    Harmful(Harm),
    /// Holds the reason.
    NotExplored(String),
}

/// Explores each kind of trouble once, within one time limit.
pub(crate) struct Checker {
    time: Duration,
    /// The time that searches have taken. Questions and real repairs do not count.
    spent: Duration,
    /// The cluster, or the reason for which it is not known.
    snapshot: Result<Snapshot, String>,
    pub(crate) masters: Masters,
    /// The slots with any trouble.
    broken: SlotSet,
    known: BTreeMap<(Trouble, NodeId), Rc<CheckedRepair>>,
}

impl Checker {
    pub(crate) fn new(time: Duration) -> Self {
        let (masters, broken, known) = (Masters::default(), set_of([]), BTreeMap::new());
        Self { time, spent: Duration::ZERO, snapshot: Ok(Snapshot::default()), masters, broken, known }
    }

    /// Begins with another state of the cluster.
    ///
    /// # Errors
    /// When a node has not answered in time, so that the survey has lost it.
    pub(crate) fn look(&mut self, survey: &mut Survey, masters: Masters, broken: SlotSet) -> Result<()> {
        let members = survey.members.len();
        self.snapshot = match Snapshot::read(survey) {
            Err(e) if survey.members.len() < members => return Err(e),
            read => read.map_err(|e| e.to_string()),
        };
        (self.masters, self.broken) = (masters, broken);
        self.known.clear();
        Ok(())
    }

    /// Returns the steps that make `owner` the owner of a slot, and whether they were checked just now.
    pub(crate) fn check(&mut self, slot: u16, trouble: &Trouble, owner: NodeId) -> (Rc<CheckedRepair>, bool) {
        let kind = (trouble.clone(), owner);
        if let Some(known) = self.known.get(&kind) {
            return (Rc::clone(known), false);
        }
        let (usual, begun) = (trouble.usual(owner, &self.masters), Instant::now());
        let (other, verdict) = self.explore(slot, trouble, owner, &usual);
        self.spent += begun.elapsed();
        let repair = Rc::new(CheckedRepair {
            is_usual: other.is_none(),
            steps: other.unwrap_or(usual),
            slot,
            verdict,
        });
        self.known.insert(kind, Rc::clone(&repair));
        (repair, true)
    }

    /// Returns better steps than the usual ones if there are any, and the verdict.
    fn explore(
        &self,
        slot: u16,
        trouble: &Trouble,
        owner: NodeId,
        usual: &[Step],
    ) -> (Option<Vec<Step>>, Verdict) {
        let not_explored = |why: &str| (None, Verdict::NotExplored(why.into()));
        let left = self.time.saturating_sub(self.spent);
        let snapshot = match (&self.snapshot, trouble.diagnosis()) {
            _ if left.is_zero() => return not_explored("the time limit was reached"),
            (_, Diagnosis::StaleSource(_)) => {
                return not_explored("in a world only an owner migrates a slot");
            }
            (Err(why), _) => return not_explored(why),
            (Ok(snapshot), _) => snapshot,
        };
        let slots = (&set_of([slot]), &self.broken);
        let patient = Patient::new(snapshot, &self.masters, trouble, slots, Executor::Tool(owner));
        if !patient.is_whole {
            return not_explored("too many nodes are involved");
        }
        let is_move = matches!(trouble.diagnosis(), Diagnosis::Halfway { to, .. } if to == owner);
        let attempt = if is_move { Attempt::Again } else { Attempt::Strict };
        let mut laboratory = Laboratory::new(left);
        let harm = match patient.explore(&mut laboratory, self.time / USUAL_SHARE, usual.to_vec(), attempt) {
            Ok(Explored::Heals(found)) => {
                return (None, Verdict::Safe(found));
            }
            Ok(Explored::Harms(finding)) => finding.harm,
            Ok(Explored::Incomplete) => return not_explored("its search was cut off"),
            Err(_) => return not_explored("no world can start from this state"),
        };
        let keep = laboratory.left().saturating_sub(self.time / SEARCH_SHARE);
        match patient.search(&mut laboratory, keep) {
            Ok(Some(found)) => (Some(found.steps.clone()), Verdict::Safe(found)),
            _ => (None, Verdict::Harmful(harm)),
        }
    }
}

impl From<&CheckedRepair> for Event {
    fn from(repair: &CheckedRepair) -> Self {
        let is_safe = matches!(repair.verdict, Verdict::Safe(_));
        Self::new(if is_safe { EventKind::Ok } else { EventKind::Warning }, repair)
    }
}

/// Writes the verdict as a line for the operator.
impl fmt::Display for CheckedRepair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = format!("The repair of slot {}, and of each slot in its state,", self.slot);
        match &self.verdict {
            Verdict::Safe(Found { states, may_stop, conditions, .. }) => {
                write!(
                    f,
                    "{subject} was {NEEDED} ({states} states): it loses no key whatever clients do meanwhile."
                )?;
                if *may_stop {
                    write!(f, " If a client writes a key before it has moved, the key has two values.")?;
                }
                conditions.lines().try_for_each(|line| write!(f, "\n    {line}"))
            }
            Verdict::Harmful(harm) => write!(
                f,
                "{subject} was explored, and can end like this: {}. No better one was found.",
                harm.sentence()
            ),
            Verdict::NotExplored(why) => write!(f, "{subject} was not explored: {why}."),
        }
    }
}
