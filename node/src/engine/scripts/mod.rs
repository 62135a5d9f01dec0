//! Scripts and functions: the cache of compiled scripts, the libraries, and the script that runs.
//!
//! Lua calls functions that know nothing of the server ([`crate::lua`]). While a script runs, they
//! reach the server through the variables of [`access`].

mod access;
mod cache;
mod libraries;
mod running;
mod shebang;

use std::rc::Rc;

use super::propagate::Mark;
use super::{Command, REDIS_VERSION, Server};
use crate::lua::{Flags, Vm, sha1_hex};
use crate::resp::Args;
use access::FromScripts;
use cache::Cache;

pub(crate) use libraries::RestorePolicy;
pub use libraries::{Function, Libraries, Library};
use running::Run;

/// Everything that has to do with scripts.
pub struct Scripts {
    /// Present once a script has been compiled.
    vm: Option<Rc<Vm>>,
    cache: Cache,
    /// How many scripts the cache has dropped to make room.
    pub(crate) evicted: usize,
    /// Whether any script of the cache may have declared what it does.
    has_declared: bool,
    /// The libraries of functions.
    pub libraries: Libraries,
    /// The script that runs.
    pub(crate) run: Option<Run>,
    /// Where the writes of the running transaction begin. Absent if a shutdown has ended it.
    pub(crate) transaction: Option<Mark>,
    /// Whether memory was short when the running command began.
    pub(super) is_short_of_memory: bool,
    /// Whether scripts may run all commands (DEBUG SET-DISABLE-DENY-SCRIPTS).
    pub(crate) allow_all: bool,
    /// Serves other clients while a script takes too long.
    pub attend: fn(&mut Server<'_>),
}

/// A script or a function that can be run.
#[derive(Clone)]
pub(crate) struct Script {
    compiled: Rc<Compiled>,
    /// What it declares about itself. Functions always do, but only some scripts.
    flags: Option<Flags>,
    /// Its name in errors: the SHA-1 of a script.
    name: Rc<str>,
}

impl Script {
    /// Its name in errors: the SHA-1 of a script, or the name of a function.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }
}

/// Compiled code, which is freed with this.
struct Compiled {
    vm: Rc<Vm>,
    /// Its number there.
    id: u64,
}

impl Drop for Compiled {
    fn drop(&mut self) {
        self.vm.forget(self.id);
    }
}

impl Default for Scripts {
    fn default() -> Self {
        Self {
            vm: None,
            cache: Cache::default(),
            evicted: 0,
            has_declared: false,
            libraries: Libraries::default(),
            run: None,
            transaction: None,
            is_short_of_memory: false,
            allow_all: false,
            attend: |_| {},
        }
    }
}

impl Scripts {
    /// Returns a script of the cache. `sha1` may be in upper case.
    pub(crate) fn find(&self, sha1: &[u8]) -> Option<&Script> {
        let mut key: [u8; 40] = sha1.try_into().ok()?;
        key.make_ascii_lowercase();
        self.cache.find(&key)
    }

    /// Does what [`Scripts::compile`] does. The script then stays in the cache until SCRIPT FLUSH.
    pub(crate) fn load(&mut self, text: &[u8]) -> Result<Script, String> {
        let script = self.compile(text)?;
        self.cache.keep(&sha1_hex(text));
        Ok(script)
    }

    /// Returns a script, which is compiled if it is not in the cache.
    pub(crate) fn compile(&mut self, text: &[u8]) -> Result<Script, String> {
        let sha1 = sha1_hex(text);
        if let Some(script) = self.cache.find(&sha1) {
            return Ok(script.clone());
        }
        let (flags, code) = shebang::of_script(text)?;
        self.has_declared |= flags.is_some();
        let vm = match &self.vm {
            Some(vm) => Rc::clone(vm),
            None => Rc::clone(self.vm.insert(machine(false)?)),
        };
        let id = vm.compile(code).map_err(|e| format!("Error compiling script (new function): {e}"))?;
        let name = String::from_utf8_lossy(&sha1).into();
        let script = Script { compiled: Rc::new(Compiled { vm, id }), flags, name };
        let before = self.cache.len();
        self.cache.add(sha1, script.clone());
        self.evicted += before + 1 - self.cache.len();
        Ok(script)
    }

    /// Drops all scripts.
    pub fn flush(&mut self) {
        (self.cache, self.has_declared, self.vm) = (Cache::default(), false, None);
    }

    /// How many scripts there are.
    pub fn len(&self) -> usize {
        self.cache.len()
    }

    /// Whether there are no scripts.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The memory of Lua for scripts and for functions, in bytes.
    pub(crate) fn vm_memory(&self) -> (usize, usize) {
        if let Some(vm) = self.vm.as_ref().filter(|_| self.run.is_none()) {
            vm.tidy();
        }
        let eval = self.vm.as_ref().map_or(0, |vm| vm.memory());
        (eval, self.libraries.lua_memory())
    }

    /// The memory of the cache outside of Lua, in bytes.
    pub(crate) fn cache_memory(&self) -> usize {
        // A number and a name belong to each script.
        let beside = size_of::<Compiled>() + 40;
        self.cache.memory() + self.cache.len() * beside
    }

    /// The memory of Lua, in bytes. Scripts may leave garbage there.
    pub(super) fn lua_memory(&self) -> usize {
        let eval = self.vm.as_ref().map_or(0, |vm| vm.memory());
        eval + self.libraries.lua_memory()
    }

    /// Returns the command that runs a script, with the properties that the script declares. For a
    /// script without a declaration this is the command itself.
    pub(super) fn declaring(&self, command: &'static Command, args: Args<'_>) -> &'static Command {
        let flags = match command.full_name {
            "eval" | "eval_ro" => shebang::of_script(&args[1]).ok().and_then(|(flags, _)| flags),
            "evalsha" | "evalsha_ro" if !self.has_declared => None,
            "evalsha" | "evalsha_ro" => self.find(&args[1]).and_then(|script| script.flags),
            _ => self.libraries.function(&args[1]).and_then(|function| function.script.flags),
        };
        flags.map_or(command, |flags| command.declaring(flags))
    }
}

/// Starts Lua for scripts, or for functions.
fn machine(for_functions: bool) -> Result<Rc<Vm>, String> {
    Vm::new(&FromScripts, for_functions, REDIS_VERSION).map(Rc::new).map_err(|e| e.to_string())
}
