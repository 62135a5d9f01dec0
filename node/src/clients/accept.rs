//! Accepts the connections of clients.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use tokio::task::spawn_local;

use super::AcceptErrors;
use super::connection::serve;
use crate::config::{Config, StartError, key};
use crate::engine::{Close, Control, Listening, Server, Shared, is_localhost};
use crate::io_threads::ClientStream;
use crate::net::{
    Connection, Listener, NewSocket, SocketFile, bind_listener, bind_names, bind_unix, keep_alive,
};
use crate::observe::{Level, Log};

impl Control {
    pub(crate) fn listen_on(&mut self, (address, listener): Bound) {
        let Some(shared) = self.this.upgrade() else { return };
        let listener = Rc::new(listener);
        let task = spawn_local(accept(shared, Rc::clone(&listener))).abort_handle();
        self.listening.push(Listening { address, listener, task });
    }

    /// Listens on the current addresses of `bind`, `port` and `tls-port`. Sockets that are still wanted
    /// stay open. If a new address cannot be used, nothing changes.
    pub(crate) fn relisten(&mut self) -> Result<(), StartError> {
        let known: Vec<(String, u16)> = self.listening.iter().filter_map(|l| l.address.clone()).collect();
        let port = u16::try_from(self.config.int(key::PORT)).unwrap_or(0);
        let ports = [port, self.tls_port()];
        let new = listen(&self.config, &self.log, &known)?;
        let bind = self.config.text(key::BIND).into_owned();
        let names: Vec<&str> = bind_names(&bind).into_iter().map(|(name, _)| name).collect();
        self.listening.retain(|l| {
            let stays = l
                .address
                .as_ref()
                .is_none_or(|(name, at)| ports.contains(at) && names.contains(&name.as_str()));
            if !stays {
                l.task.abort();
            }
            stays
        });
        new.into_iter().for_each(|bound| self.listen_on(bound));
        self.port = port;
        Ok(())
    }
}

/// A listening socket, with its name in `bind` and its port. The Unix socket has neither.
pub(crate) type Bound = (Option<(String, u16)>, Listener);

/// Listens on the socket that `unixsocket` names, if it names one.
pub(crate) fn listen_unix(config: &Config) -> Result<Option<(Bound, SocketFile)>, StartError> {
    let path = config.text(key::UNIXSOCKET);
    if path.is_empty() {
        return Ok(None);
    }
    let permissions = u32::from_str_radix(&config.text(key::UNIXSOCKETPERM), 8).unwrap_or(0);
    let failed = |e| StartError(format!("Failed opening Unix socket {path}: {e}"));
    let (socket, file) = bind_unix(Path::new(&*path), permissions, backlog(config)).map_err(failed)?;
    Ok(Some(((None, Listener::Unix(socket)), file)))
}

fn backlog(config: &Config) -> i32 {
    i32::try_from(config.int(key::TCP_BACKLOG)).unwrap_or(511)
}

/// Listens on `port` and `tls-port` of every address of `bind`, except where that is `known`. A port
/// that is 0 is left out.
pub(crate) fn listen(config: &Config, log: &Log, known: &[(String, u16)]) -> Result<Vec<Bound>, StartError> {
    let mut listeners = Vec::new();
    match [key::PORT, key::TLS_PORT].map(|key| u16::try_from(config.int(key)).unwrap_or(0)) {
        [0, 0] => log.warning("Port 0: no clients are served over TCP."),
        [plain, tls] if plain == tls => {
            return Err(StartError(format!("port and tls-port are both {tls}: for TLS alone, set port 0")));
        }
        ports => {
            for port in ports.into_iter().filter(|port| *port != 0) {
                listeners.extend(listen_at(config, log, known, port)?);
            }
        }
    }
    Ok(listeners)
}

fn listen_at(
    config: &Config,
    log: &Log,
    known: &[(String, u16)],
    port: u16,
) -> Result<Vec<Bound>, StartError> {
    let bind = config.text(key::BIND);
    let (mut listeners, mut kept) = (Vec::new(), 0);
    for (name, optional) in bind_names(&bind) {
        let address = (name.to_owned(), port);
        if known.contains(&address) {
            kept += 1;
            continue;
        }
        match bind_listener(name, port, backlog(config)).map(Listener::Tcp) {
            Ok(listener) => listeners.push((Some(address), listener)),
            Err(e) => {
                let text = format!("Could not create server TCP listening socket {name}:{port}: {e}");
                let unavailable =
                    matches!(e.kind(), io::ErrorKind::AddrNotAvailable | io::ErrorKind::Unsupported)
                        || e.raw_os_error() == Some(AF_NOT_SUPPORTED);
                if !(optional && unavailable) {
                    return Err(StartError(text));
                }
                log.line(Level::Verbose, &text);
            }
        }
    }
    if listeners.is_empty() && kept == 0 {
        return Err(StartError(format!("Failed listening on port {port} (bind {bind}), aborting.")));
    }
    Ok(listeners)
}

/// EAFNOSUPPORT of Linux: the machine has no IPv6.
const AF_NOT_SUPPORTED: i32 = 97;

async fn accept(shared: Shared, listener: Rc<Listener>) {
    let log = Rc::clone(&shared.borrow().control.log);
    let mut errors = AcceptErrors::default();
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => {
                errors.accepted();
                shared.borrow_mut().server().welcome(stream, peer);
            }
            Err(e) => errors.failed(&log, "Accepting client connection", &e).await,
        }
    }
}

impl Server<'_> {
    /// Accepts a client, or tells it why it is not served.
    pub(super) fn welcome(&mut self, stream: NewSocket, peer: Option<SocketAddr>) {
        let Some(shared) = self.control.this.upgrade() else { return };
        let limit = usize::try_from(self.control.config.int(key::MAXCLIENTS)).unwrap_or(usize::MAX);
        let due = self.control.cluster.as_ref().map_or(0, |c| c.connections_due());
        let is_full = self.control.clients.len() + due >= limit;
        let is_tls =
            peer.is_some() && stream.local_addr().is_ok_and(|at| at.port() == self.control.tls_port());
        let refusal = if is_full {
            Some(match self.control.cluster_enabled() {
                true => "-ERR max number of clients + cluster connections reached\r\n",
                false => "-ERR max number of clients reached\r\n",
            })
        } else if self.control.config.yes(key::PROTECTED_MODE)
            && !self.control.limits.password
            && peer.is_some_and(|peer| !is_localhost(peer.ip()))
        {
            Some(
                "-DENIED This server is in protected mode and has no password: it answers only clients at 127.0.0.1 or ::1. \
                 Set requirepass, or protected-mode no.\r\n",
            )
        } else {
            None
        };
        if let Some(text) = refusal {
            self.control.stats.rejected += 1;
            if !is_tls || is_full {
                // The runtime does not know yet that the new socket can be written. There is no room for
                // a handshake, so a client with TLS gets this text unencrypted.
                let _ = socket2::SockRef::from(&stream).send(text.as_bytes());
                return;
            }
        }
        let _ = stream.set_nodelay(true);
        let keepalive = self.control.config.int(key::TCP_KEEPALIVE);
        if keepalive > 0 {
            keep_alive(&stream, Duration::from_secs(keepalive as u64));
        }
        let local = match peer {
            Some(_) => stream.local_addr().map(|a| a.to_string()).unwrap_or_default(),
            None => format!("{}:0", self.control.config.text(key::UNIXSOCKET)),
        };
        let fd = stream.as_raw_fd();
        let stream = match is_tls {
            true => (self.control.tls.accept_client())
                .map(|tls| ClientStream::Tls(Connection { socket: stream, tls: Some(tls) })),
            false => self.control.io_threads.adopt(stream).map(ClientStream::Clear),
        };
        let stream = match stream {
            Ok(stream) => stream,
            Err(e) => {
                self.control.log.warning(&format!("Setting up the connection of a client: {e}"));
                return;
            }
        };
        self.tick();
        let client = self.register(peer.map_or_else(|| local.clone(), |peer| peer.to_string()), local);
        let session = &mut self.control.clients[client];
        (session.fd, session.stream) = (fd, Some(Rc::new(RefCell::new(stream))));
        (session.is_unix, session.is_tls) = (peer.is_none(), is_tls);
        if let Some(text) = refusal {
            session.outbox.send(text.as_bytes());
            session.close = Close::AfterReply;
        }
        spawn_local(serve(shared, client));
    }
}
