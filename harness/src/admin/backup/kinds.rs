//! Tells the kinds of a server's files apart, by their names and their first bytes, and reads
//! what they say about their age.

use std::io::Read;
use std::path::{Path, PathBuf};

use slotproof_model::migration::JobName;
use slotproof_model::shard::Origin;
use slotproof_node::data::EncodingLimits;
use slotproof_node::rdb::{Item, RdbReader};

use super::file::{PIECE, Source, has_magic};

/// The number of bytes in which an RDB file has the fields about itself.
const HEAD_BYTES: u64 = 1024;
/// A mark of an append-only file is shorter than this number of bytes.
const MARK_BYTES: usize = 128;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Dump,
    /// The list of the parts of an append-only file.
    Manifest,
    Base,
    Incremental,
    /// An append-only file in one piece, as Redis 6 writes it.
    SingleLog,
    /// The journal of an import, and the name of the dump that it completes.
    Journal(JobName, String),
    Other,
}

impl Kind {
    /// A name counts even if the content is wrong, because a damaged file must not be passed over.
    pub(super) fn of(path: &Path) -> Self {
        let (name, head) = (name_of(path), head(path));
        if let Some((dump, job)) = name.rsplit_once(".import-") {
            return JobName::parse(job.as_bytes()).map_or(Self::Other, |job| Self::Journal(job, dump.into()));
        }
        match () {
            () if name.ends_with(".aof.manifest")
                || name.ends_with(".manifest") && head.starts_with(b"file ") =>
            {
                Self::Manifest
            }
            () if name.contains(".base.rdb") || name.contains(".base.aof") => Self::Base,
            () if name.contains(".incr.aof") => Self::Incremental,
            () if name.ends_with(".aof")
                || begins_like_log(&head)
                || field(&head, "aof-preamble") == Some(1) =>
            {
                Self::SingleLog
            }
            () if name.contains(".aof") && has_magic(&head) => Self::SingleLog,
            () if name.ends_with(".rdb") || has_magic(&head) => Self::Dump,
            () => Self::Other,
        }
    }
}

/// Returns the name that a file had before its compression.
pub(super) fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().trim_end_matches(".gz").into()
}

/// Returns the digits in the name of a file, if it has any.
pub(super) fn digits(path: &Path) -> Option<String> {
    Some(String::from_iter(name_of(path).chars().filter(char::is_ascii_digit))).filter(|it| !it.is_empty())
}

/// Returns the path of a file, or that of its gzipped form if only this exists.
pub(super) fn or_gzipped(path: PathBuf) -> PathBuf {
    let mut gzipped = path.clone().into_os_string();
    gzipped.push(".gz");
    if !path.exists() && Path::new(&gzipped).exists() { gzipped.into() } else { path }
}

/// Returns when an RDB file was begun, as Unix time in seconds.
pub(super) fn created_unix(path: &Path) -> Option<i64> {
    field(&head(path), "ctime")
}

/// Whether these bytes have a request that servers write first, after any annotations.
fn begins_like_log(head: &[u8]) -> bool {
    let mut lines = head.split(|byte| *byte == b'\n').skip_while(|line| line.starts_with(b"#"));
    lines.next().is_some_and(|line| line.starts_with(b"*"))
        && matches!(lines.nth(1), Some(b"SELECT\r" | b"FUNCTION\r" | b"MULTI\r"))
}

/// Returns the replication ID and the offset up to which a dump goes, if it names them.
pub(super) fn place_of_dump(path: &Path) -> Option<(String, u64)> {
    let head = head(path);
    match text_field(&head, "repl-id").filter(|id| !id.is_empty()) {
        Some(id) => Some((id, text_field(&head, "repl-offset")?.parse().ok()?)),
        None => marked_place(text_field(&head, Origin::FIELD)?.as_bytes()),
    }
}

/// Like [`place_of_dump`], for append-only files that end with a mark.
pub(super) fn place_of_log(parts: &[PathBuf]) -> Option<(String, u64)> {
    marked_place(&last_line(parts.last()?)?)
}

fn marked_place(mark: &[u8]) -> Option<(String, u64)> {
    if let Origin::At { id, offset } = Origin::parse(mark)? { Some((id, offset)) } else { None }
}

/// Returns the last line of a file, if it is whole and short.
fn last_line(path: &Path) -> Option<Vec<u8>> {
    let (mut file, mut piece, mut end) = (Source::open(path).ok()?, vec![0; PIECE], Vec::new());
    while let len @ 1.. = file.read(&mut piece).ok()? {
        end.extend_from_slice(&piece[..len]);
        end.drain(..end.len().saturating_sub(MARK_BYTES));
    }
    end.strip_suffix(b"\n")?.rsplit(|byte| *byte == b'\n').next().map(Vec::from)
}

fn head(path: &Path) -> Vec<u8> {
    let mut head = Vec::new();
    // Whoever reads the whole file reports its errors.
    let _ = Source::open(path).and_then(|file| file.take(HEAD_BYTES).read_to_end(&mut head));
    head
}

fn field(head: &[u8], wanted: &str) -> Option<i64> {
    text_field(head, wanted)?.parse().ok()
}

/// Returns a field that an RDB file has about itself. `head` has the first bytes of the file.
fn text_field(head: &[u8], wanted: &str) -> Option<String> {
    let mut reader = RdbReader::new(EncodingLimits::default(), false);
    reader.feed(head);
    while let Ok(Some(Item::Field { name, value })) = reader.read_item() {
        if name == wanted.as_bytes() {
            return String::from_utf8(value).ok();
        }
    }
    None
}
