//! Compares the rows of an import with the rows that the cluster has.

use crate::failure::{CONDITION, Failure, UNEXPECTED};
use crate::text::Encoding;
use bytes::Bytes;
use isotherm_client::{Client, ScanOptions};
use isotherm_types::{Key, KeyRange, ValueKind};
use std::collections::VecDeque;
use tokio_util::task::AbortOnDropHandle;

/// Limits of the rows that are compared at a time.
const BATCH_ROWS_MAX: usize = 8 << 10;
const BATCH_BYTES_MAX: usize = 2 << 20;
/// Number of batches that are compared while the file is read on. Each mostly waits for its round trips.
const RUNNING_MAX: usize = 4;

pub struct ImportedRow {
    pub key: Key,
    pub value: Bytes,
    pub kind: ValueKind,
    pub place: super::files::FileLine,
}

#[derive(Clone)]
struct Comparison {
    client: Client,
    encoding: Encoding,
    /// Whether a row may differ from the stored one.
    overwrites: bool,
}

pub struct StoredRows {
    comparison: Comparison,
    batch: Vec<ImportedRow>,
    bytes: usize,
    /// The running comparisons, oldest first, so that an error names an early line.
    running: VecDeque<AbortOnDropHandle<Result<u64, Failure>>>,
    /// Number of rows whose keys the cluster has.
    pub found: u64,
}

impl StoredRows {
    pub fn new(client: Client, encoding: Encoding, overwrites: bool) -> Self {
        let comparison = Comparison { client, encoding, overwrites };
        Self { comparison, batch: Vec::new(), bytes: 0, running: VecDeque::new(), found: 0 }
    }

    /// Adds a row, and returns whether it is time to [compare](Self::compare).
    pub fn add(&mut self, row: ImportedRow) -> bool {
        self.bytes += row.key.len() + row.value.len();
        self.batch.push(row);
        self.batch.len() >= BATCH_ROWS_MAX || self.bytes >= BATCH_BYTES_MAX
    }

    /// Begins to compare the rows that were added since the last call, and with `is_last` waits for all rows. Fails if the
    /// cluster has another value for one.
    pub async fn compare(&mut self, is_last: bool) -> Result<(), Failure> {
        let batch = std::mem::take(&mut self.batch);
        self.bytes = 0;
        let task = tokio::spawn(self.comparison.clone().run(batch));
        self.running.push_back(AbortOnDropHandle::new(task));
        while (is_last || self.running.len() > RUNNING_MAX)
            && let Some(oldest) = self.running.pop_front()
        {
            self.found += oldest.await.map_err(|error| Failure::new(UNEXPECTED, error))??;
        }
        Ok(())
    }
}

impl Comparison {
    /// Returns how many of the keys the cluster has. Reads no single row if it has no key from the lowest to the highest of them.
    async fn run(self, mut batch: Vec<ImportedRow>) -> Result<u64, Failure> {
        let keys = || batch.iter().map(|row| &row.key);
        let Some((lowest, highest)) = keys().min().zip(keys().max()) else { return Ok(0) };
        let span = KeyRange::new(lowest.clone(), KeyRange::point(highest).end().clone())
            .map_err(Failure::usage)?;
        let first = ScanOptions { span, limit: Some(1), keys_only: true, ..ScanOptions::default() };
        // A user may have the right to each key, and not to all between them.
        if self.client.scan(first).collect().await.is_ok_and(|rows| rows.is_empty()) {
            return Ok(0);
        }
        // Neighbours share a request.
        batch.sort_by(|a, b| a.key.cmp(&b.key));
        let keys = batch.iter().map(|row| row.key.clone()).collect();
        let (mut reader, mut found) = (self.client.read_rows(keys, None, None), 0);
        for ImportedRow { key, value, kind, place } in &batch {
            let Some(stored) = reader.next().await?.flatten() else { continue };
            if !self.overwrites && (stored.value != *value || stored.kind != *kind) {
                let key = self.encoding.show(key);
                let why =
                    format!("{place} differs from the row that the cluster has at the key {key}");
                return Err(Failure::new(CONDITION, why));
            }
            found += 1;
        }
        Ok(found)
    }
}
