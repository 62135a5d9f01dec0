//! The pieces of the texts in which nodes save records and send calls.

use core::fmt;

use crate::types::slot::{SLOTS, Slot, SlotSet};

/// Splits a text into `N` fields. The last one has the rest of the text.
pub(crate) fn fields<const N: usize>(text: &str, separator: char) -> Option<[&str; N]> {
    text.splitn(N, separator).collect::<Vec<_>>().try_into().ok()
}

pub(crate) fn or_dash(value: Option<impl fmt::Display>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Reads a value that may be missing. Returns `None` if it is malformed.
pub(crate) fn optional<T>(text: &str, parse: impl FnOnce(&str) -> Option<T>) -> Option<Option<T>> {
    if text == "-" { Some(None) } else { parse(text).map(Some) }
}

/// Returns slots in the form `0-9,20-20`.
pub(crate) fn ranges(slots: &SlotSet) -> String {
    slots.ranges().map(|(first, last)| format!("{first}-{last}")).collect::<Vec<_>>().join(",")
}

/// Reads what [`ranges`] has written of at least one slot.
pub(crate) fn parse_ranges(text: &str) -> Option<SlotSet> {
    let mut slots = SlotSet::new(SLOTS);
    for range in text.split(',') {
        let [first, last] = fields(range, '-')?.map(|word| word.parse::<u16>().ok().filter(|n| *n < SLOTS));
        // No slot twice, which also limits the work.
        (first?..=last?).all(|slot| slots.insert(Slot::new(slot))).then_some(())?;
    }
    Some(slots)
}

/// Like [`ranges`], with a word for the empty set.
pub(crate) fn slots_text(slots: &SlotSet) -> String {
    if slots.is_empty() { "none".into() } else { ranges(slots) }
}

/// Reads what [`slots_text`] has written.
pub(crate) fn parse_slots(text: &str) -> Option<SlotSet> {
    if text == "none" { Some(SlotSet::new(SLOTS)) } else { parse_ranges(text) }
}
