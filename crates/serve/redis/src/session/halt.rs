//! Ends a pipeline at a write that timed out.
//!
//! Later writes would be visible without it, or it could still overwrite them. Each could also wait as long again,
//! until the client resends the whole pipeline. The server decides which requests belong to it.

use crate::command::{Command, SessionCommand, Span};
use crate::data::TIMEOUT;
use crate::resp::Reply;
use std::time::Duration;

/// Whether a reply ends its pipeline. `elapsed` returns the time that it took.
pub(super) fn halts(reply: &Reply, elapsed: impl FnOnce() -> Duration) -> bool {
    match reply {
        Reply::Unconfirmed(_) => true,
        Reply::NotApplied(_) => elapsed() >= TIMEOUT / 2,
        _ => false,
    }
}

/// Whether a command that runs by itself can change data.
pub(super) fn may_write(command: &Command) -> bool {
    matches!(command, Command::Span(Span::Flush { .. }) | Command::Session(SessionCommand::Exec))
}

/// The reply to a command after the end.
pub(super) fn skipped(writes: bool) -> Reply {
    let start = if writes { "ERR the write was not applied:" } else { "ERR" };
    Reply::error(format!("{start} an earlier write of this pipeline was not confirmed"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_and_unknown_outcomes_end_a_pipeline_but_refusals_do_not() {
        for (error, expected) in [
            (Reply::Unconfirmed("ERR why".into()), [true, true]),
            (Reply::NotApplied("ERR why".into()), [false, true]),
            // A script can return any text.
            (Reply::error("ERR the write may have been applied: why"), [false, false]),
        ] {
            let found = [Duration::ZERO, TIMEOUT].map(|time| halts(&error, || time));
            assert_eq!(found, expected, "{error:?}");
        }
    }
}
