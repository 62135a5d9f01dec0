//! Applies the rights of users to clients.
//!
//! **Every command of a client is checked against the rights that its user has when it runs.** So
//! the commands of a transaction are checked again at EXEC, and those of a script one by one. When
//! a user changes, its subscriptions and the requests that wait for keys are checked again.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::rc::Rc;

use super::needs::Needs;
use super::{Call, Close, Command, Commands, Control, Place, Server, Session, Unblocked};
use crate::acl::{Catalog, Channel, Context, DEFAULT, Denial, Event, Log, Passwords, User, Users, file};
use crate::config::{Config, key};
use crate::resp::Args;

/// The users of the server.
#[derive(Debug)]
pub(crate) struct Access {
    /// All users. `default` is always among them.
    pub(crate) users: Users,
    pub(crate) catalog: Catalog,
    pub(crate) log: Log,
    /// Why the users could not be read at the start. No client can log in then.
    pub(crate) failure: Option<String>,
}

impl Access {
    /// Reads the users of the configuration, or those of its `aclfile`.
    pub(super) fn new(config: &mut Config, commands: &Commands) -> Self {
        let catalog = commands.catalog();
        let context = context(config, &catalog);
        let (users, failure) = match read_users(config, context) {
            Ok(users) => (users, None),
            Err(why) => (Users::from([(DEFAULT.to_vec(), Rc::new(User::new(DEFAULT, context)))]), Some(why)),
        };
        config.note_users_at_start(&users);
        Self { users, catalog, log: Log::default(), failure }
    }

    /// Whether the user `default` has a password, or accepts none at all.
    pub(super) fn has_password(&self) -> bool {
        self.users.get(DEFAULT).is_none_or(|user| !user.passwords.accepts_any)
    }

    /// Makes a client the user `default`. It is logged in if that user needs no password.
    pub(crate) fn log_out(&self, session: &mut Session) {
        session.user = self.users.get(DEFAULT).cloned();
        session.authenticated = session.user.as_ref().is_some_and(|user| user.is_open());
    }
}

fn context<'a>(config: &Config, catalog: &'a Catalog) -> Context<'a> {
    Context { catalog: Some(catalog), all_channels: config.bytes(key::ACL_PUBSUB_DEFAULT) == b"allchannels" }
}

fn acl_file(config: &Config) -> Option<&Path> {
    Some(config.bytes(key::ACLFILE))
        .filter(|name| !name.is_empty())
        .map(|name| Path::new(OsStr::from_bytes(name)))
}

fn read_users(config: &Config, context: Context<'_>) -> Result<Users, String> {
    let declared = config.declared_users(context)?;
    let mut users = match acl_file(config) {
        None => declared,
        Some(path) if declared.is_empty() => file::load(path, context)?,
        Some(_) => {
            return Err("The configuration has both 'aclfile' and 'user' lines. Use only one of them.".into());
        }
    };
    // Redis ignores `requirepass` if there is an `aclfile`, and is then open to everyone.
    let implicit = || Rc::new(User::implicit(config.bytes(key::REQUIREPASS), context));
    users.entry(DEFAULT.to_vec()).or_insert_with(implicit);
    Ok(users)
}

/// Where a request comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Client,
    Exec,
    Script,
}

impl Session {
    /// Returns why its user may not run a request.
    #[inline]
    pub(super) fn denial(&self, command: &'static Command, args: Args<'_>) -> Option<Denial> {
        let user = self.user.as_ref().filter(|user| !user.has_all_rights)?;
        check(user, &Needs { command, args, db: self.db })
    }

    pub(crate) fn has_all_rights(&self) -> bool {
        self.user.as_ref().is_none_or(|user| user.has_all_rights)
    }

    /// Returns the name of its user.
    pub(crate) fn user_name(&self) -> &[u8] {
        self.user.as_ref().map_or(DEFAULT, |user| &user.name)
    }

    fn may_keep_subscriptions(&self, user: &User) -> bool {
        let own = &self.subscriptions;
        let names = own.channels.iter().chain(&own.shard).map(|name| Channel::Name(name));
        names.chain(own.patterns.iter().map(|it| Channel::Pattern(it))).all(|it| user.allows_channel(it))
    }
}

/// Keeps the check out of the code that runs for users with all rights.
#[inline(never)]
fn check(user: &User, needs: &Needs<'_>) -> Option<Denial> {
    user.check(needs).err()
}

/// Returns the error of Redis for a denial.
fn error_text(denial: Denial, origin: Origin, command: &Command) -> String {
    let run = format!("run the '{}' command", command.full_name);
    let (to_client, to_exec, to_script) = match denial {
        Denial::Command => {
            (run.as_str(), "execute the command or subcommand", "run this command or subcommand")
        }
        Denial::Key(_) => (
            "access one of the keys used as arguments",
            "touch the specified keys",
            "access at least one of the keys mentioned in the command arguments",
        ),
        Denial::Channel(_) => (
            "access one of the channels used as arguments",
            "access one of the channels used as arguments",
            "publish to the channel mentioned in the command",
        ),
        Denial::Database => ("access the database", "access the database", "access the database"),
    };
    match origin {
        Origin::Client => format!("-NOPERM this user has no permissions to {to_client}"),
        Origin::Exec => format!(
            "-NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. \
             This command is no longer allowed for the following reason: no permission to {to_exec}"
        ),
        Origin::Script => format!("The user executing the script can't {to_script}"),
    }
}

impl Server<'_> {
    /// Returns the error if the user of a client may not run a request, and notes that for ACL LOG.
    #[inline]
    pub(super) fn refusal_by_rights(
        &mut self,
        client: Place,
        command: &'static Command,
        args: Args<'_>,
        origin: Origin,
    ) -> Option<String> {
        let denial = self.control.clients[client].denial(command, args)?;
        Some(self.deny(client, command, args, denial, origin))
    }

    #[cold]
    fn deny(
        &mut self,
        client: Place,
        command: &Command,
        args: Args<'_>,
        denial: Denial,
        origin: Origin,
    ) -> String {
        let (reason, object) = match denial {
            Denial::Command => ("command", command.full_name.as_bytes()),
            Denial::Database => ("database", command.full_name.as_bytes()),
            Denial::Key(at) => ("key", &args[at]),
            Denial::Channel(at) => ("channel", &args[at]),
        };
        let session = &self.control.clients[client];
        let event = Event::new(reason, log_context(session), object, session.user_name());
        self.log_denial(client, event);
        error_text(denial, origin, command)
    }

    fn log_denial(&mut self, client: Place, event: Event) {
        let (now, control) = (self.data.now_ms, &mut *self.control);
        let max_len = usize::try_from(control.config.int(key::ACLLOG_MAX_LEN)).unwrap_or(usize::MAX);
        *control.denials.entry(event.reason).or_default() += 1;
        control.access.log.add(event, control.clients[client].describe(now).as_bytes(), now, max_len);
    }

    /// Gives each client the present rights of its user, and ends what these do not allow. `actor` is
    /// the client that has changed the users. It still gets its reply.
    fn apply_users(&mut self, actor: Place) {
        self.control.limits.password = self.control.access.has_password();
        for client in self.control.clients.places() {
            let session = &self.control.clients[client];
            let Some(old) = &session.user else { continue };
            let (user, stays) = match self.control.access.users.get(&old.name) {
                Some(new) if Rc::ptr_eq(old, new) => continue,
                Some(new) => (Rc::clone(new), session.may_keep_subscriptions(new)),
                // The rest of a transaction runs without rights.
                None => {
                    (Rc::new(User::new(&old.name, Context { catalog: None, all_channels: false })), false)
                }
            };
            self.set_user(client, user);
            let control = &mut *self.control;
            let session = &mut control.clients[client];
            if !stays {
                match client == actor {
                    true => session.close = Close::AfterReply,
                    false => session.kill(),
                }
                control.end_subscriptions(client);
            } else if let Some((command, request)) = session.waiting_request()
                && let Some(text) = self.refusal_by_rights(client, command, request.args(), Origin::Client)
            {
                self.unblock(client, Unblocked::Refused(&text));
            }
        }
    }
}

fn log_context(session: &Session) -> &'static str {
    match () {
        () if session.in_script => "lua",
        () if session.in_exec || session.multi.is_some() => "multi",
        () => "toplevel",
    }
}

impl Control {
    /// Whether a new client must log in. The user `default` has a password then, or is off.
    pub(crate) fn needs_login(&self) -> bool {
        self.limits.password || self.access.users.get(DEFAULT).is_none_or(|user| !user.is_on)
    }

    /// Returns the keys with which nodes know each other on the bus, up to a number. They are the hashes of
    /// `masterauth`, and of the passwords of users that may do what a node does. `default` comes first.
    pub(crate) fn keys_of_bus(&self, most: usize) -> Vec<Vec<u8>> {
        let Access { users, catalog, .. } = &self.access;
        let own = Passwords::required(self.config.bytes(key::MASTERAUTH)).hashes;
        let users =
            users.get(DEFAULT).into_iter().chain(users.values()).filter(|it| it.may_act_as_node(catalog));
        let mut keys = Vec::new();
        for key in own.iter().chain(users.flat_map(|user| &user.passwords.hashes)) {
            if keys.len() == most {
                break;
            } else if !keys.contains(key) {
                keys.push(key.clone());
            }
        }
        keys
    }

    pub(crate) fn rule_context(&self) -> Context<'_> {
        context(&self.config, &self.access.catalog)
    }

    /// Writes the users to the `aclfile`. Returns `None` if there is none.
    pub(crate) fn save_users(&self) -> Option<io::Result<()>> {
        Some(file::save(acl_file(&self.config)?, &self.access.users))
    }

    /// Gives the configuration the present users, for CONFIG REWRITE.
    pub(crate) fn store_users_in_config(&mut self) {
        let implicit = User::implicit(self.config.bytes(key::REQUIREPASS), self.rule_context());
        self.config.store_users(&self.access.users, &implicit);
    }
}

impl Call<'_> {
    /// Logs the client in, and returns whether that has succeeded. A failure changes nothing.
    pub(crate) fn log_in(&mut self, name: &[u8], password: &[u8]) -> bool {
        let Some(user) = self.control.access.users.get(name).filter(|user| user.admits(password)).cloned()
        else {
            let (client, args) = (self.client, self.args);
            let event = Event::new("auth", log_context(self.session()), &args[0], name);
            self.server().log_denial(client, event);
            return false;
        };
        // A client can log in again in RESP3 while it has subscriptions.
        let (client, keeps_subscriptions) = (self.client, self.session().may_keep_subscriptions(&user));
        self.server().set_user(client, user);
        let session = self.session_mut();
        session.authenticated = true;
        if !keeps_subscriptions {
            session.close = Close::AfterReply;
            self.control.end_subscriptions(self.client);
        }
        true
    }

    /// Whether the user may run this request even if it reads keys that it does not name.
    pub(crate) fn may_read_every_key(&self) -> bool {
        let needs = Needs { command: self.command, args: self.args, db: self.session().db };
        self.session().user.as_ref().is_none_or(|user| user.has_all_rights || user.may_read_every_key(&needs))
    }

    /// Changes the users, and applies the change to all clients.
    pub(crate) fn change_users<T>(&mut self, change: impl FnOnce(&mut Users) -> T) -> T {
        let (result, actor) = (change(&mut self.control.access.users), self.client);
        self.server().apply_users(actor);
        result
    }

    /// Replaces the passwords of the user `default` by `requirepass`.
    pub(crate) fn apply_requirepass(&mut self) {
        let passwords = Passwords::required(self.control.config.bytes(key::REQUIREPASS));
        self.change_users(|users| {
            if let Some(user) = users.get_mut(DEFAULT) {
                let mut changed = User::clone(user);
                changed.passwords = passwords;
                *user = Rc::new(changed);
            }
        });
    }

    /// Replaces all users by those of the `aclfile`, or changes nothing. Returns `None` if there is
    /// no such file.
    pub(crate) fn load_users(&mut self) -> Option<Result<(), String>> {
        acl_file(&self.control.config)?;
        let loaded = read_users(&self.control.config, self.control.rule_context());
        Some(loaded.map(|loaded| self.change_users(|users| *users = loaded)))
    }
}
