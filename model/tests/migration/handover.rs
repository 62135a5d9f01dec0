//! The records and calls of a hand-over as text, and the operator's way out of an undecided one.

use slotproof_model::migration::{Call, JobCommand, JobInput, Outcome, Terms};
use slotproof_model::{Body, Dice, Effects, Epoch, Input, Reply, Rules, Slot};

use super::{A, B, C, Cluster, R, id};

fn terms() -> String {
    format!("{}/1-1/{}/{},{}/{}", "f".repeat(40), id(A), id(B), id(R), id(C))
}

/// Returns a cluster whose node has loaded an undecided record.
fn in_doubt(node: usize, side: &str) -> Cluster {
    let mut cluster = Cluster::new(Rules::hardened());
    let text = format!("{side}/0/0:moved4/-/0/{}", terms());
    cluster.nodes[node].load_handovers(&text).unwrap();
    assert_eq!(cluster.nodes[node].saved_handovers(), Some(text));
    cluster
}

fn force(cluster: &mut Cluster, node: usize) -> Reply {
    let (input, mut out) =
        (JobInput::Command { command: JobCommand::DecideAlone, dice: Dice::Least }, Effects::new());
    cluster.nodes[node].step(&cluster.config, Input::Job(input), &cluster.keys[node], &mut out);
    out.reply().unwrap().clone()
}

#[test]
fn a_node_in_doubt_holds_the_slot_until_it_is_forced_to_keep_its_copy() {
    for (node, side) in [(A, "source"), (B, "target")] {
        let mut cluster = in_doubt(node, side);
        let holds =
            |it: &Cluster| [0, 1].map(|slot| it.nodes[node].route_table(&it.config).holds(Slot::new(slot)));
        assert_eq!((holds(&cluster), cluster.nodes[node].gives_full_copies()), ([false, true], false));
        assert_eq!(force(&mut cluster, node), Reply::Ok);
        assert_eq!((holds(&cluster), cluster.nodes[node].gives_full_copies()), ([false, false], true));
        assert_eq!(cluster.owner(node, 1), Some(node));
        assert_eq!(force(&mut cluster, node), Reply::Error("No hand-over is undecided".into()));
    }
}

#[test]
fn a_call_is_read_again_and_a_cut_one_is_refused() {
    let terms = Box::new(Terms::parse(&terms()).unwrap());
    let (job, ballot, outcome) = (terms.job, 257, Outcome::Moved(Epoch(4)));
    for call in [
        Call::Confirm(job),
        Call::Confirmed(job),
        Call::Prepare { terms: terms.clone(), ballot },
        Call::Promise { job, ballot, accepted: Some((0, outcome)) },
        Call::Promise { job, ballot, accepted: None },
        Call::Accept { terms, ballot, outcome },
        Call::Accepted { job, ballot },
        Call::Refused { job, ballot },
        Call::Decided { job, outcome: Outcome::Stayed },
        Call::Inquire { job, outcome: None },
        Call::Settled(job),
    ] {
        assert_eq!(Call::from_body(&call.body()), Some(Ok(call.clone())));
        let Body::Module { id, kind, payload } = call.body() else { panic!("{call}") };
        let cut = Body::Module { id, kind, payload: payload[..30].into() };
        assert!(Call::from_body(&cut).is_some_and(|read| read.is_err()), "{call}");
    }
}

#[test]
fn malformed_terms_are_refused() {
    let twice = terms().replace(id(C).as_str(), id(A).as_str());
    for wrong in [twice, terms().replace("/1-1/", "/1-16384/"), terms().replace("/1-1/", "/1-2,2-3/")] {
        assert_eq!(Terms::parse(&wrong), None, "{wrong}");
    }
}
