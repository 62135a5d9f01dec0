//! Translates steps and sentences of a small world: replaces its names and slots by those of the
//! real cluster.

use slotproof_model::check::world::Story;
use slotproof_model::{SLOTS, SlotSet};

use super::snapshot::Node;
use crate::admin::manager::{counted, ranges_text};

/// The addresses and slots for which the names and slots of a small world stand.
#[derive(Clone, Debug, Default)]
pub(super) struct Words {
    /// The addresses of its nodes.
    pub(super) nodes: Vec<String>,
    /// For each slot of the world, one real slot and all real slots that it stands for.
    pub(super) slots: Vec<(u16, SlotSet)>,
}

/// Words that are followed by one slot, and the word that is followed by several.
const BEFORE_ONE: [&str; 3] = ["slot", "SETSLOT", "MOVE"];
const BEFORE_MANY: &str = "slots";

impl Words {
    /// Translates a sentence of the small world.
    pub(super) fn tell(&self, text: &str) -> String {
        let (mut told, mut before) = (Vec::new(), "");
        for word in text.split(' ') {
            let end = word.find(|c: char| !c.is_ascii_digit() && !"{}-,".contains(c)).unwrap_or(word.len());
            let (number, rest) = word.split_at(end);
            // A comma at the end belongs to the sentence, not to a list of slots.
            let number = number.trim_end_matches(',');
            let rest = if rest.is_empty() { &word[number.len()..] } else { rest };
            let slots = match BEFORE_ONE.contains(&before) {
                true => number.parse().ok().and_then(|n: usize| Some(self.slots.get(n)?.0.to_string())),
                false if before == BEFORE_MANY => self.several(number),
                false => None,
            };
            told.push(slots.map_or_else(|| word.to_string(), |slots| slots + rest));
            before = word.trim_start_matches('(');
        }
        let text = told.join(" ");
        self.nodes.iter().enumerate().fold(text, |text, (n, node)| text.replace(&format!("node_{n}"), node))
    }

    /// Translates a list of slots such as `{0-1,3}` or `0-1`.
    fn several(&self, list: &str) -> Option<String> {
        let list = list.trim_matches(['{', '}']);
        let mut all = SlotSet::new(SLOTS);
        for range in list.split(',').filter(|r| !r.is_empty()) {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            let (first, last): (usize, usize) = (first.parse().ok()?, last.parse().ok()?);
            for (_, slots) in self.slots.get(first..=last)? {
                for slot in slots.iter() {
                    all.insert(slot);
                }
            }
        }
        Some(shown(&all))
    }

    /// Returns the translated step before the first fault of a counterexample. A world that `has_views` takes many steps
    /// that tell an operator nothing, so there it is the last command.
    pub(super) fn before_fault(&self, story: &Story, has_views: bool) -> Option<String> {
        let fault = story.events.iter().position(|event| event.is_fault)?;
        let last =
            story.events[..fault].iter().rfind(|event| !has_views || event.text.starts_with("operator at"));
        last.map(|event| self.tell(&event.text))
    }

    /// Returns the translated steps of a counterexample.
    pub(super) fn steps(&self, story: &Story) -> Vec<String> {
        let step = |event: &slotproof_model::check::world::Event| {
            let fault = if event.is_fault { " (fault)" } else { "" };
            format!("{}{fault}", self.tell(&event.text))
        };
        story.events.iter().map(step).collect()
    }
}

/// Returns the ranges of a set of slots as text, or only their number if there are many ranges.
pub(super) fn shown(slots: &SlotSet) -> String {
    match slots.ranges().count() {
        0 => "no slots".into(),
        1..=4 => ranges_text(slots),
        _ => format!("{} slots", slots.len()),
    }
}

/// Names the first of some nodes, and counts the others. Returns `None` if there is no node.
pub(super) fn several<'a>(mut nodes: impl Iterator<Item = &'a Node>) -> Option<String> {
    let first = &nodes.next()?.address;
    Some(match nodes.count() {
        0 => first.clone(),
        others => format!("{first} and {}", counted(others, "other node")),
    })
}

/// Keeps the first of all texts that differ only in the addresses of nodes, and counts the others.
pub(super) fn folded(texts: impl IntoIterator<Item = String>) -> Vec<String> {
    let is_address =
        |word: &str| word.split(':').skip(1).any(|it| it.starts_with(|c: char| c.is_ascii_digit()));
    let mut kinds: Vec<(String, String, usize)> = Vec::new();
    for text in texts {
        let shape = String::from_iter(text.split(' ').filter(|word| !is_address(word)));
        match kinds.iter_mut().find(|kind| kind.0 == shape) {
            Some((.., others)) => *others += 1,
            None => kinds.push((shape, text, 0)),
        }
    }
    let line = |(_, text, others)| if others == 0 { text } else { format!("{text} ({others} more like it)") };
    kinds.into_iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::manager::set_of;

    #[test]
    fn sentences_name_real_nodes_and_slots() {
        let words = Words {
            nodes: vec!["10.0.0.1:7000".into(), "10.0.0.2:7000".into()],
            slots: vec![(0, set_of(0..100)), (100, set_of(100..200)), (7000, set_of(7000..7001))],
        };
        for (text, told) in [
            (
                "operator at node_1: CLUSTER SETSLOT 1 IMPORTING node_0",
                "operator at 10.0.0.2:7000: CLUSTER SETSLOT 100 IMPORTING 10.0.0.1:7000",
            ),
            ("no node claims slot 2", "no node claims slot 7000"),
            ("slot 1, and no other", "slot 100, and no other"),
            (
                "UPDATE about node_0 (epoch 4, slots {0-1})",
                "UPDATE about 10.0.0.1:7000 (epoch 4, slots [0-199])",
            ),
            ("slots 0,2", "slots [0-99],[7000]"),
            ("slot 9 at epoch 1", "slot 9 at epoch 1"),
        ] {
            assert_eq!(words.tell(text), told);
        }
    }
}
