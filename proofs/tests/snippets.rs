//! The programs in the manual compile and run as they stand. Each file in `snippets/` has the blocks of
//! one page.

#[expect(dead_code, clippy::print_stdout, reason = "it is a whole program")]
mod library;
mod own_rule;

use std::fs;
use std::path::Path;
use std::process::Command;

const LIBRARY: &str = include_str!("../../docs/check/library.md");
const OWN_RULE: &str = include_str!("../../docs/check/own-rule.md");

/// Returns the blocks of a page that are in one language, as a reader pastes them into a file.
fn pasted(page: &str, language: &str) -> String {
    let blocks = page.split("```").skip(1).step_by(2);
    blocks.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect::<Vec<_>>().join("\n")
}

#[test]
fn the_pages_show_what_is_compiled() {
    assert_eq!(pasted(LIBRARY, "rust"), include_str!("snippets/library.rs"));
    assert_eq!(pasted(OWN_RULE, "rust"), include_str!("snippets/own_rule.rs"));
}

#[test]
#[ignore = "long: 150 s"]
fn a_new_crate_needs_only_the_lines_of_a_page() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    for (page, file, command) in
        [(LIBRARY, "src/main.rs", "run"), (OWN_RULE, "tests/rule.rs", "check --tests")]
    {
        let dir = tempfile::tempdir().expect("a directory");
        let own = dir.path().join("own");
        fs::create_dir_all(own.join(file).parent().expect("a folder")).expect("created");
        std::os::unix::fs::symlink(&root, dir.path().join("slotproof")).expect("a link");
        let manifest = format!("[package]\nname = 'own'\nedition = '2024'\n{}", pasted(page, "toml"));
        fs::write(own.join("Cargo.toml"), manifest).expect("written");
        fs::write(own.join(file), pasted(page, "rust")).expect("written");
        fs::copy(root.join("Cargo.lock"), own.join("Cargo.lock")).expect("copied");
        let target = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
        let mut cargo = Command::new(env!("CARGO"));
        // Outside `cargo test`, rustup would obey the `rust-toolchain.toml` of a dependency.
        cargo.envs(option_env!("RUSTUP_TOOLCHAIN").map(|it| ("RUSTUP_TOOLCHAIN", it)));
        cargo.args(command.split(' ')).args(["--offline", "--quiet", "--target-dir"]).arg(target.path());
        let output = cargo.current_dir(own).output().expect("cargo starts");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}
