//! Searches that several processes share. Here a thread stands for a process.

use std::io;
use std::ops::ControlFlow;
use std::sync::mpsc::{Receiver, Sender, channel};

use slotproof_model::check::explore::{Explorer, Mesh, Pair, Parts, Property, Storage, Travels};
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::search::Strategy;
use slotproof_model::check::world::World;

use super::{Drawn, drawn, fair};

/// The connections of one process.
pub(super) struct Channels {
    process: usize,
    to: Vec<Sender<Vec<u8>>>,
    from: Vec<Receiver<Vec<u8>>>,
    /// The process is lost after this number of rounds.
    rounds_left: u64,
}

impl Mesh for Channels {
    fn process(&self) -> usize {
        self.process
    }

    fn processes(&self) -> usize {
        self.to.len()
    }

    fn exchange(&mut self, parcels: Vec<Vec<u8>>) -> io::Result<Vec<Vec<u8>>> {
        self.rounds_left = self.rounds_left.checked_sub(1).ok_or_else(|| io::Error::other("lost"))?;
        for (to, parcel) in self.to.iter().zip(parcels) {
            // The loss of a process shows when its parcel is missing.
            let _ = to.send(parcel);
        }
        self.from.iter().map(|from| from.recv().map_err(io::Error::other)).collect()
    }
}

/// Runs a function in each of several connected processes, and returns the results.
pub(super) fn together<T: Send>(processes: usize, run: impl Fn(&mut Channels) -> T + Sync) -> Vec<T> {
    let new = |process| Channels { process, to: Vec::new(), from: Vec::new(), rounds_left: u64::MAX };
    let mut all: Vec<Channels> = (0..processes).map(new).collect();
    for pair in 0..processes * processes {
        let (sender, receiver) = channel();
        all[pair / processes].to.push(sender);
        all[pair % processes].from.push(receiver);
    }
    std::thread::scope(|scope| {
        let run = &run;
        let threads: Vec<_> = all.into_iter().map(|mut mesh| scope.spawn(move || run(&mut mesh))).collect();
        threads.into_iter().map(|thread| thread.join().expect("no panic")).collect()
    })
}

impl Travels for Drawn {
    type Written = ();
    type Read = ();
    type Cache = ();

    fn world_digest(&self) -> io::Result<u64> {
        Ok(self.edges.len() as u64)
    }

    fn digest(&self, (): &mut (), first: &[u8]) -> u64 {
        first[0].into()
    }

    fn write_part(&self, (): &mut (), _: usize, bytes: &[u8], out: &mut Vec<u8>) {
        out.extend(bytes);
    }

    fn read_part(&self, (): &mut (), part: usize, input: &mut &[u8]) -> io::Result<Vec<u8>> {
        Ok(input.split_off(..[4, 0][part]).expect("a whole part").into())
    }

    fn representative(&self, (): &mut (), _: &Parts, state: Pair) -> Pair {
        state
    }

    fn write_notes(&self) -> Vec<u8> {
        Vec::new()
    }

    fn read_notes(&self, _: &[u8]) -> io::Result<()> {
        Ok(())
    }
}

/// Most states lie on cycles that a fair step leaves. Only the last three are a bottom.
#[test]
fn cycles_that_are_no_bottoms_do_not_go_to_one_process() {
    let ring = |node: u32| vec![fair(node ^ 1), fair(1 + node % 7 + 3_000)];
    let mut edges: Vec<_> = (0..3_000).map(ring).collect();
    edges.push((0..3_000).map(fair).collect());
    edges.extend((3_001..3_010).map(|next| vec![fair(next + 1)]));
    edges.push(vec![fair(3_008)]);
    let graph = Drawn { starts: vec![3_000], ..drawn(edges) };
    let results = together(3, |mesh| {
        let property = Property::eventually_always("end", |_, node| *node != 3_009);
        Explorer::new(&graph).property(property).run_together(mesh)
    });
    for result in results {
        let report = result.expect("a report");
        let found = report.counterexample("end").expect("violated");
        assert_eq!((found.path.steps.len(), found.lasso.as_ref().map(|it| it.steps.len())), (4, Some(3)));
        assert_eq!((report.states, report.bottoms.larger.len(), report.division.remainder), (3_011, 1, 3));
    }
}

#[test]
fn a_process_that_is_lost_in_any_round_leaves_no_report() {
    let graph = drawn(vec![vec![fair(1), fair(2)], vec![fair(3)], vec![], vec![fair(1)]]);
    let run = |rounds| {
        together(3, |mesh| {
            mesh.rounds_left = if mesh.process == 1 { rounds } else { u64::MAX };
            Explorer::new(&graph).run_together(mesh).map(|report| report.division.rounds)
        })
    };
    for rounds in 0..run(u64::MAX).remove(0).expect("a report") {
        assert!(run(rounds).iter().all(Result::is_err), "after {rounds} rounds");
    }
}

/// Searches a world until its progress was reported this number of times. Returns all results that do not
/// depend on the resources, if the search has come to its end.
fn results(
    name: &str,
    is_reduced: bool,
    shared: Option<(&Storage, &mut Channels)>,
    mut reports: usize,
) -> Option<String> {
    let world = World::new(Scenario::built_in(name).expect("it ships")).expect("a world");
    let mut search = world.search().on_progress(|_| {
        reports = reports.saturating_sub(1);
        if reports == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    if is_reduced {
        search = search.strategy(Strategy::PartialOrder);
    }
    if let Some((storage, mesh)) = shared {
        search = search.storage(storage.clone()).mesh(mesh);
    }
    let report = search.run().unwrap_or_else(|e| panic!("{name}: {e}"));
    let passes = report.reduction.as_ref().map(|it| &it.passes);
    // A reduced search does not promise the shortest counterexample.
    let steps = |name| report.counterexample(name).map(|it| (!is_reduced).then_some(it.path.steps.len()));
    let found = Vec::from_iter(report.findings.iter().map(|it| steps(&it.name)));
    let ends = &report.bottoms;
    let ends = (ends.quiescent, ends.stuck, ends.unjudged, ends.larger.len() + ends.larger_left_out);
    let all = (report.states, report.generated, report.depth, passes, found, ends, world.untried());
    report.finished().then(|| format!("{all:?}"))
}

/// The caches have no room, so parts are dropped and their numbers are given again after each batch. States
/// go to the disk, and the search is stopped and resumed until it ends.
#[test]
#[ignore = "slow"]
fn processes_checkpoints_the_disk_and_the_reduction_combine() {
    let worlds = [
        ("migration-bystander", false),
        ("fd-5-crash", false),
        ("handover-same-slot", false),
        ("shard-restart-power", false),
        ("migration-bystander", true),
        // Only a later pass finds its violation of S10.
        ("atomic-valkey-and-back", true),
    ];
    for (name, is_reduced) in worlds {
        let whole = results(name, is_reduced, None, usize::MAX).expect("no limit");
        for processes in [1, 3] {
            let (folder, mut storage) = (tempfile::tempdir().expect("a folder"), Storage::default());
            storage.checkpoint = Some(folder.path().into());
            (storage.cache_bytes, storage.states_in_memory) = (Some(0), Some(100));
            let found = (0..8).find_map(|run| {
                storage.resume = run > 0;
                let all =
                    together(processes, |mesh| results(name, is_reduced, Some((&storage, mesh)), 5 << run));
                all.into_iter().collect::<Option<Vec<_>>>()
            });
            assert_eq!((found, storage.resume), (Some(vec![whole.clone(); processes]), true), "{name}");
        }
    }
}
