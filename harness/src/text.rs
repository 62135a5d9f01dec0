//! Keeps foreign text from acting on a terminal or a viewer. Replies of servers, names in world files
//! and contents of traces are all foreign.

use std::borrow::Cow;
use std::fmt::Write;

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
