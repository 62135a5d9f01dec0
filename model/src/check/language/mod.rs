//! The language of world files: it reads each version of it, writes it, and explains its keys.

mod built_in;
mod changed;
mod file;
mod keys;
mod mistakes;
mod read;
mod versions;
mod write;

pub use built_in::VIEWS;
pub use keys::{Key, explain, keys, script_lines};
pub use versions::{VERSION, current_name};
