//! Tests of `slotproof check` with `--checkpoint`, `--resume` and `--max-memory`.

use std::fs;
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value;
use slotproof::lab::cluster::{Process, signal};
use slotproof::lab::tools::{Output, run};

use crate::support::tool;

const LIMIT: Duration = Duration::from_secs(300);

fn arguments(words: &str, folder: &Path) -> Vec<String> {
    let word = |word: &str| word.replace("DIR", &folder.to_string_lossy());
    ["check"].into_iter().chain(words.split(' ')).map(word).collect()
}

/// Runs `slotproof check`. `DIR` in the words stands for the folder.
fn check(words: &str, folder: &Path) -> io::Result<Output> {
    run(&tool().to_string_lossy(), &arguments(words, folder), "", LIMIT)
}

/// Returns the output without the time and the memory.
fn results(output: &Output) -> String {
    let (counts, rest) =
        output.stdout.split_once(" at stale_headers=").unwrap_or_else(|| panic!("{}", output.text()));
    format!("{counts} {}", rest.split_once(" MB: ").expect("a summary").1)
}

#[track_caller]
fn assert_refused(output: &Output, why: &str) {
    assert!(output.status.code() == Some(2) && output.stderr.contains(why), "{why}: {}", output.text());
}

/// Each signal is sent when the first violation is reported. Most of the search is still to come.
#[test]
#[ignore = "slow"]
fn a_search_goes_on_after_a_signal_with_the_same_output() -> io::Result<()> {
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    fs::write(folder.join("w.toml"), "like = 'migration-abort'\nstale_headers = 0")?;
    let whole = check("DIR/w.toml", folder)?.success()?;
    assert!(whole.stdout.contains("59795 states"), "{}", whole.text());
    for name in ["KILL", "INT"] {
        let words = format!("DIR/w.toml --checkpoint DIR/{name}");
        let mut command = Command::new(tool());
        command.args(arguments(&words, folder)).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut child = Process(command.spawn()?);
        let (mut stderr, mut line) = (BufReader::new(child.0.stderr.take().expect("piped")), String::new());
        stderr.read_line(&mut line)?;
        assert!(line.contains(": violated in "), "{line}");
        signal(child.0.id(), name)?;
        child.0.wait()?;
        // A process may be killed in the middle of a record.
        let levels = (1..).map(|level| folder.join(format!("{name}/level-{level}")));
        let last = levels.take_while(|file| file.exists()).last().expect("a level");
        fs::write(&last, [fs::read(&last)?, vec![7; 99]].concat())?;
        let resumed = check(&format!("{words} --resume"), folder)?.success()?;
        assert_eq!(results(&resumed), results(&whole), "{name}");
        assert!(resumed.stderr.contains(&line), "{}", resumed.text());
    }
    Ok(())
}

#[test]
fn a_checkpoint_of_another_search_is_refused_by_name() -> io::Result<()> {
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    assert_refused(&check("gossip-2 --checkpoint DIR --resume", folder)?, "there is no checkpoint in");
    check("gossip-2 --checkpoint DIR", folder)?.success()?;
    fs::write(folder.join("w.toml"), "like = 'gossip-2'\nname = 'gossip-2'\nstale_headers = 0")?;
    for (words, why) in [
        ("gossip-2", "exists already"),
        ("gossip-2-reset --resume", "is of another world: gossip-2 under the rules redis_7_0"),
        ("gossip-2 --resume --rules hardened", "is of another world: gossip-2 under the rules redis_7_0"),
        ("DIR/w.toml --resume", "with other keys or bounds"),
        ("gossip-2 --resume --without MEET", "has other options: it has all steps"),
        ("gossip-2 --resume --max-states 9", "this search has at most 9 states"),
        ("gossip-2 --resume --partial-order", "this search has the partial-order reduction"),
        ("gossip-2 gossip-2-reset", "--checkpoint is for one world"),
    ] {
        assert_refused(&check(&format!("{words} --checkpoint DIR"), folder)?, why);
    }
    let resume = "gossip-2 --checkpoint DIR --resume";
    let journal = fs::File::open(folder)?;
    journal.lock()?;
    assert_refused(&check(resume, folder)?, "is in use by another search");
    journal.unlock()?;

    // The shell writes the copy, because a file that this process has open for writing cannot run.
    let other = r#"cp "$0" "$4/other" && echo >> "$4/other" && exec "$4/other" "$@""#;
    let script = ["-c".into(), other.into(), tool().to_string_lossy().into_owned()];
    let output = run("sh", &[script.to_vec(), arguments(resume, folder)].concat(), "", LIMIT)?;
    assert_refused(&output, "is of another build");
    check(resume, folder)?.success().map(drop)
}

#[test]
fn a_damaged_checkpoint_is_refused_and_left_as_it_is() -> io::Result<()> {
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    let resume = "gossip-2 --checkpoint DIR --resume";
    check("gossip-2 --checkpoint DIR", folder)?.success()?;
    for name in ["level-3", "manifest"] {
        let file = folder.join(name);
        let whole = fs::read(&file)?;
        let flipped = [0, 25, whole.len() / 2, whole.len() - 1].map(|at| {
            let mut bytes = whole.clone();
            bytes[at] ^= 1;
            bytes
        });
        for bytes in flipped.into_iter().chain([Vec::new(), whole[..whole.len() - 1].to_vec()]) {
            fs::write(&file, &bytes)?;
            assert_refused(&check(resume, folder)?, &format!("is damaged: `{name}`"));
            assert!(fs::read(&file)? == bytes, "{name} is changed");
        }
        fs::write(&file, whole)?;
    }
    check(resume, folder)?.success()?;
    fs::remove_file(folder.join("level-3"))?;
    assert_refused(&check(resume, folder)?, "`level-3` is missing");
    fs::remove_file(folder.join("manifest"))?;
    assert_refused(&check(resume, folder)?, "`manifest` is missing");
    assert_refused(&check("gossip-2 --checkpoint DIR", folder)?, "`level-1` is another file");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_checkpoint_goes_on_under_a_greater_limit_of_states() -> io::Result<()> {
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    for (limit, resume, status) in [(100, "", 3), (300, " --resume", 3), (1_000, " --resume", 0)] {
        let words = format!("migration-bystander --max-states {limit}");
        let saved = check(&format!("{words} --checkpoint DIR{resume}"), folder)?;
        assert_eq!((saved.status.code(), results(&saved)), (Some(status), results(&check(&words, folder)?)));
    }
    Ok(())
}

/// A limit on the size of files makes a write fail in its middle, as a full disk does.
#[test]
fn a_checkpoint_that_cannot_grow_is_an_error_and_can_be_resumed() -> io::Result<()> {
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    let words = "power-loss-after-takeover --checkpoint DIR";
    let limited = r#"trap '' XFSZ; ulimit -f 10; exec "$0" "$@""#;
    let script = ["-c".into(), limited.into(), tool().to_string_lossy().into_owned()];
    let output = run("sh", &[script.to_vec(), arguments(words, folder)].concat(), "", LIMIT)?;
    assert_refused(&output, "cannot be written: File too large");
    assert_refused(&output, "The last complete one can be resumed");
    let resumed = check(&format!("{words} --resume"), folder)?.success()?;
    assert_eq!(results(&resumed), results(&check("power-loss-after-takeover", folder)?));
    Ok(())
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_search_says_when_the_disk_cannot_keep_it_within_its_memory() -> io::Result<()> {
    let output = check("gossip-2-reset --max-memory 1K", Path::new(""))?;
    assert_eq!(output.status.code(), Some(3), "{}", output.text());
    assert!(output.stdout.contains("cut off (--max-memory)"), "{}", output.text());
    assert!(output.stdout.contains("what cannot go to the disk needs more memory"), "{}", output.text());
    Ok(())
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "long: 60 s")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_search_that_does_not_fit_into_memory_goes_on_with_the_disk() -> io::Result<()> {
    let json = |words: &str| -> io::Result<Value> {
        Ok(serde_json::from_str(&check(words, Path::new(""))?.stdout)?)
    };
    // The search takes about 50 MB more than the program with a small world.
    let program = json("gossip-2 --json")?["rss_bytes"].as_u64().expect("a number");
    let words = format!("migration-resume --max-memory {}M --json", (program >> 20) + 32);
    assert_eq!(json(&format!("{words} --no-disk"))?["stopped_by"], "--max-memory");
    let checked = json(&words)?;
    assert_eq!(
        (&checked["states"], &checked["verdict"]),
        (&2_117_850.into(), &"as expected".into()),
        "{checked}"
    );
    Ok(())
}
