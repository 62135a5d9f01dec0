//! Reads a scenario file in which one key gets another value. `slotproof check --sweep` explores
//! such variants.

use toml::Value;

use super::file::File;
use crate::check::scenario::{EPOCH_ORDER, Scenario, ScenarioError, from_table, nearest};
use crate::check::{cards, language};

impl Scenario {
    /// Reads a scenario in which a key has another value. The key may be one of the scenario
    /// itself, of `[faults]`, `[options]` or `[[directives]]`, or a switch of the rules. It may also be a
    /// path, such as `node.A.epoch` or `operator.1.deaths`, or `epoch_order` with a value like `B<A<C`.
    ///
    /// # Errors
    /// If the file is wrong with or without the new value, or if the key does not exist.
    pub fn parse_changed(text: &str, key: &str, value: &str) -> Result<Self, ScenarioError> {
        let unchanged = Self::parse(text)?;
        if key == EPOCH_ORDER {
            let changed = unchanged.with_epoch_order(value).and_then(|it| it.validate().map(|()| it));
            return changed.map_err(|ScenarioError(why)| ScenarioError(format!("{key} = {value}: {why}")));
        }
        let wrong = |e: toml::de::Error| ScenarioError(format!("{key} = {value}: {}", e.message()));
        let file = File::read(text)?;
        let mut whole = Self::whole(file.to()?, 0)?;
        let path = path_of(language::current_name(key))?;
        let table = match path.as_slice() {
            [list, name] if list == "directives" => directives_with(&mut whole, name, &unchanged)?,
            _ => whole_path(&mut whole, &path[..path.len() - 1], key)?,
        };
        let value_found = value.parse::<i64>().map(Value::from).or(value.parse::<bool>().map(Value::from));
        let value_found = value_found.unwrap_or_else(|_| value.into());
        let last = path[path.len() - 1].as_str();
        match table.get_mut(last) {
            // Only the number changes in a budget that also names nodes or links.
            Some(Value::Table(budget)) if budget.contains_key("times") => {
                budget.insert("times".into(), value_found);
            }
            Some(Value::Array(_)) => {
                let hint = match path[0].as_str() {
                    "faults" => format!("`{}.1.times` is its first budget", path.join(".")),
                    _ => "only numbers, words, true and false can be swept".into(),
                };
                return Err(ScenarioError(format!("{key} is a list: {hint}")));
            }
            _ => drop(table.insert(last.into(), value_found)),
        }
        let mut scenario: Self = from_table(&whole).map_err(wrong)?;
        file.complete(&mut scenario);
        scenario.check().map_err(|ScenarioError(why)| ScenarioError(format!("{key} = {value}: {why}")))?;
        Ok(scenario)
    }

    /// Returns this scenario with these values of switches at all nodes.
    ///
    /// # Errors
    /// If a switch does not exist, or the scenario is wrong with its value.
    pub fn with_switches(&self, switches: &[(&str, bool)]) -> Result<Self, ScenarioError> {
        let mut changed = self.clone();
        changed.switches.extend(switches.iter().map(|&(name, on)| (name.to_owned(), on)));
        changed.rules_of(None)?;
        changed.check()?;
        Ok(changed)
    }
}

/// Returns the path of a key: the tables that contain it, and then the key.
fn path_of(key: &str) -> Result<Vec<String>, ScenarioError> {
    if key.contains('.') {
        return Ok(key.split('.').map(str::to_string).collect());
    }
    let wrong = |why: String| Err(ScenarioError(format!("there is no key {key:?} to be changed{why}")));
    let tables: Vec<&str> = language::explain(key).iter().map(|k| k.table).collect();
    let of = |table: &str| tables.contains(&table);
    match tables.first() {
        _ if of("a scenario") && !of("[[directives]]") => Ok(vec![key.into()]),
        _ if of("[faults]") => Ok(vec!["faults".into(), key.into()]),
        _ if of("[streams]") => Ok(vec!["streams".into(), key.into()]),
        _ if of("[options]") => Ok(vec!["options".into(), key.into()]),
        _ if cards::switches().iter().any(|s| s.name == key) => Ok(vec!["switches".into(), key.into()]),
        _ if of("[[directives]]") => Ok(vec!["directives".into(), key.into()]),
        Some(table) => wrong(format!(" by itself: it belongs to {table}; a path reads like node.A.epoch")),
        None => {
            let keys = language::keys().into_iter().map(|k| k.name);
            let names: Vec<String> = keys.chain(cards::switches().into_iter().map(|s| s.name)).collect();
            wrong(format!(
                "{}; `slotproof explain` lists all",
                nearest(key, names.iter().map(String::as_str))
            ))
        }
    }
}

/// Returns the one table `[[directives]]` that has a key. If there is none, it adds one for all nodes.
fn directives_with<'a>(
    whole: &'a mut toml::Table,
    key: &str,
    scenario: &Scenario,
) -> Result<&'a mut toml::Table, ScenarioError> {
    let ambiguous =
        || ScenarioError(format!("several tables have {key}: `directives.1.{key}` names the first one"));
    let tables =
        whole.entry("directives").or_insert(Value::Array(Vec::new())).as_array_mut().ok_or_else(ambiguous)?;
    let with_key = Vec::from_iter((0..tables.len()).filter(|&n| tables[n].get(key).is_some()));
    let position = match with_key[..] {
        [] => {
            let names = Vec::from_iter(scenario.nodes.iter().map(|node| node.name.as_str()));
            let mut table = toml::Table::new();
            table.insert("nodes".to_owned(), names.into());
            tables.push(table.into());
            tables.len() - 1
        }
        [only] => only,
        _ => return Err(ambiguous()),
    };
    tables[position].as_table_mut().ok_or_else(ambiguous)
}

/// Finds the table at a path. A table in a list is named by its `name` or its number.
fn whole_path<'a>(
    mut table: &'a mut toml::Table,
    path: &[String],
    key: &str,
) -> Result<&'a mut toml::Table, ScenarioError> {
    let mut path = path.iter();
    while let Some(part) = path.next() {
        let wrong = || ScenarioError(format!("{key}: there is no {part:?}"));
        let new = || Value::Table(toml::Table::new());
        let found = match ["faults", "options", "switches"].contains(&part.as_str()) {
            true => table.entry(part.clone()).or_insert_with(new),
            false => table.get_mut(part).ok_or_else(wrong)?,
        };
        table = match found {
            Value::Table(inner) => inner,
            Value::Array(all) => {
                let which = path.next().ok_or_else(|| ScenarioError(format!("{key}: which {part}?")))?;
                let named = |v: &Value| v.get("name").and_then(Value::as_str) == Some(which);
                let by_number = || which.parse::<usize>().ok()?.checked_sub(1);
                let position = all.iter().position(named).or_else(by_number);
                let one = position.and_then(|n| all.get_mut(n)).and_then(Value::as_table_mut);
                one.ok_or_else(|| ScenarioError(format!("{key}: there is no {part} {which:?}")))?
            }
            _ => return Err(wrong()),
        };
    }
    Ok(table)
}
