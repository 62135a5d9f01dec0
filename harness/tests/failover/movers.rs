//! Runs rounds of `slotproof torture movers`.

use std::io;

use slotproof::lab::cluster::Program;
use slotproof::lab::tools::run;

use crate::support::{LIMIT, says, tool, valkey};

/// When the target's replica stalls, valkey-cli still moves the rest of the open slot.
#[test]
#[ignore = "needs Valkey 9.1"]
fn the_rounds_see_a_loss_behind_a_stalled_replica_and_none_without_a_fault() -> io::Result<()> {
    let Program::Compatible(server) = valkey() else { panic!("the server has no path") };
    let kept = tempfile::tempdir()?;
    let (server, directory) = (server.to_string_lossy(), kept.path().to_string_lossy());
    let mut words = vec!["torture", "movers", "--server", &server, "--keep", &directory];
    words.extend("--mover cli --faults none,target-replica-stalled --seed 206 --rounds 3".split(' '));
    words.extend("--clusters 3 --keys 10000 --node-timeout 2000".split(' '));
    let out = run(&tool().to_string_lossy(), &words, "", LIMIT)?.success()?;
    says(&out, &["| none | 1 | 0 | 0 | 0 | 0 | 0 | 0 | 0 |", "| target-replica-stalled | 2 |"]);
    let seeds = out.stdout.lines().find_map(|line| line.strip_prefix("- confirmed keys lost: seeds "));
    for seed in seeds.unwrap_or_else(|| panic!("no loss in {}", out.text())).split(", ") {
        let log = std::fs::read_to_string(kept.path().join(format!("seed-{seed}-valkey-cli/mover.log")))?;
        assert!(log.contains("Moving slot 0") && log.contains("\nLost: "), "{log}");
    }
    Ok(())
}
