//! The settings of a search of a world.

use std::time::Duration;

use slotproof_model::check::explore::Storage;
use slotproof_model::check::search::{SearchError, Strategy};
use slotproof_model::check::world::World;
use slotproof_proofs::built_in;

const SETS: Strategy = Strategy::Sets { max_bytes: usize::MAX };

fn world() -> World {
    World::new(built_in("abort-during-ask")).expect("a world")
}

#[test]
fn a_limit_of_time_stops_a_search_and_keeps_its_callback() {
    for (time, is_finished) in [(Duration::ZERO, false), (Duration::MAX, true)] {
        let (world, mut reports) = (world(), 0);
        let search = world.search().max_time(time).on_progress(|_| {
            reports += 1;
            std::ops::ControlFlow::Continue(())
        });
        assert_eq!(search.run().expect("a report").finished(), is_finished);
        assert!(reports > 0);
    }
}

#[test]
fn a_strategy_refuses_a_setting_that_it_would_ignore() {
    let (world, mut storage) = (world(), Storage::default());
    for strategy in [Strategy::PartialOrder, SETS] {
        let result = world.search().strategy(strategy).visitor(|_| ()).run();
        assert!(matches!(result, Err(SearchError::Conflict(_))), "{strategy:?}");
    }
    let folder = tempfile::tempdir().expect("a folder");
    storage.checkpoint = Some(folder.path().into());
    assert!(matches!(world.search().strategy(SETS).storage(storage).run(), Err(SearchError::Conflict(_))));
}
