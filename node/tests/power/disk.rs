//! The history of one node's directory, and the directories that a power failure can leave of it.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::operation::Operation;

/// The number of operations that all nodes have finished.
pub(crate) type Moment = usize;
/// For each name of a disk, the number of its content. 0 means that the name does not exist.
pub(super) type Image = Vec<usize>;

const NEVER: Moment = Moment::MAX;
/// A disk writes this number of bytes as a whole.
const SECTOR: usize = 512;
/// Each of the first sectors that are not durable is lost alone, up to this number in a file.
const MAX_HOLES: usize = 16;
/// If a moment has more images than this, only those are built in which one name differs from an extreme.
const MAX_COMBINATIONS: usize = 256;

struct Change<T> {
    what: T,
    made: Moment,
    durable: Moment,
    /// Whether its fsync has failed. The system forgets such data, so no later fsync writes it.
    is_forgotten: bool,
}

impl<T> Change<T> {
    fn new(what: T, made: Moment) -> Self {
        Self { what, made, durable: if made == 0 { 0 } else { NEVER }, is_forgotten: false }
    }
}

enum Edit {
    Write(usize, Vec<u8>),
    SetLen(usize),
    Touch,
}

impl Edit {
    fn apply(&self, file: &mut Vec<u8>) {
        match self {
            Self::Write(at, bytes) => {
                Self::SetLen(file.len().max(at + bytes.len())).apply(file);
                file[*at..][..bytes.len()].copy_from_slice(bytes);
            }
            Self::SetLen(len) => {
                file.truncate(*len);
                file.append(&mut vec![0; len - file.len()]);
            }
            Self::Touch => {}
        }
    }

    /// Returns what a part of this write makes of a file.
    fn torn(&self, file: &[u8], is_appended: bool) -> Vec<Vec<u8>> {
        let Self::Write(at, bytes) = self else { return Vec::new() };
        let (len, size) = (bytes.len(), file.len().max(at + bytes.len()));
        let part = |from: usize, to: usize, size| {
            let mut file = file.to_vec();
            Self::SetLen(size).apply(&mut file);
            Self::Write(at + from, bytes[from..to].to_vec()).apply(&mut file);
            file
        };
        let mut torn = vec![part(0, 0, size)];
        for cut in (SECTOR - at % SECTOR..len).step_by(SECTOR).take(3) {
            torn.extend([part(0, cut, file.len()), part(0, cut, size), part(cut, len, size)]);
        }
        torn.extend(is_appended.then(|| part(0, len.saturating_sub(1), file.len())));
        torn
    }
}

/// Returns the files in which all sectors have their latest content, except for one.
fn with_holes(durable: &[u8], latest: &[u8]) -> Vec<Vec<u8>> {
    let mut old = durable.to_vec();
    Edit::SetLen(latest.len()).apply(&mut old);
    let sectors = (0..latest.len()).step_by(SECTOR).map(|at| at..latest.len().min(at + SECTOR));
    let changed = sectors.filter(|it| old[it.clone()] != latest[it.clone()]).take(MAX_HOLES);
    changed.map(|it| [&latest[..it.start], &old[it.clone()], &latest[it.end..]].concat()).collect()
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Content {
    Directory,
    File(SystemTime, Vec<u8>),
}

/// A file has edits, each with the time of modification after it. A directory has none.
type Inode = Vec<Change<(Edit, SystemTime)>>;

#[derive(Default)]
pub(super) struct Disk {
    root: PathBuf,
    /// What each name has stood for: a place in `inodes`, or nothing.
    names: BTreeMap<PathBuf, Vec<Change<Option<usize>>>>,
    inodes: Vec<Inode>,
    /// The place in `inodes` for each number of the real file system.
    places: BTreeMap<u64, usize>,
    /// The contents in images, with their numbers.
    contents: BTreeMap<Content, usize>,
    /// The results of [`Self::states`] for an inode, its number of edits, and its number of durable ones.
    known: BTreeMap<[usize; 3], Vec<usize>>,
}

/// Returns a directory and all paths within it, each after its parent.
fn tree(path: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    [path.to_owned()].into_iter().chain(entries.flat_map(|entry| tree(&entry.path()))).collect()
}

/// Whether a start at most removes a file of this name.
fn is_temporary(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with("temp-") || name.ends_with(".part") || name.rfind(".tmp") > Some(0)
}

impl Disk {
    /// Begins the history of a directory. All that it has now is durable.
    pub(super) fn new(root: &Path) -> Self {
        let mut disk = Self { root: root.to_owned(), ..Self::default() };
        tree(root).iter().for_each(|path| disk.add(path, 0));
        disk
    }

    fn add(&mut self, path: &Path, now: Moment) {
        let about = fs::metadata(path).expect("a new name");
        let time = about.modified().expect("a time");
        let first = fs::read(path).map(|bytes| Change::new((Edit::Write(0, bytes), time), 0));
        self.places.insert(about.ino(), self.inodes.len());
        self.bind(path, Some(self.inodes.len()), now);
        self.inodes.push(first.into_iter().collect());
    }

    fn bind(&mut self, path: &Path, place: Option<usize>, now: Moment) {
        let changes = self.names.entry(self.root.join(path)).or_insert_with(|| vec![Change::new(None, 0)]);
        changes.push(Change::new(place, now));
    }

    fn place(&self, path: &Path) -> Option<usize> {
        self.names.get(&self.root.join(path))?.last()?.what
    }

    /// Returns the current name of an inode.
    pub(super) fn path(&self, inode: u64) -> Option<PathBuf> {
        let place = Some(*self.places.get(&inode)?);
        let mut names = self.names.iter();
        names.find(|(_, changes)| changes[changes.len() - 1].what == place).map(|(path, _)| path.clone())
    }

    fn edit(&mut self, inode: u64, edit: Edit, now: Moment) {
        let time = self.path(inode).and_then(|path| fs::metadata(path).ok()?.modified().ok());
        self.inodes[self.places[&inode]].push(Change::new((edit, time.unwrap_or_else(SystemTime::now)), now));
    }

    /// Adds an operation that has succeeded. An fsync covers only the changes until it had `begun`.
    pub(super) fn record(&mut self, operation: Operation, begun: Moment, now: Moment) {
        match operation {
            Operation::Create(path) if self.place(&path).is_none() => self.add(&self.root.join(path), now),
            Operation::Create(path) => {
                if let Some(empty) = fs::metadata(self.root.join(path)).ok().filter(|it| it.len() == 0) {
                    self.edit(empty.ino(), Edit::SetLen(0), now);
                }
            }
            Operation::Write { inode, at, bytes } => self.edit(inode, Edit::Write(at as usize, bytes), now),
            Operation::SetLen { inode, len } => self.edit(inode, Edit::SetLen(len as usize), now),
            Operation::SetModified(inode) => self.edit(inode, Edit::Touch, now),
            Operation::Sync(inode) => {
                fn sync<T>(changes: &mut [Change<T>], begun: Moment, now: Moment) {
                    let covered = changes.iter_mut().filter(|it| it.made <= begun && !it.is_forgotten);
                    covered.for_each(|it| it.durable = it.durable.min(now));
                }
                let directory = self.path(inode);
                let names = self.names.iter_mut().filter(|(path, _)| path.parent() == directory.as_deref());
                names.for_each(|(_, changes)| sync(changes, begun, now));
                sync(&mut self.inodes[self.places[&inode]], begun, now);
            }
            Operation::Rename(from, to) => {
                self.bind(&to, self.place(&from), now);
                self.bind(&from, None, now);
            }
            Operation::Exchange(a, b) => {
                let of_b = self.place(&b);
                self.bind(&b, self.place(&a), now);
                self.bind(&a, of_b, now);
            }
            Operation::Link(from, to) => self.bind(&to, self.place(&from), now),
            Operation::Remove(path) => {
                let path = self.root.join(path);
                let all: Vec<_> = self.names.keys().filter(|it| it.starts_with(&path)).cloned().collect();
                all.iter().for_each(|path| self.bind(path, None, now));
            }
            Operation::Send(_) => {}
        }
    }

    /// Notes that an fsync has failed.
    pub(super) fn forget(&mut self, inode: u64) {
        for change in &mut self.inodes[self.places[&inode]] {
            change.is_forgotten = change.durable == NEVER && matches!(change.what.0, Edit::Write(..));
        }
    }

    /// Returns the bytes of a file with some of its edits, and the time of the last one.
    fn file(&self, place: usize, has: &dyn Fn(Moment, Moment) -> bool) -> (SystemTime, Vec<u8>) {
        let (mut time, mut bytes) = (SystemTime::UNIX_EPOCH, Vec::new());
        for change in self.inodes[place].iter().filter(|it| has(it.made, it.durable)) {
            change.what.0.apply(&mut bytes);
            time = change.what.1;
        }
        (time, bytes)
    }

    pub(super) fn durable_len(&self, path: &Path) -> usize {
        self.place(path).map_or(0, |place| self.file(place, &|_, durable| durable != NEVER).1.len())
    }

    /// Checks that no change has passed the recorder by.
    pub(super) fn assert_is_complete(&self) {
        for path in tree(&self.root).iter().chain(self.names.keys()).filter(|path| !path.is_dir()) {
            let recorded = self.place(path).map(|place| self.file(place, &|_, _| true).1);
            assert!(recorded == fs::read(path).ok(), "a change of {} is not recorded", path.display());
        }
    }

    /// Returns the contents that an inode may have. The durable one is the first, and the latest the last.
    fn states(&mut self, place: usize, now: Moment, is_appended: bool) -> Vec<usize> {
        let made = self.inodes[place].iter().filter(|it| it.made <= now);
        let pending: Vec<_> = made.clone().filter(|it| it.durable > now).collect();
        let key = [place, made.clone().count(), made.count() - pending.len()];
        if let Some(known) = self.known.get(&key) {
            return known.clone();
        }
        let mut files = vec![self.file(place, &|_, durable| durable <= now)];
        for change in pending {
            let (edit, time) = &change.what;
            if !change.is_forgotten {
                let torn = edit.torn(&files[files.len() - 1].1, is_appended);
                files.extend(torn.into_iter().map(|bytes| (*time, bytes)));
            }
            files.push(self.file(place, &|made, durable| made <= change.made || durable <= now));
        }
        let (last, time) = (files.len() - 1, files[files.len() - 1].0);
        let holes = with_holes(&files[0].1, &files[last].1);
        files.splice(last..last, holes.into_iter().map(|bytes| (time, bytes)));
        let is_directory = self.inodes[place].is_empty();
        let number = |(time, bytes)| {
            let next = self.contents.len() + 1;
            let content = if is_directory { Content::Directory } else { Content::File(time, bytes) };
            *self.contents.entry(content).or_insert(next)
        };
        let states: Vec<usize> = files.into_iter().map(number).collect();
        self.known.insert(key, states.clone());
        states
    }

    /// Returns for each name the states of each inode that it may stand for, the durable one first.
    fn choices(&mut self, now: Moment) -> Vec<Vec<Vec<usize>>> {
        let mut names = Vec::new();
        for (path, changes) in &self.names {
            let first = changes.iter().rposition(|it| it.durable <= now).expect("a first state");
            let places: Vec<_> =
                changes[first..].iter().filter(|it| it.made <= now).map(|it| it.what).collect();
            names.push((places, path.to_string_lossy().ends_with(".incr.aof")));
        }
        let states = |(places, is_appended): (Vec<Option<usize>>, bool)| {
            places.iter().map(|it| it.map_or(vec![0], |place| self.states(place, now, is_appended))).collect()
        };
        names.into_iter().map(states).collect()
    }

    /// Returns three images: only what is durable, all names with their durable data, and everything.
    pub(super) fn extremes(&mut self, now: Moment) -> [Image; 3] {
        let of_name = |inodes: &Vec<Vec<usize>>| {
            let last = &inodes[inodes.len() - 1];
            [inodes[0][0], last[0], last[last.len() - 1]]
        };
        let names: Vec<_> = self.choices(now).iter().map(of_name).collect();
        [0, 1, 2].map(|which| names.iter().map(|states| states[which]).collect())
    }

    pub(super) fn without_temporary(&self, image: &[usize]) -> Image {
        self.names.keys().zip(image).map(|(path, &it)| if is_temporary(path) { 0 } else { it }).collect()
    }

    /// Returns the images in which each name has any of its states, without temporary files. Also returns
    /// whether these are all combinations.
    pub(super) fn mixtures(&mut self, now: Moment) -> (Vec<Image>, bool) {
        let mut choices: Vec<Vec<usize>> = self.choices(now).iter().map(|inodes| inodes.concat()).collect();
        for (states, path) in choices.iter_mut().zip(self.names.keys()) {
            states.iter_mut().filter(|_| is_temporary(path)).for_each(|state| *state = 0);
            states.sort_unstable();
            states.dedup();
        }
        let vary = |images: &[Image], name: usize| -> Vec<Image> {
            let with = |image: &Image, state| [&image[..name], &[state], &image[name + 1..]].concat();
            images.iter().flat_map(|image| choices[name].iter().map(move |it| with(image, *it))).collect()
        };
        let [oldest, _, latest] = self.extremes(now).map(|image| self.without_temporary(&image));
        if choices.iter().map(Vec::len).fold(1, usize::saturating_mul) <= MAX_COMBINATIONS {
            return ((0..choices.len()).fold(vec![oldest], |images, name| vary(&images, name)), true);
        }
        let ends = [oldest, latest];
        ((0..choices.len()).flat_map(|name| vary(&ends, name)).collect(), false)
    }

    /// Replaces a directory by an image. Returns a line for each file.
    pub(super) fn build(&self, image: &[usize], root: &Path) -> String {
        fs::remove_dir_all(root).expect("removed");
        let mut lines = Vec::new();
        for (path, number) in self.names.keys().zip(image) {
            let name = path.strip_prefix(&self.root).expect("a path within the directory");
            let path = root.join(name);
            match self.contents.iter().find(|(_, it)| *it == number) {
                Some((Content::Directory, _)) => fs::create_dir(path).expect("a directory"),
                Some((Content::File(time, bytes), _)) if path.parent().is_some_and(Path::exists) => {
                    let mut file = fs::File::create(path).expect("a file");
                    file.write_all(bytes).and_then(|()| file.set_modified(*time)).expect("written");
                    lines.push(format!("  {}: {} bytes", name.display(), bytes.len()));
                }
                _ => {}
            }
        }
        lines.join("\n")
    }
}
