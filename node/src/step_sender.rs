//! Sends the steps of transactions to the leaders of their ranges.

use crate::oracle::OracleStream;
use crate::wire_errors::wire_error;
use isotherm_client::Client;
use isotherm_proto::internal::error::Code;
use isotherm_proto::{Retry, WireError};
use isotherm_rangestate::txn::{StepReply, TxnStep};
use isotherm_rangestore::{Op, OpResult, RangeError, Store, TimestampSource, WriteRequest};
use isotherm_txn::{Ranges, Sent, StepError};
use isotherm_types::{Key, KeyRange, Mark, RangeId, Timestamp, fault};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// As an attempt of a client. A leader that is cut off does not learn of its successor.
const ATTEMPT_MAX: Duration = Duration::from_secs(3);

/// The ranges of the cluster, as the coordinator of this node reaches them.
pub struct StepSender {
    pub client: Client,
    pub oracle: OracleStream,
    pub store: Arc<Store>,
}

/// The lowest and the highest key of `step`.
fn bounds(step: &TxnStep) -> (&Key, &Key) {
    let first = step.key();
    step.keys().fold((first, first), |(low, high), key| (low.min(key), high.max(key)))
}

/// The reply to a step with the timestamp of its entry, and whether the outcome of some copy is unknown.
type Replied = (Result<(StepReply, Option<Timestamp>), StepError>, bool);

impl StepSender {
    /// Writes `step` to a range that this node leads, which needs no message.
    async fn write_here(
        &self,
        (range, version): (RangeId, u64),
        step: &TxnStep,
        timeout: Duration,
    ) -> Result<(StepReply, Option<Timestamp>), WireError> {
        let written = self.store.write(range, version, WriteRequest::step(step.clone()), timeout);
        let mut outcome = written.await.map_err(wire_error)?;
        match outcome.results.pop() {
            Some(OpResult::Txn(reply)) => Ok((*reply, Some(outcome.ts))),
            _ => Err(wire_error(RangeError::Indeterminate)),
        }
    }

    async fn deliver(&self, step: &TxnStep, mut timeout: Duration) -> Replied {
        let ((lowest, highest), mut is_in_doubt) = (bounds(step), false);
        let holds_keys =
            step.spanning().is_some() && !fault!(PrepareAllAtOnce) && !fault!(WaitForCapacity);
        let range = self.client.known_range_between(lowest, highest);
        if let Some(range) = range.filter(|(range, _)| self.store.serves(*range)) {
            let began = Instant::now();
            let error = match self.write_here(range, step, timeout.min(ATTEMPT_MAX)).await {
                Ok(replied) => {
                    self.client.note_own_step();
                    return (Ok(replied), false);
                }
                Err(error) => error,
            };
            is_in_doubt = matches!(error.code(), Code::Indeterminate | Code::Internal);
            timeout = timeout.saturating_sub(began.elapsed());
            // The client follows routes, and pauses between further copies.
            if error.retry() != Retry::Reroute && (holds_keys || timeout.is_zero()) {
                return (Err(StepError::Failed(error)), is_in_doubt);
            }
        }
        let encoded = crate::sent_step::encode(step);
        let (reply, has_doubt) =
            self.client.send_step(lowest, highest, encoded, holds_keys, timeout).await;
        is_in_doubt |= has_doubt;
        let reply = match reply {
            Ok(Some((reply, ts))) => match isotherm_codec::decode::<StepReply, _>(&reply) {
                Ok(reply) => Ok((reply, ts)),
                Err(error) => {
                    is_in_doubt = true;
                    Err(StepError::Failed(WireError::new(Code::Internal, error.to_string())))
                }
            },
            Ok(None) => Err(StepError::Regroup),
            Err(error) => Err(StepError::Failed(error)),
        };
        (reply, is_in_doubt)
    }
}

impl Ranges for StepSender {
    async fn locate(&self, key: &Key, timeout: Duration) -> Result<KeyRange, WireError> {
        self.client.span_of(key, timeout).await
    }

    async fn send(&self, step: &TxnStep, timeout: Duration) -> Sent {
        let (reply, is_in_doubt) = self.deliver(step, timeout).await;
        if let Ok((StepReply::Prepared { .. }, ts)) = &reply {
            self.store.note_prepare(*ts);
        }
        Sent { reply: reply.map(|(reply, _)| reply), is_in_doubt }
    }

    fn check(&self, ops: &[Op], mark: Mark) -> Result<Mark, WireError> {
        self.store.check_transaction(ops, mark).map_err(wire_error)
    }

    async fn timestamp(&self) -> Result<Timestamp, WireError> {
        // It only estimates the time, which is not worth a round trip to a quorum of the meta service.
        let ts = self.oracle.early_timestamp().await.map(|early| early.ts);
        ts.map_err(|_| WireError::new(Code::Busy, RangeError::NoTimestamps.to_string()))
    }
}
