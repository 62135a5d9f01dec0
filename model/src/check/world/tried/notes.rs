//! What a search has tried, in a form that can leave the process.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::PoisonError;
use std::sync::atomic::AtomicBool;

use serde::{Deserialize, Serialize};

use super::{Tried, is, set};
use crate::check::world::World;

/// For each command that was given, by its number: whether a node has accepted it, and all refusals.
pub(crate) type OwnedAnswers = BTreeMap<u16, (bool, BTreeSet<String>)>;

/// The notes of a search.
#[derive(Serialize, Deserialize)]
pub(crate) struct Notes {
    flags: Vec<bool>,
    refused: Vec<Option<String>>,
    answers: OwnedAnswers,
}

impl Tried {
    fn flags(&self) -> impl Iterator<Item = &AtomicBool> {
        let Self {
            finished,
            acted,
            spent,
            excused,
            handed_over,
            asked,
            elected,
            retried,
            demoted,
            elected_alone,
            tested,
            moved,
            waited,
            refused: _,
            answers: _,
        } = self;
        let lists: [&[AtomicBool]; 9] =
            [finished, acted, spent, retried, demoted, elected_alone, tested, moved, waited];
        lists.into_iter().flatten().chain([excused, handed_over, asked, elected])
    }
}

impl World {
    /// Returns how nodes have answered each command, here or in a search whose notes were added.
    pub(crate) fn all_answers(&self) -> OwnedAnswers {
        let mut all = self.tried.answers.lock().unwrap_or_else(PoisonError::into_inner).clone();
        for (command, (accepted, refusals)) in self.contents.answers() {
            let known = all.entry(command).or_default();
            known.0 |= accepted;
            known.1.extend(refusals.into_iter().map(String::from));
        }
        all
    }

    /// Returns all that was tried so far.
    pub(crate) fn notes(&self) -> Notes {
        let refused = self.tried.refused.iter().map(|error| error.get().cloned()).collect();
        Notes { flags: self.tried.flags().map(is).collect(), refused, answers: self.all_answers() }
    }

    /// Adds what another search of this world has tried.
    pub(crate) fn add_notes(&self, notes: Notes) {
        self.tried.flags().zip(notes.flags).filter(|(_, is_set)| *is_set).for_each(|(flag, _)| set(flag));
        for (own, error) in self.tried.refused.iter().zip(notes.refused) {
            if let Some(error) = error {
                own.get_or_init(|| error);
            }
        }
        let mut all = self.tried.answers.lock().unwrap_or_else(PoisonError::into_inner);
        for (command, (accepted, refusals)) in notes.answers {
            let known = all.entry(command).or_default();
            known.0 |= accepted;
            known.1.extend(refusals);
        }
    }
}
