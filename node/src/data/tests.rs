//! Tests of the keyspace.

use std::collections::{BTreeMap, HashMap};

use slotproof_model::key_slot;

use super::*;
use crate::memory;
use crate::resp::OwnedArgs;

fn number(n: usize) -> Value {
    Value::Str(Str::Int(n as i64))
}

fn filled(keys: usize) -> Keyspace {
    let mut keyspace = Keyspace::new();
    for i in 0..keys {
        keyspace.set(format!("k{i}").as_bytes(), number(i), Expiry::Never, 0);
    }
    keyspace
}

#[test]
fn a_slot_is_counted_listed_and_dropped_alone() {
    let mut keyspace = Keyspace::new();
    for i in 0..100 {
        keyspace.set(format!("{{a}}{i}").as_bytes(), number(i), Expiry::At(1000), 0);
        keyspace.set(format!("{{b}}{i}").as_bytes(), number(i), Expiry::At(1000), 0);
    }
    let (a, b) = (key_slot(b"a"), key_slot(b"b"));
    assert_eq!((keyspace.slot_len(a), keyspace.len(), keyspace.expires()), (100, 200, 200));
    assert_eq!(keyspace.drop_slot(a), 100);
    assert_eq!((keyspace.slot_len(a), keyspace.slot_len(b)), (0, 100));
    assert_eq!((keyspace.len(), keyspace.expires()), (100, 100));
    assert_eq!(keyspace.drop_slot(a), 0);
    assert_eq!(keyspace.occupied().iter().collect::<Vec<_>>(), [b]);
}

#[test]
fn clients_learn_that_the_streams_of_a_slot_are_deleted() {
    // Clients wait for as many keys as the slot has, or for more.
    for others in [0, 9] {
        let mut keyspace = Keyspace::new();
        for key in ["{a}s", "{a}t", "{b}s"] {
            keyspace.set(key.as_bytes(), Stream::default().into_value(), Expiry::Never, 0);
        }
        keyspace.set(b"{a}n", number(1), Expiry::Never, 0);
        let others: Vec<String> = (0..others).map(|n| format!("{{a}}{n}")).collect();
        for key in ["{a}s", "{a}n", "{b}s"].into_iter().chain(others.iter().map(String::as_str)) {
            keyspace.add_waiting(key.as_bytes());
        }
        keyspace.drop_slot(key_slot(b"a"));
        let ready = keyspace.take_ready();
        assert_eq!(ready.iter().map(|key| String::from_utf8_lossy(key)).collect::<Vec<_>>(), ["{a}s"]);
    }
}

#[test]
fn the_size_of_a_stream_is_the_memory_that_it_takes() {
    let (mut keyspace, limits) = (filled(1), EncodingLimits::default());
    let (before, mut stream) = (memory::used(), Stream::default());
    stream.add_group(b"group", Group::default());
    for ms in 1..=1000 {
        let id = StreamId { ms, seq: 0 };
        stream.entries.append(id, OwnedArgs::new(["field", "value"]).args(), &limits);
        let (name, (_, group)) = (format!("{ms:0100}"), stream.group_mut(b"group").expect("the group"));
        group.add_consumer(name.as_bytes(), 0);
        group.assign(id, name.as_bytes(), 0, 1);
    }
    keyspace.set(b"{k0}", stream.into_value(), Expiry::Never, 0);
    let (taken, size) = (memory::used() - before, keyspace.size(b"{k0}", 0).expect("a key"));
    assert!(size.abs_diff(taken) < taken / 7, "{size} of {taken} bytes");
}

#[test]
fn the_newest_key_is_listed_first() {
    let mut keyspace = Keyspace::new();
    for key in ["{t}1", "{t}2", "{t}3", "{t}4"] {
        keyspace.set(key.as_bytes(), number(0), Expiry::Never, 0);
    }
    keyspace.remove(b"{t}2", 0);
    keyspace.set(b"{t}5", number(0), Expiry::Never, 0);
    keyspace.set(b"{t}1", number(1), Expiry::Never, 0);
    keyspace.remove(b"{t}5", 0);
    keyspace.set(b"{t}2", number(0), Expiry::Never, 0);
    let keys: Vec<_> = keyspace.keys_in_slot(key_slot(b"t")).map(String::from_utf8_lossy).collect();
    assert_eq!(keys, ["{t}2", "{t}4", "{t}3", "{t}1"]);
}

#[test]
fn a_growing_slot_keeps_its_keys_their_order_and_a_scan() {
    let name = |n: usize| format!("{{t}}{n}").into_bytes();
    let (mut keyspace, mut met, mut cursor) = (Keyspace::new(), Vec::new(), 0);
    for n in 0..6500 {
        keyspace.set(&name(n), number(n), Expiry::Never, 0);
        if n % 3 == 2 {
            assert!(keyspace.delete(&name(n - 2), 0, false));
        }
        if n % 100 == 99 {
            cursor = keyspace.scan_in(None, cursor, 5, |key, _, _| met.push(key.to_vec()));
        }
    }
    assert_eq!(keyspace.scan_in(None, cursor, 9999, |key, _, _| met.push(key.to_vec())), 0);
    let kept: Vec<_> = (0..6500).filter(|n| n % 3 != 0 || *n == 6498).map(name).collect();
    assert!(kept[..60].iter().all(|key| met.contains(key)));
    assert!(keyspace.keys_in_slot(key_slot(b"t")).eq(kept.iter().rev()));
    assert!(kept.iter().all(|key| keyspace.delete(key, 0, false)));
}

#[test]
fn a_huge_slot_is_small_and_keeps_its_order_and_a_scan_while_it_shrinks() {
    let name = |n: usize| format!("{{t}}{n:010}").into_bytes();
    let (mut keyspace, mut met, mut cursor) = (filled(1), Vec::new(), 0);
    assert!(keyspace.delete(b"k0", 0, false));
    let before = memory::used();
    for n in 1..=66_000 {
        keyspace.set(&name(n), Value::Str(Str::Int(i64::MAX)), Expiry::Never, 0);
        // Redis 8.8 takes at least 46 bytes for such a key.
        assert!(n < 60 || memory::used() - before <= n * 46 * 5 / 4, "{n} keys");
    }
    for n in 1..=66_000 {
        match n % 200 {
            0 => cursor = keyspace.scan_in(None, cursor, 20, |key, _, _| met.push(key.to_vec())),
            _ => assert!(keyspace.delete(&name(n), 0, false)),
        }
    }
    assert_eq!(keyspace.scan_in(None, cursor, 9999, |key, _, _| met.push(key.to_vec())), 0);
    let kept: Vec<_> = (200..=66_000).step_by(200).map(name).collect();
    assert!(kept.iter().all(|key| met.contains(key)));
    assert!(keyspace.keys_in_slot(key_slot(b"t")).eq(kept.iter().rev()));
}

#[test]
fn other_threads_hash_keys_as_all_databases_do() {
    let hashed = std::thread::spawn(|| HashedKey::new(b"k")).join().expect("a hash");
    for mut keyspace in [Keyspace::new(), Keyspace::new()] {
        for lazy in [false, true] {
            keyspace.set(b"k", number(1), Expiry::Never, 0);
            let mut found = None;
            keyspace.slots[hashed.slot].candidates(hashed.hash, |record| found = found.or(Some(record)));
            assert_eq!(found.map(Record::key), Some(&b"k"[..]));
            keyspace.clear(lazy);
        }
    }
}

#[test]
fn an_expired_key_is_missing() {
    let mut keyspace = Keyspace::new();
    keyspace.set(b"k", number(1), Expiry::At(10), 0);
    assert!(keyspace.exists(b"k", 10));
    assert!(!keyspace.exists(b"k", 11));
    assert_eq!((keyspace.len(), keyspace.expired()), (1, 0), "looking does not delete");
    assert_eq!(keyspace.use_or_expire(b"k", 11), None);
    assert_eq!((keyspace.len(), keyspace.expires(), keyspace.expired()), (0, 0, 1));
}

#[test]
fn expiries_are_kept_replaced_and_taken_away() {
    let mut keyspace = Keyspace::new();
    keyspace.set(b"k", number(1), Expiry::At(10), 0);
    keyspace.set(b"k", number(2), Expiry::Keep, 0);
    assert_eq!(keyspace.expiry(b"k", 0), Some(Some(10)));
    keyspace.set_expiry(b"k", Some(20), 0);
    assert_eq!(keyspace.expiry(b"k", 0), Some(Some(20)));
    keyspace.set(b"k", number(3), Expiry::Never, 0);
    assert_eq!((keyspace.expiry(b"k", 0), keyspace.expires()), (Some(None), 0));
    keyspace.set_expiry(b"k", Some(i64::MAX), 0);
    assert_eq!(keyspace.expires(), 1);
    keyspace.set_expiry(b"missing", Some(1), 0);
    assert_eq!(keyspace.expires(), 1);
}

#[test]
fn the_active_cycle_is_bounded_and_gets_all() {
    let mut keyspace = Keyspace::new();
    for i in 0..1000 {
        keyspace.set(format!("k{i}").as_bytes(), number(i), Expiry::At(i as i64), 0);
    }
    assert_eq!(keyspace.expire_cycle(500, 100), 100);
    let mut dropped = 100;
    loop {
        match keyspace.expire_cycle(500, 100) {
            0 => break,
            n => dropped += n,
        }
    }
    assert_eq!((dropped, keyspace.len(), keyspace.expires()), (500, 500, 500));
}

/// The cycle does not run here, as if it got no time.
#[test]
#[ignore = "slow"]
fn expired_keys_make_room_for_others_that_expire() {
    for (tag, most) in [("", 20_000), ("{one slot}", 700)] {
        let mut keyspace = Keyspace::new();
        let mut fill = |expires_actively| {
            keyspace.expires_actively = expires_actively;
            for i in 0..100_000 {
                // In each millisecond, a hundred keys get an expiry of 5 ms.
                let (key, now) = (format!("{tag}{i}").into_bytes(), i as i64 / 100);
                let expiry = if i % 2 == 0 { Expiry::At(now + 5) } else { Expiry::Never };
                keyspace.set(&key, number(i), expiry, now);
                keyspace.set_expiry(&key, Some(now + 5), now);
            }
            keyspace.len()
        };
        let left = fill(true);
        assert!(left < most, "{left} keys are left {tag}");
        assert_eq!(fill(false), 100_000);
    }
}

#[test]
fn a_scan_of_a_still_keyspace_meets_each_key_once() {
    let keyspace = filled(5000);
    let mut met: BTreeMap<Vec<u8>, usize> = BTreeMap::new();
    let mut cursor = 0;
    loop {
        cursor = keyspace.scan_in(None, cursor, 7, |k, _, _| *met.entry(k.to_vec()).or_default() += 1);
        if cursor == 0 {
            break;
        }
    }
    assert_eq!(met.len(), 5000);
    assert!(met.values().all(|&n| n == 1));
}

/// RENAME, RESTORE and COPY delete the key that they replace.
#[test]
#[ignore = "slow"]
fn a_scan_meets_keys_that_are_replaced_meanwhile() {
    for keys in [50, 5000] {
        let mut keyspace = Keyspace::new();
        let name = |i: usize| format!("{{one slot}}{i}").into_bytes();
        (0..keys).for_each(|i| keyspace.set(&name(i), number(i), Expiry::Never, 0));
        let (mut met, mut cursor, mut calls) = (std::collections::BTreeSet::new(), 0, 0);
        loop {
            cursor = keyspace.scan_in(None, cursor, 10, |k, _, _| {
                met.insert(k.to_vec());
            });
            calls += 1;
            if cursor == 0 {
                break;
            }
            for i in (calls % 7..keys).step_by(7) {
                keyspace.delete(&name(i), 0, false);
                keyspace.set(&name(i), number(i), Expiry::Never, 0);
            }
        }
        assert_eq!(met.len(), keys);
        assert!(calls <= keys / 10 + 1, "{calls} calls");
    }
}

#[test]
fn keys_that_have_gone_make_no_scan_longer() {
    const KEYS: usize = 50_000;
    let mut keyspace = Keyspace::new();
    let name = |i: usize| format!("{{one slot}}{i}").into_bytes();
    (0..KEYS).for_each(|i| keyspace.set(&name(i), number(i), Expiry::Never, 0));
    (1..KEYS).for_each(|i| assert!(keyspace.delete(&name(i), 0, false)));
    let mut met = Vec::new();
    assert_eq!(keyspace.scan_in(None, 0, 10, |key, _, _| met.push(key.to_vec())), 0, "one call is enough");
    assert_eq!(met, [name(0)]);
}

/// Redis 7.0.15 takes 267 bytes for such a hash, 202 for the sorted set and 810 for the set.
#[test]
fn small_collections_are_packed() {
    let (mut keys, limits) = (Keyspace::new(), EncodingLimits::default());
    let (mut hash, mut zset, mut set) = (Hash::default(), Zset::default(), Set::default());
    for i in 0..10 {
        hash.set(format!("field{i}").as_bytes(), format!("value{i}").as_bytes(), &limits);
        zset.insert(format!("member{i}").as_bytes(), f64::from(i) * 100.0, &limits);
        set.add(format!("member{i}").as_bytes(), &limits);
    }
    let key = b"user:0000000001";
    for (value, most) in [(hash.into_value(), 250), (zset.into_value(), 220), (set.into_value(), 200)] {
        keys.set(key, value, Expiry::Never, 0);
        let size = keys.size(key, 0).expect("it is there");
        assert!(size <= most, "{size} bytes");
    }
}

#[test]
fn a_byte_that_is_appended_to_a_large_string_takes_little() {
    let mut string = Str::new(&vec![b'x'; 100 << 20]);
    let before = memory::used();
    string.grow((100 << 20) + 1).push(b'y');
    let more = memory::used() - before;
    assert!(more <= 2 << 20, "{more} bytes");
}

#[test]
fn a_packed_score_keeps_its_bits() {
    let rare = [f64::INFINITY, f64::MAX, f64::MIN_POSITIVE, 0.1 + 0.2, 3.6e13 + 0.5, 4e13 + 0.5];
    for score in (1..2000).map(|n| f64::from(n * n) / 1e4).chain(rare).flat_map(|it| [it, -it]) {
        let mut zset = Zset::default();
        zset.insert(b"m", score, &EncodingLimits::default());
        assert_eq!(zset.score(b"m").map(f64::to_bits), Some(score.to_bits()));
    }
}

#[test]
fn any_cursor_is_harmless() {
    let keyspace = filled(100);
    for cursor in [1, u64::MAX, 16384 << 32, 16383 << 32 | 0xffff_ffff] {
        keyspace.scan_in(None, cursor, usize::MAX, |_, _, _| {});
    }
}

#[test]
fn some_key_exists() {
    let mut keyspace = filled(10);
    for random in [0, 1, u64::MAX, 0x1234_5678_9abc_def0] {
        assert!(keyspace.some_key(random).is_some());
    }
    keyspace.clear(false);
    assert_eq!(keyspace.some_key(5), None);
}

/// Eviction deletes keys until enough memory is free. Memory that stays allocated would cost more
/// keys.
#[test]
#[ignore = "slow"]
fn memory_is_given_back_with_the_keys() {
    for tag in ["", "{one slot}"] {
        let mut keys = [Keyspace::new()];
        // The first key creates the table of all slots, which stays.
        keys[0].set(b"first", number(0), Expiry::Never, 0);
        let before = memory::used();
        for i in 0..200_000 {
            keys[0].set_string(format!("{tag}key:{i:09}").as_bytes(), b"0123456789", Expiry::Never, 0);
        }
        let full = memory::used() - before;
        let draw = Draw { pick: Pick::Random, volatile: false, samples: 1 };
        let mut candidates = Candidates::default();
        while memory::used() - before > full * 8 / 10 {
            let (_, key) = candidates.next(&keys, draw, 0).expect("a key");
            keys[0].delete(&key, 0, false);
        }
        let left = keys[0].len() * 100 / 200_000;
        assert!(left >= 75, "{left} % of the keys are left in 80 % of the memory {tag}");
    }
}

#[test]
fn a_small_key_and_its_value_are_one_allocation() {
    let mut keyspace = Keyspace::new();
    keyspace.set_string(b"a key of 16 byte", b"its value, of 16", Expiry::Never, 0);
    // The only key of a slot pays for the list of its records.
    assert_eq!(keyspace.size(b"a key of 16 byte", 0), Some(48 + 32));
}

crate::seeded::quickcheck! {
    /// A slot with few or many keys lists them in order and expires them in time. A scan meets all
    /// keys that stay.
    #[ignore = "slow"]
    fn a_slot_is_in_order_however_many_it_holds(first: u8, ops: Vec<(u8, u8)>) -> bool {
        let name = |n: u8| format!("{{t}}{n}").into_bytes();
        let slot = key_slot(b"t");
        let mut keyspace = Keyspace::new();
        let mut plain: Vec<(u8, i64)> = Vec::new();
        // The keys below 40 are never removed.
        let ops = (0..first.max(40)).map(|n| (0, n)).chain(ops);
        let (mut met, mut cursor, mut scanned) = (BTreeMap::new(), 0, false);
        for (i, (op, n)) in ops.enumerate() {
            let expiry = if op % 8 < 2 || n < 40 { i64::MAX } else { i64::from(op) };
            match op % 8 {
                0..4 => {
                    keyspace.set(&name(n), number(i), Expiry::At(expiry), 0);
                    match plain.iter_mut().find(|(k, _)| *k == n) {
                        Some((_, when)) => *when = expiry,
                        None => plain.push((n, expiry)),
                    }
                }
                4 | 5 if n >= 40 => {
                    keyspace.remove(&name(n), 0);
                    plain.retain(|(k, _)| *k != n);
                }
                6 => {
                    keyspace.expire_cycle(i64::from(n), usize::MAX);
                    plain.retain(|(_, when)| *when >= i64::from(n));
                }
                _ if i >= 40 && !scanned => {
                    cursor = keyspace.scan_in(None, cursor, 9, |k, _, _| *met.entry(k.to_vec()).or_insert(0) += 1);
                    scanned = cursor == 0;
                }
                _ => {}
            }
            let listed = keyspace.keys_in_slot(slot).map(<[u8]>::to_vec);
            assert!(listed.eq(plain.iter().rev().map(|(n, _)| name(*n))));
        }
        while !scanned {
            cursor = keyspace.scan_in(None, cursor, 9, |k, _, _| *met.entry(k.to_vec()).or_insert(0) += 1);
            scanned = cursor == 0;
        }
        (0..40).all(|n| met.contains_key(&name(n)))
    }

    /// Operations on a few keys have the results of a plain map. A scan that runs meanwhile meets
    /// every key that exists all the time.
    fn a_keyspace_behaves_like_a_map(ops: Vec<(u8, u8)>) -> bool {
        let mut keyspace = Keyspace::new();
        let mut plain: HashMap<Vec<u8>, usize> = HashMap::new();
        let stays: Vec<Vec<u8>> = (0..20).map(|i| format!("{{{}}}stays{i}", i % 3).into_bytes()).collect();
        for key in &stays {
            keyspace.set(key, number(0), Expiry::Never, 0);
            plain.insert(key.clone(), 0);
        }
        let mut met = Vec::new();
        let (mut cursor, mut ended) = (0, false);
        for (i, (op, which)) in ops.into_iter().enumerate() {
            let key = format!("{{{}}}k{}", which % 3, which % 16).into_bytes();
            match op % 4 {
                0 => {
                    keyspace.set(&key, number(i), Expiry::Never, 0);
                    plain.insert(key, i);
                }
                1 => {
                    let (mine, theirs) = (keyspace.remove(&key, 0), plain.remove(&key));
                    assert_eq!(mine, theirs.map(number));
                }
                2 => {
                    let theirs = plain.get(&key).map(|&n| number(n));
                    assert_eq!(keyspace.use_or_expire(&key, 0).map(ValueRef::to_value), theirs);
                }
                _ if !ended => {
                    cursor = keyspace.scan_in(None, cursor, 2, |k, _, _| met.push(k.to_vec()));
                    ended = cursor == 0;
                }
                _ => {}
            }
        }
        while !ended {
            cursor = keyspace.scan_in(None, cursor, 2, |k, _, _| met.push(k.to_vec()));
            ended = cursor == 0;
        }
        let counted: usize = keyspace.occupied().iter().map(|s| keyspace.slot_len(s)).sum();
        stays.iter().all(|k| met.contains(k))
            && keyspace.len() == plain.len()
            && counted == plain.len()
            && keyspace.iter().count() == plain.len()
    }
}

#[test]
fn an_expired_key_is_deleted_hidden_or_kept() {
    let mut keyspace = Keyspace::new();
    let expire = |keyspace: &mut Keyspace| {
        keyspace.set(b"k", number(1), Expiry::At(10), 0);
        (
            keyspace.use_or_expire(b"k", 20).is_some(),
            keyspace.exists(b"k", 20),
            keyspace.expire_cycle(20, 9),
            keyspace.len(),
        )
    };
    assert_eq!(keyspace.set_overdue(Overdue::Hidden), Overdue::Dropped);
    assert_eq!(expire(&mut keyspace), (false, false, 0, 1));
    assert!(keyspace.remove(b"k", 20).is_none());
    keyspace.set(b"k", number(2), Expiry::Keep, 20);
    assert_eq!(keyspace.expiry(b"k", 20), Some(None), "the hidden key has made room");
    keyspace.set_overdue(Overdue::Kept);
    assert_eq!(expire(&mut keyspace), (true, true, 0, 1));
    keyspace.set(b"k", number(3), Expiry::Keep, 20);
    assert_eq!(keyspace.expiry(b"k", 20), Some(Some(10)));
    assert!(keyspace.remove(b"k", 20).is_some());
    keyspace.clear(false);
    assert_eq!(keyspace.set_overdue(Overdue::Dropped), Overdue::Kept);
    assert_eq!(expire(&mut keyspace), (false, false, 0, 0));
}

#[test]
fn defragmenting_changes_no_value_and_no_size() {
    let (mut keyspace, limits, mut written) = (Keyspace::new(), EncodingLimits::default(), Vec::new());
    for (count, width) in [(1, 1), (3, 8), (10, 8), (30, 20), (20, 300), (600, 12)] {
        let (mut hash, mut list, mut set, mut zset, mut stream) =
            <(Hash, List, Set, Zset, Stream)>::default();
        for n in 1..=count {
            let member = format!("{n:0width$}").into_bytes();
            hash.set(&member, b"v", &limits);
            list.push(End::Right, &member);
            set.add(&member, &limits);
            zset.insert(&member, n as f64, &limits);
            stream.entries.append(StreamId { ms: n, seq: 0 }, OwnedArgs::new([&member; 2]).args(), &limits);
        }
        written.extend([hash.into_value(), list.into_value(), set.into_value(), zset.into_value()]);
        written.extend([stream.into_value(), Value::string(&vec![b'v'; width * count as usize])]);
    }
    written.extend((0..4200).map(number));
    let key = |n: usize| format!("{{a}}{n}").into_bytes();
    for (n, value) in written.iter().enumerate() {
        keyspace.set(&key(n), value.clone(), Expiry::At(5), 0);
        keyspace.set(format!("{{b}}{n}").as_bytes(), value.clone(), Expiry::Never, 0);
    }
    keyspace.drop_slot(key_slot(b"b"));
    let (before, mut cursor) = (memory::balance(), DefragCursor::default());
    while keyspace.defrag_step(&mut cursor) {}
    assert_eq!(memory::balance(), before);
    for (n, value) in written.iter().enumerate() {
        assert_eq!(keyspace.get_even_expired(&key(n)), Some((value.into(), Some(5))));
    }
    assert_eq!(keyspace.expire_cycle(6, usize::MAX), written.len());
}
