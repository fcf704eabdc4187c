//! Why a kept total does not answer.

/// Why the rows of a range were read. [`MissReason::describe`] explains each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs)]
pub enum MissReason {
    Bypassed,
    NeedsRows,
    NotRepeated,
    Building,
    TooOld,
    UnknownChanges,
    ManyChanges,
    NotRetractable,
    Irregular,
    TooLarge,
    TooHeavy,
    NoMemory,
    Interrupted,
    Wrong,
}

impl MissReason {
    /// The label of this reason in metrics, and its text for a user.
    pub fn describe(self) -> (&'static str, &'static str) {
        match self {
            Self::Bypassed => ("bypassed", "a scan was requested"),
            Self::NeedsRows => ("needs_rows", "such a query needs the stored rows"),
            Self::NotRepeated => ("not_repeated", "it was not repeated over many rows of a range"),
            Self::Building => ("building", "the total is being built"),
            Self::TooOld => ("too_old", "the total does not reach back to this time"),
            Self::UnknownChanges => {
                ("unknown_changes", "the leader does not know which rows have changed")
            }
            Self::ManyChanges => ("many_changes", "too many rows have changed since its last use"),
            Self::NotRetractable => {
                ("not_retractable", "rows have changed or expired that it cannot take back")
            }
            Self::Irregular => {
                ("irregular", "rows with other values of its parameter would cause a warning")
            }
            Self::TooLarge => ("too_large", "its groups or joined tables are too large"),
            Self::TooHeavy => ("too_heavy", "its joins or expressions take too much work per row"),
            Self::NoMemory => ("no_memory", "the node is short of memory for it"),
            Self::Interrupted => ("interrupted", "the range changed while the total was built"),
            Self::Wrong => ("wrong", "the total differed from the rows"),
        }
    }
}
