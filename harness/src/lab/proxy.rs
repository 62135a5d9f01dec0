//! The core of every proxy between local processes: it accepts, dials, forwards, cuts and stops.
//!
//! The user of a proxy decides what passes. It gets each frame or piece of bytes in a function, which
//! writes it, holds it by waiting, or cuts the connection by returning an error.

use std::io::{self, Read};
use std::net::{Ipv4Addr, Shutdown, SocketAddrV4, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};

use slotproof_model::wire::frame_length;

use crate::lab::ports::ReservedPort;

/// A connection with a longer frame is closed.
const MAX_FRAME: usize = 64 << 20;

/// A port on the loopback address, at which a proxy accepts connections until this value is dropped.
#[derive(Debug)]
pub struct Proxy {
    /// Present until [`Self::serve`] gives it to the acceptor.
    listener: Option<TcpListener>,
    handler: Option<Handler>,
    acceptor: Mutex<Option<Acceptor>>,
    address: SocketAddrV4,
    _reserved: Option<ReservedPort>,
}

/// The function that gets each connection.
#[derive(Clone)]
struct Handler(Arc<Mutex<dyn FnMut(TcpStream) + Send>>);

impl std::fmt::Debug for Handler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Handler")
    }
}

impl Proxy {
    /// Listens on a port that the system chooses. Connections wait until [`Self::serve`] is called.
    pub fn listen() -> io::Result<Self> {
        Self::listen_at(ReservedPort::any()?)
    }

    /// Like [`Self::listen`], on this port.
    pub(crate) fn listen_at(port: ReservedPort) -> io::Result<Self> {
        let proxy = Self::listen_on(local(port.number))?;
        Ok(Self { _reserved: Some(port), ..proxy })
    }

    /// Like [`Self::listen`], at an address that the caller keeps free.
    pub(crate) fn listen_on(address: SocketAddrV4) -> io::Result<Self> {
        let listener = Some(TcpListener::bind(address)?);
        Ok(Self { listener, handler: None, acceptor: Mutex::default(), address, _reserved: None })
    }

    /// Returns the port.
    pub fn port(&self) -> u16 {
        self.address.port()
    }

    /// Gives each connection to `accepted`, in a thread of the proxy. Only the first call has an effect.
    #[must_use]
    pub fn serve(mut self, accepted: impl FnMut(TcpStream) + Send + 'static) -> Self {
        let Some(listener) = self.listener.take() else { return self };
        let handler = self.handler.insert(Handler(Arc::new(Mutex::new(accepted)))).clone();
        self.acceptor = Mutex::new(Some(Acceptor::start(listener, self.address, handler)));
        self
    }

    /// Lets the system refuse new connections, as it does for a server that is down, or ends that.
    pub(crate) fn set_refusing(&self, refuses: bool) -> io::Result<()> {
        let mut acceptor = self.acceptor.lock().unwrap_or_else(PoisonError::into_inner);
        if refuses {
            *acceptor = None;
        } else if let (None, Some(handler)) = (&*acceptor, &self.handler) {
            let listener = TcpListener::bind(self.address)?;
            *acceptor = Some(Acceptor::start(listener, self.address, handler.clone()));
        }
        Ok(())
    }
}

/// A thread that accepts connections until this value is dropped.
#[derive(Debug)]
struct Acceptor {
    address: SocketAddrV4,
    thread: Option<JoinHandle<()>>,
    is_stopped: Arc<AtomicBool>,
}

impl Acceptor {
    fn start(listener: TcpListener, address: SocketAddrV4, handler: Handler) -> Self {
        let is_stopped = Arc::new(AtomicBool::new(false));
        let of_thread = Arc::clone(&is_stopped);
        let thread = thread::spawn(move || {
            let incoming = listener.incoming().take_while(|_| !of_thread.load(Ordering::SeqCst));
            for near in incoming.filter_map(Result::ok) {
                // Without this option the connection is only slower.
                let _ = near.set_nodelay(true);
                handler.0.lock().unwrap_or_else(PoisonError::into_inner)(near);
            }
        });
        Self { address, thread: Some(thread), is_stopped }
    }
}

impl Drop for Acceptor {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::SeqCst);
        // A connection wakes the thread, so that it ends.
        if let Some(thread) = self.thread.take()
            && connect(self.address).is_ok()
        {
            let _ = thread.join();
        }
    }
}

/// The parts in which bytes are forwarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Unit {
    /// Whole frames of the cluster bus. Any other bytes end the connection.
    Frames,
    /// The bytes of each read.
    Bytes,
}

impl Unit {
    /// Calls `came` with each part until the connection ends, or until `came` returns an error.
    pub(crate) fn each(
        self,
        mut from: impl Read,
        mut came: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let (mut bytes, mut piece) = (Vec::new(), vec![0; 64 << 10]);
        loop {
            let len = from.read(&mut piece)?;
            if len == 0 {
                return Ok(());
            }
            bytes.extend_from_slice(&piece[..len]);
            while let Some(len) = self.length(&bytes)?.filter(|len| *len <= bytes.len()) {
                came(&bytes[..len])?;
                bytes.drain(..len);
            }
        }
    }

    /// Returns the length of the part with which `bytes` begin, if it is known yet.
    fn length(self, bytes: &[u8]) -> io::Result<Option<usize>> {
        match self {
            Self::Frames => frame_length(bytes, MAX_FRAME).map_err(io::Error::other),
            Self::Bytes => Ok(Some(bytes.len()).filter(|len| *len > 0)),
        }
    }
}

/// A connection that a proxy has accepted, and its continuation to the server.
#[derive(Debug)]
pub struct Pair {
    near: TcpStream,
    far: TcpStream,
}

/// A frame or a piece of bytes on its way through a [`Pair`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Part<'a> {
    /// Its bytes.
    pub bytes: &'a [u8],
    /// Whether it goes to the server. Otherwise it comes from the server.
    pub is_inward: bool,
    to: &'a TcpStream,
}

impl Part<'_> {
    /// Writes the part to its receiver.
    pub fn pass(self) -> io::Result<()> {
        let bytes = self.bytes;
        self.replace(bytes)
    }

    /// Writes these bytes to its receiver, in the place of the part.
    pub(crate) fn replace(&self, bytes: &[u8]) -> io::Result<()> {
        let mut to = self.to;
        io::Write::write_all(&mut to, bytes)
    }
}

impl Pair {
    /// Continues a connection to the server at `port`. After an error the client sees a closed
    /// connection.
    pub fn new(near: TcpStream, port: u16) -> io::Result<Arc<Self>> {
        Self::to(near, local(port))
    }

    /// Like [`Self::new`], for a server at any address.
    pub(crate) fn to(near: TcpStream, server: SocketAddrV4) -> io::Result<Arc<Self>> {
        Ok(Arc::new(Self { near, far: connect(server)? }))
    }

    /// Gives each part to `came`, in one thread for each direction. Both connections are closed when
    /// one of them ends, or when `came` returns an error.
    pub fn forward(
        self: &Arc<Self>,
        unit: Unit,
        came: impl Fn(Part<'_>) -> io::Result<()> + Send + Sync + 'static,
    ) {
        let came = Arc::new(came);
        for is_inward in [true, false] {
            let (pair, came) = (Arc::clone(self), Arc::clone(&came));
            thread::spawn(move || {
                let (from, to) = if is_inward { (&pair.near, &pair.far) } else { (&pair.far, &pair.near) };
                // An error ends the connection, as it would without a proxy.
                let _ = unit.each(from, |bytes| came(Part { bytes, is_inward, to }));
                pair.cut();
            });
        }
    }

    /// Closes both connections.
    pub(crate) fn cut(&self) {
        cut(&self.near);
        cut(&self.far);
    }
}

/// Connects to a port on the loopback address.
pub(crate) fn dial(port: u16) -> io::Result<TcpStream> {
    connect(local(port))
}

fn local(port: u16) -> SocketAddrV4 {
    SocketAddrV4::new(Ipv4Addr::LOCALHOST, port)
}

fn connect(address: SocketAddrV4) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Closes a connection, also for the threads that read it. It may be closed already.
pub(crate) fn cut(stream: &TcpStream) {
    let _ = stream.shutdown(Shutdown::Both);
}
