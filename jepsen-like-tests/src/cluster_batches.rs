//! Requests with many transactions, through the gRPC API of a node.

use std::time::Duration;

use isotherm_client::Client;
use isotherm_proto::v1::check_operation::Expected;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_proto::v1::{self as pb, transact_operation, transact_outcome, transact_result};
use tokio::time::timeout;

use crate::cluster_target::text;
use crate::target::OpError;
use crate::transaction::{ABSENT, Decision, Effect, Sending, Step};

/// Sends `all` in one request. `choice` selects the node, and whether the outcomes are streamed.
pub(crate) async fn send(
    client: &Client,
    all: Vec<(Vec<Step>, Sending)>,
    choice: usize,
) -> Vec<Result<Decision, OpError>> {
    let (limit, count) = (client.timeout(), all.len());
    let addresses = client.admin().nodes().await.unwrap_or_default();
    let node = addresses.get(choice / 2 % addresses.len().max(1));
    let Some(Ok(channel)) = node.map(|node| isotherm_transport::channel(&node.address)) else {
        return (0..count).map(|_| Err(OpError::Definite("no node is known".to_owned()))).collect();
    };
    let transactions = all.into_iter().map(|(steps, sending)| message(steps, sending, limit));
    let request = pb::TransactManyRequest { transactions: transactions.collect() };
    let (mut node, mut outcomes) = (KvClient::new(channel), vec![None; count]);
    let call = async {
        if choice.is_multiple_of(2) {
            let response = node.transact_many(request).await.ok()?.into_inner();
            outcomes.iter_mut().zip(response.outcomes).for_each(|(slot, own)| *slot = own.kind);
            return Some(());
        }
        let mut stream = node.transact_each(request).await.ok()?.into_inner();
        while let Some(part) = stream.message().await.ok()? {
            for (at, outcome) in part.positions.into_iter().zip(part.outcomes) {
                outcomes[at as usize] = outcome.kind;
            }
        }
        Some(())
    };
    // Whatever ends the call, the outcomes that have arrived count, and the others are unknown.
    let _ = timeout(limit, call).await;
    outcomes.into_iter().map(decision).collect()
}

fn message(steps: Vec<Step>, sending: Sending, limit: Duration) -> pb::TransactRequest {
    pb::TransactRequest {
        operations: steps.into_iter().map(operation).collect(),
        request_id: sending
            .request
            .map(|(id, _)| id.to_be_bytes().to_vec())
            .unwrap_or_default()
            .into(),
        request_since: sending.request.map(|(_, since)| since),
        skip_results: sending.skip_results,
        timeout_ms: u32::try_from(limit.as_millis()).ok(),
    }
}

fn operation((key, effect): Step) -> pb::TransactOperation {
    use transact_operation::Kind;
    let key = key.into();
    let kind = match effect {
        Effect::Get => Kind::Get(pb::GetOperation { key }),
        Effect::Check(value) => {
            let expected =
                value.map_or(Expected::Absent(true), |value| Expected::Value(value.into()));
            Kind::Check(pb::CheckOperation { key, expected: Some(expected) })
        }
        Effect::Put(value, ttl_ms) => Kind::Put(pb::PutWrite { key, value: value.into(), ttl_ms }),
        Effect::Add(amount, min) => {
            Kind::Add(pb::AddOperation { key, amount, min, max: None, ttl_ms: None })
        }
        Effect::Incr(amount, ttl_ms) => Kind::Increment(pb::IncrementWrite { key, amount, ttl_ms }),
        Effect::Expire(Some(ttl_ms)) => Kind::Expire(pb::ExpireOperation { key, ttl_ms }),
        Effect::Expire(None) => Kind::Persist(pb::PersistOperation { key }),
    };
    pb::TransactOperation { kind: Some(kind) }
}

fn decision(outcome: Option<transact_outcome::Kind>) -> Result<Decision, OpError> {
    match outcome {
        Some(transact_outcome::Kind::Response(response)) => Ok(match response.failed_guard {
            Some(guard) => Decision::GuardFailed(guard.position as usize),
            None => Decision::Committed(response.ts, response.results.iter().map(result).collect()),
        }),
        Some(transact_outcome::Kind::Failure(failure)) if failure.applied() == pb::Applied::No => {
            Err(OpError::Definite(failure.message))
        }
        Some(transact_outcome::Kind::Failure(failure)) => Err(OpError::Unknown(failure.message)),
        None => Err(OpError::Unknown("the request ended without this outcome".to_owned())),
    }
}

fn result(result: &pb::TransactResult) -> Option<String> {
    use transact_result::Kind;
    match result.kind.as_ref()? {
        Kind::Put(_) | Kind::Checked(_) | Kind::Forgotten(_) => None,
        Kind::Increment(sum) => Some(sum.value.to_string()),
        Kind::Get(got) if got.found => Some(text(&got.value)),
        Kind::Get(_) => Some(ABSENT.to_owned()),
        Kind::Expiry(expiry) => Some(expiry.existed.to_string()),
        // No step has such a result, so the checker reports it.
        other => Some(format!("{other:?}")),
    }
}
