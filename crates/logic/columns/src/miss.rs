//! Why rows do not come from cached columns.

/// Why stored rows were read. [`Miss::describe`] explains each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Miss {
    Off,
    Bypassed,
    NeedsRows,
    NotYet,
    OtherFields,
    TooFew,
    NoField,
    NoMemory,
    TooOld,
    TooHeavy,
    TooLarge,
    Unlisted,
    Wrong,
    Sparse,
}

impl Miss {
    /// The label of this reason in metrics, and its text for a user.
    pub fn describe(self) -> (&'static str, &'static str) {
        match self {
            Self::Off => ("off", "the node has no memory for columns"),
            Self::Bypassed => ("bypassed", "a scan was requested"),
            Self::NeedsRows => ("needs_rows", "such a query needs the stored rows"),
            Self::NotYet => ("not_yet", "the rows were not cached yet"),
            Self::OtherFields => ("other_fields", "a field was not cached yet"),
            Self::TooFew => ("too_few", "the rows are too few to be cached"),
            Self::NoField => ("no_field", "only a query that reads a field caches rows"),
            Self::NoMemory => ("no_memory", "the memory for columns is full"),
            Self::TooOld => ("too_old", "the columns do not reach back to this time"),
            Self::TooHeavy => (
                "too_heavy",
                "the values are too long for this number of expressions or joined rows",
            ),
            Self::TooLarge => ("too_large", "a field is too large to be cached"),
            Self::Unlisted => ("unlisted", "some rows may have a field that * leaves out"),
            Self::Sparse => ("sparse", "the rows lie among far more rows of other tables"),
            Self::Wrong => ("wrong", "the columns differed from the rows"),
        }
    }
}
