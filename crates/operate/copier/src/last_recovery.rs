//! Asks the cluster whether the rows at a timestamp follow a recovery.

use crate::Result;
use isotherm_backup::Recovery;
use isotherm_client::{Client, ClientError, ErrorKind};
use isotherm_types::settings::{HISTORY_BEGINS, HISTORY_BEGINS_ACKNOWLEDGED};
use isotherm_types::{Timestamp, fault};

/// The last recovery of ranges, for a backup as of `at`. Fails if it was later.
pub(crate) async fn last_recovery(client: &Client, at: Timestamp) -> Result<Option<Recovery>> {
    let recovery = read_recovery(client).await?;
    // Older nodes answer for a time before a recovery, although they may lack its rows.
    if let Some(later) = recovery.filter(|recovery| recovery.at > at.get())
        && !fault!(ReadBeforeRecovery)
    {
        let why = format!(
            "a recovery at timestamp {} may have lost rows of this backup: make a new one",
            later.at
        );
        let mut error = ClientError::new(ErrorKind::SnapshotTooOld, why);
        error.safe_point = Some(Timestamp(later.at));
        return Err(error.into());
    }
    Ok(recovery)
}

/// The last recovery of ranges, whenever it was.
pub(crate) async fn read_recovery(client: &Client) -> Result<Option<Recovery>> {
    // In this order, because the cluster stores the time of an acknowledgement before it forgets the loss.
    let Some(is_open) = client.admin().has_open_loss().await? else { return Ok(None) };
    let settings = client.admin().settings_without_users().await?;
    let timestamp = |name: &str| -> u64 {
        let found = settings.iter().find(|setting| setting.name == name);
        found.and_then(|setting| setting.value.parse().ok()).unwrap_or(0)
    };
    let recovery = Recovery {
        at: timestamp(HISTORY_BEGINS.name),
        acknowledged: (!is_open).then(|| timestamp(HISTORY_BEGINS_ACKNOWLEDGED.name)),
    };
    Ok(Some(recovery))
}
