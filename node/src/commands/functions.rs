//! FCALL runs functions, and FUNCTION manages their libraries (functions.c).

use super::scripting::{READS, WRITES, key_count, runs};
use super::{Spec, help, wrong_subcommand};
use crate::config::key;
use crate::data::glob_match;
use crate::engine::{Call, Library, RestorePolicy};
use crate::rdb;
use crate::resp::Reply;

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[
    runs("fcall", WRITES, fcall).counted(2, "RW access update").about(
        "scripting",
        "7.0.0",
        "Runs a function.",
    ),
    runs("fcall_ro", READS, fcall).counted(2, "RO access").about(
        "scripting",
        "7.0.0",
        "Runs a function that writes nothing.",
    ),
    Spec::new("function", -2, "", "slow", function_help)
        .about("scripting", "7.0.0", "Manages libraries of functions.")
        .subs(FUNCTION_SUBS),
];

const ALL_SHARDS: &str = "request_policy:all_shards response_policy:all_succeeded";

const FUNCTION_SUBS: &[Spec] = &[
    Spec::new("delete", 3, "write noscript", "write slow scripting", delete).tips(ALL_SHARDS).about(
        "scripting",
        "7.0.0",
        "<library>: deletes a library.",
    ),
    Spec::new("dump", 2, "noscript", "slow scripting", dump).about(
        "scripting",
        "7.0.0",
        "Answers all libraries as a payload for RESTORE.",
    ),
    Spec::new("flush", -2, "write noscript", "write slow scripting", flush).tips(ALL_SHARDS).about(
        "scripting",
        "7.0.0",
        "[ASYNC|SYNC]: deletes all libraries.",
    ),
    Spec::new("help", 2, "loading stale", "slow scripting", function_help).about(
        "scripting",
        "7.0.0",
        "Lists the subcommands.",
    ),
    Spec::new("kill", 2, "noscript allow_busy", "slow scripting", kill)
        .tips("request_policy:all_shards response_policy:one_succeeded")
        .about("scripting", "7.0.0", "Ends the function that runs, if it has not written."),
    Spec::new("list", -2, "noscript", "slow scripting", list).tips("nondeterministic_output_order").about(
        "scripting",
        "7.0.0",
        "[LIBRARYNAME <pattern>] [WITHCODE]: describes the libraries.",
    ),
    Spec::new("load", -3, "write denyoom noscript", "write slow scripting", load).tips(ALL_SHARDS).about(
        "scripting",
        "7.0.0",
        "[REPLACE] <code>: adds a library.",
    ),
    Spec::new("restore", -3, "write denyoom noscript", "write slow scripting", restore)
        .tips(ALL_SHARDS)
        .about("scripting", "7.0.0", "<payload> [FLUSH|APPEND|REPLACE]: adds the libraries of a payload."),
    Spec::new("stats", 2, "noscript allow_busy", "slow scripting", stats)
        .tips("nondeterministic_output request_policy:all_shards response_policy:special")
        .about("scripting", "7.0.0", "Says which function runs, and how many there are."),
];

fn fcall(call: &mut Call<'_>) {
    call.show_to_monitors();
    let function = call.control.scripts.libraries.function(&call.args[1]);
    let Some(script) = function.map(|function| function.script.clone()) else {
        return call.reply.error("Function not found");
    };
    if let Some(keys) = key_count(call, "Bad number of keys provided") {
        call.run_script(&script, keys);
    }
}

fn function_help(call: &mut Call<'_>) {
    help(call, "function");
}

/// Writes OK, or the error.
fn answer(reply: &mut Reply, result: Result<(), impl AsRef<[u8]>>) {
    match result {
        Ok(()) => reply.ok(),
        Err(why) => reply.error(why),
    }
}

fn delete(call: &mut Call<'_>) {
    let args = call.args;
    let is_deleted = call.server().delete_library(&args[2]);
    answer(call.reply, if is_deleted { Ok(()) } else { Err("Library not found") });
}

fn dump(call: &mut Call<'_>) {
    let texts = call.control.scripts.libraries.iter().map(|library| &*library.text);
    call.reply.bulk(rdb::dump_libraries(texts, call.control.config.yes(key::RDBCOMPRESSION)));
}

fn flush(call: &mut Call<'_>) {
    let args = call.args;
    match args.len() {
        2 => {}
        3 if args.is(2, "async") || args.is(2, "sync") => {}
        3 => return call.reply.error("FUNCTION FLUSH only supports SYNC|ASYNC option"),
        _ => return call.reply.error(wrong_subcommand(args)),
    }
    call.server().flush_libraries();
    call.reply.ok();
}

fn kill(call: &mut Call<'_>) {
    let result = call.server().kill_script(true);
    answer(call.reply, result);
}

fn list(call: &mut Call<'_>) {
    let args = call.args;
    let (mut pattern, mut with_code, mut i) = (None, false, 2);
    while let Some(word) = args.get(i) {
        i += 1;
        if !with_code && word.eq_ignore_ascii_case(b"withcode") {
            with_code = true;
        } else if pattern.is_none() && word.eq_ignore_ascii_case(b"libraryname") {
            let Some(given) = args.get(i) else {
                return call.reply.error("library name argument was not given");
            };
            (pattern, i) = (Some(given.to_ascii_lowercase()), i + 1);
        } else {
            return call.reply.error([b"Unknown argument ", word].concat());
        }
    }
    let fits = |library: &&Library| {
        pattern
            .as_ref()
            .is_none_or(|pattern| glob_match(pattern, library.name.to_ascii_lowercase().as_bytes()))
    };
    let shown: Vec<&Library> = call.control.scripts.libraries.iter().filter(fits).collect();
    call.reply.array(shown.len());
    shown.into_iter().for_each(|library| describe(call.reply, library, with_code));
}

fn describe(reply: &mut Reply, library: &Library, with_code: bool) {
    reply.map(3 + usize::from(with_code));
    reply.bulk("library_name");
    reply.bulk(&library.name);
    reply.bulk("engine");
    reply.bulk("LUA");
    reply.bulk("functions");
    reply.array(library.functions.len());
    for function in &library.functions {
        reply.map(3);
        reply.bulk("name");
        reply.bulk(function.name());
        reply.bulk("description");
        match &function.description {
            Some(text) => reply.bulk(text),
            None => reply.null(),
        }
        reply.bulk("flags");
        let flags = function.flags();
        reply.set(flags.len());
        flags.into_iter().for_each(|flag| reply.status(flag));
    }
    if with_code {
        reply.bulk("library_code");
        reply.bulk(&library.text);
    }
}

fn load(call: &mut Call<'_>) {
    let args = call.args;
    let last = args.len() - 1;
    if let Some(i) = (2..last).find(|&i| !args.is(i, "replace")) {
        return call.reply.error([b"Unknown option given: ", &args[i]].concat());
    }
    // Writes that are repeated have succeeded before.
    let is_trusted = call.session().repeats;
    match call.server().load_library(&args[last], last > 2, is_trusted) {
        Ok(name) => call.reply.bulk(name),
        Err(why) => call.reply.error(why),
    }
}

fn restore(call: &mut Call<'_>) {
    let args = call.args;
    let policy = match () {
        () if args.len() > 4 => return call.reply.error(wrong_subcommand(args)),
        () if args.len() == 3 || args.is(3, "append") => RestorePolicy::Append,
        () if args.is(3, "replace") => RestorePolicy::Replace,
        () if args.is(3, "flush") => RestorePolicy::Flush,
        () => {
            let text = "Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.";
            return call.reply.error(text);
        }
    };
    match rdb::restore_libraries(&args[2]) {
        Ok(texts) => {
            let is_trusted = call.session().repeats;
            let result = call.server().restore_libraries(&texts, policy, is_trusted);
            if result.is_ok() && rdb::has_later_version(&args[2]) {
                // A replica of another server may not read that version.
                let payload = rdb::dump_libraries(texts.iter().map(Vec::as_slice), false);
                call.propagate_instead([&args[0], &args[1], &payload].into_iter().chain(args.get(3)));
            }
            answer(call.reply, result);
        }
        Err(why) => call.reply.error(why.to_string()),
    }
}

fn stats(call: &mut Call<'_>) {
    let scripts = &call.control.scripts;
    let running = match scripts.running_function() {
        Ok(running) => running,
        Err(why) => return call.reply.error(why),
    };
    call.reply.map(2);
    call.reply.bulk("running_script");
    match running {
        Some(running) => {
            call.reply.map(3);
            call.reply.bulk("name");
            let function = scripts.libraries.function(&running.request[1]);
            call.reply.bulk(function.map_or("", |function| function.name()));
            call.reply.bulk("command");
            call.reply.array(running.request.len());
            running.request.iter().for_each(|arg| call.reply.bulk(arg));
            call.reply.bulk("duration_ms");
            call.reply.int(i64::try_from(running.duration.as_millis()).unwrap_or(i64::MAX));
        }
        None => call.reply.null(),
    }
    let (libraries, functions) = scripts.libraries.counts();
    call.reply.bulk("engines");
    call.reply.map(1);
    call.reply.bulk("LUA");
    call.reply.map(2);
    call.reply.bulk("libraries_count");
    call.reply.len(libraries);
    call.reply.bulk("functions_count");
    call.reply.len(functions);
}
