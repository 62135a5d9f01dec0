//! `slotproof audit`: reads every node of a cluster and says what is wrong.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use slotproof::admin::audit::{audit, kinds};
use slotproof::report::check::limits;

use super::entry::{Entry, Login};
use super::out;

const STATUSES: &str = "\
Exit status:
  0  nothing was found
  1  something was found
  2  wrong arguments, or the node does not answer";

/// Read every node of a cluster and report what is wrong. Nothing is changed.
///
/// The report names facts on which nodes disagree, slots that are open or have no owner, and keys
/// that no client finds. It also names replicas without data, and hosts whose loss would cost a
/// whole shard or the majority of the masters. `slotproof cluster fix` repairs most of these
/// faults.
#[derive(Args, Debug)]
#[command(after_help = STATUSES)]
pub(crate) struct Audit {
    #[command(flatten)]
    at: Entry,
    #[command(flatten)]
    login: Login,
    /// Print the report as one JSON object.
    #[arg(long)]
    json: bool,
    /// Leave out findings of this kind, for example shard-on-one-host. May be given several times,
    /// or with commas.
    #[arg(long, value_name = "KIND", value_delimiter = ',', value_parser = kind)]
    ignore: Vec<String>,
    /// How long a node may take for one reply, like 10s. A node that takes longer is a finding.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = limits::duration)]
    timeout: Duration,
}

pub(crate) fn run(args: &Audit) -> ExitCode {
    let access = args.login.access(args.timeout.max(Duration::from_secs(1)));
    let mut report = match audit(&args.at.address(), &access) {
        Ok(report) => report,
        Err(e) => {
            out::mistake(e);
            return ExitCode::from(2);
        }
    };
    report.findings.retain(|finding| !args.ignore.iter().any(|name| name == finding.kind));
    match args.json {
        false => out::line(&report),
        true => match serde_json::to_string_pretty(&report) {
            Ok(text) => out::line(text),
            Err(e) => {
                out::mistake(e);
                return ExitCode::from(2);
            }
        },
    }
    if report.findings.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn kind(name: &str) -> Result<String, String> {
    let all: Vec<&str> = kinds().iter().map(|about| about.name).collect();
    if all.contains(&name) { Ok(name.into()) } else { Err(format!("the kinds are {}", all.join(", "))) }
}
