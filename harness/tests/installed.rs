//! Tests of what an installation needs: a version, completions and man pages.

use std::io;
use std::time::Duration;

use crate::support::tool;
use slotproof::lab::tools::{Output, run};

fn says(words: &[&str]) -> io::Result<Output> {
    run(&tool().to_string_lossy(), words, "", Duration::from_secs(60))
}

#[test]
fn the_version_starts_with_the_name_and_the_number() -> io::Result<()> {
    let version = says(&["--version"])?.success()?.stdout;
    assert!(version.starts_with(concat!("slotproof ", env!("CARGO_PKG_VERSION"))), "{version}");
    Ok(())
}

#[test]
fn completions_and_man_pages_know_the_commands() -> io::Result<()> {
    for shell in ["bash", "zsh", "fish"] {
        let script = says(&["completions", shell])?.success()?.stdout;
        assert!(script.contains("audit") && script.contains("rebalance"), "{shell}: {script}");
    }
    let dir = tempfile::tempdir()?;
    let pages = dir.path().join("share/man1");
    says(&["man", &pages.to_string_lossy()])?.success()?;
    let page = std::fs::read_to_string(pages.join("slotproof-cluster-fix.1"))?;
    assert!(page.contains("take\\-misplaced"), "{page}");
    // A hidden command has no page.
    assert!(!pages.join("slotproof-reshard.1").exists());
    let file = dir.path().join("file");
    std::fs::write(&file, "")?;
    assert_eq!(says(&["man", &file.to_string_lossy()])?.status.code(), Some(1));
    Ok(())
}
