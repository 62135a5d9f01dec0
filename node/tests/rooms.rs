//! Checks that the modules of the crate depend on each other in one direction. Each module uses
//! only those that are listed before it. Also checks that the unit tests build quickly.

use std::fs::{read_dir, read_to_string};
use std::path::{Path, PathBuf};

/// The modules from the lowest to the highest. Modules in one entry may use each other.
const ROOMS: [&str; 18] = [
    "disk",
    "memory",
    "resp",
    "data",
    "rdb",
    "config",
    "net",
    "observe",
    "trace",
    "io_threads",
    "persistence",
    "replication",
    "lua",
    "engine",
    "clients",
    "commands",
    "cluster",
    "run",
];

fn sources(path: &Path, found: &mut Vec<PathBuf>) {
    if path.is_dir() {
        for entry in read_dir(path).expect("a directory") {
            sources(&entry.expect("an entry").path(), found);
        }
    } else if path.extension().is_some_and(|e| e == "rs") {
        found.push(path.to_owned());
    }
}

/// Returns the modules that a source file names with `crate::`, without its tests and comments.
fn used(source: &str) -> Vec<&str> {
    let code = source.split("#[cfg(test)]\nmod ").next().unwrap_or_default();
    let code = code.lines().filter(|line| !line.trim_start().starts_with("//"));
    let ends = |c: char| !(c.is_alphanumeric() || c == '_');
    code.flat_map(|line| line.split("crate::").skip(1)).filter_map(|rest| rest.split(ends).next()).collect()
}

#[test]
fn modules_use_only_what_stands_below_them() {
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut uses = 0;
    for (place, room) in ROOMS.iter().enumerate() {
        let mut files = Vec::new();
        sources(&src.join(room), &mut files);
        files.extend(Some(src.join(format!("{room}.rs"))).filter(|file| file.exists()));
        assert!(!files.is_empty(), "{room} has no source");
        for file in files.iter().filter(|file| !file.ends_with("tests.rs")) {
            let source = read_to_string(file).expect("a source file");
            for name in used(&source).into_iter().filter(|name| name != room) {
                let below = ROOMS[..place].contains(&name);
                assert!(below, "{} uses crate::{name}, which does not stand below {room}", file.display());
                uses += 1;
            }
        }
    }
    assert!(uses > 50, "only {uses} uses were found");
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
        assert_eq!(has_engine, file.ends_with("src/run.rs"), "{}", file.display());
        let is_table = |line: &str| line.contains("[Spec]") && line.split(' ').any(|word| word == "static");
        assert!(!source.lines().any(is_table), "{}", file.display());
    }
}

#[test]
fn a_use_outside_of_tests_is_seen() {
    let source = "use crate::engine::Call;\n// crate::run\nfn f() { crate::rdb::dump() }\n#[cfg(test)]\nmod tests {\n use crate::commands; }";
    assert_eq!(used(source), ["engine", "rdb"]);
}
