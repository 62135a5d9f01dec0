//! A command of a repair. It can be written as a line of a scenario or of a shell script, or sent
//! to a node.

use std::collections::BTreeMap;
use std::io;

use slotproof_model::NodeId;

use super::super::cast::Cast;
use super::super::snapshot::Snapshot;
use crate::admin::manager::Survey;
use crate::admin::manager::shell::{quote, quote_twice};
use crate::admin::reshard::{Access, Move, Operator, Route};

/// The host and the port that MIGRATE names, for each source and target.
pub(super) type Routes = BTreeMap<(NodeId, NodeId), Route>;

/// The password as an argument of `redis-cli --quoted-input`. Each of its bytes is written as `\xNN`.
const PASSWORD: &str =
    r#""\"$(printf %s "$REDISCLI_AUTH" | od -An -v -tx1 | tr -d '\n' | sed 's/ /\\x/g')\"""#;

/// Returns the beginning of a shell command that sends a request to the node at `host:port`.
pub(super) fn redis_cli(address: &str, access: &Access) -> String {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    let user = access.user.as_ref().map_or(String::new(), |user| format!(" --user {}", quote(user)));
    format!("redis-cli -e -h {} -p {}{user}", quote(host), quote(port))
}

/// What a command does with a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verb {
    /// `SETSLOT SLOT IMPORTING NODE`
    Importing(NodeId),
    /// `SETSLOT SLOT MIGRATING NODE`
    Migrating(NodeId),
    /// `SETSLOT SLOT NODE NODE`
    Node(NodeId),
    /// `SETSLOT SLOT STABLE`
    Stable,
    /// `ADDSLOTS SLOT`
    Add,
    /// `BUMPEPOCH`
    Bump,
    /// Moves all keys of the slot to this node.
    Move(NodeId),
}

/// A command for one node, or for several nodes that can be treated alike.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Command {
    /// The nodes that receive it. The first one is in the small world.
    pub(super) at: Vec<NodeId>,
    pub(super) verb: Verb,
}

impl Command {
    pub(super) fn new(at: NodeId, verb: Verb) -> Self {
        Self { at: vec![at], verb }
    }

    /// Returns the words after CLUSTER. `slot` and `name` provide the words for the slot and for
    /// nodes. `None` for [`Verb::Move`], which is no CLUSTER command.
    fn words(&self, slot: &str, name: impl Fn(&NodeId) -> String) -> Option<String> {
        Some(match &self.verb {
            Verb::Importing(node) => format!("SETSLOT {slot} IMPORTING {}", name(node)),
            Verb::Migrating(node) => format!("SETSLOT {slot} MIGRATING {}", name(node)),
            Verb::Node(node) => format!("SETSLOT {slot} NODE {}", name(node)),
            Verb::Stable => format!("SETSLOT {slot} STABLE"),
            Verb::Add => format!("ADDSLOTS {slot}"),
            Verb::Bump => "BUMPEPOCH".into(),
            Verb::Move(_) => return None,
        })
    }

    /// Returns the line of a scenario's script.
    pub(super) fn line(&self, cast: &Cast<'_>, slot: usize) -> String {
        let at = self.at.first().map(|id| cast.name(id)).unwrap_or_default();
        match (&self.verb, self.words(&slot.to_string(), |id| cast.name(id))) {
            (_, Some(words)) => format!("{at}: {words}"),
            (Verb::Move(to), _) => format!("{at} -> {}: MOVE {slot}", cast.name(to)),
            (_, None) => at,
        }
    }

    /// Returns lines for a shell. `slot` is the word for the slot. With `as_ranges` it is a list of
    /// ranges for [`Verb::Add`]. The lines end the shell at the first error, because a slot that gets
    /// its new owner too early loses the keys that have not moved.
    pub(super) fn shell(
        &self,
        snapshot: &Snapshot,
        access: &Access,
        routes: &Routes,
        slot: &str,
        as_ranges: bool,
    ) -> Vec<String> {
        let login = match (&access.user, &access.password) {
            (_, None) => String::new(),
            (None, Some(_)) => format!(" auth {PASSWORD}"),
            (Some(user), Some(_)) => format!(" auth2 {} {PASSWORD}", quote_twice(user)),
        };
        let one = |id: &NodeId| {
            let at = redis_cli(snapshot.address(id), access);
            let Verb::Move(to) = &self.verb else {
                let words = match self.verb {
                    Verb::Add if as_ranges => format!("ADDSLOTSRANGE {slot}"),
                    _ => self.words(slot, ToString::to_string).unwrap_or_default(),
                };
                return vec![format!("{at} cluster {words} || exit")];
            };
            let (host, port) = routes.get(&(*id, *to)).cloned().unwrap_or_default();
            let target = format!("{} {port}", quote_twice(&host));
            // The names of keys pass the shell in quotes, so they may contain any bytes.
            vec![
                format!(r#"until [ "$({at} cluster countkeysinslot {slot})" = 0 ]; do"#),
                format!("    {at} --no-raw cluster getkeysinslot {slot} 100 | sed -n 's/^ *[0-9]*) //p' |"),
                format!(
                    r#"        xargs -d '\n' {at} --quoted-input migrate {target} '""' 0 60000{login} keys || exit"#
                ),
                "done".into(),
            ]
        };
        self.at.iter().flat_map(one).collect()
    }

    /// Carries out the command for one slot.
    ///
    /// # Errors
    /// When a node refuses, or a key has two different values.
    pub(super) fn send(&self, survey: &mut Survey, operator: &mut Operator, slot: u16) -> io::Result<()> {
        for at in &self.at {
            let Verb::Move(to) = &self.verb else {
                let words = self.words(&slot.to_string(), ToString::to_string).unwrap_or_default();
                let words: Vec<&str> = ["CLUSTER"].into_iter().chain(words.split(' ')).collect();
                let peer = survey.peer(at)?;
                match peer.call(&words)? {
                    crate::admin::resp::Value::Status(_) => continue,
                    other => return Err(peer.unexpected(&words, &other)),
                }
            };
            operator.move_keys(&Move { slot, from: *at, to: *to })?;
        }
        Ok(())
    }
}

/// Returns the route of each MIGRATE of these commands, as the tool itself would choose it.
///
/// # Errors
/// When a node does not answer, or a target has no port that its source can use.
pub(super) fn routes(survey: &mut Survey, commands: &[Command]) -> io::Result<Routes> {
    let mut routes = Routes::new();
    for command in commands {
        let Verb::Move(to) = command.verb else { continue };
        for from in &command.at {
            let with_tls = survey.peer(from)?.migrates_with_tls()?;
            routes.insert((*from, to), survey.peer(&to)?.route(with_tls)?);
        }
    }
    Ok(routes)
}
