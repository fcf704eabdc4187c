//! An intent or a record of a transaction in short.

use isotherm_rangestate::locks::LockEntry;
use isotherm_rangestate::txn::AttemptId;
use isotherm_storage::LockRow;
use isotherm_types::{Key, Timestamp};

/// An intent or a record of a transaction in short. Of an unreadable one only the key is known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredLock {
    /// Key that it is stored under.
    pub key: Key,
    /// `undecided intent`, `decided intent`, `committed record`, `aborted record` or `unreadable`.
    pub kind: &'static str,
    /// Id of its attempt, in hexadecimal.
    pub attempt: Option<String>,
    /// Timestamp of the decision; of an undecided intent, that of its admission.
    pub ts: Option<Timestamp>,
    /// The key whose range decides; `None` for a queued write outside of a transaction.
    pub primary: Option<Key>,
}

impl StoredLock {
    pub(super) fn of((key, suffix, value): LockRow) -> Self {
        let (kind, AttemptId(high, low), ts, primary) = match LockEntry::decode(&suffix, &value) {
            Ok(LockEntry::Intent(intent)) => {
                let kind =
                    if intent.commit.is_some() { "decided intent" } else { "undecided intent" };
                let primary = intent.attempt.as_ref().map(|attempt| attempt.primary.clone());
                (kind, intent.owner, intent.position().ts, primary)
            }
            Ok(LockEntry::Record(record)) => {
                let kind =
                    if record.commit.is_some() { "committed record" } else { "aborted record" };
                (kind, record.attempt, record.decided_at, Some(record.primary))
            }
            Err(_) => {
                return Self { key, kind: "unreadable", attempt: None, ts: None, primary: None };
            }
        };
        Self { key, kind, attempt: Some(format!("{high:016x}{low:016x}")), ts: Some(ts), primary }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_rangestate::locks::TxnRecord;

    #[test]
    fn record_is_summarised_or_reported_as_unreadable() {
        let record = TxnRecord {
            attempt: AttemptId(1, 255),
            primary: Key::from("k"),
            decided_at: Timestamp(7),
            keep_until: Timestamp(9),
            commit: None,
            others: Vec::new(),
        };
        let stored = |value| StoredLock::of((Key::from("k"), b"r".to_vec(), value));
        let lock = stored(isotherm_codec::encode(&record));
        assert_eq!((lock.kind, lock.ts), ("aborted record", Some(Timestamp(7))));
        assert_eq!(lock.attempt.as_deref(), Some("000000000000000100000000000000ff"));
        assert_eq!(stored(Vec::new()).kind, "unreadable");
    }
}
