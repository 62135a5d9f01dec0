//! Intersections, unions and differences of sets (t_set.c `sinterGenericCommand`,
//! `sunionDiffGenericCommand`).

use super::collections::{Outcome, Refusal, counted_keys, number};
use super::{Spec, text};
use crate::data::{EncodingLimits, EventKind, Set};
use crate::engine::Call;
use crate::resp::Args;

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[
    Spec::new("sinter", -2, "readonly", "read set slow", checked!(sinter))
        .keys(1, -1, 1, "RO access")
        .tips("nondeterministic_output_order")
        .about("set", "1.0.0", "Answers the members that all sets have."),
    Spec::new("sinterstore", -3, "write denyoom", "write set slow", checked!(sinterstore))
        .keys(1, -1, 1, "OW update")
        .second(2, "RO access")
        .about("set", "1.0.0", "Stores the members that all sets have."),
    Spec::new("sintercard", -3, "readonly movablekeys", "read set slow", checked!(sintercard))
        .counted(1, "RO access")
        .about("set", "7.0.0", "Counts the members that all sets have."),
    Spec::new("sunion", -2, "readonly", "read set slow", checked!(sunion))
        .keys(1, -1, 1, "RO access")
        .tips("nondeterministic_output_order")
        .about("set", "1.0.0", "Answers the members that any of the sets has."),
    Spec::new("sunionstore", -3, "write denyoom", "write set slow", checked!(sunionstore))
        .keys(1, -1, 1, "OW update")
        .second(2, "RO access")
        .about("set", "1.0.0", "Stores the members that any of the sets has."),
    Spec::new("sdiff", -2, "readonly", "read set slow", checked!(sdiff))
        .keys(1, -1, 1, "RO access")
        .tips("nondeterministic_output_order")
        .about("set", "1.0.0", "Answers the members that only the first set has."),
    Spec::new("sdiffstore", -3, "write denyoom", "write set slow", checked!(sdiffstore))
        .keys(1, -1, 1, "OW update")
        .second(2, "RO access")
        .about("set", "1.0.0", "Stores the members that only the first set has."),
];

type Algebra = fn(&mut Call<'_>, Args<'_>) -> Result<Set, Refusal>;

/// Calls `found` for each common member until `found` returns false.
fn intersect(sets: &[Option<&Set>], mut found: impl FnMut(&[u8]) -> bool) {
    let Some(mut sets) = sets.iter().copied().collect::<Option<Vec<&Set>>>() else { return };
    sets.sort_by_key(|set| set.len());
    let Some((smallest, others)) = sets.split_first() else { return };
    for member in smallest.iter() {
        if others.iter().all(|set| set.contains(&member)) && !found(&member) {
            break;
        }
    }
}

fn inter(call: &mut Call<'_>, keys: Args<'_>) -> Result<Set, Refusal> {
    let (limits, mut result) = (call.data.encoding_limits, Set::default());
    intersect(&call.data.find_all(keys.iter())?, |member| {
        result.add(member, &limits);
        true
    });
    Ok(result)
}

fn union(call: &mut Call<'_>, keys: Args<'_>) -> Result<Set, Refusal> {
    let (limits, mut result) = (call.data.encoding_limits, Set::default());
    for set in call.data.find_all::<Set>(keys.iter())?.into_iter().flatten() {
        add_all(&mut result, set, &limits);
    }
    Ok(result)
}

fn add_all(result: &mut Set, set: &Set, limits: &EncodingLimits) {
    set.iter().for_each(|member| {
        result.add(&member, limits);
    });
}

/// Returns the members of the first set that no other set has. It either looks for each member in
/// the other sets, or removes the members of the other sets, whichever is less work.
fn diff(call: &mut Call<'_>, keys: Args<'_>) -> Result<Set, Refusal> {
    let (limits, mut result) = (call.data.encoding_limits, Set::default());
    let sets = call.data.find_all::<Set>(keys.iter())?;
    let Some((Some(first), others)) = sets.split_first() else { return Ok(result) };
    let others: Vec<&Set> = others.iter().flatten().copied().collect();
    let looking = first.len().saturating_mul(others.len() + 1) / 2;
    if looking <= first.len() + others.iter().map(|s| s.len()).sum::<usize>() {
        for member in first.iter().filter(|m| !others.iter().any(|s| s.contains(m))) {
            result.add(&member, &limits);
        }
    } else {
        add_all(&mut result, first, &limits);
        for member in others.iter().flat_map(|s| s.iter()) {
            result.remove(&member);
        }
    }
    Ok(result)
}

fn answer(call: &mut Call<'_>, algebra: Algebra) -> Outcome {
    let args = call.args;
    let result = algebra(call, args.from(1))?;
    call.reply.set(result.len());
    result.iter().for_each(|member| call.reply.bulk(member));
    Ok(())
}

fn keep(call: &mut Call<'_>, algebra: Algebra, event: &'static str) -> Outcome {
    let args = call.args;
    let result = algebra(call, args.from(2))?;
    call.reply.len(result.len());
    call.data.store(&args[1], result, (EventKind::Set, event));
    Ok(())
}

fn sinter(call: &mut Call<'_>) -> Outcome {
    answer(call, inter)
}

fn sinterstore(call: &mut Call<'_>) -> Outcome {
    keep(call, inter, "sinterstore")
}

fn sunion(call: &mut Call<'_>) -> Outcome {
    answer(call, union)
}

fn sunionstore(call: &mut Call<'_>) -> Outcome {
    keep(call, union, "sunionstore")
}

fn sdiff(call: &mut Call<'_>) -> Outcome {
    answer(call, diff)
}

fn sdiffstore(call: &mut Call<'_>) -> Outcome {
    keep(call, diff, "sdiffstore")
}

fn sintercard(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (keys, mut i) = counted_keys(args, 1)?;
    if i > args.len() {
        return Err("Number of keys can't be greater than number of args".into());
    }
    let mut limit = 0;
    while i < args.len() {
        match args.get(i + 1) {
            Some(value) if args.is(i, "limit") => limit = number(value, 0, "LIMIT can't be negative")?,
            _ => return Err(text::SYNTAX.into()),
        }
        i += 2;
    }
    let mut count = 0;
    intersect(&call.data.find_all(keys.iter())?, |_| {
        count += 1;
        count != limit
    });
    call.reply.len(count);
    Ok(())
}
