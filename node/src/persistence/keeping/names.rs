//! Gives files a second name, under which no server loads or writes them, and limits their number.
//!
//! No server removes a `NAME.kept-N`. A `NAME.superseded-N` makes room for later ones.

use std::ffi::OsString;
use std::fs::{self, OpenOptions};
use std::io::{self, Seek, SeekFrom};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use slotproof_model::shard::keeping::{Fate, LATEST_FILES};

use crate::disk::{self, File, sync_directory};

/// The greatest number of kept files in a directory. The ends of append-only files count apart, because
/// each power failure can leave one, and it takes no more room than it had before.
const MAX_KEPT: usize = 16;
const MAX_ENDS: usize = 1000;
const KEPT: &str = ".kept-";
const SUPERSEDED: &str = ".superseded-";

/// The second names that the files of one name have got for one fate.
struct Series {
    /// Such a name without its number.
    start: OsString,
    /// The numbers that are taken, in ascending order.
    numbers: Vec<u32>,
    fate: Fate,
    /// The limit of the directory, if it is reached.
    reached: Option<usize>,
}

impl Series {
    fn read(stem: &Path, fate: Fate) -> io::Result<Self> {
        let label = if fate == Fate::KeepLatest { SUPERSEDED } else { KEPT };
        let mut start = std::path::absolute(stem)?.into_os_string();
        start.push(label);
        let is_end = |start: &[u8]| start.ends_with(b".end.kept-");
        let (mut numbers, mut count) = (Vec::new(), 0);
        for entry in fs::read_dir(Path::new(&start).parent().unwrap_or(stem))? {
            let path = entry?.path();
            let Some((its_start, number)) = split_number(&path) else { continue };
            numbers.extend((its_start == start.as_bytes()).then_some(number));
            if its_start.ends_with(KEPT.as_bytes()) && is_end(its_start) == is_end(start.as_bytes()) {
                count += 1;
            }
        }
        numbers.sort_unstable();
        let limit = if is_end(start.as_bytes()) { MAX_ENDS } else { MAX_KEPT };
        Ok(Self { start, numbers, fate, reached: (label == KEPT && count >= limit).then_some(limit) })
    }

    fn name(&self, number: u32) -> PathBuf {
        let mut name = self.start.clone();
        name.push(number.to_string());
        name.into()
    }

    /// Returns the latest name if it `has_content`, as after an interrupted start. Otherwise it calls
    /// `create` with the next name, and returns that.
    fn add(
        &self,
        has_content: impl Fn(&Path) -> bool,
        create: impl Fn(&Path) -> io::Result<()>,
    ) -> io::Result<PathBuf> {
        let latest = self.numbers.last().copied();
        if let Some(name) = latest.map(|number| self.name(number)).filter(|name| has_content(name)) {
            return sync_directory(&name).map(|()| name);
        }
        if let Some(limit) = self.reached {
            return Err(io::Error::other(format!(
                "the limit of {limit} files named *{KEPT}N is reached. Move some out of the directory"
            )));
        }
        let name = self.name(latest.unwrap_or(0).saturating_add(1));
        create(&name).and_then(|()| sync_directory(&name))?;
        if self.fate == Fate::KeepLatest {
            for old in self.numbers.iter().rev().skip(LATEST_FILES - 1).map(|number| self.name(*number)) {
                // The next call tries again.
                let _ = disk::remove_file(&old).or_else(|_| disk::remove_dir_all(&old));
            }
        }
        Ok(name)
    }
}

/// Splits a path that ends with a hyphen and a number.
fn split_number(path: &Path) -> Option<(&[u8], u32)> {
    let bytes = path.as_os_str().as_bytes();
    let (start, digits) = bytes.split_at(bytes.iter().rposition(|byte| *byte == b'-')? + 1);
    let number: u32 = std::str::from_utf8(digits).ok()?.parse().ok()?;
    (number.to_string().as_bytes() == digits).then_some((start, number))
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(directory).into_iter().flatten().map_while(Result::ok).map(|entry| entry.path())
}

/// Returns the kept files and directories in a directory.
pub(crate) fn kept_in(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let has_label = |start: &[u8]| [KEPT, SUPERSEDED].iter().any(|label| start.ends_with(label.as_bytes()));
    entries(directory).filter(move |path| split_number(path).is_some_and(|(start, _)| has_label(start)))
}

/// Returns the size of a kept file, or of the files in a kept directory.
pub(crate) fn bytes_of(kept: &Path) -> u64 {
    let of_file =
        |path: &Path| fs::symlink_metadata(path).ok().filter(fs::Metadata::is_file).map(|it| it.len());
    of_file(kept)
        .unwrap_or_else(|| entries(kept).filter_map(|path| of_file(&path)).fold(0, u64::saturating_add))
}

/// Whether two names are hard links of one file.
fn is_one_file(a: &Path, b: &Path) -> bool {
    let [a, b] = [a, b].map(|path| fs::symlink_metadata(path).ok().map(|it| (it.dev(), it.ino())));
    a.is_some() && a == b
}

/// Copies a file from an offset on. After an error there is no copy.
fn copy(from: &Path, offset: u64, to: &Path) -> io::Result<()> {
    let mut source = fs::File::open(from)?;
    let mut target = File::open_with(to, OpenOptions::new().write(true).create_new(true))?;
    let copied = (|| {
        disk::keep_mode(to, from);
        source.seek(SeekFrom::Start(offset))?;
        io::copy(&mut source, &mut target)?;
        target.sync_all()
    })();
    copied.inspect_err(|_| drop(disk::remove_file(to)))
}

/// Makes a hard link, or a copy where the system refuses that.
fn link(from: &Path, to: &Path) -> io::Result<()> {
    disk::hard_link(from, to).or_else(|_| copy(from, 0, to))
}

/// Keeps a file that is about to lose its name. Returns the new name, which begins with `stem`.
pub(crate) fn keep_file(path: &Path, stem: &Path, fate: Fate) -> io::Result<PathBuf> {
    Series::read(stem, fate)?.add(|kept| is_one_file(path, kept), |kept| link(path, kept))
}

/// Keeps some files of a directory in a new directory beside it, and returns that.
pub(crate) fn keep_files(directory: &Path, files: &[PathBuf], fate: Fate) -> io::Result<PathBuf> {
    let within = |kept: &Path, file: &Path| kept.join(file.file_name().unwrap_or_default());
    let has_all = |kept: &Path| files.iter().all(|file| is_one_file(file, &within(kept, file)));
    Series::read(directory, fate)?.add(has_all, |kept| {
        disk::create_dir(kept)?;
        let linked = files.iter().try_for_each(|file| link(file, &within(kept, file)));
        linked.and_then(|()| disk::sync_names(kept)).inspect_err(|_| drop(disk::remove_dir_all(kept)))
    })
}

/// Keeps the bytes of an append-only file from an offset on, beside its directory.
pub(crate) fn keep_end(path: &Path, offset: u64) -> io::Result<PathBuf> {
    let beside = path.parent().unwrap_or(path).with_file_name(path.file_name().unwrap_or_default());
    Series::read(&beside.with_extension("end"), Fate::Keep)?.add(|_| false, |kept| copy(path, offset, kept))
}
