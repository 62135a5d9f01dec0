"""Expects the comparison of flags and JSON fields to fail for exactly the changes that break scripts.

The variable SLOTPROOF names the built tool.
"""

import os
import unittest
from pathlib import Path

import fields
import flags
import reference
import runs
from check import parsed
from facts import Facts
from signatures import Json
from tool import breaks

# A part of a true list. Each change of it stands for a release from which today's tool differs.
FLAGS = """\
slotproof cluster create | command
slotproof cluster create #1 | requires it | takes several values
slotproof cluster create --auth | also --pass | also -a | accepts any-text
slotproof cluster create --replicas | accepts 1 | takes a value
slotproof cluster create --yes | also --cluster-yes | takes no value
slotproof plan | command | requires a subcommand
slotproof plan --by | accepts redis-cli
slotproof plan --crashes | accepts 3
"""
# The old and the new text, and how a line of the result ends.
OTHER_FLAGS = [
    ("plan | command", "scheme | command", "scheme: is gone"),
    ("--replicas", "--copies", "--copies: is gone"),
    ("also -a", "also -Z", "has lost: also -Z"),
    ("also --pass", "also --secret", "has lost: also --secret"),
    ("also --pass", "also --user", "has lost: also --user"),
    ("takes no value", "takes a value", "--yes: has lost: takes a value"),
    ("takes a value", "takes no value", "--replicas: has lost: takes no value"),
    ("redis-cli", "other-cli", "has lost: accepts other-cli"),
    ("accepts 3", "accepts 4000", "has lost: accepts 4000"),
    ("requires it | ", "", "#1: now requires it"),
    ("#1", "#2", "#2: is gone"),
    (" | requires a subcommand", "", "plan: now requires a subcommand"),
]

SOURCE = """
#[derive(Serialize)]
pub struct Report {
    pub verdict: String,
    #[serde(flatten)]
    totals: Totals,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub harms: Option<Vec<Harm>>,
}
#[derive(Serialize)]
struct Totals {
    states: u32,
}
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
enum Harm {
    KeyLost,
}
const VERDICT: &str = "cut off";
"""
BREAKING = [
    ("pub harms", "pub damages", "$.harms: is gone"),
    ("pub harms", "#[serde(skip)]\npub harms", "$.harms: is gone"),
    ("#[serde(flatten)]", "", "$.states: is gone"),
    ("u32", "f64", "has lost: integer"),
    ("u32", "Option<u32>", "has lost: never null"),
    ("Vec<Harm>", "Harm", "has lost: list"),
    ("states", '#[serde(skip_serializing_if = "is_zero")]\nstates', "has lost: always present"),
    ("KeyLost", "LostKey", "has lost: value key-lost"),
    ("kebab-case", "snake_case", "has lost: value key-lost"),
    ("cut off", "stopped", "has lost: value cut off"),
]
HARMLESS = [
    ("states: u32,", "states: u64,\ndepth: u8,"),
    ("KeyLost,", "KeyLost,\nUntidy,"),
    ("states", '#[serde(rename = "states")]\ncount'),
    ("Totals", "Counts"),
]


def of_flags(text: str) -> list[str]:
    return list(breaks(parsed(text), flags.current(Path(os.environ["SLOTPROOF"]), parsed(text))))


def facts_of(source: str, output: Json = None) -> Facts:
    types = fields.Types({runs.CHECKED: source})
    types.add("check $", "Report", runs.CHECKED)
    runs.add_literals(types.facts, types.sources)
    if output:
        runs.confirm(types.facts, "check $", output)
    return types.facts


def of_source(source: str) -> list[str]:
    return list(breaks(facts_of(SOURCE), facts_of(source)))


class Changes(unittest.TestCase):
    def test_each_break_is_named(self) -> None:
        for compare, text, changes in [(of_flags, FLAGS, OTHER_FLAGS), (of_source, SOURCE, BREAKING)]:
            for old, new, says in changes:
                with self.subTest(says):
                    found = compare(text.replace(old, new))
                    self.assertTrue(any(line.endswith(says) for line in found), found)

    def test_additions_and_a_flag_that_has_become_an_alias_pass(self) -> None:
        self.assertEqual(of_flags(FLAGS) + of_flags(FLAGS.replace("--replicas", "--cluster-replicas")), [])
        for old, new in HARMLESS:
            self.assertIn(old, SOURCE)
            self.assertEqual(of_source(SOURCE.replace(old, new)), [])

    def test_real_output_counts_although_the_types_are_unchanged(self) -> None:
        released = facts_of(SOURCE, {"verdict": "cut off", "states": 1})
        self.assertEqual(
            list(breaks(released, facts_of(SOURCE, {"verdict": "stopped"}))),
            ["check $.verdict: has lost: printed cut off", "check $.states: has lost: always present"],
        )
        for output in [{"states": "1"}, {"states": None}, {"unknown": 1}]:
            self.assertRaises(ValueError, facts_of, SOURCE, output)

    def test_source_that_is_not_understood_is_refused(self) -> None:
        for old, new in [("flatten", 'with = "other"'), ("KeyLost", "KeyLost(u8)"), ("u32", "Unknown")]:
            self.assertRaises(ValueError, facts_of, SOURCE.replace(old, new))


class Reference(unittest.TestCase):
    def test_the_page_has_the_present_fields(self) -> None:
        self.assertEqual(reference.main(), 0)

    def test_a_page_without_a_field_or_an_event_is_noticed(self) -> None:
        page = reference.PAGE.read_text()
        self.assertIn("| `unreachable` |", reference.current(page.replace("| `unreachable` |", "| `other` |")))
        self.assertRaises(ValueError, reference.current, page.replace("`moved`", "`other`"))


if __name__ == "__main__":
    unittest.main()
