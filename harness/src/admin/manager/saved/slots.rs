//! Reads the slots at the end of a node's line, which may be wrapped within a number or between two.

use slotproof_model::SLOTS;

use super::words::{Gap, Word, is_id};
use crate::admin::Result;

/// The greatest number of ways to read one list. Real lists have one or two.
const MAX_READINGS: usize = 16;
/// The length of `[16383->-ID]`.
const MAX_WORD: usize = 50;
/// The greatest number of lines of one list. All slots take fewer, also if each is open.
const MAX_LINES: usize = 2 * SLOTS as usize;

/// One way to read a list of slots.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Reading {
    pub(super) ranges: Vec<(u16, u16)>,
    /// The marks of open slots, each after a space.
    pub(super) open: String,
}

fn slot(text: &str) -> Option<u16> {
    text.parse().ok().filter(|slot: &u16| *slot < SLOTS && slot.to_string() == text)
}

fn range(text: &str) -> Option<(u16, u16)> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    slot(first).zip(slot(last)).filter(|(first, last)| first <= last)
}

fn is_open_slot(text: &str) -> bool {
    let inner = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or_default();
    let parts = inner.split_once("->-").or_else(|| inner.split_once("-<-"));
    parts.is_some_and(|(number, node)| slot(number).is_some() && is_id(node))
}

impl Reading {
    /// Adds a word, if it can follow. Servers list slots in ascending order, which rules out most wrong
    /// readings of a wrapped line.
    fn with(mut self, word: &str, is_wrapped: bool) -> Option<Self> {
        match range(word) {
            Some(next) if is_wrapped && self.ranges.last().is_some_and(|last| last.1 >= next.0) => {
                return None;
            }
            Some(next) => self.ranges.push(next),
            None if is_open_slot(word) => self.open.extend([" ", word]),
            None => return None,
        }
        Some(self)
    }
}

/// Returns how many of the words after a node's link state belong to its line.
pub(super) fn extent(words: &[Word]) -> usize {
    let is_numeric = |text: &str| text.bytes().all(|b| b.is_ascii_digit() || b == b'-');
    let is_part = |word: &Word| match word.text.strip_prefix('[') {
        Some(mark) => mark.split(['<', '>']).next().is_some_and(is_numeric),
        None => is_numeric(&word.text) && word.text.matches('-').count() < word.text.len().min(2),
    };
    let (mut count, mut is_in_mark) = (0, false);
    for line in words.chunk_by(|_, next| next.gap == Gap::Space) {
        let Word { text, gap, .. } = &line[0];
        let is_heading = *gap == Gap::EmptyLine && line.len() == 1 && slot(text).is_some();
        let has_slots = text.contains('-') && range(text).is_some() || is_open_slot(text);
        if !(*gap == Gap::Space || is_in_mark || has_slots || line.iter().all(is_part) && !is_heading) {
            break;
        }
        for word in line {
            is_in_mark = word.is_unclosed() || is_in_mark && !word.text.ends_with(']');
        }
        count += line.len();
    }
    count
}

/// Returns the reading that joins words at line ends where it can, and the one that parts them where it
/// can. They are equal for most lists. The error is the word at which no reading is left.
pub(super) fn read(words: &[Word]) -> Result<[Reading; 2], &Word> {
    let Some((mut last, rest)) = words.split_first() else { return Ok(Default::default()) };
    let breaks = rest.iter().filter(|word| word.gap > Gap::Space).count();
    let mut all = vec![(Reading::default(), last.text.clone())];
    for word in rest {
        for (reading, begun) in std::mem::take(&mut all) {
            if word.gap > Gap::Space && begun.len() + word.text.len() <= MAX_WORD {
                all.push((reading.clone(), format!("{begun}{}", word.text)));
            }
            all.extend(reading.with(&begun, breaks > 0).map(|reading| (reading, word.text.clone())));
        }
        if all.is_empty() || all.len() > MAX_READINGS || breaks > MAX_LINES {
            return Err(last);
        }
        last = word;
    }
    let all = Vec::from_iter(all.into_iter().filter_map(|(reading, word)| reading.with(&word, breaks > 0)));
    all.first().zip(all.last()).map(|(joined, parted)| [joined.clone(), parted.clone()]).ok_or(last)
}
