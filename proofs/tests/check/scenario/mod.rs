//! Tests of the language in which worlds are described.

mod bounds;
mod changed;
mod classes;
mod mistakes;
mod settled;
mod smaller;
mod start;
mod written;
