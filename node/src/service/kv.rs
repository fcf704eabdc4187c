//! The service `isotherm.v1`, for clients that do not route: any node accepts any key.
//!
//! The gateway is the Rust client inside the node, with its own sessions. A write that a thin client sends
//! once is applied at most once, and its outcome stays unknown if the response is lost. With a `request_id`
//! the client can repeat the write at any node, and it is still applied only once.

use super::groups::Groups;
use super::kv_convert::{
    Kind, OTHER_REQUEST, aggregate_options, batch_write, cas_response, check_many, request_id,
    scan_options, write_outcomes,
};
use super::refusal::{invalid, refused, status};
use super::responses::{ResponseSender, ResponseStream, StreamLimits, response_channel};
use super::rights::Authorized;
use futures::stream::{self, StreamExt};
use isotherm_client::{
    AggregateOptions, AggregateProgress, Client, ClientError, Deleted, Incremented, RequestId, Row,
    Scan, Write, WriteResult,
};
use isotherm_proto::v1::aggregate_response::Part;
use isotherm_proto::v1::kv_server::Kv;
use isotherm_proto::v1::{self as pb, Reason};
use isotherm_types::limits::GET_MANY_BYTES_MAX;
use isotherm_types::{Key, Timestamp};
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Interval, MissedTickBehavior, timeout};
use tonic::{Request, Response, Status};

/// Most messages that wait for a slow client, and their bytes; the scan stops at this limit.
const MESSAGES_AHEAD: usize = 2;
const BYTES_AHEAD: usize = 2 << 20;
/// Memory of all streams together, for unsent messages and for groups of aggregates. A stream that does not
/// get memory within some seconds is refused.
const MEMORY_BYTES: usize = 256 << 20;
/// Interval between two progress messages of an aggregate.
const PROGRESS_EVERY: Duration = Duration::from_millis(250);
/// Keys of one `GetMany` that are read at the same time.
const MANY_AT_ONCE: usize = 4;
/// Memory reserved for one `GetMany`, and the time limit for getting it.
const MANY_MEMORY: u32 = 1 << 20 << 2;
const MANY_TIMEOUT: Duration = Duration::from_secs(5);

/// The implementation of `isotherm.v1`.
#[derive(Clone)]
pub struct KvGateway {
    client: Client,
    /// `MEMORY_BYTES` permits, one per byte.
    memory: Arc<Semaphore>,
    idle: Duration,
}

impl KvGateway {
    /// A gateway over `client`. A stream from which the client reads nothing for `idle` is ended.
    pub fn new(client: Client, idle: Duration) -> Self {
        Self { client, memory: Arc::new(Semaphore::new(MEMORY_BYTES)), idle }
    }

    fn stream_limits(&self) -> StreamLimits {
        StreamLimits {
            messages: MESSAGES_AHEAD,
            bytes: BYTES_AHEAD,
            idle: self.idle,
            memory: Some(self.memory.clone()),
        }
    }

    async fn write(&self, write: Write, request: Option<RequestId>) -> Result<WriteResult, Status> {
        self.client.write_as(write, request).await.map_err(status)
    }
}

fn other_request() -> Status {
    invalid(OTHER_REQUEST)
}

/// Sends the pages of a scan, until its end or until the client disconnects.
async fn send_pages(mut scan: Scan, reverse: bool, pages: &ResponseSender<pb::ScanPage>) {
    let mut is_first = true;
    loop {
        let page = tokio::select! {
            page = scan.next_page() => page,
            () = pages.closed() => return,
        };
        let page = match page {
            Ok(Some(page)) => page,
            Ok(None) => return,
            Err(error) => return pages.fail(status(error)).await,
        };
        let resume_key = scan.left().map(|left| {
            let key = if reverse { left.end() } else { left.start() };
            key.clone()
        });
        // Skip empty pages, which come from stretches without visible rows.
        if page.rows.is_empty() && !is_first && resume_key.is_some() {
            continue;
        }
        is_first = false;
        let row = |(key, row): (Key, Row)| pb::KeyValue { key, value: row.value, ts: row.ts.get() };
        let rows = page.rows.into_iter().map(row).collect();
        let page = pb::ScanPage { at: page.at.get(), rows, resume_key };
        let bytes = page.encoded_len();
        if !pages.send(page, bytes).await {
            return;
        }
    }
}

/// Waits until the next progress message is due and there is new progress.
async fn next_progress(
    tick: &mut Interval,
    latest: &mut watch::Receiver<AggregateProgress>,
) -> AggregateProgress {
    tick.tick().await;
    if latest.changed().await.is_err() {
        // The aggregate is complete: its result follows instead.
        std::future::pending::<()>().await;
    }
    *latest.borrow_and_update()
}

fn header_message(at: Timestamp) -> pb::AggregateResponse {
    let part = Part::Header(pb::AggregateHeader { at: at.get() });
    pb::AggregateResponse { part: Some(part) }
}

fn progress_message(progress: AggregateProgress) -> pb::AggregateResponse {
    let AggregateProgress { rows, ranges, ranges_all, .. } = progress;
    let part = Part::Progress(pb::AggregateProgress { rows, ranges, ranges_all });
    pb::AggregateResponse { part: Some(part) }
}

/// Sends the progress and the result of an aggregate. Returning early, when the client disconnects, cancels
/// its work on all nodes.
async fn send_aggregate(
    client: Client,
    options: AggregateOptions,
    memory: Arc<Semaphore>,
    messages: &ResponseSender<pb::AggregateResponse>,
) {
    let send = async |message: pb::AggregateResponse| {
        let bytes = message.encoded_len();
        messages.send(message, bytes).await
    };
    let (current, mut latest) = watch::channel(AggregateProgress::default());
    let done = client.aggregate_within(options, memory, |progress| {
        current.send_replace(progress);
    });
    tokio::pin!(done);
    let mut tick = tokio::time::interval(PROGRESS_EVERY);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut has_header = false;
    let done = loop {
        let progress = tokio::select! {
            done = &mut done => break done,
            () = messages.closed() => return,
            progress = next_progress(&mut tick, &mut latest) => progress,
        };
        // Skip the progress message if the client reads slowly: waiting would delay the aggregate.
        if !messages.has_room() {
            continue;
        }
        if !std::mem::replace(&mut has_header, true) && !send(header_message(progress.at)).await {
            return;
        }
        if !send(progress_message(progress)).await {
            return;
        }
    };
    let done = match done {
        Ok(done) => done,
        Err(error) => return messages.fail(status(error)).await,
    };
    if !has_header && !send(header_message(done.at)).await {
        return;
    }
    let mut groups = Groups::new(done);
    loop {
        match groups.next_message().await {
            Ok((message, rest)) => {
                if !send(message).await {
                    return;
                }
                match rest {
                    Some(rest) => groups = rest,
                    None => return,
                }
            }
            Err(error) => return messages.fail(error).await,
        }
    }
}

/// The values of `keys`, from the first up to the byte limit of a response.
async fn get_many(
    client: &Client,
    keys: Vec<Key>,
    at: Timestamp,
) -> Result<Vec<pb::GetResponse>, ClientError> {
    let read = |key: Key| async move { client.get_at(key, at).await };
    let mut read = stream::iter(keys).map(read).buffered(MANY_AT_ONCE);
    let (mut values, mut bytes) = (Vec::new(), 0);
    while let Some(row) = read.next().await {
        let value = get_response(row?);
        bytes += value.encoded_len() + 8;
        if bytes > GET_MANY_BYTES_MAX && !values.is_empty() {
            break;
        }
        values.push(value);
    }
    Ok(values)
}

fn get_response(row: Option<Row>) -> pb::GetResponse {
    match row {
        Some(row) => pb::GetResponse { found: true, value: row.value, ts: row.ts.get() },
        None => pb::GetResponse::default(),
    }
}

/// Implements the service by the handlers of the same names, each of which gets its message from the check of rights.
macro_rules! serve {
    ($($method:ident($request:ident) -> $response:ty;)*) => {
        #[tonic::async_trait]
        impl Kv for KvGateway {
            type ScanStream = ResponseStream<pb::ScanPage>;
            type AggregateStream = ResponseStream<pb::AggregateResponse>;

            $(async fn $method(&self, request: Request<pb::$request>) -> Result<Response<$response>, Status> {
                self.$method(Authorized::of(request)?).await
            })*
        }
    };
}

serve! {
    get(GetRequest) -> pb::GetResponse;
    get_many(GetManyRequest) -> pb::GetManyResponse;
    put(PutRequest) -> pb::PutResponse;
    delete(DeleteRequest) -> pb::DeleteResponse;
    compare_and_set(CompareAndSetRequest) -> pb::CompareAndSetResponse;
    increment(IncrementRequest) -> pb::IncrementResponse;
    batch(BatchRequest) -> pb::BatchResponse;
    scan(ScanRequest) -> ResponseStream<pb::ScanPage>;
    aggregate(AggregateRequest) -> ResponseStream<pb::AggregateResponse>;
    timestamp(TimestampRequest) -> pb::TimestampResponse;
    hold(HoldRequest) -> pb::HoldResponse;
    release(ReleaseRequest) -> pb::ReleaseResponse;
}

impl KvGateway {
    async fn get(
        &self,
        r: Authorized<pb::GetRequest>,
    ) -> Result<Response<pb::GetResponse>, Status> {
        let pb::GetRequest { key, at } = r.into_inner();
        let row = match at {
            None => self.client.get(key).await,
            Some(at) => self.client.get_at(key, Timestamp(at)).await,
        };
        Ok(Response::new(get_response(row.map_err(status)?)))
    }

    async fn get_many(
        &self,
        r: Authorized<pb::GetManyRequest>,
    ) -> Result<Response<pb::GetManyResponse>, Status> {
        let pb::GetManyRequest { keys, at } = r.into_inner();
        check_many(keys.len())?;
        let memory = timeout(MANY_TIMEOUT, self.memory.acquire_many(MANY_MEMORY)).await;
        let Ok(Ok(_memory)) = memory else {
            let why = "too many reads of several keys on this node: try again later";
            return Err(refused(Reason::Busy, why));
        };
        let at = match at {
            Some(at) => Timestamp(at),
            None => self.client.timestamp().await.map_err(status)?,
        };
        let values = get_many(&self.client, keys, at).await.map_err(status)?;
        Ok(Response::new(pb::GetManyResponse { at: at.get(), values }))
    }

    async fn put(
        &self,
        r: Authorized<pb::PutRequest>,
    ) -> Result<Response<pb::PutResponse>, Status> {
        let pb::PutRequest { key, value, request_id: id, request_since } = r.into_inner();
        let request = request_id(&id, request_since)?;
        match self.write(Write::put(key, value), request).await? {
            WriteResult::Put { ts } => Ok(Response::new(pb::PutResponse { ts: ts.get() })),
            _ => Err(other_request()),
        }
    }

    async fn delete(
        &self,
        r: Authorized<pb::DeleteRequest>,
    ) -> Result<Response<pb::DeleteResponse>, Status> {
        let pb::DeleteRequest { key, written_at, request_id: id, request_since } = r.into_inner();
        let request = request_id(&id, request_since)?;
        match self.write(pb::DeleteWrite { key, written_at }.into(), request).await? {
            WriteResult::Deleted(Deleted { ts, existed }) => {
                Ok(Response::new(pb::DeleteResponse { ts: ts.get(), existed }))
            }
            _ => Err(other_request()),
        }
    }

    async fn compare_and_set(
        &self,
        r: Authorized<pb::CompareAndSetRequest>,
    ) -> Result<Response<pb::CompareAndSetResponse>, Status> {
        let pb::CompareAndSetRequest { key, expected, value, request_id: id, request_since } =
            r.into_inner();
        let request = request_id(&id, request_since)?;
        let write = pb::CompareAndSetWrite { key, expected, value }.into();
        match self.write(write, request).await? {
            WriteResult::Cas(outcome) => Ok(Response::new(cas_response(outcome))),
            _ => Err(other_request()),
        }
    }

    async fn increment(
        &self,
        r: Authorized<pb::IncrementRequest>,
    ) -> Result<Response<pb::IncrementResponse>, Status> {
        let pb::IncrementRequest { key, amount, request_id: id, request_since } = r.into_inner();
        let request = request_id(&id, request_since)?;
        match self.write(Write::incr(key, amount), request).await? {
            WriteResult::Incremented(Incremented { ts, value }) => {
                Ok(Response::new(pb::IncrementResponse { ts: ts.get(), value }))
            }
            WriteResult::Refused { reason } => Err(refused(Reason::Condition, reason)),
            _ => Err(other_request()),
        }
    }

    async fn batch(
        &self,
        r: Authorized<pb::BatchRequest>,
    ) -> Result<Response<pb::BatchResponse>, Status> {
        let pb::BatchRequest { writes, request_id: id, request_since } = r.into_inner();
        let request = request_id(&id, request_since)?;
        let writes = writes.into_iter().map(batch_write).collect::<Result<Vec<_>, _>>()?;
        let kinds: Vec<_> = writes.iter().map(Kind::of).collect();
        let outcomes = self.client.batch_outcomes(writes, request).await.map_err(status)?;
        let outcomes = kinds.into_iter().zip(outcomes);
        let outcomes: Vec<_> = outcomes.map(|(kind, outcome)| kind.checked(outcome)).collect();
        let complete = outcomes.iter().all(Result::is_ok);
        Ok(Response::new(pb::BatchResponse { outcomes: write_outcomes(outcomes), complete }))
    }

    async fn scan(
        &self,
        r: Authorized<pb::ScanRequest>,
    ) -> Result<Response<ResponseStream<pb::ScanPage>>, Status> {
        let options = scan_options(r.into_inner())?;
        let reverse = options.reverse;
        let scan = self.client.scan(options);
        let (pages, stream) = response_channel(self.stream_limits());
        // The task owns the scan, and with it the protected timestamp.
        tokio::spawn(async move { send_pages(scan, reverse, &pages).await });
        Ok(Response::new(stream))
    }

    async fn aggregate(
        &self,
        r: Authorized<pb::AggregateRequest>,
    ) -> Result<Response<ResponseStream<pb::AggregateResponse>>, Status> {
        let options = aggregate_options(r.into_inner())?;
        let (client, memory) = (self.client.clone(), self.memory.clone());
        // No memory for messages: the memory of the groups is already accounted for.
        let limits = StreamLimits { memory: None, ..self.stream_limits() };
        let (messages, stream) = response_channel(limits);
        tokio::spawn(async move { send_aggregate(client, options, memory, &messages).await });
        Ok(Response::new(stream))
    }

    async fn timestamp(
        &self,
        _: Authorized<pb::TimestampRequest>,
    ) -> Result<Response<pb::TimestampResponse>, Status> {
        let ts = self.client.timestamp().await.map_err(status)?;
        Ok(Response::new(pb::TimestampResponse { ts: ts.get() }))
    }

    async fn hold(
        &self,
        r: Authorized<pb::HoldRequest>,
    ) -> Result<Response<pb::HoldResponse>, Status> {
        let pb::HoldRequest { hold_id, at } = r.into_inner();
        let at = match (hold_id, at) {
            (_, Some(at)) => Timestamp(at),
            (0, None) => self.client.timestamp().await.map_err(status)?,
            (_, None) => return Err(invalid("renewing a hold needs its timestamp: set `at`")),
        };
        let id = (hold_id > 0).then_some(hold_id);
        let held = self.client.hold_once(id, at).await.map_err(status)?;
        Ok(Response::new(pb::HoldResponse {
            hold_id: held.id,
            at: at.get(),
            lifetime_ms: u64::try_from(held.lifetime.as_millis()).unwrap_or(u64::MAX),
        }))
    }

    async fn release(
        &self,
        r: Authorized<pb::ReleaseRequest>,
    ) -> Result<Response<pb::ReleaseResponse>, Status> {
        self.client.release_hold(r.into_inner().hold_id).await;
        Ok(Response::new(pb::ReleaseResponse {}))
    }
}
