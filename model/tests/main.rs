//! Tests of the core's public functions, module by module. They are one binary, so that it is linked
//! only once.

mod any_input;
mod confirmation;
mod migration;
mod outcome;
mod pair;
mod rebuild;
mod recipe;
mod route;
mod seeded;
mod shard;
mod split;
mod vocabulary;
