//! INFO (server.c `genRedisInfoString`).

use std::collections::HashSet;
use std::fmt::Write;

use slotproof_model::{SLOTS, Slot};

use super::{Spec, introspect, replication};
use crate::config::key;
use crate::data::Keyspace;
use crate::engine::{Call, REDIS_VERSION};
use crate::observe::unix_micros;
use crate::persistence::Loading;

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[Spec::new("info", -1, "loading stale", "slow dangerous", info)
    .tips("nondeterministic_output request_policy:all_shards response_policy:special")
    .about("server", "1.0.0", "Describes the server.")];

/// A section: its name, the function that writes it, and whether it is shown by default.
type Section = (&'static str, fn(&Call<'_>, &mut String), bool);

const SECTIONS: [Section; 13] = [
    ("Server", server_section, true),
    ("Clients", clients_section, true),
    ("Memory", memory_section, true),
    ("Persistence", persistence_section, true),
    ("Stats", stats_section, true),
    ("Replication", replication::section, true),
    ("CPU", cpu_section, true),
    ("Modules", modules_section, true),
    ("Commandstats", command_section, false),
    ("Errorstats", error_section, true),
    ("Latencystats", latency_section, false),
    ("Cluster", cluster_section, true),
    ("Keyspace", keyspace_section, true),
];

fn info(call: &mut Call<'_>) {
    let args = call.args;
    let words = args.from(1);
    let has = |name: &str| words.iter().any(|a| a.eq_ignore_ascii_case(name.as_bytes()));
    let all = has("all") || has("everything");
    let default = words.is_empty() || has("default");
    let mut out = String::new();
    for (name, section, by_default) in SECTIONS {
        if !(all || default && by_default || has(name)) {
            continue;
        }
        if !out.is_empty() {
            out.push_str("\r\n");
        }
        let _ = write!(out, "# {name}\r\n");
        section(call, &mut out);
    }
    // Not even `everything` includes this long section.
    if has("slotkeys") && call.control.cluster.is_some() {
        out.push_str(if out.is_empty() { "# Slotkeys\r\n" } else { "\r\n# Slotkeys\r\n" });
        slot_keys_section(call, &mut out);
    }
    call.reply.verbatim(out);
}

macro_rules! lines {
    ($out:expr, $($name:literal: $value:expr),+ $(,)?) => {{
        $(let _ = write!($out, concat!($name, ":{}\r\n"), $value);)+
    }};
}

fn server_section(call: &Call<'_>, out: &mut String) {
    let uptime = call.control.started.elapsed().as_secs();
    let file = call.control.config.file.as_ref().map(|f| f.display().to_string()).unwrap_or_default();
    let notifies = matches!(call.control.config.bytes(key::SUPERVISED), b"systemd" | b"auto");
    let supervised = match notifies && std::env::var_os("NOTIFY_SOCKET").is_some() {
        true => "systemd",
        false => "no",
    };
    let binary = std::env::current_exe().map(|p| p.display().to_string()).unwrap_or_default();
    lines!(out,
        "redis_version": REDIS_VERSION,
        "redis_git_sha1": "00000000",
        "redis_git_dirty": 0,
        "redis_build_id": "0",
        "redis_mode": if call.control.cluster_enabled() { "cluster" } else { "standalone" },
        "slotproof_version": env!("CARGO_PKG_VERSION"),
        "os": format_args!("{} {}", std::env::consts::OS, std::env::consts::ARCH),
        "arch_bits": usize::BITS,
        "monotonic_clock": "POSIX clock_gettime",
        "multiplexing_api": "epoll",
        "process_supervised": supervised,
        "process_id": std::process::id(),
        "run_id": call.control.run_id,
        "tcp_port": if call.control.port == 0 { call.control.tls_port() } else { call.control.port },
        "server_time_usec": unix_micros(),
        "uptime_in_seconds": uptime,
        "uptime_in_days": uptime / 86400,
        "hz": call.control.config.int(key::HZ),
        "configured_hz": call.control.config.int(key::HZ),
        "lru_clock": (call.data.now_ms / 1000) & 0xff_ffff,
        "executable": binary,
        "config_file": file,
        "io_threads_active": u8::from(!call.control.io_threads.is_empty()),
        "io_uring_active": u8::from(call.control.has_ring),
    );
    if let Some(until) = call.control.shutdown_waits_until {
        lines!(out, "shutdown_in_milliseconds": until - call.data.now_ms);
    }
    // The kinds of listeners have the numbers that they have in Redis.
    let addresses = || call.control.listening.iter().filter_map(|it| it.address.as_ref());
    for (number, name, port) in [(0, "tcp", call.control.port), (2, "tls", call.control.tls_port())] {
        let hosts: Vec<&str> = addresses().filter(|it| it.1 == port).map(|it| it.0.as_str()).collect();
        if !hosts.is_empty() {
            let _ = write!(out, "listener{number}:name={name},bind={},port={port}\r\n", hosts.join(",bind="));
        }
    }
    if addresses().count() < call.control.listening.len() {
        let path = call.control.config.text(key::UNIXSOCKET).replace(char::is_control, "?");
        lines!(out, "listener1": format_args!("name=unix,bind={path}"));
    }
}

fn clients_section(call: &Call<'_>, out: &mut String) {
    let blocked = || call.control.clients.iter().filter_map(|session| session.blocked.as_ref());
    let clients = || call.control.clients.iter();
    let watched: HashSet<_> = clients().flat_map(|session| session.watching.keys()).collect();
    let timed = blocked().filter(|blocked| blocked.until_ms.is_some());
    let (most_input, most_output) = call.control.stats.waiting.most(call.data.now_ms / 1000);
    lines!(out,
        "connected_clients": call.control.clients.len() - call.control.replication.replicas().len(),
        "cluster_connections": call.control.cluster.as_ref().map_or(0, |c| c.connections()),
        "maxclients": call.control.config.int(key::MAXCLIENTS),
        "client_recent_max_input_buffer": most_input,
        "client_recent_max_output_buffer": most_output,
        "blocked_clients": blocked().count(),
        "tracking_clients": call.control.tracking.clients(),
        "clients_in_timeout_table": timed.count(),
        "pubsub_clients": clients().filter(|session| !session.subscriptions.is_empty()).count(),
        "watching_clients": clients().filter(|session| !session.watching.is_empty()).count(),
        "total_watched_keys": watched.len(),
        "total_blocking_keys": call.control.queues.keys(false),
        "total_blocking_keys_on_nokey": call.control.queues.keys(true),
    );
}

fn memory_section(call: &Call<'_>, out: &mut String) {
    let (resident, now) = (crate::memory::resident().all as u64, call.control.used_memory());
    let peak = call.control.stats.peak_memory.max(now);
    let (clients, total) = (super::memory::of_clients(call), total_memory());
    let baseline = call.control.baseline;
    let dataset = now.saturating_sub(baseline).saturating_sub(clients);
    let share = |part: usize, whole: usize| part as f64 * 100.0 / whole.max(1) as f64;
    let ratio = resident as f64 / now.max(1) as f64;
    let limit = call.control.config.int(key::MAXMEMORY);
    let (backlog, stream) = replication::memory(call);
    let scripts = &call.control.scripts;
    let ((libraries, functions), (eval, fcall)) = (scripts.libraries.counts(), scripts.vm_memory());
    let (cache, code) = (scripts.cache_memory(), scripts.libraries.memory());
    lines!(out,
        "used_memory": now,
        "used_memory_human": human(now as u64),
        "used_memory_rss": resident,
        "used_memory_rss_human": human(resident),
        "used_memory_peak": peak,
        "used_memory_peak_human": human(peak as u64),
        "used_memory_peak_perc": format_args!("{:.2}%", share(now, peak)),
        "used_memory_overhead": baseline + clients,
        "used_memory_startup": baseline,
        "used_memory_dataset": dataset,
        "used_memory_dataset_perc": format_args!("{:.2}%", share(dataset, now.saturating_sub(baseline))),
        "total_system_memory": total,
        "total_system_memory_human": human(total),
        "used_memory_vm_eval": eval,
        "used_memory_lua": eval,
        "used_memory_lua_human": human(eval as u64),
        "used_memory_scripts_eval": cache,
        "number_of_cached_scripts": scripts.len(),
        "number_of_functions": functions,
        "number_of_libraries": libraries,
        "used_memory_vm_functions": fcall,
        "used_memory_vm_total": eval + fcall,
        "used_memory_vm_total_human": human((eval + fcall) as u64),
        "used_memory_functions": code,
        "used_memory_scripts": cache + code,
        "used_memory_scripts_human": human((cache + code) as u64),
        "maxmemory": limit,
        "maxmemory_human": human(limit.unsigned_abs()),
        "maxmemory_policy": call.control.config.text(key::MAXMEMORY_POLICY),
        "mem_fragmentation_ratio": format_args!("{ratio:.2}"),
        "mem_fragmentation_bytes": resident as i64 - now as i64,
        "mem_not_counted_for_evict": call.control.unevictable_memory(),
        "mem_replication_backlog": backlog,
        "mem_total_replication_buffers": stream,
        "mem_clients_slaves": stream - backlog,
        "mem_clients_normal": clients,
        "mem_cluster_links": call.control.cluster.as_ref().map_or(0, |c| c.link_memory()),
        "mem_aof_buffer": call.control.aof.unwritten(),
        "mem_allocator": "libc",
        "active_defrag_running": u8::from(call.control.reclaiming.since.is_some()),
        "lazyfree_pending_objects": call.control.garbage.pending(),
        "lazyfreed_objects": call.control.garbage.freed(),
    );
}

fn persistence_section(call: &Call<'_>, out: &mut String) {
    let (loading, loaded) = (&call.control.loading.filter(|it| !it.is_alone), call.control.last_load);
    let is_async = loading.is_some_and(|loading| loading.is_async);
    let save = call.control.save_report(call.data.changes());
    let aof = &call.control.aof;
    let seconds = |seconds: Option<u64>| seconds.map_or(-1, |n| i64::try_from(n).unwrap_or(i64::MAX));
    let share = save.keys.0 as f64 * 100.0 / save.keys.1.max(1) as f64;
    lines!(out,
        "loading": u8::from(loading.is_some() && !is_async),
        "async_loading": u8::from(is_async),
        "current_cow_peak": save.copied,
        "current_cow_size": save.copied,
        "current_cow_size_age": 0,
        "current_fork_perc": format_args!("{share:.2}"),
        "current_save_keys_processed": save.keys.0,
        "current_save_keys_total": save.keys.1,
        "rdb_changes_since_last_save": save.changes,
        "rdb_bgsave_in_progress": u8::from(save.is_running || call.control.replication.is_dumping()),
        "rdb_last_save_time": save.saved_unix,
        "rdb_last_bgsave_status": if save.failed { "err" } else { "ok" },
        "rdb_last_bgsave_time_sec": save.took_seconds.unwrap_or(-1),
        "rdb_current_bgsave_time_sec": save.running_seconds.unwrap_or(-1),
        "rdb_saves": call.control.stats.saves,
        "total_fsyncs": crate::disk::syncs(),
        "rdb_last_cow_size": save.last_copied,
        "rdb_last_load_keys_expired": loaded.expired,
        "rdb_last_load_keys_loaded": loaded.keys,
        "aof_enabled": u8::from(aof.is_on()),
        "aof_rewrite_in_progress": u8::from(aof.is_rewriting()),
        "aof_rewrite_scheduled": u8::from(aof.is_rewrite_scheduled()),
        "aof_last_rewrite_time_sec": seconds(aof.stats.last_rewrite_seconds),
        "aof_current_rewrite_time_sec": seconds(aof.rewrite_seconds()),
        "aof_last_bgrewrite_status": if aof.stats.last_rewrite_failed { "err" } else { "ok" },
        "aof_rewrites": aof.stats.rewrites,
        "aof_rewrites_consecutive_failures": aof.stats.consecutive_failures,
        "aof_last_write_status": if aof.failure().is_some() { "err" } else { "ok" },
        "aof_last_cow_size": aof.stats.last_copied,
        "module_fork_in_progress": 0,
        "module_fork_last_cow_size": 0,
    );
    if aof.is_on() {
        let (size, base_size) = aof.sizes();
        lines!(out,
            "aof_current_size": size,
            "aof_base_size": base_size,
            "aof_pending_rewrite": u8::from(aof.is_rewrite_scheduled()),
            "aof_buffer_length": aof.unwritten(),
            "aof_pending_bio_fsync": u8::from(aof.is_syncing()),
            "aof_delayed_fsync": aof.stats.delayed_fsyncs,
        );
    }
    lines!(out, "kept_files_bytes": call.control.kept_bytes());
    if let Some(path) = call.control.kept_writes() {
        lines!(out, "kept_writes_file": path);
    }
    if let Some(loading) = loading {
        loading_fields(loading, out);
    }
    if let Some(cluster) = &call.control.cluster {
        lines!(out, "cluster_config_last_write_status": if cluster.is_saved() { "ok" } else { "err" });
    }
    if let Some((kind, reason)) = call.control.stays_out() {
        lines!(out, "cluster_stays_out": kind, "cluster_stays_out_reason": reason);
    }
    if let Some(text) = call.control.unused_backup().filter(|_| call.control.cluster.is_some()) {
        lines!(out, "cluster_unused_backup": text);
    }
}

fn loading_fields(loading: &Loading, out: &mut String) {
    // If the size of the file is unknown, the memory that its data took is the best estimate.
    let (total, most) = match loading.total_bytes {
        0 => (loading.used_memory, 99.99),
        total => (total, 100.0),
    };
    let (loaded, elapsed) = (loading.loaded_bytes, unix_micros() / 1_000_000 - loading.started_unix);
    let remaining = total.saturating_sub(loaded).max(1);
    let eta = match elapsed {
        ..=0 => 1,
        _ => u128::from(elapsed.unsigned_abs()) * u128::from(remaining) / (u128::from(loaded) + 1),
    };
    lines!(out,
        "loading_start_time": loading.started_unix,
        "loading_total_bytes": loading.total_bytes,
        "loading_rdb_used_mem": loading.used_memory,
        "loading_loaded_bytes": loaded,
        "loading_loaded_perc": format_args!("{:.2}", (loaded as f64 * 100.0 / total.max(1) as f64).min(most)),
        "loading_eta_seconds": eta,
    );
}

fn stats_section(call: &Call<'_>, out: &mut String) {
    let stats = &call.control.stats;
    let denied = |reason: &str| call.control.denials.get(reason).copied().unwrap_or(0);
    let threaded = !call.control.io_threads.is_empty();
    let [commands, input, output, from_master, to_replicas] = call.control.rates.per_second();
    let exceeded = stats.exceeded_since.map_or(0, |since| call.data.now_ms - since);
    let (channels, patterns, shard) = call.control.pubsub.totals();
    lines!(out,
        "total_connections_received": stats.connections,
        "has_idempotent_producers": u8::from(call.data.dbs.iter().any(|db| db.has_producers())),
        "total_commands_processed": stats.commands,
        "instantaneous_ops_per_sec": commands as u64,
        "total_net_input_bytes": stats.input_bytes,
        "total_net_output_bytes": stats.output_bytes,
        "total_net_repl_input_bytes": stats.replication_input,
        "total_net_repl_output_bytes": stats.dump_bytes,
        "instantaneous_input_kbps": format_args!("{:.2}", input / 1024.0),
        "instantaneous_output_kbps": format_args!("{:.2}", output / 1024.0),
        "instantaneous_input_repl_kbps": format_args!("{:.2}", from_master / 1024.0),
        "instantaneous_output_repl_kbps": format_args!("{:.2}", to_replicas / 1024.0),
        "rejected_connections": stats.rejected,
        "sync_full": stats.full_dumps,
        "sync_partial_ok": stats.continued,
        "sync_partial_err": stats.not_continued,
        "expired_keys": call.data.dbs.iter().map(Keyspace::expired).sum::<u64>(),
        "expired_subkeys": call.data.dbs.iter().map(Keyspace::expired_fields).sum::<u64>(),
        "expired_time_cap_reached_count": stats.expire_cut,
        "expire_cycle_cpu_milliseconds": stats.expiring.as_millis(),
        "evicted_keys": stats.evicted,
        "evicted_clients": stats.evicted_clients,
        "evicted_scripts": call.control.scripts.evicted,
        "total_eviction_exceeded_time": stats.exceeded_ms + exceeded,
        "current_eviction_exceeded_time": exceeded,
        "keyspace_hits": call.data.hits,
        "keyspace_misses": call.data.misses,
        "pubsub_channels": channels,
        "pubsub_patterns": patterns,
        "pubsubshard_channels": shard,
        "latest_fork_usec": stats.snapshot_micros,
        "total_forks": stats.snapshots,
        "migrate_cached_sockets": call.control.sockets.len(),
        "slave_expires_tracked_keys": call.control.replication.own_expiring(),
        "active_defrag_hits": call.control.reclaiming.moved,
        "active_defrag_misses": 0,
        "active_defrag_key_hits": 0,
        "active_defrag_key_misses": 0,
        "total_active_defrag_time": (call.control.reclaiming.took + call.control.reclaiming.running_for()).as_millis(),
        "current_active_defrag_time": call.control.reclaiming.running_for().as_millis(),
        "tracking_total_keys": call.control.tracking.totals().0,
        "tracking_total_items": call.control.tracking.totals().1,
        "tracking_total_prefixes": call.control.tracking.totals().2,
        "unexpected_error_replies": stats.unexpected_errors,
        "total_error_replies": stats.errors,
        "dump_payload_sanitizations": 0,
        "total_reads_processed": stats.reads,
        "total_writes_processed": stats.writes,
        "io_threaded_reads_processed": if threaded { stats.reads } else { 0 },
        "io_threaded_writes_processed": if threaded { stats.writes } else { 0 },
        "client_query_buffer_limit_disconnections": stats.query_limit_disconnections,
        "client_output_buffer_limit_disconnections": stats.output_limit_disconnections,
        "reply_buffer_shrinks": 0,
        "reply_buffer_expands": 0,
        "acl_access_denied_auth": denied("auth"),
        "acl_access_denied_cmd": denied("command"),
        "acl_access_denied_key": denied("key"),
        "acl_access_denied_channel": denied("channel"),
    );
}

fn modules_section(_: &Call<'_>, _: &mut String) {}

fn command_section(call: &Call<'_>, out: &mut String) {
    for command in introspect::everything() {
        let Some(s) = call.control.stats.of_commands.get(command.id).filter(|s| s.calls + s.rejected > 0)
        else {
            continue;
        };
        let mean = s.micros as f64 / s.calls.max(1) as f64;
        let _ = write!(
            out,
            "cmdstat_{}:calls={},usec={},usec_per_call={mean:.2},rejected_calls={},failed_calls={}\r\n",
            command.full_name, s.calls, s.micros, s.rejected, s.failed
        );
    }
}

fn error_section(call: &Call<'_>, out: &mut String) {
    for (code, count) in &call.control.stats.error_codes {
        let _ = write!(out, "errorstat_{code}:count={count}\r\n");
    }
}

fn latency_section(call: &Call<'_>, out: &mut String) {
    let percentiles = call.control.config.text(key::LATENCY_TRACKING_INFO_PERCENTILES).into_owned();
    for command in introspect::everything() {
        let Some(times) = call.control.stats.of_commands.get(command.id).and_then(|s| s.times.as_ref())
        else {
            continue;
        };
        let of = |p: &str| Some(format!("p{p}={:.3}", times.percentile(p.parse().ok()?)));
        let all: Vec<String> = percentiles.split(' ').filter_map(of).collect();
        let _ = write!(out, "latency_percentiles_usec_{}:{}\r\n", command.full_name, all.join(","));
    }
}

fn cpu_section(_: &Call<'_>, out: &mut String) {
    let ([user, system, user_of_children, system_of_children], [main_user, main_system, ..]) =
        (cpu_seconds("self"), cpu_seconds("thread-self"));
    lines!(out,
        "used_cpu_sys": format_args!("{system:.6}"),
        "used_cpu_user": format_args!("{user:.6}"),
        "used_cpu_sys_children": format_args!("{system_of_children:.6}"),
        "used_cpu_user_children": format_args!("{user_of_children:.6}"),
        "used_cpu_sys_main_thread": format_args!("{main_system:.6}"),
        "used_cpu_user_main_thread": format_args!("{main_user:.6}"),
    );
}

fn cluster_section(call: &Call<'_>, out: &mut String) {
    lines!(out, "cluster_enabled": u8::from(call.control.cluster_enabled()));
    // Until the node joins, neither its bus nor CLUSTER MYID is certain to tell its name.
    if let Some(name) = call.control.cluster.iter().filter(|it| !it.has_joined()).find_map(|it| it.name()) {
        lines!(out, "cluster_starts_as": name.as_str());
    }
    for (name, value) in call.control.cluster.iter().flat_map(|cluster| cluster.info(call.control)) {
        let _ = write!(out, "{name}:{value}\r\n");
    }
}

fn keyspace_section(call: &Call<'_>, out: &mut String) {
    for (i, db) in call.data.dbs.iter().enumerate().filter(|(_, db)| db.visible_len() > 0) {
        let (keys, expires, ttl) = (db.visible_len(), db.expires(), db.mean_ttl(call.data.now_ms));
        let _ = write!(out, "db{i}:keys={keys},expires={expires},avg_ttl={ttl}");
        // Without such hashes the line is that of Redis 7.0.
        let _ = match db.expiring_hashes() {
            0 => write!(out, "\r\n"),
            hashes => write!(out, ",subexpiry={hashes}\r\n"),
        };
    }
}

/// Tells what the memory has in each slot, also while the node refuses COUNTKEYSINSLOT.
fn slot_keys_section(call: &Call<'_>, out: &mut String) {
    let count = |slot| (slot, call.data.dbs[0].slot_len(Slot::new(slot)));
    let counts = (0..SLOTS).map(count).filter(|(_, keys)| *keys > 0);
    lines!(out, "slot_keys": Vec::from_iter(counts.map(|(slot, keys)| format!("{slot}={keys}"))).join(","));
}

/// Returns the memory of the machine in bytes (Linux only, 0 elsewhere).
fn total_memory() -> u64 {
    let text = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let line = text.lines().find_map(|l| l.strip_prefix("MemTotal:")).unwrap_or_default();
    line.trim().split(' ').next().and_then(|kb| kb.parse::<u64>().ok()).unwrap_or(0) * 1024
}

/// Returns four processor times in seconds (Linux only, 0 elsewhere). The first two are those of
/// the process or thread in user and in system mode. The other two are those of its ended child
/// processes. The kernel counts in hundredths of a second.
fn cpu_seconds(whose: &str) -> [f64; 4] {
    let stat = std::fs::read_to_string(format!("/proc/{whose}/stat")).unwrap_or_default();
    // The second field is the name of the program in parentheses, which may contain any character.
    let after = stat.rsplit_once(')').map(|(_, rest)| rest).unwrap_or_default();
    let field = |i: usize| after.split_ascii_whitespace().nth(i).and_then(|f| f.parse::<f64>().ok());
    [11, 12, 13, 14].map(|i| field(i).unwrap_or(0.0) / 100.0)
}

fn human(bytes: u64) -> String {
    match bytes as f64 {
        b if bytes >= 1 << 30 => format!("{:.2}G", b / (1u64 << 30) as f64),
        b if bytes >= 1 << 20 => format!("{:.2}M", b / (1u64 << 20) as f64),
        b if bytes >= 1 << 10 => format!("{:.2}K", b / 1024.0),
        _ => format!("{bytes}B"),
    }
}
