//! Runs a checked plan: splits ranges, removes rows, writes rows, compares the digest, and writes settings.

use super::chosen::ChosenBackup;
use super::error::{RestoreError, RunError, Stage};
use super::event::{Event, Warning};
use super::options::ExistingRows;
use super::plan::{RestorePlan, Target};
use super::settings;
use crate::bulk::{Lanes, Speed, delete_span, presplit, row_queue};
use crate::digest::digest;
use bytes::Bytes;
use isotherm_backup::{Rows, StoredRow};
use isotherm_client::aggregate::Digest;
use isotherm_task::blocking;
use isotherm_types::{KeyRange, limits};
use tokio_util::sync::CancellationToken;

/// The result of a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Restored {
    /// Number of rows in the target.
    pub rows: u64,
    /// Their digest as the cluster has computed it, which is that of the backup.
    pub digest: Digest,
    /// Number of rows that were removed first.
    pub removed: u64,
}

impl RestorePlan {
    /// Restores the backup, until `stop`. It cannot run in a simulation, because the thread that reads the rows waits for
    /// the task that writes them.
    pub async fn run(
        self,
        stop: &CancellationToken,
        mut on_event: impl FnMut(Event),
    ) -> Result<Restored, RunError> {
        let restored = restore_rows(&self, stop, &mut on_event).await?;
        if self.options.settings {
            let warn = |warning| on_event(Event::Warning(warning));
            let written = settings::write(&self.client, self.backup.manifest(), warn);
            step(stop, written, Stage::Settings).await?;
        }
        Ok(restored)
    }
}

async fn restore_rows(
    plan: &RestorePlan,
    stop: &CancellationToken,
    on_event: &mut impl FnMut(Event),
) -> Result<Restored, RunError> {
    let RestorePlan { client, backup, options, target, bounds, content, .. } = plan;
    // Before the first deletion, because it can fail.
    if plan.is_admin {
        let pieces = (bounds.len() + 1).min(limits::BOOTSTRAP_RANGES_MAX);
        let warn = |warning| on_event(Event::Warning(Warning::Presplit(warning)));
        step(stop, presplit(client, bounds.clone(), pieces, warn), Stage::Splitting).await?;
    }
    let mut removed = None;
    if plan.has_rows && options.existing == ExistingRows::Remove {
        on_event(Event::Removing);
        let on_removed = |rows| on_event(Event::Progress(rows));
        let outcome = delete_span(client, target.span.clone(), stop, on_removed).await;
        on_event(Event::Ended);
        if let Some(failure) = outcome.failure {
            let stage = Stage::Removing { removed: outcome.removed };
            return Err(RunError { cause: failure.into(), stage });
        }
        removed = Some(outcome.removed);
    }
    let restored = async {
        // A digest of all ranges at once would delay other clients.
        let one_by_one = target.span.split_at(bounds).filter(|_| options.speed != Speed::Fast);
        let spans = one_by_one.unwrap_or_else(|| vec![target.span.clone()]);
        on_event(Event::Writing(content.rows));
        write(Lanes::new(client.clone(), options.speed), backup, target, on_event).await?;
        Ok::<_, RestoreError>(digest(client, &spans, None, target.new.len()).await?)
    };
    let (rows, digest) = step(stop, restored, Stage::Writing { removed }).await?;
    if rows != content.rows || digest != content.digest {
        let cause = RestoreError::Differs { found: rows, expected: content.rows };
        return Err(RunError { cause, stage: Stage::Comparing });
    }
    Ok(Restored { rows, digest, removed: removed.unwrap_or(0) })
}

/// Runs a step until `stop`. If it does not succeed, `stage` says in which state the cluster is.
async fn step<T, E: Into<RestoreError>>(
    stop: &CancellationToken,
    work: impl Future<Output = Result<T, E>>,
    stage: Stage,
) -> Result<T, RunError> {
    match stop.run_until_cancelled(Box::pin(work)).await {
        Some(done) => done.map_err(|error| RunError { cause: error.into(), stage }),
        None => Err(RunError { cause: RestoreError::Interrupted, stage }),
    }
}

/// Writes all rows of a chain of backups.
async fn write(
    mut lanes: Lanes,
    backup: &ChosenBackup,
    target: &Target,
    on_event: &mut impl FnMut(Event),
) -> Result<(), RestoreError> {
    let (rows, mut queue) = row_queue::channel::<StoredRow>(|row| row.key.len() + row.value.len());
    let read = backup.chain.clone();
    let reader = blocking(move || {
        for row in Rows::new(&read, &KeyRange::all())? {
            let row = row?;
            // Copies, because a small row would keep its whole block in memory.
            let (key, value) =
                (Bytes::copy_from_slice(&row.key), Bytes::copy_from_slice(&row.value));
            if !rows.send(StoredRow { key, value }) {
                break;
            }
        }
        isotherm_backup::Result::Ok(())
    });
    let mut number = 0;
    let added = async {
        while let Some(StoredRow { key, value }) = queue.recv().await {
            let key = target.key(&key);
            if !target.span.contains(&key) {
                continue;
            }
            number += 1;
            lanes.push(number, key, value).await?;
            if number % 1000 == 0 {
                on_event(Event::Progress(lanes.rows()));
            }
        }
        Ok::<_, RestoreError>(())
    };
    let added = added.await;
    drop(queue);
    let finished = lanes.finish(added.is_ok()).await;
    on_event(Event::Ended);
    reader.await??;
    added?;
    Ok(finished?)
}
