//! The chronicle of a run, and the short story that is made of it.

use std::collections::BTreeSet;

use serde::Serialize;

use super::run::Run;
use super::settings::Micros;
use crate::effect::{Effect, Effects, Stamp};
use crate::note::Note;

/// How many lines of a story are about faults and operators at most, and how many about the rest.
const MAX_LINES: usize = 24;

/// One line of a story.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Line {
    /// The simulated time since the start of the run.
    pub at_us: u64,
    /// What has happened.
    pub text: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Topic {
    /// What a fault or an operator does.
    Cause,
    /// A client changes this key.
    Write(usize),
    /// A node marks the node with this number FAIL.
    Fail(usize),
    Other,
}

/// All that has happened in a run that is to be told. Other runs keep nothing.
pub(super) struct Chronicle(Option<Vec<(Topic, Line)>>);

impl Chronicle {
    pub(super) fn new(is_kept: bool) -> Self {
        Self(is_kept.then(Vec::new))
    }

    pub(super) fn len(&self) -> usize {
        self.0.as_ref().map_or(0, Vec::len)
    }

    pub(super) fn truncate(&mut self, len: usize) {
        self.0.iter_mut().for_each(|lines| lines.truncate(len));
    }
}

impl Run<'_> {
    pub(super) fn name(&self, at: usize) -> &str {
        &self.setup.members[at].name
    }

    /// Replaces the names that nodes have in the protocol by those for people.
    pub(super) fn with_names(&self, text: &str) -> String {
        let ids = self
            .nodes
            .iter()
            .zip(&self.setup.members)
            .flat_map(|(node, it)| [(node.core.me(), it), (it.id, it)]);
        ids.fold(text.to_owned(), |text, (id, member)| text.replace(id.as_str(), &member.name))
    }

    fn record(&mut self, topic: Topic, text: impl FnOnce(&Self) -> String) {
        if let Some(line) = self.chronicle.0.is_some().then(|| Line { at_us: self.now, text: text(self) }) {
            self.chronicle.0.get_or_insert_default().push((topic, line));
        }
    }

    pub(super) fn tell(&mut self, text: impl FnOnce(&Self) -> String) {
        self.record(Topic::Other, text);
    }

    pub(super) fn tell_cause(&mut self, text: impl FnOnce(&Self) -> String) {
        self.record(Topic::Cause, text);
    }

    pub(super) fn tell_write(&mut self, key: usize, text: impl FnOnce(&Self) -> String) {
        self.record(Topic::Write(key), text);
    }

    /// Tells what a step has changed of a node's role, slots and epoch, and what it did in an election.
    pub(super) fn tell_step(&mut self, at: usize, effects: &Effects) {
        if self.chronicle.0.is_none() {
            return;
        }
        let me = self.nodes[at].core.me();
        for effect in &effects.0 {
            match effect {
                Effect::Stamp { node, stamp: Stamp::Failed } => {
                    let topic = Topic::Fail(self.names.number(node));
                    self.record(topic, |_| format!("{me} marks {node} FAIL"));
                }
                Effect::Log(Note::ElectionStarted(epoch)) => {
                    self.tell(|_| format!("{me} asks for votes in epoch {epoch}"))
                }
                Effect::Log(Note::Voted { candidate, epoch }) => {
                    self.tell(|_| format!("{me} votes for {candidate} in epoch {epoch}"));
                }
                Effect::Log(Note::ElectionExpired(epoch)) => {
                    self.tell(|_| format!("{me} has no majority in epoch {epoch}"))
                }
                Effect::Replicate(Some(master)) => self.tell(|_| format!("{me} follows {master}")),
                Effect::Persist { .. } => {
                    let (old, new) = (self.nodes[at].written.myself(), self.nodes[at].core.myself());
                    if new.is_master() && (old.config_epoch, &old.slots) != (new.config_epoch, &new.slots) {
                        let text =
                            format!("{me} claims the slots {:?} at epoch {}", new.slots, new.config_epoch);
                        self.tell(|_| text);
                    }
                }
                _ => {}
            }
        }
    }

    /// Returns the chronicle up to a time, without repetitions: only the first node that marks another
    /// one FAIL after a cause, and only the last change of each key. Of the rest, the end is kept.
    pub(super) fn story(&self, until: Micros) -> Vec<Line> {
        let mut lines: Vec<&(Topic, Line)> =
            self.chronicle.0.iter().flatten().filter(|it| it.1.at_us <= until).collect();
        let (mut failed, mut written) = (BTreeSet::new(), BTreeSet::new());
        lines.retain(|(topic, _)| match topic {
            Topic::Fail(node) => failed.insert(*node),
            Topic::Cause => {
                failed.clear();
                true
            }
            _ => true,
        });
        lines.reverse();
        lines.retain(
            |(topic, line)| !matches!(topic, Topic::Write(key) if !written.insert((*key, &line.text))),
        );
        let (mut causes, mut others, all) = (0, 0, lines.len());
        lines.retain(|(topic, _)| {
            let count = if *topic == Topic::Cause { &mut causes } else { &mut others };
            *count += 1;
            *count <= MAX_LINES
        });
        let gap = (lines.len() < all)
            .then(|| Line { at_us: 0, text: format!("({} early lines are left out)", all - lines.len()) });
        let named =
            lines.iter().rev().map(|(_, line)| Line { at_us: line.at_us, text: self.with_names(&line.text) });
        gap.into_iter().chain(named).collect()
    }
}
