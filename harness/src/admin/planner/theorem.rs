//! What a plan says about the theorem of the hand-over.

use serde::Serialize;

/// The greatest number of failures of one assumption that are printed. The JSON has all of them.
const MAX_SHOWN: usize = 10;

/// The theorem of the hand-over, applied to one cluster. Each text is a part of a sentence.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Theorem {
    /// Whether all checked assumptions hold.
    pub applies: bool,
    /// What the theorem says, if it applies.
    pub statements: Vec<&'static str>,
    /// The assumptions that were checked on this cluster.
    pub checked: Vec<Assumption>,
    /// The assumptions that no request to a node can check.
    pub not_checkable: Vec<&'static str>,
}

/// An assumption of the theorem that was checked.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Assumption {
    /// Its name for programs: `version`, `replicas-known`, `slots-at-rest` or `nodes-ready`.
    pub name: &'static str,
    /// What is assumed.
    pub text: &'static str,
    /// The nodes at which it fails or cannot be read, each with the reason. Empty if it holds.
    pub failures: Vec<String>,
}

impl Theorem {
    /// Returns it as lines of text.
    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if self.applies {
            lines.push("Proved of the hand-over, for any number of nodes, crashes, power failures and lost or late calls (slotproof prove):".into());
            lines.extend(self.statements.iter().map(|text| format!("    - {text}")));
        }
        let none = if self.checked.is_empty() { " none" } else { "" };
        lines.push(format!("Assumptions of the hand-over's theorem, checked on this cluster:{none}"));
        for Assumption { text, failures, .. } in &self.checked {
            lines.push(format!("    {} {text}", if failures.is_empty() { "yes:" } else { "NO: " }));
            lines.extend(failures.iter().take(MAX_SHOWN).map(|why| format!("         - {why}")));
            if failures.len() > MAX_SHOWN {
                lines.push(format!("         - and {} more", failures.len() - MAX_SHOWN));
            }
        }
        lines.push("Assumptions that no plan can check:".into());
        lines.extend(self.not_checkable.iter().map(|text| format!("    - {text}")));
        lines
    }
}
