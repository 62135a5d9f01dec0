//! Tests of the core's public functions, module by module, and of the model checker. They are one
//! binary, so that it is linked only once.

mod any_input;
#[cfg(feature = "check")]
mod check;
mod confirmation;
mod migration;
mod pair;
mod recipe;
mod route;
mod seeded;
mod shard;
mod vocabulary;
