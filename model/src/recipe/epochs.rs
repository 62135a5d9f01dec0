//! When the target of a move may take the slot.
//!
//! SETSLOT NODE raises the config epoch of the target above all epochs that the target knows. If it
//! does not know that of the source yet, a late packet of the source takes the slot back. The target
//! then deletes the keys that it has just received. With Redis 7.0 this happens if a slot moves back
//! and forth within tens of milliseconds.

/// The epochs that decide whether the claim of a target wins against that of its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Epochs {
    /// The config epoch of the source.
    pub source: u64,
    /// The config epoch of the target.
    pub target: u64,
    /// The current epoch of the target.
    pub current: u64,
}

#[derive(Clone, Copy)]
enum Term {
    Source,
    Target,
    Current,
    Zero,
}

#[derive(Clone, Copy)]
enum Relation {
    AtLeast,
    Differs,
    Equals,
}

/// The condition, for real nodes and for worlds. In each row at least one comparison must hold.
const CLAIM_WINS: [&[(Term, Relation, Term)]; 2] = [
    &[(Term::Current, Relation::AtLeast, Term::Source)],
    // A node that has the greatest epoch keeps it, unless that is 0.
    &[(Term::Target, Relation::Differs, Term::Source), (Term::Target, Relation::Equals, Term::Zero)],
];

impl Epochs {
    /// Takes the config epochs of the source and the target, and the current epoch of the target.
    pub fn new(source: u64, target: u64, current: u64) -> Self {
        Self { source, target, current }
    }

    /// Whether SETSLOT NODE gives the target a greater config epoch than the source has.
    pub fn claim_wins(self) -> bool {
        let value = |term| match term {
            Term::Source => self.source,
            Term::Target => self.target,
            Term::Current => self.current,
            Term::Zero => 0,
        };
        let holds = |&(left, relation, right): &(Term, Relation, Term)| match relation {
            Relation::AtLeast => value(left) >= value(right),
            Relation::Differs => value(left) != value(right),
            Relation::Equals => value(left) == value(right),
        };
        CLAIM_WINS.iter().all(|row| row.iter().any(holds))
    }

    /// Returns [`Self::claim_wins`] as a condition of a world, about the nodes with these names.
    pub(super) fn condition(source: &str, target: &str) -> String {
        let text = |term| match term {
            Term::Source => format!("{source}.epoch"),
            Term::Target => format!("{target}.epoch"),
            Term::Current => format!("{target}.current_epoch"),
            Term::Zero => "0".into(),
        };
        let comparison = |&(left, relation, right): &(Term, Relation, Term)| {
            let sign = match relation {
                Relation::AtLeast => ">=",
                Relation::Differs => "!=",
                Relation::Equals => "==",
            };
            format!("{} {sign} {}", text(left), text(right))
        };
        let row = |row: &[(Term, Relation, Term)]| match row {
            [one] => comparison(one),
            _ => format!("({})", row.iter().map(comparison).collect::<Vec<_>>().join(" || ")),
        };
        CLAIM_WINS.map(row).join(" && ")
    }
}
