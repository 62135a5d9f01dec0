//! The phrases that version 1 of the counterexample text had in its steps. Stored counterexamples
//! and the values of `check --without` may still use them.

use std::cell::RefCell;
use std::collections::HashMap;

/// Each phrase of version 1 with its current form. `*` stands for any text, and `\n` for the end of
/// the line. The rows apply in this order, in both directions.
pub const OLD_PHRASES: &[(&str, &str)] = &[
    ("operator* dies, and never comes back\n", "operator* fails permanently\n"),
    ("operator* dies\n", "operator* crashes\n"),
    (" and goes on where he was", " and continues its script"),
    (" crashes, for good", " fails permanently"),
    (" down for good", " failed permanently"),
    (" crashes (power)", " loses power"),
    (" crashes, for longer ", " crashes, and stays down for longer "),
    ("what * sends to * is held up\n", "a one-way partition holds back messages from * to *\n"),
    ("what * sends is held up\n", "a one-way partition holds back messages from *\n"),
    ("what is sent to * is held up\n", "a one-way partition holds back messages to *\n"),
    ("what * sends to * is heard again\n", "the partition heals for messages from * to *\n"),
    ("what * sends is heard again\n", "the partition heals for messages from *\n"),
    ("what is sent to * is heard again\n", "the partition heals for messages to *\n"),
    ("what * sent to * is lost but for ", "the messages from * to * are lost after the first "),
    (" the wish to replace it", " MFSTART"),
    (" receives * of ", " receives * from "),
    (" PING of ", " PING from "),
    (" PONG of ", " PONG from "),
    (" hears an old ", " hears a stale "),
    ("; one like it follows", "; a duplicate follows"),
    (" sends its header to ", " sends a heartbeat to "),
    (": header (epoch ", ": heartbeat (epoch "),
    (" does what it put off", " runs its deferred work (beforeSleep)"),
    (" takes over its ", " copies its "),
    ("the handshake of * runs out", "the handshake with * times out"),
    ("the report of * runs out", "the failure report from * expires"),
    (", * may be learned again", ", the blacklist entry of * expires"),
    ("the first two seconds are over", "the startup delay expires"),
    ("the delay after the minority is over", "the rejoin delay expires"),
    ("the delay ahead of its election is over", "the election delay expires"),
    ("the time for votes is over", "the election times out"),
    ("the time for the operator's failover is over", "the manual failover times out"),
    ("the time of the pause is over", "the write pause times out"),
    ("the time of its pause is over", "its write pause times out"),
    (" out of time in epoch ", " timed out in epoch "),
];

/// Returns a line of version 1 in the current words. A current line stays as it is.
pub(crate) fn in_current_words(line: &str) -> String {
    translate(line, OLD_PHRASES.iter().copied())
}

/// Returns whether a step contains one of these texts, in its current words or in those of version 1.
pub(crate) fn contains_any(step: String, texts: &[String]) -> bool {
    const MAX_CACHED: usize = 10_000;
    thread_local! {
        // A search repeats few texts very often. Translating each again makes it nine times slower.
        static OLD_WORDS: RefCell<HashMap<String, String>> = RefCell::default();
    }
    let matches = |step: &str| texts.iter().any(|text| step.contains(text));
    matches(&step)
        || OLD_WORDS.with_borrow_mut(|cache| {
            if cache.len() >= MAX_CACHED {
                cache.clear();
            }
            matches(cache.entry(step).or_insert_with_key(|step| in_old_words(step)))
        })
}

/// Returns a current line in the words of version 1.
fn in_old_words(line: &str) -> String {
    translate(line, OLD_PHRASES.iter().map(|&(old, current)| (current, old)))
}

fn translate(line: &str, phrases: impl Iterator<Item = (&'static str, &'static str)>) -> String {
    let mut line = format!("{line}\n");
    for (from, to) in phrases {
        line = replace(&line, from, to).unwrap_or(line);
    }
    line.pop();
    line
}

/// Replaces a phrase, and keeps the texts at its `*`. Returns `None` if the line lacks the phrase.
fn replace(line: &str, from: &str, to: &str) -> Option<String> {
    let mut replaced = String::new();
    let mut rest = line;
    let mut pieces = from.split('*').zip(to.split('*')).peekable();
    while let Some((from, to)) = pieces.next() {
        // The last piece may also occur earlier, inside a quoted message.
        let (kept, after) =
            if pieces.peek().is_some() { rest.split_once(from)? } else { rest.rsplit_once(from)? };
        replaced.extend([kept, to]);
        rest = after;
    }
    Some(replaced + rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_phrase_is_translated_in_both_directions() {
        for (old, current) in OLD_PHRASES {
            let [old, current] = [old, current].map(|phrase| phrase.replace('*', "A").replace('\n', ""));
            assert_eq!(in_current_words(&old), current);
            assert_eq!(in_current_words(&current), current);
            assert_eq!(in_old_words(&current), old);
        }
    }

    #[test]
    fn names_and_quoted_messages_are_kept() {
        let command = "operator at diesel: CLUSTER BUMPEPOCH";
        assert_eq!(in_current_words(command), command);
        let received = in_current_words("A receives the message \"end of term\" of B");
        assert_eq!(received, "A receives the message \"end of term\" from B");
    }
}
