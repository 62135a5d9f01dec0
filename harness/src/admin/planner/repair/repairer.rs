//! Chooses the owner and the steps for each slot that needs a repair. `slotproof cluster fix` sends these
//! steps, and `slotproof plan fix` prints them.
//!
//! The usual repair of the recipe is explored from the state of the real cluster. If it does harm there,
//! other steps with the same owner are searched. **`cluster fix` holds no repair back for lack of a proof**,
//! because the cluster may be down meanwhile. The verdict says what is known about it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::rc::Rc;
use std::time::{Duration, Instant};

use slotproof_model::NodeId;
use slotproof_model::recipe::{Attempt, Diagnosis, Masters, Step, Trouble, share_out};

use super::super::laboratory::Laboratory;
use super::super::tried::Harm;
use super::search::{Explored, Found, NEEDED, Patient};
use crate::admin::manager::troubles::{Holders, masters, troubles};
use crate::admin::manager::{Event, EventKind, Member, Survey, set_of};
use crate::admin::observe::Reading;
use crate::admin::planner::snapshot::Snapshot;
use crate::admin::{Result, failed};

/// The parts of the whole time that the usual repair of one kind of trouble gets, and a search for
/// another one.
const USUAL_SHARE: u32 = 4;
const SEARCH_SHARE: u32 = 10;

/// Why the repair of a slot between linearizable shards needs no search.
pub(super) const BY_SPLIT: &str = "by the theorem of the split";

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
    /// The slot is split between linearizable shards, where no command loses a key.
    Split,
    /// Holds the worst harm that was found, and whether a whole search has shown that no key is destroyed.
    Harmful(Harm, bool),
    /// The steps only close the slot at a former source, which no world can say.
    OnlyCloses,
    /// Holds the reason.
    NotExplored(String),
}

/// Explores each kind of trouble once, within one time limit.
pub(crate) struct Repairer {
    time: Duration,
    /// The time that searches have taken. Questions and real repairs do not count.
    spent: Duration,
    /// The cluster, or the reason for which it is not known.
    pub(super) snapshot: Result<Snapshot>,
    pub(crate) masters: Masters,
    /// The masters of linearizable shards.
    linearizable: BTreeSet<NodeId>,
    /// The keys that were counted, and the slots with any trouble, at the last [`Self::look`].
    keys: Holders,
    pub(crate) troubles: BTreeMap<u16, Trouble>,
    known: BTreeMap<(Trouble, NodeId), Rc<CheckedRepair>>,
}

impl Repairer {
    pub(crate) fn new(time: Duration) -> Self {
        Self {
            time,
            spent: Duration::ZERO,
            snapshot: Ok(Snapshot::default()),
            masters: Masters::default(),
            linearizable: BTreeSet::new(),
            keys: Holders::new(),
            troubles: BTreeMap::new(),
            known: BTreeMap::new(),
        }
    }

    /// Begins with another state of the cluster, in which these keys were counted.
    ///
    /// # Errors
    /// When a node has not answered in time, so that the survey has lost it.
    pub(crate) fn look(&mut self, survey: &mut Survey, keys: Holders) -> Result<()> {
        self.troubles =
            troubles(survey, |slot| keys.get(&slot).into_iter().flatten().map(|(id, _)| *id).collect());
        (self.masters, self.keys) = (masters(survey), keys);
        let has_view = |it: &mut Member| Reading::take(&mut it.peer).ok()?.member_of().and(Some(it.id));
        self.linearizable = survey.masters_mut().filter_map(has_view).collect();
        let members = survey.members.len();
        self.snapshot = match Snapshot::read(survey) {
            Err(e) if survey.members.len() < members => return Err(e),
            read => read,
        };
        self.known.clear();
        Ok(())
    }

    pub(crate) fn trouble(&self, slot: u16) -> Trouble {
        self.troubles.get(&slot).cloned().unwrap_or_default()
    }

    pub(crate) fn keys_at(&self, slot: u16, at: &NodeId) -> usize {
        self.keys.get(&slot).into_iter().flatten().find(|(id, _)| id == at).map_or(0, |(_, keys)| *keys)
    }

    /// Returns the master that is to own a slot, if any has a tie to it. An interrupted move is finished.
    pub(crate) fn owner(&self, survey: &Survey, slot: u16) -> Option<NodeId> {
        let trouble = self.trouble(slot);
        match trouble.diagnosis() {
            Diagnosis::Halfway { to, .. } => Some(to),
            _ => trouble.keeper(|id| (self.keys_at(slot, id), survey.member(id).map_or(0, |m| m.epoch))),
        }
    }

    /// Groups slots by their trouble and their future owner. Slots without a tie to any master go to the
    /// masters with the fewest slots.
    pub(crate) fn assign(
        &self,
        survey: &Survey,
        slots: &[u16],
    ) -> Result<BTreeMap<(Trouble, NodeId), Vec<u16>>> {
        let owners = Vec::from_iter(slots.iter().map(|slot| self.owner(survey, *slot)));
        let mut sizes = survey.masters().map(|m| (m.id, m.slots.len())).collect();
        let mut spare = share_out(&mut sizes, owners.iter().filter(|id| id.is_none()).count()).into_iter();
        let mut groups: BTreeMap<_, Vec<u16>> = BTreeMap::new();
        for (&slot, owner) in slots.iter().zip(owners) {
            let owner = owner.or_else(|| spare.next()).ok_or_else(|| failed("no master answers"))?;
            groups.entry((self.trouble(slot), owner)).or_default().push(slot);
        }
        Ok(groups)
    }

    /// Returns the steps that make `owner` the owner of a slot, and whether they were checked just now.
    pub(crate) fn check(&mut self, slot: u16, owner: NodeId) -> (Rc<CheckedRepair>, bool) {
        let trouble = &self.trouble(slot);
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

    /// Whether the rules of the split decide over each key of a slot. A key at a master without a mark or a claim is no
    /// part of the slot. Two owners may each have founded it, and without an owner its home may be lost.
    fn is_split(&self, trouble: &Trouble, owner: NodeId) -> bool {
        let has_tie =
            |id: &NodeId| trouble.owners.contains(id) || trouble.importing.iter().any(|(at, _)| at == id);
        trouble.nodes().iter().chain([&owner]).all(|id| self.linearizable.contains(id))
            && trouble.owners.len() == 1
            && trouble.holders.iter().all(has_tie)
    }

    /// Returns better steps than the usual ones if there are any, and the verdict.
    fn explore(
        &self,
        slot: u16,
        trouble: &Trouble,
        owner: NodeId,
        usual: &[Step],
    ) -> (Option<Vec<Step>>, Verdict) {
        if self.is_split(trouble, owner) {
            return (None, Verdict::Split);
        }
        let not_explored = |why: &str| (None, Verdict::NotExplored(why.into()));
        let left = self.time.saturating_sub(self.spent);
        let snapshot = match (&self.snapshot, trouble.diagnosis()) {
            _ if left.is_zero() => return not_explored("the time limit was reached"),
            (_, Diagnosis::StaleSource(_)) => return (None, Verdict::OnlyCloses),
            (Err(why), _) => return not_explored(&why.to_string()),
            (Ok(snapshot), _) => snapshot,
        };
        let slots = (&set_of([slot]), &set_of(self.troubles.keys().copied()));
        let patient = Patient::new(snapshot, &self.masters, trouble, slots, owner);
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
        if let Ok(Some(found)) = patient.search(&mut laboratory, keep) {
            return (Some(found.steps.clone()), Verdict::Safe(found));
        }
        // The first search has ended at the first harm, which need not be the worst.
        let (steps, is_loss) = ((usual.to_vec(), attempt), |harm, _| harm >= Harm::KeyLost);
        let worse = (harm < Harm::KeyLost)
            .then(|| patient.explore_beyond(&mut laboratory, self.time / USUAL_SHARE, steps, is_loss));
        let verdict = match worse {
            Some(Ok(Explored::Harms(finding))) => Verdict::Harmful(finding.harm, false),
            other => Verdict::Harmful(harm, matches!(other, Some(Ok(Explored::Heals(_))))),
        };
        (None, verdict)
    }
}

impl CheckedRepair {
    /// Returns the result of its search, if that has shown that it loses and hides no key.
    pub(super) fn proof(&self) -> Option<&Found> {
        if let Verdict::Safe(found) = &self.verdict { Some(found) } else { None }
    }

    /// Whether the theorem of the split covers it, so that no world was searched.
    pub(crate) fn is_split(&self) -> bool {
        matches!(self.verdict, Verdict::Split)
    }

    /// Whether it is known to destroy no key. It may leave a misplaced one for a later step.
    pub(crate) fn destroys_nothing(&self) -> bool {
        match self.verdict {
            Verdict::Safe(_) | Verdict::Split | Verdict::OnlyCloses => true,
            Verdict::Harmful(_, spares_keys) => spares_keys,
            Verdict::NotExplored(_) => false,
        }
    }
}

impl From<&CheckedRepair> for Event {
    fn from(repair: &CheckedRepair) -> Self {
        Self::new(
            if repair.proof().is_some() || repair.is_split() { EventKind::Ok } else { EventKind::Warning },
            repair,
        )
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
            Verdict::Split => write!(f, "{subject} loses no key whatever clients do meanwhile, {BY_SPLIT}."),
            Verdict::OnlyCloses => {
                write!(f, "{subject} was not explored: in a world only an owner migrates a slot.")
            }
            Verdict::Harmful(harm, _) => write!(
                f,
                "{subject} was explored, and can end like this: {}. No better one was found.",
                harm.sentence()
            ),
            Verdict::NotExplored(why) => write!(f, "{subject} was not explored: {why}."),
        }
    }
}
