//! Writes: a client's batch is checked, queued for the proposer of the range, and completed when it is
//! applied.

use super::Store;
use crate::context::{DiskRoom, RangeError};
use crate::replica::Replica;
use crate::stage_timer::StageTimer;
use isotherm_rangestate::command::{WriteOutcome, WriteRequest};
use isotherm_types::RangeId;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tracing::Instrument;

impl Store {
    /// Writes `request` to `range`. On any error except [`RangeError::Indeterminate`], this attempt was not
    /// applied.
    pub async fn write(
        &self,
        range: RangeId,
        version: u64,
        request: WriteRequest,
        timeout: Duration,
    ) -> Result<WriteOutcome, RangeError> {
        self.write_timed(range, version, request, timeout, None).await
    }

    /// The same, and notes the stages of the write if there is a `timer`.
    pub async fn write_timed(
        &self,
        range: RangeId,
        version: u64,
        request: WriteRequest,
        timeout: Duration,
        timer: Option<Arc<StageTimer>>,
    ) -> Result<WriteOutcome, RangeError> {
        let replica = self.replicas.find(range)?;
        let is_accepted = match self.ctx.disk_room() {
            DiskRoom::Enough => true,
            DiskRoom::Little => request.frees_disk_space(),
            DiskRoom::None => false,
        };
        if !is_accepted || self.ctx.oracle.is_down() {
            redirect_to_leader(&replica)?;
        }
        if !is_accepted {
            return Err(RangeError::DiskFull);
        }
        self.ctx.oracle.check_available()?;
        let outcome = replica.queue_write(version, request, Instant::now() + timeout, timer)?;
        let outcome = tokio::time::timeout(timeout, outcome);
        match outcome.instrument(replica.request_span("write")).await {
            Ok(Ok(result)) => result.map_err(|e| self.with_neighbours(e)),
            // The proposer stopped, or the timeout has passed: the batch may have been proposed.
            Ok(Err(_)) | Err(_) => Err(RangeError::Indeterminate),
        }
    }
}

/// Returns the redirect to the leader if `replica` follows one. That node may accept a write that this one would refuse.
fn redirect_to_leader(replica: &Arc<Replica>) -> Result<(), RangeError> {
    let follower = replica.instance().filter(|instance| instance.leadership().is_none());
    match follower.map(|instance| replica.not_leader(&instance)) {
        Some(redirect @ RangeError::NotLeader { leader: Some(_) }) => Err(redirect),
        _ => Ok(()),
    }
}
