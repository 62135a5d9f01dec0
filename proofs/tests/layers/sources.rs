//! Reads from the source files of a crate which module uses which.

use std::collections::BTreeSet;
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

/// A file of the module `user` names an item of the module `used`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Use {
    pub(super) file: String,
    pub(super) user: String,
    pub(super) used: String,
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

impl File {
    fn module(&self) -> Vec<&str> {
        self.name
            .trim_end_matches(".rs")
            .split('/')
            .filter(|part| !["mod", "lib", "main"].contains(part))
            .collect()
    }

    /// Returns the paths that begin with `crate` or `super`, as paths from the root of the crate.
    fn own_paths(&self) -> Vec<Vec<String>> {
        let from_root = |path: Vec<String>| {
            let (module, ups) = (self.module(), path.iter().take_while(|part| *part == "super").count());
            match (path[0].as_str(), ups) {
                ("crate", _) => Some(path[1..].to_vec()),
                (_, 0) => None,
                _ => {
                    let above = module[..module.len().checked_sub(ups)?].iter().map(ToString::to_string);
                    Some(above.chain(path[ups..].iter().cloned()).collect())
                }
            }
        };
        paths(&code(&self.text)).into_iter().filter_map(from_root).collect()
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

    /// Returns the modules in `src`, or in one of its folders.
    pub(super) fn modules_in(&self, folder: &str) -> BTreeSet<&str> {
        self.files.iter().filter_map(|file| first_below(&file.module(), folder).copied()).collect()
    }

    /// Returns the uses between different modules of a folder. An item that the folder's own file
    /// imports counts for the module that it comes from.
    pub(super) fn uses_in(&self, folder: &str) -> BTreeSet<Use> {
        let modules = self.modules_in(folder);
        let own_files = self.files.iter().filter(|file| file.module().join("/") == folder);
        let mut imports: Vec<Vec<String>> = own_files.flat_map(|file| paths(&code(&file.text))).collect();
        imports.retain(|path| modules.contains(path[0].as_str()));
        let home = |item: &String| match modules.contains(item.as_str()) {
            true => Some(item.clone()),
            false => imports.iter().find(|path| path.last() == Some(item)).map(|path| path[0].clone()),
        };
        let mut uses = BTreeSet::new();
        for file in &self.files {
            let Some(user) = first_below(&file.module(), folder).map(ToString::to_string) else { continue };
            let used = file.own_paths().into_iter().filter_map(|path| home(first_below(&path, folder)?));
            for used in used.filter(|used| *used != user) {
                uses.insert(Use { file: file.name.clone(), user: user.clone(), used });
            }
        }
        uses
    }
}

/// Returns the part of a path that follows the folder, if the path leads into it.
fn first_below<'p, S: AsRef<str>>(path: &'p [S], folder: &str) -> Option<&'p S> {
    match folder {
        "" => path.first(),
        _ => path.get(1).filter(|_| path[0].as_ref() == folder),
    }
}
