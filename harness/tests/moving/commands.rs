//! Takes each command away that a change needs.

use super::*;
use crate::support::{done, refused, started};

/// The commands of each move key by key, with the node that gets them.
const OF_KEYS: [(usize, &str); 8] = [
    (0, "cluster|setslot"),
    (1, "cluster|setslot"),
    (2, "cluster|setslot"),
    (1, "cluster|info"),
    (0, "cluster|getkeysinslot"),
    (0, "migrate"),
    (1, "select"),
    (1, "restore-asking"),
];
const OF_JOURNAL: [(usize, &str); 6] =
    [(0, "multi"), (0, "exec"), (0, "dump"), (0, "pttl"), (1, "asking"), (1, "restore")];

/// Runs `work` while a node denies a command.
fn without<T>(node: &Node, name: &str, work: impl FnOnce() -> T) -> io::Result<T> {
    node.ask(&format!("ACL SETUSER default -{name}"))?;
    let result = work();
    node.ask(&format!("ACL SETUSER default +{name}")).map(|_| result)
}

#[test]
#[ignore = "needs Redis 8.8 and Valkey 9.1"]
fn no_slot_opens_if_a_command_is_denied() -> io::Result<()> {
    for (program, own) in servers().iter().zip([&OF_JOURNAL[..], &OF_JOURNAL, &[(1, "wait")]]) {
        let cluster = cluster(program, &[1], &[])?;
        cluster.nodes[0].ask("SET {06S} v")?;
        let run = || reshard(&cluster, "0", METHODS[0], "--no-plan");
        for (node, name) in OF_KEYS.iter().chain(own) {
            has_moved_nothing(&cluster, &without(&cluster.nodes[*node], name, run)??, &format!("+{name}."))?;
        }
        without(&cluster.nodes[0], "acl|dryrun", run)??.success()?;
    }
    Ok(())
}

#[test]
#[ignore = "needs Redis 8.8 and Valkey 9.1"]
fn no_slot_opens_if_a_command_is_renamed() -> io::Result<()> {
    for (program, of_job) in servers().iter().zip(["HMSET", "RESTORE", "RESTORE"]) {
        let names = ["MIGRATE", "RESTORE-ASKING", of_job];
        let cluster = cluster(program, &[1], &names.map(|name| ["--rename-command", name, ""]).concat())?;
        cluster.nodes[0].ask("HSET {06S} f v")?;
        let lacks = [&[(0, names[0]), (1, names[1]), (3, names[1])][..], &[(1, of_job), (3, of_job)]];
        for (method, lacks) in METHODS.into_iter().zip(lacks) {
            let out = reshard(&cluster, "0", method, "--no-plan")?;
            for (node, name) in lacks {
                let text = format!("{} lacks or has renamed {name}.", cluster.nodes[*node].address());
                has_moved_nothing(&cluster, &out, &text)?;
            }
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs Redis 8.8 and Valkey 9.1"]
fn no_member_changes_if_a_command_is_denied() -> io::Result<()> {
    for program in servers() {
        let cluster = started(&vec![program; 4])?;
        // Without DRYRUN each node gets the probes themselves, which must change nothing.
        cluster.live().try_for_each(|node| node.ask("ACL SETUSER default -acl|dryrun").map(drop))?;
        let [a, b, c, d] = [0, 1, 2, 3].map(|n| cluster.nodes[n].address());
        let state = || -> io::Result<Vec<_>> {
            cluster.live().map(|it| Ok((it.view()?.len(), it.owners()?, field(it, "role")?))).collect()
        };
        let each = |words: &[&str], node: usize, names: &[&str]| -> io::Result<()> {
            let before = state()?;
            for name in names {
                without(&cluster.nodes[node], name, || refused(words, &format!("+{name}.")))?;
                assert_eq!(state()?, before, "{name}");
            }
            Ok(())
        };
        let (create, add) = (["create", &a, &b, &c, "--yes"], ["add-node", &d, &a, "--master-id", &a]);
        each(&create, 2, &["cluster|addslots", "cluster|set-config-epoch", "cluster|meet"])?;
        done(&create)?;
        each(&add, 3, &["cluster|meet", "cluster|replicate"])?;
        done(&add)?;
        let replace = ["replace", &a, &d, "--yes", "--no-plan"];
        each(&replace, 3, &["cluster|failover", "cluster|forget", "scan", "type", "pexpiretime"])?;
        each(&["del-node", &a, &d], 2, &["cluster|forget"])?;
        each(&["del-node", &a, &d], 3, &["cluster|reset"])?;
    }
    Ok(())
}
