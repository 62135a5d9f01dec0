//! A small world of a plan, with the fault that may happen in it.

use slotproof_model::NodeId;
use slotproof_model::check::scenario::Scenario;

use super::cast::rules_of;
use super::crashes::{Combination, End, Kind};
use super::draft::Draft;
use super::faults::Faults;
use super::rules_used::RulesUsed;
use super::settings::Guess;
use super::snapshot::Node;
use super::words::Words;

/// A small world, and the fault that may happen in it.
#[derive(Clone, Debug)]
pub(super) struct Trial {
    /// The fault, as part of a sentence: `127.0.0.1:7000 restarts`. Empty if no fault may happen.
    pub(super) fault: String,
    pub(super) scenario: Scenario,
    /// The other values of unknown directives with which it is explored too.
    pub(super) guesses: Vec<Guess>,
    pub(super) words: Words,
    /// The hazard that explains a loss in this world, if there is one.
    pub(super) hazard: Option<&'static str>,
    /// The crashes that may happen in it.
    pub(super) crashes: Vec<Kind>,
    /// Its place in the order of the worlds.
    pub(super) round: Round,
    /// A scenario with the same crashes, in which the change is not made.
    pub(super) without_change: Option<Scenario>,
    /// The rules that stand for its servers.
    pub(super) rules: Vec<RulesUsed>,
    /// Whether a master starts again in it, although its fault says that the master ends for good.
    pub(super) spares_a_death: bool,
}

/// The rounds in which worlds are explored. The results of one round can make later worlds needless.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Round {
    /// Worlds without faults, and small ones with one fault.
    #[default]
    First,
    /// Worlds with a late heartbeat or a slow replica, and at most one crash.
    Delays,
    /// Larger worlds with one crash.
    Second,
    /// Worlds with this number of crashes, in which one thing happens at a time.
    Orderly(u8),
    /// Worlds with this number of crashes, in which everything races with the messages.
    Racing(u8),
}

impl Trial {
    pub(super) fn new(fault: impl Into<String>, draft: &Draft<'_>) -> Self {
        let (scenario, words) = (draft.scenario(), draft.cast.words());
        Self {
            fault: fault.into(),
            scenario,
            guesses: draft.guesses(),
            words,
            hazard: None,
            crashes: Vec::new(),
            round: Round::First,
            without_change: None,
            rules: draft.rules_used(),
            spares_a_death: false,
        }
    }

    /// Returns this trial with other values for the directives that are not known.
    pub(super) fn variant(&self, guess: &Guess) -> Self {
        let fault = format!("{}, while the nodes have {}", self.fault, guess.words.join(" and "));
        let mut variant = Self { fault, guesses: Vec::new(), ..self.clone() };
        variant.scenario.directives.extend(guess.tables.clone());
        variant
    }

    /// Returns the trials of a world with these crashes.
    ///
    /// A world with several crashes is often too large for the time of a plan, and a search that is
    /// cut off sees few runs to their end. So it is first explored with one thing at a time. Several
    /// crashes can also do harm that is not due to the change. So they are tried without it too, with
    /// a key at each of the masters `holders`.
    pub(super) fn of_crashes(crashes: &Combination<'_>, draft: &Draft<'_>, holders: &[NodeId]) -> Vec<Self> {
        let trial = |round, draft: &Draft<'_>| {
            let is_compared = crashes.count() > 1 && !holders.is_empty();
            let without_change = is_compared.then(|| draft.without_change(holders).scenario());
            Self { crashes: crashes.kinds(), round, without_change, ..Self::new(crashes.text(), draft) }
        };
        match crashes.count() {
            1 => vec![trial(if crashes.has(End::Return) { Round::Second } else { Round::First }, draft)],
            count => {
                let mut orderly = draft.clone();
                orderly.options.one_at_a_time = true;
                vec![trial(Round::Orderly(count), &orderly), trial(Round::Racing(count), draft)]
            }
        }
    }
}

impl Faults {
    /// Returns the world in which nodes lose power, if that is to be explored. `when` is a part of
    /// the sentence that describes the fault.
    pub(super) fn power(self, quiet: &Draft<'_>, when: &str) -> Option<Trial> {
        (self.power_failures > 0).then(|| {
            let fault = format!("a node loses power{when} and restarts at once");
            let world = quiet.with_short_fault(|it| &mut it.power_failures, self.power_failures);
            let hazard = can_forget_setslot(quiet).then_some("H21");
            Trial { hazard, ..Trial::new(fault, &world) }
        })
    }

    /// Returns the world in which nodes are cut off, if that is to be explored.
    ///
    /// Only what a node sends is held up. If it received nothing either, nothing more could happen:
    /// such a message is like one that arrives later. While one direction of a connection is cut,
    /// the messages of both may be lost, and no MIGRATE gets through.
    pub(super) fn cut(self, quiet: &Draft<'_>) -> Option<Trial> {
        let fault = "a node is partitioned from the others for less than the node timeout";
        (self.cuts > 0).then(|| Trial::new(fault, &quiet.with_short_fault(|it| &mut it.cuts_out, self.cuts)))
    }
}

/// Whether a power failure can undo a SETSLOT in this world (H21).
fn can_forget_setslot(draft: &Draft<'_>) -> bool {
    let forgets = |node: &&Node| !rules_of(node, draft.rules).setslot_fsyncs;
    draft.script.iter().any(|line| line.contains("SETSLOT")) && draft.cast.nodes.iter().any(forgets)
}
