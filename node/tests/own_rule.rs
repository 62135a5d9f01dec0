//! A real node follows a rule from another crate.

use std::process::Command;

use slotproof_model::migration::JobInput;
use slotproof_model::{Effect, Input, OwnRule, Reply, Turn, wire};

use crate::support::peer::{Peer, receive};
use crate::support::{TestServer, free_port};

/// Answers each message of its own, and each command for jobs, with the number of such messages so far.
struct Counts;

impl OwnRule for Counts {
    type Memory = u8;

    fn step(&self, node: &mut Turn<'_>, count: &mut u8, input: Input) {
        if let Input::Receive { message, .. } = &input
            && message.own_payload().is_some()
        {
            *count += 1;
            node.send_own(message.header.sender, &[*count]);
        }
        match input {
            Input::Job(JobInput::Command { .. }) => {
                node.effects().push(Effect::Reply(Reply::Error(count.to_string().into())))
            }
            _ => node.built_in(input),
        }
    }
}

/// If this variable is set, the test program is the node, and the value has its arguments.
const ARGUMENTS: &str = "SLOTPROOF_TEST_OWN_RULE";

#[test]
fn a_rule_keeps_its_memory_and_exchanges_messages_on_the_bus() {
    if let Ok(arguments) = std::env::var(ARGUMENTS) {
        let arguments = Vec::from_iter(arguments.split(' ').map(String::from));
        return assert_eq!(
            slotproof_node::run_with_rule(&arguments, Counts),
            std::process::ExitCode::SUCCESS
        );
    }
    let (port, bus) = (free_port(), free_port());
    let mut command = Command::new(std::env::current_exe().expect("the test program"));
    command.args(["--nocapture", "own_rule::a_rule_keeps_its_memory"]);
    command
        .env(ARGUMENTS, format!("--bind 127.0.0.1 --port {port} --cluster-enabled yes --cluster-port {bus}"));
    let server = TestServer::spawn(command, port);
    let peer = Peer::new(1);
    let (mut theirs, mut mine) = peer.joins(&mut server.client(), bus);
    let message =
        peer.says(slotproof_model::Body::Module { id: *b"own-rule", kind: 0, payload: Box::new([]) });
    for count in [1, 2] {
        assert!(peer.says_and_is_heard(&mut mine, &wire::encode(&message)));
        let mut all = std::iter::from_fn(|| receive(&mut theirs));
        assert_eq!(all.find_map(|message| message.own_payload().map(<[u8]>::to_vec)), Some(vec![count]));
    }
    assert_eq!(server.client().run("CLUSTER CANCELSLOTMIGRATIONS"), "-ERR 2");
}
