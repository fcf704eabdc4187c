//! What the caller of a restore chooses.

use crate::bulk::Speed;
use bytes::Bytes;
use isotherm_types::KeyRange;

/// How a backup is restored. The default restores the rows to their own keys, and only if their span is empty. It also adds
/// their declared tables and the revoked certificates.
#[derive(Debug, Clone, Default)]
pub struct RestoreOptions {
    /// The prefix that the keys get in place of the one that the backup was made with.
    pub into: Option<Bytes>,
    /// Only these keys of the backup are restored, and only the keys that they become are changed.
    pub span: KeyRange,
    /// What happens if the target has rows.
    pub existing: ExistingRows,
    /// Whether the settings of the backup are added to those of the cluster.
    pub settings: bool,
    /// Whether the declared tables of the backup are left out.
    pub no_tables: bool,
    /// Whether its revoked certificates are left out.
    pub no_revocations: bool,
    /// How fast the rows are written.
    pub speed: Speed,
}

impl RestoreOptions {
    /// Whether any setting of the backup may be written.
    pub(super) fn uses_settings(&self) -> bool {
        self.settings || !self.no_tables || !self.no_revocations
    }
}

/// What a restore does if its target has rows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ExistingRows {
    /// It is refused.
    #[default]
    Refuse,
    /// It removes them first.
    Remove,
    /// It writes over them, which completes an interrupted restore.
    Resume,
}
