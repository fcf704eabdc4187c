//! What operations read and write: the rows of the range, or a copy of one row.

use bytes::Bytes;
use isotherm_storage::{Overlay, Row, StorageError};
use isotherm_types::{Key, Timestamp, ValueKind};

/// The newest versions of rows.
pub(crate) trait Rows {
    /// The row that a write at `ts` meets. An expired one is deleted, so no write below `ts` may follow.
    fn get(&mut self, key: &Key, ts: Timestamp) -> Result<Option<Row>, StorageError>;

    /// Sets a string without a deadline, or removes it.
    fn set(
        &mut self,
        key: &Key,
        value: Option<Bytes>,
        ts: Timestamp,
        index: u32,
    ) -> Result<(), StorageError>;

    /// Sets a value and its deadline. A deadline that has passed removes the row at `ts`.
    fn set_typed(
        &mut self,
        key: &Key,
        value: Bytes,
        kind: ValueKind,
        expires_at: Option<Timestamp>,
        ts: Timestamp,
        index: u32,
    ) -> Result<(), StorageError>;

    /// The same for a string.
    #[inline]
    fn set_until(
        &mut self,
        key: &Key,
        value: Bytes,
        expires_at: Option<Timestamp>,
        ts: Timestamp,
        index: u32,
    ) -> Result<(), StorageError> {
        self.set_typed(key, value, ValueKind::String, expires_at, ts, index)
    }
}

impl Rows for Overlay {
    #[inline]
    fn get(&mut self, key: &Key, ts: Timestamp) -> Result<Option<Row>, StorageError> {
        self.get_at_write(key, ts)
    }

    #[inline]
    fn set(
        &mut self,
        key: &Key,
        value: Option<Bytes>,
        ts: Timestamp,
        index: u32,
    ) -> Result<(), StorageError> {
        Overlay::set(self, key, value, ts, index)
    }

    #[inline]
    fn set_typed(
        &mut self,
        key: &Key,
        value: Bytes,
        kind: ValueKind,
        expires_at: Option<Timestamp>,
        ts: Timestamp,
        index: u32,
    ) -> Result<(), StorageError> {
        Overlay::set_typed(self, key, value, kind, expires_at, ts, index)
    }
}

/// A copy of one visible row, on which guards see the earlier operations of their transaction.
pub(crate) struct TrialRow(pub Option<Row>);

impl Rows for TrialRow {
    fn get(&mut self, _: &Key, _: Timestamp) -> Result<Option<Row>, StorageError> {
        Ok(self.0.clone())
    }

    fn set(
        &mut self,
        key: &Key,
        value: Option<Bytes>,
        ts: Timestamp,
        index: u32,
    ) -> Result<(), StorageError> {
        self.0 = None;
        value.map_or(Ok(()), |value| self.set_until(key, value, None, ts, index))
    }

    fn set_typed(
        &mut self,
        _: &Key,
        value: Bytes,
        kind: ValueKind,
        expires_at: Option<Timestamp>,
        ts: Timestamp,
        index: u32,
    ) -> Result<(), StorageError> {
        // The commit timestamp is not known yet, but differs from every one that a caller has read.
        let row = Row { value, kind, ts: Timestamp::MAX, index, expires_at };
        self.0 = expires_at.is_none_or(|deadline| ts < deadline).then_some(row);
        Ok(())
    }
}
