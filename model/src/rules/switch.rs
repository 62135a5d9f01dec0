//! A row of the table of switches, and the macro that turns the table into code.

use super::Rules;
use super::versions::Releases;

/// A switch of [`Rules`].
#[derive(Clone, Copy, Debug)]
pub struct Switch {
    /// The name of its field, which world files use too.
    pub name: &'static str,
    /// The heading under which it stands in the table.
    pub subject: &'static str,
    /// Why the hardened rules differ from Redis 7.0 in this switch, if they do.
    pub need: Option<Need>,
    pub(super) comment: &'static str,
    pub(super) changed: &'static [Releases],
    pub(super) read: fn(&Rules) -> Option<bool>,
    pub(super) write: fn(&mut Rules, bool),
}

impl Switch {
    /// Says what happens if the switch is on.
    pub fn text(&self) -> &'static str {
        self.comment.trim()
    }

    /// Whether the switch is on. Without a value of its own it is on if `elections_wait` is off.
    pub fn is_on(&self, rules: &Rules) -> bool {
        in_group((self.read)(rules), rules)
    }

    /// Turns the switch on or off.
    pub fn set(&self, rules: &mut Rules, on: bool) {
        (self.write)(rules, on);
    }

    /// Names the versions of servers that do not have the value of Redis 7.0.15, for example
    /// `Redis since 7.2.4`.
    pub fn changed_in(&self) -> Vec<String> {
        self.changed.iter().map(ToString::to_string).collect()
    }
}

/// The evidence that the hardened rules need a switch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Need {
    /// A world fails if this switch alone has the value of Redis 7.0.
    #[non_exhaustive]
    World {
        /// The hazards that the switch prevents, such as `H45`.
        hazards: &'static [&'static str],
        /// The name of a built-in world.
        world: &'static str,
        /// The property, or the name of the `[[never]]`, that the world violates then.
        violated: &'static str,
    },
    /// The switch only saves time, which no world measures.
    #[non_exhaustive]
    Speed {
        /// The name of a test with real nodes that fails without the switch.
        test: &'static str,
    },
}

impl Need {
    pub(super) const fn world(
        hazards: &'static [&'static str],
        world: &'static str,
        violated: &'static str,
    ) -> Self {
        Self::World { hazards, world, violated }
    }

    pub(super) const fn speed(test: &'static str) -> Self {
        Self::Speed { test }
    }
}

/// The type of a field that other crates can copy but not make. So each literal of [`Rules`] ends
/// with `..`, and a further switch breaks none. `#[non_exhaustive]` would forbid all literals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(unreachable_pub, reason = "it is the type of a public field, and must have no public name")]
pub struct FurtherSwitches(pub(super) ());

pub(super) const fn in_group(own: Option<bool>, rules: &Rules) -> bool {
    match own {
        Some(on) => on,
        None => !rules.elections_wait,
    }
}

/// Expands the word in a column of the table.
macro_rules! cell {
    (type group) => { Option<bool> };
    (type $other:ident) => { bool };
    (value on) => { true };
    (value off) => { false };
    (value group) => { None };
    (method group $name:ident) => {
        #[doc = concat!("Whether `", stringify!($name), "` is on, by its own value or by `elections_wait`.")]
        pub const fn $name(&self) -> bool {
            super::switch::in_group(self.$name, self)
        }
    };
    (method $other:ident $name:ident) => {};
}

/// Defines [`Rules`] from the table, whose file explains the form of a row.
macro_rules! switches {
    (@changed) => { &[] };
    (@changed $changed:tt) => { &$changed };
    (@need) => { None };
    (@need $kind:ident $evidence:tt) => { Some(Need::$kind $evidence) };
    ($($subject:literal {$(
        $(#[doc = $comment:literal])+
        $name:ident: $redis:ident $hardened:ident
        $(, changed $changed:tt)?
        $(, needed $kind:ident $evidence:tt)?;
    )+})+) => {
        /// A version of the protocol, as a set of named switches. The comment of a switch says what
        /// happens if it is on. Its line numbers are those of `src/cluster.c` in Redis 7.0.15.
        ///
        /// Later versions add switches, so a literal ends with one of the named sets:
        /// `Rules { meet_once: true, ..Rules::hardened() }`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct Rules {
            $($($(#[doc = $comment])+ pub $name: cell!(type $redis),)+)+
            #[doc(hidden)]
            pub further_switches: super::switch::FurtherSwitches,
        }

        impl Rules {
            /// All switches, ordered by subject.
            pub const SWITCHES: &[Switch] = &[$($(Switch {
                name: stringify!($name),
                subject: $subject,
                need: switches!(@need $($kind $evidence)?),
                comment: concat!($($comment),+),
                changed: switches!(@changed $($changed)?),
                read: |rules| rules.$name.into(),
                write: |rules, on| rules.$name = on.into(),
            },)+)+];

            /// The rules of Redis 7.0.15, with their known problems.
            pub const fn redis_7_0() -> Self {
                let further_switches = super::switch::FurtherSwitches(());
                Self { $($($name: cell!(value $redis),)+)+ further_switches }
            }

            /// The rules of Redis 7.0.15, with fixes for known problems. Nodes with these rules can
            /// be in one cluster with nodes of Redis. `docs/design/hardened.md` lists the differences.
            pub const fn hardened() -> Self {
                let further_switches = super::switch::FurtherSwitches(());
                Self { $($($name: cell!(value $hardened),)+)+ further_switches }
            }

            $($(cell!(method $redis $name);)+)+
        }
    };
}
