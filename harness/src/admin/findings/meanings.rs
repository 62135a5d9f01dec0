//! Says in a few words what the code of a hazard means. Reports print the meaning
//! first, so that an operator needs no manual to read them.

use slotproof_model::rules::KnownBug;

/// The page whose headings name the hazards.
const HAZARDS: &str = include_str!("../../../manual/reference/hazards.md");

/// Returns the title of a bug's hazard, and then its code and the first version without the bug.
pub(super) fn known_bug(bug: &KnownBug) -> String {
    let title = hazard_title(bug.hazard).unwrap_or("Known bug");
    let fixed = bug.until.map(|[a, b, c]| format!(", fixed in {a}.{b}.{c}"));
    format!("{title} ({}{})", bug.hazard, fixed.unwrap_or_default())
}

/// Returns the title of a hazard, and then its code.
pub(crate) fn hazard(code: &str) -> String {
    format!("{} ({code})", hazard_title(code).unwrap_or("Known bug"))
}

fn hazard_title(code: &str) -> Option<&'static str> {
    let heading = format!("## {code} ");
    HAZARDS.lines().find_map(|line| line.strip_prefix(&heading))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_known_bug_has_a_title() {
        for bug in KnownBug::ALL {
            assert!(hazard_title(bug.hazard).is_some(), "{bug}");
        }
    }
}
