//! `slotproof simulate`: runs the core in simulated time, and reports figures and violations.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args};
use slotproof::admin::manager::{Seen, Survey};
use slotproof::admin::planner::{Node, Snapshot};
use slotproof::lab::cluster::{Program, processor_time};
use slotproof::lab::timings;
use slotproof::report::simulate::{Report, Simulated};
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::simulate::{Experiment, LiveNode, Settings, Setup, Size, simulate};
use slotproof_model::mutation::Mutation;
use slotproof_model::{Epoch, NodeId, Rules, Saved, SavedNode, Slot, SlotSet};

use super::check::text_of;
use super::entry::Login;
use super::exit::Exit;
use super::out;

/// The greatest number of real nodes that `--real` starts.
const MAX_REAL_NODES: usize = 200;

type Outcome<T> = Result<T, Box<dyn Error>>;

/// Run a cluster in simulated time: check its properties, and measure failovers, traffic and rebalances.
///
/// The cluster is a world, a size (--nodes), or a copy of the state of a live cluster (--live), which
/// is only read. Equal arguments give equal runs.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("subject").required(true).args(["world", "nodes", "live"]))]
pub(crate) struct Simulate {
    /// The name of a built-in world, or a world file.
    world: Option<String>,
    /// Simulate a regular cluster with this number of masters and replicas together, at most 1024.
    #[arg(long, value_name = "N")]
    nodes: Option<usize>,
    /// Simulate the cluster of this node.
    #[arg(long, value_name = "HOST:PORT")]
    live: Option<String>,
    #[command(flatten)]
    login: Login,
    /// With --nodes: the number of replicas of each master. The default is 1.
    #[arg(long, value_name = "N", conflicts_with_all = ["world", "live"])]
    replicas: Option<usize>,
    /// With --nodes: the number of slots. The default is 16384, and 2048 above 128 nodes.
    #[arg(long, value_name = "N", conflicts_with_all = ["world", "live"])]
    slots: Option<u16>,
    /// The number of zones.
    #[arg(long, value_name = "N", default_value_t = 3)]
    zones: usize,
    /// The rules of the nodes: redis_7_0, redis_8, valkey_9_1, hardened, or those of a release. The
    /// default is those of the world or of the live nodes, and hardened for a size.
    #[arg(long, value_name = "NAME")]
    rules: Option<String>,
    /// Turn one switch of the rules on or off, like `--switch hands_over=off`. May be given several times.
    #[arg(long, value_name = "NAME=on|off", value_parser = switch)]
    switch: Vec<(String, bool)>,
    /// Break a rule on purpose, like `quorum_one_less`, and see whether a run notices it.
    #[arg(long, value_name = "FAULT", value_parser = mutation)]
    mutation: Option<Mutation>,
    /// What happens: quiet, failover, zone, rebalance, handover or faults, with commas. The default is
    /// faults for a world, and otherwise all that are possible.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = experiment)]
    experiment: Vec<Experiment>,
    /// The number of runs of each experiment. The default is 100 for a world, 20 up to 30 nodes, 5 up to
    /// 128 nodes, and otherwise 1.
    #[arg(long, value_name = "N")]
    runs: Option<u64>,
    /// The seed of the first run. Each further run has the next number.
    #[arg(long, value_name = "N", default_value_t = Settings::default().seed)]
    seed: u64,
    /// cluster-node-timeout. A bare number is in milliseconds. The default is that of the live node, or 15s.
    #[arg(long, value_name = "DURATION", value_parser = super::times::millis(0..=u64::MAX))]
    node_timeout: Option<u64>,
    /// The least time of a packet within a zone, 0.2ms by default. A bare number is in milliseconds.
    #[arg(long, value_name = "DURATION", value_parser = micros)]
    delay: Option<u64>,
    /// The least time of a packet between zones, 1ms by default. A bare number is in milliseconds.
    #[arg(long, value_name = "DURATION", value_parser = micros)]
    zone_delay: Option<u64>,
    /// The percentage of packets that are lost, and that TCP has to send again. The default is 0.
    #[arg(long, value_name = "PERCENT", value_parser = scaled::<10_000>)]
    loss: Option<u64>,
    /// The time of an fsync of nodes.conf, 2ms by default. A bare number is in milliseconds.
    #[arg(long, value_name = "DURATION", value_parser = micros)]
    fsync: Option<u64>,
    /// The number of clients. Each writes a key of its own.
    #[arg(long, value_name = "N", default_value_t = Settings::default().clients, conflicts_with = "world")]
    clients: u64,
    /// The number of random faults in a run of the experiment `faults`.
    #[arg(long, value_name = "N", default_value_t = Settings::default().faults, conflicts_with = "world")]
    faults: u64,
    /// The number of keys in the cluster, for the time of a rebalance.
    #[arg(long, value_name = "N", default_value_t = Settings::default().keys)]
    keys: u64,
    /// The size of a key with its value.
    #[arg(long, value_name = "BYTES", default_value_t = Settings::default().key_bytes)]
    key_bytes: u64,
    /// The speed at which keys move, in megabits per second.
    #[arg(long, value_name = "MBIT", default_value_t = Settings::default().bandwidth_mbit)]
    bandwidth: u64,
    /// With --nodes: also start a real cluster of that size on loopback, kill this number of masters one
    /// after the other, and show its figures beside those of quiet and failover.
    #[arg(long, value_name = "KILLS", value_parser = clap::value_parser!(u16).range(1..=1000))]
    #[arg(conflicts_with_all = ["world", "live", "replicas", "slots", "switch", "mutation", "experiment"])]
    real: Option<u16>,
    /// The server of the real cluster, if it is not Slotproof. It must take the options of redis-server.
    #[arg(long, value_name = "PROGRAM", requires_all = ["real", "rules"])]
    real_server: Option<PathBuf>,
    /// Print one JSON object with all samples instead of text.
    #[arg(long)]
    json: bool,
    /// Draw the plots into this SVG file.
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
}

pub(crate) fn run(args: &Simulate) -> Exit {
    let outcome = report(args);
    out::passed();
    match outcome.and_then(|report| show(args, &report).map(|()| report.is_as_expected())) {
        Ok(true) => Exit::Success,
        Ok(false) => Exit::Failure,
        Err(e) => {
            out::mistake(e);
            Exit::Mistake
        }
    }
}

fn show(args: &Simulate, report: &Report) -> Outcome<()> {
    out::line(if args.json { serde_json::to_string(report)? } else { report.to_string() });
    if let Some(path) = &args.svg {
        std::fs::write(path, report.svg()).map_err(|e| format!("{}: {e}", path.display()))?;
    }
    Ok(())
}

fn report(args: &Simulate) -> Outcome<Report> {
    let mut settings = args.settings();
    settings.check()?;
    let (subject, rules, setup) = match (&args.world, &args.live) {
        (Some(world), _) => of_world(args, world)?,
        (_, Some(entry)) => of_live(args, entry, &mut settings)?,
        _ => ("a regular cluster".into(), args.in_words(args.rules_name()), Setup::of_size(args.size()?)?),
    };
    settings.runs = args.runs.unwrap_or(match setup.nodes() {
        _ if args.world.is_some() => 100,
        0..=30 => 20,
        31..=128 => 5,
        _ => 1,
    });
    let experiments = match &args.experiment[..] {
        [] if args.world.is_some() => &[Experiment::Faults],
        [] if args.real.is_some() => &[Experiment::Quiet, Experiment::Failover][..],
        [] => Experiment::ALL,
        named => named,
    };
    let mut report = Report::new(subject, rules, &setup, &settings);
    let obstacles =
        experiments.iter().filter_map(|it| Some(format!("{}: {}", it.name(), it.obstacle(&setup)?)));
    report.skipped = obstacles.collect();
    if let Some(why) = report.skipped.first().filter(|_| !args.experiment.is_empty() || args.real.is_some()) {
        return Err(format!("this cluster does not allow the experiment {why}").into());
    }
    let real = args.real.map(|kills| real_samples(args, &settings, kills)).transpose()?.unwrap_or_default();
    let spent = || processor_time(&std::process::id().to_string()).ok();
    for &experiment in experiments.iter().filter(|it| it.obstacle(&setup).is_none()) {
        let progress = |run: u64| {
            out::passing(format_args!("{}: run {} of {}", experiment.name(), run + 1, settings.runs))
        };
        let before = spent();
        let study = simulate(&setup, &settings, experiment, progress)?;
        let seconds = spent().zip(before).map(|(now, before)| now.saturating_sub(before).as_secs_f64());
        let mut simulated = Simulated::new(study, seconds);
        let figures =
            real.iter().filter_map(|(name, it)| Some(simulated.study.figure(name)?.with_samples(it.clone())));
        simulated.real = figures.collect();
        report.studies.push(simulated);
    }
    Ok(report)
}

impl Simulate {
    fn settings(&self) -> Settings {
        let mut it = Settings::default();
        (it.seed, it.clients, it.faults) = (self.seed, self.clients, self.faults);
        (it.keys, it.key_bytes, it.bandwidth_mbit) = (self.keys, self.key_bytes, self.bandwidth);
        it.runs = self.runs.unwrap_or(it.runs);
        it.node_timeout_ms = self.node_timeout.unwrap_or(it.node_timeout_ms);
        it.delay_us = self.delay.unwrap_or(it.delay_us);
        it.zone_delay_us = self.zone_delay.unwrap_or(it.zone_delay_us);
        it.loss_ppm = self.loss.unwrap_or(it.loss_ppm);
        it.fsync_us = self.fsync.unwrap_or(it.fsync_us);
        it
    }

    fn rules_name(&self) -> &str {
        self.rules.as_deref().unwrap_or("hardened")
    }

    /// Returns a set of rules with some switches, and then with those of the arguments.
    fn rules(&self, name: &str, switches: &[(&str, bool)]) -> Outcome<Rules> {
        let sets = Rules::SETS.join(", ");
        let unknown = || format!("no rules {name:?}; there are {sets}, and releases such as valkey_8_0_2");
        let mut rules = Rules::named(name).ok_or_else(unknown)?;
        for (name, on) in
            switches.iter().copied().chain(self.switch.iter().map(|(name, on)| (name.as_str(), *on)))
        {
            Rules::switch(name).ok_or_else(|| format!("no switch {name:?}"))?.set(&mut rules, on);
        }
        Ok(rules)
    }

    fn in_words(&self, rules: &str) -> String {
        let switches =
            self.switch.iter().map(|(name, on)| format!(", {name} {}", if *on { "on" } else { "off" }));
        let fault = self.mutation.map(|fault| format!(", seeded fault {fault:?}"));
        [rules.to_owned()].into_iter().chain(switches).chain(fault).collect()
    }

    fn size(&self) -> Outcome<Size> {
        let mut size = Size::new(self.nodes.unwrap_or(0), self.rules(self.rules_name(), &[])?);
        (size.zones, size.mutation) = (self.zones, self.mutation);
        (size.replicas, size.slots) =
            (self.replicas.unwrap_or(size.replicas), self.slots.unwrap_or(size.slots));
        Ok(size)
    }
}

fn of_world(args: &Simulate, name: &str) -> Outcome<(String, String, Setup)> {
    let mut scenario = Scenario::parse(&text_of(name)?).map_err(|e| format!("{name}: {e}"))?;
    scenario.rules = args.rules.clone().unwrap_or(scenario.rules);
    let rules = args.in_words(&scenario.rules_in_words());
    scenario.switches.extend(args.switch.iter().cloned());
    scenario.mutation = args.mutation.or(scenario.mutation);
    scenario.rules_of(None)?;
    Ok((format!("the world {}", scenario.name), rules, Setup::of_world(&scenario, args.zones)?))
}

fn of_live(args: &Simulate, entry: &str, settings: &mut Settings) -> Outcome<(String, String, Setup)> {
    let mut survey = Survey::take(entry, &args.login.access(Duration::from_secs(5))?)?;
    if args.node_timeout.is_none() {
        let timeout = timings::node_timeout_ms(&mut survey)?;
        settings.node_timeout_ms =
            timeout.ok_or("the node does not tell its node timeout: give --node-timeout")?;
    }
    let nodes = Snapshot::read(&mut survey)?.nodes;
    let rules_of = |node: &Node| match &args.rules {
        Some(name) => args.rules(name, &[]),
        None => args.rules(node.server.rules, &node.server.switches),
    };
    let rules: Vec<Rules> = nodes.iter().map(rules_of).collect::<Outcome<_>>()?;
    let live = nodes.iter().zip(rules).map(|(node, rules)| {
        let mut live = LiveNode::new(view_of(node), rules);
        live.is_down = node.is_down;
        live
    });
    let setup = Setup::of_live(live, args.zones, args.mutation)?;
    let names: BTreeSet<&str> =
        nodes.iter().map(|it| args.rules.as_deref().unwrap_or(it.server.rules)).collect();
    Ok((format!("the cluster of {entry}"), args.in_words(&Vec::from_iter(names).join(" and ")), setup))
}

/// Returns what a live node knows, as its nodes.conf would have it.
fn view_of(node: &Node) -> Saved {
    let line = |seen: &Seen| SavedNode {
        id: seen.id,
        address: seen.address.clone(),
        hostname: None,
        flags: seen.flags,
        master: seen.master,
        config_epoch: Epoch(seen.epoch),
        slots: SlotSet::clone(&seen.slots),
    };
    let open = |slots: &BTreeMap<u16, NodeId>| {
        slots.iter().filter_map(|(slot, peer)| Some((Slot::try_from(*slot).ok()?, *peer))).collect()
    };
    let known = node.view.iter().filter(|seen| !seen.flags.any(slotproof_model::Flags::HANDSHAKE));
    let mut nodes: Vec<SavedNode> = known.map(line).collect();
    // A node that has met no other one does not know its own IP address.
    for own in nodes.iter_mut().filter(|it| it.id == node.id && it.address.ip.is_empty()) {
        own.address.ip = node.address.rsplit_once(':').map_or("", |(host, _)| host).into();
    }
    Saved {
        me: node.id,
        current_epoch: Epoch(node.current_epoch),
        last_vote_epoch: Epoch::ZERO,
        nodes,
        migrating: open(&node.migrating),
        importing: open(&node.importing),
    }
}

fn real_samples(args: &Simulate, settings: &Settings, kills: u16) -> Outcome<Vec<timings::Samples>> {
    let size = args.size()?;
    if size.nodes > MAX_REAL_NODES || size.nodes % 2 == 1 {
        return Err(format!("--real needs an even number of nodes, at most {MAX_REAL_NODES}").into());
    }
    let own = ["--cluster-rules", args.rules_name()];
    let (program, options) = match &args.real_server {
        Some(path) => (Program::Compatible(path.clone()), &own[..0]),
        None => (Program::Slotproof(std::env::current_exe()?, vec!["node".into()]), &own[..]),
    };
    let timeout = Duration::from_millis(settings.node_timeout_ms);
    Ok(timings::measure((&program, options), &size, timeout, kills.into(), |doing| out::passing(doing))?)
}

fn switch(text: &str) -> Result<(String, bool), String> {
    match text.split_once('=') {
        Some((name, _)) if Rules::switch(name).is_none() => Err(format!("no switch {name:?}")),
        Some((name, value @ ("on" | "off"))) => Ok((name.into(), value == "on")),
        _ => Err("it reads NAME=on or NAME=off".into()),
    }
}

fn mutation(name: &str) -> Result<Mutation, String> {
    serde_json::from_value(name.into()).map_err(|e| e.to_string())
}

fn experiment(name: &str) -> Result<Experiment, String> {
    let names: Vec<&str> = Experiment::ALL.iter().map(|it| it.name()).collect();
    let found = Experiment::ALL.iter().find(|it| it.name() == name);
    found.copied().ok_or_else(|| format!("the experiments are {}", names.join(", ")))
}

/// Reads a time such as `0.2ms` or `1s`, and returns microseconds. A bare number is in milliseconds.
fn micros(text: &str) -> Result<u64, String> {
    let time = match text.strip_suffix('s') {
        Some(seconds) if !seconds.ends_with('m') => scaled::<1_000_000>(seconds),
        _ => scaled::<1_000>(text.strip_suffix("ms").unwrap_or(text)),
    };
    time.map_err(|_| "a time like 0.5ms or 1s is expected".into())
}

/// Reads a number with decimals, and returns it in a unit that is `FACTOR` times smaller.
fn scaled<const FACTOR: u32>(text: &str) -> Result<u64, String> {
    let number = text.parse::<f64>().ok().filter(|it| it.is_finite() && *it >= 0.0);
    number
        .map(|it| (it * f64::from(FACTOR)).round() as u64)
        .ok_or_else(|| "a number like 0.5 is expected".into())
}
