//! Claim: the links of the manual lead somewhere, and its table of contents lists each of its pages.

use std::fs::read_to_string;
use std::path::{Path, PathBuf};

use crate::files_below;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn read(page: &Path) -> String {
    read_to_string(page).unwrap_or_else(|error| panic!("{}: {error}", page.display()))
}

fn pages() -> Vec<PathBuf> {
    files_below(&root().join("docs"), "md")
}

/// Returns the lines of a page that are not in a block of code.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    page.split("\n```").step_by(2).flat_map(str::lines)
}

/// Returns the targets of the links that stay in the repository.
fn links(page: &str) -> Vec<&str> {
    let targets = prose(page).flat_map(|line| line.split("](").skip(1));
    targets
        .filter_map(|rest| Some(rest.split_once(')')?.0))
        .filter(|target| !target.contains("://"))
        .collect()
}

/// Whether a page has an anchor: one of its own, or the one that GitHub gives to a heading.
fn has_anchor(page: &str, anchor: &str) -> bool {
    let of_heading = |line: &str| -> String {
        let title = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect()
    };
    page.contains(&format!("id=\"{anchor}\""))
        || prose(page).any(|line| line.starts_with('#') && of_heading(line) == anchor)
}

#[test]
fn links_lead_somewhere() {
    let mut pages = pages();
    pages.extend(
        ["README", "ARCHITECTURE", "CONTRIBUTING", "CHANGELOG", "SECURITY"]
            .map(|name| root().join(format!("{name}.md"))),
    );
    pages.push(root().join("proofs/README.md"));
    for folder in ["results", "counterexamples", "seeded-faults"] {
        pages.extend(files_below(&root().join("proofs").join(folder), "md"));
    }
    let (mut checked, mut broken) = (0, Vec::new());
    for page in pages {
        for link in links(&read(&page)) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            if !target.exists() || !(anchor.is_empty() || has_anchor(&read(&target), anchor)) {
                broken.push(format!("{}: {link}", page.display()));
            }
            checked += 1;
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
    assert!(checked > 500, "only {checked} links were found");
}

#[test]
fn the_readme_leads_to_the_contents_and_those_list_each_page_once() {
    assert!(links(&read(&root().join("README.md"))).contains(&"docs/README.md"));
    assert!(links(&read(&root().join("docs/README.md"))).contains(&"SUMMARY.md"));
    let contents = read(&root().join("docs/SUMMARY.md"));
    let listed = Vec::from_iter(links(&contents).into_iter().map(|link| root().join("docs").join(link)));
    let findings = read(&root().join("docs/check/findings.md"));
    for page in pages() {
        // The page of each finding stands behind the one entry of `findings.md`.
        if let Ok(finding) = page.strip_prefix(root().join("docs/findings"))
            && finding.ends_with("README.md")
        {
            let link = format!("](../findings/{})", finding.display());
            assert!(findings.contains(&link), "docs/check/findings.md must link to {}", page.display());
            continue;
        }
        let times = listed.iter().filter(|it| **it == page).count();
        assert_eq!(times, 1, "docs/SUMMARY.md must list {} once", page.display());
    }
}

#[test]
fn the_index_of_hazards_lists_each_one() {
    let page = read(&root().join("docs/reference/hazards.md"));
    for title in page.lines().filter_map(|line| line.strip_prefix("## H")) {
        assert!(page.contains(&format!("\n- [H{title}](#")), "the index of hazards.md lacks H{title}");
    }
}

/// A filter that matches no test would pass.
#[test]
fn each_command_of_the_map_of_the_evidence_names_tests() {
    let program = std::env::current_exe().expect("this program");
    let list = std::process::Command::new(program).arg("--list").output().expect("a list");
    let tests = String::from_utf8_lossy(&list.stdout);
    let map = read(&root().join("proofs/README.md"));
    let commands = map.split('`').filter_map(|code| code.strip_prefix("proofs "));
    let filters =
        Vec::from_iter(commands.flat_map(str::split_whitespace).filter(|word| !word.starts_with("--")));
    assert!(filters.len() > 15, "{filters:?}");
    for filter in filters {
        assert!(tests.contains(filter), "no test has {filter} in its name");
    }
}
