//! Tests with masters and replicas that violate the protocol. The server must refuse or survive
//! each violation, log the reason, and lose no data.

mod confirmed;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};

use slotproof_node::rdb::crc64;

use crate::replication::{start, wait_until_linked};
use crate::support::{TestClient, TestServer, field, info, wait_for};

const ID: &str = "0123456789abcdef0123456789abcdef01234567";

/// A server that pretends to be a master.
struct FakeMaster {
    listener: TcpListener,
}

/// The connection of a replica to a [`FakeMaster`].
struct Connection {
    stream: TcpStream,
    reader: BufReader<TcpStream>,
}

impl FakeMaster {
    fn new() -> Self {
        Self { listener: TcpListener::bind("127.0.0.1:0").expect("a port") }
    }

    /// Tells a server to replicate this master.
    fn lead(&self, replica: &mut TestClient) {
        let port = self.listener.local_addr().expect("an address").port();
        assert_eq!(replica.run(&format!("REPLICAOF 127.0.0.1 {port}")), "+OK");
    }

    /// Answers the next handshake up to PSYNC, and returns the PSYNC request. If the replica gives
    /// up a connection before that, it opens another one.
    fn accept(&self) -> (Connection, Vec<String>) {
        loop {
            let (stream, _) = self.listener.accept().expect("a replica");
            let reader = BufReader::new(stream.try_clone().expect("a second handle"));
            let mut connection = Connection { stream, reader };
            while let Some(request) = connection.request() {
                match &request[0][..] {
                    "PSYNC" => return (connection, request),
                    "PING" => connection.send(b"+PONG\r\n"),
                    _ => connection.send(b"+OK\r\n"),
                }
            }
        }
    }
}

impl Connection {
    fn send(&mut self, bytes: &[u8]) {
        // The replica may have closed the connection already.
        let _ = self.stream.write_all(bytes);
    }

    /// Returns the next line, or `None` if the connection has ended.
    fn line(&mut self) -> Option<String> {
        let mut line = String::new();
        let read = self.reader.read_line(&mut line).ok()?;
        (read > 0).then(|| line.trim_end().to_owned())
    }

    /// Returns the next request, or `None` if the connection has ended.
    fn request(&mut self) -> Option<Vec<String>> {
        let head = loop {
            let line = self.line()?;
            if !line.is_empty() {
                break line;
            }
        };
        let count: usize = head[1..].parse().unwrap_or_else(|e| panic!("{head}: {e}"));
        (0..count).map(|_| self.line().and(self.line())).collect()
    }

    /// Waits until the replica closes the connection.
    fn wait_for_end(mut self) {
        let _ = self.reader.read_to_end(&mut Vec::new());
    }

    fn send_dump(&mut self, offset: u64, dump: &[u8]) {
        self.send(format!("+FULLRESYNC {ID} {offset}\r\n${}\r\n", dump.len()).as_bytes());
        self.send(dump);
    }
}

/// Returns an RDB file with these keys, whose values are `v`.
fn dump(keys: &[&str]) -> Vec<u8> {
    let mut file = b"REDIS0010\xfe\x00".to_vec();
    for key in keys {
        file.extend([0, key.len() as u8]);
        file.extend(key.bytes());
        file.extend([1, b'v']);
    }
    file.push(0xff);
    let sum = crc64(0, &file);
    file.extend(sum.to_le_bytes());
    file
}

#[test]
#[ignore = "slow"]
fn old_data_stays_until_the_new_is_known_to_be_good() {
    let good = dump(&["new"]);
    let mut damaged = good.clone();
    damaged[14] ^= 1;
    // The value is an array of Redis 8.8, which this server does not read.
    let unknown = b"REDIS0014\xfe\x00\x1c\x01k\x00\xff".to_vec();
    for way in ["disabled", "on-empty-db", "swapdb"] {
        let mut server = start(&["--repl-diskless-load", way]);
        let (mut replica, master) = (server.client(), FakeMaster::new());
        assert_eq!(replica.run("SET old data"), "+OK");
        master.lead(&mut replica);
        for (dump, why) in [(&damaged, "RDB CRC error"), (&unknown, "an array")] {
            let (mut connection, _) = master.accept();
            connection.send_dump(100, dump);
            let line = server.wait_for("Failed trying to load the MASTER synchronization DB");
            assert!(line.contains(why), "{way}: {line}");
            connection.wait_for_end();
            assert_eq!(replica.run("GET old"), "\"data\"", "{way}");
        }
        let (mut connection, _) = master.accept();
        connection.send(format!("+FULLRESYNC {ID} 100\r\n$EOF:{ID}\r\n").as_bytes());
        connection.send(&good[..good.len() / 2]);
        drop(connection);
        server.wait_for("connection lost");
        assert_eq!(replica.run("GET old"), "\"data\"", "{way}");

        let (mut connection, _) = master.accept();
        connection.send_dump(100, &good);
        wait_until_linked(&mut replica);
        assert_eq!((replica.run("GET old").as_str(), replica.run("GET new").as_str()), ("(nil)", "\"v\""));
    }
}

#[test]
fn a_replica_waits_longer_after_each_dump_that_it_cannot_load() {
    let mut server = start(&[]);
    let (mut replica, master) = (server.client(), FakeMaster::new());
    master.lead(&mut replica);
    let mut refuses = |seconds: u32| {
        master.accept().0.send_dump(100, b"REDIS0014\x1c\x01k\x01\xff");
        let line = server.wait_for("I can't load the dump of my master");
        assert!(line.contains(&format!("ask again in {seconds} s")), "{line}");
    };
    refuses(1);
    refuses(2);
    let (mut connection, _) = master.accept();
    connection.send_dump(100, &dump(&["k"]));
    wait_until_linked(&mut replica);
    drop(connection);
    refuses(1);
}

#[test]
fn a_stream_that_is_cut_goes_on_behind_the_last_whole_request() {
    let server = start(&[]);
    let (mut replica, master) = (server.client(), FakeMaster::new());
    master.lead(&mut replica);
    let (mut connection, _) = master.accept();
    connection.send_dump(100, &dump(&[]));
    let (whole, transaction) = (b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n", b"*1\r\n$5\r\nMULTI\r\n");
    connection.send(whole);
    connection.send(transaction);
    connection.send(whole);
    connection.send(&whole[..9]);
    wait_for("it is read", || info(&mut replica, "slave_read_repl_offset") == 100 + 2 * whole.len() + 15 + 9);
    assert_eq!(info(&mut replica, "slave_repl_offset"), 100 + whole.len());
    drop(connection);
    let (mut connection, request) = master.accept();
    assert_eq!(request[1..], [ID.to_owned(), (101 + whole.len()).to_string()]);
    connection.send(b"+CONTINUE\r\n*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n2\r\n");
    wait_for("it goes on", || replica.run("GET a") == "\"2\"");
    assert_eq!(info(&mut replica, "slave_repl_offset"), 100 + 2 * whole.len());
}

#[test]
fn a_master_that_is_silent_is_connected_again() {
    let mut server = start(&[]);
    let (mut replica, master) = (server.client(), FakeMaster::new());
    master.lead(&mut replica);
    let (mut connection, _) = master.accept();
    connection.send_dump(100, &dump(&["k"]));
    wait_until_linked(&mut replica);
    assert_eq!(replica.run("CONFIG SET repl-timeout 1"), "+OK");
    server.wait_for("MASTER timeout: no data nor PING received...");
    assert_eq!(replica.run("CONFIG SET repl-timeout 60"), "+OK");
    let (_, request) = master.accept();
    assert_eq!(request[1..], [ID, "101"]);
    assert_eq!(replica.run("GET k"), "\"v\"");
}

/// A paused replica reads only a part of the stream ahead. Then it can't hear its master, and must
/// not take that for silence.
#[test]
fn a_replica_that_has_read_far_ahead_keeps_its_connection() {
    // This takes time, which would count as silence once the link is up.
    let value = "x".repeat(65 << 20);
    let request = format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${}\r\n{value}\r\n", value.len());
    let server = start(&[]);
    let (mut replica, master) = (server.client(), FakeMaster::new());
    master.lead(&mut replica);
    let (mut connection, _) = master.accept();
    connection.send_dump(100, &dump(&[]));
    wait_until_linked(&mut replica);
    for line in ["CONFIG SET repl-timeout 1", "CLIENT PAUSE 2000 ALL"] {
        assert_eq!(replica.run(line), "+OK");
    }
    connection.send(request.as_bytes());
    // The first of these commands waits for the end of the pause. Nobody would accept another
    // connection of the replica.
    wait_for("the write is repeated", || replica.run("EXISTS k") == ":1");
}

#[test]
fn a_master_that_sends_garbage_is_asked_for_everything_again() {
    let mut server = start(&[]);
    let (mut replica, master) = (server.client(), FakeMaster::new());
    master.lead(&mut replica);
    let endless = vec![b'1'; 70_000];
    for (garbage, why) in [
        (&b"SET a 1\r\n"[..], "inline protocol"),
        (b"*1\r\n:5\r\n", "expected '$'"),
        (b"*99999999999\r\n", "invalid multibulk length"),
        (&[b"*", &endless[..]].concat(), "too big mbulk count string"),
    ] {
        let (mut connection, request) = master.accept();
        connection.send_dump(100, &dump(&["k"]));
        wait_until_linked(&mut replica);
        connection.send(garbage);
        let line = server.wait_for("Protocol error");
        assert!(line.contains(why), "{line}");
        connection.wait_for_end();
        assert_eq!(replica.run("GET k"), "\"v\"");
        drop(request);
    }
    let (mut connection, request) = master.accept();
    assert_eq!(request[1..], ["?", "-1"], "what it has may be wrong");
    // Lines before the replication stream have a limit too.
    connection.send(&endless);
    server.wait_for("a line of more than 1024 bytes");
    assert_eq!(replica.run("GET k"), "\"v\"");
}

#[test]
fn a_master_can_not_give_its_replicas_other_orders() {
    let mut server = start(&[]);
    let (mut replica, master) = (server.client(), FakeMaster::new());
    master.lead(&mut replica);
    let (mut connection, _) = master.accept();
    connection.send_dump(0, &dump(&[]));
    for request in [
        "*1\r\n$8\r\nSHUTDOWN\r\n",
        "*3\r\n$9\r\nREPLICAOF\r\n$2\r\nNO\r\n$3\r\nONE\r\n",
        "*1\r\n$4\r\nSYNC\r\n",
    ] {
        connection.send(request.as_bytes());
    }
    connection
        .send(b"*3\r\n$5\r\nBLPOP\r\n$4\r\nnone\r\n$1\r\n0\r\n*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n");
    for command in ["shutdown", "replicaof", "sync"] {
        let line = server.wait_for("== CRITICAL == This replica is sending an error to its master");
        assert!(line.contains(&format!("after processing the command '{command}'")), "{line}");
    }
    wait_for("the write behind them is repeated", || replica.run("GET a") == "\"1\"");
    assert_eq!(info(&mut replica, "unexpected_error_replies"), 3);
}

#[test]
fn replicas_that_ask_for_what_there_is_not_get_everything() {
    let mut master = start(&[]);
    let mut ours = master.client();
    let take = |id: &str, offset: &str| {
        let mut replica = master.client();
        assert_eq!(replica.run("REPLCONF capa eof capa psync2"), "+OK");
        replica.run(&format!("PSYNC {id} {offset}"))
    };
    assert!(take("?", "-1").starts_with("+FULLRESYNC "));
    let id = field(&mut ours, "INFO replication", "master_replid");
    assert_eq!(take(&id, "1"), format!("+CONTINUE {id}"));
    for (id, offset) in [
        (&id[..], "1000000"),
        (&id, "9223372036854775807"),
        (&id, "-9223372036854775808"),
        (&id, "0"),
        (ID, "1"),
        ("", "1"),
    ] {
        assert!(take(id, offset).starts_with("+FULLRESYNC "), "{id} {offset}");
    }
    assert_eq!(take(&id, "x"), "-ERR value is not an integer or out of range");
    master.wait_for("tried to PSYNC with an offset that is greater than the master replication offset");
    master.wait_for("asks for synchronization but with a wrong offset");

    // A replica connection gets no replies, and cannot write keys.
    for (line, command) in [("PING", "ping"), ("SET k v", "set")] {
        let mut replica = master.client();
        assert!(replica.run("PSYNC ? -1").starts_with("+FULLRESYNC "));
        replica.send_raw(format!("{line}\r\n").as_bytes());
        master.wait_for(&format!("Replica generated a reply to command '{command}', disconnecting it: "));
    }
    assert_eq!((ours.run("EXISTS k").as_str(), info(&mut ours, "unexpected_error_replies")), (":0", 1));
}

#[test]
fn masters_that_follow_each_other_wait_for_a_decision() {
    let servers = [start(&[]), start(&[])];
    let mut clients = servers.each_ref().map(TestServer::client);
    for (i, client) in clients.iter_mut().enumerate() {
        assert_eq!(client.run(&format!("SET k {i}")), "+OK");
        // Nobody listens there. So no server finds a master before both have the final order.
        assert_eq!(client.run("REPLICAOF 127.0.0.1 1"), "+OK");
    }
    for (i, client) in clients.iter_mut().enumerate() {
        assert_eq!(client.run(&format!("REPLICAOF 127.0.0.1 {}", servers[1 - i].port)), "+OK");
    }
    let [mut first, mut second] = servers;
    for server in [&mut first, &mut second] {
        server.wait_for("Master is currently unable to PSYNC but should be in the future: -NOMASTERLINK");
    }
    let [one, other] = &mut clients;
    assert_eq!((one.run("GET k").as_str(), other.run("GET k").as_str()), ("\"0\"", "\"1\""));
    assert_eq!(one.run("REPLICAOF NO ONE"), "+OK");
    wait_until_linked(other);
    assert_eq!(other.run("GET k"), "\"0\"");
}
