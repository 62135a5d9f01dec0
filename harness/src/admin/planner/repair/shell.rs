//! Writes the steps of a repair as lines of a shell script.

use std::collections::BTreeMap;

use slotproof_model::NodeId;
use slotproof_model::recipe::Step;

use super::super::snapshot::Snapshot;
use crate::admin::Result;
use crate::admin::client::{Access, Tls};
use crate::admin::manager::Survey;
use crate::admin::manager::shell::{quote, quote_twice};
use crate::admin::observe::route::Route;

/// The host and the port that MIGRATE names, for each source and target.
pub(super) type Routes = BTreeMap<(NodeId, NodeId), Route>;

/// Runs the `redis-cli` that follows with the password as its standard input. In an argument, all users of
/// the machine could read it.
const WITH_PASSWORD: &str = r#"sh -c 'printf %s "$REDISCLI_AUTH" | "$@"' sh "#;
/// The argument that `redis-cli -X` replaces by its standard input.
const PASSWORD: &str = "PASSWORD-FROM-INPUT";

/// Returns the beginning of a shell command that sends a request to the node at `host:port`.
pub(super) fn redis_cli(address: &str, access: &Access) -> String {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    let tls: String =
        access.tls.iter().flat_map(Tls::arguments).map(|word| format!(" {}", quote(&word))).collect();
    let user = access.user.as_ref().map_or(String::new(), |user| format!(" --user {}", quote(user)));
    format!("redis-cli -e -h {} -p {}{tls}{user}", quote(host), quote(port))
}

/// Returns the lines of a step. `slot` is the word for the slot, or with `as_ranges` a list of ranges.
/// The lines end the shell at the first error, because a slot that gets its new owner too early loses the
/// keys that have not moved. A repair that is printed has no waits.
pub(super) fn lines(
    step: &Step,
    snapshot: &Snapshot,
    access: &Access,
    routes: &Routes,
    slot: &str,
    as_ranges: bool,
) -> Vec<String> {
    if let Step::Send { at, command, .. } = step {
        let words = match as_ranges {
            true => command.text_for_ranges(slot, &NodeId::to_string),
            false => command.text(slot, &NodeId::to_string),
        };
        return vec![format!("{} cluster {words} || exit", redis_cli(snapshot.address(at), access))];
    }
    let Some((from, to)) = step.keys() else { return Vec::new() };
    let login = match (&access.user, &access.password) {
        (_, None) => String::new(),
        (None, Some(_)) => format!(" auth {PASSWORD}"),
        (Some(user), Some(_)) => format!(" auth2 {} {PASSWORD}", quote_twice(user)),
    };
    let at = redis_cli(snapshot.address(&from), access);
    let migrates = match access.password {
        Some(_) => format!("{WITH_PASSWORD}{at} -X {PASSWORD}"),
        None => at.clone(),
    };
    let (host, port) = routes.get(&(from, to)).cloned().unwrap_or_default();
    let target = format!("{} {port}", quote_twice(&host));
    // The names of keys pass the shell in quotes, so they may contain any bytes.
    vec![
        format!(r#"until [ "$({at} cluster countkeysinslot {slot})" = 0 ]; do"#),
        format!("    {at} --no-raw cluster getkeysinslot {slot} 100 | sed -n 's/^ *[0-9]*) //p' |"),
        format!(
            r#"        xargs -d '\n' {migrates} --quoted-input migrate {target} '""' 0 60000{login} keys || exit"#
        ),
        "done".into(),
    ]
}

/// Returns the route of each MIGRATE of these commands, as the tool itself would choose it.
///
/// # Errors
/// When a node does not answer, or a target has no port that its source can use.
pub(super) fn routes(survey: &mut Survey, steps: &[Step]) -> Result<Routes> {
    let mut routes = Routes::new();
    for (from, to) in steps.iter().filter_map(Step::keys) {
        let with_tls = survey.peer(&from)?.migrates_with_tls()?;
        routes.insert((from, to), survey.peer(&to)?.route(with_tls)?);
    }
    Ok(routes)
}
