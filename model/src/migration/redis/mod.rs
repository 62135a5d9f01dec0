//! Redis's migration, with its faults.

mod source;
mod target;
