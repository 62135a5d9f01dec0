//! MEMORY shows how memory is used (object.c `memoryCommand`).

use super::{Spec, help, text};
use crate::engine::{Call, Session};
use crate::resp::parse_i64;

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[Spec::new("memory", -2, "", "slow", memory_help)
    .about("server", "4.0.0", "Tells what takes how much memory.")
    .subs(MEMORY_SUBS)];

const TIPS: &str = "nondeterministic_output request_policy:all_shards response_policy:special";

const MEMORY_SUBS: &[Spec] = &[
    Spec::new("doctor", 2, "", "slow", doctor).tips(TIPS).about("server", "4.0.0", "Tells of problems."),
    Spec::new("help", 2, "loading stale", "slow", memory_help).about(
        "server",
        "4.0.0",
        "Lists the subcommands.",
    ),
    Spec::new("malloc-stats", 2, "", "slow", malloc_stats).tips(TIPS).about(
        "server",
        "4.0.0",
        "Describes the allocator.",
    ),
    Spec::new("purge", 2, "", "slow", purge)
        .tips("request_policy:all_shards response_policy:all_succeeded")
        .about("server", "4.0.0", "Asks the allocator to give memory back."),
    Spec::new("stats", 2, "", "slow", stats).tips(TIPS).about(
        "server",
        "4.0.0",
        "Answers what takes how much.",
    ),
    Spec::new("usage", -3, "readonly", "read slow", usage).keys(2, 2, 1, "RO").about(
        "server",
        "4.0.0",
        "<key> [SAMPLES <count>]: answers the bytes that a key and its value take.",
    ),
];

fn memory_help(call: &mut Call<'_>) {
    help(call, "memory");
}

/// Answers the memory of a key and its value. All of it is measured, so SAMPLES has no effect.
fn usage(call: &mut Call<'_>) {
    let args = call.args;
    for i in (3..args.len()).step_by(2) {
        match args.get(i + 1).map(parse_i64) {
            Some(None) if args.is(i, "samples") => return call.reply.error(text::NOT_INT),
            Some(Some(0..)) if args.is(i, "samples") => {}
            _ => return call.reply.error(text::SYNTAX),
        }
    }
    let now = call.data.now_ms;
    call.data.db().compact();
    match call.data.db().size(&args[2], now) {
        Some(size) => call.reply.len(size),
        None => call.reply.null(),
    }
}

/// Returns the memory of all clients in bytes.
pub(super) fn of_clients(call: &Call<'_>) -> usize {
    call.control.clients.iter().map(Session::memory).sum()
}

fn stats(call: &mut Call<'_>) {
    let now = call.control.used_memory();
    let peak = call.control.stats.peak_memory.max(now);
    let clients = of_clients(call);
    let keys: usize = call.data.dbs.iter().map(crate::data::Keyspace::len).sum();
    let data = now.saturating_sub(call.control.baseline);
    let lines: [(&str, i64); 8] = [
        ("peak.allocated", peak as i64),
        ("total.allocated", now as i64),
        ("startup.allocated", call.control.baseline as i64),
        ("clients.normal", clients as i64),
        ("keys.count", keys as i64),
        ("keys.bytes-per-key", data.checked_div(keys).unwrap_or(0) as i64),
        ("dataset.bytes", data.saturating_sub(clients) as i64),
        ("resident", crate::memory::resident().all as i64),
    ];
    let reply = &mut *call.reply;
    reply.map(lines.len() + 1);
    for (name, bytes) in lines {
        reply.bulk(name);
        reply.int(bytes);
    }
    reply.bulk("peak.percentage");
    reply.double(now as f64 * 100.0 / peak.max(1) as f64);
}

fn malloc_stats(call: &mut Call<'_>) {
    call.reply.bulk("Stats not supported for the current allocator");
}

/// Starts to return free memory to the system. That goes on in steps after the reply.
fn purge(call: &mut Call<'_>) {
    call.control.reclaiming.purge.notify_one();
    call.reply.ok();
}

fn doctor(call: &mut Call<'_>) {
    let (now, limit) = (call.control.used_memory(), call.control.limits.max_memory);
    let text = if limit != usize::MAX && now > limit {
        format!("{now} bytes are in use, more than the {limit} of maxmemory.\n")
    } else {
        format!("{now} bytes are in use, {} at most so far.\n", call.control.stats.peak_memory.max(now))
    };
    call.reply.verbatim(text);
}
