//! What an operator does to the table while it is in use.

use std::convert::Infallible;
use std::time::Duration;

use futures::FutureExt;
use isotherm_backup::{BackupRow, Place};
use isotherm_client::Client;
use isotherm_copier::bulk::{BulkWriter, Speed};
use isotherm_copier::restore::{
    ChosenBackup, ExistingRows, RestoreOptions, RestorePlan, RestoreStage,
};
use isotherm_copier::undo::Undo;
use isotherm_types::{Expiry, KeyRange, Timestamp};
use serde_json::json;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::table::{BOUNDS, PREFIX, alter, store_misfit};
use crate::history::Function;
use crate::plain_backup::back_up;
use crate::target::{OpError, Target};
use crate::workload::client::{Completion, WorkloadClient};

/// The pause before a step, whose writes an undo or a restore takes back. Totals are built and used meanwhile.
const PAUSE_MS: std::ops::Range<u64> = 200..1_200;

#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    Undo,
    Restore,
    Alter,
    /// The splits of a simulation hardly ever fall into the table.
    Split,
}

impl Step {
    const ALL: [Step; 4] = [Step::Undo, Step::Restore, Step::Alter, Step::Split];

    pub(super) fn name(self) -> &'static str {
        match self {
            Step::Undo => "undo",
            Step::Restore => "restore",
            Step::Alter => "alter",
            Step::Split => "split",
        }
    }
}

pub(in crate::workload) async fn keep_operating<T: Target>(
    client: &mut WorkloadClient<T>,
    cluster: &Client,
) -> Infallible {
    loop {
        let before = cluster.timestamp().await;
        sleep(Duration::from_millis(client.rng.u64(PAUSE_MS))).await;
        if let Ok(before) = before {
            let step = Step::ALL[client.rng.usize(..Step::ALL.len())];
            // Many fail under faults. What they have written until then is a change like any other.
            let _ = operate(client, cluster, step, before).await;
            // About half of the time the table then has none, and the declared one has answers.
            if client.rng.u8(..6) == 0 {
                let _ = store_misfit(cluster, &mut client.rng).await;
            }
        }
    }
}

/// Takes and records a step. An undo and a restore bring back the rows of the timestamp `before`.
pub(super) async fn operate<T: Target>(
    client: &mut WorkloadClient<T>,
    cluster: &Client,
    step: Step,
    before: Timestamp,
) -> anyhow::Result<()> {
    let event = client.begin(Function::Operate, step.name(), json!(before.get()));
    let done = match step {
        Step::Undo => undo(cluster, before).boxed_local().await,
        Step::Restore => restore(cluster, before).boxed_local().await,
        Step::Alter => alter(cluster).await.map_err(anyhow::Error::from),
        Step::Split => {
            let bound = BOUNDS[client.rng.usize(..BOUNDS.len())];
            let split = cluster.admin().split_at(vec![bound.into()]).await;
            split.map(drop).map_err(anyhow::Error::from)
        }
    };
    let outcome = match &done {
        Ok(()) => Ok(Completion::default()),
        Err(error) => Err(OpError::Unknown(format!("{error:#}"))),
    };
    client.complete(event, outcome);
    done
}

async fn undo(cluster: &Client, to: Timestamp) -> anyhow::Result<()> {
    let undo = Undo::prepare(cluster, KeyRange::prefix(PREFIX.as_bytes()), to, None).await?;
    let undo = undo.allow_partial(true);
    let undone = undo.run(&CancellationToken::new(), |_| {}).await;
    undo.release().await;
    undone.failure.map_or(Ok(()), |failure| Err(failure.into()))
}

/// Writes over the rows. A restore that removed them first could be interrupted, and leave too few for a total.
async fn restore(cluster: &Client, at: Timestamp) -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let place = Place::parse(&directory.path().join("backup").display().to_string())?;
    back_up(cluster, place.clone(), 1, &KeyRange::prefix(PREFIX.as_bytes()), at).await?;
    let backup = ChosenBackup::find(&place, None).await?;
    if isotherm_task::is_simulated() {
        return write_rows(cluster, &backup).await;
    }
    // Another step changes the declaration.
    let options = RestoreOptions {
        existing: ExistingRows::Resume,
        no_tables: true,
        ..RestoreOptions::default()
    };
    let plan = RestorePlan::check(cluster, &backup, options).await?;
    match plan.run(&CancellationToken::new(), |_| {}).await {
        // Beside writers, the table differs from the backup when all rows are written.
        Err(error) if error.stage != RestoreStage::Comparing => Err(error.into()),
        _ => Ok(()),
    }
}

/// The writes of [`RestorePlan::run`], without its thread, which a simulation cannot have.
async fn write_rows(cluster: &Client, backup: &ChosenBackup) -> anyhow::Result<()> {
    let mut bulk_writer = BulkWriter::of_restore(cluster.clone(), Speed::Fast, true);
    for (number, row) in (1..).zip(backup.rows()?) {
        let BackupRow { key, value, kind, expires_at } = row?;
        bulk_writer.push_row(number, key, value, kind, expires_at.map(Expiry::At)).await?;
    }
    Ok(bulk_writer.finish(true).await?)
}
