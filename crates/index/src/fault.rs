//! Fault switches of indexes. Tests use them to show that they fail without a rule.

/// A broken rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IndexFault {
    /// Changes are kept under the timestamp of the last applied entry, instead of that of their row.
    StampByEntry,
    /// The child of a split inherits the whole leaf of which it has only a part of the rows.
    InheritCutLeaf,
    /// The next change is left out.
    MissChange,
}
