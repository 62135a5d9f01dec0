//! CLUSTER SLOT-STATS shows the keys and the load of the slots of this node's shard.

use slotproof_model::{SLOTS, Slot};

use super::collections::{Outcome, Refusal};
use super::of_masters::slot;
use super::{Spec, text, wrong_subcommand};
use crate::engine::Call;
use crate::resp::{Args, parse_i64};

/// The subcommand of CLUSTER.
pub(super) const SPEC: Spec = Spec::new("slot-stats", -4, "stale", "slow", checked!(slot_stats))
    .tips("nondeterministic_output request_policy:all_shards")
    .about("cluster", "8.2.0", "Answers the number of keys and the load of slots.");

/// The metrics. All but the first need `cluster-slot-stats-enabled`.
const METRICS: [&str; 4] = ["key-count", "cpu-usec", "network-bytes-in", "network-bytes-out"];

fn slot_stats(call: &mut Call<'_>) -> Outcome {
    let (args, control, keys) = (call.args, &*call.control, &call.data.dbs[0]);
    if !control.cluster_enabled() {
        return Err(text::NO_CLUSTER.into());
    }
    let metrics = if control.slot_loads.is_on() { &METRICS[..] } else { &METRICS[..1] };
    let rows_of = |first: u16, last: u16| -> Vec<(Slot, [usize; 4])> {
        let is_served =
            |slot: &Slot| control.routes.as_ref().is_some_and(|routes| routes.serves_shard(*slot));
        let row = |slot| {
            let load = control.slot_loads.of(slot);
            (slot, [keys.slot_len(slot), load.time.as_micros() as usize, load.input_bytes, load.output_bytes])
        };
        (first..=last).map(Slot::new).filter(is_served).map(row).collect()
    };
    let rows = if args.is(2, "slotsrange") && args.len() == 5 {
        let (first, last) = (slot(&args[3])?, slot(&args[4])?);
        if first > last {
            return Err(format!("Start slot number {first} is greater than end slot number {last}").into());
        }
        rows_of(first, last)
    } else if args.is(2, "orderby") {
        let by = metrics
            .iter()
            .position(|name| args.is(3, name))
            .ok_or("Unrecognized sort metric for ORDERBY.")?;
        let (limit, ascends) = order(args.from(4))?;
        let mut rows = rows_of(0, SLOTS - 1);
        rows.sort_by_key(|(_, values)| if ascends { values[by] } else { usize::MAX - values[by] });
        rows.truncate(limit);
        rows
    } else {
        return Err(wrong_subcommand(args).into());
    };
    call.reply.array(rows.len());
    for (slot, values) in rows {
        call.reply.array(2);
        call.reply.len(slot.index());
        call.reply.map(metrics.len());
        for (name, value) in metrics.iter().zip(values) {
            call.reply.bulk(name);
            call.reply.len(value);
        }
    }
    Ok(())
}

/// Parses `[LIMIT count] [ASC|DESC]`. Returns the count, and whether the order ascends.
fn order(args: Args<'_>) -> Result<(usize, bool), Refusal> {
    let (mut limit, mut ascends, mut i) = (None, None, 0);
    while i < args.len() {
        let is_repeated = if args.is(i, "limit") && i + 1 < args.len() {
            i += 1;
            let count = parse_i64(&args[i]).filter(|count| (1..=i64::from(SLOTS)).contains(count));
            let count = count.ok_or("Limit has to lie in between 1 and 16384 (maximum number of slots).")?;
            limit.replace(count as usize).is_some()
        } else if args.is(i, "asc") || args.is(i, "desc") {
            ascends.replace(args.is(i, "asc")).is_some()
        } else {
            return Err(text::SYNTAX.into());
        };
        if is_repeated {
            return Err("Multiple filters of the same type are disallowed.".into());
        }
        i += 1;
    }
    Ok((limit.unwrap_or(usize::MAX), ascends == Some(true)))
}
