//! Quotes requests and replies in messages: briefly, and without passwords or control characters.

use std::io::{self, Write};

use crate::admin::resp::Value;

/// Returns a request for an error message, without passwords and without all keys of a MIGRATE.
pub(super) fn shown<A: AsRef<[u8]>>(words: &[A]) -> String {
    let word = |w: &A| String::from_utf8_lossy(w.as_ref()).into_owned();
    let has_data = matches!(words.first().map(word).as_deref(), Some("MIGRATE" | "RESTORE"));
    let kept = before_passwords(words).min(if has_data { 3 } else { 5 });
    let mut text = words.iter().take(kept).map(word).collect::<Vec<_>>().join(" ");
    if words.len() > kept {
        text.push_str(" ...");
    }
    short(&text)
}

/// Returns how many words of a request stand before the first one that may be a password.
pub fn before_passwords<A: AsRef<[u8]>>(words: &[A]) -> usize {
    let words: Vec<String> =
        words.iter().map(|w| String::from_utf8_lossy(w.as_ref()).to_lowercase()).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let up_to = |is_mark: fn(&&str) -> bool| words.iter().position(is_mark).map_or(words.len(), |at| at + 1);
    match words[..] {
        ["auth" | "hello" | "migrate", ..] => up_to(|word| matches!(*word, "auth" | "auth2")),
        ["config", "set", ..] => up_to(|word| word.ends_with("pass") || word.ends_with("auth")),
        ["acl", "setuser", _, ..] => 3,
        _ => words.len(),
    }
}

/// Returns the first bytes of the description of a reply. All of it can be five times as large as the reply.
pub(super) fn beginning_of(reply: &Value) -> String {
    let mut text = io::Cursor::new([0; 1024]);
    // The error only says that the buffer is full.
    let _ = write!(text, "{reply:?}");
    String::from_utf8_lossy(&text.get_ref()[..text.position() as usize]).into()
}

/// Shortens a long text, and replaces control characters, which could affect a terminal.
pub(crate) fn short(text: &str) -> String {
    let mut cut: String = text.chars().take(200).map(|c| if c.is_control() { '?' } else { c }).collect();
    if cut.len() < text.len() {
        cut.push_str("...");
    }
    cut
}
