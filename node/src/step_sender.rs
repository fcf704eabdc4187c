//! Sends the steps of transactions to the leaders of their ranges.

use crate::grouped_writes::{GroupedWrites, WriteGrouper, fits_group, rounded_ms};
use crate::oracle::OracleStream;
use crate::sent_step;
use crate::wire_errors::wire_error;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use isotherm_client::{Client, RoutedStep, StepResponse};
use isotherm_proto::internal::error::Code;
use isotherm_proto::{Retry, WireError};
use isotherm_rangestate::txn::{StepReply, TxnStep};
use isotherm_rangestore::{
    Op, OpResult, Progress, RangeError, Store, TimestampSource, WriteOutcome, WriteRequest,
};
use isotherm_txn::{Outgoing, Ranges, Sent, StepError};
use isotherm_types::limits::{PART_STEP_BYTES_MAX, PART_TRANSACTIONS_MAX};
use isotherm_types::{Key, KeyRange, Mark, RangeId, Timestamp, fault};
use std::collections::BTreeMap;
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

/// Whether the attempt of `step` may hold keys in other ranges, and so must not wait for a range that is busy or unavailable.
fn holds_keys(step: &TxnStep) -> bool {
    step.spanning().is_some() && !fault!(PrepareAllAtOnce) && !fault!(WaitForCapacity)
}

impl StepSender {
    /// The range of `step` and its version, if its route is cached.
    fn known_range(&self, step: &TxnStep) -> Option<(RangeId, u64)> {
        let (lowest, highest) = bounds(step);
        self.client.known_range_between(lowest, highest)
    }

    /// Writes steps to a range of this node, with one place in its queue.
    async fn write_group(&self, group: GroupedWrites<Outgoing>) {
        let GroupedWrites { range, version, members, writes, timeout, .. } = group;
        let began = Instant::now();
        let started = self.store.start_writes(range, version, writes, timeout, None).await;
        let started = started.unwrap_or_else(|error| {
            members.iter().map(|_| Progress::Done(Err(error.clone()))).collect()
        });
        let slower = FuturesUnordered::new();
        for (outgoing, progress) in members.into_iter().zip(started) {
            match progress {
                Progress::Done(Ok(outcome)) => {
                    let sent = self.sent(self.written(outcome));
                    outgoing.reply(sent);
                }
                progress => slower.push(async move {
                    let written = progress.finish().await;
                    let left = outgoing.timeout.saturating_sub(began.elapsed());
                    let replied = self.after_write(&outgoing.step, written, left).await;
                    outgoing.reply(self.sent(replied));
                }),
            }
        }
        slower.collect::<()>().await;
    }

    fn written(&self, mut outcome: WriteOutcome) -> Replied {
        let Some(OpResult::Txn(reply)) = outcome.results.pop() else {
            return (Err(StepError::Failed(wire_error(RangeError::Indeterminate))), true);
        };
        self.client.note_own_step();
        (Ok((*reply, Some(outcome.ts))), false)
    }

    /// The reply to a `step` that was `written` to a range of this node. Repeats it within `timeout`, if that can help.
    async fn after_write(
        &self,
        step: &TxnStep,
        written: Result<WriteOutcome, RangeError>,
        timeout: Duration,
    ) -> Replied {
        let error = match written {
            Ok(outcome) => return self.written(outcome),
            Err(error) => wire_error(error),
        };
        let is_in_doubt = matches!(error.code(), Code::Indeterminate | Code::Internal);
        // The client follows routes, and pauses between further copies.
        if error.retry() != Retry::Reroute && (holds_keys(step) || timeout.is_zero()) {
            return (Err(StepError::Failed(error)), is_in_doubt);
        }
        let (reply, has_doubt) = self.forward(step, timeout).await;
        (reply, is_in_doubt || has_doubt)
    }

    fn sent(&self, (reply, is_in_doubt): Replied) -> Sent {
        if let Ok((StepReply::Prepared { .. }, ts)) = &reply {
            self.store.note_prepare(*ts);
        }
        Sent { reply: reply.map(|(reply, _)| reply), is_in_doubt }
    }

    /// Sends `step` through the client of this node.
    async fn forward(&self, step: &TxnStep, timeout: Duration) -> Replied {
        decoded(self.client.send_step(routed(step), timeout).await)
    }

    /// Sends `steps` to the range of another node, in one request. If there are several, each [`fits_part`].
    async fn forward_part(&self, steps: Vec<(RoutedStep, Outgoing)>) {
        let timeout = steps.iter().map(|(_, outgoing)| outgoing.timeout).min().unwrap_or_default();
        let replied = |outgoing: Outgoing, response: StepResponse| {
            outgoing.reply(self.sent(decoded(response)));
        };
        self.client.send_steps(steps, timeout, &replied).await;
    }
}

fn routed(step: &TxnStep) -> RoutedStep {
    let (lowest, highest) = bounds(step);
    let (lowest, highest, encoded) = (lowest.clone(), highest.clone(), sent_step::encode(step));
    RoutedStep { lowest, highest, encoded, holds_keys: holds_keys(step) }
}

/// Whether a part may contain `step`, which is `encoded` so.
fn fits_part(step: &TxnStep, encoded: &[u8]) -> bool {
    let wants_results = matches!(step, TxnStep::Resolve { results, .. } if !results.is_empty());
    encoded.len() <= PART_STEP_BYTES_MAX
        && !wants_results
        && !step.ops().iter().any(|op| op.op.may_return_value())
}

fn decoded((reply, is_in_doubt): StepResponse) -> Replied {
    match reply {
        Ok(Some((reply, ts))) => match isotherm_codec::decode::<StepReply, _>(&reply) {
            Ok(reply) => (Ok((reply, ts)), is_in_doubt),
            Err(error) => {
                (Err(StepError::Failed(WireError::new(Code::Internal, error.to_string()))), true)
            }
        },
        Ok(None) => (Err(StepError::Regroup), is_in_doubt),
        Err(error) => (Err(StepError::Failed(error)), is_in_doubt),
    }
}

impl Ranges for StepSender {
    async fn locate(&self, key: &Key, timeout: Duration) -> Result<KeyRange, WireError> {
        self.client.span_of(key, timeout).await
    }

    async fn send(&self, step: &TxnStep, timeout: Duration) -> Sent {
        let own = self.known_range(step).filter(|(range, _)| self.store.serves(*range));
        let Some((range, version)) = own else {
            return self.sent(self.forward(step, timeout).await);
        };
        let (began, write) = (Instant::now(), WriteRequest::step(step.clone()));
        let written = self.store.write(range, version, write, timeout.min(ATTEMPT_MAX)).await;
        self.sent(self.after_write(step, written, timeout.saturating_sub(began.elapsed())).await)
    }

    async fn send_all(&self, steps: Vec<Outgoing>) {
        let (mut groups, mut sending) = (WriteGrouper::default(), FuturesUnordered::new());
        let (mut served, mut parts) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
        for outgoing in steps {
            let known = self.known_range(&outgoing.step);
            let own = known
                .filter(|(id, _)| *served.entry(*id).or_insert_with(|| self.store.serves(*id)));
            let Some(range) = own else {
                let step = routed(&outgoing.step);
                if known.is_none() || !fits_part(&outgoing.step, &step.encoded) {
                    sending.push(self.forward_part(vec![(step, outgoing)]).boxed());
                    continue;
                }
                let part = parts.entry((known, rounded_ms(outgoing.timeout))).or_default();
                part.push((step, outgoing));
                if part.len() == PART_TRANSACTIONS_MAX {
                    sending.push(self.forward_part(std::mem::take(part)).boxed());
                }
                continue;
            };
            let write = WriteRequest::step(outgoing.step.clone());
            let timeout = outgoing.timeout.min(ATTEMPT_MAX);
            if fits_group(&write) {
                groups.add(outgoing, range, write, timeout);
            } else {
                let alone = GroupedWrites::alone(outgoing, range, write, timeout);
                sending.push(self.write_group(alone).boxed());
            }
        }
        for group in groups.finish() {
            sending.push(self.write_group(group).boxed());
        }
        for part in parts.into_values() {
            sending.push(self.forward_part(part).boxed());
        }
        while sending.next().await.is_some() {}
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
