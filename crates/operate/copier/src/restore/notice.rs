//! What the user should know about the choice of a backup.

use isotherm_types::Timestamp;

/// A reason why the chosen backup or instant may not be what the user expects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// The rows follow a recovery, which may have lost some.
    AfterRecovery {
        /// Whether an operator had acknowledged that by then.
        is_acknowledged: bool,
        /// The last instant before the recovery that the directory has.
        before: Option<Timestamp>,
    },
    /// A backup was passed over because of this damage.
    Damaged(String),
    /// One backup was named, although this directory has segments that continue it.
    SegmentsBeside(String),
}
