//! The two specifications, and the views of the job that searches use.

use std::sync::{Arc, LazyLock};

use super::language::{Relation, Spec};
use super::parse::parse;
use super::small::{Cluster, SmallModel};
use super::smt::Obligation;
use super::view::View;

/// A specification of the hand-over, with a view of it that is small enough for a search.
#[derive(Clone, Debug)]
pub struct Part {
    name: &'static str,
    text: Arc<str>,
    /// What the solver checks.
    pub(super) whole: Arc<Spec>,
    /// What searches use.
    pub(super) spec: Arc<Spec>,
    view: &'static View,
    cluster: &'static Cluster,
}

pub(super) const SOURCE: &[&[usize]] = &[&[0], &[1], &[4]];
pub(super) const TARGET: &[&[usize]] = &[&[2], &[3]];

const FIVE_NODES: Cluster = Cluster {
    about: "two masters with a replica each, one more that joins",
    sorts: &[&["S", "R", "T", "Q", "J"], &["0", "1", "2"], &["stay", "move"], &["k"], &["1", "2", "3"]],
    constants: &[("T", 2)],
    given: &[
        ("source", SOURCE),
        ("target", TARGET),
        ("named", &[&[0], &[1], &[2], &[3]]),
        ("files", &[&[0], &[3]]),
        ("leads", &[&[2, 0], &[1, 1], &[3, 2]]),
    ],
    unknown: Some((
        "stays",
        &[
            ("owns", SOURCE),
            ("imports", TARGET),
            ("stored", TARGET),
            ("copy", TARGET),
            ("saved", TARGET),
            ("target_wiped", &[&[]]),
        ],
    )),
    relies_on: Some("choice"),
};

fn is_of_ballots(relation: &Relation) -> bool {
    ["leads", "done", "proposal", "voted", "skips", "chosen", "forgot"].contains(&relation.name.as_str())
}

/// Whether a relation concerns no ballot, no single write and no single epoch.
fn is_of_nodes(relation: &Relation) -> bool {
    !is_of_ballots(relation) && relation.sorts.iter().all(|sort| *sort == 0)
}

/// Without these relations, each node may act as a master at any time.
fn is_explored(relation: &Relation) -> bool {
    is_of_nodes(relation) && !["master", "forwards", "target_restarted"].contains(&relation.name.as_str())
}

fn is_of_shards(relation: &Relation) -> bool {
    let of_data = ["copy", "saved", "lost", "source_wiped", "target_wiped"];
    is_explored(relation) && !of_data.contains(&relation.name.as_str())
}

fn is_of_keys(relation: &Relation) -> bool {
    let of_clients = ["owns", "late_write", "late_claim", "stale_read", "early_answer"];
    is_explored(relation) && !of_clients.contains(&relation.name.as_str())
}

pub(super) static JOB: LazyLock<Part> = LazyLock::new(|| {
    let view = &View { keeps: is_of_shards, ends_before: None };
    Part::built_in("job", include_str!("job.spec"), view, &FIVE_NODES)
});

pub(super) static BALLOTS: LazyLock<Part> = LazyLock::new(|| {
    let view = &View { keeps: is_of_ballots, ends_before: Some("forget_votes") };
    let cluster =
        &Cluster { about: "five voters, three ballots", unknown: None, relies_on: None, ..FIVE_NODES };
    Part::built_in("ballots", JOB.text(), view, cluster)
});

static KEYS: LazyLock<Part> = LazyLock::new(|| {
    let view = &View { keeps: is_of_keys, ends_before: None };
    let cluster = &Cluster {
        about: "two masters with a replica each, one node of each shard without files",
        ..FIVE_NODES
    };
    Part::built_in("keys", JOB.text(), view, cluster)
});

/// The views `shards` and `keys` together, with masters and forwarding. A real node is compared
/// with this view and with `ballots`.
pub(super) static NODES: LazyLock<Arc<Spec>> = LazyLock::new(|| {
    let view = View { keeps: is_of_nodes, ends_before: None };
    view.of(&JOB.whole).unwrap_or_else(|why| panic!("job.spec, {why}")).into()
});

static CLAIMS: LazyLock<Part> = LazyLock::new(|| {
    let cluster = &Cluster {
        about: "three owners, four epochs, two further nodes",
        sorts: &[&["first", "second", "third"], &["1", "2", "3", "4"], &["A", "B"]],
        constants: &[],
        given: &[],
        unknown: None,
        relies_on: None,
    };
    Part::built_in(
        "claims",
        include_str!("claims.spec"),
        &View { keeps: |_| true, ends_before: None },
        cluster,
    )
});

/// Worlds explore the code of the following specifications, so they need no cluster of their own.
const NO_CLUSTER: Cluster = Cluster {
    about: "one element of each sort",
    sorts: &[&["0"] as &[&str]; 6],
    constants: &[],
    given: &[],
    unknown: None,
    relies_on: None,
};

fn without_cluster((name, text): (&'static str, &str)) -> Part {
    Part::built_in(name, text, &View { keeps: |_| true, ends_before: None }, &NO_CLUSTER)
}

static OF_VIEWS: LazyLock<[Part; 3]> = LazyLock::new(|| {
    [
        ("views", include_str!("views.spec")),
        ("first", include_str!("first.spec")),
        ("compare", include_str!("compare.spec")),
    ]
    .map(without_cluster)
});

impl Part {
    /// Returns what a solver has to prove of a linearizable shard: `views`, `first` for its first view, and
    /// `compare` for its restarts.
    pub fn of_views() -> Vec<Self> {
        OF_VIEWS.to_vec()
    }

    /// Returns what a solver has to prove of [the split](crate::split): `split`, and `founding` for its first home.
    pub fn of_split() -> Vec<Self> {
        [("split", include_str!("split.spec")), ("founding", include_str!("founding.spec"))]
            .map(without_cluster)
            .into()
    }

    /// Returns what a solver has to prove: `job`, and `claims`, which assumes the theorems of `job`.
    pub fn specifications() -> Vec<Self> {
        vec![JOB.clone(), CLAIMS.clone()]
    }

    /// Returns what a search explores: `ballots`, `shards`, `claims` and `keys`. All but `claims`
    /// are views of `job`, and have the text, the theorems and the obligations of the whole job.
    pub fn all() -> Vec<Self> {
        vec![BALLOTS.clone(), Self { name: "shards", ..JOB.clone() }, CLAIMS.clone(), KEYS.clone()]
    }

    pub(super) fn built_in(
        name: &'static str,
        text: &str,
        view: &'static View,
        cluster: &'static Cluster,
    ) -> Self {
        let whole = parse(text).unwrap_or_else(|why| panic!("{name}, {why}"));
        let spec = view.of(&whole).unwrap_or_else(|why| panic!("{name}, {why}"));
        Self { name, text: text.into(), whole: whole.into(), spec: spec.into(), view, cluster }
    }

    /// Returns a variant of this part with another text.
    ///
    /// # Errors
    /// If the text is malformed, or has other sorts or relations.
    pub fn with_text(&self, text: &str) -> Result<Self, String> {
        let frame = |spec: &Spec| {
            (
                spec.sorts.len(),
                spec.relations.iter().map(|it| (it.name.clone(), it.sorts.clone())).collect::<Vec<_>>(),
            )
        };
        let whole = parse(text)?;
        if frame(&whole) != frame(&self.whole) {
            return Err("the sorts or the relations differ".into());
        }
        Ok(Self { text: text.into(), spec: self.view.of(&whole)?.into(), whole: whole.into(), ..*self })
    }

    /// The name of the part.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// The specification itself.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns what the theorems say.
    pub fn theorems(&self) -> impl Iterator<Item = &str> {
        self.whole.invariants.iter().filter_map(|invariant| invariant.words.as_deref())
    }

    /// Returns the names of those theorems that [`Self::small_model`] judges.
    pub fn explored_theorems(&self) -> impl Iterator<Item = &str> {
        self.spec.invariants.iter().filter(|it| it.words.is_some()).map(|it| it.name.as_str())
    }

    /// Returns what the theorems assume of a real cluster, with the promises of the server.
    pub fn assumptions(&self) -> impl Iterator<Item = &str> {
        self.whole.assumptions.iter().map(String::as_str)
    }

    /// Returns what the fair actions lead to. Only [`SmallModel::explore`] checks it.
    pub fn goal(&self) -> Option<&str> {
        self.spec.goals.first().map(|(words, _)| words.as_str())
    }

    /// Returns the questions by which a solver shows that the invariant is inductive.
    pub fn obligations(&self) -> Vec<Obligation> {
        self.whole.obligations()
    }

    /// Returns the whole specification in the language of Ivy.
    pub fn ivy(&self) -> String {
        self.whole.ivy(self.name)
    }

    /// Takes steps such as `write(S, k)` in the whole specification for the small cluster. Returns
    /// the names of the theorems that are false at their end.
    ///
    /// # Errors
    /// If a step is unknown, or its conditions do not hold.
    pub fn replay(&self, steps: &[&str]) -> Result<Vec<String>, String> {
        SmallModel::new(&self.whole, self.cluster).replay(steps)
    }

    /// Returns the view for a small cluster. That of `job` is `shards`.
    pub fn small_model(&self) -> SmallModel {
        SmallModel::new(&self.spec, self.cluster)
    }
}
