//! Connects the processes of a search with each other. Each one dials those with smaller numbers.
//!
//! `timely` can do this too, but it waits without end, and takes any program for a peer. Here both
//! ends first say which build they are, and which process of how many.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream, ToSocketAddrs};
use std::thread::sleep;
use std::time::{Duration, Instant};

use socket2::{SockRef, TcpKeepalive};

/// The greatest number of processes.
pub(super) const MAX_PROCESSES: usize = 256;
/// The time within which all processes must have been started.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// The time for one attempt to connect, and for the greeting of a process that has connected.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause between two attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// A host counts as lost if it has not answered for this time.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);
/// The first word of a greeting.
const MAGIC: u64 = u64::from_le_bytes(*b"slotmesh");

/// The addresses of all processes, and the place of this one among them.
pub(super) struct Hosts {
    pub(super) addresses: Vec<String>,
    pub(super) process: usize,
}

/// Returns an error if the wait for other processes is to end.
pub(super) type GiveUp<'a> = &'a mut dyn FnMut() -> io::Result<()>;

/// What each end of a connection sends first.
#[derive(Clone, Copy)]
struct Greeting {
    build: u64,
    processes: u64,
    process: u64,
}

impl Hosts {
    /// Reads a file with one `host:port` on each line. Empty lines and comments (`#`) do not count.
    pub(super) fn parse(text: &str, process: usize) -> Result<Self, String> {
        let mut addresses: Vec<String> = Vec::new();
        for (number, line) in (1..).zip(text.lines()) {
            let address = line.split('#').next().unwrap_or_default().trim();
            if address.is_empty() {
                continue;
            }
            let is_port = |port: &str| port.parse::<u16>().is_ok_and(|port| port > 0);
            if !address.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && is_port(port)) {
                return Err(format!("line {number}: {address:?} is not an address: use host:port"));
            }
            if addresses.iter().any(|other| other == address) {
                return Err(format!("line {number}: {address} is listed twice"));
            }
            addresses.push(address.into());
        }
        match addresses.len() {
            0 => Err("it lists no address".into()),
            n if n > MAX_PROCESSES => Err(format!("it lists {n} addresses, and {MAX_PROCESSES} are allowed")),
            n if process >= n => Err(format!("it lists {n} addresses, so --process is at most {}", n - 1)),
            _ => Ok(Self { addresses, process }),
        }
    }

    /// Returns what a process is called in errors.
    pub(super) fn name(&self, process: usize) -> String {
        format!("process {process} ({})", self.addresses[process])
    }

    /// Listens at the address of this process, and at no other.
    pub(super) fn listen(&self) -> io::Result<TcpListener> {
        let own = &self.addresses[self.process];
        TcpListener::bind(own).map_err(|e| io::Error::other(format!("can't listen at {own}: {e}")))
    }

    /// Returns a connection to each other process, and `None` in the place of this one.
    pub(super) fn connect(
        &self,
        listener: &TcpListener,
        build: u64,
        give_up: GiveUp<'_>,
    ) -> io::Result<Vec<Option<TcpStream>>> {
        let own = Greeting { build, processes: self.addresses.len() as u64, process: self.process as u64 };
        let deadline = Instant::now() + START_TIMEOUT;
        let mut wait = |peer: usize, why: &io::Error| {
            if Instant::now() >= deadline {
                let (name, seconds) = (self.name(peer), START_TIMEOUT.as_secs());
                return Err(io::Error::other(format!("{name} was not reached within {seconds} s: {why}")));
            }
            sleep(RETRY_PAUSE);
            give_up()
        };
        let mut sockets: Vec<Option<TcpStream>> = self.addresses.iter().map(|_| None).collect();
        for (peer, place) in sockets.iter_mut().enumerate().take(self.process) {
            let socket = loop {
                match dial(&self.addresses[peer]) {
                    Ok(socket) => break socket,
                    Err(why) => wait(peer, &why)?,
                }
            };
            // The peer answers when it has reached the processes before it.
            let other = own.exchange(&socket, START_TIMEOUT);
            let other = other.map_err(|e| io::Error::other(format!("{}: {e}", self.name(peer))))?;
            own.fits(other, |process| process == peer)?;
            *place = Some(socket);
        }
        listener.set_nonblocking(true)?;
        while let Some(missing) = (self.process + 1..sockets.len()).find(|&peer| sockets[peer].is_none()) {
            let greeted = listener.accept().and_then(|(socket, _)| {
                let other = own.exchange(&socket, ATTEMPT_TIMEOUT)?;
                Ok((socket, other))
            });
            // A connection without a greeting is not of a peer, and does not end the wait.
            let Ok((socket, other)) = greeted else {
                wait(missing, &io::Error::other("it has not connected"))?;
                continue;
            };
            own.fits(other, |peer| peer > self.process && sockets.get(peer).is_some_and(Option::is_none))?;
            sockets[other.process as usize] = Some(socket);
        }
        sockets.iter().flatten().try_for_each(prepare)?;
        Ok(sockets)
    }
}

impl Greeting {
    /// Sends this greeting, and returns that of the other end.
    fn exchange(self, mut socket: &TcpStream, timeout: Duration) -> io::Result<Self> {
        socket.set_nonblocking(false)?;
        socket.set_read_timeout(Some(timeout))?;
        let words = [MAGIC, self.build, self.processes, self.process];
        socket.write_all(words.map(u64::to_le_bytes).as_flattened())?;
        let mut words = [[0; 8]; 4];
        let read = socket.read_exact(words.as_flattened_mut());
        match (read, words.map(u64::from_le_bytes)) {
            (Ok(()), [MAGIC, build, processes, process]) => Ok(Self { build, processes, process }),
            _ => Err(io::Error::other("it does not answer like `slotproof check --hosts`")),
        }
    }

    /// Checks that the other end belongs to this search.
    fn fits(self, other: Self, is_expected: impl Fn(usize) -> bool) -> io::Result<()> {
        let Self { build, processes, process } = other;
        let why = if build != self.build {
            "is another build of slotproof: copy one program to all hosts".into()
        } else if processes != self.processes {
            format!("has {processes} addresses in its file of hosts, and this process has {}", self.processes)
        } else if !usize::try_from(process).is_ok_and(is_expected) {
            "was started twice, or has another file of hosts".into()
        } else {
            return Ok(());
        };
        Err(io::Error::other(format!("process {process} {why}")))
    }
}

fn dial(address: &str) -> io::Result<TcpStream> {
    let mut last = io::Error::other("the name has no address");
    for address in address.to_socket_addrs()? {
        match TcpStream::connect_timeout(&address, ATTEMPT_TIMEOUT) {
            Ok(socket) => return Ok(socket),
            Err(e) => last = e,
        }
    }
    Err(last)
}

/// Lets a connection wait for a slow process without limit, but not for a host that is gone.
fn prepare(socket: &TcpStream) -> io::Result<()> {
    socket.set_read_timeout(None)?;
    socket.set_nodelay(true)?;
    let probes = TcpKeepalive::new().with_time(SILENCE_TIMEOUT / 2).with_interval(SILENCE_TIMEOUT / 12);
    SockRef::from(socket).set_tcp_keepalive(&probes)?;
    #[cfg(target_os = "linux")]
    SockRef::from(socket).set_tcp_user_timeout(Some(SILENCE_TIMEOUT))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistakes_in_a_file_of_hosts_are_named() {
        let hosts = Hosts::parse("# two\na:1\n\n [::1]:2 # second\n", 1).expect("two addresses");
        assert_eq!(hosts.addresses, ["a:1", "[::1]:2"]);
        let many: String = (1..=257).map(|port| format!("a:{port}\n")).collect();
        for (text, why) in [
            ("", "no address"),
            ("a:1\nb", "line 2: \"b\" is not an address"),
            ("a:0", "not an address"),
            (":1", "not an address"),
            ("a:1\na:1", "listed twice"),
            ("a:1", "--process is at most 0"),
            (&many, "256 are allowed"),
        ] {
            let error = Hosts::parse(text, 1).err().unwrap_or_default();
            assert!(error.contains(why), "{text:?}: {error}");
        }
    }
}
