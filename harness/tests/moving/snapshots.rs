//! The snapshot that a target saves before a move succeeds.

use std::fs;
use std::path::PathBuf;

use super::*;
use crate::support::key_of;

fn dump(node: &Node) -> io::Result<PathBuf> {
    let Value::Array(pair) = node.ask("CONFIG GET dir")? else { panic!("no pair") };
    Ok(PathBuf::from(pair[1].text().unwrap_or_default()).join("dump.rdb"))
}

#[test]
#[ignore = "needs Redis 8.8 and Valkey 9.1"]
fn the_dumps_of_a_target_and_of_its_replica_have_the_moved_keys() -> io::Result<()> {
    for program in servers() {
        let cluster = cluster(&program, &[1], &["--save", "3600 1"])?;
        // A Slotproof node with few keys would save by itself.
        write(&cluster.nodes[1], (0..500).map(|n| format!("SET {{c}}{n} v")))?;
        for (slot, method) in (0..).zip(METHODS) {
            cluster.nodes[0].ask(&format!("SET {} moved-{method}", key_of(slot, 0)))?;
            // This snapshot has begun too early.
            cluster.nodes[1].ask("CONFIG SET rdb-key-save-delay 2000")?;
            // One for a replica, or one of the node's own, may be running already.
            if let Err(e) = cluster.nodes[1].ask("BGSAVE") {
                assert!(e.to_string().contains("already in progress"), "{e}");
            }
            reshard(&cluster, &slot.to_string(), method, "--no-plan")?.success()?;
            for node in [1, 3] {
                let file = fs::read(dump(&cluster.nodes[node])?)?;
                assert!(
                    String::from_utf8_lossy(&file).contains(&format!("moved-{method}")),
                    "{program:?} {method}"
                );
            }
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_cache_gets_no_file_and_a_failed_snapshot_denies_success() -> io::Result<()> {
    let cluster = cluster(&valkey(), &[], &[])?;
    cluster.nodes[0].ask("SET {06S} v")?;
    reshard(&cluster, "0", METHODS[0], "--no-plan")?.success()?;
    // This fails if there is a file.
    fs::create_dir(dump(&cluster.nodes[1])?)?;
    cluster.nodes[1].connect()?.ask(&["CONFIG", "SET", "save", "3600 1"])?;
    let out = reshard(&cluster, "0", METHODS[0], "--no-plan")?;
    assert!(out.status.code() == Some(1) && out.stderr.contains("BGSAVE has failed"), "{}", out.text());
    Ok(())
}
