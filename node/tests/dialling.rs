//! Tests of the connections that a node opens. The other side is a socket of the test.

use std::net::{IpAddr, TcpListener};

use crate::support::TestServer;

/// Returns the addresses from which a node connects: for MIGRATE, for the bus, and to its master.
fn sources(bind_source_addr: &str) -> [IpAddr; 3] {
    let options = ["--bind-source-addr", bind_source_addr];
    let (server, (node, _)) = (TestServer::start(&options), TestServer::start_node(&options));
    assert_eq!(server.client().run("SET k v"), "+OK");
    let requests = [
        (&server, "MIGRATE 127.0.0.1 PORT k 0 60000"),
        (&node, "CLUSTER MEET 127.0.0.1 PORT PORT"),
        (&server, "REPLICAOF 127.0.0.1 PORT"),
    ];
    requests.map(|(server, request)| {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("its address").port().to_string();
        let mut client = server.client();
        client.send_raw(format!("{}\r\n", request.replace("PORT", &port)).as_bytes());
        let source = listener.accept().expect("the node connects").1.ip();
        // MIGRATE answers as soon as its target is gone.
        drop(listener);
        client.reply();
        source
    })
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn every_connection_comes_from_bind_source_addr() {
    assert_eq!(sources("127.0.0.7"), [IpAddr::from([127, 0, 0, 7]); 3]);
}

#[test]
fn the_system_chooses_the_source_if_bind_source_addr_cannot_be_used() {
    assert_eq!(sources("::1"), [IpAddr::from([127, 0, 0, 1]); 3]);
}
