//! Parts: the transactions of a batch that have one primary range, or their steps for another range, in one request (ADR 0076).
//!
//! They run as if each had come in a request whose id is its position. Their responses are then joined.

use super::writes::Writes;
use super::{Completed, Context, Operation, response};
use crate::service::convert::{invalid, transaction};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use isotherm_proto::internal::part_outcome::Kind;
use isotherm_proto::internal::range_response::Body;
use isotherm_proto::internal::{PartOutcome, PartOutcomes, RangeResponse, StepPart, TransactPart};
use isotherm_rangestore::{Op, RangeError};
use isotherm_types::RangeId;
use isotherm_types::limits::{
    PART_BYTES_MAX, PART_OPS_MAX, PART_STEP_BYTES_MAX, PART_TRANSACTIONS_MAX,
};
use std::time::Duration;
use tokio::time::timeout;

/// How long the outcomes of transactions wait for the others of their part. Those that take longer may wait for a key or a range.
const GATHER_MAX: Duration = Duration::from_millis(10);

/// What the responses to a part have in common.
#[derive(Clone, Copy)]
struct Part {
    id: u64,
    /// The number of its transactions or steps.
    count: usize,
    /// How long outcomes wait for others.
    patience: Duration,
}

impl Part {
    fn new(id: u64, count: usize, patience: Duration) -> Result<Self, RangeError> {
        let max = PART_TRANSACTIONS_MAX;
        if !(1..=max).contains(&count) {
            return Err(invalid(format!("a part has {count} members: 1 to {max} are allowed")));
        }
        Ok(Self { id, count, patience })
    }

    /// Begins each of the `members` that is not refused, by `add`.
    fn begin<M>(
        self,
        context: &Context,
        members: Vec<Result<M, RangeError>>,
        add: impl Fn(&mut Writes, u64, M) -> Option<Operation>,
    ) -> Operation {
        let (mut writes, mut operations) = (Writes::default(), FuturesUnordered::new());
        let mut refused = Vec::new();
        for (position, member) in (0..).zip(members) {
            match member {
                Ok(member) => operations.extend(add(&mut writes, position, member)),
                Err(error) => refused.push(response(position, Err(error))),
            }
        }
        operations.extend(writes.finish(context));
        self.respond(refused, operations)
    }

    /// The next response. It has the `ended` members, and those that `operations` end soon.
    fn respond(
        self,
        ended: Vec<RangeResponse>,
        mut operations: FuturesUnordered<Operation>,
    ) -> Operation {
        async move {
            let mut all = Completed { responses: ended, held: None, rest: Vec::new() };
            while all.responses.is_empty() && add_next(&mut all, &mut operations).await {}
            let others = async { while add_next(&mut all, &mut operations).await {} };
            // A timer would add up to a millisecond.
            if self.patience.is_zero() {
                others.now_or_never();
            } else {
                let _ = timeout(self.patience, others).await;
            }
            let has_more = !operations.is_empty();
            let body = Some(joined(all.responses, self.count, has_more));
            let rest = Vec::from_iter(has_more.then(|| self.respond(Vec::new(), operations)));
            // Not `response`, which would turn one that is too large into an error. The limits of a part keep it far below that.
            let responses = vec![RangeResponse { id: self.id, body, ..Default::default() }];
            Completed { responses, held: all.held, rest }
        }
        .boxed()
    }
}

fn too_large() -> RangeError {
    invalid("a part is too large, or could return values: send its members one by one")
}

/// The operation of a part whose first keys are in `primary`. After an error none of its transactions has begun.
pub(super) fn transact_part(
    context: &Context,
    id: u64,
    primary: (RangeId, u64),
    request: TransactPart,
    timeout: Duration,
) -> Result<Operation, RangeError> {
    let part = Part::new(id, request.transactions.len(), GATHER_MAX)?;
    let members = Vec::from_iter(request.transactions.into_iter().map(transaction));
    let ops = || members.iter().flatten().flat_map(|one| &one.ops);
    if ops().count() > PART_OPS_MAX
        || ops().map(Op::size_bytes).sum::<usize>() > PART_BYTES_MAX
        || ops().any(Op::may_return_value)
    {
        return Err(too_large());
    }
    Ok(part.begin(context, members, |writes, at, one| {
        writes.transact(context, at, primary, one, timeout)
    }))
}

/// The same for steps. Their replies wait for no others, because those can be waiting for the keys that they hold.
pub(super) fn step_part(
    context: &Context,
    id: u64,
    range: (RangeId, u64),
    request: &StepPart,
    timeout: Duration,
) -> Result<Operation, RangeError> {
    let part = Part::new(id, request.steps.len(), Duration::ZERO)?;
    if request.steps.iter().any(|step| step.len() > PART_STEP_BYTES_MAX) {
        return Err(too_large());
    }
    let (transactions, message_bytes) = (&context.stream.transactions, context.message.bytes());
    let members =
        Vec::from_iter(request.steps.iter().map(|step| transactions.admit(step, message_bytes)));
    if members.iter().flatten().flat_map(|write| &write.ops).any(|op| op.write.may_return_value()) {
        return Err(too_large());
    }
    Ok(part.begin(context, members, |writes, at, write| {
        writes.step(context, at, range, write, timeout)
    }))
}

/// Adds the responses of the next operation that ends to `all`. Returns whether there was one. Cancel-safe.
async fn add_next(all: &mut Completed, operations: &mut FuturesUnordered<Operation>) -> bool {
    let Some(mut done) = operations.next().await else { return false };
    operations.extend(std::mem::take(&mut done.rest));
    all.absorb(done);
    true
}

/// One body for the `responses` to some of the `count` members of a part. An error of them all is that of the part, from which
/// the client learns about its route.
fn joined(mut responses: Vec<RangeResponse>, count: usize, has_more: bool) -> Body {
    let is_error = |one: &RangeResponse| matches!(one.body, Some(Body::Error(_)));
    if responses.len() == count
        && responses.iter().all(|one| is_error(one) && one.body == responses[0].body)
        && let Some(error) = responses.pop().and_then(|one| one.body)
    {
        return error;
    }
    let outcome = |one: RangeResponse| {
        let kind = match one.body {
            Some(Body::Transact(result)) => Some(Kind::Result(result)),
            Some(Body::Step(reply)) => Some(Kind::Step(reply)),
            Some(Body::Error(error)) => Some(Kind::Error(Box::new(error))),
            _ => None,
        };
        PartOutcome { position: one.id as u32, kind, step_ts: one.step_ts }
    };
    Body::Outcomes(PartOutcomes {
        outcomes: responses.into_iter().map(outcome).collect(),
        has_more,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_proto::internal::TransactResult;
    use tokio::sync::oneshot;

    fn committed(position: u64) -> RangeResponse {
        response(position, Ok(Body::Transact(TransactResult::default())))
    }

    fn completed(responses: Vec<RangeResponse>) -> Completed {
        Completed { responses, held: None, rest: Vec::new() }
    }

    fn positions(done: &Completed) -> (Vec<u32>, bool) {
        let [RangeResponse { id: 7, body: Some(Body::Outcomes(part)), .. }] = &done.responses[..]
        else {
            panic!("{:?}", done.responses)
        };
        (part.outcomes.iter().map(|one| one.position).collect(), part.has_more)
    }

    #[tokio::test]
    async fn transaction_that_waits_holds_back_no_other_outcome() {
        let (release, released) = oneshot::channel::<()>();
        let waiting = released.map(|_| completed(vec![committed(1)])).boxed();
        let group =
            Completed { rest: vec![waiting], ..completed(vec![committed(0), committed(2)]) };
        let operations = FuturesUnordered::from_iter([std::future::ready(group).boxed()]);
        let mut first =
            Part { id: 7, count: 3, patience: GATHER_MAX }.respond(Vec::new(), operations).await;
        assert_eq!(positions(&first), (vec![0, 2], true));
        drop(release);
        let last = first.rest.remove(0).await;
        assert_eq!((positions(&last), last.rest.len()), ((vec![1], false), 0));
    }

    #[test]
    fn only_the_same_error_of_all_transactions_is_that_of_their_part() {
        let stale = |position| response(position, Err(RangeError::Stale));
        let is_whole = |responses| matches!(joined(responses, 2, false), Body::Error(_));
        assert!(is_whole(vec![stale(0), stale(1)]));
        assert!(!is_whole(vec![stale(1)]));
        assert!(!is_whole(vec![stale(0), committed(1)]));
        assert!(!is_whole(vec![stale(0), response(1, Err(RangeError::Indeterminate))]));
    }
}
