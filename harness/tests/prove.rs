//! Tests of `slotproof prove`.

use std::process::Command;

use crate::foreign_input::run;
use crate::support::tool;

#[test]
fn a_seeded_fault_is_told_as_a_story() {
    let (status, text) = run(&["prove", "--disturbances", "0", "--fault", "thaws_at_time_limit"]);
    assert!(text.contains("at S: the outcome is overdue\n") && text.contains("NOT PROVED"), "{text}");
    assert_eq!((status, run(&["prove", "--fault", "none"]).0), (1, 2));
}

#[test]
fn only_the_expected_answers_of_a_solver_count() {
    let dir = tempfile::tempdir().unwrap();
    let script = dir.path().join("solver");
    for (answer, says) in [
        ("unknown", "is not proved"),
        ("unsat", "is never possible"),
        ("sat", "breaks"),
        ("error; echo unsat", "is not proved"),
    ] {
        std::fs::write(&script, format!("if grep -q assert \"$1\"; then echo {answer}; else echo sat; fi"))
            .unwrap();
        let (status, text) = run(&["prove", "--solver", &format!("sh {}", script.display())]);
        assert!(status == 1 && text.contains(&format!("`initially` {says}")), "{text}");
    }
    assert_eq!(["no-such-solver", "true"].map(|solver| run(&["prove", "--solver", solver]).0), [2, 2]);
}

#[test]
fn the_obligations_are_files() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(run(&["prove", "--write", dir.path().to_str().unwrap()]).0, 0);
    let text = std::fs::read_to_string(dir.path().join("job-forget.unsat.smt2")).unwrap();
    assert!(text.ends_with("(check-sat)\n") && dir.path().join("job.spec").is_file());
    assert!(std::fs::read_to_string(dir.path().join("job.ivy")).unwrap().starts_with("#lang ivy"));
}

#[test]
#[ignore = "long: 60 s"]
fn without_a_solver_nothing_is_called_proved() {
    let out = Command::new(tool()).args(["prove", "--disturbances", "0"]).env("PATH", "").output().unwrap();
    let text = String::from_utf8_lossy(&out.stdout);
    assert!(
        out.status.success()
            && text.contains("Left out: the induction and all disturbances.")
            && !text.contains("PROVED"),
        "{text}"
    );
}

#[test]
fn the_verdict_of_a_world_says_that_it_is_a_sample_and_what_it_leaves_out() {
    let (status, text) = run(&["prove", "--world", "two-nodes"]);
    let parts = ["each reply is linearizable in a sample of", "heartbeats", "time limits"];
    assert!(status == 0 && parts.iter().all(|part| text.contains(part)), "{text}");
    let (status, text) = run(&["prove", "--world", "gate", "--mistake", "ConfirmsBeforeFile"]);
    assert!(status == 1 && text.contains("is BROKEN") && text.contains("`confirm` requires"), "{text}");
    let (status, text) = run(&["prove", "--world", "none"]);
    assert!(status == 2 && text.contains("the worlds are all-orders, auto-power, "), "{text}");
}
