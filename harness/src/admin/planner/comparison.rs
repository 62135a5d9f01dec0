//! Compares the plans of the two ways to move slots, and says which is safer and why.

use std::cmp::Ordering;

use serde::Serialize;
use slotproof_model::recipe::Atomic;

use super::answer::if_fault;
use super::evidence::{Evidence, Totals};
use super::strategy::Strategy;
use super::tried::Harm;

/// The greatest number of faults that the text names for one way. The JSON has all of them.
const MAX_NAMED: usize = 4;

/// The ways in which the slots of a change can move.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Comparison {
    /// The way that the rest of the report is about. It is never [`Strategy::Auto`].
    pub planned: Strategy,
    /// The atomic migration of the planned way: `handover`, `valkey` or `redis`. `None` for key by key.
    pub protocol: Option<&'static str>,
    /// Which way is safer.
    pub safer: Safer,
    /// Why that is so, as a sentence without its full stop.
    pub reason: String,
    /// The versions and options that are assumed for another program than `slotproof cluster`.
    pub program: Option<&'static str>,
    /// What clients notice of the planned way while nothing fails, as a sentence without its full stop.
    pub clients_notice: &'static str,
    /// When the atomic migration is the better choice, if it is possible and not planned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub atomic_advice: Option<String>,
    /// The result of each way that was considered. One that was not explored has no evidence.
    pub ways: Vec<Outcome>,
    /// Whether the text leaves the comparison out, because no server has an atomic migration.
    #[serde(skip)]
    pub(super) is_trivial: bool,
    /// Whether the way is the default or was asked for, so that a short answer gives no reason.
    #[serde(skip)]
    pub(super) is_plain: bool,
}

/// The result of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Safer {
    /// The worst harm of the atomic migration is less.
    Atomic,
    /// The worst harm of a move key by key is less.
    KeyByKey,
    /// Both ways have the same worst harm.
    Neither,
    /// A search that is not complete could change the result.
    Unknown,
    /// Only one way is possible, or was asked for.
    NotCompared,
}

/// What the plan of one way has found. Fields with the names of those of
/// [`Report`](super::Report) mean the same.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Outcome {
    /// The way. It is never [`Strategy::Auto`].
    pub way: Strategy,
    /// The verdict, in one line.
    pub verdict: String,
    /// Whether clients lost or missed no key in anything that was explored.
    pub safe: bool,
    /// Whether each world is [complete](super::Tried::complete), and all checks have a result.
    pub complete: bool,
    /// What the verdict rests on.
    pub evidence: Evidence,
    /// How far its worlds were searched.
    pub worlds: Totals,
    /// The worst that can happen without any fault.
    pub without_faults: Harm,
    /// The worst that can happen with or without a fault.
    pub with_faults: Harm,
    /// Like [`Self::with_faults`], without the harm that files and replicas cause with each way.
    #[serde(skip)]
    pub(super) of_search: Harm,
    /// The faults after which clients notice harm, the worst first.
    pub losses: Vec<Loss>,
    /// Events that were not explored.
    pub not_tried: Vec<String>,
}

/// A fault, and the worst harm that it can do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Loss {
    /// The fault, as part of a sentence. Empty if no fault is needed.
    pub fault: String,
    /// The harm.
    pub harm: Harm,
}

impl Outcome {
    /// Returns what decides a comparison: a loss that needs no fault, and then the worst harm that
    /// clients notice.
    fn rank(&self) -> (Harm, Harm) {
        let from = |harm: Harm, least: Harm| if harm >= least { harm } else { Harm::None };
        (from(self.without_faults, Harm::Unreachable), from(self.of_search, Harm::KeyReturns))
    }

    /// Whether no further search could find a worse harm with a fault.
    fn is_settled(&self) -> bool {
        self.complete || self.of_search == Harm::KeyLost
    }

    /// Describes the worst harm, as a part of a sentence.
    fn worst(&self) -> String {
        match self.rank() {
            (Harm::None, Harm::None) if self.evidence == Evidence::Sampled => {
                "no loss was found, but some worlds were only sampled".into()
            }
            (Harm::None, Harm::None) if self.complete => "the method itself loses no key".into(),
            (Harm::None, Harm::None) => "no loss was found, but a search or a check is incomplete".into(),
            (Harm::None, harm) => format!("at worst {}", harm.sentence()),
            (harm, _) => format!("even without a fault {}", harm.sentence()),
        }
    }
}

/// Returns which way is safer, the reason, and the way that `slotproof cluster` takes. That is the one
/// with less harm. If both have the same, it is the atomic one, unless only the other result is settled.
pub(super) fn compare(atomic: &Outcome, key_by_key: &Outcome) -> (Safer, String, Strategy) {
    let order = atomic.rank().cmp(&key_by_key.rank());
    let safer = match order {
        Ordering::Less if atomic.is_settled() => Safer::Atomic,
        Ordering::Greater if key_by_key.is_settled() => Safer::KeyByKey,
        Ordering::Equal if atomic.is_settled() && key_by_key.is_settled() => Safer::Neither,
        _ => Safer::Unknown,
    };
    let reason = match safer {
        Safer::Neither if atomic.worst() == key_by_key.worst() => {
            format!("with both methods {}", atomic.worst())
        }
        _ => format!("atomically, {}; key by key, {}", atomic.worst(), key_by_key.worst()),
    };
    let is_better = order.then(key_by_key.is_settled().cmp(&atomic.is_settled())).is_le();
    (safer, reason, if is_better { Strategy::Atomic } else { Strategy::KeyByKey })
}

/// Says what clients notice of a way while nothing fails.
pub(super) fn clients_notice(atomic: Option<Atomic>) -> &'static str {
    match atomic {
        None => "Clients get ASK while a slot is open, and TRYAGAIN for a command with several of its keys",
        Some(Atomic::HandOver) => {
            "Clients of these slots wait for a moment at the hand-over, and then get MOVED"
        }
        Some(_) => {
            "The source pauses all its writes while the slots change their owner, and then sends MOVED"
        }
    }
}

impl Comparison {
    /// Like [`Self::choice`], and says nothing about a way that needs no reason.
    pub(super) fn choice_in_short(&self) -> Vec<String> {
        let mut lines = self.choice();
        lines.truncate(if self.is_plain { self.program.iter().count() } else { usize::MAX });
        lines
    }

    /// Says what clients notice, and when another way suits them better.
    pub(super) fn for_clients(&self) -> String {
        let advice = self.atomic_advice.as_ref().map(|advice| format!(" {advice}."));
        format!("{}.{}", self.clients_notice, advice.unwrap_or_default())
    }

    /// Returns the lines that say which way is planned, and why.
    fn choice(&self) -> Vec<String> {
        let mut lines: Vec<String> =
            self.program.iter().map(|it| format!("The plan assumes {it}.")).collect();
        if self.is_trivial {
            return lines;
        }
        let result = match self.safer {
            Safer::Atomic => "The atomic migration is safer on this cluster",
            Safer::KeyByKey => "Key by key is safer on this cluster",
            Safer::Neither => "Neither method is safer on this cluster",
            Safer::Unknown => "It is not known which method is safer on this cluster",
            Safer::NotCompared => "The other method was not explored",
        };
        lines.push(format!("In this plan the slots move {}. {result}: {}.", self.in_words(), self.reason));
        lines
    }

    /// Says how the slots move.
    pub(super) fn in_words(&self) -> &'static str {
        match self.protocol {
            None => "key by key",
            Some(name) if name == Atomic::HandOver.name() => "by hand-over",
            Some(_) => "by atomic migration",
        }
    }

    /// Returns the comparison as lines of text.
    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = [self.choice(), vec![self.for_clients()]].concat();
        for other in self.ways.iter().filter(|it| it.way != self.planned && !it.losses.is_empty()) {
            lines.push(format!("What the other method can do (--migration {} shows the steps):", other.way));
            let named = other.losses.iter().take(MAX_NAMED);
            lines.extend(named.map(|it| format!("    {}: {}.", if_fault(&it.fault), it.harm.sentence())));
            if other.losses.len() > MAX_NAMED {
                lines.push(format!("    And {} more.", other.losses.len() - MAX_NAMED));
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_way_with_less_harm_is_taken_and_the_atomic_one_in_a_tie() {
        use Harm::{KeyLost, KeyReturns, None, Untidy};
        let outcome = |(without_faults, with_faults, complete)| Outcome {
            way: Strategy::Atomic,
            verdict: String::new(),
            safe: with_faults < Harm::Unreachable,
            complete,
            evidence: if complete { Evidence::Explored } else { Evidence::CutOff },
            worlds: Totals::of(&[]),
            without_faults,
            with_faults,
            of_search: with_faults,
            losses: Vec::new(),
            not_tried: Vec::new(),
        };
        for (atomic, key_by_key, safer, taken) in [
            ((None, Untidy, true), (None, None, true), Safer::Neither, Strategy::Atomic),
            ((None, None, true), (None, KeyReturns, true), Safer::Atomic, Strategy::Atomic),
            ((None, KeyLost, true), (None, KeyReturns, true), Safer::KeyByKey, Strategy::KeyByKey),
            ((KeyLost, KeyLost, true), (None, KeyLost, true), Safer::KeyByKey, Strategy::KeyByKey),
            ((None, KeyLost, false), (None, KeyLost, true), Safer::Neither, Strategy::Atomic),
            ((None, None, false), (None, None, true), Safer::Unknown, Strategy::KeyByKey),
            ((None, None, false), (None, KeyLost, true), Safer::Unknown, Strategy::Atomic),
        ] {
            let (found, reason, way) = compare(&outcome(atomic), &outcome(key_by_key));
            assert_eq!((found, way), (safer, taken), "{reason}");
        }
    }
}
