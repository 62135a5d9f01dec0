//! Reports known bugs of the server versions that the nodes run. docs/reference/hazards.md describes them.

use std::collections::BTreeMap;

use slotproof_model::NodeId;
use slotproof_model::rules::{Coverage, KnownBug, Product, Rules, Version};

use super::{Findings, Kind, meanings};
use crate::admin::manager::{Survey, counted};
use crate::admin::observe::Reading;

/// Judges the readings.
pub(crate) fn examine(survey: &Survey, findings: &mut Findings) {
    let mut nodes: BTreeMap<(Product, Version), Vec<NodeId>> = BTreeMap::new();
    for member in &survey.members {
        if let Some(found) = member.reading().and_then(Reading::version) {
            nodes.entry(found).or_default().push(member.id);
        }
    }
    for ((product, version), nodes) in nodes {
        let bugs: Vec<&KnownBug> = product.known_bugs(version).collect();
        if bugs.is_empty() {
            continue;
        }
        let list = bugs.iter().copied().map(meanings::known_bug).collect::<Vec<_>>().join("; ");
        let ([a, b, c], n) = (version, counted(nodes.len(), "node"));
        let mut text =
            format!("{product:?} {a}.{b}.{c} at {n}, for example {}: {list}", survey.called(&nodes[0]));
        if Rules::of(product, version).coverage == Coverage::Newer {
            let [a, b] = product.newest_known();
            text += &format!(
                ". This list covers versions up to {product:?} {a}.{b}, so the server may have other bugs \
                 or fewer"
            );
        }
        findings.add(Kind::KnownBug, &nodes, text).hazards = bugs.iter().map(|bug| bug.hazard).collect();
    }
}
