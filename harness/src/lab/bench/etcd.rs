//! Three members of etcd, and a client for their puts and linearizable reads.
//!
//! The client speaks gRPC itself, one call at a time. The JSON gateway would cost etcd more processor time,
//! and a library for HTTP/2 would lengthen each build of the tool.

use std::io::{self, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::lab::cluster::{Process, processor_time, wait_for};
use crate::lab::ports::ReservedPort;
use crate::lab::tools;

const MEMBERS: usize = 3;
const PATIENCE: Duration = Duration::from_secs(30);
// The types and flags of frames, from RFC 9113.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const WINDOW_UPDATE: u8 = 8;
const END_OR_ACK: u8 = 1;
const END_HEADERS: u8 = 4;

/// The processes end when this is dropped.
pub(super) struct Etcd {
    members: Vec<Process>,
    /// The port at which the leader serves clients.
    pub(super) port: u16,
    _kept: (Vec<ReservedPort>, tempfile::TempDir),
}

impl Etcd {
    pub(super) fn start(program: &Path) -> io::Result<Self> {
        let ports = (0..2 * MEMBERS).map(|_| ReservedPort::any()).collect::<io::Result<Vec<_>>>()?;
        let (directory, url) =
            (tempfile::tempdir()?, |at: usize| format!("http://127.0.0.1:{}", ports[at].number));
        let all = Vec::from_iter((0..MEMBERS).map(|at| format!("m{at}={}", url(MEMBERS + at)))).join(",");
        let start = |at: usize| {
            let mut command = Command::new(program);
            command.current_dir(&directory).args(["--name", &format!("m{at}"), "--initial-cluster", &all]);
            command.args(["--listen-client-urls", &url(at), "--advertise-client-urls", &url(at)]);
            command.args([
                "--listen-peer-urls",
                &url(MEMBERS + at),
                "--initial-advertise-peer-urls",
                &url(MEMBERS + at),
            ]);
            command.stdout(Stdio::null()).stderr(Stdio::null());
            Process::spawn(command)
        };
        let (members, mut port) = ((0..MEMBERS).map(start).collect::<io::Result<_>>()?, None);
        wait_for("etcd has a leader", || {
            port = ports[..MEMBERS].iter().map(|it| it.number).find(|port| is_leader(*port).unwrap_or(false));
            Ok(port.is_some())
        })?;
        Ok(Self { members, port: port.unwrap_or_default(), _kept: (ports, directory) })
    }

    pub(super) fn version(program: &Path) -> io::Result<String> {
        let said = tools::run(&program.to_string_lossy(), &["--version"], "", PATIENCE)?.success()?.stdout;
        Ok(said.split_whitespace().nth(2).unwrap_or("unknown version").into())
    }

    pub(super) fn processor_time(&self) -> io::Result<Duration> {
        self.members.iter().map(|member| processor_time(&member.id().to_string())).sum()
    }
}

fn is_leader(port: u16) -> io::Result<bool> {
    let (mut stream, mut metrics) = (TcpStream::connect(("127.0.0.1", port))?, String::new());
    stream.set_read_timeout(Some(Duration::from_secs(1)))?;
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
    stream.read_to_string(&mut metrics)?;
    Ok(metrics.contains("\netcd_server_is_leader 1"))
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Returns a text of less than 127 bytes with its length, as HPACK and Protocol Buffers both write it.
fn short(text: &str) -> Vec<u8> {
    [&[text.len() as u8], text.as_bytes()].concat()
}

pub(super) struct Client {
    socket: BufReader<TcpStream>,
    stream: u32,
}

impl Client {
    pub(super) fn open(port: u16) -> io::Result<Self> {
        let mut socket = TcpStream::connect(("127.0.0.1", port))?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(PATIENCE))?;
        let window = frame(WINDOW_UPDATE, 0, 0, &(1_u32 << 30).to_be_bytes());
        socket.write_all(
            &[b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".into(), frame(SETTINGS, 0, 0, &[]), window].concat(),
        )?;
        Ok(Self { socket: BufReader::new(socket), stream: 1 })
    }

    /// Writes a key with itself as the value, or reads it.
    pub(super) fn call(&mut self, key: &str, is_write: bool) -> io::Result<()> {
        let path = if is_write { "/etcdserverpb.KV/Put" } else { "/etcdserverpb.KV/Range" };
        let fields = [(":method", "POST"), (":scheme", "http"), (":path", path), (":authority", "etcd")];
        let fields = fields.into_iter().chain([("content-type", "application/grpc"), ("te", "trailers")]);
        let headers =
            Vec::from_iter(fields.flat_map(|(name, value)| [vec![0], short(name), short(value)].concat()));
        let value = if is_write { [vec![0x12], short(key)].concat() } else { Vec::new() };
        let message = [vec![0x0a], short(key), value].concat();
        let body = [&[0], &(message.len() as u32).to_be_bytes()[..], &message].concat();
        let request =
            [frame(HEADERS, END_HEADERS, self.stream, &headers), frame(DATA, END_OR_ACK, self.stream, &body)];
        self.socket.get_mut().write_all(&request.concat())?;
        self.stream += 2;
        let answer = self.read_answer()?;
        let is_good = if is_write {
            !answer.is_empty()
        } else {
            memchr::memmem::find(&answer, key.as_bytes()).is_some()
        };
        is_good.then_some(()).ok_or_else(|| io::Error::other("etcd has refused a request"))
    }

    /// A call that fails has no message.
    fn read_answer(&mut self) -> io::Result<Vec<u8>> {
        let (mut answer, mut head) = (Vec::new(), [0; 9]);
        loop {
            self.socket.read_exact(&mut head)?;
            let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
            self.socket.read_exact(&mut payload)?;
            match (head[3], head[4] & END_OR_ACK != 0) {
                (DATA, _) => answer.extend(payload),
                (HEADERS, true) | (RESET, _) => return Ok(answer),
                (SETTINGS, false) => self.socket.get_mut().write_all(&frame(SETTINGS, END_OR_ACK, 0, &[]))?,
                (PING, false) => self.socket.get_mut().write_all(&frame(PING, END_OR_ACK, 0, &payload))?,
                _ => {}
            }
        }
    }
}
