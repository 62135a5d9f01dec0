//! Audits saved views, with those checks that need no answer of a node.

use std::io;

use super::facts::{AllFacts, Facts};
use super::kind::Kind;
use super::migrations::Audit;
use super::report::{Detail, Findings, Report};
use super::{shards, slots, views};
use crate::admin::manager::{Health, SavedViews};

/// Audits a cluster without a connection. [`Audit::cannot_tell`] says what that leaves open.
///
/// # Errors
/// When there is no view, or the views name too many nodes.
pub fn audit_saved(saved: &SavedViews) -> io::Result<Audit> {
    let survey = saved.survey(None)?;
    let mut facts = AllFacts::from_iter(survey.members.iter().map(|it| (it.id, Facts::default())));
    // A finding must hold for each server, because the text does not name one.
    facts.values_mut().for_each(|it| it.candidate.replaces_slotless = true);
    let (health, mut findings) = (Health::seen(&survey), Findings::default());
    views::examine(&survey, &health, &mut findings);
    slots::examine(&survey, &health, &facts, &mut findings);
    shards::examine(&survey, &health, &facts, &mut findings);
    for absent in &survey.absent {
        findings.add(Kind::UnreachableNode, Detail::at(&[&absent.address], absent.why.clone()));
    }
    let mut cannot_tell = saved.gaps(&survey);
    cannot_tell
        .push("settings, versions and their known bugs, and whether clients reach the addresses".into());
    let report = Report::new(&survey, &facts, findings);
    Ok(Audit { report, migrations: Vec::new(), not_checked: Vec::new(), cannot_tell })
}
