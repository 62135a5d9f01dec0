//! The bytes of a small collection. They take 15 bytes without alignment, so that an enum of several
//! forms takes two words. A few bytes need no allocation.

#![allow(unsafe_code)]

use std::mem::ManuallyDrop;
use std::ops::{Deref, DerefMut, Range};
use std::ptr::NonNull;

use crate::memory;
use crate::memory::defrag::{self, Defrag};

const INLINE: usize = 13;

/// Bytes without spare room.
#[derive(Debug)]
pub(crate) enum Bytes {
    Inline(u8, [u8; INLINE]),
    Heap(Buffer),
    /// The bytes are in the record of their key: see [`Bytes::embed`]. This buffer does not own them.
    Embedded(ManuallyDrop<Buffer>),
}

impl Clone for Bytes {
    fn clone(&self) -> Self {
        match self {
            Self::Inline(len, bytes) => Self::Inline(*len, *bytes),
            Self::Heap(_) | Self::Embedded(_) => self.to_vec().into(),
        }
    }
}

impl Default for Bytes {
    fn default() -> Self {
        Self::Inline(0, [0; INLINE])
    }
}

impl From<Vec<u8>> for Bytes {
    fn from(bytes: Vec<u8>) -> Self {
        let mut inline = [0; INLINE];
        let Some(room) = inline.get_mut(..bytes.len()) else { return Self::Heap(bytes.into()) };
        room.copy_from_slice(&bytes);
        Self::Inline(bytes.len() as u8, inline)
    }
}

impl Bytes {
    /// Returns this number of zeros.
    pub(crate) fn zeros(len: usize) -> Self {
        if len <= INLINE {
            return Self::Inline(len as u8, [0; INLINE]);
        }
        // The compiler must not turn this into calloc, which glibc serves without the cache of the thread.
        let mut bytes = std::hint::black_box(Vec::with_capacity(len));
        bytes.resize(len, 0);
        Self::Heap(bytes.into())
    }

    /// Replaces the bytes `old` by `len` others, and returns those to be filled.
    pub(crate) fn splice(&mut self, old: Range<usize>, len: usize) -> &mut [u8] {
        let (before, end) = (self.len(), old.start + len);
        let after = before + len - old.len();
        if after != before {
            let mut bytes = match self {
                Self::Heap(buffer) => buffer.take(),
                Self::Inline(..) | Self::Embedded(_) => {
                    let mut bytes = Vec::with_capacity(before.max(after));
                    bytes.extend_from_slice(self);
                    bytes
                }
            };
            bytes.reserve_exact(after.saturating_sub(before));
            bytes.resize(before.max(after), 0);
            bytes.copy_within(old.end..before, end);
            bytes.truncate(after);
            *self = bytes.into();
        }
        &mut self[old.start..end]
    }

    /// Moves the bytes from their own allocation to `room`.
    ///
    /// # Safety
    /// `room` must be valid for all of them, and must have no other use until this value is dropped
    /// or [`Bytes::detach`] is called.
    pub(super) unsafe fn embed(&mut self, room: NonNull<u8>) {
        if let Self::Heap(old) = self {
            // SAFETY: the caller provides the room, which is not a part of the old buffer.
            unsafe { room.copy_from_nonoverlapping(old.start, old.len()) };
            *self = Self::Embedded(ManuallyDrop::new(Buffer { start: room, ..*old }));
        }
    }

    /// Lets embedded bytes point into the copy of their record.
    ///
    /// # Safety
    /// `old` must be the start of their record, and `new` that of a whole copy, which replaces it.
    pub(super) unsafe fn follow_record(&mut self, old: NonNull<u8>, new: NonNull<u8>) {
        if let Self::Embedded(buffer) = self {
            // SAFETY: the bytes have the same offset in both records.
            buffer.start = unsafe { new.offset({ buffer.start }.offset_from(old)) };
        }
    }

    /// Gives embedded bytes an allocation of their own.
    pub(super) fn detach(&mut self) {
        if matches!(self, Self::Embedded(_)) {
            *self = self.to_vec().into();
        }
    }

    pub(crate) fn memory(&self) -> usize {
        if let Self::Heap(buffer) = self { memory::taken(buffer.len()) } else { 0 }
    }
}

impl Deref for Bytes {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            Self::Inline(len, bytes) => &bytes[..usize::from(*len)],
            Self::Heap(buffer) => buffer,
            Self::Embedded(buffer) => buffer,
        }
    }
}

impl DerefMut for Bytes {
    #[inline]
    fn deref_mut(&mut self) -> &mut [u8] {
        match self {
            Self::Inline(len, bytes) => &mut bytes[..usize::from(*len)],
            Self::Heap(buffer) => buffer,
            Self::Embedded(buffer) => buffer,
        }
    }
}

/// The parts of a `Box<[u8]>` of less than 2^40 bytes, which this buffer owns.
#[derive(Debug)]
#[repr(C, packed)]
pub(crate) struct Buffer {
    len_high: u8,
    len_low: u32,
    start: NonNull<u8>,
}

// SAFETY: a buffer is a box of bytes.
unsafe impl Send for Buffer {}
// SAFETY: a buffer is a box of bytes.
unsafe impl Sync for Buffer {}

impl From<Vec<u8>> for Buffer {
    fn from(bytes: Vec<u8>) -> Self {
        let len = bytes.len() as u64;
        assert!(len < 1 << 40, "no allocation has a terabyte");
        let start = NonNull::from(Box::leak(bytes.into_boxed_slice())).cast();
        Self { len_high: (len >> 32) as u8, len_low: len as u32, start }
    }
}

impl Buffer {
    #[inline]
    fn slice(&self) -> NonNull<[u8]> {
        let len = u64::from(self.len_high) << 32 | u64::from(self.len_low);
        NonNull::slice_from_raw_parts(self.start, len as usize)
    }

    /// Returns the bytes, and leaves an empty buffer.
    fn take(&mut self) -> Vec<u8> {
        let old = ManuallyDrop::new(std::mem::take(self));
        // SAFETY: these are the parts of a box. `old` is not dropped, so nothing else frees it.
        unsafe { Box::from_raw(old.slice().as_ptr()) }.into_vec()
    }
}

impl Default for Buffer {
    fn default() -> Self {
        Self { len_high: 0, len_low: 0, start: NonNull::dangling() }
    }
}

impl Clone for Buffer {
    fn clone(&self) -> Self {
        self.to_vec().into()
    }
}

impl Deref for Buffer {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        // SAFETY: only this buffer uses these bytes, which are borrowed as long as it is.
        unsafe { self.slice().as_ref() }
    }
}

impl DerefMut for Buffer {
    #[inline]
    fn deref_mut(&mut self) -> &mut [u8] {
        // SAFETY: only this buffer uses these bytes, and it is borrowed alone.
        unsafe { self.slice().as_mut() }
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        self.take();
    }
}

impl Defrag for Buffer {
    fn defrag(&mut self, _: usize) -> bool {
        defrag::with(self, self.len(), |old| old.clone());
        false
    }
}

impl Defrag for Bytes {
    fn defrag(&mut self, part: usize) -> bool {
        match self {
            Self::Heap(buffer) => buffer.defrag(part),
            Self::Inline(..) | Self::Embedded(_) => false,
        }
    }
}
