//! The `timely` dataflow that carries the parcels of a search: an input, an exchange by the
//! receiver, and a probe. Each round of the search is one timestamp.
//!
//! This is the only file that uses `timely`. The dataflow carries bytes, so its generic code is
//! compiled once, whatever a search sends.

use std::cell::RefCell;
use std::io::{self, Read, Write};
use std::mem::ManuallyDrop;
use std::net::{Shutdown, TcpStream};
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{self, Thread};
use std::time::Instant;

use serde::{Deserialize, Serialize};
use slotproof_model::check::explore::Mesh;
use timely::WorkerConfig;
use timely::communication::allocator::ProcessBuilder;
use timely::communication::allocator::zero_copy::initialize::{
    CommsGuard, initialize_networking_from_sockets,
};
use timely::communication::allocator::zero_copy::stream::Stream;
use timely::communication::{Allocator, Hooks};
use timely::dataflow::operators::vec::Map;
use timely::dataflow::operators::{Exchange, Probe};
use timely::dataflow::{InputHandleVec, ProbeHandle};
use timely::worker::Worker;

/// What one process sends to another in a round.
#[derive(Clone, Serialize, Deserialize)]
struct Parcel {
    round: u64,
    from: usize,
    to: usize,
    #[serde(with = "serde_bytes")]
    bytes: Vec<u8>,
}

/// This process's part of the dataflow.
pub(super) struct Dataflow {
    input: InputHandleVec<u64, Parcel>,
    probe: ProbeHandle<u64>,
    /// The parcels that have arrived. A faster process may be one round ahead.
    inbox: Rc<RefCell<Vec<Parcel>>>,
    worker: Worker,
    health: Arc<Health>,
    /// Its drop waits for the other processes, so only [`Dataflow::close`] drops it.
    threads: ManuallyDrop<CommsGuard>,
}

impl Dataflow {
    /// Builds the dataflow. There is a connection for each other process, and `None` for this one.
    pub(super) fn new(sockets: Vec<Option<TcpStream>>, names: &[String], process: usize) -> io::Result<Self> {
        let health = Arc::new(Health {
            lost: OnceLock::new(),
            is_closing: AtomicBool::new(false),
            worker: thread::current(),
        });
        let watched = sockets.into_iter().zip(names).map(|(socket, name)| {
            socket.map(|socket| Watched { socket, peer: name.clone(), health: Arc::clone(&health) })
        });
        let hooks = Hooks::default();
        let local = ProcessBuilder::new_typed_vector(1, hooks.refill.clone(), None);
        let (mut builders, threads) =
            initialize_networking_from_sockets(local, watched.collect(), process, 1, hooks)?;
        let threads = ManuallyDrop::new(threads);
        let builder = builders.pop().ok_or_else(|| io::Error::other("timely has made no worker"))?;
        // A worker without a clock never sleeps while it waits.
        let clock = Some(Instant::now());
        let mut worker = Worker::new(WorkerConfig::default(), Allocator::Tcp(builder.build()), clock);
        let (mut input, probe) = (InputHandleVec::<u64, Parcel>::new(), ProbeHandle::new());
        let inbox = Rc::new(RefCell::new(Vec::new()));
        let arrived = Rc::clone(&inbox);
        worker.dataflow::<u64, _, _>(|scope| {
            input
                .to_stream(scope)
                .exchange(|parcel: &Parcel| parcel.to as u64)
                .map(move |parcel| arrived.borrow_mut().push(parcel))
                .probe_with(&probe);
        });
        Ok(Self { input, probe, inbox, worker, health, threads })
    }

    /// Ends the dataflow together with the other processes. If one of them is lost, it only returns.
    pub(super) fn close(mut self) {
        // No process passes the second round before all have passed the first. So each one expects
        // the end of a connection by the time at which another one closes it.
        for is_closing in [false, true] {
            self.health.is_closing.store(is_closing, Ordering::SeqCst);
            if self.exchange(vec![Vec::new(); self.processes()]).is_err() {
                return;
            }
        }
        let Self { input, mut worker, health, threads, .. } = self;
        input.close();
        while worker.has_dataflows() {
            if health.lost.get().is_some() {
                return;
            }
            worker.step_or_park(None);
        }
        drop(worker);
        drop(ManuallyDrop::into_inner(threads));
    }
}

impl Mesh for Dataflow {
    fn process(&self) -> usize {
        self.worker.index()
    }

    fn processes(&self) -> usize {
        self.worker.peers()
    }

    fn exchange(&mut self, parcels: Vec<Vec<u8>>) -> io::Result<Vec<Vec<u8>>> {
        let (round, from) = (*self.input.time(), self.process());
        for (to, bytes) in parcels.into_iter().enumerate() {
            self.input.send(Parcel { round, from, to, bytes });
        }
        self.input.advance_to(round + 1);
        while self.probe.less_equal(&round) {
            if let Some(why) = self.health.lost.get() {
                return Err(io::Error::other(why.clone()));
            }
            self.worker.step_or_park(None);
        }
        let mut arrived: Vec<Parcel> =
            self.inbox.borrow_mut().extract_if(.., |it| it.round == round).collect();
        arrived.sort_by_key(|parcel| parcel.from);
        if !arrived.iter().map(|parcel| parcel.from).eq(0..self.processes()) {
            return Err(io::Error::other("a round has ended without one parcel from each process"));
        }
        Ok(arrived.into_iter().map(|parcel| parcel.bytes).collect())
    }
}

/// What the threads of the connections tell the worker.
struct Health {
    /// The first connection that was lost, as a sentence.
    lost: OnceLock<String>,
    /// Whether the other processes may close their connections now.
    is_closing: AtomicBool,
    worker: Thread,
}

/// A connection that reports its loss to the worker. `timely` would panic if it saw the error.
struct Watched {
    socket: TcpStream,
    peer: String,
    health: Arc<Health>,
}

impl Watched {
    /// Returns the result of a call. After an error the calling thread sleeps until the process ends.
    fn checked<T>(&self, mut call: impl FnMut(&TcpStream) -> io::Result<T>) -> io::Result<T> {
        let why = loop {
            match call(&self.socket) {
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                // The worker may be waiting for this thread to end.
                Err(e) if self.health.is_closing.load(Ordering::SeqCst) => return Err(e),
                Err(e) => break e,
                done => return done,
            }
        };
        self.health.lost.get_or_init(|| format!("{} is lost: {why}", self.peer));
        self.health.worker.unpark();
        loop {
            thread::park();
        }
    }
}

impl Read for Watched {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.checked(|mut socket| match socket.read(buffer)? {
            0 if !self.health.is_closing.load(Ordering::SeqCst) => {
                Err(io::Error::other("it has closed its connection"))
            }
            read => Ok(read),
        })
    }
}

impl Write for Watched {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.checked(|mut socket| socket.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Stream for Watched {
    fn try_clone(&self) -> io::Result<Self> {
        Ok(Self {
            socket: self.socket.try_clone()?,
            peer: self.peer.clone(),
            health: Arc::clone(&self.health),
        })
    }

    fn set_nonblocking(&self, nonblocking: bool) -> io::Result<()> {
        self.socket.set_nonblocking(nonblocking)
    }

    fn shutdown(&self, how: Shutdown) -> io::Result<()> {
        self.checked(|socket| socket.shutdown(how))
    }
}
