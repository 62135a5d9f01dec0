//! Users and their rights (acl.c).
//!
//! This module knows neither clients nor the table of commands. It gets their names as a
//! [`Catalog`], and judges whatever is a [`Request`]. `engine/access.rs` applies it to clients.

mod catalog;
mod commands;
pub(crate) mod file;
mod log;
mod selector;
mod user;

use std::collections::BTreeMap;
use std::rc::Rc;

pub(crate) use catalog::{CATEGORIES, Catalog, Entry};
pub(crate) use log::{Event, Log};
pub(crate) use selector::{Channel, Databases, Denial, KeyUse, Request, Selector};
pub(crate) use user::{BadRule, Passwords, User, equal};

/// The name of the user that a new connection has.
pub(crate) const DEFAULT: &[u8] = b"default";

/// All users by their names. A change replaces a user, so its clients can share it.
pub(crate) type Users = BTreeMap<Vec<u8>, Rc<User>>;

/// What the meaning of a rule depends on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Context<'a> {
    /// The commands. Without them, only the syntax of rules is checked.
    pub(crate) catalog: Option<&'a Catalog>,
    /// Whether a new user or selector has all channels (`acl-pubsub-default`).
    pub(crate) all_channels: bool,
}

/// Why a rule is refused. The texts are those of Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mistake {
    Syntax,
    UnknownName,
    AfterAllKeys,
    AfterAllChannels,
    NoSuchPassword,
    BadHash,
    ArgumentOfSubcommand,
    OpenSelector,
}

impl Mistake {
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::Syntax => "Syntax error",
            Self::UnknownName => "Unknown command or category name in ACL",
            Self::AfterAllKeys => {
                "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any \
                 effect. Try 'resetkeys' to start with an empty list of patterns"
            }
            Self::AfterAllChannels => {
                "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have \
                 any effect. Try 'resetchannels' to start with an empty list of channels"
            }
            Self::NoSuchPassword => "The password you are trying to remove from the user does not exist",
            Self::BadHash => {
                "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters"
            }
            Self::ArgumentOfSubcommand => "Allowing first-arg of a subcommand is not supported",
            Self::OpenSelector => "Unmatched parenthesis in acl selector",
        }
    }
}

/// Whether a name or a pattern stays one word when it is written to a file.
fn is_one_word(text: &[u8]) -> bool {
    !text.iter().any(|b| b.is_ascii_whitespace() || matches!(b, 0 | 0x0b))
}

/// Returns the error if a user cannot have this name.
pub(crate) fn check_name(name: &[u8]) -> Result<(), &'static str> {
    match name {
        [] => Err("Usernames can't be empty"),
        _ if is_one_word(name) => Ok(()),
        _ => Err("Usernames can't contain spaces or null characters"),
    }
}
