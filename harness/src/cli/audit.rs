//! `slotproof audit`: reads every node of a cluster and says what is wrong.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use slotproof::admin::audit::{Level, audit_saved, audit_with_migrations, kinds};
use slotproof::report::check::limits;

use super::entry::{Files, Login};
use super::out;

const STATUSES: &str = "\
Exit status:
  0  nothing was found
  1  something was found
  2  wrong arguments, a file cannot be read, or the node does not answer";

/// Read every node of a cluster and report what is wrong. Nothing is changed.
///
/// The report names facts on which nodes disagree, slots that are open or have no owner, and keys
/// that no client finds. It lists atomic migrations that run, are stuck or have failed. It also
/// names replicas without data, and hosts whose loss would cost a whole shard or the majority of
/// the masters. `slotproof cluster fix` repairs most of these problems.
#[derive(Args, Debug)]
#[command(after_help = STATUSES)]
pub(crate) struct Audit {
    /// A node of the cluster: host:port, host port, or a URL such as rediss://user:password@host:port.
    #[arg(num_args = 1..=2, value_name = "HOST:PORT", conflicts_with = "file")]
    entry: Vec<String>,
    #[command(flatten)]
    files: Files,
    #[command(flatten)]
    login: Login,
    /// Print the report as one JSON object.
    #[arg(long)]
    json: bool,
    /// Leave out problems or risks of this kind, for example shard-on-one-host. May be given
    /// several times, or with commas.
    #[arg(long, value_name = "KIND", value_delimiter = ',', value_parser = kind)]
    ignore: Vec<String>,
    /// How long a node may take for one reply, like 10s. A node that takes longer is reported as a
    /// problem.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = limits::duration)]
    timeout: Duration,
}

pub(crate) fn run(args: &Audit) -> ExitCode {
    let entry = args.entry.join(":");
    let audit = args.files.read(&entry).and_then(|saved| match saved {
        Some(views) => audit_saved(&views),
        None => audit_with_migrations(&entry, &args.login.access(args.timeout.max(Duration::from_secs(1)))?),
    });
    let mut audit = match audit {
        Ok(audit) => audit,
        Err(e) => {
            out::mistake(e);
            return ExitCode::from(2);
        }
    };
    audit.report.findings.retain(|finding| !args.ignore.iter().any(|name| name == finding.kind));
    match args.json {
        false => out::line(&audit),
        true => match serde_json::to_string_pretty(&audit) {
            Ok(text) => out::line(text),
            Err(e) => {
                out::mistake(e);
                return ExitCode::from(2);
            }
        },
    }
    if audit.report.findings.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Describes a kind of finding, for `slotproof explain`.
pub(super) fn explain(name: &str) -> Option<String> {
    let about = kinds().into_iter().find(|about| about.name.eq_ignore_ascii_case(name))?;
    let level = if about.level == Level::Fault { "problem" } else { "risk" };
    let mut text = format!(
        "{}, a {level} that slotproof audit reports\n\n{}\n\nTo do: {}.\n",
        about.name, about.meaning, about.remedy
    );
    let related = [about.properties, about.hazards].concat();
    if !related.is_empty() {
        text += &format!("Read: slotproof explain {}\n", related.join(" "));
    }
    Some(text)
}

fn kind(name: &str) -> Result<String, String> {
    let all: Vec<&str> = kinds().iter().map(|about| about.name).collect();
    if all.contains(&name) { Ok(name.into()) } else { Err(format!("the kinds are {}", all.join(", "))) }
}
