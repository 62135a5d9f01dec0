//! Any bytes as the rules of a user.

use std::rc::Rc;

use slotproof_node::commands;
use slotproof_node::config::Config;
use slotproof_node::engine::{Engine, dispatch};
use slotproof_node::observe::{Level, Log};
use slotproof_node::resp::{OwnedArgs, Reply};

/// Requests whose verdicts stand for the rights of a user.
const REQUESTS: [&str; 6] =
    ["GET a", "SET a:1 v", "PUBLISH news x", "CONFIG GET port", "SELECT 1", "COPY a b"];

/// Gives the words of each line to ACL SETUSER, and checks that:
///
/// - Rules are accepted, or are refused in one line and change nothing.
/// - The line of ACL LIST, which files have too, is accepted. It gives that line and the same rights.
///
/// # Panics
/// If one of these does not hold.
pub fn users(data: &[u8]) {
    let log = Log::open("/dev/null", Level::Warning).expect("a log");
    let mut engine = Engine::new(Config::default(), Rc::new(log), commands::table());
    let client = engine.server().register("peer".into(), "local".into());
    let mut acl = |verb: &str, rest: &[u8]| {
        let (line, mut reply) = ([b"ACL ", verb.as_bytes(), rest].concat(), Reply::default());
        dispatch(&mut engine.server(), client, &mut reply, OwnedArgs::new(line.split(|b| *b == b' ')).args());
        reply.into_bytes()
    };
    for rules in data.split(|b| *b == b'\n').take(16) {
        let (before, reply, list) = (acl("LIST", b""), acl("SETUSER u ", rules), acl("LIST", b""));
        if reply != b"+OK\r\n" {
            assert!(reply.starts_with(b"-ERR") && !reply[..reply.len() - 2].contains(&b'\r'));
            assert_eq!(list, before);
            continue;
        }
        let rights = REQUESTS.map(|it| acl("DRYRUN u ", it.as_bytes()));
        let line = list.split(|b| b"\r\n".contains(b)).find_map(|line| line.strip_prefix(b"user u "));
        let line = line.expect("the user is listed");
        acl("DELUSER u", b"");
        assert!(acl("SETUSER u ", line) == b"+OK\r\n", "refused: {}", line.escape_ascii());
        assert_eq!(acl("LIST", b"").escape_ascii().to_string(), list.escape_ascii().to_string());
        assert_eq!(REQUESTS.map(|it| acl("DRYRUN u ", it.as_bytes())), rights);
    }
}
