//! How the cluster knows of a backup that was begun: by the setting that protects its timestamp.

use isotherm_backup::BackupPlan;
use isotherm_client::Client;
use isotherm_types::{HistoryProtection, Timestamp, limits};

const NAME: &str = "backup-";
const OWNER: &str = "the backup ";

/// A backup that was begun and is not complete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingBackup {
    /// Id of its plan.
    pub plan: u32,
    /// Its address. One that is too long for a setting is cut, and then leads to no plan with this id.
    pub address: String,
}

impl PendingBackup {
    /// The backup for which the setting `name` protects a timestamp, if there is one.
    pub fn of(name: &str, protection: &HistoryProtection) -> Option<Self> {
        let plan = name.strip_prefix(HistoryProtection::SETTING)?.strip_prefix(NAME)?;
        let address = protection.owner.strip_prefix(OWNER)?.to_owned();
        Some(Self { plan: u32::from_str_radix(plan, 16).ok()?, address })
    }

    /// Name of the setting for the backup with this plan.
    pub fn name(plan: &BackupPlan) -> String {
        format!("{}{NAME}{:08x}", HistoryProtection::SETTING, plan.id().unwrap_or_default())
    }

    /// Value of the setting for the backup at `address`, which needs the history of `at` until `until`.
    pub fn value(address: &str, at: Timestamp, until: Timestamp) -> String {
        let mut owner = format!("{OWNER}{address}");
        limits::cut_to(&mut owner, HistoryProtection::OWNER_BYTES_MAX);
        HistoryProtection { at, until, owner }.to_string()
    }

    /// Removes the setting. Returns whether that succeeded; otherwise the setting expires.
    pub async fn remove(client: &Client, plan: &BackupPlan) -> bool {
        client.admin().set_setting(&Self::name(plan), "").await.is_ok()
    }
}
