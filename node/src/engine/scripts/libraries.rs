//! Libraries of functions (functions.c). They belong to the data set: they are saved, and replicas
//! get them.

use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::time::{Duration, Instant};

use ahash::RandomState;

use super::access::lend;
use super::{Compiled, Script, machine, shebang};
use crate::engine::Server;
use crate::lua::{Registration, Vm};

/// The code of a library may run for this time while it is loaded. It should only register
/// functions.
const LOAD_TIME: Duration = Duration::from_millis(500);
/// The same for a library that has been loaded before, perhaps by a faster server.
const LATER_LOAD_TIME: Duration = Duration::from_secs(10);

/// All libraries.
#[derive(Default)]
pub struct Libraries {
    /// Present once a library has been loaded.
    vm: Option<Rc<Vm>>,
    by_name: BTreeMap<String, Library>,
    /// The functions of all libraries, by their names in lower case.
    functions: HashMap<String, Function, RandomState>,
    loading: Option<Loading>,
}

/// A library.
#[derive(Clone)]
pub struct Library {
    /// Its name.
    pub name: String,
    /// Its text, with the first line.
    pub text: Rc<[u8]>,
    /// Its functions.
    pub functions: Vec<Function>,
}

/// A function.
#[derive(Clone)]
pub struct Function {
    /// How it is run.
    pub(crate) script: Script,
    /// What it does.
    pub(crate) description: Option<Rc<[u8]>>,
}

/// The library that is being loaded.
struct Loading {
    begun: Instant,
    /// How long its code may run.
    most: Duration,
    /// The functions with their numbers.
    functions: Vec<(u64, String, Registration)>,
}

/// What FUNCTION RESTORE does with the libraries that are there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RestorePolicy {
    /// They stay. Equal names are errors.
    Append,
    /// Those with equal names are replaced.
    Replace,
    /// All are dropped.
    Flush,
}

impl Function {
    /// Its name.
    pub(crate) fn name(&self) -> &str {
        self.script.name()
    }

    /// The name by which it is found, in lower case.
    fn key(&self) -> String {
        self.name().to_ascii_lowercase()
    }

    /// What it declares about itself.
    pub(crate) fn flags(&self) -> Vec<&'static str> {
        self.script.flags.unwrap_or_default().names().collect()
    }
}

impl Libraries {
    /// All libraries, sorted by their names.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Library> {
        self.by_name.values()
    }

    /// How many libraries and functions there are.
    pub(crate) fn counts(&self) -> (usize, usize) {
        (self.by_name.len(), self.functions.len())
    }

    /// Finds a function by its name in upper or lower case.
    pub(crate) fn function(&self, name: &[u8]) -> Option<&Function> {
        let name = std::str::from_utf8(name).ok()?;
        match name.bytes().any(|b| b.is_ascii_uppercase()) {
            true => self.functions.get(&name.to_ascii_lowercase()),
            false => self.functions.get(name),
        }
    }

    /// The memory of the libraries outside of Lua, in bytes.
    pub(crate) fn memory(&self) -> usize {
        let of = |library: &Library| size_of::<Library>() + library.name.len() + library.text.len();
        self.iter().map(of).sum::<usize>() + self.functions.capacity() * size_of::<(String, Function)>()
    }

    /// The memory of Lua for functions, in bytes.
    pub(crate) fn lua_memory(&self) -> usize {
        self.vm.as_ref().map_or(0, |vm| vm.memory())
    }

    /// Notes a function of the library that is being loaded.
    pub(super) fn register(&mut self, id: u64, function: Registration) -> Result<(), &'static str> {
        let Some(loading) = &mut self.loading else {
            return Err("redis.register_function can only be called on FUNCTION LOAD command");
        };
        let name = shebang::checked_name(&function.name)?;
        if loading.functions.iter().any(|(_, other, _)| other.eq_ignore_ascii_case(&name)) {
            return Err("Function already exists in the library");
        }
        loading.functions.push((id, name, function));
        Ok(())
    }

    /// Whether the code of the library that is being loaded runs for too long.
    pub(super) fn loads_too_long(&self) -> bool {
        self.loading.as_ref().is_some_and(|loading| loading.begun.elapsed() > loading.most)
    }

    /// Adds a library, in place of the one with an equal name. If another library has a function of
    /// an equal name, nothing changes.
    fn replace(&mut self, library: Library) -> Result<(), String> {
        let old = self.take(&library.name);
        let taken = library.functions.iter().find(|function| self.functions.contains_key(&function.key()));
        if let Some(name) = taken.map(|function| function.name().to_owned()) {
            old.into_iter().for_each(|old| self.put(old));
            return Err(format!("Function {name} already exists"));
        }
        self.put(library);
        Ok(())
    }

    fn put(&mut self, library: Library) {
        self.functions.extend(library.functions.iter().map(|function| (function.key(), function.clone())));
        self.by_name.insert(library.name.clone(), library);
    }

    /// Removes a library with its functions, and returns it.
    fn take(&mut self, name: &str) -> Option<Library> {
        let library = self.by_name.remove(name)?;
        for function in &library.functions {
            self.functions.remove(&function.key());
        }
        Some(library)
    }

    /// Makes these the only libraries. If two functions have equal names, nothing changes.
    fn set(&mut self, all: BTreeMap<String, Library>) -> Result<(), String> {
        let mut functions = HashMap::default();
        for function in all.values().flat_map(|library| &library.functions) {
            if functions.insert(function.key(), function.clone()).is_some() {
                return Err(format!("Function {} already exists", function.name()));
            }
        }
        (self.by_name, self.functions) = (all, functions);
        Ok(())
    }
}

impl Server<'_> {
    /// Loads a library, and returns its name. `is_trusted` means that it has been loaded before,
    /// perhaps by another server.
    pub(crate) fn load_library(
        &mut self,
        text: &[u8],
        replaces: bool,
        is_trusted: bool,
    ) -> Result<String, String> {
        let (name, _) = shebang::of_library(text)?;
        if self.control.scripts.libraries.by_name.contains_key(&name) && !replaces {
            return Err(format!("Library '{name}' already exists"));
        }
        let library = self.compile_library(text, is_trusted)?;
        self.control.scripts.libraries.replace(library)?;
        self.data.other_changes += 1;
        Ok(name)
    }

    /// Loads the libraries of FUNCTION RESTORE. If there is an error, nothing changes.
    pub(crate) fn restore_libraries(
        &mut self,
        texts: &[Vec<u8>],
        policy: RestorePolicy,
        is_trusted: bool,
    ) -> Result<(), String> {
        let mut all = match policy {
            RestorePolicy::Flush => BTreeMap::default(),
            _ => self.control.scripts.libraries.by_name.clone(),
        };
        for text in texts {
            let library = self.compile_library(text, is_trusted)?;
            if all.contains_key(&library.name) && policy != RestorePolicy::Replace {
                return Err(format!("Library {} already exists", library.name));
            }
            all.insert(library.name.clone(), library);
        }
        self.control.scripts.libraries.set(all)?;
        self.data.other_changes += 1;
        Ok(())
    }

    /// Deletes a library. Returns false if there is none of this name.
    pub(crate) fn delete_library(&mut self, name: &[u8]) -> bool {
        let deleted = self.control.scripts.libraries.take(&String::from_utf8_lossy(name));
        self.data.other_changes += u64::from(deleted.is_some());
        deleted.is_some()
    }

    /// Deletes all libraries.
    pub(crate) fn flush_libraries(&mut self) {
        self.control.scripts.libraries = Libraries::default();
        self.data.other_changes += 1;
    }

    /// Runs the code of a library, which registers functions.
    fn compile_library(&mut self, text: &[u8], is_trusted: bool) -> Result<Library, String> {
        let (name, code) = shebang::of_library(text)?;
        let libraries = &mut self.control.scripts.libraries;
        let vm = match &libraries.vm {
            Some(vm) => Rc::clone(vm),
            None => Rc::clone(libraries.vm.insert(machine(true)?)),
        };
        let most = if is_trusted { LATER_LOAD_TIME } else { LOAD_TIME };
        libraries.loading = Some(Loading { begun: Instant::now(), most, functions: Vec::new() });
        let loaded = lend(Server { data: self.data, control: self.control }, || vm.load(code));
        let registered = self.control.scripts.libraries.loading.take().map(|loading| loading.functions);
        let functions = registered.into_iter().flatten().map(|(id, name, registration)| Function {
            script: Script {
                compiled: Rc::new(Compiled { vm: Rc::clone(&vm), id }),
                flags: Some(registration.flags),
                name: name.into(),
            },
            description: registration.description.map(Into::into),
        });
        // If the code has failed, this frees what it has registered until then.
        let functions: Vec<Function> = functions.collect();
        loaded?;
        match functions.is_empty() {
            true => Err("No functions registered".into()),
            false => Ok(Library { name, text: text.into(), functions }),
        }
    }
}
