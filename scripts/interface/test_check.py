"""Changes a small crate in many ways, and expects the check to fail for exactly those that break programs."""

import json
import subprocess
import tempfile
import unittest
from pathlib import Path

from check import HERE, breaks, listed
from signatures import Json

RELEASED = """
pub struct Options { pub gossip: bool }
pub struct Rules { pub meet_once: bool, #[doc(hidden)] pub further: () }
pub struct Epoch(pub u64);
#[non_exhaustive] pub struct Streams { pub writes: u8 }
#[derive(Clone)] pub enum Input { Start, Timer { after: u32 } }
#[non_exhaustive] pub enum Stage { Frozen }
const COUNT: usize = 2;
pub const PROPERTIES: [&str; COUNT] = [""; COUNT];
pub struct World { inner: Box<u16> }
impl World {
    pub const fn new(seed: i64) -> Self { loop {} }
    pub fn check<T: Clone>(&self, with: T) -> jobs::Outcome { loop {} }
    pub fn secret(&self) -> private::Unnamed { loop {} }
}
pub trait Hook { fn command(&self); fn changed(&self) {} }
pub fn key_slot(key: &[u8]) -> u16 { 0 }
pub mod jobs { pub struct Outcome; }
pub mod shard { pub struct Outcome; pub use crate::World; }
mod private { pub struct Unnamed { pub depth: i8 } }
"""

# What changes, the old and the new text, and how a line of the result begins.
BREAKING = [
    ("a new field", "gossip: bool", "gossip: bool, pub more: u8", "Options: has lost: exactly"),
    ("a private field", "gossip: bool", "gossip: bool, more: u8", "Options: has lost: exactly"),
    ("a hidden field", "gossip: bool", "gossip: bool, #[doc(hidden)] pub more: u8", "Options: has lost: exactly"),
    ("a field of a tuple", "pub u64", "pub u64, u8", "Epoch: has lost: exactly"),
    ("a field of a variant", "after: u32", "after: u32, more: u8", "Input: has lost: variant Timer"),
    ("the type of a field", "writes: u8", "writes: u16", "Streams: has lost: field writes: u8"),
    ("a new variant", "Start,", "Start, Stop,", "Input: has lost: exactly { Start, Timer }"),
    ("a hidden variant", "Start,", "Start, #[doc(hidden)] Stop,", "Input: has lost: exactly"),
    ("a removed variant", "Frozen", "Cold", "Stage: has lost: variant Frozen"),
    ("non_exhaustive", "pub enum Input", "#[non_exhaustive] pub enum Input", "Input: has lost: exactly"),
    ("the type of a constant", "usize = 2", "usize = 3", "PROPERTIES: has lost: const: [&str; 2]"),
    ("Send", "Box<u16>", "std::rc::Rc<u16>", "World: has lost: impl Send"),
    ("Sync", "Box<u16>", "std::cell::Cell<u16>", "World: has lost: impl Sync"),
    ("UnwindSafe", "Box<u16>", "Box<dyn Fn() + Send + Sync>", "World: has lost: impl UnwindSafe"),
    ("a derived trait", "#[derive(Clone)]", "", "Input: has lost: impl Clone"),
    ("a removed function", "pub fn key_slot", "fn key_slot", "key_slot: is gone"),
    ("a removed method", "pub fn check", "fn check", "World: has lost: method check"),
    ("a removed path", "pub use crate::World;", "", "shard::World: is gone"),
    ("a new parameter", "key: &[u8]", "key: &[u8], slots: u16", "key_slot: has lost: fn(&[u8]) -> u16"),
    ("a receiver", "&self, with", "&mut self, with", "World: has lost: method check"),
    ("a result of the same name", "-> jobs::", "-> shard::", "World: has lost: method check"),
    ("a new bound", "T: Clone", "T: Clone + Send", "World: has lost: method check"),
    ("const", "const fn", "fn", "World: has lost: const fn new"),
    ("a required method", "fn changed(&self) {}", "fn changed(&self);", "Hook: now requires changed"),
    ("dyn", "fn command", "fn any<T>(&self) {} fn command", "Hook: has lost: dyn compatible"),
    ("a type without a path", "depth: i8", "depth: u8", "_::Unnamed: has lost: exactly"),
]

HARMLESS = [
    ("meet_once: bool", "meet_once: bool, pub more: bool"),
    ("mod private", "pub mod private"),
    ("writes: u8", "writes: u8, pub more: u8"),
    ("Frozen", "Frozen, Deciding"),
    ("inner: Box<u16>", "other: Vec<u8>, pub more: u8"),
    ("fn command(&self);", "fn command(&self) {} fn more(&self) {}"),
    ("derive(Clone)", "derive(Clone, Debug)"),
    ("seed: i64) -> Self", "number: i64) -> World"),
    ("pub fn key_slot", "pub fn more() {} pub const fn key_slot"),
    ("pub mod jobs { pub struct Outcome; }", "pub struct Moved; pub mod jobs { pub use crate::Moved as Outcome; }"),
]


def documented(source: str) -> list[Json]:
    with tempfile.TemporaryDirectory() as folder:
        options = ["--edition=2024", "--crate-type=lib", "--crate-name=small", "--out-dir", folder]
        subprocess.run([HERE / "rustdoc-json", *options, "-"], input=source, text=True, check=True)
        return [json.loads(Path(folder, "small.json").read_bytes())]


class Changes(unittest.TestCase):
    def setUp(self) -> None:
        self.release = listed(documented(RELEASED))

    def after(self, old: str, new: str) -> list[str]:
        self.assertEqual(RELEASED.count(old), 1)
        return list(breaks(self.release, documented(RELEASED.replace(old, new))))

    def test_each_break_is_named(self) -> None:
        for what, old, new, says in BREAKING:
            with self.subTest(what):
                found = self.after(old, new)
                self.assertTrue(any(line.startswith(f"small::{says}") for line in found), found)

    def test_growth_and_moves_pass(self) -> None:
        for old, new in HARMLESS:
            with self.subTest(new):
                self.assertEqual(self.after(old, new), [])


if __name__ == "__main__":
    unittest.main()
