//! Compares the rows of an import with the rows that the cluster has.

use crate::failure::{CONDITION, Failure};
use crate::text::Encoding;
use bytes::Bytes;
use isotherm_client::{Client, ScanOptions};
use isotherm_types::{Key, KeyRange, ValueKind};

/// Limits of the rows that are compared at a time.
const BATCH_ROWS_MAX: usize = 32 << 10;
const BATCH_BYTES_MAX: usize = 8 << 20;

pub struct Row {
    pub key: Key,
    pub value: Bytes,
    pub kind: ValueKind,
    pub place: super::files::Place,
}

pub struct StoredRows {
    client: Client,
    encoding: Encoding,
    batch: Vec<Row>,
    bytes: usize,
    /// Whether a row may differ from the stored one.
    overwrites: bool,
    /// Number of rows whose keys the cluster has.
    pub found: u64,
}

impl StoredRows {
    pub fn new(client: Client, encoding: Encoding, overwrites: bool) -> Self {
        Self { client, encoding, batch: Vec::new(), bytes: 0, overwrites, found: 0 }
    }

    /// Returns whether it is time to [compare](Self::compare).
    pub fn add(&mut self, row: Row) -> bool {
        self.bytes += row.key.len() + row.value.len();
        self.batch.push(row);
        self.batch.len() >= BATCH_ROWS_MAX || self.bytes >= BATCH_BYTES_MAX
    }

    /// Fails if the cluster has another value for a row that was added since the last call. Reads no single row if it has no
    /// key from the lowest to the highest of them.
    pub async fn compare(&mut self) -> Result<(), Failure> {
        let mut batch = std::mem::take(&mut self.batch);
        self.bytes = 0;
        let keys = || batch.iter().map(|row| &row.key);
        let Some((lowest, highest)) = keys().min().zip(keys().max()) else { return Ok(()) };
        let span = KeyRange::new(lowest.clone(), KeyRange::point(highest).end().clone())
            .map_err(Failure::usage)?;
        let first = ScanOptions { span, limit: Some(1), keys_only: true, ..ScanOptions::default() };
        // A user may have the right to each key, and not to all between them.
        if self.client.scan(first).collect().await.is_ok_and(|rows| rows.is_empty()) {
            return Ok(());
        }
        // Neighbours share a request.
        batch.sort_by(|a, b| a.key.cmp(&b.key));
        let keys = batch.iter().map(|row| row.key.clone()).collect();
        let mut reader = self.client.read_rows(keys, None, None);
        for Row { key, value, kind, place } in &batch {
            let Some(stored) = reader.next().await?.flatten() else { continue };
            if !self.overwrites && (stored.value != *value || stored.kind != *kind) {
                let key = self.encoding.show(key);
                let why =
                    format!("{place} differs from the row that the cluster has at the key {key}");
                return Err(Failure::new(CONDITION, why));
            }
            self.found += 1;
        }
        Ok(())
    }
}
