//! `slotproof bench`: measures this server and others in turn.

use std::io;
use std::path::PathBuf;

use clap::Args;
use slotproof::lab::bench::{
    Contestant, Plan, Report, Sweep, atomic, chart, compare, compare_with_tls, life, linearizable, number,
    reshard, sweep,
};

use super::exit::Exit;
use super::out;

/// The sizes of the life cycle without `--keys`.
const LIFE_CYCLE_KEYS: [u64; 2] = [500_000, 5_000_000];

/// Measure this server and others in turn: SET, GET, memory, large values, MIGRATE and the move of slots.
#[derive(Args, Debug)]
pub(crate) struct Bench {
    /// Programs of other servers, which must take the options of redis-server:
    /// `redis-server,valkey-server`.
    #[arg(long, value_delimiter = ',', value_name = "PROGRAMS")]
    against: Vec<String>,
    /// Measure only the atomic migration: the hand-over of this server, and the migrations of Valkey 9 and
    /// Redis 8.4 or later. One job moves --keys keys in --slots slots (at most 5000), while clients write.
    /// It runs without replicas and files, and then with replicas and each kind of files under steady writes.
    /// A small move out of a large shard and the move of one large key follow.
    #[arg(long, conflicts_with_all = ["requests", "svg"])]
    atomic: bool,
    /// Measure only the life cycle of a master with keys like those of applications: load, snapshot, rewrite, full
    /// synchronisation, restart, a move of half the slots, mass expiry and FLUSHALL. Clients write at a fixed rate
    /// meanwhile. It runs with --keys keys, by default with 500000 and then with 5000000, which needs about 12 GB of
    /// memory.
    #[arg(long, conflicts_with_all = ["atomic", "reshard", "requests", "slots", "svg", "tls", "sweep"])]
    life_cycle: bool,
    /// Measure only a shard with cluster-linearizable, beside shards of each server with and without WAIT: the rate,
    /// the latency, and the processor time of master and replica together. 50 clients send a fifth of --requests.
    #[arg(long, conflicts_with_all = ["atomic", "life_cycle", "reshard", "keys", "slots", "svg", "tls", "sweep"])]
    linearizable: bool,
    /// Let --linearizable measure three members of this etcd too.
    #[arg(long, value_name = "PROGRAM", requires = "linearizable")]
    etcd: Option<PathBuf>,
    /// Measure only `slotproof cluster reshard` beside the valkey-cli or redis-cli of each server of --against,
    /// key by key, with replicas and through relays with round trips of 1 ms. It moves --keys keys (by default
    /// 200000) in slots of 10000, and --slots slots of 10 keys.
    #[arg(long, requires = "against", conflicts_with_all = ["atomic", "requests", "svg", "tls", "sweep"])]
    reshard: bool,
    /// Let --reshard measure a rebalance that gives 4096 slots to a fourth shard. The cluster has --keys keys like
    /// those of applications: each type, expiries, a few large keys and one crowded hash tag.
    #[arg(long, requires = "reshard", conflicts_with = "slots")]
    mixed: bool,
    /// Measure only SET and GET, over TLS. The servers get this certificate and this key.
    #[arg(long, num_args = 2, value_names = ["CERT", "KEY"], conflicts_with = "atomic", action = clap::ArgAction::Set)]
    tls: Vec<PathBuf>,
    /// Measure only the memory of many shapes of data, or the processor time of the most used commands. The
    /// worst rows come first. A shape has at most --keys elements, and a command gets a tenth of --requests.
    /// `replica` measures SET with a replica, and `resident` the memory that stays after most data has gone.
    /// `growth` times commands at a node with --keys mixed keys, and at one with a hundredth of them.
    #[arg(long, value_parser = ["memory", "commands", "replica", "resident", "growth"], conflicts_with_all = ["atomic", "tls"])]
    sweep: Option<String>,
    /// Sweep only the shapes or commands whose names contain this text: `zset`, `10 x`, `HGET`.
    #[arg(long, value_name = "TEXT", requires = "sweep")]
    only: Option<String>,
    /// Number of rounds; the table shows medians.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
    /// Number of requests in each measurement of SET and GET. Of long strings, one MiB is sent for each 1000.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    requests: u64,
    /// Number of keys that these requests use, and of members in the large sorted set. The large hash has
    /// three times as many fields.
    #[arg(long, default_value = "1000000", default_value_if("reshard", "true", "200000"),
          default_value_if("life_cycle", "true", None), value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    keys: Option<u64>,
    /// Number of slots that move, with 60 keys each.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u16).range(1..=8000))]
    slots: u16,
    /// Print the report as JSON, with the figures of each round.
    #[arg(long)]
    json: bool,
    /// Write a chart to this file.
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
}

pub(crate) fn run(args: &Bench) -> Exit {
    match all(args) {
        Ok(()) => Exit::Success,
        Err(e) => {
            out::passed();
            out::mistake(e);
            Exit::Failure
        }
    }
}

fn all(args: &Bench) -> io::Result<()> {
    let mut contestants = vec![Contestant::slotproof(&std::env::current_exe()?)?];
    for program in &args.against {
        contestants.push(Contestant::compatible(program)?);
    }
    if args.life_cycle {
        let sizes = args.keys.map_or(LIFE_CYCLE_KEYS.into(), |keys| vec![keys]);
        let report = life::compare(contestants, &sizes, args.rounds, |text| out::progress(text))?;
        out::passed();
        match args.json {
            true => out::line(serde_json::to_string_pretty(&report)?),
            false => table_of_stages(&report),
        }
        return Ok(());
    }
    if args.linearizable {
        let sizes = (args.rounds, args.requests.div_ceil(5));
        let report =
            linearizable::compare(&contestants, args.etcd.as_deref(), sizes, |text| out::progress(text))?;
        out::passed();
        match args.json {
            true => out::line(serde_json::to_string_pretty(&report)?),
            false => table_of_shards(&report.rows),
        }
        return Ok(());
    }
    let keys = args.keys.unwrap_or_default();
    if args.reshard {
        let (tool, servers, told) =
            (std::env::current_exe()?, &contestants[1..], |text: &str| out::progress(text));
        let report = match args.mixed {
            true => reshard::compare_rebalance(&tool, servers, (args.rounds, keys), told)?,
            false => reshard::compare(&tool, servers, (args.rounds, keys, args.slots), told)?,
        };
        out::passed();
        match args.json {
            true => out::line(serde_json::to_string_pretty(&report)?),
            false => table_of_reshards(&report),
        }
        return Ok(());
    }
    if args.atomic {
        let plan = atomic::Plan::new(args.rounds, keys, args.slots);
        let report = atomic::compare(contestants, &plan, |text| out::progress(text))?;
        out::passed();
        match args.json {
            true => out::line(serde_json::to_string_pretty(&report)?),
            false => table_of_jobs(&report),
        }
        return Ok(());
    }
    let plan =
        Plan { rounds: args.rounds, requests: args.requests, keys, slots: args.slots, keys_in_slot: 60 };
    let report = match (&args.sweep, &args.tls[..]) {
        (Some(what), _) => {
            let what = match what.as_str() {
                "memory" => Sweep::Memory,
                "replica" => Sweep::Replica,
                "resident" => Sweep::Resident,
                "growth" => Sweep::Growth,
                _ => Sweep::Commands,
            };
            sweep(contestants, &plan, what, args.only.as_deref().unwrap_or_default(), |text| {
                out::progress(text)
            })?
        }
        (_, [certificate, key]) => {
            compare_with_tls(contestants, &plan, certificate, key, |text| out::progress(text))?
        }
        _ => compare(contestants, &plan, |text| out::progress(text))?,
    };
    out::passed();
    if args.json {
        out::line(serde_json::to_string_pretty(&report)?);
    } else {
        table(&report);
    }
    match &args.svg {
        Some(path) => std::fs::write(path, chart(&report))
            .map_err(|e| io::Error::new(e.kind(), format!("{}: {e}", path.display()))),
        None => Ok(()),
    }
}

/// Prints the medians of both programs, and how many times as fast this tool is.
fn table_of_reshards(report: &reshard::Report) {
    for row in &report.rows {
        let reshard::Row { server, slots, keys_in_slot, round_trip_ms, tool, program, .. } = row;
        out::line(format_args!(
            "{} {}: {slots} slots of {keys_in_slot} keys, round trips of {round_trip_ms:.2} ms",
            server.name, server.version
        ));
        out::line(format_args!("    {:<24} {:>10} {:>12} {:>8}", "", "slotproof", "own program", "better"));
        let keys = f64::from(*slots) * *keys_in_slot as f64;
        for (name, figures, factor) in [
            ("whole command, s", [tool.command, program.command], program.command / tool.command),
            (
                "keys/s while they move",
                [keys / tool.moving, keys / program.moving],
                program.moving / tool.moving,
            ),
        ] {
            let [tool, program] = figures.map(number);
            out::line(format_args!("    {name:<24} {tool:>10} {program:>12} {factor:>7.2}x"));
        }
    }
}

/// Prints the medians of linearizable and other shards.
fn table_of_shards(rows: &[linearizable::Row]) {
    let line = |name: String, cells: [String; 4]| {
        out::line(format_args!("{name:<58}{}", cells.map(|it| format!(" {it:>12}")).concat()));
    };
    line(String::new(), ["requests/s", "median, ms", "p99, ms", "processor µs"].map(String::from));
    for it in rows {
        let figures = [it.requests_per_second, it.p50_ms, it.p99_ms, it.processor_us];
        line(format!("{} {}, {}", it.command, it.server, it.mode), figures.map(number));
    }
}

/// Prints the medians of the life cycle.
fn table_of_stages(report: &life::Report) {
    for contestant in &report.contestants {
        out::line(format_args!("{}: {}", contestant.name, contestant.version));
    }
    let line = |name: &str, cells: Vec<String>| {
        out::line(format_args!(
            "{name:<40}{}",
            cells.iter().map(|it| format!(" {it:>14}")).collect::<String>()
        ));
    };
    for row in &report.rows {
        out::line("");
        let names = report.contestants.iter().map(|it| it.name.clone());
        line(&format!("{}, {} keys", row.stage.title(), row.keys), names.collect());
        let figure = |name: &str, of: fn(&life::Figures) -> f64| {
            line(&format!("    {name}"), row.medians.iter().map(|it| number(of(it))).collect());
        };
        figure("time, s", |it| it.seconds);
        figure(&format!("served writes a second, of {}", report.writes_per_second), |it| {
            it.served_per_second
        });
        figure("99th percentile, ms", |it| it.p99_ms);
        figure("longest wait, ms", |it| it.longest_wait_ms);
        figure("processor time of all nodes, s", |it| it.processor_seconds);
        figure("peak memory of the master, MB", |it| it.peak_bytes / 1e6);
        figure("its memory at the end, MB", |it| it.final_bytes / 1e6);
    }
}

/// Prints the medians of the atomic migrations.
fn table_of_jobs(report: &atomic::Report) {
    let row = |name: &str, cell: &dyn Fn(&atomic::Measured) -> String| {
        let cells: String = report.contestants.iter().map(|it| format!(" {:>14}", cell(it))).collect();
        out::line(format_args!("{name:<50}{cells}"));
    };
    row(&format!("{} keys in {} slots", report.keys, report.slots), &|it| it.contestant.name.clone());
    row("version", &|it| it.contestant.version.clone());
    row("protocol", &|it| it.protocol.into());
    for (at, series) in report.contestants.iter().take(1).flat_map(|it| it.settings.iter().enumerate()) {
        if series.setting != atomic::Setting::Plain {
            out::line("");
            out::line(format_args!(
                "{}, under {} writes a second:",
                series.setting.title(),
                atomic::WRITES_PER_SECOND
            ));
        }
        let of = |it: &atomic::Measured| it.settings[at].median;
        row("keys a second", &|it| format!("{:.0}", of(it).keys_per_second));
        row("longest extra wait, other slots (ms)", &|it| format!("{:.1}", of(it).other_slots_wait_ms));
        row("longest extra wait, moving slots (ms)", &|it| format!("{:.1}", of(it).moving_slots_wait_ms));
        row("longest extra wait at the target (ms)", &|it| format!("{:.1}", of(it).target_wait_ms));
        row("growth of the source (% of what moves)", &|it| format!("{:.1}", of(it).source_memory_percent));
        row("growth of the target beyond the keys (%)", &|it| format!("{:.1}", of(it).target_memory_percent));
    }
}

/// Prints the medians. Each other server also gets a factor, which says how many times as good this
/// server is.
fn table(report: &Report) {
    for contestant in &report.contestants {
        out::line(format_args!("{}: {}", contestant.name, contestant.version));
    }
    let width = report.rows.iter().map(|row| row.name.len()).fold(45, usize::max);
    let mut line = format!("{:<width$} {:<10}", "", "");
    for (i, contestant) in report.contestants.iter().enumerate() {
        line += &format!(" {:>14}", contestant.name);
        line += if i > 0 { "  better" } else { "" };
    }
    out::line(line);
    for row in &report.rows {
        let mut line = format!("{:<width$} {:<10}", row.name, row.unit.name());
        for (i, median) in row.medians.iter().enumerate() {
            line += &format!(" {:>14}", number(*median));
            if i > 0 {
                line += &if row.of_client { " ".repeat(8) } else { format!(" {:>6.2}x", row.advantage(i)) };
            }
        }
        out::line(line.trim_end());
    }
}
