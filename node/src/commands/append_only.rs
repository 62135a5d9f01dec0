//! BGREWRITEAOF (aof.c `bgrewriteaofCommand`).

use crate::engine::{Call, Spec};
use crate::storage::RewriteOutcome;

/// The commands of this family.
pub(super) const SPECS: &[Spec] =
    &[Spec::new("bgrewriteaof", 1, "admin noscript no_async_loading", "admin slow dangerous", rewrite)
        .about("server", "1.0.0", "Rewrites the append-only file in the background.")];

fn rewrite(call: &mut Call<'_>) {
    match call.rewrite_aof() {
        RewriteOutcome::Started => call.reply.status("Background append only file rewriting started"),
        RewriteOutcome::Scheduled => call.reply.status("Background append only file rewriting scheduled"),
        RewriteOutcome::InProgress => {
            call.reply.error("Background append only file rewriting already in progress");
        }
        RewriteOutcome::Failed => call.reply.error(
            "Can't execute an AOF background rewriting. Please check the server logs for more information.",
        ),
    }
}
