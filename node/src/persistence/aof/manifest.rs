//! The manifest, which names the files of the append-only file (aof.c `aofLoadManifestFromFile`,
//! `getAofManifestAsString`).
//!
//! Each line names a file: `file appendonly.aof.2.base.rdb seq 2 type b`. The types are `b` (base),
//! `h` (history: to be deleted) and `i` (incremental).

use std::fmt;

use crate::resp::{parse_i64, quote, split_quoted};

/// The longest line, including its end, in bytes.
const MAX_LINE: usize = 1024;

/// A file of the append-only file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// Its name within the directory.
    pub name: Vec<u8>,
    /// Its number among the files of its type.
    pub seq: i64,
}

impl Part {
    /// The name as text.
    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.name).into_owned()
    }
}

/// The files, in the order in which they are loaded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Manifest {
    /// The data set of one moment.
    pub base: Option<Part>,
    /// The writes since that moment.
    pub incremental: Vec<Part>,
    /// Files that a rewrite has replaced.
    pub history: Vec<Part>,
    /// The number of the newest base.
    last_base: i64,
    /// The number of the newest incremental file.
    last_incremental: i64,
}

/// A manifest that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadManifest {
    /// The line and its number. Absent if the file as a whole is wrong.
    pub line: Option<(usize, String)>,
    /// The reason, in the words of Redis.
    pub why: &'static str,
}

impl fmt::Display for BadManifest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.why)
    }
}

impl std::error::Error for BadManifest {}

const BAD_LINE: &str = "Invalid AOF manifest file format";

impl Manifest {
    /// Reads the content of a manifest.
    pub fn parse(content: &[u8]) -> Result<Self, BadManifest> {
        let mut manifest = Self::default();
        if content.is_empty() {
            return Err(BadManifest { line: None, why: "Found an empty AOF manifest" });
        }
        for (i, line) in content.split_inclusive(|&b| b == b'\n').enumerate() {
            if line.starts_with(b"#") {
                continue;
            }
            let refuse = |why| {
                let shown = &line.trim_ascii()[..line.trim_ascii().len().min(MAX_LINE)];
                BadManifest { line: Some((i + 1, String::from_utf8_lossy(shown).into_owned())), why }
            };
            if line.len() > MAX_LINE || !line.ends_with(b"\n") {
                return Err(refuse("The AOF manifest file contains too long line"));
            }
            manifest.add_line(line).map_err(refuse)?;
        }
        Ok(manifest)
    }

    fn add_line(&mut self, line: &[u8]) -> Result<(), &'static str> {
        let words = split_quoted(line).unwrap_or_default();
        // Later versions may add pairs with other names.
        if words.len() < 6 || !words.len().is_multiple_of(2) {
            return Err(BAD_LINE);
        }
        let (mut name, mut seq, mut kind) = (None, 0, None);
        for [key, value] in words.as_chunks().0 {
            match key.to_ascii_lowercase().as_slice() {
                b"file" if value.contains(&b'/') || value.contains(&b'\\') => {
                    return Err("File can't be a path, just a filename");
                }
                b"file" => name = Some(value.clone()),
                b"seq" => seq = parse_i64(value).unwrap_or(0),
                b"type" => kind = value.first().copied(),
                _ => {}
            }
        }
        let (Some(name), Some(kind), 1..) = (name.filter(|name| !name.is_empty()), kind, seq) else {
            return Err(BAD_LINE);
        };
        let part = Part { name, seq };
        match kind {
            b'b' if self.base.is_some() => return Err("Found duplicate base file information"),
            b'b' => (self.last_base, self.base) = (seq, Some(part)),
            b'h' => self.history.push(part),
            b'i' if seq <= self.last_incremental => return Err("Found a non-monotonic sequence number"),
            b'i' => {
                self.last_incremental = seq;
                self.incremental.push(part);
            }
            _ => return Err("Unknown AOF file type"),
        }
        Ok(())
    }

    /// The content of the manifest.
    pub fn render(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let of = |parts: &[Part], kind: char| parts.iter().map(|p| (p.clone(), kind)).collect::<Vec<_>>();
        let base = self.base.as_slice();
        for (part, kind) in [of(base, 'b'), of(&self.history, 'h'), of(&self.incremental, 'i')].concat() {
            out.extend_from_slice(b"file ");
            match part.name.iter().all(|b| b.is_ascii_graphic() && !b"\\\"".contains(b)) {
                true => out.extend_from_slice(&part.name),
                false => quote(&mut out, &part.name),
            }
            out.extend_from_slice(format!(" seq {} type {kind}\n", part.seq).as_bytes());
        }
        out
    }

    /// Whether no file holds data.
    pub fn is_empty(&self) -> bool {
        self.base.is_none() && self.incremental.is_empty()
    }

    /// The files that hold data, in the order in which they are loaded.
    pub fn parts(&self) -> impl Iterator<Item = &Part> {
        self.base.iter().chain(&self.incremental)
    }

    /// Takes a file of an older version of Redis as the base. `file` is `appendfilename`.
    pub(crate) fn upgrade(&mut self, file: &[u8]) {
        self.base = Some(Part { name: file.to_vec(), seq: 1 });
        self.last_base = 1;
    }

    /// Adds an incremental file and returns it.
    pub(crate) fn add_incremental(&mut self, file: &[u8]) -> &Part {
        self.last_incremental += 1;
        let name = [file, format!(".{}.incr.aof", self.last_incremental).as_bytes()].concat();
        self.incremental.push(Part { name, seq: self.last_incremental });
        &self.incremental[self.incremental.len() - 1]
    }

    /// Removes the last incremental file, whose content was never needed.
    pub(crate) fn drop_incremental(&mut self) -> Option<Part> {
        self.last_incremental -= i64::from(!self.incremental.is_empty());
        self.incremental.pop()
    }

    /// Replaces the old base, and all incremental files but the last `kept`, by a new base. The
    /// replaced files become history. `as_rdb` says in which form the base is written.
    pub(crate) fn replace_base(&mut self, file: &[u8], as_rdb: bool, kept: usize) -> &Part {
        self.history.splice(0..0, self.base.take());
        let replaced = self.incremental.len().saturating_sub(kept);
        self.history.splice(0..0, self.incremental.drain(..replaced));
        self.last_base += 1;
        let suffix = if as_rdb { "rdb" } else { "aof" };
        let name = [file, format!(".{}.base.{suffix}", self.last_base).as_bytes()].concat();
        self.base.insert(Part { name, seq: self.last_base })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(text: &str) -> &'static str {
        Manifest::parse(text.as_bytes()).expect_err("a bad manifest").why
    }

    #[test]
    fn a_manifest_is_read_and_written() {
        let text = "file a.2.base.rdb seq 2 type b\nfile a.1.incr.aof seq 1 type h\n\
                    file \"a b.4.incr.aof\" seq 4 type i\n";
        let manifest = Manifest::parse(text.as_bytes()).expect("a manifest");
        assert_eq!(String::from_utf8_lossy(&manifest.render()), text);
        let more = format!("# a comment\n{}", text.replace("seq 2", "new key SEQ 2"));
        assert_eq!(Manifest::parse(more.as_bytes()), Ok(manifest));
    }

    #[test]
    fn wrong_manifests_are_refused_in_the_words_of_redis() {
        const BASE: &str = "file a seq 1 type b\n";
        const INCREMENTAL: &str = "file a seq 2 type i\n";
        assert_eq!(refused(""), "Found an empty AOF manifest");
        for line in ["\n", "file a seq 1\n", "file a seq 1 type b x\n", "file a seq x type b\n", "file \"a\n"]
        {
            assert_eq!(refused(line), BAD_LINE, "{line}");
        }
        assert_eq!(refused(&BASE.repeat(2)), "Found duplicate base file information");
        assert_eq!(refused(&INCREMENTAL.repeat(2)), "Found a non-monotonic sequence number");
        assert_eq!(refused("file a seq 1 type x\n"), "Unknown AOF file type");
        assert_eq!(refused("file ../a seq 1 type b\n"), "File can't be a path, just a filename");
        assert_eq!(refused(BASE.trim_end()), "The AOF manifest file contains too long line");
        let long = format!("file {} seq 1 type b\n", "a".repeat(2000));
        assert_eq!(refused(&long), "The AOF manifest file contains too long line");
        let second = Manifest::parse(format!("{BASE}file a seq\n").as_bytes()).expect_err("a bad line");
        assert_eq!(second.line, Some((2, "file a seq".to_owned())));
    }

    #[test]
    fn a_rewrite_makes_history_of_what_it_replaces() {
        let mut manifest = Manifest::default();
        manifest.upgrade(b"a");
        (0..3).for_each(|_| drop(manifest.add_incremental(b"a").clone()));
        assert_eq!(manifest.replace_base(b"a", true, 1).name, b"a.2.base.rdb");
        let text = "file a.2.base.rdb seq 2 type b\nfile a.1.incr.aof seq 1 type h\nfile a.2.incr.aof seq 2 type h\n\
                    file a seq 1 type h\nfile a.3.incr.aof seq 3 type i\n";
        assert_eq!(String::from_utf8_lossy(&manifest.render()), text);
        manifest.history.clear();
        assert_eq!(manifest.replace_base(b"a", false, 0).name, b"a.3.base.aof");
        assert_eq!(manifest.add_incremental(b"a").name, b"a.4.incr.aof");
        assert_eq!(manifest.parts().count(), 2);
    }
}
