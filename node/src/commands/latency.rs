//! LATENCY shows latency spikes and how long commands take (latency.c).

use std::fmt::Write;

use super::{Command, Spec, help, introspect};
use crate::engine::Call;

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[Spec::new("latency", -2, "", "slow", latency_help)
    .about("server", "2.8.13", "Looks at what took long.")
    .subs(LATENCY_SUBS)];

const TIPS: &str = "nondeterministic_output request_policy:all_nodes response_policy:special";
const FLAGS: &str = "admin noscript loading stale";
const ACL: &str = "admin slow dangerous";

const LATENCY_SUBS: &[Spec] =
    &[
        Spec::new("doctor", 2, FLAGS, ACL, doctor).tips(TIPS).about(
            "server",
            "2.8.13",
            "Describes the spikes in words.",
        ),
        Spec::new("graph", 3, FLAGS, ACL, graph).tips(TIPS).about(
            "server",
            "2.8.13",
            "<event>: draws the spikes of an event.",
        ),
        Spec::new("help", 2, "loading stale", "slow", latency_help).about(
            "server",
            "2.8.13",
            "Lists the subcommands.",
        ),
        Spec::new("histogram", -2, FLAGS, ACL, histogram).tips(TIPS).about(
            "server",
            "7.0.0",
            "[<command> ...]: answers how often commands took how long.",
        ),
        Spec::new("history", 3, FLAGS, ACL, history).tips(TIPS).about(
            "server",
            "2.8.13",
            "<event>: answers the spikes of an event.",
        ),
        Spec::new("latest", 2, FLAGS, ACL, latest).tips(TIPS).about(
            "server",
            "2.8.13",
            "Answers the last spike of each event.",
        ),
        Spec::new("reset", -2, FLAGS, ACL, reset)
            .tips("request_policy:all_nodes response_policy:agg_sum")
            .about("server", "2.8.13", "[<event> ...]: forgets events."),
    ];

fn latency_help(call: &mut Call<'_>) {
    help(call, "latency");
}

fn latest(call: &mut Call<'_>) {
    let reply = &mut *call.reply;
    reply.array(call.control.latency.events().len());
    for (name, event) in call.control.latency.events() {
        let (time, ms) = event.samples.back().copied().unwrap_or_default();
        reply.array(4);
        reply.bulk(name);
        reply.int(time);
        reply.int(ms as i64);
        reply.int(event.most as i64);
    }
}

fn history(call: &mut Call<'_>) {
    let args = call.args;
    let reply = &mut *call.reply;
    let Some(event) = call.control.latency.event(&args[2]) else { return reply.array(0) };
    reply.array(event.samples.len());
    for &(time, ms) in &event.samples {
        reply.array(2);
        reply.int(time);
        reply.int(ms as i64);
    }
}

fn reset(call: &mut Call<'_>) {
    let args = call.args;
    let names: Vec<&[u8]> = args.from(2).iter().collect();
    let count = match names.is_empty() {
        true => call.control.latency.reset(None),
        false => names.iter().map(|name| call.control.latency.reset(Some(name))).sum(),
    };
    call.reply.len(count);
}

/// Draws one line for each spike: how long ago it was, and a bar for its duration.
fn graph(call: &mut Call<'_>) {
    let args = call.args;
    const WIDTH: u64 = 50;
    let Some(event) = call.control.latency.event(&args[2]) else {
        let name = String::from_utf8_lossy(&args[2]);
        return call.reply.error(format!("No samples available for event '{name}'"));
    };
    let mut text = format!("{} - high {} ms\n", String::from_utf8_lossy(&args[2]), event.most);
    for &(time, ms) in &event.samples {
        let bar = "#".repeat((ms * WIDTH / event.most.max(1)).max(1) as usize);
        let _ = writeln!(text, "{:>6}s ago {ms:>6} ms {bar}", call.data.now_ms / 1000 - time);
    }
    call.reply.verbatim(text);
}

fn doctor(call: &mut Call<'_>) {
    let mut text = String::new();
    if call.control.limits.spike_ms == 0 {
        text.push_str(
            "The latency monitor is off: set latency-monitor-threshold to a number of milliseconds.\n",
        );
    } else if call.control.latency.events().len() == 0 {
        let _ = writeln!(text, "Nothing took {} ms or longer.", call.control.limits.spike_ms);
    }
    for (name, event) in call.control.latency.events() {
        let count = event.samples.len();
        let sum: u64 = event.samples.iter().map(|(_, ms)| ms).sum();
        let _ = writeln!(
            text,
            "{name}: {count} spikes, {} ms on average, {} ms the longest.",
            sum / count.max(1) as u64,
            event.most
        );
    }
    call.reply.verbatim(text);
}

fn histogram(call: &mut Call<'_>) {
    let args = call.args;
    let mut wanted: Vec<&'static Command> = Vec::new();
    if args.len() == 2 {
        wanted = introspect::everything().collect();
    }
    for name in args.from(2).iter() {
        if let Some(command) = call.control.commands.named(name) {
            wanted.push(command);
            wanted.extend(introspect::subs_of(command));
        }
    }
    let found: Vec<_> = wanted
        .into_iter()
        .filter_map(|command| {
            Some((command, call.control.stats.of_commands.get(command.id)?.times.as_ref()?))
        })
        .collect();
    let reply = &mut *call.reply;
    reply.map(found.len());
    for (command, times) in found {
        let buckets = times.cumulative();
        reply.bulk(command.full_name);
        reply.map(2);
        reply.bulk("calls");
        reply.int(times.total() as i64);
        reply.bulk("histogram_usec");
        reply.map(buckets.len());
        for (micros, count) in buckets {
            reply.int(micros as i64);
            reply.int(count as i64);
        }
    }
}
