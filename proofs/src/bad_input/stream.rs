//! Any bytes that a master may send to its replicas.

use std::rc::Rc;

use slotproof_node::commands;
use slotproof_node::config::Config;
use slotproof_node::engine::Engine;
use slotproof_node::observe::{Level, Log};
use slotproof_node::replication::Repeater;

/// The position at which a replica stopped, and the reason.
#[derive(Debug, PartialEq, Eq)]
struct End {
    position: u64,
    error: Option<String>,
}

/// Lets a replica execute the bytes as the stream of its master, and checks that:
///
/// - Where the replica stops, and why, does not depend on how the bytes are cut into reads.
/// - Its own replicas get exactly the bytes that it has executed.
/// - It stays a replica, whatever the master sends.
///
/// # Panics
/// If one of these does not hold.
pub fn stream(data: &[u8]) {
    if may_make_long_string(data) {
        return;
    }
    let whole = repeat(data, data.len().max(1));
    assert!(whole.position <= data.len() as u64);
    let smallest = if data.len() <= 256 { 1 } else { data.len() / 32 };
    assert_eq!(repeat(data, smallest), whole, "in pieces of {smallest}");
}

/// Whether a few of these bytes may ask for a string of up to 4 GiB, which a replica has to make.
fn may_make_long_string(data: &[u8]) -> bool {
    let has = |name: &str| data.windows(name.len()).any(|word| word.eq_ignore_ascii_case(name.as_bytes()));
    ["setrange", "setbit", "bitfield"].into_iter().any(has)
        && data.windows(7).any(|word| word.iter().all(u8::is_ascii_digit))
}

fn repeat(data: &[u8], step: usize) -> End {
    let log = Log::open("/dev/null", Level::Warning).expect("a log");
    let mut engine = Engine::new(Config::default(), Rc::new(log), commands::table());
    let mut server = engine.server();
    server.follow(Some(("master".into(), 1)));
    let mut repeater = Repeater::begin(&mut server, 0).expect("a replica");
    let (mut start, mut end, mut error) = (0, 0, None);
    while error.is_none() {
        let (used, result) = repeater.go_on(&mut server, &data[start..end]);
        start += used;
        match result {
            Ok(true) => {}
            Ok(false) if end == data.len() => break,
            Ok(false) => end = (end + step).min(data.len()),
            Err(why) => error = Some(why),
        }
    }
    let replication = &server.control.replication;
    assert!(replication.master().is_some_and(|master| master.host == "master"));
    let backlog = replication.backlog().expect("a replica keeps the stream");
    let mut passed_on = Vec::new();
    while passed_on.len() < backlog.len() {
        passed_on.extend_from_slice(backlog.read(backlog.start() + passed_on.len() as u64));
    }
    assert!(passed_on == data[backlog.start() as usize..start], "the bytes are passed on as they are");
    End { position: replication.position(), error }
}
