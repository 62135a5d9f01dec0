//! SORT and SORT_RO (sort.c).

use std::borrow::Cow;
use std::cell::{OnceCell, RefCell};
use std::cmp::Ordering;

use slotproof_model::{RequestKind, Route, RouteTable, Slot, hash_tag, key_slot};

use super::collections::{Outcome, Refusal, int, propagate_stored};
use super::{Spec, strings::as_string, text};
use crate::data::{End, EventKind, Hash, Keyspace, List, Overdue, Typed, ValueRef};
use crate::engine::Call;
use crate::resp::{Args, parse_c_double};

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[
    Spec::new(
        "sort",
        -2,
        "write denyoom movablekeys",
        "write set sortedset list slow dangerous",
        checked!(sort),
    )
    .keys(1, 1, 1, "RO access")
    .elsewhere(&["RO access", "OW update"])
    .about("generic", "1.0.0", "Sorts the elements of a list, set or sorted set."),
    Spec::new(
        "sort_ro",
        -2,
        "readonly movablekeys",
        "read set sortedset list slow dangerous",
        checked!(sort_ro),
    )
    .keys(1, 1, 1, "RO access")
    .elsewhere(&["RO access"])
    .about("generic", "7.0.0", "Sorts the elements of a list, set or sorted set, and stores nothing."),
];

/// The options of a request.
struct Request<'a> {
    down: bool,
    alpha: bool,
    limit: (i64, i64),
    by: Option<&'a [u8]>,
    /// Whether nothing is sorted, because the pattern of BY has no `*`.
    unsorted: bool,
    get: Vec<&'a [u8]>,
    /// Whether there is a GET, or a BY with `*`.
    has_patterns: bool,
    store: Option<&'a [u8]>,
}

impl<'a> Request<'a> {
    fn parse(args: Args<'a>, readonly: bool, cluster: bool, reads_any_key: bool) -> Result<Self, Refusal> {
        let mut request = Self {
            down: false,
            alpha: false,
            limit: (0, -1),
            by: None,
            unsorted: false,
            get: Vec::new(),
            has_patterns: false,
            store: None,
        };
        let mut accept = |option: &str, pattern: &[u8]| {
            request.has_patterns = true;
            let why = if cluster && pattern != b"#" && slot_of_pattern(pattern) != Some(key_slot(&args[1])) {
                "in Cluster mode when keys formed by the pattern may be in different slots"
            } else if !reads_any_key {
                "due to insufficient ACL permissions"
            } else {
                return Ok(());
            };
            Err(format!("{option} option of SORT denied {why}."))
        };
        let mut i = 2;
        while i < args.len() {
            if args.is(i, "asc") {
                request.down = false;
            } else if args.is(i, "desc") {
                request.down = true;
            } else if args.is(i, "alpha") {
                request.alpha = true;
            } else if args.is(i, "limit") && i + 2 < args.len() {
                request.limit = (int(&args[i + 1])?, int(&args[i + 2])?);
                i += 2;
            } else if let Some(value) = args.get(i + 1) {
                if !readonly && args.is(i, "store") {
                    request.store = Some(value);
                } else if args.is(i, "by") {
                    request.by = Some(value);
                    if !value.contains(&b'*') {
                        request.unsorted = true;
                    } else {
                        accept("BY", value)?;
                    }
                } else if args.is(i, "get") {
                    accept("GET", value)?;
                    request.get.push(value);
                } else {
                    return Err(text::SYNTAX.into());
                }
                i += 1;
            } else {
                return Err(text::SYNTAX.into());
            }
            i += 1;
        }
        Ok(request)
    }

    /// Returns the range of elements that LIMIT selects from `len` elements.
    fn part(&self, len: usize) -> (usize, usize) {
        let (start, count) = self.limit;
        let start = usize::try_from(start).unwrap_or(0).min(len);
        (start, usize::try_from(count).map_or(len, |count| start.saturating_add(count).min(len)))
    }
}

/// Returns the slot of all keys that a pattern can form, if there is one. Redis and Valkey look for a
/// hash tag only before the first special character of a glob.
fn slot_of_pattern(pattern: &[u8]) -> Option<Slot> {
    let fixed = pattern.split(|byte| b"*?[\\".contains(byte)).next()?;
    (fixed.len() == pattern.len() || hash_tag(fixed).len() < fixed.len()).then(|| key_slot(fixed))
}

/// An element of the collection. Only the numbers of a small set have to be copied.
type Element<'a> = Cow<'a, [u8]>;

fn sort(call: &mut Call<'_>) -> Outcome {
    run(call, false)
}

fn sort_ro(call: &mut Call<'_>) -> Outcome {
    run(call, true)
}

fn run(call: &mut Call<'_>, readonly: bool) -> Outcome {
    let args = call.args;
    let mut request =
        Request::parse(args, readonly, call.control.cluster_enabled(), call.may_read_every_key())?;
    let now = call.data.now_ms;
    let is_defined = request.store.is_some() || call.session().in_script;
    let repeats = call.session().repeats;
    let exists = call.data.read(&args[1]).is_some();
    let db = &*call.data.db();
    // A linearizable master misses only what it deletes, because its successor may have a slower clock.
    let deletes_expired = call.control.commit.gate.deletes_expired();
    let clock = if deletes_expired && db.overdue() == Overdue::Hidden { i64::MIN } else { now };
    let expired = deletes_expired.then(RefCell::default);
    let others = OtherKeys { db, now: clock, missing: OnceCell::new(), expired };
    let value = db.get_even_expired(&args[1]).filter(|_| exists).map(|(value, _)| value);
    let (mut elements, ordered): (Vec<Element<'_>>, bool) = match value {
        None => (Vec::new(), true),
        Some(ValueRef::List(list)) => (list.elements().map(Cow::from).collect(), true),
        Some(ValueRef::Zset(zset)) => (zset.members().map(|(m, _)| m.into()).collect(), true),
        Some(ValueRef::Set(set)) => (set.iter().collect(), false),
        Some(ValueRef::Str(_) | ValueRef::Hash(_) | ValueRef::Stream(_)) => {
            return Err(text::WRONG_TYPE.into());
        }
    };
    if request.unsorted && !ordered && is_defined {
        // A stored result must have a defined order. As in Redis, scripts get this order too.
        (request.unsorted, request.alpha, request.by) = (false, true, None);
    }
    if !request.unsorted {
        elements = sorted(&others, &request, elements)?;
    } else if request.down && ordered {
        elements.reverse();
    }
    let (from, to) = request.part(elements.len());
    let part = &elements[from..to];
    let values: Vec<Option<Element<'_>>> = if request.get.is_empty() {
        part.iter().map(|e| Some(Cow::Borrowed(&**e))).collect()
    } else {
        part.iter().flat_map(|e| request.get.iter().map(|p| others.lookup(p, e).map(Cow::Owned))).collect()
    };
    if let Some(routes) = call.control.routes.as_ref().filter(|_| request.has_patterns && !repeats) {
        let (slot, misses_key) = (key_slot(&args[1]), others.missing.get().is_some());
        match call.control.splits.table.serves_patterns(slot, misses_key).filter(|_| deletes_expired) {
            Some(true) => {}
            Some(false) => return Err(try_again(routes)),
            None => others.check_route(routes, &args[1])?,
        }
    }
    // With patterns, the result depends on which other keys have expired, and on the order of a set in
    // memory. A cluster node of Redis 7.0 also refuses patterns, and the journal of a hand-over has only
    // the keys that a request names.
    if let Some(key) = request.store.filter(|_| request.has_patterns) {
        let words = values.iter().map(|value| value.as_deref().unwrap_or_default());
        propagate_stored(&mut call.control.propagation, b"RPUSH", key, words);
    }
    let expired = others.expired.unwrap_or_default().into_inner();
    match request.store {
        None => {
            call.reply.array(values.len());
            for value in values {
                match value {
                    Some(value) => call.reply.bulk(value),
                    None => call.reply.null(),
                }
            }
        }
        Some(key) => {
            let mut list = List::default();
            call.reply.len(values.len());
            values.into_iter().for_each(|value| list.push(End::Right, value.unwrap_or_default()));
            call.data.store(key, list, (EventKind::List, "sortstore"));
        }
    }
    for key in &expired {
        call.data.db().get_or_expire(key, now);
        call.data.db().expire_all_fields(key, now);
    }
    Ok(())
}

fn sorted<'a>(
    others: &OtherKeys<'_>,
    request: &Request<'_>,
    mut elements: Vec<Element<'a>>,
) -> Result<Vec<Element<'a>>, Refusal> {
    let directed = |order: Ordering| if request.down { order.reverse() } else { order };
    match (request.alpha, request.by) {
        (true, None) => {
            elements.sort_unstable_by(|a, b| directed(a.cmp(b)));
            Ok(elements)
        }
        (true, Some(pattern)) => {
            let mut items: Vec<_> = elements.into_iter().map(|e| (others.lookup(pattern, &e), e)).collect();
            // Elements with equal texts keep their order.
            items.sort_by(|(a, _), (b, _)| directed(a.cmp(b)));
            Ok(items.into_iter().map(|(_, element)| element).collect())
        }
        (false, pattern) => {
            let mut items = Vec::with_capacity(elements.len());
            for element in elements {
                let by = pattern.map(|pattern| others.lookup(pattern, &element));
                let weight = by.as_ref().map_or(Some(&*element), Option::as_deref);
                // As in Redis, a missing or empty weight counts as zero.
                let number = weight.map_or(Some(0.0), parse_c_double);
                items.push((number.ok_or("One or more scores can't be converted into double")?, element));
            }
            items.sort_unstable_by(|a, b| directed(a.partial_cmp(b).unwrap_or(Ordering::Equal)));
            Ok(items.into_iter().map(|(_, element)| element).collect())
        }
    }
}

fn try_again(routes: &RouteTable) -> Refusal {
    format!("-{}", routes.error_text(Route::TryAgain, false).unwrap_or_default()).into()
}

/// Reads the keys that patterns form.
struct OtherKeys<'a> {
    db: &'a Keyspace,
    now: i64,
    /// The first of them that does not exist.
    missing: OnceCell<Vec<u8>>,
    /// Those that have expired, or that have a field which has expired, if they must be deleted.
    expired: Option<RefCell<Vec<Vec<u8>>>>,
}

impl OtherKeys<'_> {
    /// Refuses the request as one with several keys if a missing key may be at the other end of a move.
    fn check_route(&self, routes: &RouteTable, sorted: &[u8]) -> Outcome {
        let Some(missing) = self.missing.get() else { return Ok(()) };
        // The route of the sorted key has checked what the client may do here.
        let kind = RequestKind { asking: true, readonly: true, ..RequestKind::default() };
        match routes.route(kind, [sorted, missing], |key| key_slot(key), |key| *key == sorted) {
            Route::Serve => Ok(()),
            _ => Err(try_again(routes)),
        }
    }

    /// Returns the value that a pattern names for an element. The element replaces the first `*`, which
    /// gives the name of a key. After `->` the pattern names a field of a hash. `#` is the element
    /// itself (sort.c `lookupKeyByPattern`).
    fn lookup(&self, pattern: &[u8], element: &[u8]) -> Option<Vec<u8>> {
        if pattern == b"#" {
            return Some(element.to_vec());
        }
        let star = pattern.iter().position(|&b| b == b'*')?;
        let (before, after) = (&pattern[..star], &pattern[star + 1..]);
        // An arrow at the end of the pattern belongs to the name of the key.
        let arrow = after.windows(2).position(|w| w == b"->").filter(|at| at + 2 < after.len());
        let (after, field) = match arrow {
            Some(at) => (&after[..at], Some(&after[at + 2..])),
            None => (after, None),
        };
        let (db, now, key) = (self.db, self.now, [before, element, after].concat());
        if let Some(expired) = self.expired.as_ref().filter(|_| db.has_expired_part(&key, now)) {
            expired.borrow_mut().push(key.clone());
        }
        let Some(value) = db.get_unexpired(&key, now) else {
            self.missing.get_or_init(|| key);
            return None;
        };
        match field {
            Some(field) => Hash::of(value)?.get_unexpired(field, db.field_clock(now)).map(|it| it.to_vec()),
            None => as_string(Some(value)).ok()?.map(|s| s.bytes().into_owned()),
        }
    }
}
