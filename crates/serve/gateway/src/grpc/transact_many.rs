//! Requests with many independent transactions. Each is authorized, and has its outcome, as if it had come alone.

use super::admission::AdmittedCall;
use super::call::authorize_converted;
use super::deadline;
use super::lists::{OP_BYTES, TRANSACTION_BYTES};
use super::refusal::{failure_of, invalid, refused};
use super::sub_batches::{Member, Outcome, sub_batches};
use super::transact::{self, ResponseBudget};
use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::memory::CallMemory;
use crate::request::Now;
use crate::responses::{ResponseSender, StreamLimits, response_channel};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryStreamExt};
use isotherm_client::{Action, Concurrent, check_transactions};
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::transact_outcome::Kind;
use isotherm_transport::Principal;
use isotherm_types::fault;
use parking_lot::Mutex;
use prost::Message;
use std::collections::VecDeque;
use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tonic::{Request, Status};

/// A message of a stream takes no further outcome from this size on. One outcome has little more than 2 MiB.
const MESSAGE_BYTES: usize = 256 << 10;
/// The transactions of a request up to this size share its message, whose memory is freed only when the call ends.
const SHARED_BYTES_MAX: usize = 256 << 10;

pub(super) type Outcomes = BoxStream<'static, Result<pb::TransactEachResponse, Status>>;

/// A request within the limits, whose memory is taken.
pub(super) struct Transactions {
    all: Vec<Member>,
    /// The memory that each frees when it ends.
    charges: Vec<usize>,
    admission: AdmittedCall,
}

impl Transactions {
    pub fn of(mut request: Request<pb::TransactManyRequest>) -> Result<Self, Status> {
        let (sender, now) = (Principal::of(&request), Instant::now());
        Authorized::precheck(&Now, &sender)?;
        let admission = AdmittedCall::take(&mut request)?;
        let is_large = request.get_ref().encoded_len() > SHARED_BYTES_MAX;
        let transactions = request.into_inner().transactions;
        if transactions.is_empty() {
            return Err(invalid("the request is empty: give at least one transaction"));
        }
        let mut charges = Vec::with_capacity(transactions.len());
        let converted = Vec::from_iter(transactions.into_iter().map(|mut one| {
            // Half of what an operation takes is for its result.
            let mut kept_bytes = one.operations.len() * OP_BYTES / 2;
            charges.push(TRANSACTION_BYTES + kept_bytes);
            if is_large {
                // Its keys and values are slices of the whole message, which the last transaction would keep alive.
                let own = Bytes::from(one.encode_to_vec());
                kept_bytes += own.len();
                one = pb::TransactRequest::decode(own).unwrap_or(one);
            }
            let limit =
                one.timeout_ms.map(|ms| deadline::without_margin(Duration::from_millis(ms.into())));
            let deadline =
                limit.map(|limit| now + limit).into_iter().chain(admission.deadline).min();
            (transact::request(one), deadline, kept_bytes)
        }));
        let actions = converted.iter().flat_map(|(one, ..)| one).flat_map(|one| &one.actions);
        // The transactions and operations were counted before they were decoded.
        check_transactions(0, 0, actions.map(Action::size_bytes).sum())
            .map_err(GatewayError::from)?;
        let all =
            converted.into_iter().zip(&charges).map(|((one, deadline, kept_bytes), charge)| {
                let request = authorize_converted(one, &sender);
                Member { request, deadline, bytes: charge + kept_bytes, kept_bytes }
            });
        Ok(Self { all: all.collect(), charges, admission })
    }

    fn begin(self, gateway: &Gateway) -> Running<'_> {
        let Self { all, charges, admission } = self;
        // Each transaction sends one outcome, so the size of the request bounds this queue.
        let (sender, outcomes) = mpsc::unbounded_channel();
        let work = sub_batches(gateway, &admission, all, &sender);
        Running { work, outcomes, admission, charges, ended: 0, overloaded: 0 }
    }

    pub async fn run(self, gateway: &Gateway) -> pb::TransactManyResponse {
        let mut outcomes = vec![pb::TransactOutcome::default(); self.all.len()];
        let (mut running, mut budget) = (self.begin(gateway), ResponseBudget::default());
        while let Some(Ended { at, mut outcome, charge }) = running.next().await {
            // At once, so that the values that it cannot return do not add up.
            bound(&mut outcome, &mut budget);
            running.admission.memory.lock().release(charge.saturating_sub(memory_of(&outcome)));
            outcomes[at] = outcome;
        }
        let complete = outcomes.iter().all(|one| matches!(one.kind, Some(Kind::Response(_))));
        pb::TransactManyResponse { outcomes, complete }
    }

    pub fn start(self, gateway: Gateway) -> Outcomes {
        let (responses, stream) = outcome_channel(gateway.stream_limits());
        isotherm_task::spawn(async move {
            tokio::select! {
                biased;
                () = responses.closed() => {}
                () = self.begin(&gateway).send_all(&responses) => {}
            }
        });
        stream
    }
}

/// Approximate memory of an outcome.
fn memory_of(outcome: &pb::TransactOutcome) -> usize {
    let results = match &outcome.kind {
        Some(Kind::Response(response)) => size_of_val(response.results.as_slice()),
        _ => 0,
    };
    size_of::<pb::TransactOutcome>() + results + outcome.encoded_len()
}

/// Outcomes are lost with a stream that is ended, so its error must not promise that nothing was written.
fn outcome_channel(
    limits: StreamLimits,
) -> (ResponseSender<pb::TransactEachResponse, Status>, Outcomes) {
    let (responses, stream) = response_channel(limits);
    let lost = |status: Status| refused(pb::Reason::OutcomeUnknown, status.message());
    (responses, stream.map_err(lost).boxed())
}

/// Dropping it ends the transactions that are left, which may still take effect.
struct Running<'a> {
    work: Concurrent<'a, ()>,
    /// Gets the outcomes from `work`, which goes on only when they are taken.
    outcomes: mpsc::UnboundedReceiver<Outcome>,
    admission: AdmittedCall,
    charges: Vec<usize>,
    ended: usize,
    overloaded: usize,
}

/// A transaction whose outcome is known.
struct Ended {
    /// Its position in the request.
    at: usize,
    outcome: pb::TransactOutcome,
    /// The memory that the call still holds for it.
    charge: usize,
}

impl Running<'_> {
    async fn next(&mut self) -> Option<Ended> {
        let Outcome { at, outcome, is_overloaded } = loop {
            if let Ok(known) = self.outcomes.try_recv() {
                break known;
            }
            tokio::select! {
                biased;
                Some(known) = self.outcomes.recv() => break known,
                sub_batch = self.work.next() => if sub_batch.is_none() && self.outcomes.is_empty() {
                    return None;
                },
            }
        };
        self.overloaded += usize::from(is_overloaded);
        self.ended += 1;
        let charge = self.charges[at];
        let at = if fault!(OutcomesByArrival) { self.ended - 1 } else { at };
        Some(Ended { at, outcome, charge })
    }

    async fn send_all(mut self, responses: &ResponseSender<pb::TransactEachResponse, Status>) {
        let mut unsent = Unsent::new(self.admission.memory.clone());
        loop {
            if unsent.outcomes.is_empty() {
                let Some(first) = self.next().await else { return };
                unsent.push(first);
            }
            while let Some(ready) = self.next().now_or_never().flatten() {
                unsent.push(ready);
            }
            let (message, bytes) = unsent.take_message();
            // The others go on meanwhile. Otherwise they would miss their retries, and their replies would count toward no budget.
            let collecting = async {
                while let Some(next) = self.next().await {
                    unsent.push(next);
                }
                pending().await
            };
            let is_sent = tokio::select! {
                biased;
                is_sent = responses.send(message, bytes) => is_sent,
                never = collecting => never,
            };
            if !is_sent {
                return;
            }
            unsent.release_sent();
        }
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.admission.note_end(self.overloaded * 2 > self.charges.len());
    }
}

/// The outcomes that wait for their stream. The call is charged for them until they are sent.
struct Unsent {
    outcomes: VecDeque<(u32, pb::TransactOutcome)>,
    memory: Arc<Mutex<CallMemory>>,
    /// The memory of those that were taken for a message.
    sending: usize,
}

impl Unsent {
    fn new(memory: Arc<Mutex<CallMemory>>) -> Self {
        Self { outcomes: VecDeque::new(), memory, sending: 0 }
    }

    fn push(&mut self, Ended { at, mut outcome, charge }: Ended) {
        let mut memory = self.memory.lock();
        // A small one fits into what was taken for its transaction.
        let lacking = memory_of(&outcome).saturating_sub(charge);
        if lacking > 0 && !memory.try_grow(lacking) {
            let why = "the node has no memory for the outcome: repeat the transaction with its request id";
            outcome.kind =
                Some(Kind::Failure(failure_of(&refused(pb::Reason::OutcomeUnknown, why))));
        }
        memory.release(charge.saturating_sub(memory_of(&outcome)));
        self.outcomes.push_back((at as u32, outcome));
    }

    fn release_sent(&mut self) {
        self.memory.lock().release(std::mem::take(&mut self.sending));
    }

    /// The next message, and its size.
    fn take_message(&mut self) -> (pb::TransactEachResponse, usize) {
        let (mut message, mut bytes) = (pb::TransactEachResponse::default(), 0);
        while bytes < MESSAGE_BYTES
            && let Some((at, outcome)) = self.outcomes.pop_front()
        {
            bytes += outcome.encoded_len();
            self.sending += memory_of(&outcome);
            message.positions.push(at);
            message.outcomes.push(outcome);
        }
        (message, bytes)
    }
}

fn bound(outcome: &mut pb::TransactOutcome, budget: &mut ResponseBudget) {
    match &mut outcome.kind {
        Some(Kind::Response(response)) => {
            budget.bound(&mut response.results);
            if let Some(guard) =
                response.failed_guard.as_mut().filter(|own| !budget.takes(own.encoded_len()))
            {
                (guard.key, guard.seen) = Default::default();
            }
        }
        Some(Kind::Failure(failure)) if !budget.takes(failure.message.len()) => {
            failure.message.clear()
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::RequestMemory;
    use isotherm_proto::v1::transact_result;
    use isotherm_types::limits::{
        KEY_BYTES_MAX, OUTCOMES_BYTES_MAX, TRANSACTIONS_MAX, TRANSACTIONS_OPS_MAX,
    };

    #[tokio::test]
    async fn stream_that_is_not_read_leaves_its_outcomes_unknown() {
        let limits =
            StreamLimits { messages: 1, bytes: 1, idle: Duration::from_millis(10), memory: None };
        let (responses, mut stream) = outcome_channel(limits);
        while responses.send(Default::default(), 1).await {}
        let error = stream.next().await.expect("an item").expect_err("the end");
        assert_eq!(failure_of(&error).applied(), pb::Applied::Unknown, "{error}");
    }

    #[tokio::test]
    async fn connection_is_throttled_only_if_most_of_a_request_meets_overload() {
        for (overloaded, expected) in [(5, 10), (6, 1)] {
            let memory = RequestMemory::new(32 << 20).call(&Default::default()).expect("memory");
            let (memory, throttle) = (Arc::new(Mutex::new(memory)), Arc::default());
            let admission =
                AdmittedCall { memory, origin: Default::default(), deadline: None, throttle };
            let (sender, outcomes) = mpsc::unbounded_channel();
            for at in 0..10 {
                let (outcome, is_overloaded) = (Default::default(), at < overloaded);
                assert!(sender.send(Outcome { at, outcome, is_overloaded }).is_ok());
            }
            let (work, throttle) = (std::iter::empty().collect(), admission.throttle.clone());
            let charges = vec![0; 10];
            let mut running =
                Running { work, outcomes, admission, charges, ended: 0, overloaded: 0 };
            while running.next().await.is_some() {}
            let now = Instant::now();
            drop(running);
            assert_eq!((0..10).filter(|_| throttle.allows(0, now)).count(), expected);
        }
    }

    #[test]
    fn outcomes_that_wait_take_memory_or_become_unknown() {
        let memory = RequestMemory::new(32 << 20);
        let call = memory.call(&Default::default()).expect("memory");
        let (mut unsent, idle) = (Unsent::new(Arc::new(Mutex::new(call))), memory.used());
        let got = pb::GetResult { found: true, value: vec![0; 1 << 20].into() };
        let results = vec![pb::TransactResult { kind: Some(transact_result::Kind::Get(got)) }];
        let kind = Some(Kind::Response(pb::TransactResponse { results, ..Default::default() }));
        let large = pb::TransactOutcome { kind };
        let ended = |at| Ended { at, outcome: large.clone(), charge: 0 };
        for at in 0..100 {
            unsent.push(ended(at));
            assert!(unsent.take_message().0.outcomes == [large.clone()], "a reader that keeps up");
            unsent.release_sent();
            assert_eq!(memory.used(), idle);
        }
        (0..100).for_each(|at| unsent.push(ended(at)));
        assert!((15 << 20..16 << 20).contains(&memory.used()));
        let Some(Kind::Failure(last)) = unsent.outcomes.pop_back().expect("an outcome").1.kind
        else {
            panic!("it was kept")
        };
        assert_eq!(last.applied(), pb::Applied::Unknown);
    }

    #[test]
    fn largest_response_has_less_than_four_mebibytes() {
        let sum =
            transact_result::Kind::Increment(pb::IncrementResponse { ts: u64::MAX, value: -1 });
        let results =
            vec![pb::TransactResult { kind: Some(sum) }; TRANSACTIONS_OPS_MAX / TRANSACTIONS_MAX];
        let committed =
            pb::TransactResponse { committed: true, ts: u64::MAX, results, failed_guard: None };
        let guard = pb::FailedGuard {
            key: vec![1; KEY_BYTES_MAX].into(),
            position: 1999,
            reason: 1,
            seen: None,
        };
        let failed = pb::TransactResponse { failed_guard: Some(guard), ..Default::default() };
        let failure = pb::WriteFailure {
            message: "x".repeat(500),
            reason: 1,
            applied: 1,
            retry_after_ms: Some(1000),
        };
        let size = |kind| {
            let (mut outcomes, mut budget) = (
                vec![pb::TransactOutcome { kind: Some(kind) }; TRANSACTIONS_MAX],
                ResponseBudget::default(),
            );
            outcomes.iter_mut().for_each(|outcome| bound(outcome, &mut budget));
            pb::TransactManyResponse { outcomes, complete: true }.encoded_len()
        };
        // Values can come on top of the results.
        assert!(size(Kind::Response(committed)) + OUTCOMES_BYTES_MAX < 4 << 20);
        assert!(
            size(Kind::Response(failed)).max(size(Kind::Failure(failure)))
                < OUTCOMES_BYTES_MAX + (128 << 10)
        );
    }
}
