//! Tests what the engine tells a cluster hook of another crate.

use std::cell::RefCell;
use std::rc::Rc;

use slotproof_node::engine::{Call, ClusterHook, Server};
use slotproof_node::replication::Repeater;
use slotproof_node::shard::Link;

use super::Node;

struct Links(Rc<RefCell<Vec<Option<Link>>>>);

impl ClusterHook for Links {
    fn link_changed(&mut self, server: &mut Server<'_>) {
        self.0.borrow_mut().push(server.control.link());
    }

    fn command(&mut self, _: &mut Call<'_>) {}

    fn config_changed(&mut self, _: &mut Server<'_>, _: &[&'static str]) -> Result<(), String> {
        Ok(())
    }

    fn shutdown(&mut self, _: &mut Server<'_>) {}
}

#[test]
fn a_hook_hears_when_the_link_with_the_master_begins_and_ends() {
    let (mut node, heard) = (Node::new(&[]), Rc::default());
    let mut server = node.engine.server();
    server.control.cluster = Some(Box::new(Links(Rc::clone(&heard))));
    server.follow(Some(("master".into(), 1)));
    Repeater::begin(&mut server, 0).expect("a replica");
    server.follow(Some(("never reached".into(), 1)));
    server.follow(None);
    assert_eq!(heard.take(), [Some(Link::Connected), Some(Link::Connect)]);
}
