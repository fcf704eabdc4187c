//! What backups need to know of recoveries of ranges.

use super::Admin;
use crate::ClientError;

impl Admin<'_> {
    /// Whether the possible loss of a recovery is still unacknowledged; `None` if no range was ever recovered. For backups; not
    /// a stable API.
    #[doc(hidden)]
    pub async fn has_open_loss(&self) -> Result<Option<bool>, ClientError> {
        let state = self.read_meta().get_recovery(&self.connection.meta).await?;
        Ok((state.plan != 0).then_some(state.has_loss))
    }
}
