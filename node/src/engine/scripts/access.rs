//! How functions that Lua calls reach the server.
//!
//! mlua requires that these functions borrow nothing. So the data and the control are lent to them
//! through variables of the thread, for as long as a script runs.

use scoped_tls_hkt::scoped_thread_local;

use crate::engine::{Control, Data, Server};
use crate::lua::{Host, Registration};
use crate::observe::Level;
use crate::resp::{Args, Reply};

scoped_thread_local!(static mut DATA: Data);
scoped_thread_local!(static mut CONTROL: Control);

/// Lends the server to the functions that `f` calls.
pub(super) fn lend<T>(server: Server<'_>, f: impl FnOnce() -> T) -> T {
    let Server { data, control } = server;
    DATA.set(data, || CONTROL.set(control, f))
}

/// Runs `f` with the server that has been lent, if it is not in use.
fn with_server<T>(f: impl FnOnce(&mut Server<'_>) -> T) -> Option<T> {
    let is_lent = DATA.is_set() && CONTROL.is_set();
    is_lent.then(|| DATA.with(|data| CONTROL.with(|control| f(&mut Server { data, control }))))
}

/// The server, as scripts see it.
pub(super) struct FromScripts;

impl Host for FromScripts {
    fn command(&self, request: Args<'_>, reply: &mut Reply) -> Result<(), String> {
        let result = with_server(|server| server.run_for_script(request, reply));
        result.unwrap_or_else(|| Err("redis.call/pcall can only be called inside a script invocation".into()))
    }

    fn may_run(&self, request: Args<'_>) -> Option<bool> {
        with_server(|server| server.script_may_run(request)).flatten()
    }

    fn set_destinations(&self, file: bool, replicas: bool) {
        with_server(|server| {
            // Each member of a linearizable shard needs each write.
            let all = server.control.commit.gate.has_view();
            server.control.propagation.restrict(file || all, replicas || all);
        });
    }

    fn log(&self, level: Level, text: &[u8]) {
        with_server(|server| server.control.log.line(level, &String::from_utf8_lossy(text)));
    }

    fn register(&self, id: u64, function: Registration) -> Result<(), &'static str> {
        let result = with_server(|server| server.control.scripts.libraries.register(id, function));
        result.unwrap_or(Err("redis.register_function can only be called on FUNCTION LOAD command"))
    }

    fn look(&self) -> Option<&'static str> {
        with_server(|server| server.look_at_script()).flatten()
    }
}
