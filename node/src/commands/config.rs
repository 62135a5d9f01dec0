//! CONFIG (config.c `configGetCommand`, `configSetCommand`).

use crate::commands::help;
use crate::config::{Directive, find, key};
use crate::engine::{Call, LOADING, Spec};
use crate::net::SocketCache;
use crate::net::tls::Tls;
use crate::observe::Stats;

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[Spec::new("config", -2, "", "slow", config_help)
    .about("server", "2.0.0", "Reads and changes the configuration.")
    .subs(CONFIG_SUBS)];

const CONFIG_SUBS: &[Spec] = &[
    Spec::new("get", -3, "admin noscript loading stale", "admin slow dangerous", get).about(
        "server",
        "2.0.0",
        "Answers directives whose names match.",
    ),
    Spec::new("help", 2, "loading stale", "slow", config_help).about(
        "server",
        "5.0.0",
        "Lists the subcommands.",
    ),
    Spec::new("resetstat", 2, "admin noscript loading stale", "admin slow dangerous", resetstat)
        .tips("request_policy:all_nodes response_policy:all_succeeded")
        .about("server", "2.0.0", "Resets the statistics."),
    Spec::new("rewrite", 2, "admin noscript loading stale", "admin slow dangerous", rewrite)
        .tips("request_policy:all_nodes response_policy:all_succeeded")
        .about("server", "2.8.0", "Writes the current values to the configuration file."),
    Spec::new("set", -4, "admin noscript loading stale", "admin slow dangerous", set)
        .tips("request_policy:all_nodes response_policy:all_succeeded")
        .about("server", "2.0.0", "Changes directives, all or none."),
];

fn config_help(call: &mut Call<'_>) {
    help(call, "config");
}

fn get(call: &mut Call<'_>) {
    let args = call.args;
    let patterns: Vec<&[u8]> = args.from(2).iter().collect();
    let found = call.control.config.matching(&patterns);
    call.reply.map(found.len());
    for (name, value) in found {
        call.reply.bulk(name);
        call.reply.bulk(value);
    }
}

fn resetstat(call: &mut Call<'_>) {
    call.control.stats = Stats { peak_memory: call.control.used_memory(), ..Stats::default() };
    call.control.denials.clear();
    call.control.scripts.evicted = 0;
    call.control.slot_loads.reset(|_| true);
    call.control.garbage.reset_stats();
    (call.control.reclaiming.took, call.control.reclaiming.moved) = Default::default();
    (call.data.hits, call.data.misses) = (0, 0);
    call.data.dbs.iter_mut().for_each(|db| db.reset_stats());
    call.server().with_cluster(|cluster, server| cluster.reset_stats(server));
    call.reply.ok();
}

/// The directives that must not change while a file is loaded.
const FIXED_WHILE_LOADING: [&str; 3] = [key::APPENDONLY.name, key::DIR.name, key::REPL_DISKLESS_LOAD.name];

/// The directives that say which files a server writes, and whether it does.
const NAMING_FILES: [&str; 3] = [key::DIR.name, key::DBFILENAME.name, key::SAVE.name];

/// Sets all pairs or none. The values are first tried on a copy of the configuration.
fn set(call: &mut Call<'_>) {
    let args = call.args;
    if !args.len().is_multiple_of(2) {
        return call.reply.error("wrong number of arguments for 'config|set' command");
    }
    let names = || (2..args.len()).step_by(2).filter_map(|i| find(&args[i]));
    if call.control.loading.is_some() && names().any(|d| FIXED_WHILE_LOADING.contains(&d.name)) {
        return call.reply.error(LOADING);
    }
    let old = call.control.config.clone();
    let mut new = old.clone();
    let mut changed: Vec<&'static str> = Vec::new();
    for i in (2..args.len()).step_by(2) {
        let given = String::from_utf8_lossy(&args[i]).into_owned();
        let Some(directive) = find(&args[i]) else {
            return call
                .reply
                .error(format!("Unknown option or number of arguments for CONFIG SET - '{given}'"));
        };
        let result = if changed.contains(&directive.name) {
            Err("duplicate parameter".to_owned())
        } else {
            try_set(&mut new, directive, &args[i + 1], call.session().is_local())
        };
        if let Err(why) = result {
            return call.reply.error(failed(&given, &why));
        }
        changed.push(directive.name);
    }
    let has_new_password = new.bytes(key::REQUIREPASS) != old.bytes(key::REQUIREPASS);
    call.control.config = new;
    let old_tls = call.control.tls.clone();
    let old_dir = changed.contains(&key::DIR.name).then(std::env::current_dir);
    if let Err((name, why)) = apply(call, &changed) {
        (call.control.config, call.control.tls) = (old, old_tls);
        if let Some(Ok(dir)) = old_dir {
            let _ = std::env::set_current_dir(dir);
        }
        call.control.unlock_former_files();
        call.server().refresh();
        if changed.iter().any(|name| [key::PORT.name, key::TLS_PORT.name, key::BIND.name].contains(name)) {
            // The former ports are free again, unless another process has taken them.
            let _ = call.control.relisten();
        }
        return call.reply.error(failed(name, &why));
    }
    if changed.iter().any(|name| NAMING_FILES.contains(name)) {
        call.control.unlock_former_files();
    }
    if has_new_password {
        call.apply_requirepass();
    }
    call.reply.ok();
}

fn rewrite(call: &mut Call<'_>) {
    call.control.store_users_in_config();
    let Some(path) = &call.control.config.file else {
        return call.reply.error("The server is running without a config file");
    };
    match crate::config::rewrite(&call.control.config, path) {
        Ok(()) => {
            call.control.log.warning("CONFIG REWRITE executed with success.");
            call.reply.ok();
        }
        Err(e) => {
            call.control.log.warning(&format!("CONFIG REWRITE failed: {e}"));
            let text = e.to_string();
            let why = text.split(" (os error").next().unwrap_or(&text);
            call.reply.error(format!("Rewriting config file: {why}"));
        }
    }
}

fn failed(name: &str, why: &str) -> String {
    format!("CONFIG SET failed (possibly related to argument '{name}') - {why}")
}

fn try_set(
    config: &mut crate::config::Config,
    directive: &'static Directive,
    value: &[u8],
    local: bool,
) -> Result<(), String> {
    if !directive.mutable {
        return Err("can't set immutable config".to_owned());
    }
    let protected = match config.bytes(key::ENABLE_PROTECTED_CONFIGS) {
        b"yes" => false,
        b"local" => !local,
        _ => true,
    };
    if [key::DIR.name, key::DBFILENAME.name].contains(&directive.name) && protected {
        return Err("can't set protected config".to_owned());
    }
    config.set(directive, &[value]).map_err(|e| e.to_string())?;
    config.missing_protection(directive).map_or(Ok(()), |why| Err(why.to_owned()))
}

/// Makes the new values take effect.
fn apply(call: &mut Call<'_>, changed: &[&'static str]) -> Result<(), (&'static str, String)> {
    if let Err(why) = call.control.config.view_setting() {
        return Err((key::CLUSTER_LINEARIZABLE.name, why.into()));
    }
    call.server().refresh();
    if changed.contains(&key::DIR.name) {
        let dir = call.control.config.text(key::DIR).into_owned();
        std::env::set_current_dir(&dir).map_err(|e| {
            let text = e.to_string();
            (key::DIR.name, text.split(" (os error").next().unwrap_or(&text).to_owned())
        })?;
        call.control.config.put_working_directory();
    }
    if let Some(name) = changed.iter().find(|name| NAMING_FILES.contains(name)) {
        call.control.lock_files().map_err(|why| (*name, why))?;
    }
    if changed.contains(&key::MAXMEMORY.name) && call.control.used_memory() > call.control.limits.max_memory {
        call.control
            .log
            .warning("maxmemory is below the memory in use: keys will be evicted, or writes refused");
        call.server().make_room();
    }
    if changed.contains(&key::MAXCLIENTS.name) {
        call.control.share_descriptors().map_err(|able| {
            let text = "The operating system is not able to handle the specified number of clients";
            (key::MAXCLIENTS.name, format!("{text}, try with {able}"))
        })?;
    }
    // The files are read again even if their names stay, which is how certificates are renewed.
    if let Some(name) = changed.iter().find(|name| name.starts_with("tls-")) {
        let failed = |why| (*name, format!("Unable to update TLS configuration: {why}"));
        call.control.tls = Tls::load(&call.control.config, &call.control.log).map_err(failed)?;
        call.control.sockets = SocketCache::default();
    }
    if let Some(name) = changed.iter().find(|name| [key::PORT.name, key::TLS_PORT.name].contains(name)) {
        call.control.relisten().map_err(|e| (*name, format!("Unable to listen on this port. {e}")))?;
    } else if changed.contains(&key::BIND.name) {
        call.control.relisten().map_err(|e| {
            call.control.log.warning(&e.to_string());
            (key::BIND.name, "Failed to bind to specified addresses.".to_owned())
        })?;
    }
    if changed.contains(&key::LOGLEVEL.name) {
        call.control.log.set_named_level(&call.control.config.text(key::LOGLEVEL));
    }
    if changed.contains(&key::APPENDONLY.name) && !call.switch_aof() {
        return Err((key::APPENDONLY.name, "Unable to turn on AOF. Check server logs.".to_owned()));
    }
    call.server().renew_promise();
    if changed.contains(&key::AOF_DISABLE_AUTO_GC.name) && !call.control.config.yes(key::AOF_DISABLE_AUTO_GC)
    {
        call.server().remove_history();
    }
    match call.server().with_cluster(|cluster, server| cluster.config_changed(server, changed)) {
        Some(Err(why)) => Err((changed.first().copied().unwrap_or(""), why)),
        _ => Ok(()),
    }
}
