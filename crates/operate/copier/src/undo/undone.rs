//! The result of an undo.

use super::error::UndoError;
use super::tally::UndoTally;
use isotherm_types::Timestamp;

/// The result, also of an undo that ended early.
#[derive(Debug, Default)]
pub struct Undone {
    /// The keys so far, without those of a transaction whose outcome is unknown.
    pub tally: UndoTally,
    /// A timestamp before its first write: an undo to it takes this one back. `None` if it attempted no write.
    pub began: Option<Timestamp>,
    /// The timestamp of its last known write.
    pub last_write: Option<Timestamp>,
    /// Why it did not reach all keys. An undo with the same timestamps continues it.
    pub failure: Option<UndoError>,
}
