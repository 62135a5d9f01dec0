//! The claims that `cargo test` checks, each in a module of its own. They are one binary, so that
//! it is linked only once.

mod absence;
mod abstraction;
mod assumptions;
mod atomic;
mod bad_input;
mod bad_input_seeds;
mod check;
mod controls;
mod copies;
mod deviations;
mod effects;
mod exchangeable;
mod failed_replicas;
mod failure_detection;
mod faults;
mod findings;
mod fixes;
mod grid;
mod groups;
mod guarded;
mod handover;
mod hazards;
mod hunt;
mod ivy;
mod key_slots;
mod language;
mod layers;
mod ledger;
mod lost_slots;
mod manual;
mod methods;
mod mixed;
mod model_check;
mod old_copies;
mod other_servers;
mod partial_order;
mod parts;
mod quick_moves;
mod reads;
mod reduced;
mod retrace;
mod rules;
mod schedules;
#[path = "../../model/tests/seeded.rs"]
mod seeded;
mod sets;
mod snippets;
mod split;
mod stages;
mod state_sets;
mod tables;
mod time_limits;
mod unsaved_votes;
mod views;
mod walks;

use std::path::{Path, PathBuf};

/// Returns the files with an extension in a folder and in all folders below it.
fn files_below(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in folder.read_dir().expect("a folder") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            found.extend(files_below(&path, extension));
        } else if path.extension().is_some_and(|e| e == extension) {
            found.push(path);
        }
    }
    found
}
