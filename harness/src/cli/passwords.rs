//! Hides the passwords of the command line from the list of processes.

use std::ops::Range;

use slotproof::admin::client::before_passwords;
use slotproof_node::process_list;

/// The options whose value is a password.
pub(super) const OPTIONS: [&str; 3] = ["-a", "--auth", "--pass"];

/// Overwrites the passwords. A node does that for its own options.
pub(crate) fn hide() {
    let words = Vec::from_iter(process_list::arguments().iter().map(|it| it.as_encoded_bytes()));
    process_list::hide(find(&words));
}

/// Returns the position of each argument with a password, and the range of its bytes.
fn find(words: &[&[u8]]) -> Vec<(usize, Range<usize>)> {
    let is_option = |word: &[u8]| OPTIONS.iter().any(|it| it.as_bytes() == word);
    // The request of `cluster call` may begin at any later word.
    let call = words.iter().position(|word| *word == b"call").unwrap_or(words.len());
    let in_request = (call..words.len()).map(|at| at + before_passwords(&words[at..])).min();
    let mut parts = Vec::new();
    for (at, word) in words.iter().enumerate().skip(1) {
        let value = word.iter().position(|byte| *byte == b'=').filter(|end| is_option(&word[..*end]));
        let login = || {
            let start = memchr::memmem::find(word, b"://")? + 3;
            Some(start..memchr::memrchr(b'@', word).filter(|end| *end > start)?)
        };
        let part = match value {
            _ if is_option(words[at - 1]) || in_request.is_some_and(|first| at >= first) => {
                Some(0..word.len())
            }
            Some(end) => Some(end + 1..word.len()),
            None if word.len() > 2 && word.starts_with(b"-a") => Some(2..word.len()),
            None => login(),
        };
        parts.extend(part.map(|part| (at, part)));
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_of_a_password_is_found() {
        for (line, shown) in [
            ("audit h:1 -a pw --json", "audit h:1 -a ** --json"),
            ("audit h:1 -apw --auth=pw --pass -pw", "audit h:1 -a** --auth=** --pass ***"),
            (
                "cluster fix rediss://me:p@w@h:1 --node=redis://pw@h:2",
                "cluster fix rediss://******@h:1 --node=redis://**@h:2",
            ),
            ("cluster call h:1 CONFIG SET requirepass pw", "cluster call h:1 CONFIG SET requirepass **"),
            ("cluster call h:1 acl setuser me >pw", "cluster call h:1 acl setuser me ***"),
            ("cluster call redis://h:1 get key", "cluster call redis://h:1 get key"),
        ] {
            let words = Vec::from_iter(["slotproof"].into_iter().chain(line.split(' ')).map(str::as_bytes));
            let mut hidden = Vec::from_iter(words.iter().map(|word| word.to_vec()));
            find(&words).into_iter().for_each(|(at, part)| hidden[at][part].fill(b'*'));
            assert_eq!(String::from_utf8_lossy(&hidden[1..].join(&b' ')), shown);
        }
    }
}
