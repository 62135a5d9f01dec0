//! The stored results of the built-in worlds: their searches, and their replays on real servers.
//!
//! Both files have a line of column names, and tabs between their fields. The test
//! `tables_of_worlds_are_current` in `proofs` compares them with their sources, and can write them.

use slotproof_model::Rules;

const SEARCHES: &str = include_str!("searches.tsv");
const REPLAYS: &str = include_str!("replays.tsv");

fn records<const N: usize>(file: &'static str) -> impl Iterator<Item = [&'static str; N]> {
    file.lines().skip(1).map(|line| Vec::from_iter(line.split('\t')).try_into().expect("all fields"))
}

/// What the search of a built-in world has found.
#[derive(Clone, Copy)]
pub(super) struct Search {
    size: [(&'static str, &'static str); 5],
    /// The violated properties, each with the steps of its counterexample: `S6 6, S7 7`.
    violated: &'static str,
    /// The result under each of [`Rules::SETS`].
    under: [&'static str; 4],
}

impl Search {
    pub(super) fn of(world: &str) -> Option<Self> {
        let [_, nodes, events, stale_headers, states, depth, violated, under @ ..] =
            records::<11>(SEARCHES).find(|record| record[0] == world)?;
        let size = [
            ("nodes", nodes),
            ("events", events),
            ("stale_headers", stale_headers),
            ("states", states),
            ("depth", depth),
        ];
        Some(Self { size, violated, under })
    }

    /// Returns the figures that say how large the world is, each with its name.
    pub(super) fn size(self) -> impl Iterator<Item = (&'static str, &'static str)> {
        self.size.into_iter().filter(|(_, value)| !value.is_empty())
    }

    /// Returns each violated property, with the number of steps of its shortest counterexample.
    pub(super) fn violations(self) -> impl Iterator<Item = (&'static str, usize)> {
        self.violated.split_terminator(", ").map(|violation| {
            let (property, steps) = violation.split_once(' ').expect("a property and its steps");
            (property, steps.parse().expect("a number of steps"))
        })
    }

    /// Returns the name of each set of rules, and what the world violates under it.
    pub(super) fn under_each_set(self) -> impl Iterator<Item = (&'static str, &'static str)> {
        Rules::SETS.iter().copied().zip(self.under)
    }
}

/// The replay of one counterexample on one server.
pub(super) struct Replayed {
    pub(super) world: &'static str,
    pub(super) property: &'static str,
    pub(super) steps: usize,
    pub(super) server: &'static str,
    /// What the server did, in Markdown.
    pub(super) result: &'static str,
    /// The known reason why a server can differ from this run, or nothing.
    pub(super) reason: &'static str,
}

pub(super) fn replayed() -> impl Iterator<Item = Replayed> {
    records(REPLAYS).map(|[world, property, steps, server, result, reason]| {
        let steps = steps.parse().expect("a number of steps");
        Replayed { world, property, steps, server, result, reason }
    })
}
