//! Runs a checked plan: revokes certificates, splits ranges, removes rows, writes rows, compares the digest, writes settings, and
//! builds counters.

use super::chosen::ChosenBackup;
use super::counters;
use super::error::{RestoreError, RestoreStage, RunError};
use super::event::{RestoreEvent, RestoreWarning};
use super::options::ExistingRows;
use super::plan::{RestorePlan, Target};
use super::settings;
use crate::bulk::{BulkWriter, Speed, delete_span, presplit, row_queue};
use crate::digest::digest_with_timestamps;
use bytes::Bytes;
use isotherm_backup::BackupRow;
use isotherm_client::aggregate::Digest;
use isotherm_task::blocking;
use isotherm_types::{Expiry, Timestamp, limits};
use std::collections::BTreeSet;
use tokio_util::sync::CancellationToken;

/// The result of a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Restored {
    /// Number of rows in the target.
    pub rows: u64,
    /// Their digest as the cluster has computed it, which is that of the backup without the expired rows.
    pub digest: Digest,
    /// Number of rows that were removed first.
    pub removed: u64,
    /// Number of rows of the backup that had expired when the digest was computed.
    pub expired: u64,
}

impl RestorePlan {
    /// Restores the backup, until `stop`. It cannot run in a simulation, because the thread that reads the rows waits for
    /// the task that writes them.
    pub async fn run(
        self,
        stop: &CancellationToken,
        mut on_event: impl FnMut(RestoreEvent),
    ) -> Result<Restored, RunError> {
        // First, so that those certificates cannot read the rows while they arrive.
        if !self.additions.revoked.is_empty() {
            step(stop, settings::revoke(&self.client, &self.settings), RestoreStage::Splitting)
                .await?;
        }
        let mut stale = BTreeSet::new();
        let restored = restore_rows(&self, stop, &mut stale, &mut on_event).await?;
        let mut warn = |warning| on_event(RestoreEvent::Warning(warning));
        // Last, so that no statement takes a part of a new table for all of it.
        if self.options.settings || !self.additions.tables.is_empty() {
            let mut saved = self.settings.clone();
            stale.extend(
                step(stop, counters::declare(&self.client, &mut saved), RestoreStage::Settings)
                    .await?,
            );
            let written = settings::write(&self.client, &saved, &mut warn);
            step(stop, written, RestoreStage::Settings).await?;
        }
        step(stop, counters::build(&self.client, &stale, warn), RestoreStage::Counters).await?;
        Ok(restored)
    }
}

/// `stale` gets the names of the counters that have to be built afterwards.
async fn restore_rows(
    plan: &RestorePlan,
    stop: &CancellationToken,
    stale: &mut BTreeSet<String>,
    on_event: &mut impl FnMut(RestoreEvent),
) -> Result<Restored, RunError> {
    let RestorePlan { client, backup, options, target, bounds, content, .. } = plan;
    // Before the first deletion, because it can fail.
    if plan.is_admin {
        let pieces = (bounds.len() + 1).min(limits::BOOTSTRAP_RANGES_MAX);
        let warn = |warning| on_event(RestoreEvent::Warning(RestoreWarning::Presplit(warning)));
        step(stop, presplit(client, bounds.clone(), pieces, warn), RestoreStage::Splitting).await?;
        *stale =
            step(stop, counters::suspend(client, &target.span), RestoreStage::Splitting).await?;
    }
    let mut removed = None;
    if plan.has_rows && options.existing == ExistingRows::Remove {
        on_event(RestoreEvent::Removing);
        let on_removed = |rows| on_event(RestoreEvent::Progress(rows));
        let outcome = delete_span(client, target.span.clone(), stop, on_removed).await;
        on_event(RestoreEvent::Ended);
        if let Some(failure) = outcome.failure {
            let stage = RestoreStage::Removing { removed: outcome.removed };
            return Err(RunError { cause: failure.into(), stage });
        }
        removed = Some(outcome.removed);
    }
    let restored = async {
        // A digest of all ranges at once would delay other clients.
        let one_by_one = target.span.split_at(bounds).filter(|_| options.speed != Speed::Fast);
        let spans = one_by_one.unwrap_or_else(|| vec![target.span.clone()]);
        on_event(RestoreEvent::Writing(content.rows));
        // An expired row is written only where it may have to replace another one, which it then deletes.
        let is_empty = !plan.has_rows || removed.is_some();
        let skip_until = match content.first_deadline.is_some() && is_empty {
            true => client.timestamp().await?,
            false => Timestamp::ZERO,
        };
        let bulk_writer = BulkWriter::of_restore(client.clone(), options.speed, plan.is_admin);
        write(bulk_writer, backup, target, skip_until, on_event).await?;
        let (rows, digest, read_at) =
            digest_with_timestamps(client, &spans, None, target.new.len()).await?;
        let expired = plan.expired_in(spans.into_iter().zip(read_at).collect()).await?;
        Ok::<_, RestoreError>((rows, digest, expired))
    };
    let (rows, digest, (expired, mut whole)) =
        step(stop, restored, RestoreStage::Writing { removed }).await?;
    whole.merge(digest);
    let expected = content.rows.saturating_sub(expired);
    if rows != expected || whole != content.digest {
        let cause = RestoreError::Differs { found: rows, expected };
        return Err(RunError { cause, stage: RestoreStage::Comparing });
    }
    Ok(Restored { rows, digest, removed: removed.unwrap_or(0), expired })
}

/// Runs a step until `stop`. If it does not succeed, `stage` says in which state the cluster is.
async fn step<T, E: Into<RestoreError>>(
    stop: &CancellationToken,
    work: impl Future<Output = Result<T, E>>,
    stage: RestoreStage,
) -> Result<T, RunError> {
    match stop.run_until_cancelled(Box::pin(work)).await {
        Some(done) => done.map_err(|error| RunError { cause: error.into(), stage }),
        None => Err(RunError { cause: RestoreError::Interrupted, stage }),
    }
}

/// Writes the rows of a chain of backups, except for those with a deadline up to `skip_until`.
async fn write(
    mut bulk_writer: BulkWriter,
    backup: &ChosenBackup,
    target: &Target,
    skip_until: Timestamp,
    on_event: &mut impl FnMut(RestoreEvent),
) -> Result<(), RestoreError> {
    let (rows, mut queue) = row_queue::channel::<BackupRow>(|row| row.key.len() + row.value.len());
    let read = backup.clone();
    let reader = blocking(move || {
        for row in read.rows()? {
            let row = row?;
            // Copies, because a small row would keep its whole block in memory.
            let (key, value) =
                (Bytes::copy_from_slice(&row.key), Bytes::copy_from_slice(&row.value));
            if !rows.send(BackupRow { key, value, kind: row.kind, expires_at: row.expires_at }) {
                break;
            }
        }
        isotherm_backup::Result::Ok(())
    });
    let mut number = 0;
    let added = async {
        while let Some(BackupRow { key, value, kind, expires_at }) = queue.recv().await {
            let key = target.key(&key);
            if !target.span.contains(&key)
                || expires_at.is_some_and(|deadline| deadline <= skip_until)
            {
                continue;
            }
            number += 1;
            bulk_writer.push_row(number, key, value, kind, expires_at.map(Expiry::At)).await?;
            if number % 1000 == 0 {
                on_event(RestoreEvent::Progress(bulk_writer.rows()));
            }
        }
        Ok::<_, RestoreError>(())
    };
    let added = added.await;
    drop(queue);
    let finished = bulk_writer.finish(added.is_ok()).await;
    on_event(RestoreEvent::Ended);
    reader.await??;
    added?;
    Ok(finished?)
}
