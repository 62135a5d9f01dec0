//! Tests with little memory or time, and with clients that do not wait.

use std::io::ErrorKind;
use std::time::Duration;

use crate::support::{TestServer, info};

/// No client sends a command while the keys are evicted.
#[test]
fn a_lower_limit_holds_without_further_commands() {
    let server =
        TestServer::start(&["--maxmemory-policy", "allkeys-random", "--notify-keyspace-events", "Ee"]);
    let mut client = server.client();
    let value = vec![b'x'; 100];
    for i in 0..50_000 {
        client.send(&[b"SET", format!("key:{i}").as_bytes(), &value]);
    }
    (0..50_000).for_each(|_| assert_eq!(client.reply(), "+OK"));
    let mut observer = server.client();
    assert!(observer.run("SUBSCRIBE __keyevent@0__:evicted").contains("subscribe"));
    let limit = info(&mut client, "used_memory") / 2;
    // Each command may evict only for a very short time, so that one command evicts few keys.
    assert_eq!(client.run(&format!("CONFIG SET maxmemory-eviction-tenacity 0 maxmemory {limit}")), "+OK");
    (0..20_000).for_each(|_| assert!(observer.reply().contains("evicted")));
    assert_eq!(client.run("SET another value"), "+OK");
}

/// Returns the bytes of a request.
fn request(args: &[&str]) -> Vec<u8> {
    let head = format!("*{}\r\n", args.len());
    let args = args.iter().map(|arg| format!("${}\r\n{arg}\r\n", arg.len()));
    [head].into_iter().chain(args).collect::<String>().into_bytes()
}

/// Many libraries send all requests before they read. The requests are larger than the buffers of
/// the system.
#[test]
fn a_client_may_send_all_requests_before_it_reads() {
    const REQUESTS: usize = 60_000;
    let server = TestServer::start(&[]);
    let mut client = server.client();
    client.stream.set_write_timeout(Some(Duration::from_secs(20))).expect("a timeout");
    let text = "x".repeat(1000);
    client.send_raw(&request(&["ECHO", &text]).repeat(REQUESTS));
    (0..REQUESTS).for_each(|_| assert_eq!(client.bulk().map(|b| b.len()), Some(text.len())));
}

/// A client that never reads is disconnected. So it gets an error and does not wait forever.
#[test]
fn clients_that_take_too_much_memory_are_closed() {
    let server = TestServer::start(&["--maxmemory-clients", "10mb"]);
    let (mut small, mut greedy) = (server.client(), server.client());
    let requests = request(&["ECHO", &"x".repeat(1000)]).repeat(1000);
    greedy.stream.set_write_timeout(Some(Duration::from_secs(20))).expect("a timeout");
    let error = loop {
        if let Err(e) = std::io::Write::write_all(&mut greedy.stream, &requests) {
            break e.kind();
        }
    };
    assert!(matches!(error, ErrorKind::ConnectionReset | ErrorKind::BrokenPipe), "{error}");
    assert_eq!(info(&mut small, "evicted_clients"), 1);
}

#[test]
fn the_requests_of_one_client_do_not_hold_up_others() {
    const REQUESTS: usize = 300;
    let server = TestServer::start(&["--enable-debug-command", "yes"]);
    let mut slow = server.client();
    assert_eq!(slow.run("PING"), "+PONG");
    // All requests are sent while the server stands still, so the pace of the test has no effect. The other
    // client is not accepted yet, and asks when one of the slow requests has run.
    let mut other = server.while_stopped(|| {
        let sleep = request(&["DEBUG", "SLEEP", "0.002"]);
        slow.send_raw(
            &[sleep.clone(), request(&["LPUSH", "begun", "1"]), sleep.repeat(REQUESTS - 1)].concat(),
        );
        let mut other = server.client();
        other.send_raw(b"BLPOP begun 0\r\nINFO commandstats\r\n");
        other
    });
    assert_eq!(other.reply(), r#"["begun", "1"]"#);
    let stats = other.reply();
    let calls = stats.split_once("cmdstat_debug:calls=").and_then(|(_, rest)| rest.split(',').next());
    let calls: usize = calls.and_then(|digits| digits.parse().ok()).expect("a number");
    assert!(calls < REQUESTS / 2, "{calls} requests ran before another client had its turn");
    (0..=REQUESTS).for_each(|n| assert_eq!(slow.reply(), if n == 1 { ":1" } else { "+OK" }));
}

#[test]
#[ignore = "slow"]
fn each_command_sees_the_time_at_which_it_starts() {
    let server = TestServer::start(&[]);
    let mut client = server.client();
    for i in 0..100_000 {
        client.send(&[b"SET", format!("key:{i}").as_bytes(), b"v"]);
    }
    (0..100_000).for_each(|_| assert_eq!(client.reply(), "+OK"));
    // KEYS takes some milliseconds.
    let slow = request(&["KEYS", "*none*"]);
    let set = request(&["SET", "lock", "v", "PX", "100"]);
    let times = [request(&["TIME"]), set.clone(), request(&["PEXPIRETIME", "lock"])].concat();
    client.send_raw(&[slow.repeat(3), times].concat());
    (0..3).for_each(|_| assert_eq!(client.reply(), "[]"));
    let now = client.reply();
    let digits: Vec<i64> = now.split('"').filter_map(|word| word.parse().ok()).collect();
    let now = digits[0] * 1000 + digits[1] / 1000;
    assert_eq!(client.reply(), "+OK");
    let until: i64 = client.reply()[1..].parse().expect("a time");
    assert!(until >= now + 100, "the lock is held for {} of 100 ms", until - now);

    // In a transaction the clock does not move, so a key that exists at its start exists to its
    // end.
    let short = request(&["SET", "lock", "v", "PX", "1"]);
    let (multi, exec) = (request(&["MULTI"]), request(&["EXEC"]));
    client.send_raw(&[multi, short, slow.repeat(3), request(&["GET", "lock"]), exec].concat());
    (0..6).for_each(|_| drop(client.reply()));
    assert_eq!(client.reply(), "[+OK, [], [], [], \"v\"]");
}
