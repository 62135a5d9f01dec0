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
    /// The names of the sets of rules that a Slotproof node offers.
    pub const NAMES: [&str; 2] = ["redis_7_0", "hardened"];

    /// The names of the sets of rules that tables and reports show side by side.
    pub const SETS: &[&str] = &["redis_7_0", "redis_8", "valkey_9_1", "hardened"];

    /// The rules of Redis 8.8, with their known problems.
    pub fn redis_8() -> Self {
        Self::of(Product::Redis, [8, 8, 0]).rules
    }

    /// The rules of Valkey 9.1.0, with their known problems.
    pub fn valkey_9_1() -> Self {
        Self::of(Product::Valkey, [9, 1, 0]).rules
    }

    /// The rules with the name of one of the [sets](Self::SETS), or of a release, such as
    /// `valkey_8_0_2`. `redis` is short for `redis_7_0`.
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "hardened" => Some(Self::hardened()),
            _ => Self::release_named(name).map(|(product, version)| Self::of(product, version).rules),
        }
    }

    /// Returns the release whose rules have this name. A name has all three numbers of the version,
    /// unless it is that of a [set](Self::SETS).
    ///
    /// ```
    /// use slotproof_model::rules::{Product, Rules};
    ///
    /// assert_eq!(Rules::release_named("redis_8"), Some((Product::Redis, [8, 8, 0])));
    /// assert_eq!(Rules::release_named("valkey_8_0_2"), Some((Product::Valkey, [8, 0, 2])));
    /// assert_eq!(Rules::release_named("hardened"), None);
    /// ```
    pub fn release_named(name: &str) -> Option<(Product, Version)> {
        let (product, version) = match name {
            "redis_7_0" | "redis" => (Product::Redis, "7_0_15"),
            "redis_8" => (Product::Redis, "8_8_0"),
            "valkey_9_1" => (Product::Valkey, "9_1_0"),
            _ => match name.split_once('_')? {
                ("redis", version) => (Product::Redis, version),
                ("valkey", version) => (Product::Valkey, version),
                _ => return None,
            },
        };
        let numbers: Option<Vec<u16>> = version.split('_').map(|number| number.parse().ok()).collect();
        Some((product, numbers?.try_into().ok()?))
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
