//! Tests of a directory of journals that cannot be used.

use std::path::Path;

use super::*;

/// Returns the exit status and the output of `slotproof cluster`.
fn with_state(state: &Path, line: &str) -> io::Result<(Option<i32>, String)> {
    let out = Command::new(tool()).arg("cluster").args(words(line)).env("XDG_STATE_HOME", state).output()?;
    Ok((out.status.code(), String::from_utf8_lossy(&[out.stdout, out.stderr].concat()).into()))
}

#[test]
#[ignore = "needs Redis 8.8"]
fn no_slot_opens_unless_journals_can_be_written_and_read() -> io::Result<()> {
    let stage = Stage::new(&redis_8(), TARGET)?;
    let (state, line) = (stage.0.dir(), stage.reshard("--no-plan"));
    let directory = state.join("slotproof");
    std::fs::write(&directory, "")?;
    let (status, text) = with_state(state, &line)?;
    assert!(
        status == Some(1) && text.contains("Set XDG_STATE_HOME") && text.contains("no slot is open"),
        "{text}"
    );

    std::fs::remove_file(&directory)?;
    std::fs::create_dir(&directory)?;
    let damaged = directory.join("slot-0-1-1.journal");
    std::fs::write(&damaged, "slotproof journal 1\n")?;
    let fix = format!("fix {} --yes", stage.0.nodes[SOURCE].address());
    for (line, expected) in [(&line, 1), (&fix, 3)] {
        let (status, text) = with_state(state, line)?;
        assert!(status == Some(expected) && text.contains("cannot be read"), "{text}");
    }

    std::fs::remove_file(&damaged)?;
    stage.has_all_keys(SOURCE)?;
    assert_eq!(with_state(state, &line)?.0, Some(0));
    stage.has_all_keys(TARGET)
}
