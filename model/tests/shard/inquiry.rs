//! What the answers of peers count as at a start, who is served meanwhile, and the name of a master.

use slotproof_model::shard::{
    Answer, Bus, Contact, Decision, Inquiry, InquiryEvent, NameCheck, NameReply, Origin, Own, ReplicaData,
    Request, Service, Wait, check_name, ends_wait,
};
use slotproof_model::{Admission, Gap, NodeId, Objection, Rules, Saved, nodes_conf};

const HISTORY: &str = "510700000000001aaaaa";

pub(super) fn name(letter: char) -> NodeId {
    letter.to_string().repeat(40).parse().expect("a name")
}

/// Returns the table of a node in a cluster of the masters a and b, and the replica c of a.
pub(super) fn view(me: char) -> Saved {
    let line = |letter: char, port: u16, rest: &str| {
        let myself = if letter == me { "myself," } else { "" };
        format!("{} 10.0.0.1:{port}@1{port} {myself}{rest}\n", name(letter))
    };
    let text = line('a', 1, "master - 0 0 1 connected 0")
        + &line('b', 2, "master - 0 0 2 connected 1")
        + &line('c', 3, &format!("slave {} 0 0 1 connected", name('a')));
    nodes_conf::parse(text.as_bytes()).expect("a file").expect("not empty").saved
}

/// Returns the answer of the replica, whose last write ends at `offset`.
fn replica(offset: u64) -> Answer {
    let mut answer = Answer::default();
    answer.view = Some(view('c'));
    answer.data = Some(ReplicaData { id: HISTORY, offset, second: None, has_keys: true }.into());
    answer.stream = (HISTORY.to_owned(), offset);
    answer
}

fn answered(answer: Answer) -> Contact {
    Contact::Answered(Box::new(answer))
}

/// Runs a round of the master a, whose files end at offset 10. The master b is down.
fn round(inquiry: &mut Inquiry, of_replica: Contact, is_late: bool) -> Decision {
    let rules = Rules::hardened();
    let asked = inquiry.step(&rules, InquiryEvent::Round);
    assert_eq!(asked.iter().map(|address| address.port).collect::<Vec<_>>(), [2, 3]);
    let contacts = asked.into_iter().zip([Contact::Down, of_replica]).collect();
    assert_eq!(inquiry.step(&rules, InquiryEvent::Contacts(contacts)), []);
    decide(inquiry, is_late)
}

fn decide(inquiry: &Inquiry, is_late: bool) -> Decision {
    let origin = Origin::At { id: HISTORY.to_owned(), offset: 10 };
    inquiry.decide(&Rules::hardened(), &Own::new(origin.clone(), origin.progress(), 0, is_late))
}

#[test]
fn each_kind_of_contact_counts_as_its_own() {
    let refused = |bus| Contact::Refused { text: "is full".into(), bus };
    let follows = |master| refused(Bus::Node { name: name('c'), master });
    let (mut loads, mut incomplete) = (Answer::default(), replica(11));
    (loads.is_loading, incomplete.unapplied) = (true, Some("MSETEX".into()));
    let awaits = || Admission::Wait(Objection::NoAnswer(name('c')));
    let alone = || Admission::Wait(Objection::NoWitness);
    for (contact, early, gap, late) in [
        (answered(replica(10)), Admission::Join, None, Admission::Join),
        (answered(replica(11)), Admission::Copy(name('c')), None, Admission::Copy(name('c'))),
        (answered(incomplete), awaits(), Some(Gap::Incomplete), awaits()),
        (answered(loads), awaits(), None, awaits()),
        (answered(Answer::default()), awaits(), None, alone()),
        (Contact::Silent, awaits(), None, alone()),
        (Contact::OutOfReach, awaits(), Some(Gap::OutOfReach), alone()),
        (refused(Bus::Unknown), awaits(), Some(Gap::Refuses), awaits()),
        (follows(Some(name('a'))), awaits(), Some(Gap::Refuses), awaits()),
        (follows(None), Admission::Join, None, Admission::Join),
        (refused(Bus::Closed), Admission::Join, None, Admission::Join),
        (Contact::Down, alone(), None, alone()),
    ] {
        let mut inquiry = Inquiry::new(view('a'));
        let decision = round(&mut inquiry, contact.clone(), false);
        assert_eq!((decision.admission, decision.gap.map(|(gap, _)| gap)), (early, gap), "{contact:?}");
        assert_eq!(decide(&inquiry, true).admission, late, "{contact:?}");
    }
}

#[test]
fn a_slow_replica_keeps_its_last_answer_until_it_is_down() {
    let mut inquiry = Inquiry::new(view('a'));
    for contact in [answered(replica(11)), Contact::Silent, Contact::OutOfReach] {
        assert_eq!(round(&mut inquiry, contact, true).admission, Admission::Copy(name('c')));
    }
    assert_eq!(inquiry.answer_of(name('c')).map(|(address, _)| address.port), Some(3));
    assert_eq!(round(&mut inquiry, Contact::Down, true).admission, Admission::Wait(Objection::NoWitness));
}

#[test]
fn a_call_or_an_operator_ends_the_wait() {
    for (contact, event, joins) in [
        (Contact::Down, InquiryEvent::WaitedAlone { is_called: false }, false),
        (Contact::Down, InquiryEvent::WaitedAlone { is_called: true }, true),
        (answered(replica(11)), InquiryEvent::Overruled, true),
    ] {
        let mut inquiry = Inquiry::new(view('a'));
        round(&mut inquiry, contact, false);
        inquiry.step(&Rules::hardened(), event);
        assert_eq!(decide(&inquiry, false).admission == Admission::Join, joins);
    }
    assert!(ends_wait(&[b"MEET", b"10.0.0.1", b"7000"]) && !ends_wait(&[b"NODES"]));
}

#[test]
fn only_the_wanted_replica_may_connect_to_a_waiting_master() {
    use Service::{ClusterDown, Loading, NotReady, Run};
    let psync = |offset| Request::Psync(HISTORY.as_bytes(), offset);
    let requests =
        [Request::Ping, Request::MyId, Request::SaveConfig, psync(b"12"), psync(b"11"), Request::Other];
    let served = |wait: Wait| requests.map(|request| wait.serve(request));
    assert_eq!(served(Wait::Loading), [Loading; 6]);
    assert_eq!(served(Wait::Alone), [Run, Run, ClusterDown, Loading, Loading, ClusterDown]);
    assert_eq!(served(replica(11).wait()), [NotReady, Run, Loading, Run, Loading, Loading]);
}

#[test]
fn a_master_has_to_show_its_name() {
    use NameCheck::{Accept, AskBus, Refuse};
    let bus = |letter| Some(Bus::Node { name: name(letter), master: None });
    let (a, b) = (name('a'), name('b'));
    for (reply, bus, expected) in [
        (a.as_str(), None, Accept),
        (b.as_str(), bus('a'), Refuse),
        ("-NOPERM no", None, AskBus),
        ("-ERR unknown command 'CLUSTER'", bus('a'), Accept),
        ("-NOPERM no", bus('b'), Refuse),
        ("-NOPERM no", Some(Bus::Silent), Refuse),
        ("-ERR This instance has cluster support disabled", bus('a'), Refuse),
    ] {
        assert_eq!(check_name(a, NameReply::parse(reply), bus), expected, "{reply} {bus:?}");
    }
}
