//! Glob patterns, as KEYS, SCAN and CONFIG GET use them (util.c `stringmatchlen`).

use slotproof_model::{Slot, hash_tag, key_slot};

/// Returns whether `text` matches `pattern`, which may contain `*`, `?`, `[a-z]`, `[^a]`, and `\`
/// before a literal.
///
/// It never recurses. After a mismatch it only returns to the last `*`. So the number of steps is
/// at most the product of both lengths.
pub(crate) fn glob_match(pattern: &[u8], text: &[u8]) -> bool {
    let (mut p, mut t) = (0, 0);
    let mut star: Option<(usize, usize)> = None;
    loop {
        if p < pattern.len() && pattern[p] == b'*' {
            star = Some((p + 1, t));
            p += 1;
            continue;
        }
        if t == text.len() {
            return p == pattern.len();
        }
        match one(pattern, p, text[t]) {
            Some(next) => {
                p = next;
                t += 1;
            }
            None => match &mut star {
                Some((after, from)) => {
                    *from += 1;
                    (p, t) = (*after, *from);
                }
                None => return false,
            },
        }
    }
}

/// Returns the slot of all keys that match a pattern, if they have only one (cluster.c `patternHashSlot`).
pub(crate) fn pattern_slot(pattern: &[u8]) -> Option<Slot> {
    let literal = pattern.split(|byte| b"*?[\\".contains(byte)).next()?;
    (literal.len() == pattern.len() || hash_tag(literal).len() < literal.len()).then(|| key_slot(literal))
}

/// Matches one byte with the pattern at `p`. Returns the position after the matched part of the
/// pattern.
fn one(pattern: &[u8], p: usize, b: u8) -> Option<usize> {
    match *pattern.get(p)? {
        b'?' => Some(p + 1),
        b'[' => class(pattern, p + 1, b),
        b'\\' if p + 1 < pattern.len() => (pattern[p + 1] == b).then_some(p + 2),
        c => (c == b).then_some(p + 1),
    }
}

/// Matches one byte with a class. `p` is the position after its `[`. A class without `]` ends with
/// the pattern.
fn class(pattern: &[u8], mut p: usize, b: u8) -> Option<usize> {
    let negated = pattern.get(p) == Some(&b'^');
    if negated {
        p += 1;
    }
    let mut matched = false;
    loop {
        match pattern.get(p..).unwrap_or(&[]) {
            [] => break,
            [b']', ..] => {
                p += 1;
                break;
            }
            [b'\\', c, ..] => {
                matched |= *c == b;
                p += 2;
            }
            [a, b'-', z, ..] => {
                matched |= (*a.min(z)..=*a.max(z)).contains(&b);
                p += 3;
            }
            [c, ..] => {
                matched |= *c == b;
                p += 1;
            }
        }
    }
    (matched != negated).then_some(p)
}

#[cfg(test)]
mod tests {
    crate::seeded::quickcheck! {
        fn each_key_that_matches_is_in_the_slot_of_the_pattern(pattern: Vec<u8>, filler: Vec<u8>) -> bool {
            let letters = |bytes: &[u8], of: &[u8]| Vec::from_iter(bytes.iter().take(6).map(|b| of[usize::from(*b) % of.len()]));
            let (pattern, filler) = (letters(&pattern, b"a{{}}*"), letters(&filler, b"b{}"));
            let key = pattern.split(|byte| *byte == b'*').collect::<Vec<_>>().join(&filler[..]);
            glob_match(&pattern, &key) && super::pattern_slot(&pattern).is_none_or(|slot| slot == super::key_slot(&key))
        }
    }

    #[test]
    fn only_a_literal_hash_tag_gives_a_pattern_a_slot() {
        let has_slot = |pattern: &str| super::pattern_slot(pattern.as_bytes()).is_some();
        assert!(["a", "{a}*", "b:{a}:?"].into_iter().all(has_slot));
        assert!(!["*", "*{a}", "{a*}", "{}*", "{}{a}*", "\\{a}", "[{]a}"].into_iter().any(has_slot));
    }

    use super::glob_match;

    #[test]
    fn patterns_match_as_in_redis() {
        for (pattern, text, want) in [
            ("*", "", true),
            ("", "", true),
            ("", "a", false),
            ("h?llo", "hello", true),
            ("h*llo", "heeeello", true),
            ("h[ae]llo", "hallo", true),
            ("h[ae]llo", "hillo", false),
            ("h[^e]llo", "hallo", true),
            ("h[^e]llo", "hello", false),
            ("h[a-b]llo", "hbllo", true),
            ("h[b-a]llo", "hallo", true),
            ("\\*", "*", true),
            ("\\*", "a", false),
            ("a*b*c", "aXbXbc", true),
            ("a*b*c", "aXbXbd", false),
            ("[abc", "b", true),
            ("[]a]", "a]", false),
            ("*a*a*a*a*a*a*a*a*b", "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", false),
        ] {
            assert_eq!(glob_match(pattern.as_bytes(), text.as_bytes()), want, "{pattern} {text}");
        }
    }

    crate::seeded::quickcheck! {
        fn any_pattern_takes_limited_time(pattern: Vec<u8>, text: Vec<u8>) -> bool {
            glob_match(&pattern, &text);
            glob_match(b"*", &text)
        }
    }
}
