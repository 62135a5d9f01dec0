//! Tests of scripts and functions on a server without sockets: what they may do, and what they
//! propagate.

use std::cell::Cell;
use std::time::{Duration, Instant};

use slotproof_node::engine::Server;

use super::propagation::shown;
use super::{Node, request};

/// Returns a server that calls a script slow after a millisecond.
fn node() -> Node {
    let mut node = Node::new(&[("busy-reply-threshold", "1")]);
    node.engine.server().propagate_to_file(true);
    node
}

impl Node {
    /// Runs a request, and returns the lines of its reply with blanks between them.
    fn words(&mut self, words: &[&str]) -> String {
        request(&mut self.engine.server(), self.client, words).replace("\r\n", " ")
    }

    /// Runs a script without keys.
    fn eval(&mut self, code: &str) -> String {
        self.words(&["EVAL", code, "0"])
    }

    /// Returns what has been propagated since the last call.
    fn writes(&mut self) -> Vec<String> {
        shown(&self.engine.control.propagation.take())
    }
}

/// The SHA-1 of `return 1`.
const ONE: &str = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";

#[test]
fn scripts_are_known_by_their_sha1() {
    let mut node = node();
    assert_eq!(node.words(&["EVALSHA", ONE, "0"]), "-NOSCRIPT No matching script. Please use EVAL.");
    assert_eq!(node.eval("return 1"), ":1");
    assert_eq!(node.words(&["EVALSHA", &ONE.to_ascii_uppercase(), "0"]), ":1");
    assert_eq!(node.words(&["SCRIPT", "EXISTS", ONE, "x"]), "*2 :1 :0");
    assert_eq!(node.words(&["SCRIPT", "FLUSH"]), "+OK");
    assert_eq!(node.words(&["SCRIPT", "EXISTS", ONE]), "*1 :0");
    assert_eq!(node.words(&["SCRIPT", "LOAD", "return 1"]), format!("$40 {ONE}"));
    assert_eq!(node.words(&["EVALSHA", ONE, "0"]), ":1");
}

#[test]
fn scripts_of_eval_make_room_for_others() {
    let mut node = node();
    let [loaded, used, unused] = ["return 'loaded'", "return 'used'", "return 'unused'"].map(|code| {
        let sha1 = node.words(&["EVAL", "return redis.sha1hex(ARGV[1])", "0", code]);
        node.eval(code);
        sha1.replace("$40 ", "")
    });
    node.words(&["SCRIPT", "LOAD", "return 'loaded'"]);
    for i in 0..1000 {
        node.eval(&format!("return {i}"));
        assert_eq!(node.words(&["EVALSHA", &used, "0"]), "$4 used", "after {i} others");
    }
    assert_eq!(node.words(&["SCRIPT", "EXISTS", &loaded, &used, &unused]), "*3 :1 :1 :0");
    assert_eq!(node.engine.control.scripts.len(), 501);
}

#[test]
fn a_script_propagates_its_writes_as_a_transaction() {
    let mut node = node();
    for (code, writes) in [
        ("return redis.call('SET', 'a', 1)", &["SELECT 0", "SET a 1"][..]),
        ("return redis.call('GET', 'a')", &[]),
        ("redis.call('INCR', 'a') redis.call('INCR', 'a')", &["MULTI", "INCR a", "INCR a", "EXEC"]),
        ("redis.call('INCR', 'a') error('x')", &["INCR a"]),
        ("redis.call('SET', 'a', 1, 'EX', 0)", &[]),
        ("redis.call('SELECT', 1) redis.call('SET', 'b', 1)", &["SELECT 1", "SET b 1"]),
        ("redis.call('SET', 'c', 1)", &["SELECT 0", "SET c 1"]),
        ("redis.set_repl(redis.REPL_NONE) redis.call('DEL', 'c')", &[]),
        ("redis.call('DEL', 'a')", &["DEL a"]),
    ] {
        node.eval(code);
        assert_eq!(node.writes(), writes, "{code}");
    }
    node.words(&["MULTI"]);
    node.eval("redis.call('SET', 'a', 1)");
    node.eval("redis.call('SET', 'b', 1)");
    assert_eq!(node.words(&["EXEC"]), "*2 $-1 $-1");
    assert_eq!(node.writes(), ["MULTI", "SET a 1", "SET b 1", "EXEC"]);
}

#[test]
fn scripts_may_not_run_all_commands() {
    let mut node = node();
    let not_allowed = "This Redis command is not allowed from script";
    let reads_only = "Write commands are not allowed from read-only scripts.";
    for (request, error) in [
        (&["EVAL", "redis.call('WATCH', 'l')", "0"], not_allowed),
        (&["EVAL", "redis.call('EVAL', 'return 1', 0)", "0"], not_allowed),
        (&["EVAL", "redis.call('MULTI')", "0"], not_allowed),
        (&["EVAL", "redis.call('GET')", "0"], "Wrong number of args calling Redis command from script"),
        (&["EVAL_RO", "redis.call('SET', 'a', 1)", "0"], reads_only),
        (&["EVAL_RO", "redis.call('PUBLISH', 'c', 'm')", "0"], reads_only),
        (&["EVAL", "#!lua flags=no-writes\nredis.call('SET', 'a', 1)", "0"], reads_only),
        (&["EVAL_RO", "#!lua\n", "0"], "Can not execute a script with write flag using *_ro command."),
    ] {
        let reply = node.words(request);
        assert!(reply.starts_with(&format!("-ERR {error}")), "{request:?}: {reply}");
    }
    assert_eq!(node.writes(), [""; 0]);
    assert_eq!(node.words(&["EVAL_RO", "return redis.call('GET', KEYS[1])", "1", "a"]), "$-1");
}

#[test]
fn libraries_have_functions() {
    let mut node = node();
    let library =
        "#!lua name=lib\nredis.register_function('f', function(keys, args) return {keys[1], args[1]} end)";
    assert_eq!(node.words(&["FUNCTION", "LOAD", library]), "$3 lib");
    assert_eq!(node.writes(), ["SELECT 0".to_owned(), format!("FUNCTION LOAD {library}")]);
    assert_eq!(node.words(&["FCALL", "F", "1", "k", "a"]), "*2 $1 k $1 a");
    assert_eq!(node.words(&["FUNCTION", "LOAD", library]), "-ERR Library 'lib' already exists");
    let other = library.replace("lib", "other");
    assert_eq!(node.words(&["FUNCTION", "LOAD", &other]), "-ERR Function f already exists");
    assert_eq!(node.words(&["FUNCTION", "LOAD", "#!lua name=lib\n"]), "-ERR Library 'lib' already exists");
    let failed = node.words(&["FUNCTION", "LOAD", "REPLACE", "#!lua name=lib\n"]);
    assert_eq!(failed, "-ERR No functions registered");
    assert_eq!(node.words(&["FCALL", "f", "0"]), "*0", "the old library is still there");
    let other = library.replace("lib", "other").replace("'f'", "'g'");
    assert_eq!(node.words(&["FUNCTION", "LOAD", &other]), "$5 other");
    let failed = node.words(&["FUNCTION", "LOAD", "REPLACE", &library.replace("'f'", "'G'")]);
    assert_eq!(failed, "-ERR Function G already exists");
    assert_eq!(node.words(&["FCALL", "f", "0"]), "*0", "the old library is still there");
    assert_eq!(node.words(&["FCALL", "g", "0"]), "*0", "and so is the other one");
    assert_eq!(node.words(&["FUNCTION", "LOAD", "REPLACE", &other.replace("'g'", "'h'")]), "$5 other");
    assert_eq!(node.words(&["FCALL", "g", "0"]), "-ERR Function not found");
    assert_eq!(node.words(&["FUNCTION", "DELETE", "other"]), "+OK");
    assert_eq!(node.words(&["FCALL", "h", "0"]), "-ERR Function not found");
    node.writes();
    assert_eq!(
        node.words(&["FUNCTION", "LIST"]),
        "*1 *6 $12 library_name $3 lib $6 engine $3 LUA $9 functions *1 *6 $4 name $1 f $11 description $-1 $5 flags *0"
    );
    assert_eq!(node.writes(), [""; 0]);
    assert_eq!(node.words(&["FUNCTION", "DELETE", "lib"]), "+OK");
    assert_eq!(node.words(&["FCALL", "f", "0"]), "-ERR Function not found");
    assert_eq!(node.writes(), ["FUNCTION DELETE lib"]);
}

/// Runs a request of another client, which is served while a script takes too long.
fn interrupt(server: &mut Server<'_>, line: &str) -> String {
    let client = server.register("other".into(), "local".into());
    request(server, client, line.split(' '))
}

/// Ends the server while a script runs that has written.
fn shut_down(server: &mut Server<'_>) {
    assert!(interrupt(server, "SCRIPT KILL").starts_with("-UNKILLABLE "));
    assert!(interrupt(server, "SHUTDOWN").starts_with("-BUSY "));
    assert_eq!(interrupt(server, "SHUTDOWN NOSAVE"), "");
}

#[test]
fn a_script_that_takes_too_long_can_be_killed_until_it_writes() {
    let mut node = node();
    node.engine.control.scripts.attend = |server| assert_eq!(interrupt(server, "SCRIPT KILL"), "+OK");
    let reply = node.eval("while true do pcall(redis.call, 'PING') end");
    assert!(reply.starts_with("-ERR Script killed by user with SCRIPT KILL..."), "{reply}");
    assert_eq!(node.eval("return 1"), ":1");

    node.engine.control.scripts.attend = shut_down;
    node.words(&["MULTI"]);
    node.words(&["SET", "a", "1"]);
    node.eval("redis.call('SET', 'b', 1) while true do end");
    node.words(&["SET", "c", "1"]);
    let reply = node.words(&["EXEC"]);
    assert!(reply.ends_with("-ERR the server is about to end"), "{reply}");
    assert_eq!(node.writes(), [""; 0], "no part of the transaction is kept");
}

#[test]
fn a_slow_script_gets_half_of_the_time() {
    /// How long it takes to serve the other clients once.
    const TURN: Duration = Duration::from_millis(20);
    thread_local! {
        static TURNS: Cell<u32> = const { Cell::new(0) };
    }
    let mut node = node();
    node.engine.control.scripts.attend = |server| {
        std::thread::sleep(TURN);
        if TURNS.replace(TURNS.get() + 1) == 4 {
            assert_eq!(interrupt(server, "SCRIPT KILL"), "+OK");
        }
    };
    let begun = Instant::now();
    node.eval("while true do end");
    assert!(begun.elapsed() >= 9 * TURN, "the script runs between the five turns of the others");
}
