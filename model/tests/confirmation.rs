//! Tests the rule for replies that wait for a replica.

use slotproof_model::shard::confirmation::Acknowledged::{NoStream, NotYet, Yes};
use slotproof_model::shard::confirmation::Listing::{Failed, Listed, Unlisted};
use slotproof_model::shard::confirmation::{
    Acknowledged, Listing, Phase, Replica, Subject, Verdict, Wait, decide, is_outdated, time_limit_ms,
};
use slotproof_model::{Config, Rules};

const SUBJECTS: [Subject; 4] = [Subject::Import, Subject::Ask, Subject::SetSlot, Subject::Departure];
const PHASES: [Phase; 5] = [Phase::Due, Phase::CannotWait, Phase::Held, Phase::Overdue, Phase::Abandoned];

fn hardened(wait: &Wait) -> Verdict {
    decide(&Config { rules: Rules::hardened(), ..Config::default() }, wait)
}

fn confirms(replicas: &[(Listing, Acknowledged)]) -> bool {
    let replicas = replicas.iter().map(|&(listing, has)| Replica::new(listing, has)).collect();
    hardened(&Wait::new(Subject::Import, Phase::Held, replicas)) == Verdict::Send
}

/// Returns a reply whose only replica lacks the step.
fn unconfirmed(subject: Subject, phase: Phase) -> Wait {
    Wait::new(subject, phase, vec![Replica::new(Listed, NotYet)])
}

#[test]
fn a_replica_is_awaited_until_it_is_fail() {
    assert!(confirms(&[]));
    assert!(!confirms(&[(Listed, NoStream)]), "it is not connected");
    assert!(!confirms(&[(Listed, NotYet)]));
    assert!(!confirms(&[(Listed, NotYet), (Listed, Yes)]), "either may be elected");
    assert!(!confirms(&[(Listed, NoStream), (Listed, Yes)]) && !confirms(&[(Listed, NotYet), (Failed, Yes)]));
    assert!(confirms(&[(Listed, Yes), (Listed, Yes), (Failed, NoStream), (Unlisted, NotYet)]));
    assert!(confirms(&[(Failed, NotYet)]), "its connection may outlast it");
    assert!(!confirms(&[(Failed, NotYet), (Listed, NoStream)]));
}

#[test]
fn an_unlisted_stream_does_not_speak_for_a_connected_replica() {
    assert!(!confirms(&[(Listed, NotYet), (Unlisted, Yes)]));
    assert!(confirms(&[(Listed, NoStream), (Unlisted, Yes)]), "the replica may be behind a NAT");
    assert!(!confirms(&[(Listed, NoStream), (Listed, NoStream), (Unlisted, Yes)]), "it speaks for only one");
    assert!(!confirms(&[(Unlisted, NotYet)]), "the bus may not have named a new replica yet");
}

#[test]
fn a_master_never_sends_what_its_replica_lacks() {
    for (subject, phase) in SUBJECTS.into_iter().flat_map(|it| PHASES.map(|phase| (it, phase))) {
        for (may_write, is_nested) in [(true, false), (true, true), (false, false), (false, true)] {
            let mut wait = unconfirmed(subject, phase);
            (wait.may_write, wait.is_nested) = (may_write, is_nested);
            assert_ne!(hardened(&wait), Verdict::Send, "{wait:?}");
        }
    }
}

#[test]
fn the_time_limit_ends_in_an_error() {
    for subject in SUBJECTS {
        assert_eq!(hardened(&unconfirmed(subject, Phase::Held)), Verdict::Hold);
        assert_eq!(hardened(&unconfirmed(subject, Phase::Overdue)), Verdict::Refuse);
        assert_eq!(hardened(&unconfirmed(subject, Phase::CannotWait)), Verdict::Refuse);
        assert_eq!(decide(&Config::default(), &unconfirmed(subject, Phase::Due)), Verdict::Send, "Redis");
    }
    let mut import = unconfirmed(Subject::Import, Phase::Overdue);
    import.is_nested = true;
    assert_eq!(hardened(&import), Verdict::Abort, "the other writes of the transaction stay");
    import.may_write = false;
    assert_eq!(hardened(&import), Verdict::Hold, "the keys cannot be deleted yet");
}

#[test]
fn an_import_is_taken_back_if_its_source_has_gone() {
    let wait = Wait::new(Subject::Import, Phase::Abandoned, vec![Replica::new(Listed, Yes)]);
    assert_eq!(hardened(&wait), Verdict::Abort);
}

#[test]
fn a_replaced_master_gives_no_reply_that_it_has_held() {
    for subject in [Subject::Import, Subject::Ask] {
        for phase in [Phase::Held, Phase::Overdue, Phase::Abandoned] {
            let mut wait = Wait::new(subject, phase, Vec::new());
            wait.is_replica = true;
            assert_eq!(hardened(&wait), Verdict::Disconnect, "{wait:?}");
        }
    }
}

#[test]
fn a_large_import_gets_more_time() {
    let limits = [(1_000, 0), (4_000, 0), (60_000, 0), (60_000, 10_000_000)];
    assert_eq!(
        limits.map(|(timeout, bytes)| time_limit_ms(Subject::Import, timeout, bytes)),
        [500, 1_000, 2_000, 3_000]
    );
}

#[test]
fn a_confirmation_is_outdated_once_writes_were_let_in() {
    assert!(!is_outdated(true, 500, 499));
    assert!(is_outdated(true, 500, 500));
    assert!(!is_outdated(false, 500, 500), "the answer is still awaited");
}
