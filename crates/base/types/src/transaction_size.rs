//! The check of a transaction's size, on which clients and nodes must agree.

use crate::Key;
use crate::limits::{
    BULK_BYTES_MAX, BULK_OPS_MAX, TABLE_WRITE_BYTES_MAX, TABLE_WRITE_OPS_MAX,
    TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX, TRANSACTION_OPS_MAX,
};
use std::collections::BTreeSet;

/// The size of a transaction.
#[derive(Debug, Clone, Copy)]
pub struct TransactionSize {
    ops: usize,
    /// The different keys. Repetitions count too while that cannot exceed the limit.
    keys: usize,
    bytes: usize,
    /// Each key counts at least as much as the first one, which every intent repeats to name its primary range.
    key_bytes: usize,
}

impl TransactionSize {
    /// Measures the operations with these `keys`, whose keys and values have `bytes` together.
    pub fn new<'a>(keys: impl ExactSizeIterator<Item = &'a Key> + Clone, bytes: usize) -> Self {
        let (ops, primary) = (keys.len(), keys.clone().next().map_or(0, Key::len));
        let key_bytes = keys.clone().map(|key| key.len().max(primary)).sum();
        let keys = match ops > TRANSACTION_KEYS_MAX {
            true => keys.map(|key| &key[..]).collect::<BTreeSet<_>>().len(),
            false => ops,
        };
        Self { ops, keys, bytes, key_bytes }
    }

    /// The error names the limit that is exceeded. `may_be_bulk`: see [`BULK_OPS_MAX`].
    pub fn check(self, may_be_bulk: bool) -> Result<(), String> {
        let usual = within([
            (self.ops, "operations", TRANSACTION_OPS_MAX),
            (self.keys, "keys", TRANSACTION_KEYS_MAX),
            (self.bytes, "bytes", TRANSACTION_BYTES_MAX),
        ]);
        if usual.is_ok() || !may_be_bulk {
            return usual;
        }
        within([
            (self.ops, "sets and deletes", BULK_OPS_MAX),
            (self.bytes, "bytes", BULK_BYTES_MAX),
            (self.key_bytes, "bytes of keys", TRANSACTION_BYTES_MAX),
        ])
    }

    /// Checks the operations of a write by table, as [`Self::new`] and [`Self::check`] do for other transactions.
    pub fn check_table_write<'a>(
        keys: impl ExactSizeIterator<Item = &'a Key> + Clone,
        bytes: usize,
    ) -> Result<(), String> {
        if keys.len() <= TRANSACTION_KEYS_MAX && bytes <= TRANSACTION_BYTES_MAX {
            return Ok(());
        }
        let (ops, primary) = (keys.len(), keys.clone().next().map_or(0, Key::len));
        let key_bytes = BTreeSet::from_iter(keys).iter().map(|key| key.len().max(primary)).sum();
        within([
            (ops, "operations on rows and counters", TABLE_WRITE_OPS_MAX),
            (bytes, "bytes", TABLE_WRITE_BYTES_MAX),
            (key_bytes, "bytes of keys", TRANSACTION_BYTES_MAX),
        ])
    }
}

fn within(limits: [(usize, &str, usize); 3]) -> Result<(), String> {
    match limits.into_iter().find(|(size, _, max)| size > max) {
        Some((size, unit, max)) => {
            Err(format!("the transaction has {size} {unit}, the limit is {max}"))
        }
        None => Ok(()),
    }
}
