//! Builds the world of a scenario and its initial states.

mod reduced;
mod settled;
mod shards;
mod streams;
mod views;

use std::collections::BTreeSet;

use super::World;
use super::events::epoch_waits::may_ask_epochs;
use super::reduce::symmetry::Symmetry;
use super::shell::{ALL_DATA, In};
use super::state::{Cell, Label, Life, OperatorCell, Rest, Shape, WorldState};
use super::store::contents::Contents;
use super::store::nodes_conf::NodesConf;
use super::tried::Tried;
use crate::check::environment::scripts::Scripts;
use crate::check::scenario::reads::S21;
use crate::check::scenario::{
    FailoverPart, FaultKind, Initially, MAX_BUDGETS, NodeSpec, ProcessCommand, Scenario, ScenarioError,
    ScriptStep, address_of, node_id,
};
use crate::config::{Config, NoKeys};
use crate::effect::Effects;
use crate::input::Input;
use crate::migration::JobInput;
use crate::protocol::election::{Election, Stage};
use crate::protocol::manual_failover::ManualFailover;
use crate::state::{NodeState, Peer, Rejoin, Saved, SavedNode};
use crate::types::address::{Address, Flags};
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{Slot, SlotSet};

pub(super) fn build(mut scenario: Scenario, identity: u64) -> Result<World, ScenarioError> {
    scenario.check_linearizable()?;
    let questions = scenario.questions()?;
    if !questions.iter().all(|q| q.state.is_symmetric_in(&scenario)) {
        // Of several worlds that differ only in the places of exchangeable nodes, one is explored.
        // The condition may be true in another one, so these nodes are kept apart.
        scenario.symmetric.clear();
    }
    let configs = (0..scenario.nodes.len()).map(|i| config(&scenario, i)).collect::<Result<Vec<_>, _>>()?;
    let mut contents = Contents::new(&scenario, configs);
    let scripts = scenario.operators.iter().map(|spec| Scripts::read(&scenario, spec));
    let scripts = scripts.collect::<Result<Vec<_>, _>>()?;
    if scripts.iter().any(|it| it.lines.len() > 255) {
        return Err(ScenarioError("an operator's scripts have at most 250 steps".into()));
    }
    let lines = || scripts.iter().flat_map(|it| &it.lines);
    contents.commands = lines()
        .map(|step| match step {
            Some(ScriptStep::Command { input, .. }) => input.clone(),
            // A placeholder: only commands are looked up by their number.
            _ => Input::BeforeSleep,
        })
        .collect();
    let accounts = scenario.accounts()?;
    let clients = scenario.all_clients()?;
    let has = |kind| accounts.iter().any(|(a, _)| a.kind.at_each_node() == kind);
    let bits =
        |set: &mut dyn Iterator<Item = bool>| (0..).zip(set).fold(0, |b, (n, is)| b | u16::from(is) << n);
    let jobs = contents.commands.iter().any(|input| matches!(input, Input::Job(JobInput::Command { .. })));
    let aborts = jobs && contents.configs.iter().any(|config| config.rules.import_assertions_abort);
    let stops = scenario.nodes_told_to(ProcessCommand::Stop);
    let shape = Shape {
        nodes: scenario.nodes.len(),
        keys: scenario.keys.len(),
        clients: clients.len(),
        equal_clients: bits(&mut (0..clients.len()).map(|n| n > 0 && clients[n - 1] == clients[n])) as u8,
        operators: scenario.operators.len(),
        disks: aborts
            || stops != 0
            || has(FaultKind::Crash)
            || has(FaultKind::Absence)
            || has(FaultKind::Power)
            || has(FaultKind::CutFile),
        full_disks: has(FaultKind::FullDisk),
        marks: accounts.iter().any(|(a, _)| a.kind.row().marks),
        wakings: scenario.has_any_long_pauses(),
        asks_epochs: lines().flatten().any(|step| may_ask_epochs(step, &contents.configs)),
        faults: aborts || stops != 0 || !accounts.is_empty() || scenario.nodes.iter().any(|n| n.down),
        budgets: accounts.len(),
        lost_replies: bits(&mut accounts.iter().map(|(a, _)| a.kind == FaultKind::LostReply)),
        link_cuts: has(FaultKind::LinkCut),
        partitions: has(FaultKind::Partition) || has(FaultKind::PermanentPartition),
        fails: scenario.options.fail_bits,
        streams: scenario.streams.is_some(),
        views: scenario.linearizable,
        jobs,
        aborts,
        stops,
        schedules: scenario.options.schedules > 0,
        pings: has(FaultKind::LostPing),
        ballots: scenario.expect.keys().any(|property| property == "S2" || property == "S3"),
    };
    let mut budgets = [0; MAX_BUDGETS];
    budgets.iter_mut().zip(&accounts).for_each(|(left, (_, times))| *left = *times);
    let forgotten =
        scenario.forgotten.iter().map(|n| scenario.position(n).map(node_id)).collect::<Result<_, _>>()?;
    let initial_worlds = Vec::new();
    let excuses = scenario.expect.contains_key("S6m");
    let symmetry = Symmetry::new(&scenario)?;
    let suspectable =
        scenario.options.suspicion_of.as_ref().map_or(Ok(u8::MAX), |names| scenario.nodes_as_bits(names))?;
    let recycled = scenario.nodes.iter().flat_map(|n| &n.believes).any(|b| b.address_of.is_some())
        || scenario.changes_addresses();
    let steps = lines().count();
    // Only a linearizable world has replies that may never leave.
    let nothing_tried = |it: &Scenario| {
        Tried::new(steps, |property| it.expect.contains_key(property) && (property != S21 || it.linearizable))
    };
    let mut world = World {
        tried: nothing_tried(&scenario),
        gate_store: super::store::gates::GateStore::new(),
        view_spec: views::spec_of(&scenario),
        left_out: Vec::new(),
        own: Default::default(),
        for_stateright: Default::default(),
        scenario,
        contents,
        store: super::store::data::DataStore::new(),
        traffics: super::store::traffic::Traffic::interner(),
        scripts,
        shape,
        suspectable,
        recycled,
        symmetry,
        accounts: accounts.into_iter().map(|(account, _)| account).collect(),
        full_budgets: budgets,
        clients,
        forgotten,
        excuses,
        questions,
        initial: initial_worlds,
        max_searched: super::story::MAX_SEARCHED,
        identity,
    };
    world.initial = initial(&world)?;
    if world.shape.views {
        // The steps that lead to the start are no part of a run.
        world.tried = nothing_tried(&world.scenario);
    }
    let may_fail = world.initial.iter().fold(0, |m, s| m | may_fail(&world, s));
    for group in world.scenario.symmetric.iter().filter(|_| !world.scenario.options.fail_bits) {
        if (world.scenario.nodes_as_bits(group)? & may_fail).count_ones() > 1 {
            let why = "two of these nodes may become FAIL, so the world needs the option `fail_bits`";
            return Err(ScenarioError(format!("`symmetric`: {why}")));
        }
    }
    if let Some(symmetry) = &world.symmetry
        && !(symmetry.keeps_places(&world.accounts)
            && symmetry.keeps_nodes(world.suspectable)
            && world.initial.iter().all(|s| symmetry.keeps(&world.contents, s)))
    {
        return Err(ScenarioError(
            "`symmetric`: the nodes of a group may differ only in their names, slots and epochs".into(),
        ));
    }
    Ok(world)
}

impl World {
    /// Returns the configuration of a node, and the state on its disk if that is older than its memory.
    pub(crate) fn config_and_disk(&self, node: usize) -> Result<(Config, Option<NodeState>), ScenarioError> {
        let config = &self.contents.configs[node];
        let older = self.scenario.nodes[node].on_disk();
        let disk = older.map(|older| believes(&self.scenario, node, &older, config, Place::Disk));
        Ok((config.clone(), disk.transpose()?))
    }
}

/// Returns the nodes that may become FAIL, because enough nodes for a majority may suspect them, as
/// bits.
fn may_fail(world: &World, s: &WorldState) -> u8 {
    let voters = world.scenario.nodes.iter().filter(|n| !n.slots.is_empty()).count();
    let nodes = 0..world.shape.nodes;
    let suspects = |i: usize, j: usize| i != j && world.may_suspect(s, i) >> j & 1 == 1;
    let by = |j: usize| nodes.clone().filter(|&i| suspects(i, j)).count();
    nodes.clone().filter(|&j| by(j) > voters / 2).fold(0, |m, j| m | 1 << j)
}

fn config(scenario: &Scenario, i: usize) -> Result<Config, ScenarioError> {
    let (ip, port) = address_of(i);
    let config = Config {
        rules: scenario.rules_of(scenario.nodes[i].rules.as_deref())?,
        slots: scenario.slots,
        announce: Address { ip: ip.into(), port, pport: 0, cport: port + 10_000 },
        replica_no_failover: scenario.nodes[i].no_failover,
        split_before_sleep: scenario.options.split_before_sleep,
        mutation: scenario.nodes[i].mutation.or(scenario.mutation),
        ..Config::default()
    };
    Ok(scenario.with_directives(i, config))
}

fn initial(world: &World) -> Result<Vec<WorldState>, ScenarioError> {
    let scenario = &world.scenario;
    let mut rest = Rest { budgets: world.full_budgets, ..Rest::default() };
    world.close_budgets(&mut rest);
    let mut first = WorldState { rest, ..WorldState::default() };
    for (i, spec) in scenario.nodes.iter().enumerate() {
        let mut node = believes(scenario, i, spec, &world.contents.configs[i], Place::Memory)?;
        if let Some(master) = spec.replica_of.as_deref().map(|name| scenario.position(name)).transpose()?
            && [i, master].iter().all(|&n| world.contents.configs[n].rules.setslot_is_replicated)
        {
            let (spec, config) = (&scenario.nodes[master], &world.contents.configs[master]);
            node.open_slots_of_full_sync(
                &believes(scenario, master, spec, config, Place::Memory)?.own_slots(),
            );
        }
        let saved = match spec.on_disk() {
            _ if !world.shape.disks => 0,
            Some(older) => {
                let older = believes(scenario, i, &older, &world.contents.configs[i], Place::Disk)?;
                world.contents.saved.id(NodesConf::of(&older))
            }
            None => world.contents.saved.id(NodesConf::of(&node)),
        };
        let life = if spec.down { Life::Dead } else { Life::Up };
        let state = world.contents.intern(node);
        first.nodes[i] = Cell { state, saved, synced: saved, life, ..Cell::default() };
    }
    for (i, spec) in scenario.nodes.iter().enumerate() {
        let Some(master) = spec.replica_of.as_deref().map(|name| scenario.position(name)).transpose()? else {
            continue;
        };
        let is_settled = scenario.is_settled(i) && !spec.down && !scenario.nodes[master].down;
        let has_report = spec.has_report || world.shape.streams || is_settled;
        if has_report && world.contents.configs[master].rules.replicas_know_open_slots {
            let report = In::MasterSlots(world.contents.own_slots_of(first.nodes[master].state));
            first.nodes[i].state = world.contents.step(first.actor(i), report).to;
        }
    }
    world.settle(&mut first);
    if world.shape.ballots {
        for (i, spec) in scenario.nodes.iter().enumerate() {
            let Some(election) = &spec.election else { continue };
            for name in &election.votes {
                let voter = scenario.position(name)?;
                first.ballots[i].backers |= 1 << voter;
                first.ballots[voter].voted =
                    scenario.nodes[voter].last_vote_epoch.try_into().unwrap_or(u8::MAX);
            }
        }
    }
    for (i, spec) in scenario.operators.iter().enumerate() {
        first.operators[i] = OperatorCell { deaths: spec.deaths, ..OperatorCell::default() };
        world.goes_to(&mut first, i, world.scripts[i].place(0));
    }
    first.tidy(world.shape);
    world.tend_epoch_waits(None, &mut first);
    let mut worlds = vec![first];
    // With streams, the masters write the keys afterwards.
    let put = |w: &mut WorldState, node: usize, key: usize, label: Label| {
        if !world.shape.streams {
            world.set_copy(w, node, key, label);
        }
    };
    for (k, spec) in scenario.keys.iter().enumerate() {
        let at = scenario.position(&spec.at)?;
        let positions = |names: &[String]| {
            names.iter().map(|name| scenario.position(name)).collect::<Result<Vec<_>, _>>()
        };
        let (old_at, unsaved_at) = (&positions(&spec.old_at)?, &positions(&spec.unsaved_at)?);
        let there: &[bool] = match spec.exists {
            Initially::Yes => &[true],
            Initially::No => &[false],
            Initially::Either => &[true, false],
        };
        worlds = there
            .iter()
            .flat_map(|&exists| {
                worlds.iter().map(move |w| {
                    let mut w = w.clone();
                    for &old in old_at {
                        put(&mut w, old, k, Label::Old);
                    }
                    if exists {
                        w.keys[k].written = true;
                        w.keys[k].confirmed = spec.confirmed && world.excuses;
                        let copies = |(i, n): &(usize, &NodeSpec)| {
                            n.replica_of.as_ref() == Some(&spec.at) && !old_at.contains(i)
                        };
                        for (node, _) in scenario.nodes.iter().enumerate().filter(copies) {
                            put(&mut w, node, k, Label::Latest);
                        }
                        put(&mut w, at, k, Label::Latest);
                    }
                    unsaved_at.iter().for_each(|&node| w.keys[k].disk[node] = Label::None);
                    w
                })
            })
            .collect();
    }
    if world.shape.has_traffic() {
        worlds.iter_mut().try_for_each(|w| world.begin_replication(w))?;
    }
    if world.shape.views {
        worlds.iter_mut().try_for_each(|w| world.begin_views(w))?;
    }
    let under = |schedule: u8| {
        worlds.iter().map(move |w| WorldState { rest: Rest { schedule, ..w.rest.clone() }, ..w.clone() })
    };
    Ok((0..scenario.options.schedules.max(1)).flat_map(under).collect())
}

/// Where a state of a node is kept.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Memory,
    /// The file is older: the slots that the node owned then belong to other nodes by now.
    Disk,
}

/// Returns the state of a node as the scenario describes it: with the nodes that it knows, and with
/// what it believes of them.
fn believes(
    scenario: &Scenario,
    i: usize,
    me: &NodeSpec,
    config: &Config,
    place: Place,
) -> Result<NodeState, ScenarioError> {
    let mut nodes = Vec::new();
    for (j, spec) in scenario.nodes.iter().enumerate() {
        let spec = if i == j { me } else { spec };
        if i == j || me.does_know(spec) {
            let mut node = known(scenario, me, i, j, spec)?;
            if place == Place::Disk && i != j {
                for slot in &me.slots {
                    node.slots.remove(Slot::new(*slot));
                }
            }
            nodes.push(node);
        }
    }
    let open = |list: &[(u16, String)]| {
        list.iter()
            .map(|(s, n)| Ok((Slot::new(*s), node_id(scenario.position(n)?))))
            .collect::<Result<_, ScenarioError>>()
    };
    let highest = nodes.iter().map(|n| n.config_epoch).max().unwrap_or_default();
    let saved = Saved {
        me: node_id(i),
        current_epoch: me.current_epoch.map_or(highest.max(Epoch(me.last_vote_epoch)), Epoch),
        last_vote_epoch: Epoch(me.last_vote_epoch),
        nodes,
        migrating: open(&me.migrating)?,
        importing: open(&me.importing)?,
    };
    let mut state = NodeState::from_saved(&saved, config);
    if config.rules.shard_ids {
        shards::record_shards(scenario, &mut state);
    }
    state.started = !me.just_started;
    let ids = |names: &[String]| -> Result<BTreeSet<NodeId>, ScenarioError> {
        names.iter().map(|name| scenario.position(name).map(node_id)).collect()
    };
    state.voted_about = ids(&me.voted_about)?;
    state.blacklist = ids(&me.blacklist)?;
    state.outdated = me.outdated;
    if me.back_from_minority {
        // The count of the masters below ends this, and begins the delay after it.
        state.rejoin = Rejoin::InMinority;
    }
    if me.replica_of.is_some() {
        state.myself_mut().config_epoch = Epoch(me.epoch);
    }
    for &slot in &me.unclaimed {
        state.set_not_claiming(Slot::new(slot), true);
    }
    for (slot, source) in open(&me.recent_imports)? {
        state.set_recent_import(slot, Some(source));
    }
    for (slot, owner) in open(&me.former_owners)? {
        state.set_former_owner(slot, Some(owner));
    }
    for belief in &me.believes {
        let about = node_id(scenario.position(&belief.node)?);
        let (mut reporters, old) = (ids(&belief.reported_by)?, ids(&belief.reported_before_fail)?);
        reporters.extend(&old);
        state.hold_reports(&about, reporters);
        let Some(peer) = state.peer_mut(&about) else { continue };
        peer.reports.iter_mut().for_each(|report| report.before_fail = old.contains(&report.reporter));
        // A `nodes.conf` has no epochs of replicas, but a node that has heard them has.
        if let Some(epoch) = belief.epoch.filter(|_| place == Place::Memory) {
            peer.config_epoch = Epoch(epoch);
        }
        if belief.takes_replicas {
            peer.flags = peer.flags.with(Flags::MIGRATE_TO);
        }
    }
    // The voting masters are counted before the election is there: a vote would win it.
    state.election.stage = if me.election.is_some() { Stage::Over } else { state.election.stage };
    state.todo.update_state = true;
    let mut before_sleep = config.clone();
    before_sleep.split_before_sleep = false;
    state.step(&before_sleep, Input::BeforeSleep, &NoKeys, &mut Effects::new());
    if let Some(election) = &me.election {
        let stage = if election.is_over { Stage::Over } else { Stage::Asking };
        let votes = ids(&election.votes)?;
        let wrong = |why: &str| Err(ScenarioError(format!("node {:?}: `election`: {why}", me.name)));
        if !votes.iter().all(|voter| state.peer(voter).is_some_and(Peer::is_voting)) {
            return wrong("only a master with slots votes");
        }
        if !election.is_over && votes.len() > state.size() as usize / 2 {
            return wrong("these votes are a majority, so the replica is a master by now");
        }
        state.election = Election {
            stage,
            epoch: Epoch(election.epoch),
            votes: votes.into_iter().collect(),
            repeats: stage == Stage::Asking && config.rules.vote_requests_repeat(),
            ..Election::default()
        };
    }
    state.manual = match (me.manual_failover, &me.writes_stopped_for) {
        (Some(FailoverPart::Asked), _) => ManualFailover::Asked,
        (Some(FailoverPart::CatchingUp), _) => ManualFailover::CatchingUp(ALL_DATA),
        (Some(FailoverPart::Ready), _) => ManualFailover::Ready,
        (None, Some(replica)) => ManualFailover::Stopped(node_id(scenario.position(replica)?)),
        (None, None) => ManualFailover::None,
    };
    Ok(state)
}

fn known(
    scenario: &Scenario,
    me: &NodeSpec,
    i: usize,
    j: usize,
    spec: &NodeSpec,
) -> Result<SavedNode, ScenarioError> {
    let belief = me.belief_about(spec);
    let mut slots = SlotSet::new(scenario.slots);
    for &slot in belief.and_then(|b| b.slots.as_ref()).unwrap_or(&spec.slots) {
        slots.insert(Slot::new(slot));
    }
    let master = me.master_seen_of(spec);
    let role = if master.is_some() { Flags::REPLICA } else { Flags::MASTER };
    let flag = match belief.and_then(|b| b.flag.as_deref()) {
        None => Flags::NONE,
        Some("pfail") => Flags::PFAIL,
        Some("fail") => Flags::FAIL,
        Some(other) => {
            return Err(ScenarioError(format!("`flag` is {other:?}, but it can only be `pfail` or `fail`")));
        }
    };
    let there = belief.and_then(|b| b.address_of.as_deref()).map(|n| scenario.position(n)).transpose()?;
    let (ip, port) = address_of(there.unwrap_or(j));
    Ok(SavedNode {
        id: node_id(j),
        address: Address { ip: ip.into(), port, pport: 0, cport: port + 10_000 },
        hostname: None,
        flags: role.with(flag).set(Flags::MYSELF, i == j).set(Flags::NOFAILOVER, spec.no_failover),
        master: master.map(|m| scenario.position(m)).transpose()?.map(node_id),
        config_epoch: Epoch(belief.and_then(|b| b.epoch).unwrap_or(spec.epoch)),
        slots,
    })
}
