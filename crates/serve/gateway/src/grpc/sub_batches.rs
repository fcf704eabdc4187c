//! Runs the transactions of a request in sub-batches: neighbours with about one deadline, which the client of the node sends together.

use super::admission::AdmittedCall;
use super::refusal::failure_of;
use super::transact;
use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::request::Transact;
use futures::FutureExt;
use isotherm_client::{Action, Concurrent, TransactOutcome, has_met_overload, with_caller};
use isotherm_memory::Pool;
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::transact_outcome::Kind;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;
use tonic::Status;

/// The sub-batches of a request that run at a time have this part of the pool of requests. Their leaders would refuse more.
const WINDOW_DIVISOR: usize = 8;
/// A sub-batch that runs for longer may be waiting for a key or a range, so it leaves the window to others.
const WINDOW_TIME: Duration = Duration::from_millis(500);
/// The most memory of a sub-batch, which is that of about 1,500 events. It takes at most half of the window.
const SUB_BATCH_BYTES_MAX: usize = 4 << 20;

/// A transaction of a request.
pub(super) struct Member {
    pub request: Result<Authorized<Transact>, Status>,
    pub deadline: Option<Instant>,
    /// The memory that the call has taken for it.
    pub bytes: usize,
    /// The part of `bytes` that is freed only when its sub-batch ends.
    pub kept_bytes: usize,
}

/// How the transaction at a position of the request has ended.
pub(super) struct Outcome {
    pub at: usize,
    pub outcome: pb::TransactOutcome,
    /// Whether overload has caused it.
    pub is_overloaded: bool,
}

#[derive(Default)]
struct SubBatch {
    /// For each of `requests`: its position, and whether it skips its results.
    members: Vec<(usize, bool)>,
    requests: Vec<Authorized<Transact>>,
    /// The earliest and the latest of their deadlines. The earliest counts for all.
    deadlines: Option<(Instant, Instant)>,
    bytes: usize,
    kept_bytes: usize,
}

/// The work of `all` transactions of a call, which sends their outcomes to `ended`.
pub(super) fn sub_batches<'a>(
    gateway: &'a Gateway,
    call: &AdmittedCall,
    all: Vec<Member>,
    ended: &mpsc::UnboundedSender<Outcome>,
) -> Concurrent<'a, ()> {
    let window_bytes = (gateway.memory_plan().bytes(Pool::Requests) / WINDOW_DIVISOR).max(1);
    let needs_window = all.iter().map(|one| one.bytes).sum::<usize>() > window_bytes;
    let window = needs_window.then(|| Arc::new(Semaphore::new(window_bytes)));
    let sub_batches = divide(all, SUB_BATCH_BYTES_MAX.min(window_bytes / 2), ended);
    Concurrent::from_iter(sub_batches.into_iter().map(|sub_batch| {
        let SubBatch { deadlines, bytes, kept_bytes, .. } = sub_batch;
        let deadline = deadlines.map(|(earliest, _)| earliest);
        let (memory, ended) = (call.memory.clone(), ended.clone());
        let work = async move {
            sub_batch.run(gateway, ended).await;
            memory.lock().release(kept_bytes);
        };
        let work = with_caller(call.origin.clone(), deadline, work).boxed();
        match window.clone() {
            Some(window) => in_window(window, window_bytes.min(bytes), deadline, work).boxed(),
            None => work,
        }
    }))
}

/// Portions of about `bytes_max`. The transactions that are refused already go to `ended`.
fn divide(
    all: Vec<Member>,
    bytes_max: usize,
    ended: &mpsc::UnboundedSender<Outcome>,
) -> Vec<SubBatch> {
    let (mut sub_batches, mut open, now) = (Vec::new(), SubBatch::default(), Instant::now());
    for (at, Member { request, deadline, bytes, kept_bytes }) in all.into_iter().enumerate() {
        let request = match request {
            Ok(request) => request,
            Err(refused) => {
                let _ = ended.send(outcome(at, Err(refused)));
                continue;
            }
        };
        let fits = open.bytes + bytes <= bytes_max && open.suits(deadline, now);
        // The values that transactions return have to be taken one by one, or they would add up.
        let sub_batch = if request.get().actions.iter().any(Action::may_return_value) {
            let last = sub_batches.len();
            sub_batches.push(SubBatch::default());
            &mut sub_batches[last]
        } else {
            if !fits && !open.requests.is_empty() {
                sub_batches.push(std::mem::take(&mut open));
            }
            &mut open
        };
        sub_batch.members.push((at, request.get().skip_results));
        sub_batch.requests.push(request);
        sub_batch.deadlines = deadline.map(|deadline| sub_batch.deadlines_with(deadline));
        (sub_batch.bytes, sub_batch.kept_bytes) =
            (sub_batch.bytes + bytes, sub_batch.kept_bytes + kept_bytes);
    }
    sub_batches.extend(Some(open).filter(|last| !last.requests.is_empty()));
    sub_batches
}

impl SubBatch {
    fn deadlines_with(&self, more: Instant) -> (Instant, Instant) {
        let (earliest, latest) = self.deadlines.unwrap_or((more, more));
        (earliest.min(more), latest.max(more))
    }

    /// Whether no transaction loses more than a sixteenth of its time if one with `deadline` is added. The clients for Python and
    /// Node.js join calls whose deadlines differ by milliseconds.
    fn suits(&self, deadline: Option<Instant>, now: Instant) -> bool {
        let Some(deadline) = deadline else { return self.deadlines.is_none() };
        let (earliest, latest) = self.deadlines_with(deadline);
        self.deadlines.is_some()
            && (latest - earliest) * 16 <= latest.saturating_duration_since(now)
    }

    async fn run(self, gateway: &Gateway, ended: mpsc::UnboundedSender<Outcome>) {
        let Self { members, requests, .. } = self;
        let passed = |at: usize, done: Result<TransactOutcome, GatewayError>| {
            let (at, skip_results) = members[at];
            let response =
                done.map_err(Status::from).and_then(|done| transact::response(done, skip_results));
            // The receiver is dropped together with this work.
            let _ = ended.send(outcome(at, response));
        };
        gateway.transact_each(requests, &passed).await;
    }
}

fn outcome(at: usize, response: Result<pb::TransactResponse, Status>) -> Outcome {
    let is_overloaded = response.is_err() && has_met_overload();
    let kind = response.map_or_else(|status| Kind::Failure(failure_of(&status)), Kind::Response);
    Outcome { at, outcome: pb::TransactOutcome { kind: Some(kind) }, is_overloaded }
}

/// Begins `work` when `window` has permits for its `bytes`, or else after half of the time until `deadline`.
async fn in_window<T>(
    window: Arc<Semaphore>,
    bytes: usize,
    deadline: Option<Instant>,
    work: impl Future<Output = T>,
) -> T {
    let patience =
        deadline.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()) / 2);
    let permits = timeout(patience, window.acquire_many(bytes as u32)).await;
    let mut work = pin!(work);
    if let Ok(done) = timeout(WINDOW_TIME, &mut work).await {
        return done;
    }
    drop(permits);
    work.await
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_transport::Principal;
    use std::future::{pending, ready};

    #[test]
    fn portion_has_similar_deadlines_a_limited_size_and_no_reader_beside_others() {
        let member = |action: Action, deadline| {
            let right = Authorized::new(action, &Principal::default()).expect("all rights");
            let request = Ok(Authorized::<Transact>::join(vec![right], false));
            Member { request, deadline, bytes: 1, kept_bytes: 0 }
        };
        let put = |deadline| member(Action::put("k", "v"), deadline);
        let mut all = Vec::from_iter((0..5).map(|_| put(None)));
        all[1].request = Err(Status::permission_denied("no"));
        all.extend([member(Action::get("k"), None), put(None)]);
        let now = Instant::now();
        all.extend([3600, 3500, 3000].map(|seconds| put(Some(now + Duration::from_secs(seconds)))));
        let (sender, mut refused) = mpsc::unbounded_channel();
        let positions =
            |sub_batch: SubBatch| Vec::from_iter(sub_batch.members.iter().map(|(at, _)| *at));
        let found = Vec::from_iter(divide(all, 3, &sender).into_iter().map(positions));
        assert_eq!(found, [vec![0, 2, 3], vec![5], vec![4, 6], vec![7, 8], vec![9]]);
        assert_eq!(refused.try_recv().map(|one| one.at), Ok(1));
    }

    #[tokio::test]
    async fn portion_that_is_stuck_leaves_the_window_to_the_next() {
        let window = Arc::new(Semaphore::new(10));
        let mut stuck = in_window(window.clone(), 10, None, pending::<()>()).boxed();
        let mut next = in_window(window, 10, None, ready(())).boxed();
        assert!((&mut stuck).now_or_never().is_none() && (&mut next).now_or_never().is_none());
        let both = futures::future::select(stuck, next);
        assert!(timeout(Duration::from_secs(60), both).await.is_ok());
    }
}
