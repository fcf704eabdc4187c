//! Parts: the transactions of a batch that have one primary range, in one request (ADR 0076).
//!
//! They run as if each had come in a request whose id is its position. Their responses are then joined.

use super::writes::Writes;
use super::{Completed, Context, Operation, response};
use crate::service::convert::{invalid, transaction};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use isotherm_proto::internal::part_outcome::Kind;
use isotherm_proto::internal::range_response::Body;
use isotherm_proto::internal::{PartOutcome, PartOutcomes, RangeResponse, TransactPart};
use isotherm_rangestore::{Op, RangeError};
use isotherm_types::RangeId;
use isotherm_types::limits::{PART_BYTES_MAX, PART_OPS_MAX, PART_TRANSACTIONS_MAX};
use std::time::Duration;
use tokio::time::timeout;

/// How long outcomes wait for the others of their part. Those that take longer may wait for a key or a range.
const GATHER_MAX: Duration = Duration::from_millis(10);

/// The operation of a part whose first keys are in `primary`. After an error none of its transactions has begun.
pub(super) fn transact_part(
    context: &Context,
    id: u64,
    primary: (RangeId, u64),
    part: TransactPart,
    timeout: Duration,
) -> Result<Operation, RangeError> {
    let count = part.transactions.len();
    if !(1..=PART_TRANSACTIONS_MAX).contains(&count) {
        let max = PART_TRANSACTIONS_MAX;
        return Err(invalid(format!("a part has {count} transactions: 1 to {max} are allowed")));
    }
    let converted = Vec::from_iter(part.transactions.into_iter().map(transaction));
    let ops = || converted.iter().flatten().flat_map(|one| &one.ops);
    if ops().count() > PART_OPS_MAX
        || ops().map(Op::size_bytes).sum::<usize>() > PART_BYTES_MAX
        || ops().any(Op::may_return_value)
    {
        let why = "a part is too large, or could return values: send its transactions one by one";
        return Err(invalid(why));
    }
    let (mut writes, mut operations) = (Writes::default(), FuturesUnordered::new());
    let mut refused = Vec::new();
    for (position, one) in (0..).zip(converted) {
        match one {
            Ok(one) => operations.extend(writes.transact(context, position, primary, one, timeout)),
            Err(error) => refused.push(response(position, Err(error))),
        }
    }
    operations.extend(writes.finish(context));
    Ok(respond(id, count, refused, operations))
}

/// The next response to the part `id` of `count` transactions. It has the `ended` ones, and those that `operations` end soon.
fn respond(
    id: u64,
    count: usize,
    ended: Vec<RangeResponse>,
    mut operations: FuturesUnordered<Operation>,
) -> Operation {
    async move {
        let mut all = Completed { responses: ended, held: None, rest: Vec::new() };
        while all.responses.is_empty() && add_next(&mut all, &mut operations).await {}
        if !operations.is_empty() {
            let others = async { while add_next(&mut all, &mut operations).await {} };
            let _ = timeout(GATHER_MAX, others).await;
        }
        let has_more = !operations.is_empty();
        let body = joined(all.responses, count, has_more);
        let rest = Vec::from_iter(has_more.then(|| respond(id, count, Vec::new(), operations)));
        // Not `response`, which would turn one that is too large into an error. The limits of a part keep it far below that.
        let responses = vec![RangeResponse { id, body: Some(body), ..Default::default() }];
        Completed { responses, held: all.held, rest }
    }
    .boxed()
}

/// Adds the responses of the next operation that ends to `all`. Returns whether there was one. Cancel-safe.
async fn add_next(all: &mut Completed, operations: &mut FuturesUnordered<Operation>) -> bool {
    let Some(mut done) = operations.next().await else { return false };
    operations.extend(std::mem::take(&mut done.rest));
    all.absorb(done);
    true
}

/// One body for the `responses` to some of the `count` transactions of a part. An error of them all is that of the part, from which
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
            Some(Body::Error(error)) => Some(Kind::Error(Box::new(error))),
            _ => None,
        };
        PartOutcome { position: one.id as u32, kind }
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
        let mut first = respond(7, 3, Vec::new(), operations).await;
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
