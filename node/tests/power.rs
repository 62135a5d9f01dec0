//! The power fails after each operation on a file, and a real node starts from what is left
//! (docs/design/internals/power.md).

mod cluster;
mod data;
mod disk;
#[path = "../src/disk/operation.rs"]
mod operation;
mod recorder;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::LazyLock;

use disk::{Image, Moment};
use recorder::Record;
pub(crate) use recorder::{Fault, Recorder};

use crate::seed::seed_or;
use crate::support::folder::Folder;
use crate::support::{Dice, TestServer};

/// As the size of a sample: everything.
const ALL: usize = usize::MAX;
static SEED: LazyLock<u64> = LazyLock::new(|| seed_or(1));

/// Whether the fault of a scenario has struck, or what a power failure has cost.
type Verdict = Result<bool, String>;
/// Checks a node that has started from an image. It gets the first and the last moment of that image.
type Check<'c> =
    &'c (dyn Fn(&Record, RangeInclusive<Moment>, &TestServer, &Folder) -> Result<(), String> + Sync);

fn passes(verdict: Verdict) -> bool {
    verdict.unwrap_or_else(|loss| panic!("{loss}"))
}

/// Runs a scenario with a fault at each write or fsync, until it has no further one.
fn strike_each(scenario: &(dyn Fn(usize) -> Verdict + Sync)) {
    /// Most runs wait for a node to try again.
    const AT_ONCE: usize = 3;
    let runs: usize = std::thread::scope(|scope| {
        let start = |n: usize| {
            scope.spawn(move || (n..).step_by(AT_ONCE).take_while(|at| passes(scenario(*at))).count())
        };
        let threads: [_; AT_ONCE] = std::array::from_fn(start);
        threads.into_iter().map(|thread| thread.join().expect("no loss")).sum()
    });
    assert!(runs > 0);
}

fn sample<T>(mut all: Vec<T>, size: usize) -> Vec<T> {
    let mut dice = Dice(*SEED);
    (0..size.min(all.len())).map(|_| all.swap_remove(dice.below(all.len()))).collect()
}

impl Record {
    /// Starts a node from each extreme image of a directory, and from a sample of the other images.
    fn start_from_images(&mut self, root: &Path, options: &str, size: usize, check: Check<'_>) -> Verdict {
        if matches!(self.fault, Fault::Error(_) | Fault::Kill(_)) && !self.has_struck {
            return Ok(false);
        }
        let disk = self.disks.get_mut(root).expect("a watched directory");
        let (mut images, mut is_complete) = (BTreeMap::<Image, (Moment, Moment, bool)>::new(), true);
        for now in self.first..=self.log.len() {
            let extremes = disk.extremes(now);
            let (mixtures, are_all) = if size > 0 { disk.mixtures(now) } else { (Vec::new(), false) };
            is_complete &= are_all;
            let needed = extremes.each_ref().map(|image| (disk.without_temporary(image), true));
            for (image, is_needed) in mixtures.into_iter().chain(extremes).map(|it| (it, false)).chain(needed)
            {
                let known = images.entry(image).or_insert((now, now, false));
                *known = (known.0, now, known.2 || is_needed);
            }
        }
        let count = images.len();
        let (mut chosen, others): (Vec<_>, Vec<_>) = images.into_iter().partition(|(_, (.., it))| *it);
        chosen.extend(sample(others, size));
        chosen.sort_by_key(|(_, moments)| *moments);
        let (fault, operations) = (self.fault, self.log.len() - self.first);
        let kind = if is_complete { "possible" } else { "built" };
        eprintln!("{fault:?}: {operations} operations, {} of {count} {kind} images", chosen.len());
        let start = |(image, (first, last, _)): (Image, (Moment, Moment, bool))| {
            let folder = Folder::empty();
            let files = self.disks[root].build(&image, &folder.path(""));
            let checked =
                folder.try_start("", options).and_then(|node| check(self, first..=last, &node, &folder));
            checked.map_err(|loss| format!("{}\n{} has\n{files}\n{loss}", self.story(last), root.display()))
        };
        // A thread reserves a limited number of ports, and those of the recorded nodes have to stay.
        std::thread::scope(|scope| {
            scope.spawn(|| chosen.into_iter().try_for_each(start)).join().expect("a check")
        })?;
        Ok(self.has_struck)
    }

    fn story(&self, now: Moment) -> String {
        let last = self.log[now.saturating_sub(12)..now].join("\n  ");
        let failed = self.log.iter().find(|line| line.starts_with("FAILS")).map_or("", String::as_str);
        format!("{:?} {failed}\nThe power fails after operation {now}:\n  {last}", self.fault)
    }
}
