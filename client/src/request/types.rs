//! Arguments and results of the data operations.

use bytes::Bytes;
use isotherm_types::{Key, KeyRange, NodeId, RangeId, Timestamp, ValueKind};
use isotherm_values::ValueResult;
use std::time::Duration;

/// A value with the timestamp of its write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// Value as it was written.
    pub value: Bytes,
    /// Timestamp of the write.
    pub ts: Timestamp,
}

/// A value with the timestamp of its write, its deadline and its type.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// Value as it was written.
    pub value: Bytes,
    /// Timestamp of the write, or of the last change of the deadline.
    pub ts: Timestamp,
    /// The first timestamp at which the key is absent; `None`: it does not expire.
    pub expires_at: Option<Timestamp>,
    /// Whether `value` is a string, or the encoded fields of a hash that a Redis client wrote.
    pub kind: ValueKind,
}

impl Entry {
    pub(super) fn into_row(self) -> Row {
        Row { value: self.value, ts: self.ts }
    }
}

/// The identity of a write. All attempts of one write must have the same, also through different clients;
/// then the write is applied only once. Keep the id secret: it fetches the results of the write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestId {
    /// Random number, generated for each write.
    pub id: [u8; 16],
    /// A timestamp from before the first attempt, such as one of [`crate::Client::timestamp`]. An attempt after the cluster has
    /// dropped the result of the write then fails with [`crate::ErrorKind::Expired`], instead of being applied again. `None` is
    /// refused with [`crate::ErrorKind::Invalid`].
    pub since: Option<Timestamp>,
}

/// The result of one write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteResult {
    /// The value was set.
    Put {
        /// Timestamp of the write.
        ts: Timestamp,
    },
    /// Result of a delete.
    Deleted(Deleted),
    /// Result of a compare-and-set.
    Cas(CasOutcome),
    /// Result of an increment.
    Incremented(Incremented),
    /// The current value does not allow the write; nothing changed.
    Refused {
        /// Description for humans.
        reason: String,
    },
}

/// The result of an [`crate::Action`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ActionResult {
    /// Result of a write. An add gives [`WriteResult::Incremented`].
    Written(WriteResult),
    /// Result of a get; `None`: the key does not exist.
    Got(Option<Bytes>),
    /// The check holds.
    Checked,
    /// Result of setting or removing a deadline.
    ExpirySet {
        /// Timestamp of the evaluation.
        ts: Timestamp,
        /// Whether the key existed. If not, nothing changed.
        existed: bool,
        /// Whether it had a deadline before.
        had_expiry: bool,
    },
    /// The action was applied, but its result was not requested, or was too large to keep for a retry.
    Forgotten,
    /// Result of `Action::value_op`.
    #[doc(hidden)]
    Value(ValueResult),
}

/// The result of a delete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Deleted {
    /// Timestamp of the delete.
    pub ts: Timestamp,
    /// Whether the key existed before.
    pub existed: bool,
}

/// The result of a compare-and-set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CasOutcome {
    /// Timestamp of the evaluation.
    pub ts: Timestamp,
    /// Whether the new value was set.
    pub applied: bool,
    /// If `applied` is false: the value at that time; `None`: the key did not exist.
    pub current: Option<Bytes>,
    /// Whether `current` is unknown. That is the case when the response of the evaluated attempt was lost: a
    /// range records only that the compare-and-set was not applied, not the value.
    pub current_forgotten: bool,
}

/// The result of an increment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Incremented {
    /// Timestamp of the increment.
    pub ts: Timestamp,
    /// The new value.
    pub value: i64,
}

/// Options of a scan.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ScanOptions {
    /// Keys to scan.
    pub span: KeyRange,
    /// Most rows to return; `None`: no limit.
    pub limit: Option<u64>,
    /// Return the rows in descending key order.
    pub reverse: bool,
    /// Return rows without values.
    pub keys_only: bool,
    /// Timestamp to read at; `None`: now.
    pub at: Option<Timestamp>,
    /// Most bytes of keys and values in one page, which has at least one row; 0: the limit of the nodes.
    pub page_bytes_max: u32,
}

/// A page of a scan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScanPage {
    /// The timestamp of all pages of the scan.
    pub at: Timestamp,
    /// Rows in the order of the scan.
    pub rows: Vec<(Key, Row)>,
}

/// A page of a scan, with the deadlines of its rows.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct EntryPage {
    /// The timestamp of all pages of the scan.
    pub at: Timestamp,
    /// Rows in the order of the scan.
    pub entries: Vec<(Key, Entry)>,
}

/// The progress of an aggregate.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AggregateProgress {
    /// Timestamp at which the rows are read.
    pub at: Timestamp,
    /// Rows read so far.
    pub rows: u64,
    /// Bytes of keys and values read so far.
    pub bytes: u64,
    /// Ranges that were read at least partly.
    pub ranges: u64,
    /// Known number of ranges in the span.
    pub ranges_all: u64,
}

/// Statistics of one range on one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RangeWork {
    /// Id of the range.
    pub range: RangeId,
    /// Node that read the rows.
    pub node: NodeId,
    /// Number of rows read.
    pub rows: u64,
    /// Bytes of keys and values read.
    pub bytes: u64,
    /// Time spent reading, summed over all threads.
    pub took: Duration,
    /// Whether an index had a part of the result. The other rows were read.
    pub indexed: bool,
    /// Why all rows of a part were read, if an index could have been used; empty otherwise.
    pub why: String,
}

/// The part that cached columns and kept totals had in a [`RangeWork`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ColumnWork {
    /// How many of its rows came from cached columns.
    pub rows: u64,
    /// Why the others did not; empty without others, and from older nodes.
    pub why_not: String,
    /// How many of `rows` came from columns on disk. The columns of the others were in memory.
    pub disk_rows: u64,
    /// Rows that were not read, because the bounds of their columns could not match.
    pub skipped_rows: u64,
    /// The rows that a kept total of a SQL statement has answered for, if one has. Only its changed and residual rows were read then.
    pub kept_rows: Option<u64>,
    /// Why none has; empty for other queries, and from older nodes.
    pub why_not_kept: String,
}
