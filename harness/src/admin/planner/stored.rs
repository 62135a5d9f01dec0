//! The stored verdicts of the worlds of healthy clusters, with which a command needs no search.
//!
//! **A verdict is found by the digest of its whole world.** So no rule says which clusters are
//! covered: another version, setting, view or recipe makes another world, which is searched.
//! `stored/tests.rs` writes the tables, and compares them with the search.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::LazyLock;

use slotproof_model::check::scenario::{Evidence, Scenario};

use super::trial::Trial;
use super::tried::{Harm, Tried, Violation};

/// Each row is a world whose search has come to its end. It has the digest, the number of states,
/// whether unreplicated writes were lost, and each violated property with its harm.
const TABLES: [&str; 16] = [
    include_str!("stored/guarded-valkey.txt"),
    include_str!("stored/guarded-redis.txt"),
    include_str!("stored/atomic-valkey.txt"),
    include_str!("stored/atomic-redis.txt"),
    include_str!("stored/replace-valkey.txt"),
    include_str!("stored/replace-redis.txt"),
    include_str!("stored/replace-slotproof.txt"),
    include_str!("stored/replace-slotproof-linearizable.txt"),
    include_str!("stored/guarded-valkey-epoch-0.txt"),
    include_str!("stored/guarded-redis-epoch-0.txt"),
    include_str!("stored/atomic-valkey-epoch-0.txt"),
    include_str!("stored/atomic-redis-epoch-0.txt"),
    include_str!("stored/replace-valkey-epoch-0.txt"),
    include_str!("stored/replace-redis-epoch-0.txt"),
    include_str!("stored/guarded-valkey-partial-coverage.txt"),
    include_str!("stored/guarded-redis-partial-coverage.txt"),
];

static ROWS: LazyLock<HashMap<&str, &str>> =
    LazyLock::new(|| TABLES.iter().flat_map(|it| it.lines()).filter_map(|row| row.split_once(' ')).collect());

/// Returns what a search of this scenario of a trial finds, without its steps and conditions.
pub(super) fn verdict(trial: &Trial, scenario: &Scenario) -> Option<Tried> {
    let mut words = ROWS.get(digest(scenario)?.as_str())?.split(' ');
    let (states, unreplicated_writes_lost) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
    let findings: Vec<Violation> = words.map(finding).collect::<Option<_>>()?;
    Some(Tried {
        hazard: trial.hazard.filter(|_| findings.iter().any(|it| it.harm >= Harm::Unreachable)),
        findings,
        crashes: trial.crashes.len(),
        round: trial.round,
        kinds: trial.crashes.clone(),
        states,
        evidence: Some(evidence(scenario)),
        unreplicated_writes_lost,
        world: Some(scenario.clone()),
        is_stored: true,
        ..Tried::without_world(trial.fault.clone())
    })
}

/// Returns what a stored verdict of this world rests on.
fn evidence(scenario: &Scenario) -> Evidence {
    if scenario.linearizable { Evidence::Sampled } else { Evidence::Explored }
}

/// Reads a word such as `S6=KeyLost`.
fn finding(word: &str) -> Option<Violation> {
    let (property, name) = word.split_once('=')?;
    let harms = [Harm::Untidy, Harm::KeyReturns, Harm::Unreachable, Harm::KeyLost];
    let harm = harms.into_iter().find(|harm| format!("{harm:?}") == name)?;
    Some(Violation { harm, property: property.into(), complaint: harm.sentence().into(), steps: Vec::new() })
}

/// Returns the 128 bits of FNV-1a for the file of a world.
fn digest(scenario: &Scenario) -> Option<String> {
    const BASIS: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
    const PRIME: u128 = (1 << 88) + 0x13b;
    let mix = |sum: u128, byte: u8| (sum ^ u128::from(byte)).wrapping_mul(PRIME);
    Some(format!("{:032x}", scenario.to_toml().ok()?.bytes().fold(BASIS, mix)))
}
