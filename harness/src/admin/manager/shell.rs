//! Quotes words for commands that are printed for a shell. Nodes choose their own addresses, so an
//! address may be any text.

use std::fmt::Write;

/// Whether neither a shell nor `redis-cli --quoted-input` gives a character of this word a meaning.
fn is_plain(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.:/@".contains(&b))
}

/// Returns a word that a POSIX shell reads as exactly this text. The word has no control characters.
pub fn quote(text: &str) -> String {
    if is_plain(text) {
        return text.into();
    }
    if text.bytes().all(|b| b == b' ' || b.is_ascii_graphic()) {
        return format!("'{}'", text.replace('\'', r"'\''"));
    }
    let octal = text.bytes().fold(String::new(), |mut all, b| {
        let _ = write!(all, "\\{b:03o}");
        all
    });
    format!("\"$(printf '{octal}')\"")
}

/// Like [`quote`], for an argument of `redis-cli --quoted-input`, which removes quotes once more.
pub(crate) fn quote_twice(text: &str) -> String {
    if is_plain(text) { text.into() } else { quote(&format!("\"{}\"", text.as_bytes().escape_ascii())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_a_quoted_word_as_its_text() {
        for text in
            ["10.0.0.1:7000", "", "$(echo x)", "`echo x`", "a b;c", "it's \"so\" \\", "\x1b[2J\né", "*"]
        {
            let word = quote(text);
            assert!(!word.contains(char::is_control), "{word:?}");
            let script = format!("printf '[%s]' {word}");
            let out = std::process::Command::new("sh").args(["-c", &script]).output().expect("a shell");
            assert_eq!(String::from_utf8_lossy(&out.stdout), format!("[{text}]"));
        }
    }
}
