//! Finds the rows of a backup whose deadlines have passed, and which the cluster therefore lacks after a restore.

use super::error::RestoreError;
use super::plan::RestorePlan;
use isotherm_backup::BackupReader;
use isotherm_client::aggregate::Digest;
use isotherm_task::blocking;
use isotherm_types::{KeyRange, Timestamp};
use tokio_util::sync::CancellationToken;

impl RestorePlan {
    /// Number of the chosen rows that have expired by now. Reads the backup again if there is one.
    pub async fn expired_rows(&self) -> Result<u64, RestoreError> {
        if self.content.first_deadline.is_none() {
            return Ok(0);
        }
        let now = self.client.timestamp().await?;
        Ok(self.expired_in(vec![(self.target.span.clone(), now)]).await?.0)
    }

    /// Number and digest of the rows that have expired at the timestamp of their span. The spans are in key order.
    pub(super) async fn expired_in(
        &self,
        spans: Vec<(KeyRange, Timestamp)>,
    ) -> Result<(u64, Digest), RestoreError> {
        if self.content.first_deadline.is_none_or(|first| spans.iter().all(|(_, at)| *at < first)) {
            return Ok((0, Digest::default()));
        }
        let (chain, target) = (self.backup.chain.clone(), self.target.clone());
        let stop = CancellationToken::new();
        let _guard = stop.clone().drop_guard();
        let read = move || -> Result<(u64, Digest), RestoreError> {
            let (mut rows, mut digest, mut buffer) = (0, Digest::default(), Vec::new());
            for row in BackupReader::new(&chain, &KeyRange::all())? {
                if stop.is_cancelled() {
                    return Err(RestoreError::Interrupted);
                }
                let row = row?;
                let Some(deadline) = row.expires_at else { continue };
                let key = target.key(&row.key);
                let begun = &spans[..spans.partition_point(|(span, _)| *span.start() <= key)];
                if begun.last().is_some_and(|(span, at)| span.contains(&key) && deadline <= *at) {
                    rows += 1;
                    digest.add_typed(
                        &key[target.new.len()..],
                        &row.value,
                        row.kind,
                        row.expires_at,
                        &mut buffer,
                    );
                }
            }
            Ok((rows, digest))
        };
        blocking(read).await?
    }
}
