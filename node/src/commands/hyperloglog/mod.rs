//! HyperLogLogs (hyperloglog.c): strings that estimate how many different elements were added to
//! them. They take 12 KB at most.

mod estimate;
mod sketch;
mod sparse;

use super::collections::{Outcome, Refusal};
use super::{Spec, strings::as_string, text};
use crate::data::{EventKind, Expiry, Keyspace, Str, StrRef, Value, ValueRef};
use crate::engine::Call;
use sketch::{Corrupt, REGISTERS, Registers};

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[
    Spec::new("pfadd", -2, "write denyoom fast", "write hyperloglog fast", checked!(pfadd))
        .keys(1, 1, 1, "RW insert")
        .about("hyperloglog", "2.8.9", "Adds elements to a HyperLogLog."),
    Spec::new("pfcount", -2, "readonly", "read hyperloglog slow", checked!(pfcount))
        .keys(1, -1, 1, "RW access")
        .about("hyperloglog", "2.8.9", "Estimates how many different elements HyperLogLogs have together."),
    Spec::new(
        "pfdebug",
        3,
        "write denyoom admin",
        "write hyperloglog admin slow dangerous",
        checked!(pfdebug),
    )
    .keys(2, 2, 1, "RW access")
    .about("hyperloglog", "2.8.9", "Shows or changes how a HyperLogLog is stored."),
    Spec::new("pfmerge", -2, "write denyoom", "write hyperloglog slow", checked!(pfmerge))
        .keys(1, -1, 1, "RW access insert")
        .second(2, "RO access")
        .about("hyperloglog", "2.8.9", "Adds the elements of other HyperLogLogs to one."),
    Spec::new("pfselftest", 1, "admin", "hyperloglog admin slow dangerous", checked!(pfselftest)).about(
        "hyperloglog",
        "2.8.9",
        "Tests the code of HyperLogLogs.",
    ),
];

impl From<Corrupt> for Refusal {
    fn from(_: Corrupt) -> Self {
        "-INVALIDOBJ Corrupted HLL object detected".into()
    }
}

/// Returns the string of a HyperLogLog. Any other value is an error.
fn as_sketch(value: Option<ValueRef<'_>>) -> Result<Option<&[u8]>, Refusal> {
    match as_string(value)? {
        None => Ok(None),
        Some(StrRef::Fixed(string) | StrRef::Grown(string)) if sketch::is_valid(string) => Ok(Some(string)),
        Some(_) => Err("-WRONGTYPE Key is not a valid HyperLogLog string value.".into()),
    }
}

/// Returns the string of a HyperLogLog for changes, and whether it was created for them.
fn sketch_to_change<'d>(
    db: &'d mut Keyspace,
    key: &[u8],
    now: i64,
) -> Result<(&'d mut Vec<u8>, bool), Refusal> {
    let is_new = as_sketch(db.get_or_expire(key, now))?.is_none();
    if is_new {
        db.set(key, Value::Str(Str::Grown(sketch::empty())), Expiry::Never, now);
    }
    match db.get_mut_silently(key, now) {
        Some(Value::Str(string)) => Ok((string.grow(0), is_new)),
        _ => Err(text::WRONG_TYPE.into()),
    }
}

/// Notes a change of a HyperLogLog. The creation of a key has been counted already.
fn note_change(db: &mut Keyspace, key: &[u8], is_new: bool) {
    if !is_new {
        db.changed(key);
    }
    db.note(EventKind::String, "pfadd", key);
}

fn pfadd(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (key, now, most) = (&args[1], call.data.now_ms, call.data.encoding_limits.hll_bytes);
    let db = call.data.db();
    let (string, is_new) = sketch_to_change(db, key, now)?;
    let mut changed = is_new;
    let added: Result<(), Corrupt> = args.from(2).iter().try_for_each(|element| {
        changed |= sketch::add(string, element, most)?;
        Ok(())
    });
    if changed {
        sketch::note_change(string);
        if added.is_err() {
            // A replica must not repeat a request that fails, but some elements were added.
            let request: [&[u8]; 4] = [b"SET", key, string, b"KEEPTTL"];
            call.control.propagation.instead(request);
        }
        note_change(db, key, is_new);
    }
    added?;
    call.reply.int(i64::from(changed));
    Ok(())
}

fn pfcount(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    if args.len() > 2 {
        let (registers, _) = union(call)?;
        call.reply.int(sketch::estimate_all(&registers));
        return Ok(());
    }
    let (key, now) = (&args[1], call.data.now_ms);
    let Some(string) = as_sketch(call.data.read(key))? else {
        call.reply.int(0);
        return Ok(());
    };
    if let Some(estimate) = sketch::last_estimate(string) {
        call.reply.int(estimate);
        return Ok(());
    }
    let estimate = sketch::estimate_one(string)?;
    call.reply.int(estimate);
    // The string of a replica changes only with that of its master.
    if call.control.replication.master().is_some() && !call.session().repeats {
        return Ok(());
    }
    if let Some(Value::Str(string)) = call.data.db().get_mut(key, now) {
        sketch::keep_estimate(string.grow(0), estimate);
    }
    // The string has changed, although the command only reads.
    call.propagate_instead(args.iter());
    Ok(())
}

/// Returns the registers of all HyperLogLogs of a request together, and whether any is dense.
fn union(call: &mut Call<'_>) -> Result<(Registers, bool), Refusal> {
    let (mut registers, mut dense) = ([0; REGISTERS], false);
    for key in call.args.from(1).iter() {
        if let Some(string) = as_sketch(call.data.read(key))? {
            sketch::merge(&mut registers, string)?;
            dense |= sketch::is_dense(string);
        }
    }
    Ok((registers, dense))
}

fn pfmerge(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (key, now, most) = (&args[1], call.data.now_ms, call.data.encoding_limits.hll_bytes);
    let (registers, dense) = union(call)?;
    let db = call.data.db();
    let (string, is_new) = sketch_to_change(db, key, now)?;
    sketch::raise_to(string, &registers, dense, most);
    sketch::note_change(string);
    note_change(db, key, is_new);
    call.reply.ok();
    Ok(())
}

fn pfdebug(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (key, now) = (&args[2], call.data.now_ms);
    let db = call.data.db();
    if as_sketch(db.get_or_expire(key, now))?.is_none() {
        return Err("The specified key does not exist".into());
    }
    let (string, _) = sketch_to_change(db, key, now)?;
    let reply = &mut *call.reply;
    let mut changed = false;
    match () {
        () if args.is(1, "getreg") => {
            changed = sketch::make_dense(string)?;
            let mut registers = [0; REGISTERS];
            sketch::merge(&mut registers, string)?;
            reply.array(REGISTERS);
            registers.iter().for_each(|value| reply.int((*value).into()));
        }
        () if args.is(1, "decode") && sketch::is_dense(string) => {
            return Err("HLL encoding is not sparse".into());
        }
        () if args.is(1, "decode") => reply.bulk(decoded(string)),
        () if args.is(1, "encoding") => {
            reply.status(if sketch::is_dense(string) { "dense" } else { "sparse" })
        }
        () if args.is(1, "todense") => {
            changed = sketch::make_dense(string)?;
            reply.int(changed.into());
        }
        () => return Err([b"Unknown PFDEBUG subcommand '", &args[1], b"'"].concat().into()),
    }
    if changed {
        db.count_change();
    }
    Ok(())
}

/// Returns the runs of a sparse string as text.
fn decoded(string: &[u8]) -> String {
    // A string that is not damaged has at most one run for each register.
    let runs = sparse::runs(string).take(REGISTERS).map(|(run, size)| match (run.value, size) {
        (0, 1) => format!("z:{}", run.len),
        (0, _) => format!("Z:{}", run.len),
        (value, _) => format!("v:{value},{}", run.len),
    });
    runs.collect::<Vec<_>>().join(" ")
}

/// Adds elements to a sparse and to a dense HyperLogLog, and compares their estimates with each
/// other and with the number of elements.
fn pfselftest(call: &mut Call<'_>) -> Outcome {
    const ELEMENTS: u64 = 100_000;
    let most = call.data.encoding_limits.hll_bytes;
    let (mut sparse, mut dense) = (sketch::empty(), sketch::empty());
    sketch::make_dense(&mut dense)?;
    for count in 1..=ELEMENTS {
        let element = count.to_le_bytes();
        if sketch::add(&mut sparse, &element, most)? != sketch::add(&mut dense, &element, most)? {
            return Err("TESTFAILED dense/sparse disagree".into());
        }
        if !count.is_power_of_two() {
            continue;
        }
        let estimate = sketch::estimate_one(&sparse)?;
        if estimate != sketch::estimate_one(&dense)? {
            return Err("TESTFAILED dense/sparse disagree".into());
        }
        // The standard error is 1.04, divided by the root of the number of registers.
        let error = estimate.abs_diff(count as i64);
        if error as f64 > (count as f64 * 6.0 * 1.04 / 128.0).ceil() {
            return Err(format!("TESTFAILED Too big error. card:{count} abserr:{error}").into());
        }
    }
    call.reply.ok();
    Ok(())
}
