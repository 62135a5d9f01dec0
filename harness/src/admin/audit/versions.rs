//! Reports known bugs of the server versions that the nodes run. docs/hazards.md describes them.

use std::collections::BTreeMap;
use std::fmt;

use super::facts::AllFacts;
use super::kind::Kind;
use super::report::{Detail, Findings};
use crate::admin::manager::{Survey, counted};

/// A server that speaks the protocol of Redis Cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Product {
    Redis,
    Valkey,
}

/// The version of a server, such as 7.0.15.
pub(crate) type Version = [u16; 3];

/// A bug that some versions have.
struct Bug {
    hazard: &'static str,
    product: Product,
    /// The first version in which the bug was seen.
    from: Version,
    /// The first version without the bug, if one is known.
    until: Option<Version>,
}

const fn bug(hazard: &'static str, product: Product, from: Version, until: Option<Version>) -> Bug {
    Bug { hazard, product, from, until }
}

/// Bugs that depend on the version. Faults that every version of the protocol has are left out.
const BUGS: [Bug; 19] = {
    use Product::{Redis, Valkey};
    [
        bug("H10", Redis, [0, 0, 0], Some([7, 0, 13])),
        bug("H11", Valkey, [0, 0, 0], Some([8, 0, 0])),
        bug("H23", Redis, [0, 0, 0], Some([7, 0, 3])),
        bug("H24", Redis, [0, 0, 0], Some([6, 2, 3])),
        bug("H26", Valkey, [9, 0, 5], None),
        bug("H27", Redis, [0, 0, 0], Some([4, 0, 9])),
        bug("H33", Valkey, [8, 0, 0], Some([8, 0, 5])),
        bug("H35", Redis, [0, 0, 0], Some([7, 4, 0])),
        bug("H36", Valkey, [8, 0, 0], Some([9, 0, 0])),
        bug("H38", Redis, [0, 0, 0], None),
        bug("H38", Valkey, [0, 0, 0], Some([8, 0, 0])),
        bug("H40a", Redis, [0, 0, 0], Some([5, 0, 10])),
        bug("H40a", Redis, [6, 0, 0], Some([6, 0, 5])),
        bug("H40c", Valkey, [0, 0, 0], Some([8, 0, 0])),
        bug("H40d", Redis, [0, 0, 0], Some([7, 2, 0])),
        bug("H45", Redis, [7, 0, 13], None),
        bug("H46", Redis, [0, 0, 0], None),
        bug("H50", Redis, [0, 0, 0], None),
        bug("H50", Valkey, [0, 0, 0], Some([8, 0, 0])),
    ]
};

impl Bug {
    fn affects(&self, product: Product, version: Version) -> bool {
        self.product == product && self.from <= version && self.until.is_none_or(|until| version < until)
    }
}

impl fmt::Display for Bug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.until {
            Some([a, b, c]) => write!(f, "{} (not in {a}.{b}.{c})", self.hazard),
            None => write!(f, "{}", self.hazard),
        }
    }
}

/// Returns the product and version of a server with these fields of INFO. Returns `None` for
/// Slotproof, which has its own rules.
pub(crate) fn version<'a>(field: impl Fn(&str) -> Option<&'a str>) -> Option<(Product, Version)> {
    if field("slotproof_version").is_some() {
        return None;
    }
    let valkey = field("valkey_version").map(|v| (Product::Valkey, v));
    let (product, text) = valkey.or_else(|| Some((Product::Redis, field("redis_version")?)))?;
    let mut parts = text.split('.').map(|part| part.parse::<u16>().ok());
    let mut next = || parts.next().flatten();
    Some((product, [next()?, next()?, next().unwrap_or(0)]))
}

pub(super) fn examine(survey: &Survey, facts: &AllFacts, findings: &mut Findings) {
    let mut nodes: BTreeMap<(Product, Version), Vec<String>> = BTreeMap::new();
    for member in &survey.members {
        if let Some(found) = facts.get(&member.id).and_then(|facts| version(|name| facts.field(name))) {
            nodes.entry(found).or_default().push(member.address());
        }
    }
    for ((product, version), nodes) in nodes {
        let bugs: Vec<&Bug> = BUGS.iter().filter(|bug| bug.affects(product, version)).collect();
        if bugs.is_empty() {
            continue;
        }
        let list = bugs.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let ([a, b, c], n) = (version, counted(nodes.len(), "node"));
        let text = format!("{product:?} {a}.{b}.{c} at {n}, for example {}: {list}", nodes[0]);
        let hazards = bugs.iter().map(|bug| bug.hazard).collect();
        findings.add(Kind::KnownBug, Detail { nodes, text, hazards, ..Detail::default() });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HAZARDS: &str = include_str!("../../../../docs/hazards.md");

    /// Returns the line of a hazard's description that names the affected versions.
    fn affected(hazard: &str) -> &'static str {
        let page =
            HAZARDS.split("\n## ").find(|page| page.starts_with(&format!("{hazard} "))).expect("a page");
        page.lines().find(|line| line.starts_with("- **Affected**")).expect("the versions")
    }

    #[test]
    fn the_page_of_each_bug_names_its_product_and_versions() {
        for bug in &BUGS {
            let line = affected(bug.hazard);
            assert!(line.contains(&format!("{:?}", bug.product)), "{bug}: {line}");
            let named = |[a, b, c]: Version| {
                let text = if c == 0 { format!("{a}.{b}") } else { format!("{a}.{b}.{c}") };
                a > 0 && line.contains(&text)
            };
            let every = bug.until.is_none() && bug.from == [0, 0, 0];
            assert!(every || named(bug.from) || bug.until.is_some_and(named), "{bug}: {line}");
        }
    }

    #[test]
    fn versions_have_the_bugs_of_their_range() {
        let of = |product, version| {
            let bugs = BUGS.iter().filter(|bug| bug.affects(product, version));
            bugs.map(|bug| bug.hazard).collect::<Vec<_>>()
        };
        assert_eq!(of(Product::Redis, [7, 0, 15]), ["H35", "H38", "H40d", "H45", "H46", "H50"]);
        assert_eq!(of(Product::Redis, [7, 0, 12]), ["H10", "H35", "H38", "H40d", "H46", "H50"]);
        assert_eq!(of(Product::Valkey, [8, 0, 4]), ["H33", "H36"]);
        assert_eq!(of(Product::Valkey, [8, 0, 5]), ["H36"]);
        assert_eq!(of(Product::Valkey, [9, 0, 4]), [""; 0]);
        assert_eq!(of(Product::Valkey, [9, 1, 2]), ["H26"], "no version is known to mend it");
    }
}
