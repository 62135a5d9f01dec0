//! Tests of long values, which pass between the socket and the keyspace without a copy.

use std::io::Write;

use crate::aof::Home;
use crate::support::{TestServer, info, wait_for};

fn value(len: usize) -> Vec<u8> {
    (len..2 * len).map(|i| (i % 251) as u8).collect()
}

#[test]
#[ignore = "slow"]
fn long_values_come_back_as_they_were_sent() {
    for options in [["--io-threads", "1"], ["--io-threads", "2"], ["--io-uring", "no"]] {
        let server = TestServer::start(&options);
        let mut client = server.client();
        assert_eq!(client.run("SELECT 3"), "+OK");
        // No socket takes the last one at once.
        for value in [49_151, 49_152, 65_536, 131_071, 131_072, 1_000_000, 9_000_000].map(value) {
            client.send(&[b"SET", b"a", &value, b"EX", b"1000"]);
            client.send(&[b"SET", b"a", &value[1..], b"NX"]);
            client.send(&[b"SETEX", b"b", b"1000", &value]);
            client.send(&[b"HMSET", b"h", b"f", &value]);
            assert_eq!((client.reply(), client.bulk()), ("+OK".into(), None));
            assert_eq!([client.reply(), client.reply()], ["+OK"; 2]);
            client.send_raw(b"GET a\r\nGET b\r\nHGET h f\r\nPERSIST a\r\nGET a\r\n");
            (0..3).for_each(|_| assert!(client.bulk().as_ref() == Some(&value)));
            assert_eq!(client.reply(), ":1");
            assert!(client.bulk() == Some(value));
        }
    }
}

#[test]
fn transactions_scripts_and_the_file_see_a_long_value() {
    let (home, value) = (Home::new(&[]), value(300_000));
    let server = home.start();
    let mut client = server.client();
    assert_eq!(client.run_args(&[b"SET", b"a", &value]), "+OK");
    assert_eq!(client.run("MULTI"), "+OK");
    assert_eq!(client.run_args(&[b"SET", b"b", &value]), "+QUEUED");
    assert_eq!(client.run("STRLEN b"), "+QUEUED");
    assert_eq!(client.run("EXEC"), "[+OK, :300000]");
    let script = b"redis.call('SET', 'c', ARGV[1]) return #redis.call('GET', 'c')";
    assert_eq!(client.run_args(&[b"EVAL", script, b"0", &value]), ":300000");
    assert_eq!(client.run_args(&[b"EVAL", b"return #redis.call('GET', 'a')", b"0"]), ":300000");
    client.send_raw(b"CLIENT REPLY SKIP\r\nGET a\r\n");
    assert_eq!(client.run("PING"), "+PONG");
    drop(server);
    let server = home.start();
    let mut client = server.client();
    client.send_raw(b"GET a\r\nGET b\r\nGET c\r\n");
    (0..3).for_each(|_| assert!(client.bulk().as_ref() == Some(&value)));
}

#[test]
fn a_long_value_waits_for_the_end_of_a_pause() {
    let (server, value) = (TestServer::start(&[]), value(300_000));
    let (mut client, mut other) = (server.client(), server.client());
    assert_eq!(other.run("CLIENT PAUSE 1000000 WRITE"), "+OK");
    client.send(&[b"SET", b"k", &value]);
    wait_for("the request waits", || other.run("CLIENT LIST").contains("cmd=set"));
    assert_eq!(other.run("EXISTS k"), ":0");
    assert_eq!(other.run("CLIENT UNPAUSE"), "+OK");
    assert_eq!(client.reply(), "+OK");
    other.send_raw(b"GET k\r\n");
    assert!(other.bulk() == Some(value));
}

#[test]
fn the_limits_of_buffers_hold_for_long_values() {
    let server = TestServer::start(&["--client-query-buffer-limit", "1mb"]);
    let (mut writer, mut reader, mut observer) = (server.client(), server.client(), server.client());
    writer.send_raw(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2000000\r\n");
    // The server may close the connection before all is written.
    let _ = writer.stream.write_all(&value(1_500_000));
    wait_for("the writer is closed", || info(&mut observer, "connected_clients") == 2);
    assert_eq!(reader.run_args(&[b"SET", b"k", &value(200_000)]), "+OK");
    assert_eq!(
        reader.run_args(&[b"CONFIG", b"SET", b"client-output-buffer-limit", b"normal 200000 0 0"]),
        "+OK"
    );
    reader.send_raw(b"GET k\r\n");
    assert!(reader.is_closed());
}

#[test]
fn long_and_short_writes_pass_through_a_chain_of_replicas() {
    let servers = [(); 3].map(|()| TestServer::start(&["--repl-diskless-sync-delay", "0"]));
    let mut clients = servers.each_ref().map(TestServer::client);
    for (replica, master) in clients[1..].iter_mut().zip(&servers) {
        assert_eq!(replica.run(&format!("REPLICAOF 127.0.0.1 {}", master.port)), "+OK");
        wait_for("the link is up", || replica.run("INFO replication").contains("master_link_status:up"));
    }
    let [master, _, last] = &mut clients;
    let values = [10, 32_767, 32_768, 70_000, 3, 16_000, 300_000, 50_000].map(value);
    for (n, value) in (0..).zip(&values) {
        master.send(&[b"SET", &[0, n], value]);
        master.send(&[b"SET", &[1, n], value, b"EX", b"9999"]);
        master.send(&[b"MSET", &[2, n], value, &[3, n], value]);
    }
    wait_for("all keys have arrived", || last.run("DBSIZE") == ":32");
    for (n, value) in (0..).zip(&values) {
        for way in 0..4 {
            last.send(&[b"GET", &[way, n]]);
            assert!(last.bulk().as_ref() == Some(value));
        }
    }
    assert_eq!(servers.each_ref().map(|server| info(&mut server.client(), "sync_full")), [1, 1, 0]);
}
