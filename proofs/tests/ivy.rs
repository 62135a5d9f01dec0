//! Claim: Ivy proves the theorems of the hand-over, of linearizable shards and of the split too, from the files in `proofs/ivy`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use slotproof_model::check::spec::Part;
use slotproof_proofs::pages::is_writing;

fn stored(part: &Part) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("ivy/{}.ivy", part.name()))
}

/// Returns whether Ivy accepts a text, and what it prints.
fn check(text: &str, options: &[&str]) -> (bool, String) {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("checked.ivy"), text).unwrap();
    let program = std::env::var_os("SLOTPROOF_IVY").unwrap_or_else(|| "ivy_check".into());
    let output = Command::new(program).args(options).arg("checked.ivy").current_dir(&folder).output();
    let output = output.expect("Ivy runs: `SLOTPROOF_LONG=1 scripts/install-peers` installs it");
    let printed = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
    (output.status.success() && printed.trim_end().ends_with("\nOK"), printed)
}

#[test]
fn the_stored_files_are_those_of_the_specifications() {
    for part in [Part::specifications(), Part::of_views(), Part::of_split()].concat() {
        if is_writing() {
            fs::write(stored(&part), part.ivy()).unwrap();
        }
        assert!(
            fs::read_to_string(stored(&part)).unwrap() == part.ivy(),
            "write {}.ivy again: SLOTPROOF_WRITE_TABLES=1 cargo test --test proofs ivy::",
            part.name()
        );
    }
}

#[test]
#[ignore = "long: 25 s, needs Ivy"]
fn ivy_proves_the_stored_files() {
    for part in [Part::specifications(), Part::of_views(), Part::of_split()].concat() {
        let (holds, printed) = check(&fs::read_to_string(stored(&part)).unwrap(), &[]);
        assert!(holds, "{printed}");
        let passed = printed.lines().filter(|it| it.contains("theorem_") && it.ends_with("PASS")).count();
        assert_eq!(
            passed,
            part.theorems().count() * part.obligations().len() / 2,
            "each theorem in each step"
        );
    }
}

#[test]
#[ignore = "long: 3 s, needs Ivy"]
fn ivy_refuses_a_master_that_reads_the_terms() {
    let job = &Part::specifications()[0];
    let mistaken = job.with_text(&job.text().replace("require n = T or not master(n)", "")).unwrap();
    let (holds, printed) = check(&mistaken.ivy(), &["action=do_read_terms"]);
    assert!(!holds && printed.contains("lemma_rival_writes ... FAIL"), "{printed}");
}
