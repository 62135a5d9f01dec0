//! Three rules from another crate, each with its whole check in one file:
//! `cargo run --release -p slotproof-model --features check --example own_rule [epochs|cancel|handover]`
#![allow(clippy::print_stdout)]

mod cancel;
mod epochs;
mod handover;

fn main() -> Result<(), &'static str> {
    match std::env::args().nth(1).as_deref() {
        None | Some("epochs") => epochs::run(),
        Some("cancel") => cancel::run(),
        Some("handover") => handover::run(),
        Some(_) => return Err("the examples are epochs, cancel and handover"),
    }
    Ok(())
}
