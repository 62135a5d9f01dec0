//! The head of a record, and the size and the source of its memory, which follow from the head.

#![allow(unsafe_code)]

use std::alloc::{Layout, alloc, dealloc, handle_alloc_error};
use std::ptr::NonNull;

use crate::data::slot_of;
use crate::memory::{cells, taken};

/// Allocators round sizes up to steps of this many bytes, including a word of their own.
pub(super) const STEP: usize = 16;

pub(super) const WORD: usize = align_of::<Head>();

/// The start of every record.
#[derive(Clone, Copy)]
#[repr(C, align(8))]
pub(super) struct Head {
    pub(super) used: u32,
    /// In a short record, `key` and `value` are the lengths of the key and of the value, in bytes.
    /// In a wide record the low bits of `value` are its [`kind`]. The others count the words that the
    /// record has behind its key, where bytes may be embedded.
    pub(super) key: u16,
    pub(super) value: u8,
    pub(super) form: Form,
}

impl Head {
    /// Returns the offset of what follows the head and the expiry.
    #[inline]
    pub(super) fn body_at(self) -> usize {
        size_of::<Self>() + if self.expires() { size_of::<i64>() } else { 0 }
    }

    #[inline]
    pub(super) fn expires(self) -> bool {
        matches!(self.form, Form::BytesUntil | Form::IntUntil | Form::GrownUntil | Form::WideUntil)
    }

    #[inline]
    pub(super) fn is_wide(self) -> bool {
        matches!(self.form, Form::Wide | Form::WideUntil)
    }

    /// Returns the [`kind`] of a wide record.
    #[inline]
    pub(super) fn kind(self) -> u8 {
        self.value & ((1 << kind::BITS) - 1)
    }

    /// Returns the layout of a short record.
    #[inline]
    pub(super) fn layout(self) -> Layout {
        let size = self.body_at() + usize::from(self.key) + usize::from(self.value);
        match self.form {
            // The length of a number rarely changes.
            Form::Int | Form::IntUntil if size <= cells::LARGEST => exact_layout(size.next_multiple_of(WORD)),
            _ => layout_for(size),
        }
    }

    /// Returns the layout of a wide record whose key ends at this offset.
    #[inline]
    pub(super) fn wide_layout(self, key_end: usize) -> Layout {
        exact_layout((key_end.div_ceil(WORD) + usize::from(self.value >> kind::BITS)) * WORD)
    }
}

/// The numbers of the types that implement [`Wide`](super::wide::Wide).
pub(super) mod kind {
    pub(crate) const BITS: u8 = 3;

    pub(crate) const VALUE: u8 = 0;
    pub(crate) const HASH: u8 = 1;
    pub(crate) const LIST: u8 = 2;
    pub(crate) const SET: u8 = 3;
    pub(crate) const ZSET: u8 = 4;
    pub(crate) const STREAM: u8 = 5;
}

/// What follows the head.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Form {
    /// The key and the bytes of a string.
    Bytes,
    /// The key and the low bytes of a number.
    Int,
    /// The expiry, the key and the bytes of a string.
    BytesUntil,
    /// The expiry, the key and the low bytes of a number.
    IntUntil,
    /// Like `Bytes`, for a [`Str::Grown`](crate::data::Str::Grown).
    Grown,
    /// Like `BytesUntil`, for a [`Str::Grown`](crate::data::Str::Grown).
    GrownUntil,
    /// A [`Wide`](super::wide::Wide) and the key.
    Wide,
    /// The expiry, a [`Wide`](super::wide::Wide) and the key.
    WideUntil,
}

impl Form {
    /// Returns the form for this kind of value, with or without an expiry.
    #[inline]
    pub(super) fn until(self, expires: bool) -> Self {
        let both = match self {
            Self::Bytes | Self::BytesUntil => [Self::Bytes, Self::BytesUntil],
            Self::Int | Self::IntUntil => [Self::Int, Self::IntUntil],
            Self::Grown | Self::GrownUntil => [Self::Grown, Self::GrownUntil],
            Self::Wide | Self::WideUntil => [Self::Wide, Self::WideUntil],
        };
        both[usize::from(expires)]
    }
}

/// The head of a wide record has room for the length of a shorter key. The length of any other key
/// stands before the key.
pub(super) const LONG_KEY: usize = u16::MAX as usize;

/// Returns the offset of the key in a wide record whose value ends at offset `end`.
#[inline]
pub(super) fn wide_key_at(end: usize, key: usize) -> usize {
    end + if key < LONG_KEY { 0 } else { size_of::<usize>() }
}

/// Returns the layout for `size` bytes. It has the whole last step, so that a slightly longer value
/// still fits later.
#[inline]
pub(super) fn layout_for(size: usize) -> Layout {
    const { assert!(cells::LARGEST.is_multiple_of(STEP) && WORD == cells::STEP) };
    exact_layout(if size <= cells::LARGEST {
        size.next_multiple_of(STEP)
    } else {
        (size + 7) / STEP * STEP + 8
    })
}

#[inline]
fn exact_layout(size: usize) -> Layout {
    let Ok(layout) = Layout::from_size_align(size, WORD) else {
        unreachable!("a key is there already, so its length is one of memory");
    };
    layout
}

/// Returns uninitialized memory for the record of a key.
#[inline]
pub(super) fn allocate(layout: Layout, key: &[u8]) -> NonNull<u8> {
    match layout.size() {
        size @ ..=cells::LARGEST => cells::allocate(size, slot_of(key)),
        // SAFETY: the size is not zero.
        _ => NonNull::new(unsafe { alloc(layout) }).unwrap_or_else(|| handle_alloc_error(layout)),
    }
}

/// # Safety
/// [`allocate`] must have returned the memory for this layout, and nothing may use it any more.
#[inline]
pub(super) unsafe fn free(memory: NonNull<u8>, layout: Layout) {
    // SAFETY: the size tells where the memory came from.
    unsafe {
        match layout.size() {
            size @ ..=cells::LARGEST => cells::free(memory, size),
            _ => dealloc(memory.as_ptr(), layout),
        }
    }
}

/// Returns the memory that [`allocate`] takes, in bytes.
#[inline]
pub(super) fn allocated(layout: Layout) -> usize {
    if layout.size() <= cells::LARGEST { layout.size() } else { taken(layout.size()) }
}
