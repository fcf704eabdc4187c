//! Errors of an undo.

use isotherm_client::ClientError;
use isotherm_types::{Key, Timestamp};

/// Why an undo did not begin, or ended early.
#[derive(Debug, thiserror::Error)]
pub enum UndoError {
    /// One of its timestamps was not issued yet.
    #[error("timestamp {0} is in the future")]
    Future(Timestamp),
    /// Its changes would end before they begin.
    #[error("the changes to undo would end before they begin")]
    Reversed,
    /// A key was written again before the first write of an undo that may not be partial.
    #[error("a key has changed again, so nothing was written")]
    Conflict,
    /// The old row of this key does not fit its table any more, for this reason.
    #[error("nothing was written, because the old row of {} is refused: {}", .0.escape_ascii(), .1)]
    Misfit(Key, String),
    /// A counter depends on this key, and the caller is no administrator.
    #[error("nothing was written, because a counter depends on {}: ask an administrator for this undo", .0.escape_ascii())]
    NeedsAdmin(Key),
    /// The caller has stopped it.
    #[error("interrupted: the remaining keys were not written")]
    Interrupted,
    /// Keys cannot be read or written.
    #[error(transparent)]
    Client(#[from] ClientError),
}
