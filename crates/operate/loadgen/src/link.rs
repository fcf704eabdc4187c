//! Calls by plain gRPC or through the Rust client.

use crate::{CallError, RequestIds};
use isotherm_client::{
    Action, BoxFuture, Bytes, Client, ClientError, ClientOptions, ErrorKind, NodeState, RequestId,
    Timestamp, TransactOptions, Write,
};
use isotherm_proto::v1::check_operation::Expected;
use isotherm_proto::v1::failed_guard::Seen;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_proto::v1::transact_operation::Kind;
use isotherm_proto::v1::{
    AddOperation, CheckOperation, CompareAndSetRequest, DeleteWrite, GetRequest, GuardReason,
    PutRequest, PutWrite, TransactManyRequest, TransactOperation, TransactOutcome, TransactRequest,
    transact_outcome,
};
use isotherm_transport::{Channel, channel};
use std::time::Duration;
use tonic::Request;

/// A part of a transaction, with its key first.
pub enum Operation {
    /// Adds an amount, if the sum stays within a minimum and a maximum.
    Add(Bytes, i64, Option<i64>, Option<i64>),
    /// Requires that the key does not exist.
    Absent(Bytes),
    /// Sets a value.
    Put(Bytes, Bytes),
    /// Removes the key.
    Delete(Bytes),
}

impl Operation {
    fn into_message(self) -> TransactOperation {
        let kind = match self {
            Self::Add(key, amount, min, max) => {
                Kind::Add(AddOperation { key, amount, min, max, ttl_ms: None })
            }
            Self::Absent(key) => {
                Kind::Check(CheckOperation { key, expected: Some(Expected::Absent(true)) })
            }
            Self::Delete(key) => Kind::Remove(DeleteWrite { key, written_at: None }),
            Self::Put(key, value) => Kind::Put(PutWrite { key, value, ttl_ms: None }),
        };
        TransactOperation { kind: Some(kind) }
    }

    fn into_action(self) -> Action {
        match self {
            Self::Add(key, amount, min, max) => {
                Action::add(key, amount).min(min.unwrap_or(i64::MIN)).max(max.unwrap_or(i64::MAX))
            }
            Self::Absent(key) => Action::check_absent(key),
            Self::Delete(key) => Action::delete(key),
            Self::Put(key, value) => Action::put(key, value),
        }
    }
}

/// How a transaction of a batch has ended.
pub(crate) enum Ending {
    /// All its operations took effect.
    Committed,
    /// A guard has failed because its key exists, with this value if that is known.
    Exists(Option<Bytes>),
    /// Another guard has failed.
    Refused,
}

impl Ending {
    fn of_message(outcome: TransactOutcome) -> Result<Self, CallError> {
        let guard = match outcome.kind {
            Some(transact_outcome::Kind::Response(response)) => response.failed_guard,
            Some(transact_outcome::Kind::Failure(failure)) => return Err(failure.into()),
            None => return Err(CallError::timeout()),
        };
        Ok(match guard.map(|guard| (guard.reason(), guard.seen)) {
            None => Self::Committed,
            Some((GuardReason::Exists, Some(Seen::Value(value)))) => Self::Exists(Some(value)),
            Some((GuardReason::Exists, _)) => Self::Exists(None),
            Some(_) => Self::Refused,
        })
    }
}

/// A way into the cluster. Writes with the same `id` take effect once.
pub enum Link {
    /// One connection to a node, and the time limit that the node is told. Nothing is retried.
    Grpc(Box<KvClient<Channel>>, Option<Duration>),
    /// A client, which routes and retries by itself.
    Rust(Client),
}

fn request<T>(message: T, deadline: Option<Duration>) -> Request<T> {
    let mut request = Request::new(message);
    if let Some(deadline) = deadline {
        request.set_timeout(deadline);
    }
    request
}

/// `skip_results` would be faster, but the recipes do not set it.
fn transaction(operations: Vec<Operation>, id: RequestId) -> TransactRequest {
    let operations = operations.into_iter().map(Operation::into_message).collect();
    let (request_id, request_since) = fields(id);
    TransactRequest { operations, request_id, request_since, ..TransactRequest::default() }
}

/// The `request_id` and `request_since` of a message.
fn fields(id: RequestId) -> (Bytes, Option<u64>) {
    (id.id.to_vec().into(), id.since.map(Timestamp::get))
}

/// Sends independent transactions in one call. Fails if any of them has no outcome.
pub(crate) async fn transact_many(
    mut node: KvClient<Channel>,
    all: impl Iterator<Item = Vec<Operation>>,
    ids: &RequestIds,
) -> Result<Vec<Ending>, CallError> {
    let transactions = Vec::from_iter(all.map(|operations| transaction(operations, ids.draw())));
    if transactions.is_empty() {
        return Ok(Vec::new());
    }
    let response = node.transact_many(TransactManyRequest { transactions }).await?.into_inner();
    response.outcomes.into_iter().map(Ending::of_message).collect()
}

impl Link {
    /// The value of a key.
    pub fn get(&self, key: Bytes) -> BoxFuture<'_, Result<Option<Bytes>, CallError>> {
        match self {
            Self::Grpc(node, deadline) => Box::pin(async move {
                let message = GetRequest { key, ..GetRequest::default() };
                let row = node.clone().get(request(message, *deadline)).await?.into_inner();
                Ok(row.found.then_some(row.value))
            }),
            Self::Rust(client) => {
                Box::pin(async move { Ok(client.get(key).await?.map(|row| row.value)) })
            }
        }
    }

    /// Sets a key.
    pub fn put(
        &self,
        key: Bytes,
        value: Bytes,
        id: RequestId,
    ) -> BoxFuture<'_, Result<(), CallError>> {
        match self {
            Self::Grpc(node, deadline) => Box::pin(async move {
                let (request_id, request_since) = fields(id);
                let message = PutRequest { key, value, request_id, request_since, ttl_ms: None };
                node.clone().put(request(message, *deadline)).await?;
                Ok(())
            }),
            Self::Rust(client) => Box::pin(async move {
                client.write_as(Write::put(key, value), Some(id)).await?;
                Ok(())
            }),
        }
    }

    pub(crate) fn put_if_absent(
        &self,
        key: Bytes,
        value: Bytes,
    ) -> BoxFuture<'_, Result<(), CallError>> {
        match self {
            Self::Grpc(node, deadline) => Box::pin(async move {
                // It needs no request id, because a repetition finds the key and changes nothing.
                let message = CompareAndSetRequest {
                    key,
                    value: Some(value),
                    ..CompareAndSetRequest::default()
                };
                node.clone().compare_and_set(request(message, *deadline)).await?;
                Ok(())
            }),
            Self::Rust(client) => Box::pin(async move {
                client.cas(key, None, value).await?;
                Ok(())
            }),
        }
    }

    /// Returns whether the transaction was committed.
    pub fn transact(
        &self,
        operations: Vec<Operation>,
        id: RequestId,
    ) -> BoxFuture<'_, Result<bool, CallError>> {
        match self {
            Self::Grpc(node, deadline) => Box::pin(async move {
                let message = transaction(operations, id);
                Ok(node.clone().transact(request(message, *deadline)).await?.get_ref().committed)
            }),
            Self::Rust(client) => Box::pin(async move {
                let actions = operations.into_iter().map(Operation::into_action).collect();
                let options = TransactOptions::default().with_request(id);
                let outcome = client.transact_with(actions, options).await?;
                Ok(matches!(outcome, isotherm_client::TransactOutcome::Committed { .. }))
            }),
        }
    }
}

/// At least one link. Each connects at its first use, and again after a failure.
pub struct Links {
    links: Vec<Link>,
    ids: RequestIds,
}

impl Links {
    /// Opens gRPC connections, spread over the nodes that are up.
    pub async fn grpc(
        client: &Client,
        count: usize,
        deadline: Duration,
    ) -> Result<Self, ClientError> {
        let unreachable = |why: String| ClientError::new(ErrorKind::Unreachable, why);
        let nodes = client.admin().nodes().await?;
        let mut links = Vec::new();
        // A new meta leader has not heard of any node for a moment, and the scheduler moves it under load.
        let may_be_up = [NodeState::Up, NodeState::Unknown];
        for node in nodes.iter().filter(|node| may_be_up.contains(&node.state)).cycle().take(count)
        {
            let channel = channel(&node.address).map_err(|error| unreachable(error.to_string()))?;
            links.push(Link::Grpc(Box::new(KvClient::new(channel)), Some(deadline)));
        }
        if links.is_empty() {
            return Err(unreachable("no node is up; see `isotherm status`".to_owned()));
        }
        Ok(Self { links, ids: RequestIds::start(client).await? })
    }

    /// Creates Rust clients, which share nothing.
    pub async fn rust(
        meta: &[String],
        count: usize,
        deadline: Duration,
    ) -> Result<Self, ClientError> {
        let options =
            ClientOptions { meta: meta.to_vec(), timeout: deadline, ..ClientOptions::default() };
        let links = (0..count.max(1)).map(|_| Client::connect(options.clone()).map(Link::Rust));
        let links = links.collect::<Result<_, _>>()?;
        Ok(Self { links, ids: RequestIds::start(&Client::connect(options)?).await? })
    }

    /// Consecutive turns go round the links.
    pub fn at(&self, turn: u64) -> &Link {
        &self.links[turn as usize % self.links.len()]
    }

    /// The id of a new write.
    pub fn request_id(&self) -> RequestId {
        self.ids.draw()
    }
}
