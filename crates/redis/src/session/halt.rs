//! Ends a pipeline at a write that timed out.
//!
//! Later writes would be visible without it, or it could still overwrite them. Each could also wait as long again,
//! until the client resends the whole pipeline. Only the requests that were parsed with it are known to have been sent
//! before its reply.

use crate::command::{Command, Script, SessionCommand, Span};
use crate::data::TIMEOUT;
use crate::resp::Reply;
use memchr::memmem::find;
use std::time::Duration;

/// Whether an error that took `elapsed` ends its pipeline. Of a forwarded script, only the text is known.
pub(super) fn halts(error: &[u8], elapsed: Duration) -> bool {
    let says = |part: &str| find(error, part.as_bytes()).is_some();
    if error.starts_with(b"ERR the write ") || error.starts_with(b"ERR the script ") {
        return says("may have been applied") || (says("not applied") && elapsed >= TIMEOUT / 2);
    }
    error.starts_with(b"ERR the flush stopped")
}

/// Whether a command that runs by itself can change data.
pub(super) fn may_write(command: &Command) -> bool {
    matches!(
        command,
        Command::Data(_)
            | Command::Span(Span::Flush { .. })
            | Command::Script(Script::Eval(_))
            | Command::Session(SessionCommand::Exec)
    )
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
            ("ERR the write may have been applied: why", [true, true]),
            ("ERR the script may have been applied: why", [true, true]),
            ("ERR the flush stopped: why", [true, true]),
            ("ERR the write was not applied: why", [false, true]),
            ("ERR the write was applied, but why", [false, false]),
            ("ERR no such key", [false, false]),
        ] {
            let found = [Duration::ZERO, TIMEOUT].map(|time| halts(error.as_bytes(), time));
            assert_eq!(found, expected, "{error}");
        }
    }
}
