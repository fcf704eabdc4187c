//! Start and shutdown of a node. Each stage is a type that turns into the next one.
//!
//! | step | opened or started | stage | reason for the order |
//! |---|---|---|---|
//! | 1 | ports, data directory | | configuration errors are reported before any data change |
//! | 2 | log; HTTP server with health checks and metrics | `Opened` | the registration includes the position of the log |
//! | 3 | registration | `Registered` | assigns the identity (first start) and the incarnation (every start); without the meta service both are those of the last start |
//! | 4 | gRPC server, Redis and PostgreSQL ports | `Listening` | other nodes get the response "starting" instead of a refused connection; clients of those ports are served from the first heartbeat on |
//! | 5 | data, replicas | | without the meta service, only after the other nodes were asked whether this one is excluded |
//! | 6 | disk watch, heartbeats | `Running` | |
//!
//! Shutdown: the node is not ready, but serves for `--stop-delay`.
//! Then leaderships are transferred, Redis commands finish, PostgreSQL sessions end, servers stop, replicas stop, the data
//! are flushed, the log is closed.
//! A node that the meta service refused transfers no leaderships: it must not send anything to
//! other nodes.

mod health;
mod listening;
mod loopback;
mod opened;
mod process;
mod registered;
mod running;
mod server;
mod services;

use crate::damage;
use crate::{NodeConfig, NodeError};
use futures::future::LocalBoxFuture;
use opened::Opened;
use tokio_util::sync::CancellationToken;

/// Runs a node until `stop` is cancelled; returns after a clean shutdown, or with the error that ended it.
/// Boxed, so that crates which await it do not compile all of it again.
pub fn run(
    config: NodeConfig,
    stop: CancellationToken,
) -> LocalBoxFuture<'static, Result<(), NodeError>> {
    Box::pin(async move {
        config.check()?;
        let meta = config.meta.clone();
        let ended = run_until(config, stop).await;
        if let Err(
            NodeError::Damaged { identity: Some(identity), what, needs_restart: false, .. }
            | NodeError::DamageNotCleared { identity, what, .. },
        ) = &ended
        {
            damage::report(&meta, *identity, what).await;
        }
        ended
    })
}

async fn run_until(config: NodeConfig, stop: CancellationToken) -> Result<(), NodeError> {
    let opened = Opened::open(config, &stop).await?;
    let Some(registered) = opened.register(&stop).await? else { return Ok(()) };
    let listening = registered.listen()?;
    let mut running = listening.start_replicas().await?;
    let end = running.wait(&stop).await;
    running.shut_down(end, &stop).await
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, NodeError> {
    let done = isotherm_task::blocking(work).await;
    done.map_err(|e| NodeError::Serve(e.to_string()))
}
