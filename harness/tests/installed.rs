//! Tests of what an installation needs: a version, help, completions and man pages.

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
    assert!(!pages.join("slotproof-variant-node.1").exists());
    let file = dir.path().join("file");
    std::fs::write(&file, "")?;
    assert_eq!(says(&["man", &file.to_string_lossy()])?.status.code(), Some(1));
    Ok(())
}

/// Words that no help may use, each with the word to use instead.
const BANNED: &[(&[&str], &str)] = &[
    (&["node ends", "master ends", "replica ends", "source ends", "target ends"], "crashes"),
    (&["dies", "died", "death", "deaths"], "fails permanently"),
    (&["for good", "for ever"], "permanently, forever"),
    (&["a cut", "cuts", "cut out", "cut in", "cut off from", "connections are cut"], "partition"),
    (&["rights"], "permissions"),
    (&["the way", "other way", "ways"], "method"),
    (&["scenario", "scenarios", "small model", "small models"], "world"),
    (&["stale header", "stale headers", "outdated heartbeat", "outdated heartbeats"], "stale heartbeat"),
    (&["stands still"], "stalls"),
    (&["is over", "was over", "runs out"], "times out"),
    (&["mend", "all the same", "anew"], "fix, anyway, again"),
];

#[test]
fn no_help_uses_a_banned_word() -> io::Result<()> {
    // The script names each command as `&'slotproof;cluster;fix'= {`.
    let script = says(&["completions", "elvish"])?.success()?.stdout;
    let paths =
        script.lines().filter_map(|line| line.trim().strip_prefix("&'slotproof")?.strip_suffix("'= {"));
    let commands = paths.filter(|path| !path.contains(";help") && *path != ";variant-node");
    let mut mistakes = Vec::new();
    let mut read = Vec::new();
    for command in commands.map(|path| path.replace(';', " ")) {
        let help = says(&Vec::from_iter(command.split_whitespace().chain(["--help"])))?.success()?.stdout;
        // Flags, placeholders, paths and names in backticks keep their marks, so they never match.
        let words = help.split_whitespace().map(|word| word.trim_matches(['.', ',', ':', ';', '(', ')']));
        let prose = format!(" {} ", Vec::from_iter(words).join(" ").to_lowercase());
        for (banned, better) in BANNED {
            let used = banned.iter().filter(|word| prose.contains(&format!(" {word} ")));
            mistakes.extend(used.map(|word| format!("slotproof{command}: write {better:?} for {word:?}")));
        }
        read.push(command);
    }
    assert!(read.contains(&" cluster fix".into()), "{read:?}");
    assert!(mistakes.is_empty(), "{mistakes:#?}");
    Ok(())
}
