//! The switches: one for each place where versions of the protocol differ.
//!
//! One table defines [`Rules`], its two named sets, and the list [`Rules::SWITCHES`]. It also says
//! which versions of Redis and Valkey have changed a switch: see [`Rules::of`].

#[macro_use]
mod switch;
#[cfg(feature = "serde")]
mod by_name;
mod table;
mod versions;

pub use switch::{Need, Switch};
pub use table::Rules;
pub use versions::{Coverage, KnownBug, Product, ServerRules, Version, parse_version};

impl Rules {
    /// The names of the sets of rules.
    pub const NAMES: [&str; 2] = ["redis_7_0", "hardened"];

    /// The rules with one of these [names](Self::NAMES). `redis` is short for `redis_7_0`.
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "redis_7_0" | "redis" => Some(Self::redis_7_0()),
            "hardened" => Some(Self::hardened()),
            _ => None,
        }
    }

    /// Returns the switch with this name.
    ///
    /// ```
    /// use slotproof_model::Rules;
    ///
    /// let mut rules = Rules::hardened();
    /// Rules::switch("votes_repeat").unwrap().set(&mut rules, false);
    /// assert_eq!(rules, Rules { votes_repeat: Some(false), ..Rules::hardened() });
    /// ```
    pub fn switch(name: &str) -> Option<&'static Switch> {
        Self::SWITCHES.iter().find(|switch| switch.name == name)
    }

    /// Returns the switches that are on here and off in `other`, or the reverse.
    pub fn differences(self, other: Self) -> impl Iterator<Item = &'static Switch> {
        Self::SWITCHES.iter().filter(move |switch| switch.is_on(&self) != switch.is_on(&other))
    }
}

impl Default for Rules {
    fn default() -> Self {
        Self::redis_7_0()
    }
}
