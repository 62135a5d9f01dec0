//! Lists the files in `scenarios/`, for `check::scenario::BUILT_IN`.

use std::path::Path;
use std::{env, fs, io};

/// The folders, in the order in which their worlds are listed.
const FOLDERS: [&str; 8] =
    ["gossip", "failure", "migration", "atomic", "handover", "failover", "shard", "views"];

fn main() -> io::Result<()> {
    let mut list = String::from("&[\n");
    for folder in FOLDERS {
        for name in worlds_in(&Path::new("scenarios").join(folder))? {
            let file = format!("/scenarios/{folder}/{name}.toml");
            list += &format!("({name:?}, include_str!(concat!(env!(\"CARGO_MANIFEST_DIR\"), {file:?}))),\n");
        }
    }
    list += "]\n";
    println!("cargo::rerun-if-changed=scenarios");
    // The workspace builds this crate without debug assertions, for speed. Its own stay on by this name.
    println!("cargo::rustc-check-cfg=cfg(debug_profile)");
    if env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
        println!("cargo::rustc-cfg=debug_profile");
    }
    let out = env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("OUT_DIR is not set"))?;
    fs::write(Path::new(&out).join("built_in.rs"), list)
}

/// Returns the sorted names of the worlds in a folder. Git keeps no empty folder, so it may be missing.
fn worlds_in(folder: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    if folder.is_dir() {
        for entry in fs::read_dir(folder)? {
            let file = entry?.file_name();
            names.extend(file.to_str().and_then(|file| file.strip_suffix(".toml")).map(String::from));
        }
    }
    names.sort();
    Ok(names)
}
