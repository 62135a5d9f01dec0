//! Nodes that are gone, run at new addresses, or were restored from backups.

use std::io;
use std::path::Path;

use slotproof::cluster::{Node, Program};

use super::{formed, get, has, slotproof_says};
use crate::support::{checked, done, key_of, redis_8, refused, slotproof, valkey};

fn two_dead_nodes(program: &Program) -> io::Result<()> {
    let mut cluster = formed(&vec![program.clone(); 5], &[])?;
    let (entry, address, name) =
        (cluster.nodes[0].address(), cluster.nodes[3].address(), cluster.nodes[4].id()?);
    cluster.nodes[3..].iter_mut().for_each(Node::kill);
    cluster.wait("both have failed", |c| {
        c.all(|n| Ok(n.view()?.iter().filter(|seen| seen.flags.ends_with(",fail")).count() == 2))
    })?;
    refused(&["check", &entry], "2 nodes of the cluster do not answer");
    has(&done(&["del-node", &entry, &address])?, "does not answer, so it cannot forget");
    done(&["del-node", &entry, &name[..12]])?;
    assert!(cluster.all(|n| Ok(n.view()?.len() == 3))?);
    checked(&cluster, 0)
}

#[test]
fn two_dead_nodes_are_removed() -> io::Result<()> {
    two_dead_nodes(&slotproof())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn two_dead_nodes_of_valkey_are_removed() -> io::Result<()> {
    two_dead_nodes(&valkey())
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => copy(&entry.path(), &to.join(entry.file_name()))?,
            false => drop(std::fs::copy(entry.path(), to.join(entry.file_name()))?),
        }
    }
    Ok(())
}

/// All nodes start again at other ports. Their files also have an IP address that is no longer theirs.
fn new_addresses(program: &Program) -> io::Result<()> {
    let mut cluster = formed(&vec![program.clone(); 3], &[])?;
    let key = key_of(0, 0);
    cluster.nodes[0].ask(&format!("SET {key} kept"))?;
    cluster.nodes[0].ask("SAVE")?;
    cluster.nodes.iter_mut().try_for_each(|node| node.terminate().map(drop))?;
    for old in 0..3 {
        let new = cluster.add(program)?;
        cluster.nodes[new].kill();
        let (from, to) = (&cluster.nodes[old].dir, &cluster.nodes[new].dir);
        std::fs::remove_dir_all(to)?;
        copy(from, to)?;
        let _ = std::fs::remove_file(to.join("nodes.conf.durable"));
        let text = std::fs::read_to_string(to.join("nodes.conf"))?;
        std::fs::write(to.join("nodes.conf"), text.replace("127.0.0.1:", "127.0.0.2:"))?;
    }
    cluster.nodes[3..].iter_mut().try_for_each(Node::restart)?;
    let stranger = cluster.add(program)?;
    let [entry, second, third, foreign] = [3, 4, 5, stranger].map(|n| cluster.nodes[n].address());
    cluster.wait("all answer", |c| c.all(|n| n.view().map(|_| true)))?;
    has(&slotproof_says(&["audit", &entry])?, "--node HOST:PORT");
    refused(&["fix", &entry, "--yes"], "--node HOST:PORT");
    refused(&["fix", &entry, "--node", &format!("{second},{foreign}")], "which this cluster does not know");
    assert_eq!(cluster.nodes[stranger].view()?.len(), 1);
    cluster.nodes[stranger].kill();

    has(&done(&["fix", &entry, "--node", &second, "--node", &third])?, "Send CLUSTER MEET");
    assert!(cluster.all(|n| Ok(n.view()?.iter().all(|seen| seen.address.starts_with("127.0.0.1:"))))?);
    assert_eq!(get(&cluster.nodes[3], &key)?.as_deref(), Some("kept"));
    checked(&cluster, 1)
}

#[test]
fn nodes_at_new_addresses_are_introduced() -> io::Result<()> {
    new_addresses(&slotproof())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn nodes_of_valkey_at_new_addresses_are_introduced() -> io::Result<()> {
    new_addresses(&valkey())
}

#[test]
#[ignore = "needs Redis 8.8"]
fn nodes_of_redis_8_at_new_addresses_are_introduced() -> io::Result<()> {
    new_addresses(&redis_8())
}
