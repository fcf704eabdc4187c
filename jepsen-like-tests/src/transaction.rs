//! Requests and responses of the workloads about transactions and expiry. Histories contain them as JSON.

use serde::{Deserialize, Serialize};

/// The result of [`Effect::Get`] for a key that does not exist.
pub const ABSENT: &str = "absent";
/// Start of the value of a receipt: a unique value that a transaction puts into a key of its process. A process ends
/// with its first unknown outcome, so the final snapshot shows whether and when that transaction committed.
pub const RECEIPT: &str = "receipt-";

/// An operation of a transaction, with its key.
pub type Step = (String, Effect);

/// What an operation does with its key. Times to live are milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Effect {
    /// Returns the value.
    Get,
    /// Guard: the key has this value, or is absent.
    Check(Option<String>),
    /// Sets the value and the time to live.
    Put(String, Option<u64>),
    /// Guard: adds an amount unless the sum is below the minimum. Returns the sum.
    Add(i64, Option<i64>),
    /// Adds an amount, and sets the time to live if there is none. Returns the sum.
    Incr(i64, Option<u64>),
    /// Sets or removes the time to live. Returns whether the key exists.
    Expire(Option<u64>),
}

/// How a transaction is sent.
#[derive(Debug, Clone, Copy, Default)]
pub struct Sending {
    /// A request id, and a timestamp from before its first use.
    pub request: Option<(u128, u64)>,
    /// Whether to ask for no results, so that the response can precede the resolution of intents.
    pub skip_results: bool,
}

/// The response to a transaction or a write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Decision {
    /// The commit timestamp, and the result of each step as text if one was returned.
    Committed(u64, Vec<Option<String>>),
    /// The position of a guard that did not hold.
    GuardFailed(usize),
}

impl Decision {
    /// The commit timestamp.
    pub fn ts(&self) -> Option<u64> {
        match self {
            Decision::Committed(ts, _) => Some(*ts),
            Decision::GuardFailed(_) => None,
        }
    }
}

/// What an interactive transaction does with a key after reading it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Change {
    /// Writes nothing.
    Keep,
    /// Appends a number and a comma.
    Append(u64),
    /// Writes the next higher number.
    Raise,
}

impl Change {
    /// The value to write after reading `old`.
    pub fn apply(self, old: Option<&str>) -> Option<String> {
        match self {
            Change::Keep => None,
            Change::Append(element) => Some(format!("{}{element},", old.unwrap_or_default())),
            Change::Raise => Some((amount(old) + 1).to_string()),
        }
    }
}

/// What a value adds to a sum: nothing if it is absent or not a number.
pub(crate) fn amount(value: Option<&str>) -> i64 {
    value.and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// A version of a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// Its value.
    pub value: String,
    /// Timestamp of its write.
    pub ts: u64,
    /// The first timestamp at which it is absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline: Option<u64>,
}

/// How the store computes the total of a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Method {
    /// From cached columns, as far as earlier totals have left some.
    Columns,
    /// Count and sum, from the index where it is ready.
    Index,
    /// Count and sum, from the rows.
    Scan,
    /// Only the count, which ranges maintain without an index.
    Count,
}

/// A scan of all keys, and the store's total at the same timestamp.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The timestamp.
    pub at: u64,
    /// The rows in the order of the scan.
    pub rows: Vec<(String, Row)>,
    /// Number of rows according to the total.
    pub count: u64,
    /// Their sum according to the total; `None` with [`Method::Count`].
    pub sum: Option<i64>,
    /// Whether an index provided a part of the total.
    pub indexed: bool,
}

impl Snapshot {
    /// The sum of the scanned rows.
    pub fn sum_of_rows(&self) -> i64 {
        self.rows.iter().map(|(_, row)| amount(Some(&row.value))).sum()
    }
}
