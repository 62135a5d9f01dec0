//! The counterexamples in `proofs/counterexamples`. There is one file for each violated property of
//! each world in the ledger. So after a change of a rule, a diff shows which counterexamples have
//! changed, and how. Those of seeded faults are in another folder: see [`crate::seeded`].

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use slotproof_model::check::meanings::{property_as_subject, violation_in_words};
use slotproof_model::check::retrace::version_line;
use slotproof_model::check::world::{Findings, Story};

use crate::pages::{is_writing, table};
use crate::{Explored, Row, built_in};

/// Writes the files of the worlds that `cargo test` explores every day. With `--include-ignored` it
/// writes those of large worlds too.
pub const COMMAND: &str = "SLOTPROOF_WRITE_TABLES=1 cargo test -p slotproof-proofs ledger";

fn proofs() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The text of a counterexample's file.
pub fn text(e: &Explored, property: &str) -> String {
    let findings = e.world.findings(&e.report);
    story_as_file(e, findings.violation(property).expect("the property is violated"))
}

fn story_as_file(e: &Explored, story: &Story) -> String {
    let (scenario, property) = (e.world.scenario(), property_as_subject(&story.property));
    format!(
        "{}: {}\nrules: {}\n{}\n\n{property} is violated: {}\n\n{}",
        scenario.name,
        scenario.about,
        scenario.rules_in_words(),
        version_line(),
        story.complaint,
        story.steps()
    )
}

/// Compares the counterexamples of an explored world with its files.
///
/// # Panics
/// If one differs. With `SLOTPROOF_WRITE_TABLES` in the environment it is written instead.
pub fn compare(e: &Explored, findings: &Findings) {
    let name = &e.world.scenario().name;
    for story in findings.results.iter().filter(|it| it.asks.is_none()).filter_map(|it| it.story.as_ref()) {
        compare_file(
            &format!("counterexamples/{name}/{}.txt", story.property),
            &story_as_file(e, story),
            COMMAND,
        );
    }
}

/// Compares a file with its right text. `file` is its path from `proofs`, and `command` writes it
/// again.
pub(crate) fn compare_file(file: &str, new: &str, command: &str) {
    let path = proofs().join(file);
    if fs::read_to_string(&path).is_ok_and(|old| old == new) {
        return;
    }
    if is_writing() {
        fs::create_dir_all(path.parent().expect("a folder")).expect("a directory for the world");
        return fs::write(&path, new).expect("the file can be written");
    }
    panic!(
        "proofs/{file} is not what the rules lead to; write it again with\n    {command}\nit should read\n{new}"
    );
}

/// Compares the list of files with the ledger. With `SLOTPROOF_WRITE_TABLES` in the environment,
/// files that belong to no violated property are deleted.
///
/// # Panics
/// If a file is missing, or belongs to no violated property.
pub fn compare_names(rows: &[Row]) {
    let wanted = rows.iter().flat_map(|row| files(row)).map(|(_, path)| path).collect();
    compare_list("counterexamples", &wanted, COMMAND);
}

/// Compares the files in the folders of worlds with their right paths. `place` is the path from
/// `proofs` to these folders.
pub(crate) fn compare_list(place: &str, wanted: &BTreeSet<String>, command: &str) {
    let folder = proofs().join(place);
    let mut found = BTreeSet::new();
    for world in fs::read_dir(&folder).expect("a folder").map(|e| e.expect("an entry").path()) {
        if !world.is_dir() {
            continue;
        }
        for file in fs::read_dir(&world).expect("a world's files").map(|e| e.expect("an entry").path()) {
            let path = file.strip_prefix(&folder).expect("below it").to_string_lossy().into_owned();
            if is_writing() && !wanted.contains(&path) {
                fs::remove_file(&file).expect("the file can be deleted");
            } else {
                found.insert(path);
            }
        }
    }
    let missing: Vec<&String> = wanted.difference(&found).collect();
    let stale: Vec<&String> = found.difference(wanted).collect();
    assert!(
        is_writing() || missing.is_empty() && stale.is_empty(),
        "proofs/{place} lacks {missing:?}, and has {stale:?} for nothing; write it again with\n    {command}"
    );
}

/// Returns the links of a page to counterexamples and to worlds with seeded faults that do
/// not exist.
pub fn broken_links(page: &str) -> Vec<&str> {
    let links = page.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    let is_ours = |path: &&str| path.starts_with("counterexamples/") || path.starts_with("seeded-faults/");
    let links = links.map(|path| path.trim_start_matches("../").trim_start_matches("proofs/"));
    links.filter(is_ours).filter(|path| !proofs().join(path).exists()).collect()
}

/// Returns the violated properties of a row as the ledger writes them (`S6 13`), each with its
/// file.
fn files(row: &Row) -> Vec<(&'static str, String)> {
    let violated = row.4.split(", ").filter(|v| !v.is_empty());
    violated.map(|v| (v, format!("{}/{}.txt", row.0, v.split(' ').next().unwrap_or_default()))).collect()
}

/// Returns the violated properties of a row as links. `to` is the path from the page to
/// `proofs/counterexamples`.
pub fn links(row: &Row, to: &str) -> String {
    let links = files(row).into_iter().map(|(violated, path)| format!("[{violated}]({to}{path})"));
    links.collect::<Vec<_>>().join(", ")
}

/// Is like [`links`], with what went wrong.
pub(crate) fn links_in_words(row: &Row, to: &str) -> Vec<String> {
    let link = |(violated, path): (&str, String)| {
        let (code, steps) = violated.split_once(' ').expect("a property and its steps");
        let unit = if steps == "1" { "step" } else { "steps" };
        format!("[{}]({to}{path}) in {steps} {unit}", violation_in_words(code))
    };
    files(row).into_iter().map(link).collect()
}

/// Returns a table of all worlds with counterexamples.
pub fn index(rows: &[Row]) -> String {
    let violated = rows.iter().filter(|row| !row.4.is_empty());
    let lines = violated
        .map(|row| [format!("`{}`", row.0), built_in(row.0).about, links_in_words(row, "").join("<br>")]);
    table(["world", "about", "what goes wrong"], lines)
}
