//! What the ports for the clients of other databases have in common.

use isotherm_task::{JoinHandle, until};
use isotherm_transport::{DOUBTFUL_CLOCK, MetaLink};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// For this time clients wait for a starting node, so that those of a quick start see no error.
pub const REFUSE_AFTER: Duration = Duration::from_secs(1);
/// Time for the last replies at a clean stop.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
const STARTING: &str = "this node is starting and has no settings from the meta service yet";

/// The task that serves a port.
pub struct Port {
    task: JoinHandle<()>,
    stop: CancellationToken,
}

impl Port {
    /// Runs `serve`, whose token fires at `stop` or [`Self::drain`].
    pub fn start<F: Future<Output = ()> + Send + 'static>(
        name: &'static str,
        stop: &CancellationToken,
        serve: impl FnOnce(CancellationToken) -> F,
    ) -> Self {
        let stop = stop.child_token();
        Self { task: isotherm_task::spawn(until(name, stop.clone(), serve(stop.clone()))), stop }
    }

    /// Closes the port, and waits for the last replies. Redis clients would send their commands again otherwise.
    pub async fn drain(mut self) {
        self.stop.cancel();
        let _ = tokio::time::timeout(DRAIN_TIMEOUT, &mut self.task).await;
        self.task.abort();
    }
}

/// Why a node has no settings yet.
pub fn why_starting(meta: &MetaLink) -> &'static str {
    if meta.waits_for_clock() { DOUBTFUL_CLOCK } else { STARTING }
}
