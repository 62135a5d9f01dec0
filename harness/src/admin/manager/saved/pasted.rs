//! Finds the views of nodes in pasted text. It restores their lines, and the parser of `nodes.conf` reads
//! these. **A damaged or ambiguous line is an error**, because a view without it is another cluster.

use std::collections::BTreeSet;

use slotproof_model::{Flags, SLOTS, Saved, nodes_conf};

use super::slots::{self, Reading};
use super::words::{Gap, Word, is_id};
use crate::admin::Result;
use crate::admin::client::short;

/// The greatest number of lines over which one field is wrapped.
const MAX_PIECES: usize = 12;
/// The greatest number of lines of nodes in one text. Each takes 2 KiB for its slots.
const MAX_LINES: usize = 50_000;

/// Says whether a text can be a certain field.
type Field = fn(&str) -> bool;

/// The fields of a node's line before its slots.
const NODE: [Field; 8] =
    [is_id, is_address, is_flags, |it| it == "-" || is_id(it), is_number, is_number, is_number, is_link];
/// The last line of `nodes.conf`.
const VARS: [Field; 4] =
    [|it| it == "vars", |it| it == "currentEpoch", is_number, |it| it == "lastVoteEpoch"];
/// Parts by which the damaged line of a node differs from other text.
const REMAINS: [&[Field]; 2] = [
    &[is_id, |it| is_address(it) && it.split_once('@').is_some_and(|(place, _)| is_address(place))],
    &[is_number, is_number, is_link],
];

fn is_number(text: &str) -> bool {
    text.parse::<u64>().is_ok()
}

fn is_address(text: &str) -> bool {
    let place = text.split(['@', ',']).next().unwrap_or_default();
    place.rsplit_once(':').is_some_and(|(_, port)| is_number(port))
}

fn is_flags(text: &str) -> bool {
    text.split(',').all(|flag| flag == "noflags" || Flags::NAMES.iter().any(|(_, name)| *name == flag))
}

fn is_link(text: &str) -> bool {
    matches!(text, "connected" | "disconnected")
}

/// The line of one node.
struct Line {
    number: usize,
    fields: Vec<String>,
    slots: [Reading; 2],
    /// Whether other text or an empty line stands before it.
    is_set_off: bool,
    /// The current epoch, if the last line of a `nodes.conf` follows.
    current_epoch: Option<String>,
}

impl Line {
    fn id(&self) -> &str {
        &self.fields[0]
    }

    fn has(&self, flag: &str) -> bool {
        self.fields[2].split(',').any(|it| it == flag)
    }
}

/// Returns the views among the words of a text. An error names the line and what to do.
pub(super) fn views(words: &[Word]) -> Result<Vec<Saved>, String> {
    let lines = lines(words)?;
    let (mut views, mut rest) = (Vec::new(), &lines[..]);
    while !rest.is_empty() {
        let (own, others) = rest.split_at(first_view(rest));
        if let (Some(last), Some(next)) = (own.last(), others.first())
            && !(next.is_set_off || last.has("myself") || last.has("handshake"))
            && others[..first_view(others)].iter().all(|line| line.id() != last.id())
        {
            let number = last.number;
            return Err(format!(
                "line {number} may belong to either of two views: put an empty line between them"
            ));
        }
        views.push(view(own)?);
        rest = others;
    }
    Ok(views)
}

/// Reads these fields from the first words. Returns them, and the number of words that they take.
fn fields(words: &[Word], wanted: &[Field]) -> Option<(Vec<String>, usize)> {
    let Some((fits, others)) = wanted.split_first() else { return Some((Vec::new(), 0)) };
    let mut text = String::new();
    for (used, word) in (1..=MAX_PIECES).zip(words).take_while(|(n, word)| *n == 1 || word.gap > Gap::Space) {
        text += &word.text;
        if fits(&text)
            && let Some((mut found, more)) = fields(&words[used..], others)
        {
            found.insert(0, text);
            return Some((found, used + more));
        }
    }
    None
}

/// A quick test for a part of a node's line. Without it, each short line would be joined with the next
/// ones in every possible way.
fn may_begin_line(words: &[Word]) -> bool {
    let mut near = words.iter().take(3 * MAX_PIECES).map(|word| word.text.as_bytes());
    near.any(|word| word.contains(&b':') || matches!(word.first(), Some(b'c' | b'd' | b'v')))
}

fn lines(mut words: &[Word]) -> Result<Vec<Line>, String> {
    let (mut lines, mut after_text) = (Vec::<Line>::new(), true);
    while let [first, others @ ..] = words {
        let number = first.line;
        if !may_begin_line(words) {
            (words, after_text) = (others, true);
            continue;
        }
        if let Some((found, used)) = fields(words, &NODE) {
            if lines.len() == MAX_LINES {
                return Err(format!("it has more than {MAX_LINES} lines of nodes, which is the limit"));
            }
            let rest = &words[used..];
            let begins =
                |at: &usize| fields(&rest[*at..], &NODE).or_else(|| fields(&rest[*at..], &VARS)).is_some();
            let end = slots::extent(&rest[..(0..rest.len()).find(begins).unwrap_or(rest.len())]);
            let slots = slots::read(&rest[..end]).map_err(|Word { text, line, .. }| {
                format!(
                    "line {line}: {:?} does not fit the slots of a node: correct or remove it",
                    short(text)
                )
            })?;
            let is_set_off = after_text || first.gap == Gap::EmptyLine;
            lines.push(Line { number, fields: found, slots, is_set_off, current_epoch: None });
            (words, after_text) = (&rest[end..], false);
            continue;
        }
        if REMAINS.iter().any(|part| fields(words, part).is_some()) {
            return Err(format!(
                "line {number}: the line of a node is truncated or changed. It needs the whole ID, \
                 address, flags, master, two times, epoch and link state"
            ));
        }
        if let Some(((mut vars, _), last)) = fields(words, &VARS).zip(lines.last_mut()) {
            last.current_epoch = Some(vars.swap_remove(2));
        }
        (words, after_text) = (others, true);
    }
    Ok(lines)
}

/// Returns how many lines the first view has. A view lists each node once, and one of them as `myself`.
fn first_view(lines: &[Line]) -> usize {
    let (mut listed, mut has_myself, mut last_gap) = (BTreeSet::new(), false, None);
    for (n, line) in lines.iter().enumerate() {
        if has_myself && line.is_set_off {
            last_gap = Some(n);
        }
        if !listed.insert(line.id()) || has_myself && line.has("myself") {
            return last_gap.unwrap_or(n);
        }
        if line.current_epoch.is_some() {
            return n + 1;
        }
        has_myself |= line.has("myself");
    }
    lines.len()
}

fn view(lines: &[Line]) -> Result<Saved, String> {
    let reading = match lines.iter().find(|line| line.slots[0] != line.slots[1]) {
        None => covered(lines, 0).map(|_| 0)?,
        Some(Line { number, .. }) => match [0, 1].map(|reading| covered(lines, reading) == Ok(SLOTS)) {
            [true, false] => 0,
            [false, true] => 1,
            _ => {
                return Err(format!(
                    "line {number}: its wrapped slots can be read in two ways: put them on one line"
                ));
            }
        },
    };
    let mut text = String::new();
    for line in lines {
        let Reading { ranges, open } = &line.slots[reading];
        text += &line.fields.join(" ");
        text.extend(ranges.iter().map(|(first, last)| format!(" {first}-{last}")));
        text.extend([open, "\n"]);
        text.extend(line.current_epoch.iter().map(|epoch| format!("vars currentEpoch {epoch}\n")));
    }
    let loaded =
        nodes_conf::parse_view(text.as_bytes()).map_err(|e| match e.line.and_then(|n| lines.get(n - 1)) {
            Some(line) => format!("line {}: {}", line.number, e.problem),
            None => {
                format!("from line {} on, {}: paste the whole reply of a node", lines[0].number, e.problem)
            }
        })?;
    loaded.map(|it| it.saved).ok_or_else(|| "a view is empty".into())
}

/// Counts the slots that have an owner in one reading of a view. No server lists a slot twice.
fn covered(lines: &[Line], reading: usize) -> Result<u16, String> {
    let mut all = Vec::new();
    for line in lines {
        all.extend(line.slots[reading].ranges.iter().map(|&(first, last)| (first, last, line.number)));
    }
    all.sort_unstable();
    match all.iter().zip(all.iter().skip(1)).find(|(one, next)| one.1 >= next.0) {
        Some(((.., one), (slot, _, other))) => {
            Err(format!("the nodes of lines {one} and {other} both have slot {slot}, which no server prints"))
        }
        None => Ok(all.iter().map(|(first, last, _)| last - first + 1).sum()),
    }
}
