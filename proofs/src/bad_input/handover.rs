//! Any bytes as the calls and the records of a hand-over.

use slotproof_model::migration::{
    Call, JobCommand, JobEffect, JobInput, JobName, MAX_RECORDS, Message, Notice,
};
use slotproof_model::nodes_conf::parse;
use slotproof_model::{Body, Config, Effects, Input, NoKeys, NodeId, NodeState, Rules};

use super::nodes_conf::{saved_and_read, step};

/// Three masters, of which the first one is the node.
const NODES: &str = "\
aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa 10.0.0.9:7000@17000 myself,master - 0 0 3 connected 0-99
bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb 10.0.0.1:7001@17001 master - 0 0 1 connected 1000-1099
cccccccccccccccccccccccccccccccccccccccc 10.0.0.2:7002@17002 master - 0 0 2 connected 2000-2099
vars currentEpoch 5 lastVoteEpoch 0
";

/// The first line has the records with which a node starts. Each other line is read as a call of a
/// peer, and as the words of a command or of a stream. The function checks that:
///
/// - Whatever is accepted stays equal when it is written and read again.
/// - After each call, the node can load the records that it saves, and its own calls can be read.
///
/// # Panics
/// If one of these does not hold.
pub fn handover(data: &[u8]) {
    let config = Config { rules: Rules::hardened(), ..Config::default() };
    let saved = parse(NODES.as_bytes()).ok().flatten().expect("a file").saved;
    let fresh = NodeState::from_saved(&saved, &config);
    let loaded = |text: &str| {
        let mut node = fresh.clone();
        node.load_handovers(text).map(|()| node)
    };
    let check = |node: &mut NodeState, input| {
        let mut out = Effects::new();
        node.step(&config, Input::Job(input), &NoKeys, &mut out);
        for effect in out.of_jobs() {
            if let JobEffect::Call { call, .. } = effect {
                assert_eq!(Call::from_body(&call.body()), Some(Ok(call.clone())));
            }
        }
        assert!(node.handovers().len() <= MAX_RECORDS);
        if let Some(text) = node.saved_handovers() {
            assert_eq!(loaded(&text).expect("its own records").saved_handovers(), Some(text));
        }
    };
    let (peer, job) =
        (NodeId::parse(&[b'b'; 40]).expect("a name"), JobName::parse(&[b'1'; 40]).expect("a name"));
    let mut lines = data.split(|b| *b == b'\n').take(32);
    let records = String::from_utf8_lossy(lines.next().unwrap_or_default());
    let mut node = loaded(&records).unwrap_or_else(|_| fresh.clone());
    step(&mut node, &config, Input::Start, &NoKeys);
    check(&mut node, JobInput::Overdue(job));

    for line in lines {
        let words: Vec<&[u8]> = line.split(|b| *b == b' ').collect();
        there_and_back(&words, JobCommand::parse, |it| Some(it.words()));
        there_and_back(&words, Message::parse, |it| it.words(job));
        there_and_back(&words, Notice::parse, |it| it.words(peer));

        let mut body = Call::Gone(job).body();
        if let Body::Module { payload, .. } = &mut body {
            *payload = line.to_vec().into();
        }
        if let Some(Ok(call)) = Call::from_body(&body) {
            assert_eq!(Call::from_body(&call.body()), Some(Ok(call.clone())));
            check(&mut node, JobInput::Called { from: peer, call });
        }
    }
    for input in [JobInput::Overdue(job), JobInput::Repeat, JobInput::Tidy] {
        check(&mut node, input);
    }
    saved_and_read(&node);
}

fn there_and_back<T: PartialEq + std::fmt::Debug, E>(
    words: &[&[u8]],
    read: impl Fn(&[&[u8]]) -> Result<Option<T>, E>,
    write: impl Fn(&T) -> Option<Vec<String>>,
) {
    let value = read(words).ok().flatten();
    if let Some(written) = value.as_ref().and_then(write) {
        assert_eq!(read(&written.iter().map(String::as_bytes).collect::<Vec<_>>()).ok().flatten(), value);
    }
}
