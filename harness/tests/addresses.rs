//! Tests of the forms in which operators and nodes give addresses.

use std::io;
use std::process::{Command, Stdio};

use crate::support::{checked, done, says, slotproof, tool};
use slotproof::admin::client::{Access, Peer};
use slotproof::lab::cluster::{Cluster, Process, wait_for};
use slotproof::lab::ports::ReservedPort;

#[test]
fn a_node_joins_a_node_that_announces_a_name() -> io::Result<()> {
    let mut cluster = Cluster::start(1, &slotproof(), &["--cluster-announce-ip", "localhost"], false)?;
    cluster.form(1)?;
    cluster.add(&slotproof())?;
    done(&["add-node", &cluster.nodes[1].address(), &cluster.nodes[0].address()])?;
    assert_eq!(cluster.nodes[0].view()?.len(), 2);
    checked(&cluster, 0)
}

#[test]
#[ignore = "needs IPv6"]
fn an_ipv6_address_in_brackets_names_a_node() -> io::Result<()> {
    let (dir, mut nodes, mut addresses) = (tempfile::tempdir()?, Vec::new(), Vec::new());
    for n in 0..3 {
        let ports = ReservedPort::for_node()?;
        let (port, dir) = (ports[0].number, dir.path().join(n.to_string()));
        std::fs::create_dir(&dir)?;
        let mut command = Command::new(tool());
        command.args(["node", "--bind", "::1", "--cluster-enabled", "yes", "--save", ""]);
        command.args(["--port", &port.to_string()]).current_dir(dir).stdout(Stdio::null());
        nodes.push((Process(command.spawn()?), ports));
        wait_for("the node answers", || Ok(Peer::open("::1", port, &Access::default()).map(|_| true)?))?;
        addresses.push(format!("[::1]:{port}"));
    }
    let [a, b, c] = [0, 1, 2].map(|n| addresses[n].as_str());
    done(&["call", a, "cluster", "addslotsrange", "0", "16383"])?;
    done(&["add-node", b, a])?;
    done(&["add-node", c, a, "--master-id", a])?;
    done(&["del-node", a, &c.replace("::1", "0:0::1")])?;
    done(&["reshard", a, "--from", a, "--to", b, "--slots", "2", "--yes", "--no-plan"])?;
    says(&done(&["info", b])?, &["| 2 slots |", "| 16382 slots | 0 slaves"]);
    Ok(())
}
