//! Why an index does not answer a query.

/// Why rows have to be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoAnswer {
    /// No index has what the query needs for all keys of the span.
    NoIndex,
    /// The index is being built.
    Building,
    /// The index was evicted, because the indexes of the node needed too much memory.
    Evicted,
    /// The index, or the result, has too many groups.
    TooManyGroups,
    /// The index keeps the changes of a few seconds only.
    TooOld,
    /// The span begins or ends inside of a leaf.
    Edge,
    /// The span begins or ends inside of the range, and rows are grouped.
    GroupedEdge,
    /// A split has cut a leaf.
    Split,
    /// All smallest or largest values that a leaf knew were removed.
    ExtremesRemoved,
    /// A leaf has numbers that do not fit into 128 bits.
    TooManyDigits,
    /// A leaf has a row that the query fails for, and only a scan can name its key. For SQL, it may have a number in quotes.
    UnusableRows,
    /// Too much was written after the timestamp.
    Changing,
    /// The answer was compared with the rows, and differed.
    Wrong,
}

impl NoAnswer {
    /// The reason for a user.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::NoIndex => "no index has this total",
            Self::Building => "the index is being built",
            Self::Evicted => "the index was evicted from memory",
            Self::TooManyGroups => "there are too many groups for an index",
            Self::TooOld => "the index does not reach back to this time",
            Self::Edge => "the span begins or ends inside of a leaf of the index",
            Self::GroupedEdge => "an index has groups only for whole ranges",
            Self::Split => "the range was just split",
            Self::ExtremesRemoved => "the smallest or largest values were just removed",
            Self::TooManyDigits => "some numbers have too many digits for an index",
            Self::UnusableRows => "the index lacks a number or a group for some rows",
            Self::Changing => "too much of the index has just changed",
            Self::Wrong => "the index differed from the rows",
        }
    }
}
