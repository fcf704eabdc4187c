//! Removes the keys of a span.
//!
//! The keys are read page by page at one timestamp, which bounds the memory. A key is removed only if it
//! still has the value of that timestamp, so that later writes are kept. Several batches run concurrently.
//! After a stop or an error no more batches are sent; those in flight are awaited and counted, so that the
//! number of removed keys is exact unless an outcome is unknown.

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use isotherm_client::{Client, ClientError, Row, ScanOptions, Write, WriteResult};
use isotherm_types::{Key, KeyRange};
use tokio_util::sync::CancellationToken;

/// Keys removed by one batch.
const BATCH_KEYS: usize = 1000;
const BATCHES_AT_ONCE: usize = 4;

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

/// Removes the keys of `span` until `stop`. After each batch, `on_removed` gets the number of all removed keys.
pub async fn delete_span(
    client: &Client,
    span: KeyRange,
    stop: &CancellationToken,
    on_removed: impl FnMut(u64),
) -> DeleteOutcome {
    let mut work = Work { client, running: FuturesUnordered::new(), removed: 0, on_removed };
    let failure = work.run(span, stop).await.err();
    // Also after an error: batches in flight may still take effect.
    let late_failure = work.wait_until_at_most(0).await.err();
    let removed = work.removed;
    DeleteOutcome { removed, failure: failure.or(late_failure) }
}

struct Work<'a, F> {
    client: &'a Client,
    running: FuturesUnordered<BoxFuture<'a, Result<Vec<WriteResult>, ClientError>>>,
    removed: u64,
    on_removed: F,
}

impl<F: FnMut(u64)> Work<'_, F> {
    async fn run(&mut self, span: KeyRange, stop: &CancellationToken) -> Result<(), DeleteError> {
        // A scan at a given timestamp protects the history before the first page. That is needed because many
        // batches may run between two pages.
        let at = Some(self.client.timestamp().await?);
        let options = ScanOptions { span, at, keys_only: true, ..ScanOptions::default() };
        let mut scan = self.client.scan(options);
        loop {
            let page = stop.run_until_cancelled(scan.next_page()).await;
            let Some(page) = page.ok_or(DeleteError::Interrupted)?? else { return Ok(()) };
            for keys in page.rows.chunks(BATCH_KEYS) {
                if stop.is_cancelled() {
                    return Err(DeleteError::Interrupted);
                }
                // Only the version that was read: values that were written later are kept.
                let removal =
                    |(key, row): &(Key, Row)| Write::RemoveVersion { key: key.clone(), ts: row.ts };
                let deletes = keys.iter().map(removal).collect();
                self.running.push(self.client.write_all(deletes).boxed());
                self.wait_until_at_most(BATCHES_AT_ONCE - 1).await?;
            }
        }
    }

    /// Waits until at most `count` batches are in flight, also after an error. Returns the first error.
    async fn wait_until_at_most(&mut self, count: usize) -> Result<(), DeleteError> {
        let mut failed = None;
        while self.running.len() > count
            && let Some(done) = self.running.next().await
        {
            match done {
                Ok(results) => {
                    let gone = |r: &&WriteResult| matches!(r, WriteResult::Deleted(d) if d.existed);
                    self.removed += results.iter().filter(gone).count() as u64;
                    (self.on_removed)(self.removed);
                }
                Err(error) => failed = failed.or(Some(error)),
            }
        }
        failed.map_or(Ok(()), |error| Err(error.into()))
    }
}
