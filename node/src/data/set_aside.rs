//! Counts memory that no eviction can free, such as the copies that a snapshot needs.
//!
//! Such memory must not count for `maxmemory`. Evicting a key often adds to it, so the eviction
//! would not stop before the last key.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The sum of all [`SetAside`] values of a server, in bytes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unevictable(Arc<AtomicUsize>);

/// Bytes that count as unevictable until this value is dropped, on any thread.
#[derive(Debug)]
pub(crate) struct SetAside {
    sum: Unevictable,
    bytes: usize,
}

impl Unevictable {
    /// Returns the sum. A thread reports freed memory before it drops its [`SetAside`]. So read this
    /// first and the memory in use second, and no memory counts that is free already.
    pub(crate) fn bytes(&self) -> usize {
        self.0.load(Ordering::Acquire)
    }

    pub(crate) fn set_aside(&self, bytes: usize) -> SetAside {
        let mut aside = SetAside { sum: self.clone(), bytes: 0 };
        aside.resize(bytes);
        aside
    }
}

impl SetAside {
    pub(crate) fn resize(&mut self, bytes: usize) {
        if bytes != self.bytes {
            // The addition wraps around if the size shrinks.
            self.sum.0.fetch_add(bytes.wrapping_sub(self.bytes), Ordering::Release);
            self.bytes = bytes;
        }
    }
}

impl Drop for SetAside {
    fn drop(&mut self) {
        self.resize(0);
    }
}
