//! The three parts of the specification.

use std::sync::{Arc, LazyLock};

use super::language::Spec;
use super::parse::parse;
use super::small::{Cluster, SmallModel};
use super::smt::Obligation;

/// One part of the specification of the hand-over.
#[derive(Clone, Debug)]
pub struct Part {
    name: &'static str,
    text: Arc<str>,
    pub(super) spec: Arc<Spec>,
    cluster: &'static Cluster,
}

pub(super) static BALLOTS: LazyLock<Part> = LazyLock::new(|| {
    let cluster = &Cluster {
        about: "two masters with a replica each, a witness, three ballots",
        sorts: &[&["S", "R", "T", "Q", "W"], &["0", "1", "2"], &["stay", "move"]],
        constants: &[],
        given: &[("leads", &[&[2, 0], &[1, 1], &[3, 2]])],
        unknown: None,
    };
    Part::built_in("ballots", include_str!("ballots.spec"), cluster)
});

const SOURCE: &[&[usize]] = &[&[0], &[1], &[4]];
const TARGET: &[&[usize]] = &[&[2], &[3]];

pub(super) static SHARDS: LazyLock<Part> = LazyLock::new(|| {
    let cluster = &Cluster {
        about: "two masters with a replica each, one more that joins, one node of each shard without files",
        sorts: &[&["S", "R", "T", "Q", "J"]],
        constants: &[("T", 2)],
        given: &[
            ("source", SOURCE),
            ("target", TARGET),
            ("named", &[&[0], &[1], &[2], &[3]]),
            ("files", &[&[0], &[3]]),
        ],
        unknown: Some((
            "stays",
            &[("owns", SOURCE), ("imports", TARGET), ("stored", TARGET), ("copy", TARGET), ("saved", TARGET)],
        )),
    };
    Part::built_in("shards", include_str!("shards.spec"), cluster)
});

static CLAIMS: LazyLock<Part> = LazyLock::new(|| {
    let cluster = &Cluster {
        about: "three owners, four epochs, two further nodes",
        sorts: &[&["first", "second", "third"], &["1", "2", "3", "4"], &["A", "B"]],
        constants: &[],
        given: &[],
        unknown: None,
    };
    Part::built_in("claims", include_str!("claims.spec"), cluster)
});

impl Part {
    /// Returns the parts `ballots`, `shards` and `claims`. Each relies on the theorems of the one before.
    pub fn all() -> Vec<Self> {
        vec![BALLOTS.clone(), SHARDS.clone(), CLAIMS.clone()]
    }

    fn built_in(name: &'static str, text: &str, cluster: &'static Cluster) -> Self {
        let spec = parse(text).unwrap_or_else(|why| panic!("{name}.spec, {why}"));
        Self { name, text: text.into(), spec: spec.into(), cluster }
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
        let spec = Some(parse(text)?).filter(|spec| frame(spec) == frame(&self.spec));
        Ok(Self { text: text.into(), spec: spec.ok_or("the sorts or the relations differ")?.into(), ..*self })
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
        self.spec.invariants.iter().filter_map(|invariant| invariant.words.as_deref())
    }

    /// Returns what the fair actions lead to. Only [`SmallModel::explore`] checks it.
    pub fn goal(&self) -> Option<&str> {
        self.spec.goal.as_ref().map(|(words, _)| words.as_str())
    }

    /// Returns the questions by which a solver shows that the invariant is inductive.
    pub fn obligations(&self) -> Vec<Obligation> {
        self.spec.obligations()
    }

    /// Returns this part for a small cluster.
    pub fn small_model(&self) -> SmallModel {
        SmallModel::new(&self.spec, self.cluster)
    }
}
