//! Asks the cluster whether the rows at a timestamp follow a recovery.

use crate::Result;
use isotherm_backup::Recovery;
use isotherm_client::Client;
use isotherm_types::Timestamp;
use isotherm_types::settings::{HISTORY_BEGINS, HISTORY_BEGINS_ACKNOWLEDGED};

/// The last recovery of ranges, if it was not later than `at`.
pub(crate) async fn last_recovery(client: &Client, at: Timestamp) -> Result<Option<Recovery>> {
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
    Ok((recovery.at <= at.get()).then_some(recovery))
}
