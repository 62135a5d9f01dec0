//! Unions, intersections and differences of sorted sets (t_zset.c `zunionInterDiffGenericCommand`).
//! Plain sets may take part too. Each of their members has the score 1.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::HashMap;

use ahash::RandomState;

use super::reply_members;
use crate::commands::collections::{Outcome, Refusal, int, number, propagate_stored};
use crate::commands::{Spec, text};
use crate::data::{EventKind, Set, ValueRef, Zset};
use crate::engine::{Call, Data};
use crate::resp::{Args, parse_f64, score_text};

/// The commands of this family.
pub(in crate::commands) const SPECS: &[Spec] = &[
    Spec::new("zunion", -3, "readonly movablekeys", "read sortedset slow", checked!(zunion))
        .counted(1, "RO access")
        .about("sorted-set", "6.2.0", "Answers the members that any of the sorted sets has."),
    Spec::new("zinter", -3, "readonly movablekeys", "read sortedset slow", checked!(zinter))
        .counted(1, "RO access")
        .about("sorted-set", "6.2.0", "Answers the members that all sorted sets have."),
    Spec::new("zdiff", -3, "readonly movablekeys", "read sortedset slow", checked!(zdiff))
        .counted(1, "RO access")
        .about("sorted-set", "6.2.0", "Answers the members that only the first sorted set has."),
    Spec::new("zunionstore", -4, "write denyoom movablekeys", "write sortedset slow", checked!(zunionstore))
        .keys(1, 1, 1, "OW update")
        .counted(2, "RO access")
        .about("sorted-set", "2.0.0", "Stores the members that any of the sorted sets has."),
    Spec::new("zinterstore", -4, "write denyoom movablekeys", "write sortedset slow", checked!(zinterstore))
        .keys(1, 1, 1, "OW update")
        .counted(2, "RO access")
        .about("sorted-set", "2.0.0", "Stores the members that all sorted sets have."),
    Spec::new("zdiffstore", -4, "write denyoom movablekeys", "write sortedset slow", checked!(zdiffstore))
        .keys(1, 1, 1, "OW update")
        .counted(2, "RO access")
        .about("sorted-set", "6.2.0", "Stores the members that only the first sorted set has."),
    Spec::new("zintercard", -3, "readonly movablekeys", "read sortedset slow", checked!(zintercard))
        .counted(1, "RO access")
        .about("sorted-set", "7.0.0", "Counts the members that all sorted sets have."),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Operation {
    Union,
    Inter,
    Diff,
}

/// How the scores of a member are combined.
#[derive(Clone, Copy)]
enum Aggregate {
    Sum,
    Min,
    Max,
    /// Each score counts as 1, and the weights are added (Redis 8.8).
    Count,
}

impl Aggregate {
    /// Returns what a score of a source with this weight contributes.
    fn weigh(self, score: f64, weight: f64) -> f64 {
        if matches!(self, Self::Count) { weight } else { score * weight }
    }

    /// Combines two scores. The sum of both infinities is zero.
    fn of(self, a: f64, b: f64) -> f64 {
        match self {
            Self::Sum | Self::Count => number_or_zero(a + b),
            Self::Min => {
                if b < a {
                    b
                } else {
                    a
                }
            }
            Self::Max => {
                if b > a {
                    b
                } else {
                    a
                }
            }
        }
    }
}

fn number_or_zero(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

/// A source of members.
#[derive(Clone, Copy)]
enum Source<'a> {
    Missing,
    Set(&'a Set),
    Zset(&'a Zset),
}

impl<'a> Source<'a> {
    fn len(self) -> usize {
        match self {
            Self::Missing => 0,
            Self::Set(set) => set.len(),
            Self::Zset(zset) => zset.len(),
        }
    }

    fn score(self, member: &[u8]) -> Option<f64> {
        match self {
            Self::Missing => None,
            Self::Set(set) => set.contains(member).then_some(1.0),
            Self::Zset(zset) => zset.score(member),
        }
    }

    fn iter(self) -> Box<dyn Iterator<Item = (Cow<'a, [u8]>, f64)> + 'a> {
        match self {
            Self::Missing => Box::new(std::iter::empty()),
            Self::Set(set) => Box::new(set.iter().map(|m| (m, 1.0))),
            Self::Zset(zset) => Box::new(zset.members().map(|(m, s)| (m.into(), s))),
        }
    }
}

/// Whether a command answers, stores or counts the result.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Answer,
    Store,
    Count,
}

struct Request<'a> {
    keys: Args<'a>,
    weights: Vec<f64>,
    aggregate: Aggregate,
    scores: bool,
    limit: usize,
}

/// Returns the sources of a request. A value of another type is an error.
fn sources<'s>(data: &'s Data, keys: Args<'_>) -> Result<Vec<Source<'s>>, Refusal> {
    let db = &data.dbs[data.selected];
    keys.iter()
        .map(|key| match db.get_unexpired(key, data.now_ms) {
            None => Ok(Source::Missing),
            Some(ValueRef::Set(set)) => Ok(Source::Set(set)),
            Some(ValueRef::Zset(zset)) => Ok(Source::Zset(zset)),
            Some(_) => Err(text::WRONG_TYPE.into()),
        })
        .collect()
}

impl<'a> Request<'a> {
    /// Parses the arguments from the number of keys at `at` on. As in Redis, the types of the keys
    /// are checked before the options.
    fn parse(
        call: &mut Call<'_>,
        args: Args<'a>,
        at: usize,
        operation: Operation,
        form: Form,
        name: &str,
    ) -> Result<Self, Refusal> {
        let count = int(&args[at])?;
        if count < 1 {
            return Err(format!("at least 1 input key is needed for '{name}' command").into());
        }
        let count = usize::try_from(count).ok().filter(|&n| n < args.len() - at).ok_or(text::SYNTAX)?;
        let keys = args.slice(at + 1, count);
        for key in keys.iter() {
            call.data.read(key);
        }
        sources(call.data, keys)?;
        let (mut weights, mut aggregate, mut scores, mut limit) =
            (vec![1.0; count], Aggregate::Sum, false, 0);
        let weighs = operation != Operation::Diff && form != Form::Count;
        let mut i = at + 1 + count;
        while i < args.len() {
            if weighs && args.is(i, "weights") && args.len() - i > count {
                for (weight, arg) in weights.iter_mut().zip(args.from(i + 1).iter()) {
                    *weight = parse_f64(arg).ok_or("weight value is not a float")?;
                }
                i += count;
            } else if weighs && args.is(i, "aggregate") && i + 1 < args.len() {
                aggregate = match () {
                    () if args.is(i + 1, "sum") => Aggregate::Sum,
                    () if args.is(i + 1, "min") => Aggregate::Min,
                    () if args.is(i + 1, "max") => Aggregate::Max,
                    () if args.is(i + 1, "count") => Aggregate::Count,
                    () => return Err(text::SYNTAX.into()),
                };
                i += 1;
            } else if form == Form::Answer && args.is(i, "withscores") {
                scores = true;
            } else if form == Form::Count && args.is(i, "limit") && i + 1 < args.len() {
                limit = number(&args[i + 1], 0, "LIMIT can't be negative")?;
                i += 1;
            } else {
                return Err(text::SYNTAX.into());
            }
            i += 1;
        }
        Ok(Self { keys, weights, aggregate, scores, limit })
    }

    /// Returns the sources with their weights. With `sorted` the smallest source comes first.
    fn weighed(&self, sources: Vec<Source<'a>>, sorted: bool) -> Vec<(Source<'a>, f64)> {
        let mut all: Vec<_> = sources.into_iter().zip(self.weights.iter().copied()).collect();
        if sorted {
            all.sort_by_key(|(source, _)| source.len());
        }
        all
    }
}

type Members<'a> = Vec<(Cow<'a, [u8]>, f64)>;

/// Calls `found` with each common member until `found` returns false.
fn intersect<'a>(
    all: &[(Source<'a>, f64)],
    aggregate: Aggregate,
    mut found: impl FnMut(Cow<'a, [u8]>, f64) -> bool,
) {
    let Some((&(first, weight), others)) = all.split_first() else { return };
    for (member, score) in first.iter() {
        let mut sum = number_or_zero(aggregate.weigh(score, weight));
        let common = others.iter().all(|(source, weight)| match source.score(&member) {
            Some(score) => {
                sum = aggregate.of(sum, aggregate.weigh(score, *weight));
                true
            }
            None => false,
        });
        if common && !found(member, sum) {
            break;
        }
    }
}

fn union<'a>(all: &[(Source<'a>, f64)], aggregate: Aggregate) -> Members<'a> {
    let mut scores: HashMap<Cow<'a, [u8]>, f64, RandomState> = HashMap::default();
    for &(source, weight) in all {
        for (member, score) in source.iter() {
            let score = number_or_zero(aggregate.weigh(score, weight));
            scores.entry(member).and_modify(|sum| *sum = aggregate.of(*sum, score)).or_insert(score);
        }
    }
    scores.into_iter().collect()
}

fn diff<'a>(all: &[(Source<'a>, f64)]) -> Members<'a> {
    let Some((&(first, _), others)) = all.split_first() else { return Vec::new() };
    first.iter().filter(|(member, _)| others.iter().all(|(o, _)| o.score(member).is_none())).collect()
}

/// Returns the members of the result in order.
fn result<'a>(request: &Request<'a>, sources: Vec<Source<'a>>, operation: Operation) -> Members<'a> {
    let all = request.weighed(sources, operation != Operation::Diff);
    let mut members = match operation {
        Operation::Union => union(&all, request.aggregate),
        Operation::Diff => diff(&all),
        Operation::Inter => {
            let mut members = Vec::new();
            intersect(&all, request.aggregate, |member, score| {
                members.push((member, score));
                true
            });
            members
        }
    };
    // Zero and negative zero are equal here, and no score is NaN.
    members.sort_unstable_by(|a, b| {
        a.1.partial_cmp(&b.1).unwrap_or(Ordering::Equal).then_with(|| a.0.cmp(&b.0))
    });
    members
}

fn answer(call: &mut Call<'_>, operation: Operation, name: &str) -> Outcome {
    let args = call.args;
    let request = Request::parse(call, args, 1, operation, Form::Answer, name)?;
    let sources = sources(call.data, request.keys)?;
    let members = result(&request, sources, operation);
    reply_members(call.reply, members.len(), members.iter().map(|(m, s)| (&**m, *s)), request.scores);
    Ok(())
}

fn keep(call: &mut Call<'_>, operation: Operation, name: &'static str) -> Outcome {
    let args = call.args;
    let limits = call.data.encoding_limits;
    let request = Request::parse(call, args, 2, operation, Form::Store, name)?;
    let mut zset = Zset::default();
    let sources = sources(call.data, request.keys)?;
    let members = result(&request, sources, operation);
    // A large result is not built in the compact form first.
    if members.len() > limits.zset_entries || members.iter().any(|(m, _)| m.len() > limits.zset_value) {
        zset.convert_to_hashtable();
    }
    for (member, score) in members {
        zset.insert(&member, score, &limits);
    }
    // Only Redis 8.8 has COUNT, and another replica would discard the request.
    if matches!(request.aggregate, Aggregate::Count) {
        let words = zset
            .members()
            .flat_map(|(member, score)| [score_text(score).as_bytes().to_vec(), member.to_vec()]);
        propagate_stored(&mut call.control.propagation, b"ZADD", &args[1], words);
    }
    call.reply.len(zset.len());
    call.data.store(&args[1], zset, (EventKind::Zset, name));
    Ok(())
}

fn zunion(call: &mut Call<'_>) -> Outcome {
    answer(call, Operation::Union, "zunion")
}

fn zinter(call: &mut Call<'_>) -> Outcome {
    answer(call, Operation::Inter, "zinter")
}

fn zdiff(call: &mut Call<'_>) -> Outcome {
    answer(call, Operation::Diff, "zdiff")
}

fn zunionstore(call: &mut Call<'_>) -> Outcome {
    keep(call, Operation::Union, "zunionstore")
}

fn zinterstore(call: &mut Call<'_>) -> Outcome {
    keep(call, Operation::Inter, "zinterstore")
}

fn zdiffstore(call: &mut Call<'_>) -> Outcome {
    keep(call, Operation::Diff, "zdiffstore")
}

fn zintercard(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let operation = Operation::Inter;
    let request = Request::parse(call, args, 1, operation, Form::Count, "zintercard")?;
    let sources = sources(call.data, request.keys)?;
    let mut count = 0;
    intersect(&request.weighed(sources, true), request.aggregate, |_, _| {
        count += 1;
        count != request.limit
    });
    call.reply.len(count);
    Ok(())
}
