//! Keeps foreign text from acting on a terminal or a viewer. Replies of servers, names in world files
//! and contents of traces are all foreign. It also fits long texts and lists to a screen.

use std::borrow::Cow;
use std::fmt::Write;

use textwrap::Options;
use textwrap::WordSplitter::NoHyphenation;

/// The number of columns of a short answer.
pub(crate) const WIDTH: usize = 100;
/// A line with this beginning is a command. It is never broken, so that it can be copied.
const COMMAND_INDENT: &str = "      ";

/// Returns a text in which each control character but the line feed and the tab is written like
/// `\u001b`. A carriage return before a line feed is left out. In a string of JSON the escapes stand
/// for the original characters, so JSON keeps its meaning.
pub fn printable(text: &str) -> Cow<'_, str> {
    if !text.contains(is_active) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len());
    let mut rest = text.chars().peekable();
    while let Some(c) = rest.next() {
        match c {
            '\r' if rest.peek() == Some(&'\n') => {}
            _ if is_active(c) => {
                let _ = write!(shown, "\\u{:04x}", u32::from(c));
            }
            _ => shown.push(c),
        }
    }
    Cow::Owned(shown)
}

/// Whether a character commands a terminal, changes the direction of the text behind it, or is
/// forbidden in XML.
fn is_active(c: char) -> bool {
    c.is_control() && !matches!(c, '\n' | '\t')
        || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{fffe}' | '\u{ffff}')
}

/// Joins lines, and breaks the long ones between words. The rest of such a line is indented.
pub(crate) fn wrapped(lines: &[String]) -> String {
    wrapped_under(lines, 4)
}

/// Like [`wrapped`], and indents the rest of a long line by `indent` columns.
pub(crate) fn wrapped_under(lines: &[String], indent: usize) -> String {
    let indent = " ".repeat(indent);
    let options =
        Options::new(WIDTH).subsequent_indent(&indent).break_words(false).word_splitter(NoHyphenation);
    let fitted = |line: &str| match line.starts_with(COMMAND_INDENT) {
        true => line.to_owned(),
        false => textwrap::fill(line, &options),
    };
    Vec::from_iter(lines.iter().flat_map(|text| text.lines()).map(fitted)).join("\n")
}

/// Returns the first entries under a heading that counts them all, or nothing if there are none.
pub(crate) fn list(heading: &str, entries: &[String], most: usize) -> Vec<String> {
    let heading = match entries {
        [] => return Vec::new(),
        [only] if heading.len() + only.len() + 2 <= WIDTH => return vec![format!("{heading}: {only}")],
        _ if entries.len() > most => format!("{heading} ({most} of {}; --verbose has all):", entries.len()),
        _ => format!("{heading}:"),
    };
    [heading].into_iter().chain(entries.iter().take(most).map(|entry| format!("  - {entry}"))).collect()
}
