//! Reads from the source files of a crate which module uses which.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::read_to_string;
use std::path::Path;

use crate::files_below;

pub(super) struct File {
    /// The path below `src`.
    pub(super) name: String,
    pub(super) text: String,
}

pub(super) struct Crate {
    pub(super) files: Vec<File>,
}

/// One file names an item of another one, or calls one of its methods.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Use<'a> {
    pub(super) user: &'a str,
    pub(super) used: &'a str,
    pub(super) item: String,
}

/// Returns a source file without its comments and its unit tests.
pub(super) fn code(source: &str) -> String {
    let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    code.lines().map(|line| line.split("//").next().unwrap_or_default()).collect::<Vec<_>>().join("\n")
}

/// Returns all paths of several parts in some code. `a::{b, c::d}` gives `a::b` and `a::c::d`.
pub(super) fn paths(code: &str) -> Vec<Vec<String>> {
    let (mut found, mut path, mut lists) = (Vec::new(), Vec::<String>::new(), Vec::<Vec<String>>::new());
    let is_word = |c: char| c.is_alphanumeric() || "_*".contains(c);
    for piece in code.replace("::", "\0").split_inclusive(|c| !is_word(c)) {
        let word = piece.trim_end_matches(|c| !is_word(c));
        let end = &piece[word.len()..];
        if !word.is_empty() {
            path.push(word.to_string());
        }
        match end {
            "\0" => continue,
            "{" if word.is_empty() && path.len() > lists.last().map_or(0, Vec::len) => {
                lists.push(path.clone())
            }
            _ if !word.is_empty() && path.len() > 1 => found.push(path.clone()),
            _ => {}
        }
        if end == "}" {
            lists.pop();
        }
        path = lists.last().cloned().unwrap_or_default();
    }
    found
}

fn is_in_name(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Returns the name with which a text begins.
fn first_name(text: &str) -> &str {
    text.split(|c| !is_in_name(c)).next().unwrap_or_default()
}

/// Divides formatted code into its items. An `impl` comes with the name of its type.
fn items(code: &str) -> impl Iterator<Item = (Option<&str>, &str)> {
    code.split("\n}").map(|item| {
        let head = item.lines().rfind(|line| first_name(line) == "impl" && !line.ends_with('}'));
        let named = head.and_then(|head| match head.split_once(" for ") {
            None if head.starts_with("impl<") => head.split_once("> "),
            None => head.split_once(' '),
            with_trait => with_trait,
        });
        (named.and_then(|(_, path)| path.rsplit("::").next()).map(first_name), item)
    })
}

/// Returns each `receiver.method(` and `Type::method` of some code, as these two names.
fn calls(code: &str) -> impl Iterator<Item = (&str, &str)> {
    code.match_indices('.').chain(code.match_indices("::")).filter_map(|(at, sign)| {
        let (before, after) = (code[..at].trim_end(), &code[at + sign.len()..]);
        let (receiver, method) = (before.rsplit(|c| !is_in_name(c)).next()?, first_name(after));
        let is_call = match sign {
            "." => !before.ends_with('.') && after[method.len()..].starts_with('('),
            _ => receiver.starts_with(char::is_uppercase),
        };
        is_call.then_some((receiver, method))
    })
}

/// Returns the path of the module that a file holds.
pub(super) fn module_of(file: &str) -> Vec<&str> {
    file.trim_end_matches(".rs").split('/').filter(|part| !["mod", "lib", "main"].contains(part)).collect()
}

/// Each module, written as `/a/b`, with the name of its file and the paths in that file.
struct Modules<'a>(BTreeMap<String, (&'a str, Vec<Vec<String>>)>);

impl<'a> Modules<'a> {
    fn of(files: impl Iterator<Item = &'a File>) -> Self {
        let entry = |File { name, text }: &'a File| {
            let module = module_of(name).iter().flat_map(|part| ["/", part]).collect();
            // A visibility is no use, so its path must lead nowhere.
            let code = code(text).replace("pub(in ", "pub(in _");
            (module, (name.as_str(), paths(&code)))
        };
        Self(files.map(entry).collect())
    }

    /// Returns the file that a path leads to from a module. An item that a module imports from one of
    /// its own parts belongs to that part.
    fn home(&self, module: &str, path: &[String]) -> Option<&'a str> {
        let inner = |module: &str, part: &str| Some(self.0.get_key_value(&[module, part].join("/"))?.0);
        let mut module = module;
        for (n, part) in path.iter().enumerate() {
            module = match (part.as_str(), inner(module, part)) {
                ("crate", _) => "",
                ("super", _) => module.rsplit_once('/')?.0,
                ("self", _) => module,
                (_, Some(inner)) => inner,
                _ if n == 0 => return None,
                _ => {
                    let is_import =
                        |it: &&Vec<String>| it.last() == Some(part) && inner(module, &it[0]).is_some();
                    let Some(import) = self.0.get(module)?.1.iter().find(is_import) else { break };
                    return self.home(module, import);
                }
            }
        }
        Some(self.0.get(module)?.0)
    }
}

impl Crate {
    pub(super) fn read(package: &str) -> Self {
        let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(package).join("src");
        let files = files_below(&src, "rs").into_iter().filter(|path| !path.ends_with("tests.rs"));
        Self::of(files.map(|path| {
            let name = path.strip_prefix(&src).expect("below src").to_string_lossy().into_owned();
            (name, read_to_string(&path).expect("a source file"))
        }))
    }

    pub(super) fn of<S: Into<String>>(files: impl IntoIterator<Item = (S, S)>) -> Self {
        Self {
            files: files
                .into_iter()
                .map(|(name, text)| File { name: name.into(), text: text.into() })
                .collect(),
        }
    }

    /// Returns the uses that paths show, in imports and elsewhere.
    pub(super) fn named(&self) -> BTreeSet<Use<'_>> {
        let modules = Modules::of(self.files.iter().filter(|file| file.name != "main.rs"));
        let mut uses = BTreeSet::new();
        for (module, (user, paths)) in &modules.0 {
            for path in paths {
                let used = modules.home(module, path).filter(|used| used != user);
                uses.extend(used.map(|used| Use { user, used, item: path.join("::") }));
            }
        }
        uses
    }

    /// Returns the uses that calls of methods show. The header of `layers.rs` says which are seen.
    pub(super) fn called(&self) -> BTreeSet<Use<'_>> {
        let files = Vec::from_iter(self.files.iter().map(|file| (&*file.name, code(&file.text))));
        // Each name of a method has the types and the files that define one.
        let mut methods: BTreeMap<&str, Vec<(Option<&str>, &str)>> = BTreeMap::new();
        for (file, code) in &files {
            for (owner, item) in items(code) {
                for (_, rest) in item.lines().filter_map(|line| line.strip_prefix("   ")?.split_once(" fn "))
                {
                    methods.entry(first_name(rest)).or_default().push((owner, file));
                }
            }
        }
        let mut uses = BTreeSet::new();
        for (user, code) in &files {
            for (own, item) in items(code) {
                for (receiver, name) in calls(item) {
                    let is_meant = |owner: Option<&str>| match receiver {
                        "self" | "Self" => owner == own,
                        _ if receiver.starts_with(char::is_uppercase) => owner == Some(receiver),
                        // A name of one word is often that of a method of the standard library too.
                        _ => name.contains('_'),
                    };
                    let meant = methods.get(name).into_iter().flatten().filter(|(owner, _)| is_meant(*owner));
                    if let [(_, used)] = Vec::from_iter(meant)[..]
                        && used != user
                    {
                        uses.insert(Use { user, used, item: format!("{name}()") });
                    }
                }
            }
        }
        uses
    }
}
