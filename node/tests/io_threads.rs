//! Tests of servers with several threads for clients (`io-threads`). All other tests can run in
//! this way too, see `support::options_for_all`.

use std::io::{Read, Write};
use std::net::Shutdown;

use crate::blocking;
use crate::support::{Dice, TestServer, info, wait_for};

#[test]
fn replies_keep_their_order_for_many_clients() {
    let server = TestServer::start(&["--io-threads", "3"]);
    std::thread::scope(|scope| {
        for number in 0..6 {
            let mut client = server.client();
            let mut sender = client.stream.try_clone().expect("a second handle");
            let sizes = |number| {
                let mut dice = Dice(number);
                (0..400).map(move |_| dice.of(&[0, 1, 100, 100, 5000, 16 * 1024, 70_000]))
            };
            scope.spawn(move || {
                for (i, size) in sizes(number).enumerate() {
                    let value = format!("{i}:{}", "x".repeat(size));
                    let key = format!("key-{number}");
                    let (key_len, len) = (key.len(), value.len());
                    let set = format!("*3\r\n$3\r\nSET\r\n${key_len}\r\n{key}\r\n${len}\r\n{value}\r\n");
                    let get = format!("*2\r\n$3\r\nGET\r\n${key_len}\r\n{key}\r\n");
                    sender.write_all((set + &get).as_bytes()).expect("sent");
                }
            });
            scope.spawn(move || {
                for (i, size) in sizes(number).enumerate() {
                    assert_eq!(client.reply(), "+OK");
                    let value = client.bulk().expect("a value");
                    assert!(value.starts_with(format!("{i}:").as_bytes()), "reply {i} of client {number}");
                    assert_eq!(value.len(), format!("{i}:").len() + size);
                }
            });
        }
    });
    assert_eq!(info(&mut server.client(), "io_threads_active"), 1);
}

#[test]
fn requests_mean_the_same_whichever_thread_parses_them() {
    let request = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        let args = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len()));
        format!("*{}\r\n{}", words.len(), args.collect::<String>())
    };
    let sent = [
        request("GET k"),
        request("AUTH p"),
        request("MSET k v a 1 b 2 c 3 d 4 e 5"),
        "get 'k'\r\n".to_owned(),
        request(&format!("SET large {}", "x".repeat(40_000))),
        request("STRLEN large"),
        request("MGET k e"),
        "*a\r\n".to_owned(),
    ];
    let expected = "-NOAUTH Authentication required.\r\n+OK\r\n+OK\r\n$1\r\nv\r\n+OK\r\n:40000\r\n\
                    *2\r\n$1\r\nv\r\n$1\r\n5\r\n-ERR Protocol error: invalid multibulk length\r\n";
    for threads in ["1", "2"] {
        let server = TestServer::start(&["--io-threads", threads, "--requirepass", "p"]);
        let mut client = server.client();
        client.send_raw(sent.concat().as_bytes());
        let mut replies = String::new();
        client.stream.read_to_string(&mut replies).expect("the replies and the end");
        assert_eq!(replies, expected, "io-threads {threads}");
    }
}

#[test]
fn waiting_clients_are_served_through_further_threads() {
    blocking::play(&TestServer::start(&["--io-threads", "4"]));
}

#[test]
fn a_client_that_has_sent_its_last_request_gets_its_replies() {
    for threads in ["1", "2"] {
        let server = TestServer::start(&["--io-threads", threads]);
        let mut client = server.client();
        let value = vec![b'x'; 100_000];
        assert_eq!(client.run_args(&[b"SET", b"k", &value]), "+OK");
        client.send_raw(b"GET k\r\n");
        client.stream.shutdown(Shutdown::Write).expect("half of the connection ends");
        assert_eq!(client.bulk(), Some(value), "io-threads {threads}");
        assert!(client.is_closed());
    }
}

#[test]
#[ignore = "slow"]
fn replies_that_wait_for_the_disk_outlast_the_end_of_the_requests() {
    for threads in ["1", "2"] {
        let server =
            TestServer::start(&["--io-threads", threads, "--appendonly", "yes", "--appendfsync", "always"]);
        for (requests, expected) in [
            ("INCR n\r\n", ":1\r\n"),
            ("SAVE\r\nINCR n\r\n", "+OK\r\n:2\r\n"),
            ("INCR n\r\nBLPOP list 0\r\nINCR n\r\n", ":3\r\n"),
            ("INCR n\r\nWAIT 1 0\r\n", ":4\r\n"),
            ("RPUSH list a\r\nLLEN list\r\nINCR", ":1\r\n:1\r\n"),
        ] {
            let (mut client, mut replies) = (server.client(), String::new());
            server.while_stopped(|| {
                client.send_raw(requests.as_bytes());
                client.stream.shutdown(Shutdown::Write).expect("half of the connection ends");
            });
            client.stream.read_to_string(&mut replies).expect("the replies and the end");
            assert_eq!(replies, expected, "io-threads {threads}");
        }
    }
}

#[test]
fn replies_are_sent_before_the_server_ends() {
    let server = TestServer::start(&["--io-threads", "2"]);
    let mut client = server.client();
    let mut other = server.client();
    assert_eq!(other.run("SET k v"), "+OK");
    client.send_raw(b"GET k\r\n");
    wait_for("the request has run", || info(&mut other, "keyspace_hits") == 1);
    other.send_raw(b"SHUTDOWN NOSAVE\r\n");
    let mut reply = String::new();
    client.stream.read_to_string(&mut reply).expect("the reply and the end");
    assert_eq!(reply, "$1\r\nv\r\n");
}

#[test]
fn killed_clients_leave_neither_connections_nor_memory() {
    let server = TestServer::start(&["--io-threads", "4"]);
    let mut client = server.client();
    assert_eq!(client.run_args(&[b"SET", b"k", &[b'x'; 10_000]]), "+OK");
    let before = info(&mut client, "used_memory");
    let mut clients: Vec<_> = (0..50).map(|_| server.client()).collect();
    for other in &mut clients {
        // The client does not read the replies.
        other.send_raw(&b"GET k\r\n".repeat(100));
    }
    wait_for("all requests have run", || info(&mut client, "keyspace_hits") == 50 * 100);
    assert_eq!(client.run("CLIENT KILL TYPE normal SKIPME yes"), ":50");
    wait_for("the clients are gone", || info(&mut client, "connected_clients") == 1);
    wait_for("their memory is free", || info(&mut client, "used_memory") < before + 1_000_000);
    for other in &mut clients {
        std::io::copy(&mut other.stream, &mut std::io::sink()).map_or_else(
            |e| assert_eq!(e.kind(), std::io::ErrorKind::ConnectionReset),
            |received| assert!(received <= 100 * 10_010),
        );
    }
}
