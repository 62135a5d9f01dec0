//! The bytes of one connection of the bus: the socket, and the frames that wait on either side.
//!
//! The task of the connection shares them with [`super::during_script`], which reads and writes
//! while a script keeps all tasks from running. So no task holds a part of them across an await.

use std::cell::{Cell, OnceCell, RefCell, RefMut};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::pin::pin;

use slotproof_model::wire;
use tokio::sync::Notify;

use crate::net::{self, Connection};

/// The longest frame that is read, in bytes. A long PUBLISH needs it.
pub(crate) const MAX_FRAME: usize = 64 << 20;
/// The size of the buffer for input at first, in bytes.
const INPUT_ROOM: usize = 16 << 10;

/// A socket and its buffers.
#[derive(Debug, Default)]
pub(crate) struct Channel {
    /// Absent while the connection is being opened.
    stream: OnceCell<RefCell<Connection>>,
    input: RefCell<Vec<u8>>,
    /// How many bytes of `input` belong to frames that have been handled.
    handled: Cell<usize>,
    /// How many bytes after those [`Self::extract`] has searched in vain.
    searched: Cell<usize>,
    /// How many bytes have arrived that are not handled yet.
    pub(crate) unread: Cell<usize>,
    /// Notified when bytes were read without the task.
    has_input: Notify,
    output: RefCell<VecDeque<Vec<u8>>>,
    /// How many bytes of the first frame of `output` are written.
    written: Cell<usize>,
    /// How many bytes the frames of `output` have.
    pub(crate) queued: Cell<usize>,
    has_output: Notify,
}

impl Channel {
    /// Sets the socket, as soon as the connection is established.
    pub(crate) fn open(&self, stream: Connection) {
        let _ = self.stream.set(RefCell::new(stream));
    }

    /// Whether the connection is established.
    pub(crate) fn is_open(&self) -> bool {
        self.stream.get().is_some()
    }

    fn stream(&self) -> io::Result<RefMut<'_, Connection>> {
        self.stream.get().map(RefCell::borrow_mut).ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    /// Completes the handshake of TLS, if there is one.
    pub(crate) async fn handshake(&self) -> io::Result<()> {
        let mut woken = pin!(self.has_input.notified());
        net::handshake(|cx| {
            // The handshake may have got on while a script ran.
            while woken.as_mut().poll(cx).is_ready() {
                woken.set(self.has_input.notified());
            }
            self.stream()?.poll_handshake(cx)
        })
        .await
    }

    /// Returns the length of the next frame if all of it has arrived. The error describes bytes that
    /// begin no frame.
    pub(crate) fn next_length(&self) -> Result<Option<usize>, String> {
        let input = self.input.borrow();
        let rest = &input[self.handled.get()..];
        let len = wire::frame_length(rest, MAX_FRAME).map_err(|e| e.to_string())?;
        Ok(len.filter(|len| rest.len() >= *len))
    }

    /// Calls `look` with the next frame, which stays. Returns `None` without a whole frame.
    pub(crate) fn peek<T>(&self, look: impl FnOnce(&[u8]) -> T) -> Option<T> {
        let len = self.next_length().ok()??;
        Some(look(&self.input.borrow()[self.handled.get()..][..len]))
    }

    /// Like [`Self::peek`], and removes the frame.
    pub(crate) fn take<T>(&self, handle: impl FnOnce(&[u8]) -> T) -> Option<T> {
        self.peek(|frame| {
            self.handled.set(self.handled.get() + frame.len());
            self.searched.set(self.searched.get().saturating_sub(frame.len()));
            handle(frame)
        })
    }

    /// Removes the first whole frame that `is_wanted`, even if others are before it. Each frame is looked at
    /// only once, so all calls must want the same frames.
    pub(crate) fn extract(&self, is_wanted: fn(&[u8]) -> bool) -> Option<Vec<u8>> {
        let mut input = self.input.borrow_mut();
        loop {
            let start = self.handled.get() + self.searched.get();
            let len = wire::frame_length(&input[start..], MAX_FRAME).ok()??;
            if is_wanted(input.get(start..start + len)?) {
                return Some(input.drain(start..start + len).collect());
            }
            self.searched.set(self.searched.get() + len);
        }
    }

    /// Makes the task look at the next frame again.
    pub(crate) fn wake(&self) {
        self.has_input.notify_one();
    }

    /// Frees the frames that are handled, and returns how many bytes are left.
    pub(crate) fn compact(&self) -> usize {
        let mut input = self.input.borrow_mut();
        input.drain(..self.handled.take());
        if input.is_empty() && !(INPUT_ROOM..=1 << 20).contains(&input.capacity()) {
            *input = Vec::with_capacity(INPUT_ROOM);
        }
        self.unread.set(input.len());
        input.len()
    }

    /// Waits until more bytes may have arrived. An error means that the connection has ended.
    pub(crate) async fn read(&self) -> io::Result<()> {
        let read = poll_fn(|cx| self.stream()?.poll_append(cx, &mut self.input.borrow_mut()));
        tokio::select! {
            read = read => bytes_moved(read).map(drop),
            () = self.has_input.notified() => Ok(()),
        }
    }

    /// Reads some bytes without waiting, even if the runtime does not know of them yet. Returns
    /// whether there were any.
    pub(crate) fn read_now(&self) -> io::Result<bool> {
        let mut piece = [0; INPUT_ROOM];
        let len = bytes_moved(self.stream()?.read_now(&mut piece))?;
        self.input.borrow_mut().extend_from_slice(&piece[..len]);
        self.has_input.notify_one();
        Ok(len > 0)
    }

    /// Adds a frame to those that wait to be written.
    pub(crate) fn push(&self, frame: Vec<u8>) {
        self.queued.set(self.queued.get() + frame.len());
        self.output.borrow_mut().push_back(frame);
        self.has_output.notify_one();
    }

    /// Waits until at least this number of frames wait to be written.
    pub(crate) async fn has_frames(&self, count: usize) {
        while self.output.borrow().len() < count {
            self.has_output.notified().await;
        }
    }

    /// Returns the type of the frame that is written next, unless a part of it is written.
    pub(crate) fn next_type(&self) -> Option<u16> {
        let output = self.output.borrow();
        wire::packet_type(output.front().filter(|_| self.written.get() == 0)?)
    }

    /// Waits until the socket takes bytes, and writes what it takes of the first frame.
    pub(crate) async fn write(&self) -> io::Result<()> {
        poll_fn(|cx| self.stream()?.socket.poll_write_ready(cx)).await?;
        self.write_with(|bytes| self.stream()?.try_write(bytes)).map(drop)
    }

    /// Writes all that the socket takes without waiting.
    pub(crate) fn write_now(&self) -> io::Result<()> {
        let mut stream = self.stream()?;
        while self.write_with(|bytes| stream.write_now(bytes))? {}
        Ok(())
    }

    /// Writes a part of the first frame, and returns whether any byte was written.
    fn write_with(&self, write: impl FnOnce(&[u8]) -> io::Result<usize>) -> io::Result<bool> {
        let mut output = self.output.borrow_mut();
        let Some(frame) = output.front() else { return Ok(false) };
        let len = bytes_moved(write(&frame[self.written.get()..]))?;
        self.written.set(self.written.get() + len);
        if self.written.get() == frame.len() {
            self.queued.set(self.queued.get().saturating_sub(self.written.take()));
            output.pop_front();
        }
        Ok(len > 0)
    }
}

/// Turns "try again" into 0 bytes, and the end of the connection into an error.
fn bytes_moved(result: io::Result<usize>) -> io::Result<usize> {
    match result {
        Ok(0) => Err(io::ErrorKind::UnexpectedEof.into()),
        Err(e) if matches!(e.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => Ok(0),
        other => other,
    }
}
