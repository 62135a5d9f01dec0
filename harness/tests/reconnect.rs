//! Tests what the operator's connection does when a server closes it.

use std::io;
use std::net::TcpListener;
use std::time::Duration;

use slotproof::admin::client::{Access, Peer};
use slotproof::admin::resp::{Connection, Value};
use slotproof::lab::cluster::{Cluster, Node};

use crate::support::slotproof;

const REPLY_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns a peer that has sent these requests, and whose connection the node has then closed.
fn closed_after(node: &Node, requests: &[&str]) -> io::Result<Peer> {
    let mut peer = Peer::open("127.0.0.1", node.port, &Access::default())?;
    let id = peer.count(&["CLIENT", "ID"])?;
    for request in ["INFO"].iter().chain(requests) {
        peer.call(&Vec::from_iter(request.split(' ')))?.ok()?;
    }
    node.ask(&format!("CLIENT KILL ID {id}"))?;
    // A further round of the node's loop has closed the socket.
    node.ask("PING").map(|_| peer)
}

#[test]
fn a_closed_connection_is_reopened_unless_that_would_hide_something() -> io::Result<()> {
    let mut cluster = Cluster::start(1, &slotproof(), &[], false)?;
    cluster.form(1)?;
    let node = &mut cluster.nodes[0];
    let mut peer = closed_after(node, &["READONLY", "WATCH k", "MULTI", "EXEC"])?;
    assert_eq!(peer.count(&["INCR", "k"])?, 1);
    assert!(peer.text(&["CLIENT", "INFO"])?.contains(" flags=r "));
    for (state, is_lasting) in [
        ("MULTI", false),
        ("WATCH k", false),
        ("ASKING", false),
        ("SUBSCRIBE c", true),
        ("CLIENT SETNAME n", true),
    ] {
        let mut peer = closed_after(node, &[state])?;
        assert!(peer.call(&["DEL", "k"]).is_err(), "{state}");
        assert_eq!(peer.call(&["PING"]).is_err(), is_lasting, "{state}");
    }
    assert_eq!(peer.count(&["EXISTS", "k"])?, 1);
    let mut without_run_id = Peer::open("127.0.0.1", node.port, &Access::default())?;
    without_run_id.call(&["PING"])?;
    node.kill();
    node.restart()?;
    for mut peer in [peer, without_run_id] {
        assert!(peer.call(&["PING"]).is_err_and(|e| e.to_string().ends_with("has just started")));
        peer.call(&["PING"])?;
    }
    Ok(())
}

#[test]
fn only_a_read_is_repeated_after_a_lost_reply() -> io::Result<()> {
    for (request, is_repeated) in
        [(["cluster", "nodes"], true), (["CLUSTER", "RESET"], false), (["GETDEL", "k"], false)]
    {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let mut peer = Peer::open("127.0.0.1", listener.local_addr()?.port(), &Access::default())?;
        let server = std::thread::spawn(move || -> io::Result<bool> {
            let ok = Value::Status("OK".into());
            let mut first = Connection::over(listener.accept()?.0, REPLY_TIMEOUT)?;
            first.read()?;
            first.answer(&ok)?;
            let lost = first.read()?;
            drop(first);
            let mut second = Connection::over(listener.accept()?.0, REPLY_TIMEOUT)?;
            let mut requests = Vec::new();
            while let Ok(request) = second.read() {
                requests.push(request);
                second.answer(&ok)?;
            }
            Ok(requests.contains(&lost))
        });
        peer.command(&["PING"])?;
        assert_eq!(peer.command(&request).is_ok(), is_repeated, "{request:?}");
        peer.command(&["PING"])?;
        drop(peer);
        assert_eq!(server.join().expect("no panic")?, is_repeated, "{request:?}");
    }
    Ok(())
}
