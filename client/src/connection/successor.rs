//! Ends the attempt of a gateway at a silent leader as soon as the range has another one (ADR 0048).

use super::Connection;
use crate::call_error::NoResponse;
use crate::route::Route;
use isotherm_types::{NodeId, fault};
use std::time::Duration;

/// Most requests have their response before the node is asked.
const FIRST_PAUSE: Duration = Duration::from_millis(50);

impl Connection {
    /// Ends when the node of this client knows that `node` has fallen silent and has a successor, to which `route` then leads.
    /// A hint or a refreshed route can lead back to that node, so this holds for every attempt of a request whose `age` is below
    /// the time limit of one. A replica with an outdated view could otherwise end all attempts.
    pub(super) async fn until_replaced(
        &self,
        route: &Route,
        node: NodeId,
        age: Duration,
    ) -> NoResponse {
        let is_early = age < self.options.attempt_timeout;
        let Some(local) = self.local.get().filter(|local| is_early && local.id() != node) else {
            return std::future::pending().await;
        };
        let mut pause = FIRST_PAUSE;
        loop {
            tokio::time::sleep(pause).await;
            match local.successor(route.descriptor.id, node) {
                Err(later) => pause = later,
                Ok(_) if fault!(WaitForSilentLeader) => return std::future::pending().await,
                Ok(leader) => {
                    route.led_by(leader);
                    return NoResponse { is_indeterminate: true, ..NoResponse::timed_out(node) };
                }
            }
        }
    }
}
