//! Claim: no bytes that a node receives, or reads from its files, can break it. The tests use the
//! seeds of the fuzz targets, and small changes to them.
//!
//! The functions of `bad_input` say what must hold. `scripts/fuzz` searches for more inputs.

use crate::bad_input_seeds;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::{Path, PathBuf};

use slotproof_proofs::bad_input::{Mutations, TARGETS, Target};

fn folder(target: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fuzz/seeds").join(target)
}

/// Returns the seeds of a target, sorted by name.
fn seeds(target: &str) -> Vec<(String, Vec<u8>)> {
    let files = std::fs::read_dir(folder(target)).expect("a folder of seeds");
    let mut all: Vec<(String, Vec<u8>)> = files
        .map(|file| {
            let path = file.expect("an entry").path();
            (path.display().to_string(), std::fs::read(&path).expect("a seed"))
        })
        .collect();
    all.sort();
    assert!(all.len() >= 5, "{target} has {} seeds", all.len());
    all
}

/// Calls a target, and prints the input if the target fails.
fn call(target: Target, what: &str, input: &[u8]) {
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| target(input))) {
        eprintln!("failed on {what}: \"{}\"", input.escape_ascii());
        resume_unwind(panic);
    }
}

#[test]
fn seeds_are_taken_or_refused() {
    for (name, target) in TARGETS {
        target(&[]);
        for (file, input) in seeds(name) {
            call(target, &file, &input);
        }
    }
}

#[test]
#[ignore = "long: 20 s"]
fn every_seed_may_be_cut_anywhere() {
    for (name, target) in TARGETS {
        for (file, input) in seeds(name) {
            // Most cuts within a long frame are alike, so only some of them are tried, and all near
            // its end.
            let dense = input.len() <= 600;
            let cuts = (0..input.len()).filter(|n| dense || n % 17 == 0 || input.len() - n < 150);
            cuts.for_each(|n| call(target, &format!("{file}, {n} bytes of it"), &input[..n]));
        }
    }
}

#[test]
fn changed_seeds_are_taken_or_refused() {
    change_seeds(10);
}

#[test]
#[ignore = "long: 20 s"]
fn many_changed_seeds_are_taken_or_refused() {
    change_seeds(100);
}

fn change_seeds(percent_of_rounds: usize) {
    let seed = crate::seeded::seed_or(20_261_126);
    for ((name, target), rounds) in
        TARGETS.into_iter().zip([5_000, 4_000, 20_000, 5_000, 5_000, 1_000, 5_000, 1_000, 500, 1_000])
    {
        let rounds = rounds * percent_of_rounds / 100;
        eprintln!("{name}: {rounds} changes of seed {seed}");
        let seeds = seeds(name);
        let mut changes = Mutations::new(seed);
        for round in 0..rounds {
            let (input, other) = (&seeds[round % seeds.len()].1, &seeds[round * 7 % seeds.len()].1);
            let changed = changes.change(input, other);
            call(target, &format!("round {round} of seed {seed}"), &changed);
        }
    }
}

/// Makes the seeds that come from encoders. They differ from run to run, and other tests read the stored
/// ones meanwhile. So they are written only with `SLOTPROOF_WRITE_TABLES` in the environment. Seeds that the
/// fuzzer has found stay.
#[test]
#[ignore = "needs redis-server"]
fn write_the_seeds() {
    let seeds = bad_input_seeds::all();
    assert!(seeds.len() > 40);
    if std::env::var_os("SLOTPROOF_WRITE_TABLES").is_none() {
        return;
    }
    for (target, name, bytes) in seeds {
        std::fs::create_dir_all(folder(target)).expect("a folder");
        std::fs::write(folder(target).join(name), bytes).expect("written");
    }
}
