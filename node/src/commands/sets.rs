//! Sets (t_set.c).

use super::collections::{Outcome, Picks, pop_count, scan_members};
use super::{Spec, text};
use crate::data::{EventKind, Set, random_below};
use crate::engine::Call;

/// The commands of this family.
pub(super) const SPECS: &[Spec] =
    &[
        Spec::new("sadd", -3, "write denyoom fast", "write set fast", checked!(sadd))
            .keys(1, 1, 1, "RW insert")
            .about("set", "1.0.0", "Adds members to a set."),
        Spec::new("srem", -3, "write fast", "write set fast", checked!(srem))
            .keys(1, 1, 1, "RW delete")
            .about("set", "1.0.0", "Removes members from a set."),
        Spec::new("smembers", 2, "readonly", "read set slow", checked!(smembers))
            .keys(1, 1, 1, "RO access")
            .tips("nondeterministic_output_order")
            .about("set", "1.0.0", "Answers all members of a set."),
        Spec::new("sismember", 3, "readonly fast", "read set fast", checked!(sismember))
            .keys(1, 1, 1, "RO")
            .about("set", "1.0.0", "Answers whether a set has a member."),
        Spec::new("smismember", -3, "readonly fast", "read set fast", checked!(smismember))
            .keys(1, 1, 1, "RO access")
            .about("set", "6.2.0", "Answers for several members whether a set has them."),
        Spec::new("scard", 2, "readonly fast", "read set fast", checked!(scard)).keys(1, 1, 1, "RO").about(
            "set",
            "1.0.0",
            "Counts the members of a set.",
        ),
        Spec::new("spop", -2, "write fast", "write set fast", checked!(spop))
            .keys(1, 1, 1, "RW access delete")
            .tips("nondeterministic_output")
            .about("set", "1.0.0", "Takes some members out of a set."),
        Spec::new("srandmember", -2, "readonly", "read set slow", checked!(srandmember))
            .keys(1, 1, 1, "RO access")
            .tips("nondeterministic_output")
            .about("set", "1.0.0", "Answers some members of a set."),
        Spec::new("smove", 4, "write fast", "write set fast", checked!(smove))
            .keys(1, 2, 1, "RW access delete")
            .second(2, "RW insert")
            .about("set", "1.0.0", "Moves a member from a set to another."),
        Spec::new("sscan", -3, "readonly", "read set slow", checked!(sscan))
            .keys(1, 1, 1, "RO access")
            .tips("nondeterministic_output")
            .about("set", "2.8.0", "Goes through the members of a set step by step."),
    ];

fn sadd(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (limits, members) = (call.data.encoding_limits, args.from(2));
    let new = match call.data.find_to_change::<Set>(&args[1])? {
        Some(set) => members.iter().any(|m| !set.contains(m)),
        None => true,
    };
    let mut added = 0;
    if new {
        let set: &mut Set = call.data.change_or_new(&args[1])?;
        added = members.iter().filter(|m| set.add(m, &limits)).count();
        call.data.note(EventKind::Set, "sadd", &args[1]);
    }
    call.reply.len(added);
    Ok(())
}

fn srem(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let members = args.from(2);
    let set = call.data.find_to_change::<Set>(&args[1])?;
    let any = set.is_some_and(|s| members.iter().any(|m| s.contains(m)));
    let mut gone = 0;
    if any && let Some(set) = call.data.change::<Set>(&args[1])? {
        gone = members.iter().filter(|m| set.remove(m)).count();
        call.data.note(EventKind::Set, "srem", &args[1]);
        call.data.drop_if_empty(&args[1]);
    }
    call.reply.len(gone);
    Ok(())
}

fn smembers(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let set = call.data.find::<Set>(&args[1])?;
    call.reply.set(set.map_or(0, Set::len));
    if let Some(set) = set {
        set.for_each(|member| call.reply.bulk(member));
    }
    Ok(())
}

fn sismember(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let there = call.data.find::<Set>(&args[1])?.is_some_and(|s| s.contains(&args[2]));
    call.reply.int(i64::from(there));
    Ok(())
}

fn smismember(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let set = call.data.find::<Set>(&args[1])?;
    call.reply.array(args.len() - 2);
    for member in args.from(2).iter() {
        call.reply.int(i64::from(set.is_some_and(|s| s.contains(member))));
    }
    Ok(())
}

fn scard(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let len = call.data.find::<Set>(&args[1])?.map_or(0, Set::len);
    call.reply.len(len);
    Ok(())
}

fn spop(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    if args.len() > 3 {
        return Err(text::SYNTAX.into());
    }
    let count = args.get(2).map(pop_count).transpose()?;
    let len = call.data.find_to_change::<Set>(&args[1])?.map_or(0, Set::len);
    let Some(count) = count else {
        match call.data.change::<Set>(&args[1])? {
            Some(set) => {
                let member = set.remove_at(random_below(len));
                call.reply.bulk(&member);
                call.data.note(EventKind::Set, "spop", &args[1]);
                call.propagate_instead([b"SREM", &args[1], &member]);
            }
            None => call.reply.null(),
        }
        call.data.drop_if_empty(&args[1]);
        return Ok(());
    };
    let count = count.min(len);
    call.reply.set(count);
    if count > 0
        && let Some(set) = call.data.change::<Set>(&args[1])?
    {
        let taken: Vec<Vec<u8>> =
            (len - count + 1..=len).rev().map(|left| set.remove_at(random_below(left))).collect();
        taken.iter().for_each(|member| call.reply.bulk(member));
        // Replicas cannot know which members were picked at random.
        call.propagate_instead([&b"SREM"[..], &args[1]].into_iter().chain(taken.iter().map(Vec::as_slice)));
        call.data.note(EventKind::Set, "spop", &args[1]);
        call.data.drop_if_empty(&args[1]);
    }
    Ok(())
}

fn srandmember(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    if args.len() > 3 {
        return Err(text::SYNTAX.into());
    }
    let Some(count) = args.get(2) else {
        match call.data.find::<Set>(&args[1])?.and_then(|s| s.at(random_below(s.len()))) {
            Some(member) => call.reply.bulk(member),
            None => call.reply.null(),
        }
        return Ok(());
    };
    let picks = Picks::parse(count, false)?;
    let set = call.data.find::<Set>(&args[1])?;
    let places = picks.places(set.map_or(0, Set::len))?;
    call.reply.array(places.len());
    for member in set.iter().flat_map(|s| places.iter().filter_map(|&i| s.at(i))) {
        call.reply.bulk(member);
    }
    Ok(())
}

fn smove(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (limits, member) = (call.data.encoding_limits, &args[3]);
    let there = match call.data.find_to_change::<Set>(&args[1])? {
        Some(set) => set.contains(member),
        None => {
            call.reply.int(0);
            return Ok(());
        }
    };
    call.data.find_to_change::<Set>(&args[2])?;
    call.reply.int(i64::from(there));
    if there && args[1] != args[2] {
        if let Some(set) = call.data.change::<Set>(&args[1])? {
            set.remove(member);
        }
        call.data.note(EventKind::Set, "srem", &args[1]);
        call.data.drop_if_empty(&args[1]);
        if !call.data.find_to_change::<Set>(&args[2])?.is_some_and(|s| s.contains(member)) {
            call.data.change_or_new::<Set>(&args[2])?.add(member, &limits);
            call.data.note(EventKind::Set, "sadd", &args[2]);
        }
    }
    Ok(())
}

fn sscan(call: &mut Call<'_>) -> Outcome {
    scan_members::<Set>(call, |set, cursor, options, words| {
        set.scan(cursor, options.count, |member| {
            if options.matches(member) {
                words.push(member.to_vec());
            }
        })
    })
}
