//! Keyspace notifications (notify.c). Events are noted here while a command runs, and the server
//! publishes them when it is done.

use super::Keyspace;

/// The kinds of events, each with its letter in `notify-keyspace-events`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u16)]
pub(crate) enum EventKind {
    /// Events of any type: DEL, EXPIRE, RENAME and the like (`g`).
    Generic = 1,
    /// Events of strings (`$`).
    String = 2,
    /// Events of lists (`l`).
    List = 4,
    /// Events of sets (`s`).
    Set = 8,
    /// Events of hashes (`h`).
    Hash = 16,
    /// Events of sorted sets (`z`).
    Zset = 32,
    /// A key expired (`x`).
    Expired = 64,
    /// A key was evicted to free memory (`e`).
    Evicted = 128,
    /// Events of streams (`t`).
    Stream = 256,
    /// Events of types that modules define (`d`).
    Module = 512,
    /// A key was created (`n`).
    New = 1024,
    /// A command read a key that does not exist (`m`).
    Miss = 2048,
}

use EventKind::{Evicted, Expired, Generic, Hash, List, Miss, Module, New, Set, Stream, String, Zset};

/// The letters in the order in which Redis shows them.
const LETTERS: [(u8, EventKind); 12] = [
    (b'g', Generic),
    (b'$', String),
    (b'l', List),
    (b's', Set),
    (b'h', Hash),
    (b'z', Zset),
    (b'x', Expired),
    (b'e', Evicted),
    (b't', Stream),
    (b'd', Module),
    (b'n', New),
    (b'm', Miss),
];

/// The kinds that `A` stands for: all except `n` and `m`.
const ALL: u16 = 0x3ff;

/// Which events are published, and where: the value of `notify-keyspace-events`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Notices {
    kinds: u16,
    /// Events are published on the channel of the key (`K`).
    pub(crate) by_key: bool,
    /// Events are published on the channel of the event (`E`).
    pub(crate) by_event: bool,
}

impl Notices {
    /// Parses the letters. Returns `None` if one is unknown.
    pub(crate) fn parse(letters: &[u8]) -> Option<Self> {
        let mut notices = Self::default();
        for &letter in letters {
            match letter {
                b'A' => notices.kinds |= ALL,
                b'K' => notices.by_key = true,
                b'E' => notices.by_event = true,
                _ => notices.kinds |= LETTERS.iter().find(|(known, _)| *known == letter)?.1 as u16,
            }
        }
        Some(notices)
    }

    /// Returns the letters as CONFIG GET shows them.
    pub(crate) fn letters(self) -> Vec<u8> {
        let all = self.kinds & ALL == ALL;
        let has = |kind: EventKind| self.kinds & kind as u16 != 0;
        let mut letters = Vec::new();
        if all {
            letters.push(b'A');
        }
        letters
            .extend(LETTERS.iter().filter(|(_, kind)| !all && *kind != Miss && has(*kind)).map(|(l, _)| *l));
        letters.extend(self.by_key.then_some(b'K'));
        letters.extend(self.by_event.then_some(b'E'));
        letters.extend(has(Miss).then_some(b'm'));
        letters
    }

    /// Returns the kinds that are published on any channel.
    fn published(self) -> u16 {
        if self.by_key || self.by_event { self.kinds } else { 0 }
    }
}

/// An event: its name and its key.
pub(super) type Event = (&'static str, Box<[u8]>);

/// The events that are not published yet.
#[derive(Debug, Default)]
pub(super) struct Events {
    wanted: u16,
    noted: Vec<Event>,
}

impl Events {
    /// Notes an event, if events of its kind are wanted.
    pub(super) fn note(&mut self, kind: EventKind, name: &'static str, key: &[u8]) {
        if self.wanted & kind as u16 != 0 {
            self.noted.push((name, key.into()));
        }
    }
}

impl Keyspace {
    /// Sets which events are noted.
    pub(crate) fn set_notices(&mut self, notices: Notices) {
        self.events.wanted = notices.published();
    }

    /// Returns whether events of a kind are noted.
    pub(crate) fn notes(&self, kind: EventKind) -> bool {
        self.events.wanted & kind as u16 != 0
    }

    /// Notes an event, if events of its kind are wanted.
    pub(crate) fn note(&mut self, kind: EventKind, name: &'static str, key: &[u8]) {
        self.events.note(kind, name, key);
    }

    /// Returns the events that were noted since the last call, in order.
    pub(crate) fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events.noted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected texts are those of redis-server 7.0.15.
    #[test]
    fn event_letters_have_the_order_of_redis() {
        for (given, shown) in [
            ("AKE", "AKE"),
            ("AmKE", "AKEm"),
            ("g$lshzxetdKE", "AKE"),
            ("KEA", "AKE"),
            ("n", "n"),
            ("Kx", "xK"),
            ("Anm", "Am"),
            ("AKEx", "AKE"),
            ("", ""),
        ] {
            let notices = Notices::parse(given.as_bytes()).map(Notices::letters);
            assert_eq!(notices.as_deref(), Some(shown.as_bytes()), "{given}");
        }
        assert_eq!(Notices::parse(b"KEq"), None);
        assert_eq!(Notices::parse(b"A").map(Notices::published), Some(0), "neither K nor E");
    }
}
