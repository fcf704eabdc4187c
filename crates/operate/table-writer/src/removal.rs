//! Deletes the rows of a table, and the keys of counters, in parts.

use crate::catalog::{DefineError, taken_over};
use crate::change::{Commit, Refusal, RowChange};
use crate::writer::{ATTEMPTS_MAX, Sent, TableWriter, contended};
use isotherm_client::{Action, Entry, ScanOptions};
use isotherm_schema::{Table, Tables};
use isotherm_types::{Key, KeyRange};
use std::ops::ControlFlow;
use std::sync::Arc;

/// The size of the pages that are read. Each is decoded without a pause.
pub(crate) const PAGE_BYTES: u32 = 256 << 10;
/// Most rows of a part. Writers of its groups wait for it.
const PART_ROWS_MAX: usize = 1000;

impl TableWriter {
    /// Deletes the rows that `table` has in `span`, and returns their number. Its counters follow each part. `on_part` gets
    /// the number so far, and can end it.
    pub async fn delete_rows(
        &self,
        name: &str,
        span: &KeyRange,
        on_part: &mut (dyn FnMut(u64) -> ControlFlow<()> + Send),
    ) -> Result<u64, DefineError> {
        let mut tables = self.tables().await?;
        let table = tables.writable(name)?.clone();
        let Some(span) = KeyRange::prefix(&table.key().prefix()).intersect(span) else {
            return Ok(0);
        };
        let mut scan = self.client.scan(ScanOptions {
            span,
            page_bytes_max: PAGE_BYTES,
            ..ScanOptions::default()
        });
        let mut deleted = 0;
        while let Some(mut page) = scan.next_entries().await? {
            page.entries.retain(|(key, _)| table.has_key(key));
            for part in page.entries.chunks(PART_ROWS_MAX) {
                deleted += self.delete_part(&mut tables, &table, part.to_vec()).await?;
                if on_part(deleted).is_break() {
                    return Ok(deleted);
                }
            }
        }
        Ok(deleted)
    }

    async fn delete_part(
        &self,
        tables: &mut Tables,
        table: &Table,
        rows: Vec<(Key, Entry)>,
    ) -> Result<u64, DefineError> {
        let name = Arc::<str>::from(table.name());
        let (mut parts, mut deleted, mut failures) = (vec![rows], 0, 0);
        while let Some(rows) = parts.pop() {
            let mut commit = Commit { ignores_bounds: true, ..Commit::default() };
            for (key, row) in &rows {
                let old = Some(row.clone().into());
                commit.changes.push(RowChange {
                    table: name.clone(),
                    key: key.clone(),
                    old,
                    new: None,
                });
            }
            match self.commit(tables, &commit).await? {
                Ok(_) => (deleted, failures) = (deleted + rows.len() as u64, 0),
                Err(_) if failures >= ATTEMPTS_MAX => return Err(contended().into()),
                Err(Refusal::DeclarationsChanged) => {
                    *tables = self.tables().await?;
                    if tables.get(&name).is_none_or(|now| now.key().shape() != table.key().shape())
                    {
                        return Err(taken_over(&name));
                    }
                    failures += 1;
                    parts.push(rows);
                }
                Err(Refusal::Changed(_)) => {
                    // Halves get past the writers of a few rows, who would fail a whole part again and again.
                    let mut lower = self.read_again(rows).await?;
                    let upper = lower.split_off(lower.len() / 2);
                    parts.extend([upper, lower].into_iter().filter(|half| !half.is_empty()));
                    failures += 1;
                }
                Err(refusal) => return Err(refusal.error(tables, &commit).into()),
            }
        }
        Ok(deleted)
    }

    async fn read_again(&self, rows: Vec<(Key, Entry)>) -> Result<Vec<(Key, Entry)>, DefineError> {
        let keys = Vec::from_iter(rows.into_iter().map(|(key, _)| key));
        let (mut reader, mut current) =
            (self.client.read_rows(keys.clone(), None, None), Vec::new());
        for key in keys {
            current.extend(reader.next().await?.flatten().map(|row| (key, row)));
        }
        Ok(current)
    }

    /// Deletes the keys with this `prefix` that nothing maintains any more. Each delete holds only under the declarations by which
    /// `is_abandoned` has judged its key, so a late one cannot reach a new table or counter of the same name.
    pub(crate) async fn delete_abandoned(
        &self,
        prefix: &[u8],
        is_abandoned: &(dyn Fn(&Tables, &[u8]) -> bool + Sync),
    ) -> Result<(), DefineError> {
        let mut tables = self.tables().await?;
        // With their values, because those bound what a part replaces.
        let span = KeyRange::prefix(prefix);
        let mut scan = self.client.scan(ScanOptions {
            span,
            page_bytes_max: PAGE_BYTES,
            ..ScanOptions::default()
        });
        while let Some(page) = scan.next_page().await? {
            loop {
                let mut actions = Vec::new();
                for (key, _) in &page.rows {
                    actions.extend(is_abandoned(&tables, key).then(|| Action::delete(key.clone())));
                }
                if actions.is_empty()
                    || !matches!(self.send(&tables, actions).await?, Sent::Outdated)
                {
                    break;
                }
                tables = self.tables().await?;
            }
        }
        Ok(())
    }
}
