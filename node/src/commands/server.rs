//! Commands that concern the whole server.

use super::{Spec, text};
use crate::engine::{Blocked, Call, ClusterShutdown, ShutdownRules, Waiting};
use crate::observe::unix_micros;
use crate::resp::parse_i64;

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[
    Spec::new("dbsize", 1, "readonly fast", "keyspace read fast", dbsize)
        .tips("request_policy:all_shards response_policy:agg_sum")
        .about("server", "1.0.0", "Counts the keys of the selected database."),
    Spec::new("flushall", -1, "write", "keyspace write slow dangerous", flushall)
        .tips("request_policy:all_shards response_policy:all_succeeded")
        .about("server", "1.0.0", "Drops all keys of all databases."),
    Spec::new("flushdb", -1, "write", "keyspace write slow dangerous", flushdb)
        .tips("request_policy:all_shards response_policy:all_succeeded")
        .about("server", "1.0.0", "Drops all keys of the selected database."),
    Spec::new("module", -2, "", "slow", module_help)
        .about("server", "4.0.0", "Shows that there are no modules.")
        .subs(MODULE_SUBS),
    Spec::new(
        "shutdown",
        -1,
        "admin noscript loading stale no_multi allow_busy",
        "admin slow dangerous",
        shutdown,
    )
    .about("server", "1.0.0", "Ends the server."),
    Spec::new("time", 1, "loading stale fast", "fast", time).tips("nondeterministic_output").about(
        "server",
        "2.6.0",
        "Answers the time of the server.",
    ),
    Spec::new("swapdb", 3, "write fast", "keyspace write fast dangerous", swapdb).about(
        "server",
        "4.0.0",
        "Exchanges two databases.",
    ),
    Spec::new("lolwut", -1, "readonly fast", "read fast", lolwut).about(
        "server",
        "5.0.0",
        "Answers the version, for no reason.",
    ),
];

const MODULE_SUBS: &[Spec] = &[
    Spec::new("help", 2, "loading stale", "slow", module_help).about(
        "server",
        "5.0.0",
        "Lists the subcommands.",
    ),
    Spec::new("list", 2, "admin noscript", "admin slow dangerous", |call| call.reply.array(0))
        .tips("nondeterministic_output_order")
        .about("server", "4.0.0", "Answers an empty list."),
];

fn module_help(call: &mut Call<'_>) {
    super::help(call, "module");
}

fn dbsize(call: &mut Call<'_>) {
    call.reply.len(call.data.db().visible_len());
}

/// Who frees the memory of FLUSHALL or FLUSHDB.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Freeing {
    /// The command itself.
    AtOnce,
    /// Another thread, and only this client waits for it.
    Awaited,
    /// Another thread.
    Later,
}

/// Reads the option of FLUSHALL and FLUSHDB. Writes an error if it is wrong.
fn flush_option(call: &mut Call<'_>) -> Option<Freeing> {
    /// Freeing this number of bytes takes some milliseconds.
    const LITTLE: usize = 4 << 20;
    let args = call.args;
    let is_lazy = match args.len() {
        1 => call.control.limits.lazy_flush,
        2 if args.is(1, "async") => true,
        2 if args.is(1, "sync") => false,
        _ => {
            call.reply.error(text::SYNTAX);
            return None;
        }
    };
    Some(match call.session() {
        _ if is_lazy => Freeing::Later,
        _ if call.control.used_memory() <= LITTLE => Freeing::AtOnce,
        // A replica must not be silent either, and nobody waits for it.
        session if session.repeats => Freeing::Later,
        session if session.in_exec => Freeing::AtOnce,
        _ => Freeing::Awaited,
    })
}

/// Deletes all keys. If save points are configured, the reply waits until the empty data set is on
/// disk.
fn flushall(call: &mut Call<'_>) {
    let Some(freeing) = flush_option(call) else { return };
    call.data.dbs.iter_mut().for_each(|db| db.clear(freeing != Freeing::AtOnce));
    call.control.moves.was_flushed = !call.session().repeats;
    // As in Redis, replicas get this command even if there were no keys.
    call.propagate_instead(call.args.iter());
    let session = call.session();
    let client = (!session.in_exec && !session.repeats).then_some(session.id);
    if call.server().save_after_flush(client) {
        let why = Waiting::Disk { ignores_errors: true };
        call.session_mut().awaits_freeing = freeing == Freeing::Awaited;
        call.session_mut().blocked = Some(Blocked { why, until_ms: None });
    } else {
        answer_flush(call, freeing);
    }
}

fn flushdb(call: &mut Call<'_>) {
    if let Some(freeing) = flush_option(call) {
        call.data.db().clear(freeing != Freeing::AtOnce);
        call.control.moves.was_flushed = !call.session().repeats;
        call.propagate_instead(call.args.iter());
        answer_flush(call, freeing);
    }
}

fn answer_flush(call: &mut Call<'_>, freeing: Freeing) {
    let client = call.client;
    if freeing != Freeing::Awaited || !call.server().waits_until_freed(client) {
        call.reply.ok();
    }
}

fn shutdown(call: &mut Call<'_>) {
    let (mut rules, mut cluster, mut abort) = (ShutdownRules::default(), ClusterShutdown::default(), false);
    for word in call.args.from(1).iter() {
        if word.eq_ignore_ascii_case(b"abort") {
            abort = true;
        } else if !rules.add(word) && !cluster.add(word) {
            return call.reply.error(text::SYNTAX);
        }
    }
    if abort && (rules, cluster) != Default::default() || rules.save && rules.nosave {
        return call.reply.error(text::SYNTAX);
    }
    if abort {
        return match call.server().abort_shutdown() {
            true => call.reply.ok(),
            false => call.reply.error("No shutdown in progress."),
        };
    }
    if cluster.failover && !call.control.cluster_enabled() {
        return call.reply.error("SHUTDOWN FAILOVER is only supported in cluster mode.");
    }
    if let Err(why) = call.server().shut_down_in_script(&mut rules) {
        return call.reply.error(why);
    }
    call.control.shut_down_node(rules, cluster);
    // If the server ends, the connection ends too. If the shutdown fails, the client gets an error.
    call.session_mut().blocked = Some(Blocked { why: Waiting::Shutdown, until_ms: None });
}

fn time(call: &mut Call<'_>) {
    let micros = unix_micros();
    call.reply.array(2);
    call.reply.bulk_int(micros / 1_000_000);
    call.reply.bulk_int(micros % 1_000_000);
}

fn swapdb(call: &mut Call<'_>) {
    let args = call.args;
    if call.control.cluster_enabled() {
        return call.reply.error("SWAPDB is not allowed in cluster mode");
    }
    let number = |i: usize| parse_i64(&args[i]).and_then(|n| i32::try_from(n).ok());
    let Some(first) = number(1) else { return call.reply.error("invalid first DB index") };
    let Some(second) = number(2) else { return call.reply.error("invalid second DB index") };
    let known = |n: i32| usize::try_from(n).ok().filter(|&n| n < call.data.dbs.len());
    let (Some(first), Some(second)) = (known(first), known(second)) else {
        return call.reply.error("DB index is out of range");
    };
    let (low, high) = (first.min(second), first.max(second));
    if low != high {
        let now = call.data.now_ms;
        let (left, right) = call.data.dbs.split_at_mut(high);
        left[low].swap(&mut right[0], now);
        call.control.replication.swap_own_expiring(low, high);
        // The data of all databases together has not changed, so this command must be propagated
        // explicitly.
        call.propagate_instead(args.iter());
    }
    call.reply.ok();
}

fn lolwut(call: &mut Call<'_>) {
    let line =
        format!("Slotproof {}, as Redis ver. {}\n", env!("CARGO_PKG_VERSION"), crate::engine::REDIS_VERSION);
    call.reply.verbatim(line);
}
