//! The replays of the stored counterexamples as data, which the tool embeds for its reports.
//! `slotproof replay --all --page` writes their results into `proofs/results/replayed.md`.

use slotproof_model::check::meanings::property_in_words;

use crate::pages::{read, tsv};

/// Returns a record for each counterexample and server.
///
/// # Panics
/// If the page lacks the table, or a row has another form.
pub fn for_reports() -> String {
    let page = read("proofs/results/replayed.md");
    let (prose, results) = page.split_once("\n<!-- replayed -->").expect("the mark of the table");
    let lines = results.lines().filter_map(|line| line.strip_prefix("| ")?.strip_suffix(" |"));
    let mut rows = lines.map(|line| Vec::from_iter(line.split(" | ")));
    let servers = rows.next().expect("the names of the columns").split_off(3);
    let mut records = Vec::new();
    for row in rows {
        let (world, steps) = (row[0].trim_matches('`'), row[2]);
        let file = row[1].rsplit('/').next().and_then(|file| file.strip_suffix(".txt)"));
        let property = file.expect("a link to the counterexample");
        let item = format!("- **`{world}`, {}**: ", property_in_words(property));
        let reason = prose.lines().find_map(|line| line.strip_prefix(&item)).unwrap_or_default();
        for (server, result) in servers.iter().zip(&row[3..]) {
            records.push([world, property, steps, server, result, reason].map(String::from));
        }
    }
    tsv(["world", "property", "steps", "server", "result", "reason"], records)
}
