//! Reads the TOML of a scenario file, in any version of the language. The result has the keys of the
//! current version, each with its place in the file, so that a mistake is shown with its line.

use serde::de::DeserializeOwned;
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue, Deserializer};

use super::mistakes::mistake;
use super::versions::{MOVED_BUDGETS, RENAMED_KEYS, VERSION};
use crate::check::limits::{MAX_LIST_ENTRIES, MAX_TEXT_BYTES, MAX_WORLD_BYTES};
use crate::check::scenario::{Expect, Options, Scenario, ScenarioError, is_basic_property};
use crate::compact::Gather;

/// The switches of version 1 that no longer exist. Neither has ever changed a step of a world.
const REMOVED_SWITCHES: [&str; 2] = ["meet_errors_say_tcp", "persist_first"];

/// The default of `link_capacity` in version 1. Its files were written when a broadcast PONG took no
/// place on a connection, so the same runs need more than the usual default.
const LINK_CAPACITY: u8 = 8;

/// Sets an option of a scenario.
type Setter = fn(&mut Options, bool);

/// The options of version 1 that are `true` or `false`, and that version 2 leaves to tests.
const TEST_OPTIONS: [(&str, Setter); 6] = [
    ("two_links", |options, on| options.two_links = on),
    ("leave_it_there", |options, on| options.redeliver_stale = on),
    ("split_before_sleep", |options, on| options.split_before_sleep = on),
    ("direct", |options, on| options.memoize = !on),
    ("update_at_once", |options, on| options.update_at_once = on),
    ("gossip_sets", |options, on| options.gossip_sets = on),
];

/// A scenario file, before it is merged with the world that it is `like`.
pub(super) struct File<'a> {
    text: &'a str,
    root: Spanned<DeTable<'a>>,
    /// Whether the file says that it has version 1, or has a key that only this version has.
    is_version_1: bool,
    is_settled: bool,
    test_options: Vec<(Setter, bool)>,
    queues: Option<u8>,
}

impl<'a> File<'a> {
    /// Reads a file. One without the key `version` may have the keys of all versions.
    pub(super) fn read(text: &'a str) -> Result<Self, ScenarioError> {
        if text.len() > MAX_WORLD_BYTES {
            return Err(ScenarioError(format!("a world has at most {MAX_WORLD_BYTES} bytes")));
        }
        let root = DeTable::parse(text).map_err(|e| ScenarioError(mistake(text, &e)))?;
        let mut file = Self {
            text,
            root,
            is_version_1: false,
            is_settled: false,
            test_options: Vec::new(),
            queues: None,
        };
        let version = file.take_version()?;
        file.check_table(file.root.get_ref())?;
        if let Some(value) = file.root.get_mut().remove("settled") {
            file.is_settled = file.flag("settled", &value)?;
        }
        if version.is_none_or(|version| version == 1) {
            file.is_version_1 = version.is_some();
            file.rename_keys()?;
            file.take_removed_keys()?;
        }
        if version.is_none_or(|version| version < 3) {
            MOVED_BUDGETS.iter().try_for_each(|kind| file.move_budgets(kind.key()))?;
        }
        Ok(file)
    }

    /// Reads the keys of the file into a type.
    pub(super) fn to<T: DeserializeOwned>(&self) -> Result<T, ScenarioError> {
        T::deserialize(Deserializer::from(self.root.clone())).map_err(|mut error| {
            error.set_input(Some(self.text));
            ScenarioError(mistake(self.text, &error))
        })
    }

    /// Adds to a scenario what a file says and [`Scenario`] has no field for.
    pub(super) fn complete(&self, scenario: &mut Scenario) {
        scenario.spell_out_promises();
        if scenario.linearizable {
            scenario.streams.get_or_insert_default();
        }
        if self.is_settled {
            *scenario = scenario.clone().with_settled_start();
        }
        if !self.is_version_1 {
            return;
        }
        self.test_options.iter().for_each(|(set, on)| set(&mut scenario.options, *on));
        scenario.options.queues = self.queues;
        let options = self.root.get_ref().get("options");
        if options.and_then(|options| options.get_ref().get("link_capacity")).is_none() {
            scenario.options.link_capacity = scenario.options.link_capacity.max(LINK_CAPACITY);
        }
        // Version 1 allowed a key at any node, and `nodes` of [faults] without a fault.
        scenario.keys.iter_mut().for_each(|key| key.misplaced = true);
        if scenario.faults.kinds().all(|(_, budgets)| budgets.0.is_empty()) {
            scenario.faults.nodes.clear();
        }
        // It also allowed a property about something that the world lacks. Such a property is left
        // out, so that no verdict says that it holds.
        let is_vacuous = |name: &String, expect: &Expect| {
            *expect == Expect::Holds && is_basic_property(name) && scenario.can_be_judged(name, true).is_err()
        };
        let judged = scenario.expect.clone().into_iter().filter(|(name, expect)| !is_vacuous(name, expect));
        scenario.expect = judged.into_map();
    }

    fn take_version(&mut self) -> Result<Option<u32>, ScenarioError> {
        let Some(value) = self.root.get_mut().remove("version") else { return Ok(None) };
        match number(value.get_ref()) {
            Some(version @ 1..=VERSION) => Ok(Some(version)),
            Some(version) => Err(self.wrong_at(
                &value,
                format!(
                    "the world has version {version}, and this program reads the versions 1 to {VERSION}"
                ),
            )),
            None => Err(self.wrong_at(&value, format!("`version` is a number, such as {VERSION}"))),
        }
    }

    /// Refuses long texts and lists. The parser has limited the depth.
    fn check_table(&self, table: &DeTable<'_>) -> Result<(), ScenarioError> {
        if let Some((key, _)) = table.iter().nth(MAX_LIST_ENTRIES) {
            return Err(self.wrong_at(key, format!("a table has at most {MAX_LIST_ENTRIES} keys")));
        }
        table.values().try_for_each(|value| self.check_value(value))
    }

    fn check_value(&self, value: &Spanned<DeValue<'_>>) -> Result<(), ScenarioError> {
        match value.get_ref() {
            DeValue::String(text) if text.len() > MAX_TEXT_BYTES => {
                Err(self.wrong_at(value, format!("a text or a condition has at most {MAX_TEXT_BYTES} bytes")))
            }
            DeValue::Array(list) if list.len() > MAX_LIST_ENTRIES => {
                Err(self.wrong_at(value, format!("a list has at most {MAX_LIST_ENTRIES} entries")))
            }
            DeValue::Array(list) => list.iter().try_for_each(|entry| self.check_value(entry)),
            DeValue::Table(table) => self.check_table(table),
            _ => Ok(()),
        }
    }

    fn rename_keys(&mut self) -> Result<(), ScenarioError> {
        for (table, old, new) in RENAMED_KEYS {
            let Some(table) = self.table(table) else { continue };
            let Some((key, value)) = table.remove_entry(old) else { continue };
            if table.insert(Spanned::new(key.span(), new.into()), value).is_some() {
                return Err(
                    self.wrong_at(&key, format!("`{old}` is another name of `{new}`: keep one of them"))
                );
            }
            self.is_version_1 = true;
        }
        Ok(())
    }

    /// Moves the budgets with this key from the tables `[[directives]]` to `[faults]`.
    fn move_budgets(&mut self, name: &'static str) -> Result<(), ScenarioError> {
        let mut budgets = self.take_budgets(name);
        let Some(place) = budgets.first().map(Spanned::span) else { return Ok(()) };
        // A sweep can name a single budget by its key alone.
        let value = match budgets.len() {
            1 => budgets.remove(0),
            _ => Spanned::new(place.clone(), DeValue::Array(DeArray::from_iter(budgets))),
        };
        let key = |name: &'static str| Spanned::new(place.clone(), name.into());
        let empty = Spanned::new(place.clone(), DeValue::Table(DeTable::new()));
        self.root.get_mut().entry(key("faults")).or_insert(empty);
        match self.table("faults").and_then(|faults| faults.insert(key(name), value)) {
            Some(other) => Err(self.wrong_at(
                &other,
                format!("`{name}` stands in [[directives]] too: keep it only in [faults]"),
            )),
            None => Ok(()),
        }
    }

    /// Removes a key from each table `[[directives]]`, and returns its values as budgets for the table's nodes.
    fn take_budgets(&mut self, name: &str) -> Vec<Spanned<DeValue<'a>>> {
        let Some(DeValue::Array(tables)) = self.root.get_mut().get_mut("directives").map(Spanned::get_mut)
        else {
            return Vec::new();
        };
        let budget_of = |table: &mut Spanned<DeValue<'a>>| {
            let DeValue::Table(table) = table.get_mut() else { return None };
            let (key, times) = table.remove_entry(name)?;
            let mut budget = DeTable::new();
            budget.insert(Spanned::new(key.span(), "times".into()), times);
            budget.extend(table.get_key_value("nodes").map(|(key, nodes)| (key.clone(), nodes.clone())));
            Some(Spanned::new(key.span(), DeValue::Table(budget)))
        };
        tables.iter_mut().filter_map(budget_of).collect()
    }

    fn take_removed_keys(&mut self) -> Result<(), ScenarioError> {
        for name in REMOVED_SWITCHES {
            self.take_flag("switches", name)?;
        }
        for (name, set) in TEST_OPTIONS {
            if let Some(on) = self.take_flag("options", name)? {
                self.test_options.push((set, on));
            }
        }
        if let Some(value) = self.take("options", "queues") {
            let queues = number(value.get_ref()).and_then(|n| u8::try_from(n).ok());
            let wrong = || self.wrong_at(&value, "`queues` is a whole number from 0 to 255".into());
            self.queues = Some(queues.ok_or_else(wrong)?);
        }
        Ok(())
    }

    fn take_flag(&mut self, table: &str, name: &str) -> Result<Option<bool>, ScenarioError> {
        self.take(table, name).map(|value| self.flag(name, &value)).transpose()
    }

    fn flag(&self, name: &str, value: &Spanned<DeValue<'_>>) -> Result<bool, ScenarioError> {
        value
            .get_ref()
            .as_bool()
            .ok_or_else(|| self.wrong_at(value, format!("`{name}` is `true` or `false`")))
    }

    /// Removes a key that only version 1 has, and returns its value.
    fn take(&mut self, table: &str, name: &str) -> Option<Spanned<DeValue<'a>>> {
        let value = self.table(table)?.remove(name)?;
        self.is_version_1 = true;
        Some(value)
    }

    /// Returns the table with this name. The empty name stands for the whole file.
    fn table(&mut self, name: &str) -> Option<&mut DeTable<'a>> {
        if name.is_empty() {
            return Some(self.root.get_mut());
        }
        match self.root.get_mut().get_mut(name)?.get_mut() {
            DeValue::Table(table) => Some(table),
            _ => None,
        }
    }

    fn wrong_at<T>(&self, place: &Spanned<T>, problem: String) -> ScenarioError {
        let breaks = self.text.bytes().take(place.span().start).filter(|&byte| byte == b'\n').count();
        ScenarioError(format!("line {}: {problem}", breaks + 1))
    }
}

fn number(value: &DeValue<'_>) -> Option<u32> {
    let integer = value.as_integer()?;
    u32::from_str_radix(integer.as_str(), integer.radix()).ok()
}
