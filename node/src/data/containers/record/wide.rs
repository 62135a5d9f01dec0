//! The values that a record holds as their own type.

use std::any::Any;

use super::head::{WORD, kind, layout_for};
use crate::data::containers::bytes::Bytes;
use crate::data::{Hash, List, Set, Str, Stream, Typed, Value, ValueRef, Zset};
use crate::memory::defrag::Defrag;

/// The most bytes of a collection that are embedded in its record.
pub(super) const EMBEDDED: usize = 128;

/// A value that is not a short string, or whose key is very long.
pub(super) trait Wide: Any + Defrag {
    /// Returns the number by which [`Record::body`](super::Record::body) finds this type.
    fn kind(&self) -> u8;

    fn value(&self) -> ValueRef<'_>;

    /// Returns the value, and leaves an empty one.
    fn take(&mut self) -> Value;

    /// Returns the bytes that may be embedded.
    fn bytes_mut(&mut self) -> Option<&mut Bytes> {
        None
    }
}

impl Wide for Value {
    fn kind(&self) -> u8 {
        kind::VALUE
    }

    fn value(&self) -> ValueRef<'_> {
        self.into()
    }

    fn take(&mut self) -> Value {
        std::mem::replace(self, Self::Str(Str::Int(0)))
    }
}

macro_rules! wide {
    ($($kind:ident: $name:ident($type:ty) $($buffer:ident)?),*) => {$(
        impl Wide for $type {
            fn kind(&self) -> u8 {
                kind::$kind
            }

            fn value(&self) -> ValueRef<'_> {
                ValueRef::$name(self)
            }

            fn take(&mut self) -> Value {
                std::mem::take(self).into_value()
            }

            $(fn bytes_mut(&mut self) -> Option<&mut Bytes> {
                self.$buffer()
            })?
        }
    )*};
}

wide!(HASH: Hash(Hash) buffer, LIST: List(List) buffer, SET: Set(Set) buffer, ZSET: Zset(Zset) buffer);
wide!(STREAM: Stream(Box<Stream>));

/// Returns the bytes of a value if they should be embedded.
pub(super) fn embeddable(value: &mut dyn Wide) -> Option<&mut Bytes> {
    value.bytes_mut().filter(|bytes| !matches!(bytes, Bytes::Inline(..)) && bytes.len() <= EMBEDDED)
}

/// Returns `Head::value` for a wide record whose key ends at `key_end`, with room for embedded bytes.
pub(super) fn kind_and_words(value: &mut dyn Wide, key_end: usize) -> u8 {
    const { assert!(EMBEDDED.div_ceil(WORD) + 1 < 1 << (8 - kind::BITS)) };
    let len = embeddable(value).map_or(0, |bytes| bytes.len());
    let words = layout_for(key_end + len).size() / WORD - key_end.div_ceil(WORD);
    value.kind() | ((words as u8) << kind::BITS)
}
