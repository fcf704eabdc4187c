//! Stops a store.

use super::Store;
use futures::StreamExt;
use std::sync::Arc;
use std::time::Duration;

/// Consensus instances that are stopped concurrently.
const AT_ONCE: usize = 64;
const TASKS_TIMEOUT: Duration = Duration::from_secs(10);

impl Store {
    /// Stops every replica and flushes the data. The log engine stays open: its owner closes it afterwards.
    pub async fn shutdown(self: &Arc<Self>) {
        self.ctx.stop.cancel();
        let replicas = self.all();
        let instances = replicas.iter().filter_map(|replica| replica.instance());
        let stops = instances.map(|instance| async move {
            instance.shutdown().await;
        });
        futures::stream::iter(stops).buffer_unordered(AT_ONCE).collect::<()>().await;
        self.ctx.tasks.close();
        let _ = tokio::time::timeout(TASKS_TIMEOUT, self.ctx.tasks.wait()).await;
        self.ctx.wait_for_log().await;
        let (ctx, count) = (self.ctx.clone(), replicas.len());
        let flush = move || {
            // What is not written is replayed at the next start.
            replicas.iter().for_each(|replica| drop(replica.rows().write()));
            ctx.data_flushes.flush()
        };
        match isotherm_task::blocking(flush).await {
            Ok(Ok(())) => tracing::info!(replicas = count, "store stopped"),
            Ok(Err(error)) => {
                tracing::warn!(error = %error, "the last flush failed: the next start replays the log")
            }
            Err(_) => {}
        }
        self.ctx.data.stop_compactions();
    }
}
