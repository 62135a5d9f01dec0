//! Tests of `slotproof check` with `--processes` and `--hosts`.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use serde_json::Value;
use slotproof::lab::cluster::Process;
use slotproof::lab::ports::ReservedPort;
use slotproof::lab::tools::{Output, run};
use slotproof_model::check::scenario::BUILT_IN;

use crate::support::tool;

const LIMIT: Duration = Duration::from_secs(600);
/// A world with 472 states, violations of each kind, and a bottom component of several states.
const ENDLESS: &str = "migration-bystander";

fn arguments(words: &str, folder: &Path) -> Vec<String> {
    let word = |word: &str| word.replace("DIR", &folder.to_string_lossy());
    ["check", "--json", "--quiet"].into_iter().chain(words.split(' ')).map(word).collect()
}

/// Runs `slotproof check --json`. `DIR` in the words stands for the folder.
fn check_in(folder: &Path, words: &str) -> Output {
    run(&tool().to_string_lossy(), &arguments(words, folder), "", LIMIT).expect("the tool ends")
}

fn check(words: &str) -> Output {
    check_in(Path::new(""), words)
}

fn json(output: &Output) -> Value {
    serde_json::from_str(&output.stdout).unwrap_or_else(|e| panic!("{e}: {}", output.text()))
}

/// Returns the exit status and the results, without the measurements, and without the fields that
/// depend on which of the shortest runs is shown.
fn results(output: &Output) -> (Option<i32>, Value) {
    fn strip(value: &mut Value) {
        match value {
            Value::Array(all) => all.iter_mut().for_each(strip),
            Value::Object(fields) => {
                for name in ["seconds", "rss_bytes", "division", "complaint", "detail", "same_run_as"] {
                    fields.remove(name);
                }
                fields.values_mut().for_each(strip);
            }
            _ => {}
        }
    }
    let mut value = json(output);
    strip(&mut value);
    (output.status.code(), value)
}

#[track_caller]
fn assert_refused(output: &Output, why: &str) {
    let is_refused = output.status.code() == Some(2) && output.stdout.is_empty();
    assert!(is_refused && output.stderr.contains(why), "{why}: {}", output.text());
    assert!(!output.stderr.contains("panicked"), "{}", output.text());
}

/// Writes the file `hosts`, and returns its ports.
fn hosts(folder: &Path, processes: usize) -> io::Result<Vec<ReservedPort>> {
    let ports = (0..processes).map(|_| ReservedPort::any()).collect::<io::Result<Vec<_>>>()?;
    let lines: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{}", port.number)).collect();
    fs::write(folder.join("hosts"), lines.join("\n"))?;
    Ok(ports)
}

/// Runs one process of the file `hosts` for each list of words, from number 0 on.
fn on_hosts(folder: &Path, words: &[&str]) -> Vec<Output> {
    scope(|scope| {
        let start = |(n, words)| {
            scope.spawn(move || check_in(folder, &format!("{words} --hosts DIR/hosts --process {n}")))
        };
        let threads: Vec<_> = words.iter().enumerate().map(start).collect();
        threads.into_iter().map(|thread| thread.join().expect("no panic")).collect()
    })
}

#[test]
#[ignore = "long: 15 s"]
fn several_processes_have_the_results_of_one() {
    for (world, options) in [
        (ENDLESS, "--processes 1"),
        (ENDLESS, "--processes 5"),
        ("gossip-rejoin", "--processes 3 --threads 2"),
        ("fd-5-crash", "--processes 3"),
        ("fd-2-lost-ping", "--processes 2"),
        ("atomic-valkey-target-crash", "--processes 3"),
        ("failover-new-master-dies", "--processes 3"),
        ("abort-during-ask --without ASK", "--processes 2"),
    ] {
        let several = check(&format!("{world} {options}"));
        assert_eq!(results(&several), results(&check(world)), "{world} {options}");
    }
}

/// The reduction adds the deliveries to the run that it has chosen, so only the lengths may differ.
#[test]
#[ignore = "slow"]
fn several_processes_have_the_verdicts_of_one_with_the_partial_order() {
    let split = |options: &str| {
        let (status, mut rest) = results(&check(&format!("liar-old-slots{options}")));
        let properties = rest["properties"].as_array_mut().expect("a list");
        let lengths = Vec::from_iter(properties.iter_mut().map(|it| it["steps"].take().as_u64()));
        (lengths, (status, rest))
    };
    let ((shortest, _), (_, alone)) = (split(""), split(" --partial-order"));
    for processes in 1..=3 {
        let (lengths, several) = split(&format!(" --partial-order --processes {processes}"));
        assert_eq!(several, alone, "{processes}");
        let is_run = |(length, least): (&Option<u64>, &Option<u64>)| {
            length.is_some() == least.is_some() && length >= least
        };
        assert!(lengths.iter().zip(&shortest).all(is_run), "{lengths:?} beside {shortest:?}");
    }
}

#[test]
#[ignore = "long: 80 s"]
fn several_processes_agree_on_small_worlds_of_all_families() {
    agree_on_worlds(4, 8_000);
}

#[test]
#[ignore = "long: 600 s"]
fn several_processes_agree_on_all_worlds_of_medium_size() {
    agree_on_worlds(1, 100_000);
}

/// Compares each `stride`-th world, if it has at most `most` states. The ledger pins the results of
/// one process.
fn agree_on_worlds(stride: usize, most: usize) {
    let mut compared = 0;
    for (n, (world, _)) in BUILT_IN.iter().enumerate().step_by(stride) {
        let alone = check(&format!("{world} --max-states {most}"));
        if json(&alone)["stopped_by"].is_null() {
            let several = check(&format!("{world} --processes {}", 2 + n % 3));
            assert_eq!(results(&several), results(&alone), "{world}");
            compared += 1;
        }
    }
    assert!(compared >= 20, "only {compared} worlds are small enough");
}

#[test]
#[ignore = "slow"]
fn a_search_that_ends_early_lets_nothing_hold() {
    for (limit, status) in [("--max-states 50", "--max-states"), ("--first", "--first")] {
        let output = check(&format!("{ENDLESS} --processes 3 {limit}"));
        assert_eq!((output.status.code(), json(&output)["stopped_by"].as_str()), (Some(3), Some(status)));
        assert!(!output.stdout.contains("\"holds\""), "{}", output.stdout);
    }
}

#[test]
#[ignore = "slow"]
fn one_of_three_processes_is_killed_and_the_search_is_resumed() -> io::Result<()> {
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    let _ports = hosts(folder, 3)?;
    let world = "atomic-valkey-new-epoch";
    let words = format!("{world} --checkpoint DIR");
    let begun = on_hosts(folder, &[format!("{words} --max-states 3000").as_str(); 3]);
    assert_eq!(begun[0].status.code(), Some(3), "{}", begun[0].text());
    let level = (1..).take_while(|level| folder.join(format!("process-2/level-{level}")).exists()).count();
    // Process 2 hangs when it saves the next level, which the others save. So the kill is in time.
    let draft = folder.join(format!("process-2/level-{}", level + 1));
    run("mkfifo", &[&draft], "", LIMIT)?.success()?;
    let words = format!("{words} --resume");
    let mut command = std::process::Command::new(tool());
    let victim =
        Process(command.args(arguments(&format!("{words} --hosts DIR/hosts --process 2"), folder)).spawn()?);
    let survivors = scope(|scope| {
        let others = scope.spawn(|| on_hosts(folder, &[words.as_str(); 2]));
        let (saved, deadline) =
            (folder.join(format!("process-0/level-{}", level + 1)), Instant::now() + LIMIT);
        while !saved.exists() && !others.is_finished() && Instant::now() < deadline {
            sleep(Duration::from_millis(5));
        }
        let mut victim = victim;
        victim.0.kill().map(|()| others.join().expect("no panic"))
    })?;
    survivors.iter().for_each(|output| assert_refused(output, " is lost: "));
    assert!(survivors.iter().any(|output| output.stderr.contains("no verdict: process 2 (127.0.0.1:")));
    fs::remove_file(draft)?;
    let whole = results(&check(world));
    for output in on_hosts(folder, &[words.as_str(); 3]) {
        assert_eq!(results(&output), whole);
        assert_eq!(json(&output)["division"]["resumed_at"], level);
    }
    Ok(())
}

#[test]
#[ignore = "long: 10 s"]
fn exchangeable_nodes_and_larger_bottoms_survive_a_checkpoint() -> io::Result<()> {
    for world in ["fd-5-crash", ENDLESS] {
        let folder = tempfile::tempdir()?;
        let (words, whole) = (format!("{world} --processes 3 --checkpoint DIR"), results(&check(world)));
        assert_eq!(check_in(folder.path(), &format!("{words} --max-states 300")).status.code(), Some(3));
        // The second time, all levels are saved already.
        for _ in 0..2 {
            assert_eq!(results(&check_in(folder.path(), &format!("{words} --resume"))), whole, "{world}");
        }
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_checkpoint_that_does_not_fit_is_refused_by_name() -> io::Result<()> {
    let folder = tempfile::tempdir()?;
    let check = |words: &str| check_in(folder.path(), words);
    let words = "abort-during-ask --processes 2 --checkpoint DIR/a";
    let resume = format!("{words} --resume");
    assert_refused(&check(&resume), "there is no checkpoint in");
    check(words).success()?;
    assert_refused(&check(words), "exists already");
    assert_refused(&check(&format!("{resume} --rules hardened")), "is of another world");
    assert_refused(&check(&resume.replace('2', "3")), "is of another number of processes");
    assert_refused(&check(&resume.replace(" --processes 2", "")), "is of several processes");
    check("abort-during-ask --checkpoint DIR/c").success()?;
    assert_refused(&check(&resume.replace("DIR/a", "DIR/c")), "is of one process");
    let file = folder.path().join("a/process-1/level-3");
    let bytes = fs::read(&file)?;
    let mut flipped = bytes.clone();
    flipped[bytes.len() - 3] ^= 1;
    for damaged in [&flipped[..], &bytes[..bytes.len() - 1], &[]] {
        fs::write(&file, damaged)?;
        assert_refused(&check(&resume), "process-1 is damaged: `level-3`");
    }
    check(&words.replace("DIR/a", "DIR/b")).success()?;
    fs::remove_dir_all(folder.path().join("a/process-1"))?;
    fs::rename(folder.path().join("b/process-1"), folder.path().join("a/process-1"))?;
    assert_refused(&check(&resume), "the checkpoint of another search");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_checkpoint_that_lacks_something_loses_no_file() -> io::Result<()> {
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    let check = |more: &str| check_in(folder, &format!("{ENDLESS} --processes 2 --checkpoint DIR {more}"));
    let files = || -> io::Result<BTreeMap<_, _>> {
        let all = fs::read_dir(folder.join("process-0"))?.chain(fs::read_dir(folder.join("process-1"))?);
        all.map(|entry| entry.and_then(|it| Ok((it.path(), fs::read(it.path())?)))).collect()
    };
    check("--max-states 20");
    let old = fs::read(folder.join("process-1/manifest"))?;
    check("--resume").success()?;
    let whole = files()?;
    let last = format!("level-{}", whole.len() / 2 - 1);
    for (name, replaced) in [("level-2", None), (&last, None), ("manifest", None), ("manifest", Some(&old))] {
        let file = folder.join("process-1").join(name);
        replaced.map_or_else(|| fs::remove_file(&file), |old| fs::write(&file, old))?;
        let (before, why) =
            (files()?, replaced.map_or(format!("`{name}` is missing"), |_| "an older copy".into()));
        assert_refused(&check("--resume"), &why);
        assert!(files()? == before, "{why}: a file is changed");
        fs::write(&file, &whole[&file])?;
    }
    check("--resume").success().map(drop)
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn processes_run_several_searches_and_share_a_lack_of_memory() -> io::Result<()> {
    let counts = |words: &str| -> Vec<String> {
        let after = |text: &str| text.chars().take_while(char::is_ascii_digit).collect();
        check(words).stdout.split("\"states\":").skip(1).map(after).collect()
    };
    for words in ["gossip-2 abort-during-ask", "gossip-2 --sweep stale_headers=0,1 --partial-order"] {
        let several = counts(&format!("{words} --processes 2"));
        assert_eq!((several.len(), several), (2, counts(words)), "{words}");
    }
    let folder = tempfile::tempdir()?;
    let _ports = hosts(folder.path(), 2)?;
    let outputs = on_hosts(folder.path(), &["gossip-2 abort-during-ask", "gossip-2 --max-memory 1K"]);
    outputs.iter().for_each(|output| assert_eq!(json(output)["stopped_by"], "--max-memory"));
    assert!(outputs[0].stderr.contains("process 1 runs no further search"), "{}", outputs[0].text());
    Ok(())
}

fn four_processes_halve_the_memory(world: &str) {
    let (alone, four) = (check(world), check(&format!("{world} --processes 4")));
    assert_eq!(results(&four), results(&alone));
    let (alone, four) = (json(&alone)["rss_bytes"].as_u64(), json(&four));
    let largest =
        four["division"]["rss_bytes"].as_array().and_then(|all| all.iter().filter_map(Value::as_u64).max());
    assert!(
        largest.zip(alone).is_some_and(|(largest, alone)| 2 * largest <= alone),
        "{largest:?} of {alone:?}"
    );
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "long: 100 s")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn four_processes_halve_the_memory_of_gossip() {
    four_processes_halve_the_memory("gossip-contend");
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "long: 250 s")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn four_processes_halve_the_memory_of_failover() {
    four_processes_halve_the_memory("hardened-there-and-back-deaths");
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "long: 200 s")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn four_processes_halve_the_memory_of_the_handover() {
    four_processes_halve_the_memory("handover-any-two-short-faults");
}

#[test]
fn a_peer_with_another_world_or_build_gives_no_verdict() -> io::Result<()> {
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    let _ports = hosts(folder, 2)?;
    for other in ["gossip-reset-soft", "abort-during-ask --rules hardened", "abort-during-ask --without ASK"]
    {
        let outputs = on_hosts(folder, &["abort-during-ask", other]);
        assert_refused(&outputs[0], "process 1 has another world");
        assert_refused(&outputs[1], "process 0 has another world");
    }
    // A shell writes the copy: a file that this process has open could not be started.
    let copy = folder.join("slotproof").to_string_lossy().into_owned();
    run("sh", &["-c", "cp \"$0\" \"$1\" && echo >> \"$1\"", &tool().to_string_lossy(), &copy], "", LIMIT)?
        .success()?;
    let words = arguments("abort-during-ask --hosts DIR/hosts --process 1", folder);
    let (first, second) = scope(|scope| {
        let second = scope.spawn(|| run(&copy, &words, "", LIMIT));
        (on_hosts(folder, &["abort-during-ask"]), second.join().expect("no panic"))
    });
    assert_refused(&first[0], "process 1 is another build");
    assert_refused(&second?, "process 0 is another build");
    Ok(())
}

/// Makes three network namespaces with the addresses 10.0.0.1 to 10.0.0.3 on one bridge. It runs in
/// namespaces of its own, so it changes nothing on the machine.
const NETWORK: &str = "set -e
mount -t tmpfs none /run
ip link add name switch type bridge
ip link set switch up
for n in 0 1 2; do
    ip netns add host$n
    ip link add name port$n type veth peer name eth0 netns host$n
    ip link set port$n master switch up
    ip -n host$n address add 10.0.0.$((n + 1))/24 dev eth0
    ip -n host$n link set eth0 up
done
";

#[test]
#[ignore = "needs network namespaces"]
fn three_hosts_in_network_namespaces_have_the_results_of_one() -> io::Result<()> {
    let isolated = |script: &str, more: &[String]| {
        let words = ["--user", "--map-root-user", "--net", "--mount", "sh", "-c", script].map(String::from);
        run("unshare", &[&words[..], more].concat(), "", LIMIT)
    };
    let folder = tempfile::tempdir()?;
    fs::write(folder.path().join("hosts"), "10.0.0.1:2101\n10.0.0.2:2101\n10.0.0.3:2101\n")?;
    let script = format!(
        "{NETWORK}for n in 1 2; do ip netns exec host$n \"$0\" \"$@\" --process $n >/dev/null & done
        ip netns exec host0 \"$0\" \"$@\" --process 0
        wait"
    );
    let world = "atomic-valkey-new-epoch";
    let mut words = arguments(&format!("{world} --hosts DIR/hosts"), folder.path());
    words.insert(0, tool().to_string_lossy().into());
    assert_eq!(results(&isolated(&script, &words)?), results(&check(world)));
    Ok(())
}
