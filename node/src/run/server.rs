//! The gRPC server.

use super::services::Services;
use crate::NodeError;
use isotherm_task::JoinHandle;
use isotherm_telemetry::FileLimit;
use isotherm_transport::{Dispatch, Listener, serve};
use tokio_util::sync::CancellationToken;

/// The running gRPC server.
pub struct Server {
    pub services: Services,
    task: JoinHandle<Result<(), tonic::transport::Error>>,
    /// Cancelled when the server has ended, for whatever reason.
    ended: CancellationToken,
}

impl Server {
    /// Serves `routes`, which belong to `services`, until `stop`.
    pub fn start(
        listener: Listener,
        services: Services,
        routes: Dispatch,
        stop: CancellationToken,
    ) -> Self {
        let ended = CancellationToken::new();
        let connections_max = FileLimit::now().connections_max();
        let served = serve(listener, routes, connections_max, stop);
        let when_ended = ended.clone();
        let task = isotherm_task::spawn(async move {
            let served = served.await;
            when_ended.cancel();
            served
        });
        Self { services, task, ended }
    }

    /// Waits until the server has ended.
    pub async fn ended(&self) {
        self.ended.cancelled().await;
    }

    /// Waits until the server has ended, and returns its error. `is_early`: the process was not told to stop.
    pub async fn result(self, is_early: bool) -> Result<(), NodeError> {
        match self.task.await {
            Ok(Ok(())) if is_early => Err(NodeError::Serve("it stopped unexpectedly".to_owned())),
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(NodeError::Serve(error.to_string())),
            Err(error) => Err(NodeError::Serve(error.to_string())),
        }
    }
}
