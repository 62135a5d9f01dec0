//! Splits pasted text into words, without the marks that terminals, mail and tickets add.

use slotproof_model::NodeId;

/// Marks that no line of a node has, and what each stands for.
const MARKUP: [(&str, &str); 12] = [
    ("&gt;", ">"),
    ("&lt;", "<"),
    ("&quot;", " "),
    ("&nbsp;", " "),
    ("{code}", " "),
    ("{noformat}", " "),
    ("<pre>", " "),
    ("</pre>", " "),
    ("<code>", " "),
    ("</code>", " "),
    ("<br>", "\\n"),
    ("\\r", ""),
];

/// What stands between a word and the one before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Gap {
    Space,
    /// The end of a line, which may have cut one word in two.
    Break,
    EmptyLine,
}

#[derive(Debug)]
pub(super) struct Word {
    pub(super) text: String,
    /// The number of its line, counted from 1.
    pub(super) line: usize,
    pub(super) gap: Gap,
}

impl Word {
    /// Whether it begins the mark of an open slot, and lacks the end of that mark.
    pub(super) fn is_unclosed(&self) -> bool {
        self.text.starts_with('[') && !self.text.ends_with(']')
    }
}

pub(super) fn is_id(text: &str) -> bool {
    text.parse::<NodeId>().is_ok()
}

pub(super) fn split(text: &str) -> Vec<Word> {
    // A reply in quotes has `\n` between its lines, and a terminal may wrap it between these two.
    let text = text.replace("\r\n", "\n").replace('\r', "\n").replace("\\\nn", "\n");
    let text = MARKUP.iter().fold(plain(&text), |text, (mark, meaning)| text.replace(mark, meaning));
    let (mut words, mut gap) = (Vec::<Word>::new(), Gap::EmptyLine);
    for (line, whole) in (1..).zip(text.lines()) {
        for mut rest in whole.split("\\n").map(str::trim_start) {
            let may_be_arrow = words.last().is_some_and(Word::is_unclosed);
            while rest.starts_with('>') && !(may_be_arrow && rest.starts_with(">-")) {
                rest = rest[1..].trim_start();
            }
            for word in rest.split_whitespace().filter(|word| *word != ",") {
                // `grep` puts the name of the file before a line, and RESP3 puts `txt:` before a reply.
                let word = word.rsplit(':').next().filter(|last| is_id(last)).unwrap_or(word);
                words.push(Word { text: word.into(), line, gap });
                gap = Gap::Space;
            }
            gap = if gap == Gap::Space { Gap::Break } else { Gap::EmptyLine };
        }
    }
    words
}

/// Removes colours, quotes and invisible characters, and undoes the dashes of a word processor.
fn plain(text: &str) -> String {
    let (mut plain, mut rest) = (String::with_capacity(text.len()), text.chars());
    while let Some(c) = rest.next() {
        match c {
            '\x1b' => {
                plain.extend(rest.find(|c| c.is_ascii_alphabetic() || *c == '\n').filter(|c| *c == '\n'))
            }
            '\u{feff}' | '\u{200b}' | '\u{ad}' | '\x1a' => {}
            '"' | '\'' | '`' | '|' | '\u{2018}'..='\u{201f}' | char::REPLACEMENT_CHARACTER => plain.push(' '),
            '\u{2010}'..='\u{2014}' | '\u{2212}' => plain.push('-'),
            _ => plain.push(c),
        }
    }
    plain
}
