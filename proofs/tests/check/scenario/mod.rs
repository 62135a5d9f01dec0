//! Tests of the language in which worlds are described.

mod bounds;
mod changed;
mod mistakes;
mod smaller;
mod start;
mod written;
