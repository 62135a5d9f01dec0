//! Tests of streams.

use std::collections::BTreeMap;

use super::*;
use crate::data::EncodingLimits;
use crate::memory;
use crate::resp::OwnedArgs;

type Shown = (StreamId, Vec<(Vec<u8>, Vec<u8>)>);

fn shown<'a>(entries: impl Iterator<Item = StreamEntry<'a>>) -> Vec<Shown> {
    let text = |(name, value): (crate::data::StrRef<'_>, crate::data::StrRef<'_>)| {
        (name.bytes().into_owned(), value.bytes().into_owned())
    };
    entries.map(|entry| (entry.id, entry.fields().map(text).collect())).collect()
}

/// Returns what a copy of the stream has after it was taken apart.
fn rebuilt(stream: &Stream) -> Option<Stream> {
    let (mut parts, mut builder, mut fits) = (stream.parts(), StreamBuilder::default(), true);
    while parts.hand_over(&mut |part| fits &= builder.add(part).is_some()) {}
    builder.finish().filter(|_| fits)
}

fn append(stream: &mut Stream, id: StreamId, words: &str, limits: &EncodingLimits) {
    stream.entries.append(id, OwnedArgs::new(words.split(' ')).args(), limits);
}

crate::seeded::quickcheck! {
    /// Entries are added, deleted and trimmed like the items of a vector, in blocks of any size.
    fn entries_behave_like_a_vector(steps: Vec<(u8, u8, u8)>, per_block: u8) -> bool {
        let limits = EncodingLimits { stream_entries: usize::from(per_block % 7), ..EncodingLimits::default() };
        let (mut stream, mut plain, mut last) = (Stream::default(), Vec::<Shown>::new(), StreamId::MIN);
        for (what, a, b) in steps {
            let before = (stream.parts(), stream.clone());
            let some = plain.get(usize::from(a) * plain.len() / 256).map_or(last, |(id, _)| *id);
            match what % 8 {
                0..5 => {
                    let ms = last.ms + u64::from(a % 3);
                    last = StreamId { ms, seq: if ms == last.ms { last.seq + 1 } else { 0 } + u64::from(b) };
                    let words = if b % 4 == 0 { format!("item {b} other {a}") } else { format!("item {a}") };
                    append(&mut stream, last, &words, &limits);
                    let words: Vec<Vec<u8>> = words.split(' ').map(|word| word.as_bytes().to_vec()).collect();
                    plain.push((last, words.chunks(2).map(|pair| (pair[0].clone(), pair[1].clone())).collect()));
                }
                5 => {
                    assert_eq!(stream.entries.delete(some), !plain.is_empty());
                    assert!(!stream.entries.delete(some), "it has gone");
                    plain.retain(|(id, _)| *id != some);
                }
                6 => {
                    let keep = match b % 2 {
                        0 => Keep::Newest(usize::from(a) * plain.len() / 256),
                        _ => Keep::From(some),
                    };
                    let len = plain.len();
                    if let Keep::Newest(most) = keep {
                        drop(plain.drain(..len - most));
                    } else {
                        plain.retain(|(id, _)| *id >= some);
                    }
                    assert_eq!(stream.entries.trim(keep, false, 0), len - plain.len());
                }
                _ => {
                    let gone = stream.entries.trim(Keep::From(some), true, usize::from(b % 9));
                    assert!(b % 9 == 0 || gone <= usize::from(b % 9));
                    assert!(plain.drain(..gone).all(|(id, _)| id < some));
                }
            }
            let entries = &stream.entries;
            assert_eq!(shown(entries.range(StreamId::MIN, StreamId::MAX)), plain);
            assert_eq!((entries.len(), entries.last_id()), (plain.len(), last));
            assert_eq!(entries.first_id(), plain.first().map_or(StreamId::MIN, |(id, _)| *id));
            let (start, end) = (some, StreamId { ms: some.ms + u64::from(b % 8), seq: 9 });
            let within: Vec<Shown> =
                plain.iter().filter(|(id, _)| (start..=end).contains(id)).cloned().collect();
            assert_eq!(shown(entries.range(start, end)), within);
            assert!(shown(entries.range_back(start, end)).iter().eq(within.iter().rev()));
            assert_eq!(rebuilt(&stream).as_ref(), Some(&stream));
            // A copy that shares its memory stays as it was.
            let (mut parts, mut builder) = (before.0, StreamBuilder::default());
            while parts.hand_over(&mut |part| assert!(builder.add(part).is_some())) {}
            assert_eq!(builder.finish(), Some(before.1));
        }
        true
    }

    /// Every pending entry belongs to the consumer that got it last.
    fn pending_entries_have_one_consumer(steps: Vec<(u8, u16, u8)>) -> bool {
        let (mut stream, mut plain) = (Stream::default(), BTreeMap::new());
        assert!(stream.add_group(b"g", Group::new(StreamId::MIN, None)));
        assert!(!stream.add_group(b"g", Group::default()));
        for (what, n, consumer) in steps {
            let (id, name) = (StreamId { ms: u64::from(n % 500), seq: 1 }, [b'a' + consumer % 4]);
            let (_, group) = stream.group_mut(b"g").expect("the group");
            match what % 8 {
                0..5 => {
                    group.see_consumer(&name, i64::from(n));
                    group.assign(id, &name, i64::from(n), 1);
                    plain.insert(id, name);
                }
                5 | 6 => assert_eq!(group.acknowledge(id), plain.remove(&id).is_some()),
                _ => {
                    let gone = group.remove_consumer(&name).unwrap_or(0);
                    let before = plain.len();
                    plain.retain(|_, owner| *owner != name);
                    assert_eq!(gone, before - plain.len());
                }
            }
            let all = group.pending(StreamId::MIN).map(|(id, pending)| (id, pending.consumer().to_vec()));
            assert!(all.eq(plain.iter().map(|(id, owner)| (*id, owner.to_vec()))));
            for (name, consumer) in group.consumers() {
                let own = plain.iter().filter(|(_, owner)| owner[..] == *name).map(|(id, _)| *id);
                assert!(consumer.pending(StreamId::MIN).eq(own));
            }
            assert_eq!(rebuilt(&stream).as_ref(), Some(&stream));
        }
        true
    }

    fn damaged_blocks_are_refused_or_read(damage: Vec<(usize, u8)>) -> bool {
        let mut stream = Stream::default();
        for n in 0..9 {
            let words = if n % 4 == 3 { format!("other {n} item x") } else { format!("item {n}") };
            append(&mut stream, StreamId { ms: 5 + n, seq: 7 }, &words, &EncodingLimits::default());
        }
        stream.entries.delete(StreamId { ms: 9, seq: 7 });
        let (first, block) = stream.entries.blocks.first().expect("a block");
        let mut bytes = block.bytes().to_vec();
        let len = bytes.len();
        damage.into_iter().for_each(|(at, byte)| bytes[at % len] = byte);
        let mut builder = StreamBuilder::default();
        if builder.add(StreamPart::Block { first, listpack: &bytes }).is_some() {
            let entries = &builder.stream().entries;
            let all = shown(entries.range(StreamId::MIN, StreamId::MAX));
            assert!(all.is_sorted_by_key(|(id, _)| *id) && all.len() == entries.len());
            assert!(shown(entries.range_back(StreamId::MIN, StreamId::MAX)).iter().eq(all.iter().rev()));
        }
        true
    }
}

#[test]
fn small_entries_take_little_and_all_of_it_is_given_back() {
    const COUNT: u64 = 100_000;
    let (before, limits) = (memory::used(), EncodingLimits::default());
    let mut stream = Stream::default();
    (1..=COUNT).for_each(|ms| append(&mut stream, StreamId { ms, seq: 0 }, "item 12345", &limits));
    let taken = memory::used() - before;
    assert!(taken < COUNT as usize * 14, "{taken} bytes");
    assert_eq!(stream.entries.blocks(), COUNT as usize / 100);
    assert_eq!(stream.entries.trim(Keep::Newest(1), false, 0), COUNT as usize - 1);
    assert!(memory::used() - before < 8192, "{}", memory::used() - before);
    drop(stream);
    assert_eq!(memory::used(), before);
}

#[test]
fn the_first_group_and_its_consumer_take_little() {
    let (before, mut stream) = (memory::used(), Stream::default());
    stream.add_group(b"group", Group::default());
    stream.group_mut(b"group").expect("the group").1.add_consumer(b"consumer", 0);
    let taken = memory::used() - before;
    assert!(taken < 1000, "{taken} bytes");
}

#[test]
fn a_stream_with_many_consumers_is_written_in_parts() {
    let mut stream = Stream::default();
    stream.add_group(b"group", Group::default());
    for n in 0..1000 {
        let (_, group) = stream.group_mut(b"group").expect("the group");
        group.add_consumer(format!("consumer {n}").as_bytes(), 0);
    }
    assert!(stream.is_larger_than(50_000));
}

/// The expected numbers are those of redis-server 7.0.15.
#[test]
fn groups_know_how_far_they_are_behind() {
    let id = |ms| StreamId { ms, seq: 0 };
    let (mut stream, limits) = (Stream::default(), EncodingLimits::default());
    (1..=5).for_each(|ms| append(&mut stream, id(ms), "data a", &limits));
    let mut group = Group::new(id(0), None);
    let mut read = |entries: &Entries, ms| {
        group.note_delivered(entries, id(ms));
        (group.entries_read, group.lag(entries))
    };
    assert_eq!(read(&stream.entries, 0), (None, Some(5)));
    assert_eq!(read(&stream.entries, 1), (Some(1), Some(4)));
    assert_eq!(read(&stream.entries, 2), (Some(2), Some(3)));
    stream.entries.delete(id(4));
    assert_eq!(read(&stream.entries, 3), (None, None), "a gap follows");
    assert_eq!(read(&stream.entries, 5), (Some(5), Some(0)));
    append(&mut stream, id(6), "data a", &limits);
    assert_eq!(read(&stream.entries, 5), (Some(5), Some(1)));
}
