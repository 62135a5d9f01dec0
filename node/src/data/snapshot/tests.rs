//! Tests of snapshots.

use std::collections::BTreeMap;

use super::super::{
    EncodingLimits, End, Expiry, Group, Hash, Keep, List, Set, Stream, StreamBuilder, StreamId, Typed, Zset,
};
use super::large::LARGE;
use super::*;
use crate::resp::OwnedArgs;

#[derive(Debug)]
struct Taken {
    keys: BTreeMap<Vec<u8>, (Value, Option<i64>)>,
    /// A large value that is not complete.
    open: Option<Open>,
    kept: isize,
    room: usize,
    most: usize,
}

#[derive(Debug)]
struct Open {
    key: Vec<u8>,
    value: Value,
    /// The value, if it is a stream.
    stream: StreamBuilder,
    expiry: Option<i64>,
    outline: Outline,
}

impl Default for Taken {
    fn default() -> Self {
        Self { keys: BTreeMap::new(), open: None, kept: 0, room: 0, most: usize::MAX }
    }
}

impl SnapshotSink for Taken {
    fn add_key(&mut self, key: &[u8], value: ValueRef<'_>, expiry: Option<i64>, used: Option<UseNote>) {
        assert_eq!(used, Some(UseNote::IdleSeconds(0)));
        assert_eq!(self.keys.insert(key.to_vec(), (value.to_value(), expiry)), None, "each key once");
        self.room = self.room.saturating_sub(1);
    }

    fn start_value(&mut self, key: &[u8], outline: Outline, expiry: Option<i64>, used: Option<UseNote>) {
        assert_eq!(used, Some(UseNote::IdleSeconds(0)));
        let value = match outline {
            Outline::Str(_) => Value::Str(Str::Fixed(Box::default())),
            Outline::List(_) => List::default().into_value(),
            Outline::Set(_) => Set::default().into_value(),
            Outline::Hash(_) => Hash::default().into_value(),
            Outline::Zset(_) => Zset::default().into_value(),
            Outline::Stream(_) => Stream::default().into_value(),
        };
        let open = Open { key: key.to_vec(), value, stream: StreamBuilder::default(), expiry, outline };
        assert!(self.open.replace(open).is_none(), "one after the other");
    }

    fn add_part(&mut self, part: ValuePart<'_>) {
        let limits = EncodingLimits::default();
        let open = self.open.as_mut().expect("a value");
        match (part, &mut open.value) {
            (ValuePart::Bytes(bytes), Value::Str(Str::Fixed(text))) => {
                *text = [&**text, bytes].concat().into();
            }
            (ValuePart::Elements(some), Value::List(list)) => {
                some.elements().for_each(|element| list.push(End::Right, element));
            }
            (ValuePart::Member(member), Value::Set(set)) => assert!(set.add(member, &limits)),
            (ValuePart::Field(field, value), Value::Hash(hash)) => {
                assert!(hash.set(field, value, &limits));
            }
            (ValuePart::Scored(member, score), Value::Zset(zset)) => {
                assert_eq!(zset.insert(member, score, &limits), None);
            }
            (ValuePart::Stream(part), Value::Stream(_)) => open.stream.add(part).expect("the next part"),
            (part, value) => panic!("{part:?} for {value:?}"),
        }
        self.room = self.room.saturating_sub(1);
    }

    fn end_value(&mut self) {
        let Open { key, mut value, mut stream, expiry, outline } = self.open.take().expect("a value");
        if let Value::Stream(whole) = &mut value {
            **whole = stream.finish().expect("a whole stream");
        }
        if !matches!(outline, Outline::List(_)) {
            assert_eq!(Outline::of((&value).into()), outline, "the size came first");
        }
        assert_eq!(self.keys.insert(key, (value, expiry)), None, "each key once");
    }

    fn note_kept(&mut self, more: isize) {
        self.kept += more;
        assert!(self.kept >= 0);
    }

    fn wants_kept(&self) -> bool {
        self.kept > 500
    }

    fn is_full(&self) -> bool {
        self.room == 0
    }

    fn is_cut(&self) -> bool {
        self.keys.len() > self.most
    }
}

fn all(keys: &Keyspace) -> BTreeMap<Vec<u8>, (Value, Option<i64>)> {
    keys.iter().map(|(key, value, expiry)| (key.to_vec(), (value.to_value(), expiry))).collect()
}

crate::seeded::quickcheck! {
    /// A snapshot contains the keys of its start, whatever changes meanwhile, in slots with one,
    /// with few and with many keys.
    fn a_snapshot_has_the_keys_of_its_start(changes: Vec<(u8, u8, u8)>, steps: u8) -> bool {
        // These two slots come first, so keys change while they are partly handed over.
        let tags = ["{3560}", "{22179}", ""];
        let name = |n: u8| format!("{}{n}", tags[usize::from(n >= 150) + usize::from(n >= 225)]).into_bytes();
        let mut keys = Keyspace::new();
        for n in (0..=250).filter(|n| n % 10 != 0) {
            let expiry = if n % 3 == 0 { Expiry::At(i64::from(n)) } else { Expiry::Never };
            keys.set(&name(n), Value::string(&[n]), expiry, 0);
        }
        let before = all(&keys);
        let taken = Arc::new(Mutex::new(Taken::default()));
        keys.start_snapshot(7, taken.clone(), Some(0));
        for (what, key, value) in changes {
            let (key, now) = (name(key), i64::from(value));
            match what % 9 {
                8 if value < 20 => keys.clear(key[0] % 2 == 0),
                0 | 1 => keys.set(&key, Value::string(&[value]), Expiry::At(200), now),
                2 => drop(keys.remove(&key, now)),
                3 => keys.set_expiry(&key, Some(500), now),
                4 => drop(keys.expire_cycle(now, 3)),
                5 if value < 40 => drop(keys.drop_slot(key_slot(&key))),
                5 => drop(keys.rename(&key, &name(value), Expiry::Never, now)),
                6 => drop(keys.get_mut(&key, now).map(|v| *v = Value::string(b"other"))),
                _ => drop(keys.use_or_expire(&key, now)),
            }
            taken.lock().expect("no panic").room = usize::from(steps % 5);
            if keys.go_on_with_snapshot(7) != Progress::More {
                break;
            }
        }
        taken.lock().expect("no panic").room = usize::MAX;
        let ended = keys.go_on_with_snapshot(7);
        matches!(ended, Progress::Done | Progress::Lost) && taken.lock().expect("no panic").keys == before
    }
}

const LARGE_KEYS: [&[u8]; 6] = [b"hash", b"set", b"zset", b"list", b"stream", b"text"];

/// Adds an entry to a stream. A group delivers every third one.
fn add_entry(stream: &mut Stream, text: &[u8]) {
    let id = stream.entries.last_id().successor().expect("an id");
    stream.entries.append(id, OwnedArgs::new([b"item", text]).args(), &EncodingLimits::default());
    if id.seq.is_multiple_of(3)
        && let Some((_, group)) = stream.group_mut(b"group")
    {
        group.see_consumer(b"consumer", 5);
        group.assign(id, b"consumer", 5, 1);
    }
}

/// Returns a keyspace with a large value of each type.
fn large_values() -> Keyspace {
    let (mut keys, limits) = (Keyspace::new(), EncodingLimits::default());
    let (mut hash, mut set, mut zset) = (Hash::default(), Set::default(), Zset::default());
    let (mut list, mut stream) = (List::default(), Stream::default());
    stream.add_group(b"group", Group::default());
    for n in 0..1500 {
        let member = n.to_string().into_bytes();
        hash.set(&member, b"value", &limits);
        set.add(&member, &limits);
        zset.insert(&member, f64::from(n % 9), &limits);
        list.push(End::Right, member.repeat(300));
        add_entry(&mut stream, &member.repeat(300));
    }
    let text = Value::string(&b"x".repeat(LARGE + 1));
    let (list, stream) = (list.into_value(), stream.into_value());
    let values = [hash.into_value(), set.into_value(), zset.into_value(), list, stream, text];
    for (key, value) in LARGE_KEYS.iter().zip(values) {
        keys.set(key, value, Expiry::At(9), 0);
    }
    keys
}

/// Changes a large value, or its key.
fn change(keys: &mut Keyspace, (what, n, m): (u8, u16, u8)) {
    let (limits, member, n) = (EncodingLimits::default(), (n % 2000).to_string(), usize::from(n));
    let (member, key) = (member.as_bytes(), LARGE_KEYS[usize::from(m) % LARGE_KEYS.len()]);
    if let Ok(Some(hash)) = keys.typed_mut::<Hash>(b"hash", 0) {
        match what % 3 {
            0 => drop(hash.remove(member)),
            _ => drop(hash.set(member, &[m], &limits)),
        }
    }
    if let Ok(Some(set)) = keys.typed_mut::<Set>(b"set", 0) {
        match what % 2 {
            0 => drop(set.remove(member)),
            _ => drop(set.add(member, &limits)),
        }
    }
    if let Ok(Some(zset)) = keys.typed_mut::<Zset>(b"zset", 0) {
        match what % 5 {
            0 => drop(zset.remove(member)),
            1 => drop(zset.remove_range(n % 1500, n % 1500 + usize::from(m))),
            _ => drop(zset.insert(member, f64::from(m % 12), &limits)),
        }
    }
    if let Ok(Some(stream)) = keys.typed_mut::<Stream>(b"stream", 0) {
        let id = StreamId { ms: 0, seq: n as u64 };
        match what % 5 {
            0 => drop(stream.entries.delete(id)),
            1 => drop(stream.entries.trim(Keep::Newest(1500 - n % 1500), false, 0)),
            2 => drop(stream.group_mut(b"group").map(|(_, group)| group.acknowledge(id))),
            _ => add_entry(stream, member),
        }
    }
    match what % 32 {
        0 => drop(keys.delete(key, 0, m % 2 == 0)),
        1 => drop(keys.remove(key, 0)),
        2 => drop(keys.rename(key, LARGE_KEYS[n % LARGE_KEYS.len()], Expiry::Never, 0)),
        3 => keys.set(key, Value::string(b"small"), Expiry::Never, 0),
        4 => drop(keys.drop_slot(key_slot(key))),
        5 if m < 50 => keys.clear(m % 2 == 0),
        6 => {
            if let Some(Value::Str(text)) = keys.get_mut(b"text", 0) {
                *text = Str::Fixed(b"y".repeat(LARGE + 1).into());
            }
        }
        _ => {
            if let Ok(Some(list)) = keys.typed_mut::<List>(b"list", 0) {
                list.insert(n % (list.len() + 1), member);
            }
        }
    }
}

crate::seeded::quickcheck! {
    /// Large values arrive in parts, and as they were when the snapshot began. A second snapshot
    /// begins in between.
    #[ignore = "slow"]
    fn a_snapshot_has_large_values_as_they_were(changes: Vec<(u8, u16, u8)>, room: usize) -> bool {
        let mut keys = large_values();
        let mut snapshots = Vec::new();
        let half = changes.len() / 2;
        for (i, change_of) in changes.into_iter().enumerate() {
            if i == 0 || i == half {
                let taken = Arc::new(Mutex::new(Taken::default()));
                keys.start_snapshot(i as u64, taken.clone(), Some(0));
                snapshots.push((i as u64, all(&keys), taken));
            }
            change(&mut keys, change_of);
            for (id, _, taken) in &snapshots {
                lock(taken).room = room % 50;
                keys.go_on_with_snapshot(*id);
            }
        }
        snapshots.into_iter().all(|(id, before, taken)| {
            lock(&taken).room = usize::MAX;
            assert_ne!(keys.go_on_with_snapshot(id), Progress::More);
            let taken = lock(&taken);
            assert_eq!((taken.open.is_none(), taken.kept), (true, 0));
            taken.keys == before
        })
    }
}

#[test]
fn a_write_hands_over_only_its_own_key() {
    for count in [2, 64, 88, 89, 5000] {
        let (mut keys, name) = (Keyspace::new(), |n: usize| format!("{{tag}}{n}").into_bytes());
        (0..count).for_each(|n| keys.set_string(&name(n), b"old", Expiry::Never, 0));
        let (before, taken) = (all(&keys), Arc::new(Mutex::new(Taken::default())));
        keys.start_snapshot(1, taken.clone(), Some(0));
        let handed = || Vec::from_iter(lock(&taken).keys.keys().cloned());
        keys.set_string(&name(count), b"new", Expiry::Never, 0);
        assert!(handed().is_empty());
        keys.set_expiry(&name(0), Some(9), 0);
        keys.delete(&name(0), 0, false);
        assert_eq!(handed(), [name(0)]);
        // The removal has given this key another place.
        keys.set_string(&name(count - 1), b"new", Expiry::Never, 0);
        keys.delete(&name(count), 0, false);
        assert_eq!(handed(), [name(0), name(count - 1)]);
        lock(&taken).room = usize::MAX;
        assert_eq!(keys.go_on_with_snapshot(1), Progress::Done);
        assert_eq!(lock(&taken).keys, before);
    }
}

#[test]
fn an_owed_key_may_move_to_a_place_that_the_snapshot_has_passed() {
    let (mut keys, name) = (Keyspace::new(), |n: usize| format!("{{tag}}{n}").into_bytes());
    (0..300).for_each(|n| keys.set_string(&name(n), b"old", Expiry::Never, 0));
    let (before, taken) = (all(&keys), Arc::new(Mutex::new(Taken { room: 200, ..Taken::default() })));
    keys.start_snapshot(1, taken.clone(), Some(0));
    assert_eq!(keys.go_on_with_snapshot(1), Progress::More);
    (0..50).for_each(|n| assert!(keys.delete(&name(n), 0, false)));
    assert_eq!(std::mem::replace(&mut lock(&taken).room, usize::MAX), 0);
    assert_eq!(keys.go_on_with_snapshot(1), Progress::Done);
    assert_eq!(lock(&taken).keys, before);
}

#[test]
fn a_snapshot_ends_if_its_receiver_gets_too_much() {
    let mut keys = Keyspace::new();
    (0..100u8).for_each(|n| {
        keys.set(format!("{{tag}}{n}").as_bytes(), Value::string(&[n]), Expiry::Never, 0);
    });
    let few = Arc::new(Mutex::new(Taken { most: 10, ..Taken::default() }));
    let many = Arc::new(Mutex::new(Taken { most: 100, ..Taken::default() }));
    keys.start_snapshot(1, few.clone(), Some(0));
    keys.start_snapshot(2, many.clone(), Some(0));
    keys.set(b"other", Value::string(b""), Expiry::Never, 0);
    assert_eq!((few.lock().expect("no panic").keys.len(), many.lock().expect("no panic").keys.len()), (0, 0));
    keys.drop_slot(key_slot(b"tag"));
    assert_eq!(
        (few.lock().expect("no panic").keys.len(), many.lock().expect("no panic").keys.len()),
        (11, 100)
    );
    assert_eq!(keys.go_on_with_snapshot(1), Progress::Lost);
    assert_eq!(keys.go_on_with_snapshot(2), Progress::Done);
}

#[test]
fn a_snapshot_survives_flushall_and_swapdb() {
    let (mut keys, mut other) = (Keyspace::new(), Keyspace::new());
    keys.set(b"k", Value::string(b"v"), Expiry::Never, 0);
    let [first, second] = [1, 2].map(|id| {
        let taken = Arc::new(Mutex::new(Taken::default()));
        keys.start_snapshot(id, taken.clone(), Some(0));
        taken
    });
    assert_eq!(keys.go_on_with_snapshot(1), Progress::More);
    keys.clear(false);
    keys.set(b"l", Value::string(b"v"), Expiry::Never, 0);
    keys.swap(&mut other, 0);
    assert!(other.has_snapshot(1, false) && !keys.has_snapshot(1, false), "it went with the keys");
    for (id, taken) in [(1, first), (2, second)] {
        taken.lock().expect("no panic").room = 9;
        assert_eq!(other.go_on_with_snapshot(id), Progress::Done);
        assert_eq!(taken.lock().expect("no panic").keys.keys().collect::<Vec<_>>(), [b"k"]);
    }
    assert!(other.deleted_slots.is_empty());
    assert_eq!(other.go_on_with_snapshot(1), Progress::Lost);
}
