//! Gives each statement declarations that are as new as it needs them.

use crate::declarations::unknown_tables;
use crate::error::GatewayError;
use crate::execute::Gateway;
use isotherm_pgtypes::SqlState;
use isotherm_schema::Tables;
use isotherm_types::{ClusterVersion, Timestamp};
use std::sync::Arc;
use std::time::Duration;

/// How long a node waits for a timestamp that only brings the declarations.
const TIMESTAMP_WITHIN: Duration = Duration::from_secs(1);

impl Gateway {
    /// The tables that this node knows, without a round trip. A leader refuses a write that they have lowered if they are outdated.
    pub async fn tables_for_writes(&self) -> Result<Arc<Tables>, GatewayError> {
        match self.declarations.enforced() {
            Some(tables) => Ok(tables),
            None => self.newest_tables().await,
        }
    }

    /// The tables with every change that has returned before this call. Fails unless the cluster checks writes by them.
    pub async fn newest_tables(&self) -> Result<Arc<Tables>, GatewayError> {
        let at = self.client.timestamp().await?;
        match (self.learn_through(at).await, self.declarations.enforced()) {
            (Some(tables), _) => Ok(tables),
            (None, None) if self.declarations.has_heard_of(at) => {
                let why = format!(
                    "statements that write need cluster version {}: see `isotherm upgrade finalize`",
                    ClusterVersion::CHECKED_WRITES
                );
                Err(GatewayError::Statement(SqlState::FEATURE_NOT_SUPPORTED.error(why)))
            }
            (None, _) => Err(unknown_tables()),
        }
    }

    /// The tables for a read at `at`. They are at least as new as that, unless this node is cut off from the meta service.
    pub async fn tables_at(&self, at: Timestamp) -> Result<Arc<Tables>, GatewayError> {
        if let Some(tables) = self.learn_through(at).await {
            return Ok(tables);
        }
        let tables = self.declarations.get(None).await?;
        // Writers may have stopped to keep a counter that it knows.
        let has_counters = tables.iter().any(|table| !table.declaration().counters.is_empty());
        if has_counters { Err(unknown_tables()) } else { Ok(tables) }
    }

    /// The tables for the description of a statement, which reads no rows. They are the newest ones while there are timestamps.
    pub(crate) async fn tables_to_describe(&self) -> Result<Arc<Tables>, GatewayError> {
        if self.declarations.enforced().is_some() {
            let _ = tokio::time::timeout(TIMESTAMP_WITHIN, self.client.early_timestamp()).await;
        }
        self.declarations.get(None).await
    }

    /// The enforced tables, if this node can learn ones that are as new as `at`.
    async fn learn_through(&self, at: Timestamp) -> Option<Arc<Tables>> {
        if !self.declarations.has_heard_of(at) && self.declarations.enforced().is_some() {
            // `at` is from another node.
            let _ = tokio::time::timeout(TIMESTAMP_WITHIN, self.client.timestamp()).await;
        }
        self.declarations.enforced_at(at)
    }
}
