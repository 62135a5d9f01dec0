//! The released paths of items that have moved. Code of this repository does not use them.

pub(crate) mod clients {
    pub use crate::net::{bind_listener, bind_names};
}

/// These functions return borrowed texts. A collection does not store those of numbers, so they take
/// further memory.
mod data {
    use crate::data::{Element, End, Hash, List, Zset};

    impl List {
        /// Like [`List::elements`], but slow for numbers.
        pub fn iter(&self) -> impl DoubleEndedIterator<Item = &[u8]> + ExactSizeIterator {
            self.elements().map(Element::lend)
        }

        /// Like [`List::elements_in`], but slow for numbers.
        pub fn range(&self, from: usize, to: usize) -> impl DoubleEndedIterator<Item = &[u8]> {
            self.elements_in(from, to).map(Element::lend)
        }

        /// Like [`List::element`], but slow for numbers.
        pub fn get(&self, index: i64) -> Option<&[u8]> {
            self.element(index).map(Element::lend)
        }

        /// Like [`List::get`], for the element at one end.
        pub fn peek(&self, end: End) -> Option<&[u8]> {
            self.get(if end == End::Left { 0 } else { -1 })
        }
    }

    impl Hash {
        /// Like [`Hash::value`], but slow for numbers.
        pub fn get(&self, field: &[u8]) -> Option<&[u8]> {
            self.value(field).map(Element::lend)
        }

        /// Like [`Hash::field_at`], but slow for numbers.
        pub fn at(&self, place: usize) -> Option<(&[u8], &[u8])> {
            self.field_at(place).map(|(field, value)| (field.lend(), value.lend()))
        }

        /// Like [`Hash::fields_at`], but slow for numbers.
        pub fn pick(&self, places: &[usize]) -> Vec<(&[u8], &[u8])> {
            self.fields_at(places).map(|(field, value)| (field.lend(), value.lend())).collect()
        }

        /// Like [`Hash::fields`], but slow for numbers.
        pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
            self.fields().map(|(field, value)| (field.lend(), value.lend()))
        }
    }

    impl Zset {
        /// Like [`Zset::member_at`], but slow for numbers.
        pub fn at(&self, place: usize) -> Option<(&[u8], f64)> {
            self.member_at(place).map(|(member, score)| (member.lend(), score))
        }

        /// Like [`Zset::members_in`], but slow for numbers.
        pub fn range(
            &self,
            from: usize,
            to: usize,
            down: bool,
        ) -> Box<dyn Iterator<Item = (&[u8], f64)> + '_> {
            Box::new(self.members_in(from, to, down).map(|(member, score)| (member.lend(), score)))
        }

        /// Like [`Zset::members`], but slow for numbers.
        pub fn iter(&self) -> Box<dyn Iterator<Item = (&[u8], f64)> + '_> {
            self.range(0, self.len(), false)
        }
    }
}

pub(crate) mod engine {
    pub use crate::net::SocketCache;
    pub use crate::persistence::{
        Aof, Dump, DumpStep, LoadRules, LoadStep, Loaded, Loading, RdbLoad, SaveReport, Saves,
        StreamPosition, load_rdb,
    };
    pub use crate::replication::{Link, Master, Repeater, Replica, Replication, Stage};
}

pub(crate) mod replication {
    use slotproof_model::shard;
    pub use slotproof_model::shard::{Mismatch, Origin, ReplicaData, Start, info_field, progress};

    use crate::replication::seed;

    /// A [`shard::History`] that reads the clock and draws random bits by itself.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct History(pub(crate) shard::History);

    /// Defines methods that only call those of the model.
    macro_rules! same_as_model {
        ($($name:ident($this:ty $(, $arg:ident: $type:ty)*) $(-> $result:ty)?;)*) => {$(
            #[doc = concat!("See [`shard::History::", stringify!($name), "`].")]
            pub fn $name(self: $this $(, $arg: $type)*) $(-> $result)? {
                self.0.$name($($arg),*)
            }
        )*};
    }

    impl History {
        same_as_model! {
            id(&Self) -> &str;
            time(&Self) -> Option<u64>;
            second_id(&Self) -> &str;
            second_offset(&Self) -> i64;
            is_first(&Self) -> bool;
            check(&Self, id: &[u8], offset: i64) -> Result<(), Mismatch>;
            sign_as(&mut Self, name: String);
            adopt(&mut Self, id: &str);
            continue_as(&mut Self, id: &str, position: u64);
            remember(&mut Self, id: &str, position: u64);
            return_at(&mut Self, position: u64) -> bool;
        }

        /// Forgets all ids, as if the server had just started.
        pub fn start_again(&mut self) {
            self.0.start_again(seed());
        }

        /// Replaces the first id by one that comes after the history `loaded` of the files.
        pub fn begin_after(&mut self, loaded: &str) {
            self.0.begin_after(loaded, seed());
        }

        /// Begins a new history, which has nothing in common with the former one.
        pub fn renew(&mut self) {
            self.0.renew(seed());
        }

        /// Continues the history under a new id after `position`.
        pub fn branch(&mut self, position: u64) {
            self.0.branch(position, seed());
        }
    }

    impl Default for History {
        fn default() -> Self {
            Self(shard::History::new(seed()))
        }
    }
}
