//! Request ids with a recent timestamp, for which no operation has to wait.

use isotherm_client::{Client, ClientError, RequestId, Timestamp};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A busy range remembers results for only four seconds.
const RENEW_PAUSE: Duration = Duration::from_secs(1);

/// Draws request ids. A task renews their timestamp until this is dropped.
pub struct RequestIds {
    since: Arc<AtomicU64>,
}

impl RequestIds {
    /// Asks the cluster of `client` for the first timestamp.
    pub async fn start(client: &Client) -> Result<Self, ClientError> {
        let since = Arc::new(AtomicU64::new(client.timestamp().await?.get()));
        let (client, shared) = (client.clone(), Arc::downgrade(&since));
        isotherm_task::spawn(async move {
            loop {
                tokio::time::sleep(RENEW_PAUSE).await;
                let Some(since) = shared.upgrade() else { break };
                // After a failure, the old timestamp is still safe: at worst it lets writes expire.
                if let Ok(now) = client.timestamp().await {
                    since.store(now.get(), Ordering::Relaxed);
                }
            }
        });
        Ok(Self { since })
    }

    /// The id of a new write.
    pub fn draw(&self) -> RequestId {
        RequestId { id: rand::random(), since: Some(Timestamp(self.since.load(Ordering::Relaxed))) }
    }
}
