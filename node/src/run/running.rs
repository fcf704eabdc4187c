//! The last stage: the node serves requests, until it is shut down.

use super::blocking;
use super::process::Process;
use super::server::Server;
use crate::NodeError;
use crate::damage;
use crate::port::Port;
use isotherm_rangestore::Store;
use isotherm_storage::{LogEngine, RocksLog};
use isotherm_task::JoinHandle;
use isotherm_transport::exclusion_of;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Time limit for the transfer of all leaderships at shutdown.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);

/// A node that serves requests.
pub struct Running {
    /// The task that sends heartbeats.
    pub reporting: JoinHandle<Result<(), NodeError>>,
    pub store: Arc<Store>,
    pub server: Server,
    pub ports: Vec<Port>,
    pub process: Process,
}

/// Why a running node ends.
pub enum End {
    /// The process was told to stop, or the gRPC server ended.
    Stopped,
    /// The meta service refused the node, or the heartbeats failed: nothing may be sent to other nodes.
    Refused(NodeError),
    /// The data of the whole node are damaged, as described.
    Damaged(String),
}

impl Running {
    /// Waits until the node has to end.
    pub async fn wait(&mut self, stop: &CancellationToken) -> End {
        let mut damage = self.store.damage();
        let incarnations = self.server.services.incarnations.clone();
        let me = self.process.dir.identity().map(|identity| identity.node).unwrap_or_default();
        tokio::select! {
            () = announce_stop(&self.process, &self.store, stop) => End::Stopped,
            () = self.server.ended() => End::Stopped,
            () = incarnations.own_exclusion() => End::Refused(NodeError::Refused(exclusion_of(me))),
            what = damage::total_loss(&self.store, &self.process.meta, me) => End::Damaged(what),
            Ok(damage) = damage.wait_for(Option::is_some) => {
                damage.clone().map_or(End::Stopped, End::Damaged)
            }
            ended = &mut self.reporting => match ended {
                Ok(Ok(())) => End::Stopped,
                Ok(Err(error)) => End::Refused(error),
                Err(failed) => End::Refused(NodeError::Serve(format!("heartbeats: {failed}"))),
            },
        }
    }

    /// Shuts the node down. Returns the error that ended it, if it was not told to stop.
    pub async fn shut_down(self, end: End, stop: &CancellationToken) -> Result<(), NodeError> {
        let is_early = !stop.is_cancelled();
        if let End::Damaged(what) = &end {
            // Before the shutdown, which may fail: the directory must not be used again.
            self.process.dir.note_damage(what)?;
            tracing::error!(error = what, "the data of this node are damaged: the process ends");
        }
        self.process.health.state.draining.store(true, Ordering::Release);
        if let End::Refused(error) = end {
            tracing::error!(%error, "node ends with an error");
            close(&self.process.servers, self.store, self.process.log).await?;
            return Err(error);
        }
        let left = self.store.admin().transfer_all_away(TRANSFER_TIMEOUT).await;
        tracing::info!(leaderships_left = left, "stopping");
        // While the replicas and the coordinator of transactions still run.
        futures::future::join_all(self.ports.into_iter().map(Port::drain)).await;
        close(&self.process.servers, self.store, self.process.log).await?;
        // Ends the notifier, which reports the stop to the service manager.
        stop.cancel();
        let _ = self.process.notifier.await;
        if let End::Damaged(what) = end {
            return Err(damage::error(&self.process.dir, what));
        }
        self.server.result(is_early).await
    }
}

/// Waits for `stop`, and then serves on without being ready, so that load balancers turn away before the ports close.
async fn announce_stop(process: &Process, store: &Arc<Store>, stop: &CancellationToken) {
    stop.cancelled().await;
    let delay = Duration::from_millis(process.config.tuning.stop_delay_ms);
    if delay.is_zero() {
        return;
    }
    process.health.state.draining.store(true, Ordering::Release);
    tracing::info!(?delay, "no longer ready: the ports close after --stop-delay");
    let until = tokio::time::Instant::now() + delay;
    // Already now, in case the process is killed before the delay is over.
    store.admin().transfer_all_away(delay.min(TRANSFER_TIMEOUT)).await;
    tokio::time::sleep_until(until).await;
}

/// Ends servers, tasks and replicas, and closes the log.
async fn close(
    servers: &CancellationToken,
    store: Arc<Store>,
    log: Arc<RocksLog>,
) -> Result<(), NodeError> {
    servers.cancel();
    store.shutdown().await;
    drop(store);
    blocking(move || log.close()).await
}
