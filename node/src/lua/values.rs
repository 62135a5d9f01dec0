//! Converts replies of commands to Lua values, and the result of a script to a reply (script_lua.c
//! `redisProtocolToLuaType`, `luaReplyToRedisReply`).

use mlua::{Either, IntoLua, Lua, LuaString, Table, Value};

use super::State;
use super::arguments::Arguments;
use crate::resp::{Protocol, Reply, parse_f64, parse_i64, shortest_text};

/// How deeply the result of a script may be nested.
const MAX_DEPTH: usize = 1000;
/// The memory that an element of a table takes in Lua, in bytes.
const ELEMENT: usize = 16;
/// The memory that an element with a key takes in Lua, in bytes.
const PAIR: usize = 40;

/// Returns a value that becomes a Lua string.
pub(super) fn text(bytes: &[u8]) -> impl IntoLua {
    match std::str::from_utf8(bytes) {
        Ok(text) => Either::Left(text),
        Err(_) => Either::Right(LuaString::wrap(bytes)),
    }
}

/// Returns a table with the field `err`, and notes whether the error has been counted.
pub(super) fn error_table(lua: &Lua, error: &[u8], is_counted: bool) -> mlua::Result<Table> {
    let table = lua.create_table_with_capacity(0, 2)?;
    table.raw_set("err", text(error))?;
    if is_counted {
        table.raw_set("ignore_error_stats_update", true)?;
    }
    Ok(table)
}

/// Returns an error with its code, as scripts see it. `ERR` is the code if `text` has none: only
/// text with a leading `-` begins with its code.
pub(super) fn with_code(text: &[u8]) -> Vec<u8> {
    let (code, message) = match text.strip_prefix(b"-") {
        Some(rest) => match memchr::memchr(b' ', rest) {
            Some(end) => (&rest[..end], &rest[end + 1..]),
            None => (&b"ERR"[..], rest),
        },
        None => (&b"ERR"[..], text),
    };
    let is_end = |b: &u8| matches!(b, b'\r' | b'\n');
    let start = message.iter().position(|b| !is_end(b)).unwrap_or(message.len());
    let end = message.iter().rposition(|b| !is_end(b)).map_or(start, |last| last + 1);
    [code, b" ", &message[start..end]].concat()
}

/// Reads the reply of a command, which is well-formed.
pub(super) struct Reader<'r> {
    pub(super) args: &'r Arguments<'r>,
    pub(super) rest: &'r [u8],
}

impl<'r> Reader<'r> {
    fn line(&mut self) -> &'r [u8] {
        let end = memchr::memchr(b'\r', self.rest).unwrap_or(self.rest.len());
        let line = &self.rest[..end];
        self.rest = self.rest.get(end + 2..).unwrap_or_default();
        line
    }

    fn bytes(&mut self, len: usize) -> &'r [u8] {
        let bytes = self.rest.get(..len).unwrap_or_default();
        self.rest = self.rest.get(len + 2..).unwrap_or_default();
        bytes
    }

    /// Returns the next value.
    pub(super) fn value(&mut self) -> mlua::Result<Value> {
        let lua = self.args.lua;
        self.element()?.into_lua(lua)
    }

    fn element(&mut self) -> mlua::Result<Element<'r>> {
        self.args.step()?;
        let (lua, line) = (self.args.lua, self.line());
        let Some((&kind, line)) = line.split_first() else { return Ok(Either::Right(Value::Nil)) };
        let number = || parse_i64(line).unwrap_or(0);
        let len = || usize::try_from(number()).ok();
        let field = |name: &str, value: Value| -> mlua::Result<Value> {
            let table = lua.create_table_with_capacity(0, 1)?;
            table.raw_set(name, value)?;
            Ok(Value::Table(table))
        };
        let string = |bytes: &[u8]| lua.create_string(bytes).map(Value::String);
        let value = match (kind, len()) {
            (b'$', Some(len)) => return string_element(lua, self.bytes(len)),
            (b'$' | b'*', None) => Value::Boolean(false),
            (b'*' | b'>', Some(len)) => Value::Table(self.array(len)?),
            (b':', _) => Value::Integer(number()),
            (b'+', _) => field("ok", string(line)?)?,
            (b'-', _) => Value::Table(error_table(lua, &with_code(&[b"-", line].concat()), true)?),
            (b'#', _) => Value::Boolean(line == b"t"),
            (b',', _) => field("double", Value::Number(double(line)))?,
            (b'(', _) => field("big_number", string(line)?)?,
            (b'=', Some(len)) => {
                let bytes = self.bytes(len);
                let table = lua.create_table_with_capacity(0, 2)?;
                table.raw_set("format", text(bytes.get(..3).unwrap_or_default()))?;
                table.raw_set("string", text(bytes.get(4..).unwrap_or_default()))?;
                field("verbatim_string", Value::Table(table))?
            }
            (b'%', Some(len)) => {
                self.args.reserve(len * PAIR)?;
                let map = lua.create_table_with_capacity(0, len)?;
                for _ in 0..len {
                    let key = self.value()?;
                    map.raw_set(key, self.element()?)?;
                }
                field("map", Value::Table(map))?
            }
            (b'~', Some(len)) => {
                self.args.reserve(len * PAIR)?;
                let set = lua.create_table_with_capacity(0, len)?;
                for _ in 0..len {
                    set.raw_set(self.element()?, true)?;
                }
                field("set", Value::Table(set))?
            }
            (b'|', Some(len)) => {
                // Scripts do not see attributes.
                for _ in 0..2 * len {
                    self.element()?;
                }
                return self.element();
            }
            _ => Value::Nil,
        };
        Ok(Either::Right(value))
    }

    fn array(&mut self, len: usize) -> mlua::Result<Table> {
        let (args, mut left) = (self.args, len);
        sequence(args, len, || {
            let has_more = left > 0;
            left = left.saturating_sub(1);
            if has_more { self.element().map(Some) } else { Ok(None) }
        })
    }
}

/// An element of a new table. mlua has a shorter way for text in UTF-8.
pub(super) type Element<'e> = Either<&'e str, Value>;

/// Returns a string as an element.
pub(super) fn string_element<'e>(lua: &Lua, bytes: &'e [u8]) -> mlua::Result<Element<'e>> {
    match std::str::from_utf8(bytes) {
        Ok(text) => Ok(Either::Left(text)),
        Err(_) => lua.create_string(bytes).map(|string| Either::Right(Value::String(string))),
    }
}

/// Returns a table of the elements that `next` returns, until it returns nothing. There will be
/// about `len` of them.
pub(super) fn sequence<'e>(
    args: &Arguments<'_>,
    len: usize,
    mut next: impl FnMut() -> mlua::Result<Option<Element<'e>>>,
) -> mlua::Result<Table> {
    args.reserve(len * ELEMENT)?;
    let mut failure = None;
    let elements = std::iter::from_fn(|| {
        next().unwrap_or_else(|e| {
            failure = Some(e);
            None
        })
    });
    let table = args.lua.create_sequence_from(Expected { elements, len })?;
    match failure {
        Some(e) => Err(e),
        None => Ok(table),
    }
}

/// An iterator with an expected length, so that the table gets its room at once.
struct Expected<I> {
    elements: I,
    len: usize,
}

impl<I: Iterator> Iterator for Expected<I> {
    type Item = I::Item;

    fn next(&mut self) -> Option<I::Item> {
        self.elements.next()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.len, None)
    }
}

fn double(text: &[u8]) -> f64 {
    if text == b"nan" { f64::NAN } else { parse_f64(text).unwrap_or(0.0) }
}

/// Writes the result of a script.
pub(super) struct Writer<'w> {
    pub(super) lua: &'w Lua,
    pub(super) state: &'w State,
    pub(super) reply: &'w mut Reply,
}

impl Writer<'_> {
    /// Writes a value that is nested this deeply.
    pub(super) fn value(&mut self, value: &Value, depth: usize) -> mlua::Result<()> {
        // A table can be in many places, so a small result can stand for a reply without end.
        self.state.step(self.lua)?;
        if self.reply.is_cut() {
            return Ok(());
        }
        if depth == MAX_DEPTH {
            self.reply.error("reached lua stack limit");
            return Ok(());
        }
        let reply = &mut *self.reply;
        match value {
            Value::String(text) => reply.bulk(text.as_bytes()),
            Value::Integer(n) => reply.int(*n),
            // As on processors of type x86-64, numbers out of range become the smallest one.
            Value::Number(n) if *n > -9.3e18 && *n < 9_223_372_036_854_775_808.0 => reply.int(*n as i64),
            Value::Number(_) => reply.int(i64::MIN),
            Value::Boolean(value) => match (self.state.protocol.get(), value) {
                (Protocol::Resp3, value) => reply.boolean(*value),
                (Protocol::Resp2, true) => reply.int(1),
                (Protocol::Resp2, false) => reply.null(),
            },
            Value::Table(table) => self.table(table, depth)?,
            _ => reply.null(),
        }
        Ok(())
    }

    fn table(&mut self, table: &Table, depth: usize) -> mlua::Result<()> {
        let reply = &mut *self.reply;
        if let Value::String(error) = table.raw_get("err")? {
            let is_counted = matches!(table.raw_get("ignore_error_stats_update")?, Value::Boolean(true));
            write_error(reply, &error.as_bytes(), is_counted);
        } else if let Value::String(status) = table.raw_get("ok")? {
            reply.status_bytes(&one_line(&status.as_bytes()));
        } else if let Some(n) = number(&table.raw_get("double")?) {
            reply.double(n);
        } else if let Value::String(digits) = table.raw_get("big_number")? {
            reply.big_number(&one_line(&digits.as_bytes()));
        } else if let Some((format, text)) = verbatim(&table.raw_get("verbatim_string")?)? {
            reply.verbatim_as(&format.as_bytes(), text.as_bytes());
        } else if let Value::Table(map) = table.raw_get("map")? {
            reply.map(map.pairs::<Value, Value>().count());
            for pair in map.pairs::<Value, Value>() {
                let (key, value) = pair?;
                self.value(&key, depth + 1)?;
                self.value(&value, depth + 1)?;
            }
        } else if let Value::Table(set) = table.raw_get("set")? {
            reply.set(set.pairs::<Value, Value>().count());
            for pair in set.pairs::<Value, Value>() {
                self.value(&pair?.0, depth + 1)?;
            }
        } else {
            // The type `bool` lets mlua count the elements without a reference to each.
            reply.array(table.sequence_values::<bool>().count());
            for value in table.sequence_values::<Value>() {
                self.value(&value?, depth + 1)?;
            }
        }
        Ok(())
    }
}

/// Writes an error whose text begins with its code.
pub(super) fn write_error(reply: &mut Reply, text: &[u8], is_counted: bool) {
    reply.error([b"-", text].concat());
    if is_counted {
        reply.set_counted();
    }
}

fn number(value: &Value) -> Option<f64> {
    match value {
        Value::Integer(n) => Some(*n as f64),
        Value::Number(n) => Some(*n),
        _ => None,
    }
}

fn verbatim(value: &Value) -> mlua::Result<Option<(LuaString, LuaString)>> {
    let Value::Table(table) = value else { return Ok(None) };
    Ok(match (table.raw_get("format")?, table.raw_get("string")?) {
        (Value::String(format), Value::String(text)) => Some((format, text)),
        _ => None,
    })
}

fn one_line(text: &[u8]) -> Vec<u8> {
    text.iter().map(|&b| if matches!(b, b'\r' | b'\n') { b' ' } else { b }).collect()
}

/// Writes a number as an argument of a command, in its shortest form.
pub(super) fn add_number(out: &mut Vec<u8>, value: &Value) {
    /// Whole numbers below this have at most 17 digits.
    const WHOLE: u64 = 100_000_000_000_000_000;
    match value {
        Value::Integer(n) if n.unsigned_abs() < WHOLE => {
            out.extend_from_slice(itoa::Buffer::new().format(*n).as_bytes());
        }
        // The sum turns -0, which no command takes for an integer, into 0.
        other => out.extend_from_slice(shortest_text(number(other).unwrap_or_default() + 0.0).as_bytes()),
    }
}
