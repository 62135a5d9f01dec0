//! Tests of how a node shares its host: its log, its files, its memory and its terminal.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, WaitOptions, getsid, kill_process, waitpid};
use socket2::{Domain, Socket, Type};

use crate::support::folder::Folder;
use crate::support::{TestClient, TestServer, files_in, info, play, slotproof, supervisor, wait_for};

fn text(folder: &Folder, name: &str) -> String {
    std::fs::read_to_string(folder.path(name)).unwrap_or_default()
}

/// Ends a server that is no [`TestServer`], also if the test fails.
struct Running(u16);

impl Drop for Running {
    fn drop(&mut self) {
        if let Ok(mut stream) = TcpStream::connect(("127.0.0.1", self.0)) {
            let _ = stream.write_all(b"SHUTDOWN NOSAVE\r\n").and_then(|()| stream.read(&mut [0]));
        }
    }
}

/// Returns the command for `daemonize yes`, with the files `log` and `pid` in a folder.
fn daemon(folder: &Folder) -> (Command, Running) {
    let (mut command, port) = folder.command(slotproof());
    command.args(["--daemonize", "yes", "--logfile", "log", "--pidfile", "pid"]).stdin(Stdio::null());
    command.args(["--enable-protected-configs", "yes"]).env_remove("NOTIFY_SOCKET").env_remove("UPSTART_JOB");
    (command, Running(port))
}

/// Starts a daemon, and waits until it serves clients.
fn start_daemon(folder: &Folder, options: &[&str]) -> (TestClient, Running) {
    let (mut command, running) = daemon(folder);
    assert!(command.args(options).status().expect("the parent ends").success());
    wait_for("the daemon is ready", || text(folder, "log").contains("Ready to accept"));
    (TestClient::connect(running.0), running)
}

#[test]
fn a_daemon_has_a_session_of_its_own() {
    let folder = Folder::empty();
    let _running = start_daemon(&folder, &["--supervised", "auto"]);
    let pid = text(&folder, "pid").trim().parse().ok().and_then(Pid::from_raw).expect("a pid");
    assert_eq!(getsid(Some(pid)), Ok(pid));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_supervised_server_stays_in_the_foreground() {
    let folder = Folder::empty();
    let socket = supervisor(&folder.path("notify"));
    for (variable, mode) in
        [("NOTIFY_SOCKET", "systemd"), ("NOTIFY_SOCKET", "auto"), ("UPSTART_JOB", "upstart")]
    {
        let (mut command, running) = daemon(&folder);
        command.args(["--supervised", mode]).env(variable, folder.path("notify"));
        let mut child = command.spawn().expect("it starts");
        if mode == "upstart" {
            let pid = Pid::from_child(&child);
            let status = waitpid(Some(pid), WaitOptions::UNTRACED).expect("a status");
            assert!(status.is_some_and(|(_, status)| status.stopped()));
            kill_process(pid, Signal::CONT).expect("it continues");
        } else {
            socket.recv(&mut [0; 256]).expect("it is ready");
        }
        assert_eq!(text(&folder, "pid").trim(), child.id().to_string(), "{mode}");
        drop(running);
        assert!(child.wait().expect("it ends").success());
    }
}

#[test]
fn the_log_follows_its_name_whatever_dir_becomes() {
    let folder = Folder::empty();
    folder.write("other/file", "");
    let (mut client, running) = start_daemon(&folder, &[]);
    assert_eq!(client.run("CONFIG SET dir other"), "+OK");
    for (old, creates) in [("log.1", false), ("log.2", true)] {
        std::fs::rename(folder.path("log"), folder.path(old)).expect("renamed");
        let before = text(&folder, old);
        if creates {
            folder.write("log", "");
        }
        assert_eq!(client.run("SAVE"), "+OK");
        assert!(text(&folder, "log").contains("DB saved on disk"));
        assert_eq!(text(&folder, old), before);
    }
    let before = text(&folder, "log");
    assert_eq!(client.run("CONFIG SET loglevel nothing"), "+OK");
    drop(running);
    assert_eq!(text(&folder, "log"), before);
    assert!(!folder.path("pid").exists());
}

#[test]
fn dir_is_absolute() {
    let server = TestServer::start(&["--dir", "./", "--enable-protected-configs", "yes"]);
    let dir = server.dir.path().canonicalize().expect("a path");
    std::fs::create_dir(dir.join("sub")).expect("created");
    let (first, second) = (dir.display(), dir.join("sub"));
    play(&server, &format!("CONFIG GET dir -> [\"dir\", \"{first}\"]\nCONFIG SET dir sub -> +OK"));
    play(&server, &format!("CONFIG GET dir -> [\"dir\", \"{}\"]", second.display()));
}

#[test]
fn only_the_temporary_files_of_ended_processes_are_removed() {
    let folder = Folder::empty();
    let neighbour = folder.start("");
    // No system has process ids as large as this one.
    let (alive, dead) = (neighbour.child.id(), i32::MAX);
    let names = |pid: &dyn std::fmt::Display| {
        let kinds = "temp-#.rdb temp-17.#.rdb temp-17.#.part temp-sync-#.rdb temp-sync-#.part \
                     temp-rewriteaof-bg-#.aof nodes.conf.tmp-#";
        kinds.split(' ').map(|kind| kind.replace('#', &pid.to_string())).collect::<Vec<_>>()
    };
    let mut kept = names(&alive);
    kept.extend(["temp-mine.rdb".into(), format!("temp-{dead}.txt"), format!("temp-x.{dead}.rdb")]);
    kept.sort();
    kept.iter().chain(&names(&dead)).for_each(|name| folder.write(name, "data"));
    let _server = folder.start("");
    assert_eq!(files_in(&folder.path("")), kept);
}

#[test]
fn a_snapshot_stays_even_if_it_is_named_like_a_temporary_file() {
    let (folder, options) = (Folder::empty(), format!("--dbfilename temp-{}.rdb", i32::MAX));
    play(&folder.start(&options), "SET k v -> +OK\nSAVE -> +OK");
    play(&folder.start(&options), "GET k -> \"v\"");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn protected_mode_accepts_only_127_0_0_1() {
    let server = TestServer::start(&[]);
    let first_byte = |last: u8| {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
        socket.bind(&SocketAddr::from(([127, 0, 0, last], 0)).into()).expect("an address");
        socket.connect(&SocketAddr::from(([127, 0, 0, 1], server.port)).into()).expect("a connection");
        let (mut stream, mut reply) = (TcpStream::from(socket), [0; 5]);
        stream.write_all(b"PING\r\n").and_then(|()| stream.read_exact(&mut reply)).expect("a reply");
        reply
    };
    assert_eq!((&first_byte(1), &first_byte(6)), (b"+PONG", b"-DENI"));
    assert_eq!(server.client().run("CONFIG SET protected-mode no"), "+OK");
    assert_eq!(&first_byte(6), b"+PONG");
}

#[test]
fn an_unfinished_request_takes_its_own_size_until_its_client_leaves() {
    const CLIENTS: usize = 200;
    const SENT: usize = 20_000;
    let server = TestServer::start(&[]);
    let mut observer = server.client();
    let (used, resident) = (info(&mut observer, "used_memory"), info(&mut observer, "used_memory_rss"));
    let start = [&b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$100000\r\n"[..], &[b'x'; SENT]].concat();
    let mut clients: Vec<TestClient> = (0..CLIENTS).map(|_| server.client()).collect();
    clients.iter_mut().for_each(|client| client.send_raw(&start));
    let arrived = format!(" qbuf={} ", start.len());
    wait_for("all bytes are read", || observer.run("CLIENT LIST").matches(&arrived).count() == CLIENTS);
    let each = (info(&mut observer, "used_memory") - used) / CLIENTS;
    assert!(each < SENT + 6000, "{each} bytes for each client");
    if cfg!(all(target_os = "linux", target_env = "gnu")) {
        // This value lies above the requests in the heap, so the heap cannot simply shrink.
        assert_eq!(observer.run_args(&[b"SET", b"k", &[b'y'; 100_000]]), "+OK");
        let most = info(&mut observer, "used_memory_rss");
        assert!(most > resident + CLIENTS * SENT / 2);
        drop(clients);
        wait_for("the system has the memory", || {
            info(&mut observer, "used_memory_rss") < most - CLIENTS * SENT / 2
        });
    }
}

#[test]
fn a_write_leaves_for_the_replica_before_its_reply() {
    let server = TestServer::start(&["--io-threads", "1", "--repl-diskless-sync-delay", "0"]);
    let (mut replica, mut client) = (server.played_replica(), server.client());
    replica.stream.set_nonblocking(true).expect("a socket");
    for n in 0..300 {
        assert_eq!(client.run(&format!("SET k value-{n}")), "+OK");
        let mut arrived = Vec::new();
        replica.stream.read_to_end(&mut arrived).expect_err("the stream goes on");
        assert!(String::from_utf8_lossy(&arrived).contains(&format!("value-{n}\r\n")), "write {n}");
    }
}
