//! Reads the files and directories that a user names, within limits. `docs/reference/limits.md` lists them.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use encoding_rs::UTF_8;

/// The greatest number of entries in a directory and in all directories below it.
pub(crate) const MAX_ENTRIES: usize = 100_000;
/// The greatest number of directories within each other.
pub const MAX_DEPTH: usize = 32;

/// Reads a text in UTF-8, or in the encoding that its byte order mark names. PowerShell writes UTF-16.
///
/// # Errors
/// If the file can't be read, is no such text, or has more than `max_bytes`. No more than that is read,
/// so a file without an end is refused too.
pub fn read_text(path: &Path, max_bytes: usize) -> io::Result<String> {
    let bytes = read_bytes(path, max_bytes)?;
    let (text, encoding, is_malformed) = UTF_8.decode(&bytes);
    if is_malformed {
        let line =
            text.chars().take_while(|c| *c != char::REPLACEMENT_CHARACTER).filter(|c| *c == '\n').count() + 1;
        return Err(refusal(format!("line {line} is not in {}: save the file in UTF-8", encoding.name())));
    }
    Ok(text.into())
}

/// Like [`read_text`], for a text of which only the ASCII characters matter. It may have malformed ones.
pub(crate) fn read_pasted(path: &Path, max_bytes: usize) -> io::Result<String> {
    Ok(UTF_8.decode(&read_bytes(path, max_bytes)?).0.into())
}

/// Reads a file of at most `max_bytes`. A longer one is not read, unless it does not show its length.
pub(crate) fn read_bytes(path: &Path, max_bytes: usize) -> io::Result<Vec<u8>> {
    let too_long = || refusal(format!("such a file has at most {max_bytes} bytes"));
    let (file, mut bytes) = (File::open(path)?, Vec::new());
    if file.metadata()?.len() > max_bytes as u64 {
        return Err(too_long());
    }
    if file.take((max_bytes as u64).saturating_add(1)).read_to_end(&mut bytes)? > max_bytes {
        return Err(too_long());
    }
    Ok(bytes)
}

/// Returns the files with this extension below a directory, sorted by path. Symbolic links are
/// followed, and a directory that several of them lead to is read once.
pub(crate) fn files_below(directory: &Path, extension: &str) -> io::Result<Vec<PathBuf>> {
    let mut found = all_files_below(directory)?;
    found.retain(|path| path.extension().is_some_and(|it| it == extension));
    Ok(found)
}

/// Like [`files_below`], for all files.
pub(crate) fn all_files_below(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    let mut visited = BTreeSet::new();
    let mut entries = 0;
    let mut open = vec![(directory.to_path_buf(), 0)];
    while let Some((directory, depth)) = open.pop() {
        let metadata = directory.metadata()?;
        if !visited.insert((metadata.dev(), metadata.ino())) {
            continue;
        }
        if depth > MAX_DEPTH {
            return Err(refusal(format!("more than {MAX_DEPTH} directories are within each other")));
        }
        for entry in std::fs::read_dir(&directory)? {
            entries += 1;
            if entries > MAX_ENTRIES {
                return Err(refusal(format!("more than {MAX_ENTRIES} entries are below the directory")));
            }
            let path = entry?.path();
            match path.metadata() {
                Ok(metadata) if metadata.is_dir() => open.push((path, depth + 1)),
                // Opening a named pipe or a device may block for ever.
                Ok(metadata) if !metadata.is_file() => {}
                _ => found.push(path),
            }
        }
    }
    found.sort();
    Ok(found)
}

fn refusal(problem: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, problem)
}
