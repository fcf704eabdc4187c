//! Finds the backup to restore.

use super::error::RestoreError;
use isotherm_backup::{BackupError, Manifest, Place};
use isotherm_task::blocking;
use isotherm_types::Timestamp;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

/// A complete backup whose bases exist. Its rows were not read yet. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ChosenBackup {
    /// The chosen backup, and those that it is based on.
    pub(super) chain: Arc<[(Place, Manifest)]>,
}

impl ChosenBackup {
    /// The backup in `place`. With `at`, the newest one as of that time or earlier: of those in the directory `place`, or of
    /// the chain of the backup `place`.
    pub async fn find(place: &Place, at: Option<Timestamp>) -> Result<Self, RestoreError> {
        let place = place.clone();
        let find = move || -> Result<Self, RestoreError> {
            let chain = match at {
                Some(at) => newest_until(&place, at)?.chain()?,
                None => place.chain()?,
            };
            Ok(Self { chain: chain.into() })
        };
        blocking(find).await?
    }

    /// Where it is.
    pub fn place(&self) -> &Place {
        &self.chain[0].0
    }

    /// What it contains.
    pub fn manifest(&self) -> &Manifest {
        &self.chain[0].1
    }
}

/// The newest backup as of `at` or earlier: of those in the directory `place`, and of those that they are based on.
fn newest_until(place: &Place, at: Timestamp) -> Result<Place, RestoreError> {
    let mut found = if place.manifest().is_ok() {
        place.chain()?
    } else {
        // A backup that cannot be read may be the wanted one: an older one must not take its place.
        let mut all = place.backups()?;
        all.retain(|backup| !matches!(backup, Err(BackupError::Incomplete(_))));
        all.into_iter().collect::<Result<_, _>>()?
    };
    let sources: BTreeSet<_> =
        found.iter().map(|(_, manifest)| (&manifest.cluster, &manifest.prefix)).collect();
    if sources.len() > 1 {
        return Err(RestoreError::SeveralSources(place.to_string()));
    }
    let of = |manifest: &Manifest| Timestamp(manifest.at.parse().unwrap_or(u64::MAX));
    // `backup list` shows whole seconds, and such a time has to find its backup.
    let is_second = at == Timestamp::from_physical_ms(at.physical_ms() / 1000 * 1000);
    let time = UNIX_EPOCH + Duration::from_millis(at.physical_ms());
    found.retain(|(_, manifest)| {
        of(manifest) <= at
            || is_second
                && humantime::parse_rfc3339(&manifest.time).is_ok_and(|shown| shown == time)
    });
    let newest = found.into_iter().max_by_key(|(_, manifest)| of(manifest));
    let none = || RestoreError::NoBackupUntil(place.to_string(), at);
    newest.map(|(place, _)| place).ok_or_else(none)
}
