//! Finds commands that the source of a move acknowledges and does not send to the target.
//! No world has such commands, so the counters of the real sources decide. `docs/check/findings.md` describes
//! the faults.

use std::collections::BTreeSet;

use slotproof_model::NodeId;
use slotproof_model::recipe::Atomic;

use super::notes::Notes;
use super::snapshot::Snapshot;
use super::trial::Round;
use super::tried::{Harm, Tried, Violation};
use crate::admin::Result;
use crate::admin::client::info::Info;
use crate::admin::manager::{Move, Survey};
use crate::admin::observe::Reading;

/// A kind of request that is lost while a job runs.
struct Unforwarded {
    request: &'static str,
    /// The migrations that lose it.
    ways: &'static [Atomic],
    /// Clients may send it if the source has executed a command of each of these groups.
    commands: &'static [&'static [&'static str]],
    /// Its directory in `docs/findings`.
    page: &'static str,
}

const UNFORWARDED: [Unforwarded; 2] = [
    Unforwarded {
        request: "MSETEX",
        ways: &[Atomic::Valkey, Atomic::Redis],
        commands: &[&["msetex"]],
        page: "msetex-lost",
    },
    Unforwarded {
        request: "a write after a script in a transaction",
        ways: &[Atomic::Valkey],
        commands: &[&["multi"], &["eval", "evalsha", "eval_ro", "evalsha_ro", "fcall", "fcall_ro"]],
        page: "write-after-script",
    },
];

/// Returns what the counters of the sources show about these faults. A Slotproof source has none of them.
///
/// # Errors
/// When a source does not answer.
pub(super) fn check(
    survey: &mut Survey,
    snapshot: &Snapshot,
    moves: &[Move],
    atomic: Atomic,
) -> Result<Notes> {
    let mut counters = Vec::new();
    let mut notes = Notes::default();
    for source in moves.iter().map(|it| it.from).collect::<BTreeSet<NodeId>>() {
        if snapshot.node(&source).is_some_and(|n| n.server.is_slotproof()) {
            continue;
        }
        let name = survey.called(&source);
        match Reading::take_sections(survey.peer(&source)?, &["commandstats"])?.info {
            Ok(info) => counters.push((name, info)),
            Err(why) => notes.unchecked.push(format!(
                "whether clients of {name} send writes that an atomic migration loses ({why})"
            )),
        }
    }
    if counters.is_empty() && notes.unchecked.is_empty() {
        return Ok(notes);
    }
    for fault in UNFORWARDED.iter().filter(|fault| fault.ways.contains(&atomic)) {
        match counters.iter().find(|(_, info)| fault.may_be_sent(info)) {
            Some((source, _)) => notes.losses.push(fault.loss(source)),
            None => notes
                .not_tried
                .push(format!("{}, which a job loses (INFO commandstats shows none so far)", fault.request)),
        }
    }
    if atomic == Atomic::Valkey {
        notes.losses.extend(wrong_database(survey, moves)?);
        notes
            .not_tried
            .push("clients that use another database than 0, whose writes a job can misplace".into());
    }
    Ok(notes)
}

/// Returns the loss of a job of Valkey, if one of its masters has keys in several databases.
fn wrong_database(survey: &mut Survey, moves: &[Move]) -> Result<Option<Tried>> {
    for master in BTreeSet::from_iter(moves.iter().flat_map(|it| [it.from, it.to])) {
        let Some(database) = survey.peer(&master)?.further_database()? else { continue };
        let finding = Violation {
            harm: Harm::KeyLost,
            property: "S6".into(),
            complaint: format!(
                "{} has keys in database {database}, and docs/findings/wrong-database repeats the loss on a real server",
                survey.called(&master)
            ),
            steps: vec![
                "the job selects one database".into(),
                "a write to another one is executed there".into(),
            ],
        };
        let fault = "clients write to several databases while the job runs".into();
        return Ok(Some(Tried {
            findings: vec![finding],
            round: Round::Delays,
            ..Tried::without_world(fault)
        }));
    }
    Ok(None)
}

/// Returns the loss of a move key by key whose source runs Valkey, and has executed MSETEX. Valkey does not
/// redirect this command, so no way of moving slots keeps such writes.
///
/// # Errors
/// When a source does not answer.
pub(super) fn unrouted(survey: &mut Survey, snapshot: &Snapshot, moves: &[Move]) -> Result<Notes> {
    let (mut notes, [msetex, _]) = (Notes::default(), &UNFORWARDED);
    let is_valkey = |id: &NodeId| {
        snapshot
            .node(id)
            .is_some_and(|n| !n.server.is_slotproof() && n.server.atomic() == Some(Atomic::Valkey))
    };
    for source in BTreeSet::from_iter(moves.iter().map(|it| it.from)).into_iter().filter(is_valkey) {
        // The check of readiness reports counters that a node does not show.
        if Reading::take_sections(survey.peer(&source)?, &["commandstats"])?
            .info
            .is_ok_and(|it| msetex.may_be_sent(&it))
        {
            let name = survey.called(&source);
            let steps = vec![
                format!("{name} gives a slot away"),
                format!("{name} acknowledges MSETEX for a key of that slot, where no client finds it"),
            ];
            notes.losses.push(loss(
                "a client sends MSETEX to the former owner".into(),
                &name,
                "msetex-not-routed",
                steps,
            ));
            break;
        }
    }
    Ok(notes)
}

impl Unforwarded {
    fn may_be_sent(&self, counters: &Info) -> bool {
        let was_called = |command: &&str| {
            counters.field(&format!("cmdstat_{command}")).is_some_and(|line| !line.starts_with("calls=0,"))
        };
        self.commands.iter().all(|group| group.iter().any(was_called))
    }

    fn loss(&self, source: &str) -> Tried {
        let Self { request, page, .. } = self;
        let steps = vec![
            format!("{source} takes the snapshot of the slots"),
            format!("{source} acknowledges {request}, and does not send it to the target"),
            format!("the target takes the slots, and {source} deletes their keys"),
        ];
        loss(format!("a client sends {request} while the job runs"), source, page, steps)
    }
}

/// Describes a loss like the result of a world. It has no scenario and no states.
fn loss(fault: String, source: &str, page: &str, steps: Vec<String>) -> Tried {
    let complaint = format!(
        "INFO commandstats shows that clients of {source} use such commands, and docs/findings/{page} repeats \
         the loss on a real server"
    );
    let finding = Violation { harm: Harm::KeyLost, property: "S6".into(), complaint, steps };
    Tried { findings: vec![finding], round: Round::Delays, ..Tried::without_world(fault) }
}
