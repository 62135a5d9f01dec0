//! The worlds in `proofs/situations`. Each leads nodes into states in which S43 probes them with other inputs.

use std::path::{Path, PathBuf};

use slotproof_model::check::scenario::Scenario;

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../proofs/situations")
}

/// Returns the names of the situations, sorted.
///
/// # Panics
/// If their folder cannot be read.
pub fn names() -> Vec<String> {
    let files = folder().read_dir().expect("a folder").map(|entry| entry.expect("an entry").file_name());
    let mut names =
        Vec::from_iter(files.filter_map(|it| Some(it.to_str()?.strip_suffix(".toml")?.to_owned())));
    names.sort();
    names
}

/// Returns a situation under these rules, with a name such as `hardened/move`.
///
/// # Panics
/// If its file is missing or wrong.
pub fn scenario(rules: &str, name: &str) -> Scenario {
    let text = std::fs::read_to_string(folder().join(name).with_extension("toml")).expect("a situation");
    let scenario = Scenario::parse(&text).unwrap_or_else(|error| panic!("{name}: {error}"));
    Scenario { name: format!("{rules}/{name}"), rules: rules.into(), ..scenario }
}
