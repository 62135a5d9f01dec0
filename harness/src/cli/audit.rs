//! `slotproof audit`: reads every node of a cluster and says what is wrong.

use std::time::Duration;

use clap::Args;
use slotproof::admin::Error;
use slotproof::admin::audit::{Level, Severity, audit, audit_saved, kinds};
use slotproof::report::check::limits;

use super::entry::{Files, Login};
use super::exit::Exit;
use super::out;

/// Read every node of a cluster and report what is wrong. Nothing is changed.
///
/// The report names facts on which nodes disagree, slots that are open or have no owner, and keys
/// that no client finds. It lists atomic migrations that run, are stuck or have failed. It also
/// names replicas without data, and hosts whose loss would cost a whole shard or the majority of
/// the masters. `slotproof cluster fix` repairs most of these problems.
#[derive(Args, Debug)]
pub(crate) struct Audit {
    /// A node of the cluster: host:port, host port, or a URL such as rediss://user:password@host:port.
    /// After --file, further files or folders.
    #[arg(num_args = 1.., value_name = "HOST:PORT")]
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
    /// The least severity that makes the exit status 1. notice: known bugs of a version. warning: a
    /// failure would do more harm than necessary. error: something is wrong. critical: clients are
    /// refused, or keys are at stake.
    #[arg(long, value_name = "SEVERITY", default_value_t = Severity::Warning)]
    fail_on: Severity,
    /// List each known bug of the servers' versions.
    #[arg(long)]
    verbose: bool,
    /// How long a node may take for one reply, like 10s. Less than 1s counts as 1s. A node that takes
    /// longer is reported as a problem.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = limits::duration)]
    timeout: Duration,
}

pub(crate) fn run(args: &Audit) -> Exit {
    let entry = args.entry.join(":");
    let audit = args.files.read_with(&args.entry).map_err(Error::from).and_then(|saved| match saved {
        Some(views) => audit_saved(&views),
        None if args.entry.len() > 2 => Err(Error::Failed("name one node: host:port, or host port".into())),
        None => audit(&entry, &args.login.access(args.timeout.max(Duration::from_secs(1)))?),
    });
    let mut audit = match audit {
        Ok(audit) => audit,
        Err(e) => {
            out::mistake(e);
            return Exit::Mistake;
        }
    };
    audit.findings.retain(|finding| !args.ignore.iter().any(|name| name == finding.kind));
    match args.json {
        false if args.verbose => out::line(format_args!("{audit:#}")),
        false => out::line(&audit),
        true => match serde_json::to_string_pretty(&audit) {
            Ok(text) => out::line(text),
            Err(e) => {
                out::mistake(e);
                return Exit::Mistake;
            }
        },
    }
    let fails = audit.findings.iter().any(|finding| finding.severity >= args.fail_on);
    if fails { Exit::Failure } else { Exit::Success }
}

/// Describes a kind of finding, for `slotproof explain`.
pub(super) fn explain(name: &str) -> Option<String> {
    let about = kinds().iter().find(|about| about.name.eq_ignore_ascii_case(name))?;
    let level = if about.severity.level() == Level::Fault { "problem" } else { "risk" };
    let mut text = format!(
        "{}, a {level} that slotproof audit reports with the severity {}\n\n{}\n\nTo do: {}.\n",
        about.name, about.severity, about.meaning, about.remedy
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
