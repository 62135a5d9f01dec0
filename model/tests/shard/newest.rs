//! A world of one server whose `appendonly` changes at any moment, and which crashes at any moment. Each start
//! must load the file with the latest write. No clock helps it.

use std::collections::HashSet;

use slotproof_model::shard::keeping::Source;
use slotproof_model::shard::newest::{Found, Kind};

const WRITES: u8 = 3;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Snapshot {
    writes: u8,
    is_logged: bool,
    /// Whether the append-only file is unchanged since this snapshot was begun or loaded.
    follows: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Log {
    writes: u8,
    /// Whether the register names it. A start that loads the snapshot forgets it.
    is_known: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
enum Appending {
    #[default]
    Off,
    Rewriting,
    On,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Server {
    writes: u8,
    appending: Appending,
    saving: Option<Snapshot>,
    snapshot: Option<Snapshot>,
    log: Option<Log>,
}

type Rule = fn(&Found, Option<Kind>) -> Kind;

impl Server {
    fn write_log(mut self) -> Self {
        self.log = Some(Log { writes: self.writes, is_known: true });
        self.saving.iter_mut().chain(&mut self.snapshot).for_each(|it| it.follows = false);
        self
    }

    fn steps(self) -> Vec<Self> {
        let mut next = Vec::new();
        if self.writes < WRITES {
            let written = Self { writes: self.writes + 1, ..self };
            next.push(if self.appending == Appending::On { written.write_log() } else { written });
        }
        next.push(match self.saving {
            None => {
                let is_logged = self.appending == Appending::On;
                Self { saving: Some(Snapshot { writes: self.writes, is_logged, follows: true }), ..self }
            }
            snapshot => Self { snapshot, saving: None, ..self },
        });
        next.push(Self { appending: Appending::Off, ..self });
        next.push(match self.appending {
            Appending::Off => Self { appending: Appending::Rewriting, ..self },
            Appending::Rewriting | Appending::On => {
                let mut whole = Self { appending: Appending::On, ..self }.write_log();
                whole.snapshot.iter_mut().for_each(|it| it.is_logged = true);
                whole
            }
        });
        next
    }

    /// Returns the server after a crash and a start, or `None` if that has missed the latest write.
    fn restarted(self, directive: Option<Kind>, rule: Rule) -> Option<Self> {
        let mut found = Found::default();
        found.snapshot =
            self.snapshot.map(|it| Some(if it.is_logged { Source::Logged } else { Source::Written }));
        found.log = self.log.map(|it| it.is_known.then_some(Source::Logged));
        found.snapshot_follows = self.snapshot.is_some_and(|it| it.follows);
        let (in_snapshot, in_log) =
            (self.snapshot.map_or(0, |it| it.writes), self.log.map_or(0, |it| it.writes));
        assert!(!found.have_same_data() || self.log.is_none() || in_snapshot == in_log);
        let mut next = Self { saving: None, ..self };
        if rule(&found, directive) == Kind::Log {
            (next.writes, next.appending) = (in_log, Appending::On);
            next.snapshot.iter_mut().for_each(|it| it.follows = false);
            next.log = Some(Log { writes: in_log, is_known: true });
        } else {
            (next.writes, next.appending) = (in_snapshot, Appending::Off);
            next.snapshot.iter_mut().for_each(|it| it.follows = true);
            next.log.iter_mut().for_each(|it| it.is_known = false);
        }
        (next.writes == in_snapshot.max(in_log)).then_some(next)
    }
}

/// Returns the number of states, or `None` if a start loses a write.
fn explore(rule: Rule) -> Option<usize> {
    let (mut seen, mut open) = (HashSet::from([Server::default()]), vec![Server::default()]);
    while let Some(server) = open.pop() {
        let mut next = server.steps();
        for directive in [None, Some(Kind::Snapshot), Some(Kind::Log)] {
            next.push(server.restarted(directive, rule)?);
        }
        open.extend(next.into_iter().filter(|it| seen.insert(*it)));
    }
    Some(seen.len())
}

#[test]
fn each_start_loads_the_latest_write() {
    assert_eq!(explore(Found::newest), Some(1_204));
}

#[test]
fn a_start_that_obeys_the_directive_or_prefers_one_kind_loses_writes() {
    assert_eq!(explore(|_, directive| directive.unwrap_or(Kind::Log)), None);
    assert_eq!(explore(|found, _| if found.log.is_some() { Kind::Log } else { Kind::Snapshot }), None);
    assert_eq!(explore(|found, _| if found.snapshot.is_some() { Kind::Snapshot } else { Kind::Log }), None);
}
