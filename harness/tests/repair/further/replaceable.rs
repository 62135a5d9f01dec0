//! `audit` reads from real servers whether a replica may be elected, and where clients are sent.

use std::io;

use slotproof::admin::audit::audit;
use slotproof::admin::client::Access;
use slotproof::lab::cluster::{Program, wait_for};
use slotproof::lab::ports::ReservedPort;

use super::formed;
use crate::support::{redis_8, slotproof, valkey};

/// Waits until the audit has a finding of this kind with this text.
fn finds(entry: &str, kind: &str, text: &str) -> io::Result<()> {
    wait_for(text, || {
        let report = audit(entry, &Access::default())?;
        let mut details = report.findings.iter().filter(|f| f.kind == kind).flat_map(|f| &f.details);
        if details.any(|d| d.text.contains(text)) {
            Ok(true)
        } else {
            Err(io::Error::other(report.to_string()))
        }
    })
}

fn directives_are_noticed(program: &Program) -> io::Result<()> {
    let cluster = formed(&vec![program.clone(); 4], &[])?;
    let (nodes, entry) = (&cluster.nodes, cluster.nodes[0].address());
    nodes[3].ask(&format!("CLUSTER REPLICATE {}", nodes[0].id()?))?;
    wait_for("only the host is a risk", || {
        let report = audit(&entry, &Access::default())?;
        let usual = ["master-without-replica", "shard-on-one-host", "majority-on-one-host", "known-bug"];
        let is_usual = report.findings.iter().all(|f| usual.contains(&f.kind));
        if is_usual { Ok(true) } else { Err(io::Error::other(report.to_string())) }
    })?;
    nodes[3].ask("CONFIG SET cluster-replica-no-failover yes")?;
    finds(&entry, "master-not-replaceable", "cluster-replica-no-failover is yes")?;
    nodes[3].ask("CONFIG SET requirepass secret")?;
    finds(&entry, "unreachable-node", "It runs, and refuses this login")?;

    // The nodes listen only at 127.0.0.1.
    nodes[1].ask("CONFIG SET cluster-announce-hostname 127.0.0.9")?;
    nodes[2].ask("CONFIG SET cluster-preferred-endpoint-type hostname")?;
    let unused = ReservedPort::any()?;
    nodes[0].ask(&format!("CONFIG SET cluster-announce-port {}", unused.number))?;
    finds(&entry, "unreachable-address", &format!("sends clients to 127.0.0.9:{}", nodes[1].port))?;
    finds(&entry, "unreachable-address", &format!("sends clients to 127.0.0.1:{}", unused.number))?;
    finds(&nodes[1].address(), "unreachable-node", "cluster-announce-port")
}

#[test]
#[ignore = "slow"]
fn directives_that_prevent_an_election_or_misdirect_clients_are_noticed() -> io::Result<()> {
    directives_are_noticed(&slotproof())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn directives_of_valkey_are_noticed() -> io::Result<()> {
    directives_are_noticed(&valkey())
}

#[test]
#[ignore = "needs Redis 8.8"]
fn directives_of_redis_8_are_noticed() -> io::Result<()> {
    directives_are_noticed(&redis_8())
}
