//! A specification as a value: relations over sorts, and actions that change them.

/// The greatest number of variables and constants of a specification.
pub(super) const MOST_NAMES: usize = 16;

/// A specification that has been read. Sorts, names and relations are referred to by their positions.
#[derive(Clone, Debug, Default)]
pub(super) struct Spec {
    /// What must be true of a real cluster, in words. Nothing checks it.
    pub(super) assumptions: Vec<String>,
    pub(super) sorts: Vec<Sort>,
    pub(super) names: Vec<Name>,
    pub(super) relations: Vec<Relation>,
    pub(super) axioms: Vec<Formula>,
    /// What holds at the start. All else is false.
    pub(super) initially: Vec<Update>,
    pub(super) actions: Vec<Action>,
    /// The inductive invariant. The theorems are among its parts.
    pub(super) invariants: Vec<Invariant>,
    /// What the fair actions lead to, in words and as a formula.
    pub(super) goals: Vec<(String, Formula)>,
}

#[derive(Clone, Debug)]
pub(super) struct Sort {
    pub(super) name: String,
    pub(super) is_ordered: bool,
}

/// A variable or a constant.
#[derive(Clone, Debug)]
pub(super) struct Name {
    pub(super) text: String,
    pub(super) sort: usize,
    pub(super) is_constant: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Relation {
    pub(super) name: String,
    pub(super) kind: Kind,
    pub(super) sorts: Vec<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// It never changes.
    Given,
    /// It belongs to the node of its first argument.
    State,
    /// Data or history, which no node reads.
    Hidden,
    /// What a message says. It stays true, so the message may be lost, repeated or late.
    Fact,
}

#[derive(Clone, Debug)]
pub(super) enum Formula {
    Holds(usize, Vec<usize>),
    Equal(usize, usize),
    Less(usize, usize),
    Not(Box<Self>),
    And(Vec<Self>),
    Or(Vec<Self>),
    For(Quantifier, usize, Box<Self>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Quantifier {
    All,
    Some,
    /// More than half of the first sort.
    Most,
}

/// `set` or `tell`. All updates of an action read the state before it.
#[derive(Clone, Debug)]
pub(super) struct Update {
    pub(super) relation: usize,
    pub(super) arguments: Vec<usize>,
    /// The arguments that stand for each element of their sort.
    pub(super) each: Vec<usize>,
    pub(super) value: Formula,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Action {
    pub(super) name: String,
    /// Whether a node takes it. That node is its first parameter.
    pub(super) is_of_node: bool,
    pub(super) is_fair: bool,
    pub(super) parameters: Vec<usize>,
    /// What must happen at a real node in a step with this action.
    pub(super) event: Option<String>,
    /// The conditions that the node checks, each with its text.
    pub(super) required: Vec<(Formula, String)>,
    /// The conditions that its shell or its environment is assumed to guarantee.
    pub(super) assumed: Vec<Formula>,
    pub(super) updates: Vec<Update>,
}

#[derive(Clone, Debug)]
pub(super) struct Invariant {
    pub(super) name: String,
    /// What it says, if it is a theorem.
    pub(super) words: Option<String>,
    pub(super) formula: Formula,
}

impl Formula {
    pub(super) fn reads(&self, relation: usize) -> bool {
        self.has_atom(&|atom| matches!(atom, Self::Holds(read, _) if *read == relation))
    }

    /// Whether a variable or a constant occurs in the formula.
    pub(super) fn names(&self, name: usize) -> bool {
        self.has_atom(&|atom| match atom {
            Self::Holds(_, arguments) => arguments.contains(&name),
            Self::Equal(a, b) | Self::Less(a, b) => [*a, *b].contains(&name),
            _ => false,
        })
    }

    fn has_atom(&self, is_meant: &dyn Fn(&Self) -> bool) -> bool {
        match self {
            Self::Holds(..) | Self::Equal(..) | Self::Less(..) => is_meant(self),
            Self::Not(inner) | Self::For(_, _, inner) => inner.has_atom(is_meant),
            Self::And(all) | Self::Or(all) => all.iter().any(|it| it.has_atom(is_meant)),
        }
    }
}

impl Action {
    pub(super) fn conditions(&self) -> impl Iterator<Item = &Formula> {
        self.required.iter().map(|(formula, _)| formula).chain(&self.assumed)
    }
}

impl Spec {
    /// Whether a node can take an action alone. It must read and change only its own state, and never rely
    /// on the absence of a message. This is why each real node can be checked without the others.
    pub(super) fn is_local(&self, action: &Action) -> bool {
        let Some(&node) = action.parameters.first() else { return false };
        let reads = |formula: &Formula, sign| self.reads_only(node, formula, sign);
        let changes_own = |update: &Update| match self.relations[update.relation].kind {
            Kind::State => {
                update.arguments.first() == Some(&node)
                    && reads(&update.value, true)
                    && reads(&update.value, false)
            }
            Kind::Fact => reads(&update.value, true),
            Kind::Hidden | Kind::Given => true,
        };
        action.required.iter().all(|(formula, _)| reads(formula, true))
            && action.updates.iter().all(changes_own)
            && (action.assumed.is_empty() || action.event.is_some())
    }

    fn reads_only(&self, node: usize, formula: &Formula, is_positive: bool) -> bool {
        match formula {
            Formula::Holds(relation, arguments) => match self.relations[*relation].kind {
                Kind::Given => true,
                Kind::State => arguments.first() == Some(&node),
                Kind::Fact => is_positive,
                Kind::Hidden => false,
            },
            Formula::Equal(..) | Formula::Less(..) => true,
            Formula::Not(inner) => self.reads_only(node, inner, !is_positive),
            Formula::And(all) | Formula::Or(all) => {
                all.iter().all(|it| self.reads_only(node, it, is_positive))
            }
            Formula::For(_, name, inner) => *name != node && self.reads_only(node, inner, is_positive),
        }
    }
}
