//! Tests of clients that are ready at the same time, with io_uring and without it.

use std::net::Shutdown;

use crate::aof::Home;
use crate::aof_failures::assert_has_no_reply;
use crate::blocking;
use crate::support::{TestClient, TestServer, info, wait_for};

const BOTH_WAYS: [[&str; 4]; 2] =
    [["--io-threads", "1", "--io-uring", "yes"], ["--io-threads", "1", "--io-uring", "no"]];

/// Returns clients whose requests have arrived while the server was stopped.
fn send_together(
    server: &TestServer,
    count: usize,
    send: impl Fn(usize, &mut TestClient),
) -> Vec<TestClient> {
    let connect = |_| {
        let mut client = server.client();
        assert_eq!(client.run("PING"), "+PONG");
        client
    };
    let mut clients: Vec<_> = (0..count).map(connect).collect();
    server.while_stopped(|| clients.iter_mut().enumerate().for_each(|(i, client)| send(i, client)));
    clients
}

/// Serves more clients than one round has. Most of them do something that a round leaves to their tasks.
fn serves_all_kinds_of_clients(server: &TestServer) {
    let long = vec![b'x'; 9_000_000];
    assert_eq!(server.client().run_args(&[b"HSET", b"h", b"f", &long]), ":1");
    let count = |i: usize| [1, 20, 2000][i % 3];
    let clients = send_together(server, 100, |i, client| {
        let last = ["", "", "QUIT\r\n", "PI", "BLPOP list 0\r\n", "*x\r\n", ""][i % 7];
        let first = if i == 6 { "HGET h f\r\n" } else { "" };
        client.send_raw([first, &format!("INCR {i}\r\n").repeat(count(i)), last].concat().as_bytes());
        if i % 7 == 1 {
            client.stream.shutdown(Shutdown::Write).expect("half of the connection ends");
        }
    });
    let mut other = server.client();
    wait_for("clients wait for the list", || info(&mut other, "blocked_clients") == 14);
    assert_eq!(other.run(&format!("RPUSH list{}", " e".repeat(14))), ":14");
    for (i, mut client) in clients.into_iter().enumerate() {
        assert!(i != 6 || client.bulk().as_ref() == Some(&long));
        (1..=count(i)).for_each(|n| assert_eq!(client.reply(), format!(":{n}")));
        match i % 7 {
            2 => assert_eq!(client.reply(), "+OK"),
            3 => {
                client.send_raw(b"NG\r\n");
                assert_eq!(client.reply(), "+PONG");
            }
            4 => assert_eq!(client.reply(), r#"["list", "e"]"#),
            5 => assert!(client.reply().starts_with("-ERR Protocol error")),
            _ => {}
        }
        match i % 7 {
            1 | 2 | 5 => assert!(client.is_closed()),
            _ => assert_eq!(client.run("PING"), "+PONG"),
        }
    }
    wait_for("the clients are gone", || info(&mut other, "connected_clients") == 1);
}

#[test]
fn each_client_gets_its_own_replies() {
    for (options, is_active) in BOTH_WAYS.iter().zip([system::has_ring(), false]) {
        let server = TestServer::start(options);
        serves_all_kinds_of_clients(&server);
        assert_eq!(info(&mut server.client(), "io_uring_active"), usize::from(is_active));
        assert!(server.client().run("CONFIG GET io-uring").contains(options[3]));
        assert_eq!(server.client().run("CONFIG GET io-u*"), "[]", "tools for Redis set all that they find");
    }
}

#[test]
fn waiting_clients_are_served_without_io_uring() {
    blocking::play(&TestServer::start(&BOTH_WAYS[1]));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn no_reply_leaves_before_its_write_is_safe() {
    for options in BOTH_WAYS {
        let home = Home::new(&options);
        let server = home.start();
        server.limit_files(Some(1));
        // The last client proves that replies were sent.
        let mut clients = send_together(&server, 10, |i, client| {
            client.send(&[if i < 9 { b"INCR" } else { b"ECHO" }, &[i as u8]])
        });
        assert_eq!(clients[9].bulk(), Some(vec![9]));
        let mut observer = server.client();
        wait_for("writes are refused", || observer.run("DEL none").starts_with("-MISCONF"));
        // A write that ran after the failure was refused.
        let mut keys = 0..;
        clients.retain(|_| observer.run_args(&[b"EXISTS", keys.next().as_slice()]) == ":1");
        assert!(!clients.is_empty());
        clients.iter().for_each(assert_has_no_reply);
        server.limit_files(None);
        clients.iter_mut().for_each(|client| assert_eq!(client.reply(), ":1"));
    }
}

#[test]
fn a_long_script_does_not_hide_the_other_requests_of_its_round() {
    for options in BOTH_WAYS {
        let server = TestServer::start(&[&options[..], &["--busy-reply-threshold", "1"]].concat());
        let mut clients = send_together(&server, 9, |i, client| match i {
            4 => client.send(&[b"EVAL", b"while true do end", b"0"]),
            _ => client.send(&[b"PING"]),
        });
        let mut script = clients.remove(4);
        for client in &mut clients {
            let reply = client.reply();
            assert!(reply == "+PONG" || reply.starts_with("-BUSY"), "{reply}");
        }
        wait_for("the script is killed", || clients[7].run("SCRIPT KILL") == "+OK");
        assert!(script.reply().contains("killed"));
        clients.iter_mut().for_each(|client| assert_eq!(client.run("PING"), "+PONG"));
    }
}

#[test]
#[ignore = "slow"]
fn clients_are_served_if_the_system_refuses_io_uring() {
    for server in system::servers_with_refused_rings() {
        serves_all_kinds_of_clients(&server);
        assert_eq!(info(&mut server.client(), "io_uring_active"), 0);
    }
}

#[cfg(target_os = "linux")]
mod system {
    use std::io;
    use std::os::unix::process::CommandExt;

    use crate::support::{TestServer, free_port, slotproof};

    pub(super) fn has_ring() -> bool {
        let ring: io::Result<io_uring::IoUring> =
            io_uring::IoUring::builder().setup_single_issuer().setup_defer_taskrun().build(1);
        ring.is_ok()
    }

    pub(super) fn servers_with_refused_rings() -> [TestServer; 3] {
        // With the last filter the server starts with a ring, which fails in its first round.
        [(libc::SYS_io_uring_setup, 0), (libc::SYS_io_uring_enter, 0), (libc::SYS_io_uring_enter, 1)]
            .map(|(call, least)| start_without(call, least))
    }

    /// Starts a server for which a system call fails if its second argument is at least `least`, as in a
    /// container.
    fn start_without(call: libc::c_long, least: u32) -> TestServer {
        use libc::{BPF_ABS, BPF_JEQ, BPF_JGE, BPF_JMP, BPF_LD, BPF_RET};
        let step = |code: u32, k: u32, jf: u8| libc::sock_filter { code: code as u16, jt: 0, jf, k };
        let second_argument = if cfg!(target_endian = "little") { 24 } else { 28 };
        let mut filter = [
            step(BPF_LD | BPF_ABS, 0, 0),
            step(BPF_JMP | BPF_JEQ, call as u32, 3),
            step(BPF_LD | BPF_ABS, second_argument, 0),
            step(BPF_JMP | BPF_JGE, least, 1),
            step(BPF_RET, libc::SECCOMP_RET_ERRNO | libc::EPERM as u32, 0),
            step(BPF_RET, libc::SECCOMP_RET_ALLOW, 0),
        ];
        let (mut command, port) = (slotproof(), free_port());
        command.args(["--port", &port.to_string(), "--bind", "127.0.0.1"]);
        // SAFETY: the child only makes two system calls, with a pointer to data that outlives them.
        unsafe {
            command.pre_exec(move || {
                let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
                let is_set = libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1usize, 0usize, 0usize, 0usize) == 0
                    && libc::prctl(
                        libc::PR_SET_SECCOMP,
                        libc::SECCOMP_MODE_FILTER as usize,
                        &raw const program,
                    ) == 0;
                if is_set { Ok(()) } else { Err(io::Error::last_os_error()) }
            });
        }
        TestServer::spawn(command, port)
    }
}

/// Other systems have no io_uring, so they refuse it to each server.
#[cfg(not(target_os = "linux"))]
mod system {
    use crate::support::TestServer;

    pub(super) fn has_ring() -> bool {
        false
    }

    pub(super) fn servers_with_refused_rings() -> [TestServer; 1] {
        [TestServer::start(&super::BOTH_WAYS[0])]
    }
}
