//! The table `redis`, through which scripts use the server (script_lua.c).

use std::rc::Rc;

use mlua::{Lua, LuaString, Table, Value};

use super::arguments::{Arguments, raise};
use super::values::{Reader, add_number, error_table, with_code};
use super::{Flags, Registration, State, add, sha1_hex};
use crate::observe::Level;
use crate::resp::{Args, Protocol};

/// A reply of a command may have this many bytes. The memory limit of scripts does not apply to it.
const LONGEST_REPLY: usize = 512 << 20;
/// A larger buffer is freed after a command, in bytes.
const KEPT_BUFFER: usize = 64 * 1024;

/// The levels of the log by their numbers in scripts.
static LEVELS: [(&str, Level); 4] = [
    ("DEBUG", Level::Debug),
    ("VERBOSE", Level::Verbose),
    ("NOTICE", Level::Notice),
    ("WARNING", Level::Warning),
];

const NO_ARGUMENTS: &str = "Please specify at least one argument for this redis lib call";
const NOT_TEXT: &str = "Lua redis lib command arguments must be strings or integers";

/// Returns the table `redis` of running scripts.
pub(super) fn table(lua: &Lua, state: &Rc<State>, version: &str) -> mlua::Result<Table> {
    let table = lua.create_table()?;
    add(lua, state, &table, "call", |args| call(args)?.map_err(|(text, counted)| raise(text, counted)))?;
    add(lua, state, &table, "pcall", |args| {
        call(args)?.or_else(|(text, counted)| error_table(args.lua, &text, counted).map(Value::Table))
    })?;
    add(lua, state, &table, "sha1hex", |args| match args.len() {
        1 => args.lua.create_string(match args.string(0) {
            Ok(text) => sha1_hex(&text.as_bytes()),
            Err(_) => sha1_hex(b""),
        }),
        _ => Err(wrong("wrong number of arguments")),
    })?;
    add(lua, state, &table, "error_reply", |args| match only_string(args) {
        Some(given) => {
            let given = given.as_bytes();
            let error = given.strip_prefix(b"-").unwrap_or(&given);
            error_table(args.lua, &with_code(&[b"-", error].concat()), false)
        }
        None => error_table(args.lua, b"ERR wrong number or type of arguments", false),
    })?;
    add(lua, state, &table, "status_reply", |args| match only_string(args) {
        Some(given) => args.lua.create_table_from([("ok", given)]),
        None => error_table(args.lua, b"ERR wrong number or type of arguments", false),
    })?;
    add(lua, state, &table, "setresp", |args| {
        if args.len() != 1 {
            return Err(wrong("redis.setresp() requires one argument."));
        }
        args.state.protocol.set(match args.integer(0) {
            Ok(2) => Protocol::Resp2,
            Ok(3) => Protocol::Resp3,
            _ => return Err(wrong("RESP version must be 2 or 3.")),
        });
        Ok(())
    })?;
    add(lua, state, &table, "set_repl", |args| {
        if args.len() != 1 {
            return Err(wrong("redis.set_repl() requires two arguments."));
        }
        match args.integer(0).unwrap_or(0) {
            wanted @ 0..=3 => args.state.host.set_destinations(wanted & 1 != 0, wanted & 2 != 0),
            _ => {
                let text = "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.";
                return Err(wrong(text));
            }
        }
        Ok(())
    })?;
    add(lua, state, &table, "acl_check_cmd", |args| {
        match with_request(args, |request| args.state.host.may_run(request)) {
            Ok(Some(is_allowed)) => Ok(is_allowed),
            Ok(None) => Err(wrong("Invalid command passed to redis.acl_check_cmd()")),
            Err(text) => Err(wrong(text)),
        }
    })?;
    add(lua, state, &table, "replicate_commands", |_| Ok(true))?;
    add(lua, state, &table, "breakpoint", |_| Ok(false))?;
    add(lua, state, &table, "debug", |_| Ok(()))?;
    let destinations = [("NONE", 0), ("AOF", 1), ("SLAVE", 2), ("REPLICA", 2), ("ALL", 3)];
    for (name, value) in destinations {
        table.raw_set(format!("REPL_{name}"), value)?;
    }
    add_common(lua, &table, state, version)?;
    Ok(table)
}

/// Returns the table `redis` of libraries that are being loaded. The prelude adds
/// `register_function`.
pub(super) fn library_table(lua: &Lua, state: &Rc<State>, version: &str) -> mlua::Result<Table> {
    let table = lua.create_table()?;
    add_common(lua, &table, state, version)?;
    Ok(table)
}

fn add_common(lua: &Lua, table: &Table, state: &Rc<State>, version: &str) -> mlua::Result<()> {
    add(lua, state, table, "log", |args| {
        if args.len() < 2 {
            return Err(wrong("redis.log() requires two arguments or more."));
        }
        let Ok(number) = args.integer(0) else {
            return Err(wrong("First argument must be a number (log level)."));
        };
        let Some((_, level)) = usize::try_from(number).ok().and_then(|number| LEVELS.get(number)) else {
            return Err(wrong("Invalid debug level."));
        };
        let words: Vec<Vec<u8>> =
            (1..args.len()).filter_map(|i| Some(args.string(i).ok()?.as_bytes().to_vec())).collect();
        args.state.host.log(*level, &words.join(&b' '));
        Ok(())
    })?;
    for (value, (name, _)) in LEVELS.iter().enumerate() {
        table.raw_set(format!("LOG_{name}"), value)?;
    }
    // A library from Valkey could not be loaded if it read a name that is missing.
    for (name, version) in [("REDIS_VERSION", version), ("VALKEY_VERSION", crate::VALKEY_VERSION)] {
        let number = version.split('.').fold(0, |all, part| all << 8 | part.parse::<u32>().unwrap_or(0));
        table.raw_set(name, version)?;
        table.raw_set(format!("{name}_NUM"), number)?;
    }
    table.raw_set("SERVER_NAME", "slotproof")
}

fn wrong(text: &str) -> mlua::Error {
    raise(with_code(text.as_bytes()), false)
}

fn only_string(args: &Arguments<'_>) -> Option<LuaString> {
    match args.get(0) {
        Value::String(text) if args.len() == 1 => Some(text.clone()),
        _ => None,
    }
}

/// Runs a command. Its error has a text, and says whether it has been counted.
fn call(args: &Arguments<'_>) -> mlua::Result<Result<Value, (Vec<u8>, bool)>> {
    let state = args.state;
    let mut reply = state.reply.take();
    reply.protocol = state.protocol.get();
    reply.set_limit(LONGEST_REPLY);
    let result = match with_request(args, |request| state.host.command(request, &mut reply)) {
        Err(text) => Ok(Err((with_code(text.as_bytes()), false))),
        Ok(Err(text)) => Ok(Err((with_code(text.as_bytes()), true))),
        Ok(Ok(())) if reply.is_cut() => Ok(Err((b"ERR the reply is too large for a script".to_vec(), false))),
        Ok(Ok(())) if reply.pending().starts_with(b"-") => Ok(Err((with_code(reply.pending()), true))),
        Ok(Ok(())) => Reader { args, rest: reply.pending() }.value().map(Ok),
    };
    reply.truncate(0);
    if reply.capacity() <= KEPT_BUFFER {
        state.reply.replace(reply);
    }
    result
}

/// Lets `f` use the arguments as a request. The error says why they are none.
fn with_request<T>(args: &Arguments<'_>, f: impl FnOnce(Args<'_>) -> T) -> Result<T, &'static str> {
    if args.len() == 0 {
        return Err(NO_ARGUMENTS);
    }
    let mut request = args.state.request.take();
    request.clear();
    for value in args.values.iter() {
        match value {
            Value::String(text) => request.push(|out| out.extend_from_slice(&text.as_bytes())),
            Value::Integer(_) | Value::Number(_) => request.push(|out| add_number(out, value)),
            _ => return Err(NOT_TEXT),
        }
    }
    let result = f(request.args());
    if request.size() <= KEPT_BUFFER {
        args.state.request.replace(request);
    }
    Ok(result)
}

/// Reads the arguments of `redis.register_function`. Returns the number of the function, and the
/// function itself.
pub(super) fn register(args: &Arguments<'_>) -> mlua::Result<(u64, Value)> {
    let found = match args.len() {
        1 => named(args),
        2 => positional(args),
        _ => Err("wrong number of arguments to redis.register_function"),
    };
    let (registration, function) = found.map_err(wrong)?;
    let id = args.state.new_id();
    args.state.host.register(id, registration).map_err(wrong)?;
    Ok((id, function))
}

fn positional(args: &Arguments<'_>) -> Result<(Registration, Value), &'static str> {
    let name = args.string(0).map_err(|_| "first argument to redis.register_function must be a string")?;
    let Value::Function(_) = args.get(1) else {
        return Err("second argument to redis.register_function must be a function");
    };
    let registration = Registration { name: name.as_bytes().to_vec(), ..Registration::default() };
    Ok((registration, args.get(1).clone()))
}

fn named(args: &Arguments<'_>) -> Result<(Registration, Value), &'static str> {
    let Value::Table(given) = args.get(0) else {
        return Err(
            "calling redis.register_function with a single argument is only applicable to Lua table (representing \
             named arguments).",
        );
    };
    let (mut name, mut callback, mut registration) = (None, None, Registration::default());
    for pair in given.pairs::<Value, Value>() {
        let Ok((Value::String(key), value)) = pair else {
            return Err("named argument key given to redis.register_function is not a string");
        };
        let string = |value: &Value| match value {
            Value::String(text) => Some(text.as_bytes().to_vec()),
            _ => None,
        };
        match key.as_bytes().to_ascii_lowercase().as_slice() {
            b"function_name" => {
                let text = "function_name argument given to redis.register_function must be a string";
                name = Some(string(&value).ok_or(text)?);
            }
            b"description" => {
                let text = "description argument given to redis.register_function must be a string";
                registration.description = Some(string(&value).ok_or(text)?);
            }
            b"callback" if matches!(value, Value::Function(_)) => callback = Some(value),
            b"callback" => {
                return Err("callback argument given to redis.register_function must be a function");
            }
            b"flags" => registration.flags = flags(&value)?,
            _ => return Err("unknown argument given to redis.register_function"),
        }
    }
    registration.name = name.ok_or("redis.register_function must get a function name argument")?;
    Ok((registration, callback.ok_or("redis.register_function must get a callback argument")?))
}

fn flags(value: &Value) -> Result<Flags, &'static str> {
    let Value::Table(list) = value else {
        return Err("flags argument to redis.register_function must be a table representing function flags");
    };
    let mut flags = Flags::default();
    for flag in list.sequence_values::<Value>() {
        match flag {
            Ok(Value::String(name)) if flags.add(&name.as_bytes().to_ascii_lowercase()) => {}
            _ => return Err("unknown flag given"),
        }
    }
    Ok(flags)
}
