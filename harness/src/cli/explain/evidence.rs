//! What the documents say about a world: the hazards and findings that it shows, where they come
//! from, what mends them, and what real servers did.

use slotproof_model::check::meanings::{self, failure_in_words, violation_in_words};
use slotproof_model::check::scenario::BUILT_IN;

use super::entries::{Entry, FINDINGS, HAZARDS, entries, sections};
use super::results::{Replayed, replayed};

/// The pages of findings, each with the name of its directory.
const PAGES: &[(&str, &str)] = &[
    ("dead-master", include_str!("../../../manual/findings/dead-master/README.md")),
    ("demoted-voter", include_str!("../../../manual/findings/demoted-voter/README.md")),
    ("epoch-not-known", include_str!("../../../manual/findings/epoch-not-known/README.md")),
    ("forgotten-epoch", include_str!("../../../manual/findings/forgotten-epoch/README.md")),
    ("forgotten-mark", include_str!("../../../manual/findings/forgotten-mark/README.md")),
    ("forgotten-pause", include_str!("../../../manual/findings/forgotten-pause/README.md")),
    ("forgotten-voter", include_str!("../../../manual/findings/forgotten-voter/README.md")),
    ("granted-to-anyone", include_str!("../../../manual/findings/granted-to-anyone/README.md")),
    ("keys-moved-back", include_str!("../../../manual/findings/keys-moved-back/README.md")),
    ("late-heartbeat", include_str!("../../../manual/findings/late-heartbeat/README.md")),
    ("moved-key", include_str!("../../../manual/findings/moved-key/README.md")),
    ("old-copy", include_str!("../../../manual/findings/old-copy/README.md")),
    ("old-votes", include_str!("../../../manual/findings/old-votes/README.md")),
    ("publish-costs-a-slot", include_str!("../../../manual/findings/publish-costs-a-slot/README.md")),
    ("reused-address", include_str!("../../../manual/findings/reused-address/README.md")),
];

/// The sources and the fixes of findings without such a page.
const OTHER_FINDINGS: &str = include_str!("other_findings.md");

/// A hazard or a finding that a world shows. All texts but the heading are Markdown.
pub(crate) struct Trouble {
    /// The title of a hazard and its number, or the title of a finding.
    pub(crate) heading: String,
    pub(crate) text: String,
    /// The function of Redis or the issue that it comes from.
    pub(crate) source: &'static str,
    /// The rule that prevents it, or the reason why there is none.
    pub(crate) mended_by: &'static str,
}

/// What a server did when a counterexample was repeated with its nodes. The texts are Markdown.
pub(crate) struct Replay {
    pub(crate) server: &'static str,
    pub(crate) result: &'static str,
    /// What the result says about the server.
    pub(crate) meaning: String,
}

/// Returns the hazards and findings that a built-in world shows. Without any, returns the hazards
/// that are mended in it, or else those of the world that it is based on.
pub(crate) fn troubles(world: &str) -> Vec<Trouble> {
    let named = format!("`{world}`");
    let mut findings = sections(FINDINGS, "### ");
    findings.retain(|(_, text)| text.contains(&named));
    let is_linked = |hazard: &Entry| {
        let link = format!("hazards.md#{}-", hazard.id.to_ascii_lowercase());
        findings.iter().any(|(_, text)| text.contains(&link))
    };
    let is_shown = |hazard: &Entry| field(hazard.text, "Worlds").contains(&named);
    let hazards = entries(HAZARDS).filter(|hazard| is_shown(hazard) || is_linked(hazard));
    let mut found: Vec<Trouble> = hazards.map(of_hazard).collect();
    found.extend(findings.iter().map(|(title, text)| of_finding(title, text)));
    if found.is_empty() {
        let mended = entries(HAZARDS).filter(|hazard| field(hazard.text, "Fixed by").contains(&named));
        found.extend(mended.map(of_hazard));
    }
    match base(world).filter(|_| found.is_empty()) {
        Some(other) => troubles(other),
        None => found,
    }
}

/// Returns the world that a built-in world is based on (the key `like`).
fn base(world: &str) -> Option<&'static str> {
    let (_, text) = BUILT_IN.iter().find(|(name, _)| *name == world)?;
    text.lines().find_map(|line| line.strip_prefix("like = \"")?.strip_suffix('"'))
}

fn of_hazard(hazard: Entry) -> Trouble {
    Trouble {
        heading: hazard.label(),
        text: hazard.first_paragraph().to_string(),
        source: field(hazard.text, "Source"),
        mended_by: field(hazard.text, "Fixed by"),
    }
}

fn of_finding(title: &str, text: &str) -> Trouble {
    let page = PAGES.iter().find(|(name, _)| text.contains(&format!("findings/{name}/")));
    let (source, mended_by) = match page {
        Some((_, page)) => (section(page, "Cause"), section(page, "What would prevent it")),
        None => {
            let other = section(OTHER_FINDINGS, title);
            (field(other, "Source"), field(other, "Fixed by"))
        }
    };
    // One paragraph only names the worlds and the properties. The text about a world has them.
    let paragraphs = text.trim().split("\n\n").filter(|paragraph| !paragraph.starts_with("World"));
    let text = paragraphs.collect::<Vec<_>>().join("\n\n");
    Trouble { heading: title.to_string(), text, source, mended_by }
}

/// Returns the text below a heading, or nothing.
fn section(page: &'static str, title: &str) -> &'static str {
    let found = sections(page, "## ").into_iter().find(|(heading, _)| *heading == title);
    found.map_or("", |(_, text)| text.trim())
}

/// Returns the text of an item that begins with a title, such as `- **Source**: `, or nothing.
fn field(text: &'static str, title: &str) -> &'static str {
    let start = format!("- **{title}**:");
    let rest = text.split_once(start.as_str()).map_or("", |(_, rest)| rest);
    let item = rest.split("\n- **").next().unwrap_or_default();
    item.split("\n\n").next().unwrap_or_default().trim()
}

/// Returns what each server did when a counterexample was repeated with real nodes. The list is
/// empty if there was no replay with this number of steps.
pub(crate) fn replays(world: &str, property: &str, steps: usize) -> Vec<Replay> {
    let replay =
        |Replayed { server, result, reason, .. }| Replay { server, result, meaning: meaning(result, reason) };
    replayed()
        .filter(|it| (it.world, it.property, it.steps) == (world, property, steps))
        .map(replay)
        .collect()
}

/// Names the violation of a property, or says that the forbidden state with this name happens.
pub(super) fn what_goes_wrong(name: &str) -> String {
    if meanings::meaning(name).is_some() { violation_in_words(name) } else { failure_in_words(name) }
}

/// Describes what a world violates under a set of rules. `cell` is a stored result, such as
/// `S6 6, S7 7 (cut off)`.
pub(super) fn violations_under(rules: &str, cell: &str) -> String {
    let heading = format!("    violations under {rules}");
    match cell {
        "" => return String::new(),
        "own" => return format!("{heading}: these are the world's own rules, see below\n"),
        _ if cell.starts_with("none ") => return format!("{heading}: {cell}\n"),
        _ => {}
    }
    let end = cell.rfind(" (").filter(|_| cell.ends_with(')')).unwrap_or(cell.len());
    let (mut rest, remark) = cell.split_at(end);
    let mut text = format!("{heading}{remark}:\n");
    while !rest.is_empty() {
        // The name of a forbidden state may have commas, but not behind a number.
        let mut commas = rest.match_indices(", ").map(|(at, _)| at);
        let end = commas.find(|&at| rest[..at].ends_with(|c: char| c.is_ascii_digit())).unwrap_or(rest.len());
        let line = match rest[..end].rsplit_once(' ').filter(|(_, steps)| steps.parse::<usize>().is_ok()) {
            Some((name, steps)) => format!("{} after step {steps}", what_goes_wrong(name)),
            None => rest[..end].into(),
        };
        text += &format!("        {line}\n");
        rest = rest[end..].trim_start_matches(", ");
    }
    text
}

/// Says what a result means. `why` is the reason for a difference, if it is known.
fn meaning(result: &str, why: &str) -> String {
    if result == "the same" {
        "Nodes of this server have the bug, if they follow these rules.".into()
    } else if result.starts_with("the same, but") {
        "This server exits when its disk is full. After its restart it has forgotten the same.".into()
    } else if result.starts_with("the same") {
        "This server has other rules, and violates the property in this world too.".into()
    } else if result.starts_with("nothing to replay") {
        "The bug needs rules that Redis 7.0 does not have.".into()
    } else if result.starts_with("not tried") {
        "It is not known whether nodes of this server have the bug.".into()
    } else if why.is_empty() {
        "These steps do not show the bug with this server.".into()
    } else {
        format!("These steps do not show the bug with this server. The reason: {why}")
    }
}

#[cfg(test)]
mod tests {
    use slotproof_model::check::scenario::{Expect, Scenario};

    use super::*;

    #[test]
    #[ignore = "slow"]
    fn every_violated_world_has_a_source_and_a_fix() {
        for (name, _) in BUILT_IN {
            let scenario = Scenario::built_in(name).expect("it ships");
            let is_violated = scenario.expect.values().any(|expect| *expect == Expect::Violated);
            let troubles = troubles(name);
            assert!(!is_violated || !troubles.is_empty(), "no hazard and no finding is about {name}");
            for trouble in troubles {
                let parts = [trouble.text.as_str(), trouble.source, trouble.mended_by];
                assert!(!parts.contains(&""), "{name}, {}: {parts:?}", trouble.heading);
            }
        }
    }

    #[test]
    fn hazards_that_a_world_only_mentions_are_left_out() {
        let headings = |world| troubles(world).into_iter().map(|t| t.heading).collect::<Vec<_>>().join("; ");
        // H27 names this world, but does not happen in it.
        assert_eq!(headings("failover-power-loss-two-replicas"), "");
        assert!(troubles("hardened-power")[0].heading.ends_with(" (H13)"), "the finding about it links H13");
        assert!(troubles("hardened-meet")[0].heading.ends_with(" (H40c)"), "H40c is mended there");
        assert_eq!(headings("meet-from-centre"), headings("gossip-3-chain"));
    }

    #[test]
    fn every_result_of_a_replay_has_a_known_form() {
        assert!(replayed().count() > 200, "{} replays", replayed().count());
        let forms = ["the same", "**not the same**", "nothing to replay", "not tried"];
        for Replayed { world, result, .. } in replayed() {
            assert!(forms.iter().any(|form| result.starts_with(form)), "{world}: {result}");
        }
    }

    #[test]
    fn a_stored_result_becomes_sentences() {
        let text = violations_under("redis_8", "S6 6, it stays, alone 2 (cut off)");
        let wanted = [
            "violations under redis_8 (cut off):",
            "a client misses a written key (S6) after step 6",
            "the forbidden state \"it stays, alone\" happens after step 2",
        ];
        assert_eq!(Vec::from_iter(text.lines().map(str::trim)), wanted);
    }

    #[test]
    fn a_replay_says_what_its_result_means() {
        let told = |world, property, steps| -> Vec<String> {
            let replays = replays(world, property, steps).into_iter();
            replays.map(|r| format!("{}: {}. {}", r.server, r.result, r.meaning)).collect()
        };
        let same = "redis-server: the same. Nodes of this server have the bug, if they follow these rules.";
        assert!(told("abort-during-ask", "S6", 6).iter().any(|line| line == same));
        assert!(told("abort-during-ask", "S6", 5).is_empty(), "this is another counterexample");
        let differs = meaning(
            "**not the same**, step 2",
            replayed().find(|it| it.world == "fd-2-lost-ping").expect("a replay").reason,
        );
        assert!(differs.contains("The reason: the run depends on real time"), "{differs}");
    }
}
