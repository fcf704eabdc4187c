//! A backup in one piece, which this process copies.

use std::sync::Arc;

use isotherm_backup::{BackupPlan, Place};
use isotherm_client::Client;
use isotherm_copier::{BegunBackup, Copier, CopyPace};
use isotherm_types::{KeyRange, Timestamp};

/// Copies the rows that `span`, which is that of a prefix, had at `at`. `id` is that of the plan.
pub(crate) async fn back_up(
    client: &Client,
    place: Place,
    id: u32,
    span: &KeyRange,
    at: Timestamp,
) -> anyhow::Result<()> {
    let _history = client.hold(at).await?;
    let plan = BackupPlan::new(id, at, span, &[], None);
    place.create()?;
    place.begin(&plan)?;
    let backup = Arc::new(BegunBackup::new(place, plan, Vec::new())?);
    let piece = Copier::new(client.clone(), backup.clone()).piece(0, &|_| true).await?;
    backup.complete(client, vec![piece], CopyPace::Fast).await?;
    Ok(())
}
