//! SAVE, BGSAVE and LASTSAVE (rdb.c).

use super::{Spec, text};
use crate::engine::{Blocked, Call, Waiting};

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[
    Spec::new("save", 1, "admin noscript no_async_loading no_multi", "admin slow dangerous", save).about(
        "server",
        "1.0.0",
        "Saves all keys to disk, and answers when they are there.",
    ),
    Spec::new("bgsave", -1, "admin noscript no_async_loading", "admin slow dangerous", bgsave).about(
        "server",
        "1.0.0",
        "Begins to save all keys to disk.",
    ),
    Spec::new("lastsave", 1, "loading stale fast", "admin fast dangerous", lastsave)
        .tips("nondeterministic_output")
        .about("server", "1.0.0", "Answers when the keys were last saved."),
];

const IN_PROGRESS: &str = "Background save already in progress";

/// Saves all keys. Only this client waits, not the server.
fn save(call: &mut Call<'_>) {
    if call.control.refuses_save() {
        return call.reply.error(IN_PROGRESS);
    }
    let id = call.session().id;
    if call.server().spawn_save(vec![id], false) {
        let why = Waiting::Disk { ignores_errors: false };
        call.session_mut().blocked = Some(Blocked { why, until_ms: None });
    } else {
        call.reply.error("-ERR");
    }
}

fn bgsave(call: &mut Call<'_>) {
    let args = call.args;
    let schedules = args.len() == 2 && args.is(1, "schedule");
    if args.len() > 1 && !schedules {
        return call.reply.error(text::SYNTAX);
    }
    if call.session().in_exec {
        // The snapshot must include the later commands of the transaction.
        call.control.schedule_save();
        call.reply.status("Background saving scheduled");
    } else if call.control.refuses_save() {
        call.reply.error(IN_PROGRESS);
    } else if call.server().spawn_save(Vec::new(), true) {
        call.reply.status("Background saving started");
    } else {
        call.reply.error("-ERR");
    }
}

fn lastsave(call: &mut Call<'_>) {
    call.reply.int(call.control.save_report(0).saved_unix);
}
