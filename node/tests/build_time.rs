//! Checks that the unit tests build quickly.

use std::fs::{read_dir, read_to_string};
use std::path::{Path, PathBuf};

fn sources(path: &Path, found: &mut Vec<PathBuf>) {
    if path.is_dir() {
        for entry in read_dir(path).expect("a directory") {
            sources(&entry.expect("an entry").path(), found);
        }
    } else if path.extension().is_some_and(|e| e == "rs") {
        found.push(path.to_owned());
    }
}

/// A unit test with an engine makes the compiler generate the code of the engine a second time. A
/// `static` table of commands does the same with the commands, even if no test uses the table.
#[test]
fn unit_tests_run_no_commands() {
    let mut files = Vec::new();
    sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), &mut files);
    for file in files {
        let source = read_to_string(&file).expect("a source file");
        let has_engine = source.contains("Engine::new(");
        let is_entry_point = file.ends_with("src/run.rs") || file.ends_with("src/offline.rs");
        assert_eq!(has_engine, is_entry_point, "{}", file.display());
        assert!(!(is_entry_point && source.contains("#[cfg(test)]")), "{}", file.display());
        let is_table = |line: &str| line.contains("[Spec]") && line.split(' ').any(|word| word == "static");
        assert!(!source.lines().any(is_table), "{}", file.display());
    }
}
