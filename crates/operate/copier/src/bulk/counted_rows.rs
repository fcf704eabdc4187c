//! Writes the rows of an import that counters depend on. Each batch is one write by table, which obeys the bounds.

use crate::tables::{Declared, counted_table};
use bytes::Bytes;
use isotherm_client::{Client, ClientError, ErrorKind};
use isotherm_table_writer::{Commit, OldRow, Refusal, RowChange, TableWriter};
use isotherm_types::{Expiry, Key, ValueKind};
use parking_lot::Mutex;
use std::sync::Arc;

/// A batch is sent again only if another client has written one of its rows, or a declaration has changed.
const ATTEMPTS_MAX: usize = 32;

pub(super) type Row = (Key, Bytes, ValueKind, Option<Expiry>);

/// The declarations, once a leader has refused a row for its counter.
pub(super) struct CountedRows {
    client: Client,
    writer: TableWriter,
    declared: Mutex<Arc<Declared>>,
}

impl CountedRows {
    pub fn new(client: Client) -> Self {
        Self { writer: TableWriter::new(client.clone()), client, declared: Mutex::default() }
    }

    /// Reads the declarations again. Returns whether they have a counter for one of `rows`.
    pub async fn learn(&self, rows: &[Row]) -> Result<bool, ClientError> {
        let declared = Arc::new(Declared::read(&self.client).await?);
        *self.declared.lock() = declared.clone();
        Ok(rows.iter().any(|row| declared.tables.is_counted(&row.0)))
    }

    /// Writes those of `rows` that are known to be counted, and returns the others. It leaves out the keys of counters, which an
    /// export has.
    pub async fn write(&self, rows: Vec<Row>) -> Result<Vec<Row>, ClientError> {
        for _ in 0..ATTEMPTS_MAX {
            let declared = self.declared.lock().clone();
            let tables = &declared.tables;
            if !rows.iter().any(|row| tables.is_counted(&row.0)) {
                return Ok(rows);
            }
            let commit = self.changes(&declared, &rows).await?;
            match self.writer.commit(tables, &commit).await? {
                Ok(_) => {
                    return Ok(rows.into_iter().filter(|row| !tables.is_counted(&row.0)).collect());
                }
                Err(Refusal::Duplicate(_) | Refusal::Changed(_)) => {}
                Err(Refusal::DeclarationsChanged) => self.learn(&[]).await.map(drop)?,
                Err(refusal) => {
                    let why = refusal.error(tables, &commit).message;
                    return Err(ClientError::new(ErrorKind::Condition, why));
                }
            }
        }
        let why = "other clients keep writing the rows of this batch, or changing their table";
        Err(ClientError::new(ErrorKind::Busy, why))
    }

    /// What the counted `rows` change as of now. A repeated import changes nothing.
    async fn changes(&self, declared: &Declared, rows: &[Row]) -> Result<Commit, ClientError> {
        let counted = Vec::from_iter(
            rows.iter().filter_map(|row| Some((counted_table(&declared.tables, &row.0)?, row))),
        );
        let keys = counted.iter().map(|(_, row)| row.0.clone()).collect();
        let (mut stored, mut commit) = (self.client.read_rows(keys, None, None), Commit::default());
        for (table, (key, value, kind, expiry)) in counted {
            if let Some(why) = declared.refusal(key, value, *kind, expiry.is_some()) {
                return Err(ClientError::new(ErrorKind::Invalid, why));
            }
            let old = stored.next().await?.flatten().map(OldRow::from);
            if old.as_ref().is_none_or(|old| (&old.value, old.kind) != (value, *kind)) {
                let new = Some((value.clone(), *kind));
                commit.changes.push(RowChange { table, key: key.clone(), old, new });
            }
        }
        Ok(commit)
    }
}
