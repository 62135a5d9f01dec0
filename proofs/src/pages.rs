//! Parts of pages that are generated from the code. A test compares them with the code, and can
//! write them again.
//!
//! Such a part stands between two lines, `<!-- generated: NAME (COMMAND) -->` and `<!-- end -->`;
//! people write the rest of a page.

use std::path::Path;
use std::sync::Mutex;

/// The command that writes all generated parts again.
pub const COMMAND: &str = "SLOTPROOF_WRITE_TABLES=1 cargo test -p slotproof-proofs tables";

const END: &str = "<!-- end -->";

/// Held while a page is written, because two tests may write parts of one page.
static WRITING: Mutex<()> = Mutex::new(());

/// The text of a page, by its path from the root of the workspace.
///
/// # Panics
/// If it can't be read.
pub fn read(page: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(page);
    std::fs::read_to_string(path).unwrap_or_else(|e| panic!("{page}: {e}"))
}

/// Compares the generated parts of a page with the code. `page` is its path from the root of the
/// workspace, and `parts` has the name and the right text of each part.
///
/// # Panics
/// If one is missing or differs. With `SLOTPROOF_WRITE_TABLES` in the environment, those that
/// differ are written instead.
pub fn compare(page: &str, parts: &[(&str, String)]) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(page);
    let _only_one = WRITING.lock();
    let old = std::fs::read_to_string(&path).unwrap_or_else(|e| panic!("{page}: {e}"));
    let mut new = old.clone();
    for (name, text) in parts {
        new = with_part(&new, name, text)
            .unwrap_or_else(|| panic!("{page} has no part {name:?}: {}", head(name)));
    }
    if new == old {
        return;
    }
    if is_writing() {
        return std::fs::write(&path, new).unwrap_or_else(|e| panic!("{page}: {e}"));
    }
    let differs = old
        .lines()
        .zip(new.lines())
        .position(|(a, b)| a != b)
        .unwrap_or(old.lines().count().min(new.lines().count()));
    let line = |text: &str| text.lines().nth(differs).unwrap_or("(its end)").to_string();
    panic!(
        "{page}, line {}, is not what the code says; write it again with\n    {COMMAND}\nit reads\n    {}\nand should read\n    {}",
        differs + 1,
        line(&old),
        line(&new)
    );
}

/// Compares a file that is generated as a whole with its right text. `file` is its path from the root
/// of the workspace.
///
/// # Panics
/// If they differ. With `SLOTPROOF_WRITE_TABLES` in the environment, the file is written instead.
pub fn compare_whole(file: &str, text: &str) {
    crate::counterexamples::compare_file(&format!("../{file}"), text, COMMAND);
}

/// Whether parts that differ are to be written, because `SLOTPROOF_WRITE_TABLES` is in the
/// environment.
pub fn is_writing() -> bool {
    std::env::var_os("SLOTPROOF_WRITE_TABLES").is_some()
}

fn head(name: &str) -> String {
    format!("<!-- generated: {name} ({COMMAND}) -->")
}

/// Returns the page with a new text for one part, or `None` if it has no such part.
fn with_part(page: &str, name: &str, text: &str) -> Option<String> {
    let head = format!("{}\n", head(name));
    let start = page.find(&head)? + head.len();
    let end = start + page[start..].find(END)?;
    Some(format!("{}\n{}\n\n{}", &page[..start], text.trim(), &page[end..]))
}

/// Returns a table in Markdown. Bars within cells are escaped.
pub fn table<const N: usize>(columns: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let line = |cells: Vec<String>| format!("| {} |\n", cells.join(" | "));
    let mut text = line(columns.map(String::from).into());
    text.push_str(&format!("|{}\n", "---|".repeat(N)));
    text.extend(rows.into_iter().map(|row| line(row.map(|cell| cell.replace('|', "\\|")).into())));
    text
}

/// Returns a line of column names and a line for each record, with tabs between the fields.
pub fn tsv<const N: usize>(columns: [&str; N], records: impl IntoIterator<Item = [String; N]>) -> String {
    let lines = std::iter::once(columns.map(String::from)).chain(records);
    lines.map(|fields| fields.join("\t") + "\n").collect()
}

/// Writes a number with commas between the thousands.
pub fn grouped(n: usize) -> String {
    let digits = n.to_string();
    let mut text = String::new();
    for (i, digit) in digits.char_indices() {
        if i > 0 && (digits.len() - i).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_around_a_generated_part_is_kept() {
        let page = |text: &str| format!("before\n{}\n{text}{END}\nafter {END}\n", head("a"));
        assert_eq!(with_part(&page("old\n"), "a", "new\nlines\n"), Some(page("\nnew\nlines\n\n")));
        assert_eq!(with_part(&page("old\n"), "b", "new"), None);
    }

    #[test]
    fn numbers_are_grouped_and_bars_are_escaped() {
        assert_eq!([0, 999, 1_000, 12_345_678].map(grouped), ["0", "999", "1,000", "12,345,678"]);
        assert_eq!(table(["a", "b"], [["1|2".into(), "3".into()]]), "| a | b |\n|---|---|\n| 1\\|2 | 3 |\n");
    }
}
