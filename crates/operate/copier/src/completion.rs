//! Completes a backup whose pieces are copied: proves them by the digest of the cluster, and writes the manifest.

use crate::{BegunBackup, CopyError, CopyPace, PendingBackup, Result, digest};
use isotherm_backup::{Manifest, Piece};
use isotherm_client::aggregate::Digest;
use isotherm_client::{Client, ClientError, ErrorKind};
use isotherm_task::blocking;
use isotherm_types::settings::{BACKUP_LAST, EXPIRY_CONFIRMED_TIME, EXPIRY_IN_USE, HISTORY_BEGINS};
use isotherm_types::{HistoryProtection, KeyRange, Timestamp};
use std::collections::BTreeMap;
use std::slice;
use std::time::{Duration, UNIX_EPOCH};

/// Prefixes of the settings that are for one cluster only, and so are no part of a backup.
const OF_CLUSTER: [&str; 6] = [
    isotherm_net::Token::SETTING,
    HistoryProtection::SETTING,
    BACKUP_LAST.name,
    EXPIRY_IN_USE.name,
    EXPIRY_CONFIRMED_TIME.name,
    HISTORY_BEGINS.name,
];

impl BegunBackup {
    /// Completes the backup, which consists of `pieces`. Fails if the cluster has other rows at its timestamp.
    pub async fn complete(
        &self,
        client: &Client,
        pieces: Vec<Piece>,
        pace: CopyPace,
    ) -> Result<Manifest> {
        let span = KeyRange::prefix(self.spans[0].start());
        let mut manifest = self.describe(client).await?.of(self.at, &span, span.start());
        let mut sum = Digest::default();
        for piece in pieces {
            let damaged = |_| CopyError::Differs("the record of a piece is damaged".to_owned());
            sum.merge(Digest(piece.digest.parse().map_err(damaged)?));
            manifest.add(piece);
        }
        manifest.digest = sum.to_string();
        let spans = match pace {
            CopyPace::Fast => slice::from_ref(&span),
            CopyPace::Gentle => &self.spans,
        };
        let (rows, digest) = digest(client, spans, Some(self.at), self.prefix_len()).await?;
        if (rows, digest) != (manifest.rows, sum) {
            return Err(CopyError::Differs(format!(
                "the copy has {} rows with the digest {sum}, but the cluster has {rows} with {digest}",
                manifest.rows
            )));
        }
        let place = self.place.clone();
        let manifest = blocking(move || place.complete(&manifest).map(|()| manifest)).await??;
        if span == KeyRange::all() {
            // The backup is good all the same. An older cluster does not know the setting.
            let _ = note_last_backup(client, &manifest.time).await;
        }
        PendingBackup::remove(client, &self.plan).await;
        Ok(manifest)
    }

    /// A manifest with what its reader wants to know about its origin.
    async fn describe(&self, client: &Client) -> Result<Manifest> {
        Ok(Manifest {
            cluster: client.admin().status().await?.cluster_id.get().to_string(),
            software: env!("CARGO_PKG_VERSION").to_owned(),
            time: time_of(self.at),
            settings: settings_to_copy(client).await?,
            base: self.plan.base().cloned(),
            recovery: crate::last_recovery::last_recovery(client, self.at).await?,
            ..Manifest::default()
        })
    }
}

/// The settings that a backup contains. Fails if they exceed [`Manifest::SETTINGS_BYTES_MAX`].
pub async fn settings_to_copy(client: &Client) -> Result<BTreeMap<String, String>> {
    let mut settings = client.admin().explicit_settings().await?;
    settings.retain(|setting| !OF_CLUSTER.iter().any(|prefix| setting.name.starts_with(prefix)));
    let bytes: usize =
        settings.iter().map(|setting| setting.name.len() + setting.value.len()).sum();
    if bytes > Manifest::SETTINGS_BYTES_MAX {
        let why = format!(
            "the settings have {bytes} bytes, and a backup holds {}: remove users or grants",
            Manifest::SETTINGS_BYTES_MAX
        );
        return Err(ClientError::new(ErrorKind::TooLarge, why).into());
    }
    Ok(settings.into_iter().map(|setting| (setting.name, setting.value)).collect())
}

/// The time of `at` as a manifest has it, in whole seconds.
pub(crate) fn time_of(at: Timestamp) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(at.physical_ms());
    humantime::format_rfc3339_seconds(time).to_string()
}

/// Raises [`BACKUP_LAST`] to `time`. Such times sort as texts.
pub(crate) async fn note_last_backup(client: &Client, time: &str) -> Result<()> {
    let settings = client.admin().settings_without_users().await?;
    if settings.iter().any(|setting| setting.name == BACKUP_LAST.name && *setting.value < *time) {
        client.admin().set_setting(BACKUP_LAST.name, time).await?;
    }
    Ok(())
}
