//! Requests to the proposer of a replica, and queueing them.

use super::in_flight::QueuedGuard;
use crate::context::RangeError;
use crate::metrics as names;
use crate::replica::Replica;
use crate::stage_timer::StageTimer;
use isotherm_rangestate::command::{Body, Split, WriteOutcome, WriteRequest};
use isotherm_types::{ClusterVersion, RangeDescriptor};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};

/// Queued requests to the proposer of one replica.
pub type ProposalQueue = mpsc::Receiver<Proposal>;

/// Receives the result of a request.
pub type Response<T> = oneshot::Sender<Result<T, RangeError>>;

/// One result per request of a [`WriteGroup`], in order.
pub type WriteResults = Vec<Result<WriteOutcome, RangeError>>;

/// Independent requests that arrived together. They go into the same entry.
pub struct WriteGroup {
    /// Version half of the epoch that the requests were routed by.
    pub(super) version: u64,
    pub(super) requests: Vec<WriteRequest>,
    /// The requests are not proposed after this time.
    pub(super) deadline: Instant,
    pub(super) response: Response<WriteResults>,
    /// Notes the stages of the writes, if their client asks for them.
    pub(super) timer: Option<Arc<StageTimer>>,
    _queued: QueuedGuard,
}

/// A request to the proposer.
pub enum Proposal {
    /// Writes of a client.
    Write(WriteGroup),
    /// Splits the range.
    Split {
        /// Keys and children of the split.
        split: Split,
        /// Receives parent and children.
        response: Response<Vec<RangeDescriptor>>,
    },
    /// A step of a merge.
    Merge {
        /// A freeze, a thaw, an absorb or a fence.
        body: Body,
        /// Receives the range after the step, and whether it has absorbed its neighbour.
        response: Response<(RangeDescriptor, bool)>,
    },
    /// Raises the version of the range's rules.
    Raise {
        /// The version to raise to.
        to: ClusterVersion,
        /// Receives the range's version after the raise.
        response: Response<ClusterVersion>,
    },
    /// Orders a checksum.
    Checksum {
        /// Receives the index of the entry whose state is summed.
        response: Response<u64>,
    },
}

impl Proposal {
    /// Whether the caller has given up. Nothing is proposed yet.
    pub fn is_abandoned(&self) -> bool {
        match self {
            Self::Write(group) => group.response.is_closed(),
            Self::Split { response, .. } => response.is_closed(),
            Self::Merge { response, .. } => response.is_closed(),
            Self::Raise { response, .. } => response.is_closed(),
            Self::Checksum { response } => response.is_closed(),
        }
    }
}

impl Replica {
    /// Queues `requests`, which were routed by `version` of the range and are not proposed after `deadline`.
    /// The receiver gets the results; if its sender is gone, the outcome is unknown. A `timer` notes the stages.
    pub(crate) fn queue_writes(
        &self,
        version: u64,
        requests: Vec<WriteRequest>,
        deadline: Instant,
        timer: Option<Arc<StageTimer>>,
    ) -> Result<oneshot::Receiver<Result<WriteResults, RangeError>>, RangeError> {
        let count = requests.len();
        let queued = self.in_flight.queue(count, self.ctx.tuning.queue_writes_max);
        let queued = queued.ok_or_else(|| self.refuse_as_busy(count))?;
        let (response, outcome) = oneshot::channel();
        let group = WriteGroup { version, requests, deadline, response, timer, _queued: queued };
        match self.proposals.try_send(Proposal::Write(group)) {
            Ok(()) => {
                self.in_flight.note_queued(self.queued_writes());
                Ok(outcome)
            }
            Err(TrySendError::Full(_)) => Err(self.refuse_as_busy(count)),
            Err(TrySendError::Closed(_)) => Err(RangeError::NotLeader { leader: None }),
        }
    }

    /// Counts `writes` that found the queue full, and returns their error.
    fn refuse_as_busy(&self, writes: usize) -> RangeError {
        (0..writes).for_each(|_| self.load.note_refused());
        metrics::counter!(names::WRITES_REFUSED, "reason" => "busy").increment(writes as u64);
        RangeError::Busy { retry_after: Duration::from_millis(50) }
    }

    /// Splits the range. Returns the new descriptors of parent and children.
    pub(crate) async fn split(&self, split: Split) -> Result<Vec<RangeDescriptor>, RangeError> {
        self.request_proposal(|response| Proposal::Split { split, response }).await
    }

    /// Takes a step of a merge. Returns the range after it, and whether it has absorbed its neighbour.
    pub(crate) async fn merge(&self, body: Body) -> Result<(RangeDescriptor, bool), RangeError> {
        self.request_proposal(|response| Proposal::Merge { body, response }).await
    }

    /// Raises the version of the range's rules. Returns the version after it.
    pub(crate) async fn raise(&self, to: ClusterVersion) -> Result<ClusterVersion, RangeError> {
        self.request_proposal(|response| Proposal::Raise { to, response }).await
    }

    /// Orders a checksum. Returns the index of the entry whose state is summed.
    pub(crate) async fn order_checksum(&self) -> Result<u64, RangeError> {
        self.request_proposal(|response| Proposal::Checksum { response }).await
    }

    async fn request_proposal<T>(
        &self,
        proposal: impl FnOnce(Response<T>) -> Proposal,
    ) -> Result<T, RangeError> {
        let (response, done) = oneshot::channel();
        let sent = self.proposals.send(proposal(response)).await;
        sent.map_err(|_| RangeError::NotLeader { leader: None })?;
        self.in_flight.note_queued(self.queued_writes());
        done.await.map_err(|_| RangeError::Indeterminate)?
    }

    /// Number of queued writes, or of proposals if those are more.
    pub(crate) fn queued_writes(&self) -> usize {
        self.in_flight.queued().max(self.proposals.max_capacity() - self.proposals.capacity())
    }
}
