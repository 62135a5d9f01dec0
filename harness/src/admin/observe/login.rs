//! Finds out whether one node can log in at another, as a replica or as the source of a job.

use crate::admin::Result;
use crate::admin::client::info::{Told, directive};
use crate::admin::client::{Peer, short};
use crate::admin::resp::Value;

/// What happens when a node logs in at another.
pub(crate) enum Login {
    /// Nothing is known to prevent it. The node has the permissions of this user then.
    As(String),
    /// It fails for this reason, a sentence without its full stop.
    Refused(String),
}

impl Login {
    /// Repeats the login of `from` at `to`. `auth` and `user` name the directives that hold it.
    ///
    /// # Errors
    /// When a node does not answer.
    pub(crate) fn attempt(from: &mut Peer, to: &mut Peer, [auth, user]: [&str; 2]) -> Result<Told<Self>> {
        let password = match directive(from, auth)? {
            Ok(password) => password,
            Err(why) => return Ok(Err(why)),
        };
        let name = from.directive(user)?.filter(|name| !name.is_empty() && !password.is_empty());
        let request = match password.as_str() {
            "" => vec!["PING"],
            password => ["AUTH"].into_iter().chain(name.as_deref()).chain([password]).collect(),
        };
        let access = to.access().anonymous();
        let reply = Peer::open(&to.host, to.port, &access)?.call(&request)?;
        // The certificate of a node can log it in, and this tool has another one.
        if password.is_empty() && to.directive("tls-auth-clients-user")?.is_some_and(|field| field != "off") {
            return Ok(Err("its certificate may choose its user".into()));
        }
        let [from, to] = [from.address(), to.address()];
        Ok(Ok(match reply {
            Value::Error(e) if e.starts_with("NOAUTH") => {
                Self::Refused(format!("{to} wants a login, and {from} has no {auth}"))
            }
            Value::Error(e) if e.starts_with("WRONGPASS") => {
                Self::Refused(format!("{to} does not accept the {auth} and {user} of {from}"))
            }
            Value::Error(e) if e.starts_with("ERR AUTH ") => {
                Self::Refused(format!("{to} has no password, and so refuses the {auth} of {from}"))
            }
            _ => Self::As(name.unwrap_or_else(|| "default".into())),
        }))
    }
}

/// Returns why `replica` certainly cannot begin to replicate `master`, as a sentence without its
/// full stop. A link that is up already lasts until it breaks.
///
/// # Errors
/// When a node does not answer.
pub(crate) fn login_obstacle(replica: &mut Peer, master: &mut Peer) -> Result<Option<String>> {
    let user = match Login::attempt(replica, master, ["masterauth", "masteruser"])? {
        Ok(Login::As(user)) => user,
        Ok(Login::Refused(why)) => return Ok(Some(why)),
        Err(_) => return Ok(None),
    };
    // A replica falls back to SYNC. DRYRUN answers a denial with a text.
    for request in [&["PSYNC", "?", "-1"][..], &["SYNC"]] {
        if !matches!(master.call(&[&["ACL", "DRYRUN", &user], request].concat())?, Value::Bulk(_)) {
            return Ok(None);
        }
    }
    let [replica, master] = [replica.address(), master.address()];
    Ok(Some(format!("{replica} logs in at {master} as the user {}, which lacks +psync", short(&user))))
}
