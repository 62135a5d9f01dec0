//! A condition on the state of a world, as a tree that is quick to evaluate.

use super::names::Fact;

/// The greatest number of variables that are visible at one place of a condition.
pub(super) const MAX_VARIABLES: usize = 4;

/// The value of `null`: no node.
pub(crate) const NULL: i64 = -1;
/// The value for a node that has left: no node of the world has its name any more.
pub(crate) const STRANGER: i64 = -2;

/// A condition, as text and as a tree. Every value is a number. Nodes, keys and slots are their
/// positions; a set of them is bits. Types are checked when the text is read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// The condition as the scenario has it.
    pub text: String,
    pub(super) root: Expr,
    pub(super) mentions: Mentions,
}

/// What a condition names. Some options of a world make the answer wrong for certain names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Mentions {
    /// The nodes that the condition names, as bits.
    pub(super) nodes: u8,
    /// Whether the condition names a slot by its number.
    pub(super) slot: bool,
    /// The nodes whose `pfail` or `fail` the condition reads, as bits.
    pub(super) suspected: u8,
    /// The nodes whose records of shard ids the condition reads, as bits.
    pub(super) shards_at: u8,
    pub(super) facts: Vec<Fact>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Expr {
    Value(i64),
    Variable(usize),
    Fact(Fact, Box<[Expr; 2]>),
    Not(Box<Expr>),
    And(Box<[Expr; 2]>),
    Or(Box<[Expr; 2]>),
    If(Box<[Expr; 3]>),
    Compare(Relation, Box<[Expr; 2]>),
    Add(Box<[Expr; 2]>),
    Subtract(Box<[Expr; 2]>),
    /// Evaluates an expression for each member of a set. The variable with this number holds the
    /// member.
    Each(Quantifier, usize, Box<[Expr; 2]>),
    Count(Box<Expr>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relation {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Quantifier {
    Exists,
    All,
    Filter,
}

/// A world at one moment, as a condition reads it.
pub(crate) trait Moment {
    /// Returns the value of a fact. `of` is what stands before the dot, and `with` what stands in
    /// brackets.
    fn value(&self, fact: Fact, of: i64, with: i64) -> i64;
}

impl Condition {
    /// Returns whether the condition holds at a moment.
    pub(crate) fn holds(&self, moment: &impl Moment) -> bool {
        self.root.value(moment, &mut [0; MAX_VARIABLES]) != 0
    }
}

impl Expr {
    fn value(&self, m: &impl Moment, variables: &mut [i64; MAX_VARIABLES]) -> i64 {
        match self {
            Self::Value(value) => *value,
            Self::Variable(n) => variables[*n],
            Self::Fact(fact, on) => {
                let (of, with) = (on[0].value(m, variables), on[1].value(m, variables));
                m.value(*fact, of, with)
            }
            Self::Not(one) => i64::from(one.value(m, variables) == 0),
            Self::And(two) => i64::from(two.iter().all(|e| e.value(m, variables) != 0)),
            Self::Or(two) => i64::from(two.iter().any(|e| e.value(m, variables) != 0)),
            Self::If(three) => {
                let then = if three[0].value(m, variables) != 0 { 1 } else { 2 };
                three[then].value(m, variables)
            }
            Self::Compare(relation, two) => {
                let (a, b) = (two[0].value(m, variables), two[1].value(m, variables));
                i64::from(relation.holds(a, b))
            }
            Self::Add(two) => two[0].value(m, variables).saturating_add(two[1].value(m, variables)),
            Self::Subtract(two) => two[0].value(m, variables).saturating_sub(two[1].value(m, variables)),
            Self::Each(quantifier, variable, of) => {
                let members = of[0].value(m, variables) as u64;
                let mut chosen = 0;
                for member in (0..u64::BITS).filter(|n| members >> n & 1 == 1) {
                    variables[*variable] = member.into();
                    chosen |= u64::from(of[1].value(m, variables) != 0) << member;
                }
                match quantifier {
                    Quantifier::Exists => i64::from(chosen != 0),
                    Quantifier::All => i64::from(chosen == members),
                    Quantifier::Filter => chosen as i64,
                }
            }
            Self::Count(of) => of.value(m, variables).count_ones().into(),
        }
    }
}

impl Relation {
    fn holds(self, a: i64, b: i64) -> bool {
        match self {
            Self::Equal => a == b,
            Self::NotEqual => a != b,
            Self::Less => a < b,
            Self::LessOrEqual => a <= b,
            Self::Greater => a > b,
            Self::GreaterOrEqual => a >= b,
        }
    }
}
