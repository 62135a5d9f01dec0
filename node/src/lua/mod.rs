//! Lua 5.1 as Redis gives it to scripts: a sandbox, the table `redis`, and some libraries.
//!
//! A [`Vm`] compiles scripts and runs them. It knows nothing of the server: scripts reach it
//! through a [`Host`]. A script must not harm the server, whatever it does:
//!
//! - Its memory is limited. Lua itself enforces the limit only while it runs, because mlua is
//!   slower under a limit. Functions written in Rust check it in [`State::step`].
//! - [`Host::look`] is called from time to time, and can end the script. Functions written in Rust
//!   call it through [`State::step`]. A script cannot catch the error that ends it.
//! - Compiled code is refused, because Lua does not check it.

mod api;
mod arguments;
mod bits;
mod flags;
mod json;
mod matcher;
mod msgpack;
mod random;
mod strings;
mod structs;
mod values;
mod vm;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use mlua::{IntoLuaMulti, Lua, MultiValue, Table};
use sha1::{Digest, Sha1};

use crate::observe::Level;
use crate::resp::{Args, OwnedArgs, Protocol, Reply};
use arguments::{Arguments, Thrown};

pub(crate) use flags::Flags;
pub(crate) use vm::Vm;

/// The memory that scripts may use, in bytes.
const MEMORY: usize = 1 << 30;
/// A text that a function makes may have this many bytes.
const LONGEST_TEXT: usize = 512 << 20;
/// A function can return this many values (luaconf.h `LUAI_MAXCSTACK`).
const MOST_RESULTS: usize = 8000;

/// What scripts need from the server.
pub(crate) trait Host {
    /// Runs a command and writes its reply. The error says why the command may not run.
    fn command(&self, request: Args<'_>, reply: &mut Reply) -> Result<(), String>;

    /// Returns whether the user may run a request, or `None` if the request names no command.
    fn may_run(&self, request: Args<'_>) -> Option<bool>;

    /// Sets which readers get the next writes of the script.
    fn set_destinations(&self, file: bool, replicas: bool);

    /// Writes a line to the log.
    fn log(&self, level: Level, text: &[u8]);

    /// Notes a function of the library that is being loaded. `id` is its number.
    fn register(&self, id: u64, function: Registration) -> Result<(), &'static str>;

    /// Looks at the time, and serves others if the script takes long. Returns why the script has to
    /// end.
    fn look(&self) -> Option<&'static str>;
}

/// What a library has declared about a function.
#[derive(Debug, Default)]
pub(crate) struct Registration {
    /// Its name.
    pub(crate) name: Vec<u8>,
    /// What it does.
    pub(crate) description: Option<Vec<u8>>,
    /// Its flags.
    pub(crate) flags: Flags,
}

/// What the functions of one virtual machine share.
struct State {
    host: &'static dyn Host,
    /// The protocol in which the script gets replies.
    protocol: Cell<Protocol>,
    json: Rc<Cell<json::Options>>,
    /// The state of `math.random`, if the script has set it.
    seed: Cell<Option<u64>>,
    /// The error that ended the script.
    failure: RefCell<Option<vm::Failure>>,
    /// Buffers that are used again.
    request: RefCell<OwnedArgs>,
    reply: RefCell<Reply>,
    /// The number of the last compiled function.
    last_id: Cell<u64>,
    /// Whether a script runs, or its result is written.
    is_running: Cell<bool>,
    /// Whether the server has ended the script.
    is_ending: Cell<bool>,
    /// How many steps there have been since the server last looked at the script.
    steps: Cell<u32>,
    /// The memory that scripts may use, in bytes.
    memory_limit: Cell<usize>,
}

impl State {
    fn new_id(&self) -> u64 {
        self.last_id.set(self.last_id.get() + 1);
        self.last_id.get()
    }

    /// Ends the script with an error if the server wants that.
    fn look(&self) -> mlua::Result<()> {
        // The sandbox also runs code of its own, which must not be ended.
        match self.is_running.get().then(|| self.host.look()).flatten() {
            Some(why) => {
                self.is_ending.set(true);
                Err(arguments::raise(values::with_code(why.as_bytes()), false))
            }
            None => Ok(()),
        }
    }

    /// Counts a step of a function that may take any number of them. From time to time this looks
    /// at the time and at the memory that the script takes, and can end it with an error.
    fn step(&self, lua: &Lua) -> mlua::Result<()> {
        const BETWEEN_LOOKS: u32 = 256;
        let steps = self.steps.get() + 1;
        self.steps.set(steps % BETWEEN_LOOKS);
        if steps == BETWEEN_LOOKS {
            self.look()?;
            self.reserve(lua, 0)?;
        }
        Ok(())
    }

    /// Returns an error if there is no memory for this number of bytes.
    fn reserve(&self, lua: &Lua, bytes: usize) -> mlua::Result<()> {
        let is_short = || lua.used_memory().saturating_add(bytes) > self.memory_limit.get();
        if is_short() {
            // A script that always comes here would spend all its time in the next line.
            self.look()?;
            lua.gc_collect()?;
            if is_short() {
                return Err(out_of_memory());
            }
        }
        Ok(())
    }
}

/// Another memory limit, until this is dropped.
struct Limit<'l> {
    lua: &'l Lua,
    before: usize,
}

impl<'l> Limit<'l> {
    /// Sets the limit. 0 means that there is none.
    fn set(lua: &'l Lua, bytes: usize) -> Self {
        Self { lua, before: lua.set_memory_limit(bytes).unwrap_or(0) }
    }
}

impl Drop for Limit<'_> {
    fn drop(&mut self) {
        let _ = self.lua.set_memory_limit(self.before);
    }
}

/// Adds a function to a table.
fn add<R: IntoLuaMulti>(
    lua: &Lua,
    state: &Rc<State>,
    table: &Table,
    name: &str,
    f: impl Fn(&Arguments<'_>) -> mlua::Result<R> + 'static,
) -> mlua::Result<()> {
    let state = Rc::clone(state);
    let function = lua.create_function(move |lua, values: MultiValue| {
        let _unlimited = Limit::set(lua, 0);
        state.reserve(lua, 0)?;
        state.step(lua)?;
        f(&Arguments { lua, state: &state, values })
    })?;
    table.raw_set(name, function)
}

fn out_of_memory() -> mlua::Error {
    let text = b"not enough memory".to_vec();
    mlua::Error::external(Thrown { text, is_table: false, is_counted: false })
}

/// Returns the SHA-1 of a text in hexadecimal digits.
pub(crate) fn sha1_hex(text: &[u8]) -> [u8; 40] {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let hash = Sha1::digest(text);
    std::array::from_fn(|i| DIGITS[usize::from(hash[i / 2] >> (4 * (1 - i % 2)) & 15)])
}

#[cfg(test)]
mod tests;
