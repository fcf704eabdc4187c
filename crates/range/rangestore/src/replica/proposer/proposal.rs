//! Requests to the proposer of a replica, and queueing them.

use super::in_flight::QueuedGuard;
use crate::context::{Progress, RangeError};
use crate::metrics as names;
use crate::replica::Replica;
use crate::stage_timer::StageTimer;
use isotherm_rangestate::command::{Body, Split, WriteOutcome, WriteRequest};
use isotherm_rangestate::txn::TxnStep;
use isotherm_types::{ClusterVersion, Key, RangeDescriptor};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout_at;

/// A Resolve with more keys is worth an entry of its own.
const TIDIED_KEYS_MAX: usize = 8;

/// Queued requests to the proposer of one replica.
pub type ProposalQueue = mpsc::Receiver<Proposal>;

/// Receives the result of a request.
pub type Response<T> = oneshot::Sender<Result<T, RangeError>>;

/// One result per request of a [`WriteProposal`], in order.
pub type WriteResults = Vec<Progress<WriteOutcome>>;

/// Independent requests that arrived together. They go into the same entry.
pub struct WriteProposal {
    /// Version half of the epoch that the requests were routed by.
    pub(super) version: u64,
    pub(super) requests: Vec<WriteRequest>,
    /// The requests are not proposed after this time.
    pub(super) deadline: Instant,
    pub(super) response: Response<WriteResults>,
    /// Notes the stages of the writes, if their client asks for them.
    pub(super) timer: Option<Arc<StageTimer>>,
    /// The place of a parked write that is proposed again.
    pub(super) ticket: Option<u64>,
    pub(super) _queued: QueuedGuard,
}

impl WriteProposal {
    /// Whether it has only small steps that follow the response of their transaction.
    pub(super) fn only_tidies_up(&self) -> bool {
        self.requests.iter().all(|request| match request.as_step() {
            Some(TxnStep::Resolve { commit, keys, results, .. }) => {
                commit.is_some() && results.is_empty() && keys.len() <= TIDIED_KEYS_MAX
            }
            step => matches!(step, Some(TxnStep::Forget { .. })),
        })
    }

    /// Whether the proposer may drop it. Readers need a Resolve also if its coordinator has stopped.
    pub(super) fn is_abandoned(&self) -> bool {
        self.response.is_closed() && !self.only_tidies_up()
    }
}

/// What a write was sent with.
#[derive(Debug, Clone, Copy)]
pub struct Sent {
    /// Version of the range that it was routed by.
    pub version: u64,
    /// The end of its timeout.
    pub deadline: Instant,
    /// Its place, if it is parked and was proposed again.
    pub ticket: Option<u64>,
}

/// A parked write that is to be proposed again.
pub struct ParkedRetry {
    pub request: WriteRequest,
    pub sent: Sent,
    pub response: Response<WriteResults>,
}

/// A request to the proposer.
pub enum Proposal {
    /// Writes of a client.
    Write(WriteProposal),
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
            Self::Write(group) => group.is_abandoned(),
            Self::Split { response, .. } => response.is_closed(),
            Self::Merge { response, .. } => response.is_closed(),
            Self::Raise { response, .. } => response.is_closed(),
            Self::Checksum { response } => response.is_closed(),
        }
    }
}

impl Replica {
    /// Proposes `requests` above all timestamps that were issued before this call, and returns when their entry is applied.
    pub(crate) async fn write(
        &self,
        version: u64,
        requests: Vec<WriteRequest>,
        deadline: Instant,
        timer: Option<Arc<StageTimer>>,
    ) -> Result<WriteResults, RangeError> {
        let results = self.queue_writes(version, requests, deadline, timer)?;
        // Otherwise the proposer has stopped, or the timeout has passed: the writes may have been proposed.
        let Ok(Ok(results)) = timeout_at(deadline.into(), results).await else {
            return Err(RangeError::Indeterminate);
        };
        results
    }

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
        let queued = self.proposals.in_flight.queue(count, self.ctx.tuning.queue_writes_max);
        let queued = queued.ok_or_else(|| self.refuse_as_busy(count))?;
        let (response, outcome) = oneshot::channel();
        let group = WriteProposal {
            version,
            requests,
            deadline,
            response,
            timer,
            ticket: None,
            _queued: queued,
        };
        match self.proposals.sender.try_send(Proposal::Write(group)) {
            Ok(()) => {
                self.proposals.in_flight.note_queued(self.queued_writes());
                Ok(outcome)
            }
            Err(TrySendError::Full(_)) => Err(self.refuse_as_busy(count)),
            Err(TrySendError::Closed(_)) => Err(RangeError::NotLeader { leader: None }),
        }
    }

    /// Writes a step that this replica has made itself.
    pub(crate) async fn write_step(
        &self,
        version: u64,
        step: TxnStep,
        timeout: Duration,
    ) -> Result<WriteOutcome, RangeError> {
        let requests = vec![WriteRequest::step(step)];
        let results = self.write(version, requests, Instant::now() + timeout, None).await;
        let result = results?.pop().ok_or(RangeError::Indeterminate)?;
        result.finish().await
    }

    /// Holds later writes of `key` until a transaction checks it, or for `hold`.
    pub(crate) async fn reserve(&self, key: &Key, hold: Duration) {
        self.proposals.reservations.reserve(key, hold).await;
    }

    /// Queues a parked write again.
    pub(super) fn queue_retry(&self, ParkedRetry { request, sent, response }: ParkedRetry) {
        let queued = self.proposals.in_flight.queue(1, usize::MAX);
        let (Some(queued), Ok(permit)) = (queued, self.proposals.sender.try_reserve()) else {
            let _ = response.send(Err(self.refuse_as_busy(1)));
            return;
        };
        let Sent { version, deadline, ticket } = sent;
        let (requests, timer) = (vec![request], None);
        let group =
            WriteProposal { version, requests, deadline, response, timer, ticket, _queued: queued };
        permit.send(Proposal::Write(group));
        self.proposals.in_flight.note_queued(self.queued_writes());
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
        let sent = self.proposals.sender.send(proposal(response)).await;
        sent.map_err(|_| RangeError::NotLeader { leader: None })?;
        self.proposals.in_flight.note_queued(self.queued_writes());
        done.await.map_err(|_| RangeError::Indeterminate)?
    }

    /// Number of queued writes, or of proposals if those are more.
    pub(crate) fn queued_writes(&self) -> usize {
        let sender = &self.proposals.sender;
        self.proposals.in_flight.queued().max(sender.max_capacity() - sender.capacity())
    }
}
