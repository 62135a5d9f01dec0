//! Tests of `slotproof replay --worlds` and `--walks`: stories are found under the rules of a server, and
//! the server must do what the model does.

use std::io;
use std::path::Path;

use slotproof::lab::cluster::Program;
use slotproof::lab::tools::{Output, run};

use crate::support::{LIMIT, redis_8, says, tool, valkey};

/// Runs `slotproof replay` with these words, and then these paths as further words.
fn replay(words: &str, paths: &[&Path]) -> io::Result<Output> {
    let paths: Vec<String> = paths.iter().map(|path| path.display().to_string()).collect();
    let all: Vec<&str> =
        ["replay"].into_iter().chain(words.split(' ')).chain(paths.iter().map(String::as_str)).collect();
    run(&tool().to_string_lossy(), &all, "", LIMIT)
}

fn only_file(directory: &Path, extension: &str) -> io::Result<std::path::PathBuf> {
    let mut all =
        std::fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    all.retain(|path| path.extension().is_some_and(|it| it == extension));
    assert_eq!(all.len(), 1, "{all:?}");
    Ok(all.remove(0))
}

#[test]
fn stories_are_cached_while_they_fit_and_untried_ones_are_no_success() -> io::Result<()> {
    let cache = tempfile::tempdir()?;
    let find = || replay("--worlds abort-during-ask --rules valkey_9_1 --cache", &[cache.path()])?.success();
    let first = find()?;
    says(&first, &["**0 of 2 (0.0 %) happen step by step**", "2 were not tried"]);
    assert!(!first.stdout.contains("cache"), "{}", first.text());
    says(&find()?, &["The runs of 1 worlds come from the cache."]);
    let file = only_file(cache.path(), "json")?;
    std::fs::write(&file, std::fs::read_to_string(&file)?.replace("MIGRATING B", "MIGRATING A"))?;
    assert_eq!(find()?.stdout, first.stdout);
    let limited = replay("--worlds abort-during-ask --rules redis_8 --max-states 3", &[])?.success()?;
    says(&limited, &["1 worlds reached the limit"]);
    Ok(())
}

#[test]
#[ignore = "long: 10 s"]
fn a_seed_decides_the_walks() -> io::Result<()> {
    let walks = |seed: u8| {
        replay(&format!("--walks 20 --seed {seed} --only failover- --rules valkey_9_1"), &[])?.success()
    };
    let first = walks(1)?;
    says(&first, &["**0 of 20 ", "| a vote arrives |", "| an election expires |"]);
    assert_eq!(walks(1)?.stdout, first.stdout);
    assert_ne!(walks(2)?.stdout.replace("seed 2", "seed 1"), first.stdout);
    Ok(())
}

#[test]
#[ignore = "slow"]
fn wrong_arguments_are_refused() -> io::Result<()> {
    for (words, why) in [
        ("--walks 1", "name the rules with --rules"),
        ("--walks 1 --rules valkey", "no rules \"valkey\""),
        ("--worlds --only nothing- --rules redis_8", "no world begins with"),
        ("--worlds no-such-world --rules redis_8", "no world"),
        ("--walks 1 --steps 0 --rules redis_8", "--steps"),
    ] {
        let out = replay(words, &[])?;
        assert!(out.status.code() == Some(2) && out.text().contains(why), "{words}: {}", out.text());
    }
    Ok(())
}

/// Hardened nodes raise their epoch at a SETSLOT NODE where the rules of the walk do not.
#[test]
fn a_walk_from_which_the_nodes_differ_is_kept_and_can_be_repeated() -> io::Result<()> {
    let kept = tempfile::tempdir()?;
    let words = "--walks 1 --seed 1 --steps 2 --attempts 1 --worlds setslot-node-without-importing \
                 --rules redis_7_0 --live --cluster-rules hardened --keep";
    let differs = replay(words, &[kept.path()])?;
    assert_eq!(differs.status.code(), Some(1), "{}", differs.text());
    says(&differs, &["1 differ", "B: epoch is 4, and not 1"]);
    says(
        &replay("--live", &[&only_file(kept.path(), "txt")?])?.success()?,
        &["The real nodes did the same."],
    );
    Ok(())
}

/// The stories have a SETSLOT that a replica runs, a manual failover, and a master that starts with an old
/// snapshot. The walks have elections.
fn does_what_its_rules_say(server: Program) -> io::Result<()> {
    let Program::Compatible(server) = server else { unreachable!("it is named by its path") };
    let kept = tempfile::tempdir()?;
    let live = |words: &str| {
        let words = format!("{words} --jobs 8 --attempts 3 --live --server");
        replay(&words, &[&server, Path::new("--keep"), kept.path()])?.success()
    };
    let (stories, walks) = std::thread::scope(|scope| {
        let stories =
            scope.spawn(|| live("--worlds failover-source-leaves shard-restart --max-states 30000"));
        let walks = live("--walks 3 --seed 1 --steps 14 --worlds failover-plain");
        (stories.join().expect("it does not panic"), walks)
    });
    says(
        &stories?,
        &[
            "| `shard-restart` | the master serves each confirmed write (S18) [",
            "(100.0 %) happen step by step",
        ],
    );
    says(&walks?, &["**3 of 3 (100.0 %) happen step by step**", "| a request for votes arrives |"]);
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn valkey_does_what_its_rules_say() -> io::Result<()> {
    does_what_its_rules_say(valkey())
}

#[test]
#[ignore = "needs Redis 8.8"]
fn redis_8_does_what_its_rules_say() -> io::Result<()> {
    does_what_its_rules_say(redis_8())
}

/// A replica loads the epoch 0, whatever its `nodes.conf` says.
#[test]
#[ignore = "needs Valkey 9.1"]
fn a_start_that_cannot_be_set_up_refutes_nothing() -> io::Result<()> {
    let Program::Compatible(server) = valkey() else { panic!("Valkey has a path") };
    let folder = tempfile::tempdir()?;
    let world = folder.path().join("world.toml");
    let story = folder.path().join("story.txt");
    std::fs::write(
        &world,
        "name = 'w'\nfamily = 'failover'\nabout = 'y'\nrules = 'valkey_9_1'\nslots = 1\nstale_headers = 0\n\
         node = [{ name = 'A', epoch = 2, slots = [0] }, { name = 'P', epoch = 1 }, \
         { name = 'R', epoch = 3, replica_of = 'P' }]\n\
         [[operator]]\nscript = ['R: RESET SOFT']\n[options]\ngossip = false\n[[never]]\nstate = 'P.replica_of == R'",
    )?;
    std::fs::write(
        &story,
        run(&tool().to_string_lossy(), &["check", &world.to_string_lossy()], "", LIMIT)?.stdout,
    )?;
    let text = replay("--live --server", &[&server, &story, Path::new("--world"), &world])?.text();
    assert!(text.contains("the start cannot be set up") && !text.contains("NOT do the same"), "{text}");
    Ok(())
}

#[test]
#[ignore = "long: 10 s"]
fn a_migrate_that_only_full_coverage_refuses_refutes_nothing() -> io::Result<()> {
    let dir = tempfile::tempdir()?;
    let (world, story) = (dir.path().join("world.toml"), dir.path().join("story.txt"));
    std::fs::write(
        &world,
        "name = 'w'\nfamily = 'slot-migration'\nabout = 'y'\nrules = 'redis_7_0'\nslots = 3\nstale_headers = 0\n\
         node = [{ name = 'A', epoch = 1, slots = [0] }, { name = 'B', epoch = 2, slots = [1] }, \
         { name = 'C', epoch = 3, slots = [2] }]\nkey = [{ name = 'k', slot = 0, at = 'A' }]\n\
         operator = [{ script = ['B: SETSLOT 0 IMPORTING A', 'A: SETSLOT 0 MIGRATING B', 'A -> B?: MOVE 0', \
         'B: SETSLOT 0 NODE B'] }]\ndirectives = [{ nodes = ['B', 'C'], partitions = 1 }]\n\
         options = { schedules = 2, scheduled_ends = true, clear_reports = true }\nexpect = { S6 = 'holds' }",
    )?;
    std::fs::write(&story, run(&tool().to_string_lossy(), &[Path::new("check"), &world], "", LIMIT)?.stdout)?;
    says(
        &replay("--live --world", &[&world, &story])?,
        &["can't be tried: the nodes of a replay do not refuse"],
    );
    Ok(())
}

/// A master accepts a write that a partition keeps from its replica. It learns of the failover after the heal.
const PARTITION: &str = "
name = 'partition'
family = 'failover'
about = 'A partition cuts a master off, and heals.'
slots = 3
stale_headers = 0
node = [
    { name = 'A', epoch = 1, slots = [0] },
    { name = 'B', epoch = 2, slots = [1] },
    { name = 'C', epoch = 3, slots = [2] },
    { name = 'R', replica_of = 'A' },
]
key = [{ name = 'k', slot = 0, at = 'A' }]
client = [{ does = ['write'], follows = [] }]
directives = [{ nodes = ['A'], partitions = 1 }]
options = { schedules = 2 }
expect = { S6 = 'holds' }";

#[test]
#[ignore = "long: 20 s, needs Valkey 9.1"]
fn a_partition_loses_a_write_on_real_nodes_as_in_the_model() -> io::Result<()> {
    let Program::Compatible(server) = valkey() else { unreachable!("it is named by its path") };
    let dir = tempfile::tempdir()?;
    let (world, story) = (dir.path().join("world.toml"), dir.path().join("story.txt"));
    for (rules, server) in [("hardened", &[][..]), ("valkey_9_1", &[Path::new("--server"), &server])] {
        std::fs::write(&world, format!("rules = '{rules}'{PARTITION}"))?;
        let checked = run(&tool().to_string_lossy(), &[Path::new("check"), &world], "", LIMIT)?;
        std::fs::write(&story, checked.stdout)?;
        let replayed = replay("--live --world", &[&[world.as_path(), &story], server].concat())?;
        says(&replayed, &["The real nodes did the same."]);
    }
    Ok(())
}
