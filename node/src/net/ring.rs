//! Reads from many sockets, or writes to them, with one system call (io_uring of Linux 6.1 and later).
//!
//! No operation waits for its socket, and all have ended when a method returns. So the kernel never
//! holds a buffer or a socket while other code runs. The runtime still reports which sockets are ready.

#![allow(unsafe_code)]

use std::io::{self, ErrorKind};
use std::os::fd::RawFd;

use io_uring::{IoUring, opcode, squeue, types::Fd};

/// The queues that this thread shares with the kernel. They are gone after a failure.
pub(crate) struct Ring(Result<IoUring, io::Error>);

impl Ring {
    /// Returns a ring for this many operations in one call. It fails if the kernel is too old, or if a
    /// setting or a filter of system calls forbids io_uring.
    pub(crate) fn new(operations: usize) -> io::Result<Self> {
        let entries = u32::try_from(operations).map_err(io::Error::other)?;
        let ring = IoUring::builder()
            .setup_submit_all()
            .setup_single_issuer()
            .setup_defer_taskrun()
            .build(entries)?;
        // A filter may allow the set-up and refuse this call.
        ring.submit()?;
        Ok(Self(Ok(ring)))
    }

    /// Returns the error after which the ring does nothing any more.
    pub(crate) fn failure(&self) -> Option<&io::Error> {
        self.0.as_ref().err()
    }

    /// Reads from each socket into its buffer. `lens` gets the number of bytes for each. That is 0 if
    /// nothing was read, for whatever reason: an ordinary read finds the reason.
    pub(crate) fn read<'a>(
        &mut self,
        reads: impl Iterator<Item = (RawFd, &'a mut [u8])>,
        lens: &mut [usize],
    ) {
        let operations = reads.map(|(socket, buf)| {
            opcode::Recv::new(Fd(socket), buf.as_mut_ptr(), len_of(buf)).flags(libc::MSG_DONTWAIT).build()
        });
        // SAFETY: the buffers are borrowed exclusively for `'a`, which outlasts this call.
        unsafe { self.run(operations, lens) }
    }

    /// Writes to each socket as much as it takes at once. `lens` is filled as in [`Self::read`].
    pub(crate) fn write<'a>(&mut self, writes: impl Iterator<Item = (RawFd, &'a [u8])>, lens: &mut [usize]) {
        let flags = libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL;
        let operations = writes.map(|(socket, bytes)| {
            opcode::Send::new(Fd(socket), bytes.as_ptr(), len_of(bytes)).flags(flags).build()
        });
        // SAFETY: the bytes are borrowed for `'a`, which outlasts this call, and the kernel only reads them.
        unsafe { self.run(operations, lens) }
    }

    /// # Safety
    /// The buffers of the operations must be valid until this returns.
    unsafe fn run(&mut self, operations: impl Iterator<Item = squeue::Entry>, lens: &mut [usize]) {
        lens.fill(0);
        if self.0.is_err() {
            return;
        }
        // If the iterator panics, the ring is dropped with the operations that it has not submitted.
        let ring = std::mem::replace(&mut self.0, Err(ErrorKind::Other.into()));
        self.0 = ring.and_then(|mut ring| {
            let mut queue = ring.submission();
            for (operation, i) in operations.zip(0..lens.len() as u64) {
                // SAFETY: the caller keeps the buffer valid. When `complete` returns, the operation has
                // ended, or it was never submitted and is dropped with the ring.
                if unsafe { queue.push(&operation.user_data(i)) }.is_err() {
                    break;
                }
            }
            drop(queue);
            complete(&mut ring, lens).map(|()| ring)
        });
    }
}

/// Submits the queued operations, and collects their results. Even with an error it returns only when
/// each submitted operation has ended.
fn complete(ring: &mut IoUring, lens: &mut [usize]) -> io::Result<()> {
    let mut open = ring.submission().len();
    while open > 0 {
        let entered = ring.submit_and_wait(open);
        for done in ring.completion() {
            lens[done.user_data() as usize] = usize::try_from(done.result()).unwrap_or(0);
            open -= 1;
        }
        match entered {
            Err(e) if e.kind() != ErrorKind::Interrupted && open == ring.submission().len() => return Err(e),
            _ => {}
        }
    }
    Ok(())
}

fn len_of(bytes: &[u8]) -> u32 {
    bytes.len().min(1 << 30) as u32
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsRawFd;
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    #[ignore = "needs io_uring"]
    fn no_operation_waits_for_its_socket() -> io::Result<()> {
        let mut ring = Ring::new(4)?;
        let (short, full, closed) = (UnixStream::pair()?, UnixStream::pair()?, UnixStream::pair()?.0);
        let (much, mut lens) = (vec![7; 8 << 20], [9; 4]);
        let sockets = [&short.0, &full.0, &full.0, &closed].map(AsRawFd::as_raw_fd);
        ring.write(sockets.into_iter().zip([&b"abc"[..], &much, &much, b"x"]), &mut lens);
        assert!(matches!(lens, [3, some, 0, 0] if (1..much.len()).contains(&some)), "{lens:?}");
        let mut buf = [0; 16];
        let sockets = [&short.1, &full.1, &short.0, &closed].map(AsRawFd::as_raw_fd);
        ring.read(sockets.into_iter().zip(buf.chunks_mut(4)), &mut lens);
        assert_eq!((lens, &buf[..8]), ([3, 4, 0, 0], &b"abc\0\x07\x07\x07\x07"[..]));
        assert!(ring.failure().is_none());
        Ok(())
    }
}
