//! Stands for `ring.rs` on systems without io_uring.

use std::io;
use std::os::fd::RawFd;

/// A ring that cannot be created.
pub(crate) enum Ring {}

impl Ring {
    pub(crate) fn new(_: usize) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(crate) fn failure(&self) -> Option<&io::Error> {
        match *self {}
    }

    pub(crate) fn read<'a>(&mut self, _: impl Iterator<Item = (RawFd, &'a mut [u8])>, _: &mut [usize]) {
        match *self {}
    }

    pub(crate) fn write<'a>(&mut self, _: impl Iterator<Item = (RawFd, &'a [u8])>, _: &mut [usize]) {
        match *self {}
    }
}
