//! The Rust names that the manual shows outside its programs. This file does not compile if one is lost.

#[expect(unused_imports)]
mod paths {
    use slotproof::audit::{Kind, audit_saved, kinds};
    use slotproof::manager::{SavedViews, is_doubt};
    use slotproof::planner::{SavedCluster, report};
    use slotproof::report::picture::diagram;
    use slotproof_model::check::simulate;
    use slotproof_model::migrate::{AfterReply, Request, Transfer};
    use slotproof_model::migration::{JobCommand, JobInput, Stage};
    use slotproof_model::recipe::{outcome, sighting};
    use slotproof_model::shard::{
        Inquiry, Lineage, Origin, Wait, Waking, check_name, conf, confirmation, ends_wait, file_report,
    };
    use slotproof_model::{
        Command, Dice, Effect, GossipEntry, Heartbeat, Keyspace, Link, Receipt, Reply, RequestKind, Route,
        Stamp, Stamps, Timer, To, key_slot, nodes_conf, wire,
    };
    use slotproof_node::{run, run_with_rule};
}

use slotproof::manager::WayOn;
use slotproof::report::check::Method;
use slotproof_model::check::compare::{Comparison, Shift};
use slotproof_model::check::explore::Storage;
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::search::Hunt;
use slotproof_model::check::spec::RoleSearch;
use slotproof_model::check::world::{Extension, Judged, Reads, World};
use slotproof_model::{Message, NodeState, OwnRule, RouteTable, Rules, Turn, recipe};
use slotproof_node::trace::TraceReader;

#[expect(dead_code)]
fn members<R: OwnRule>(rule: R, node: &mut NodeState, method: &Method<'_>, storage: &Storage) {
    node.follow_own_rule(rule);
    let _ = (NodeState::masters_to_ask_before, Rules::of, Message::own_payload, recipe::Method::Guarded);
    let _ = (|it: &RouteTable| it.route_blocked(false, false, std::iter::empty()), R::step);
    let _ = (Turn::built_in, Turn::effects, Turn::set_stage);
    let _ = (Turn::send, Turn::send_own, Turn::broadcast_pong);
    let _ = (
        Scenario::parse,
        Scenario::validate,
        Scenario::to_toml,
        Scenario::reduced,
        Scenario::built_in_family,
    );
    let _ = (World::search, World::content_counts, World::story, World::sequence);
    let _ = (Extension::reads, Reads::Reports, Hunt::extended, Hunt::advance, Hunt::add_to);
    let _ = (Comparison::of_rule, Comparison::worlds_with, Comparison::breaks_nothing, Shift::Fixed);
    let _ = (|it: &RoleSearch, rule: R| it.run_with_rule(rule), RoleSearch::all_actions);
    let _ = (method.adapts, &method.hunts, storage.cache_bytes, |it: Judged| it.itf);
    let _ = (TraceReader::<&[u8]>::next_entry, WayOn::of);
}
