//! Tests of a server without sockets, which runs requests in the process of the test.

mod cluster_requests;
mod collections;
pub(crate) mod command_table;
mod divergence;
mod dumps;
mod eviction;
mod expired_hashes;
mod failover;
mod hook;
mod propagation;
mod scripts;

use std::rc::Rc;

use slotproof_node::commands;
use slotproof_node::config::{Config, find};
use slotproof_node::engine::{Engine, Place, Server, dispatch};
use slotproof_node::observe::{Level, Log};
use slotproof_node::resp::{OwnedArgs, Reply};

/// A server without sockets, and its first client.
struct Node {
    engine: Engine,
    client: Place,
}

impl Node {
    /// Returns a server with these directives.
    fn new(directives: &[(&str, &str)]) -> Self {
        let mut config = Config::default();
        for (name, value) in directives {
            let directive = find(name.as_bytes()).expect("a directive");
            config.set(directive, &[value.as_bytes()]).expect("a value");
        }
        let log = Log::open("/dev/null", Level::Warning).expect("a log");
        let mut engine = Engine::new(config, Rc::new(log), commands::table());
        let client = engine.server().register("peer".into(), "local".into());
        Self { engine, client }
    }

    /// Runs a request of the first client. Its words have blanks between them. Returns the reply
    /// without the last line end.
    fn run(&mut self, line: &str) -> String {
        request(&mut self.engine.server(), self.client, line.split(' '))
    }
}

/// Runs a request of a client, and returns the reply without the last line end.
fn request<W: AsRef<[u8]>>(
    server: &mut Server<'_>,
    client: Place,
    words: impl IntoIterator<Item = W>,
) -> String {
    let mut reply = Reply::new(server.control.clients[client].outbox.protocol());
    dispatch(server, client, &mut reply, OwnedArgs::new(words).args());
    String::from_utf8_lossy(reply.pending()).trim_end().to_owned()
}
