//! Removes the keys of a span, until it is stopped.
//!
//! Values that are written meanwhile are kept. After a stop or an error, the pages in flight are awaited and counted, so that the
//! number of removed keys is exact unless an outcome is unknown.

use crate::tables::{Declared, client_error, feeds_counter, within};
use isotherm_client::{
    Client, ClientError, DeleteKind, DeleteProgress, ErrorKind, ScanOptions, Write, WriteResult,
};
use isotherm_schema::Tables;
use isotherm_table_writer::TableWriter;
use isotherm_types::KeyRange;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Why a delete ended early.
#[derive(Debug, thiserror::Error)]
pub enum DeleteError {
    /// The caller has stopped it.
    #[error("interrupted: the remaining keys were not removed")]
    Interrupted,
    /// Keys cannot be read or removed.
    #[error(transparent)]
    Client(#[from] ClientError),
}

/// The result, also of a delete that ended early.
#[derive(Debug)]
pub struct DeleteOutcome {
    /// Number of keys that existed and were removed.
    pub removed: u64,
    /// Why not all keys were removed.
    pub failure: Option<DeleteError>,
}

/// Removes the keys of `span` until `stop`. Now and then, `on_removed` gets the number of all removed keys.
///
/// The rows that a counter depends on are deleted by table. The keys of the counter follow them, and are not counted.
pub async fn delete_span(
    client: &Client,
    span: KeyRange,
    stop: &CancellationToken,
    mut on_removed: impl FnMut(u64),
) -> DeleteOutcome {
    let (count, mut counted) = watch::channel(0);
    let mut deleting = Box::pin(Deletion { client, stop, count: &count }.run(span));
    let ended = loop {
        tokio::select! {
            ended = &mut deleting => break ended,
            Ok(()) = counted.changed() => on_removed(*counted.borrow()),
        }
    };
    let removed = *counted.borrow();
    on_removed(removed);
    DeleteOutcome { removed, failure: ended.err() }
}

#[derive(Clone, Copy)]
struct Deletion<'a> {
    client: &'a Client,
    stop: &'a CancellationToken,
    /// The number of all removed keys.
    count: &'a watch::Sender<u64>,
}

impl Deletion<'_> {
    async fn run(self, span: KeyRange) -> Result<(), DeleteError> {
        let declared = Declared::read(self.client).await?;
        self.check_barriers(&declared, &span).await?;
        let tables = &declared.tables;
        let counted =
            Vec::from_iter(within(tables, &span).filter(|table| feeds_counter(tables, table)));
        for table in counted.iter().filter(|table| !declared.is_barred(table.name())) {
            let before = *self.count.borrow();
            let mut on_part = |deleted| self.note(before + deleted);
            let writer = TableWriter::new(self.client.clone());
            writer.delete_rows(table.name(), &span, &mut on_part).await.map_err(client_error)?;
            self.check_stop()?;
        }
        // A leader refuses a whole page for one key of a counter, so the other keys among those are deleted by their names.
        let prefixes =
            Vec::from_iter(counted.iter().map(|table| KeyRange::prefix(&table.key().prefix())));
        let bounds =
            prefixes.iter().flat_map(|prefix| [prefix.start().clone(), prefix.end().clone()]);
        let inner = BTreeSet::from_iter(
            bounds.filter(|key| !key.is_empty() && span.contains(key) && key != span.start()),
        );
        for part in span.split_at(&Vec::from_iter(inner)).unwrap_or_else(|| vec![span.clone()]) {
            match prefixes.iter().any(|prefix| prefix.overlaps(&part)) {
                true => self.delete_uncounted(tables, part).await?,
                false => self.delete_all(part).await?,
            }
        }
        Ok(())
    }

    async fn check_barriers(self, declared: &Declared, span: &KeyRange) -> Result<(), DeleteError> {
        for span in declared.barred_within(span) {
            let mut scan =
                self.client.scan(ScanOptions { span, keys_only: true, ..ScanOptions::default() });
            while let Some(page) = scan.next_page().await? {
                if let Some(why) = page.rows.iter().find_map(|(key, _)| declared.barrier(key)) {
                    return Err(ClientError::new(ErrorKind::Condition, why).into());
                }
                self.check_stop()?;
            }
        }
        Ok(())
    }

    fn note(self, removed: u64) -> ControlFlow<()> {
        self.count.send_replace(removed);
        if self.stop.is_cancelled() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn check_stop(self) -> Result<(), DeleteError> {
        if self.stop.is_cancelled() { Err(DeleteError::Interrupted) } else { Ok(()) }
    }

    async fn delete_all(self, span: KeyRange) -> Result<(), DeleteError> {
        let (before, mut progress) = (*self.count.borrow(), DeleteProgress::default());
        let mut on_page = |progress: DeleteProgress| self.note(before + progress.deleted);
        let ended =
            self.client.delete_span(span, DeleteKind::Sparing, &mut progress, &mut on_page).await;
        self.count.send_replace(before + progress.deleted);
        if ended?.is_break() { Err(DeleteError::Interrupted) } else { Ok(()) }
    }

    async fn delete_uncounted(self, tables: &Tables, span: KeyRange) -> Result<(), DeleteError> {
        // With their values, because those bound what a batch replaces.
        let mut scan = self.client.scan(ScanOptions { span, ..ScanOptions::default() });
        while let Some(page) = scan.next_page().await? {
            let uncounted = page.rows.into_iter().filter(|(key, _)| !tables.is_counted(key));
            let writes = Vec::from_iter(
                uncounted.map(|(key, row)| Write::RemoveVersion { key, ts: row.ts }),
            );
            if !writes.is_empty() {
                let is_gone = |result: &&WriteResult| matches!(result, WriteResult::Deleted(deleted) if deleted.existed);
                let removed = self.client.write_all(writes).await?.iter().filter(is_gone).count();
                self.count.send_modify(|all| *all += removed as u64);
            }
            self.check_stop()?;
        }
        Ok(())
    }
}
