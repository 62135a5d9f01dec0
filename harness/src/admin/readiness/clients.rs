//! Checks that the clients of one node find their users, commands and functions at another. No move of slots
//! brings these along, and replication brings only the functions.

use std::collections::BTreeMap;

use super::context::Check;
use super::nodes::Node;
use super::users::{Missing, User};
use crate::admin::Result;
use crate::admin::client::info::{Told, refusal};
use crate::admin::client::short;
use crate::admin::findings::{Kind, Weight};
use crate::admin::observe::{Commands, Reading, described};
use crate::admin::resp::Value;

/// Commands whose use does not show that a client needs them. Libraries try those of CLIENT and ignore an
/// error. This tool and the servers send the others.
const OPTIONAL: [&str; 6] =
    ["client|setinfo", "client|capa", "client|no-touch", "cluster|", "hpexpiretime", "trimslots"];
/// The only user of a server without ACL. This tool has logged in with its password.
const ONLY_USER: &str = "user default on nopass ~* &* +@all";

/// A list that is compared, and a request that needs the right to read it.
struct List {
    kind: Kind,
    request: &'static [&'static str],
}

const USERS: List = List { kind: Kind::Users, request: &["ACL", "LIST"] };
const COMMANDS: List = List { kind: Kind::Commands, request: &["COMMAND", "INFO", "get"] };
const FUNCTIONS: List = List { kind: Kind::Functions, request: &["FUNCTION", "LIST"] };

impl Check<'_> {
    /// Checks the commands and the users. `weight` is that of a user who would miss something.
    pub(super) fn serves_clients(&mut self, owner: &Node, node: &Node, weight: Weight) -> Result<()> {
        let (from, name) = (&owner.address, node.name());
        let (used, known) = match self.commands(owner, node)? {
            Ok(both) => both,
            Err(why) => {
                let question = format!("whether {name} has the commands that clients of {from} use");
                self.unanswered([owner, node], &COMMANDS, node.is_same_program(owner), [question, why])?;
                Default::default()
            }
        };
        if let Some(names) = listed(used.keys().filter(|command| !known.contains_key(*command))) {
            let text = format!(
                "{name} lacks these commands that clients of {from} have used: {}. If no client needs them any more, \
                 send CONFIG RESETSTAT to {from}",
                names.to_uppercase().replace('|', " ")
            );
            self.answer.refuse(Kind::Commands, node.id, text);
        }
        let (mut needed, present) = match (self.users(owner)?, self.users(node)?) {
            (Ok(needed), Ok(present)) => (
                needed.unwrap_or_default(),
                present.unwrap_or_else(|| User::parse(ONLY_USER).into_iter().collect()),
            ),
            (Err(why), _) | (_, Err(why)) => {
                let question = format!("whether {name} has the users of {from}");
                return self.unanswered([owner, node], &USERS, true, [question, why]);
            }
        };
        needed.retain(|_, user| user.is_on);
        // No redirection sends a user without keys and channels, such as a monitor, to a new owner.
        let (unaffected, affected) =
            needed.into_iter().partition(|(_, user)| self.owner_stays && !user.uses_slots());
        for (needed, weight) in [(affected, weight), (unaffected, Weight::Warning)] {
            let needed: BTreeMap<String, User> = needed;
            self.lacks_users(
                [owner, node],
                weight,
                needed.keys().filter(|user| !present.contains_key(*user)),
            );
            let differences = needed.iter().filter_map(|(user, rights)| {
                let what = match rights.missing_at(present.get(user)?, &used, &known)? {
                    Missing::Login => "is off".into(),
                    Missing::Password => "lacks a password".into(),
                    Missing::Pattern => "lacks a rule for keys, channels or databases".into(),
                    Missing::Command(command) => format!("may not run {command}"),
                };
                Some(format!("{user} {what}"))
            });
            if let Some(list) = listed(differences) {
                let text = format!(
                    "{name} allows some users less than {from} does: {list}. Give them the same rules"
                );
                self.answer.weigh(weight, Kind::Users, node.id, text);
            }
        }
        Ok(())
    }

    /// Checks that a node has each library of functions of the owner, with the same code.
    pub(super) fn has_functions(&mut self, owner: &Node, node: &Node) -> Result<()> {
        if has_no_functions(owner) {
            return Ok(());
        }
        let (from, name) = (&owner.address, node.name());
        match (self.libraries(owner)?, self.libraries(node)?) {
            (Ok(needed), Ok(present)) => {
                if let Some(names) = listed(needed.keys().filter(|it| present.get(*it) != needed.get(*it))) {
                    let text = format!(
                        "{name} lacks these libraries of functions of {from}, or has other code for them: {names}. \
                         Load them there with FUNCTION LOAD REPLACE"
                    );
                    self.answer.refuse(Kind::Functions, node.id, text);
                }
            }
            (Err(why), _) | (_, Err(why)) => {
                let has_as_many = ["number_of_libraries", "number_of_functions"].iter().all(|field| {
                    owner
                        .reading
                        .number(field)
                        .is_some_and(|needed| node.reading.number(field) >= Some(needed))
                });
                let question = format!("whether {name} has the functions of {from}");
                self.unanswered([owner, node], &FUNCTIONS, has_as_many, [question, why])?;
            }
        }
        Ok(())
    }

    fn lacks_users<'a>(
        &mut self,
        [owner, node]: [&Node; 2],
        weight: Weight,
        users: impl Iterator<Item = &'a String>,
    ) {
        if let Some(names) = listed(users) {
            let (from, name) = (&owner.address, node.name());
            let text = format!(
                "{name} lacks these users of {from}: {names}. Their clients could not log in. Add them there"
            );
            self.answer.weigh(weight, Kind::Users, node.id, text);
        }
    }

    /// Notes a comparison without a result. A move goes on if a node has renamed the request, which no
    /// permission can change, and `is_likely` says that nothing shows a difference.
    fn unanswered(
        &mut self,
        nodes: [&Node; 2],
        list: &List,
        is_likely: bool,
        [question, why]: [String; 2],
    ) -> Result<()> {
        let mut is_denied = false;
        let mut is_renamed = false;
        for node in nodes {
            let reply = self.survey.peer(&node.id)?.call(list.request)?;
            is_denied |= reply.is_denied();
            is_renamed |= matches!(reply, Value::Error(e) if e.starts_with("ERR unknown"));
        }
        let user = self.survey.access.user.as_deref().unwrap_or("default");
        let grant = format!(
            "to allow it, send each node ACL SETUSER {user} +{}",
            list.request[..2].join("|").to_lowercase()
        );
        let (weight, text) = match is_denied {
            false if is_renamed && is_likely && self.owner_stays => {
                (Weight::Assumed, format!("{question} ({why})"))
            }
            false => (Weight::Unknown, format!("{question} ({why})")),
            true => (Weight::Unknown, format!("{question} ({why}; {grant})")),
        };
        self.answer.weigh(weight, list.kind, nodes[1].id, text);
        Ok(())
    }

    /// Returns the commands that clients of the owner have used, and those of them that the node has.
    fn commands(&mut self, owner: &Node, node: &Node) -> Result<Told<(Commands, Commands)>> {
        let peer = self.survey.peer(&owner.id)?;
        let used = match Reading::take_sections(peer, &["commandstats"])?.info {
            Ok(counters) => {
                let is_needed = |name: &&str| !OPTIONAL.iter().any(|start| name.starts_with(start));
                described(peer, counters.executed_commands().filter(is_needed).collect())?
            }
            Err(why) => Err(why),
        };
        let mut used = match used {
            Ok(used) => used,
            Err(why) => return Ok(Err(why)),
        };
        used.retain(|_, categories| !categories.iter().any(|it| it == "@admin"));
        let known = described(self.survey.peer(&node.id)?, used.keys().map(String::as_str).collect())?;
        Ok(known.map(|known| (used, known)))
    }

    /// Returns the users of a node, or `None` if its release has no ACL.
    fn users(&mut self, node: &Node) -> Result<Told<Option<BTreeMap<String, User>>>> {
        // Elsewhere an unknown command was renamed, and the node may have users.
        let may_lack_acl =
            node.is_before(6) || node.is_slotproof() && node.reading.field("handover_version").is_none();
        Ok(match self.survey.peer(&node.id)?.call(&["ACL", "LIST"])? {
            Value::Error(e) if may_lack_acl && e.starts_with("ERR unknown") => Ok(None),
            reply => entries("ACL LIST", &reply, |line| User::parse(&line.text()?)).map(Some),
        })
    }

    /// Returns the code of each library of a node.
    fn libraries(&mut self, node: &Node) -> Result<Told<BTreeMap<String, String>>> {
        if has_no_functions(node) {
            return Ok(Ok(BTreeMap::new()));
        }
        let reply = self.survey.peer(&node.id)?.call(&["FUNCTION", "LIST", "WITHCODE"])?;
        Ok(entries("FUNCTION LIST", &reply, |library| {
            let Value::Array(fields) = library else { return None };
            let field =
                |name| fields.chunks(2).find(|pair| pair[0].text().as_deref() == Some(name))?.get(1)?.text();
            field("library_name").zip(field("library_code"))
        }))
    }
}

fn has_no_functions(node: &Node) -> bool {
    node.reading.says("number_of_libraries", "0") || node.is_before(7)
}

/// Parses a reply that is a list of named things.
fn entries<T>(
    request: &str,
    reply: &Value,
    parse: fn(&Value) -> Option<(String, T)>,
) -> Told<BTreeMap<String, T>> {
    let all = if let Value::Array(all) = reply { all.iter().map(parse).collect() } else { None };
    all.ok_or_else(|| format!("{request}: {}", refusal(reply)))
}

/// Joins some names for a message. Returns `None` if there are none.
fn listed(names: impl Iterator<Item = impl ToString>) -> Option<String> {
    let names: Vec<String> = names.map(|name| name.to_string()).collect();
    (!names.is_empty()).then(|| short(&names.join(", ")))
}
