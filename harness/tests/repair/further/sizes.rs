//! Replies of nodes have limits of size.

use std::io;
use std::net::TcpListener;

use slotproof::admin::client::{Access, Peer};

use super::{has, slotproof_says};
use crate::support::script::{Heard, bulk, scripted};

/// Starts a master with these slots that knows this number of further nodes without an address.
fn node(slots: &str, others: usize, info: String) -> io::Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?.to_string();
    let mut view = format!("{} {address}@1 myself,master - 0 0 1 connected {slots}\n", "a".repeat(40));
    view.extend((1..=others).map(|n| format!("{n:040x} :0@0 master,noaddr - 0 0 0 disconnected\n")));
    scripted(listener, 'N', &Heard::default(), move |line, _| match line {
        "CLUSTER NODES" => bulk(&view),
        "CLUSTER INFO" => bulk("cluster_state:ok\r\n"),
        line if line.starts_with("INFO") => bulk(&info),
        "CLUSTER SLOTS" => "*0\r\n".into(),
        _ => ":0\r\n".into(),
    });
    Ok(address)
}

#[test]
fn replies_beyond_a_limit_are_refused() -> io::Result<()> {
    for (entry, text) in [
        (node("0-16383", 4096, String::new())?, "lists 4097 nodes, and the limit is 4096"),
        (node(&"0-16383 ".repeat(1000), 0, String::new())?, "lists each slot more than 16 times"),
        (node("0-16383", 0, "a:b\r\n".repeat(10_001))?, "more than 10000 lines"),
    ] {
        for words in [&["audit", &entry][..], &["cluster", "fix", &entry], &["plan", &entry, "fix"]] {
            let out = slotproof_says(words)?;
            assert!(matches!(out.status.code(), Some(1 | 2)), "{}", out.text());
            has(&out, text);
        }
    }
    Ok(())
}

/// The node only announces the reply, so a tool that waits for the bytes names no limit.
#[test]
fn a_long_reply_is_refused_before_it_is_read() -> io::Result<()> {
    for (request, header, limit) in [
        ("CLUSTER NODES", "$9000000", 8 << 20),
        ("INFO", "$9000000", 8 << 20),
        ("CONFIG GET save", "*2\r\n$70000000", 64 << 20),
        ("CLUSTER SLOTS", "*2000000", 64 << 20),
        ("DUMP key", "$600000000", 512 << 20),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let port = listener.local_addr()?.port();
        scripted(listener, 'N', &Heard::default(), move |_, _| format!("{header}\r\n"));
        let mut peer = Peer::open("127.0.0.1", port, &Access::default())?;
        let error = peer.call(&Vec::from_iter(request.split(' '))).expect_err(request).to_string();
        assert!(
            error.contains(request) && error.ends_with(&format!("the limit is {limit} bytes")),
            "{error}"
        );
    }
    Ok(())
}

#[test]
fn the_largest_view_is_read() -> io::Result<()> {
    let entry = node("0-16383", 4095, "redis_version:7.0.15\r\n".into())?;
    has(&slotproof_says(&["cluster", "check", &entry])?, "4095 nodes of the cluster do not answer");
    has(&slotproof_says(&["plan", &entry, "fix"])?, "need no repair. The audit reports: unreachable-node");
    Ok(())
}
