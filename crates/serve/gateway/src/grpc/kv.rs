//! The service `isotherm.v1`, for clients that do not route: any node accepts any key.

use super::call::{Malformed, Reply, authorize, read_between};
use super::kv_convert::{
    aggregate_options, batch_write, cas_response, key_value, request_id, scan_options, value_type,
    write_outcomes,
};
use super::live::Live;
use super::refusal::{invalid, refused};
use super::{execute, insert, query, transact, transact_many, watch};
use crate::execute::{Gateway, TtlSet};
use crate::request::{
    Access, Batch, Get, GetMany, GetTtl, Hold, Now, Release, SetTtl, UsesData, WriteOne,
};
use crate::responses::ResponseStream;
use crate::streams::{ScanMessage, StreamMessage};
use crate::write_kind::OTHER_REQUEST;
use isotherm_client::{AggregateOptions, Deleted, Entry, Incremented, Ttl, Write, WriteResult};
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::kv_server::Kv;
use isotherm_transport::Principal;
use isotherm_types::{Key, KeyRange, Timestamp};
use prost::Message;
use std::time::Duration;
use tonic::{Request, Response, Status};

/// The implementation of `isotherm.v1.Kv`.
#[derive(Clone)]
pub struct KvGateway(Gateway, Live);

impl KvGateway {
    /// Its clones share their live totals.
    pub fn new(gateway: Gateway) -> Self {
        Self(gateway, Live::default())
    }
}

#[tonic::async_trait]
impl Kv for KvGateway {
    type ScanStream = ResponseStream<pb::ScanPage, Status>;
    type AggregateStream = ResponseStream<pb::AggregateResponse, Status>;
    type QueryStream = ResponseStream<pb::QueryResponse, Status>;
    type ExecuteStream = execute::Results;
    type WatchStream = ResponseStream<pb::WatchResponse, Status>;
    type TransactEachStream = transact_many::Outcomes;
    type WatchAggregateStream = Self::AggregateStream;
    type WatchQueryStream = Self::QueryStream;

    async fn get(&self, r: Request<pb::GetRequest>) -> Reply<pb::GetResponse> {
        let request = authorize(r, |r| {
            let max_staleness = Duration::from_millis(r.max_staleness_ms.into());
            Ok(Get { key: r.key, at: r.at.map(Timestamp), max_staleness })
        })?;
        Ok(Response::new(get_response(self.0.get(request).await?)))
    }

    async fn get_many(&self, r: Request<pb::GetManyRequest>) -> Reply<pb::GetManyResponse> {
        let request = authorize(r, |r| Ok(GetMany { keys: r.keys, at: r.at.map(Timestamp) }))?;
        let (at, rows) =
            self.0.get_many(request, |row| get_response(row.clone()).encoded_len() + 8).await?;
        let values = rows.into_iter().map(get_response).collect();
        Ok(Response::new(pb::GetManyResponse { at: at.get(), values }))
    }

    async fn put(&self, r: Request<pb::PutRequest>) -> Reply<pb::PutResponse> {
        let request = authorize(r, |r| {
            one(Write::put(r.key, r.value), r.ttl_ms, &r.request_id, r.request_since)
        })?;
        match self.0.write(request).await? {
            WriteResult::Put { ts } => Ok(Response::new(pb::PutResponse { ts: ts.get() })),
            _ => Err(invalid(OTHER_REQUEST)),
        }
    }

    async fn delete(&self, r: Request<pb::DeleteRequest>) -> Reply<pb::DeleteResponse> {
        let request = authorize(r, |r| {
            one(
                pb::DeleteWrite { key: r.key, written_at: r.written_at },
                None,
                &r.request_id,
                r.request_since,
            )
        })?;
        match self.0.write(request).await? {
            WriteResult::Deleted(Deleted { ts, existed }) => {
                Ok(Response::new(pb::DeleteResponse { ts: ts.get(), existed }))
            }
            _ => Err(invalid(OTHER_REQUEST)),
        }
    }

    async fn compare_and_set(
        &self,
        r: Request<pb::CompareAndSetRequest>,
    ) -> Reply<pb::CompareAndSetResponse> {
        let request = authorize(r, |r| {
            one(
                pb::CompareAndSetWrite {
                    key: r.key,
                    expected: r.expected,
                    value: r.value,
                    ttl_ms: None,
                },
                r.ttl_ms,
                &r.request_id,
                r.request_since,
            )
        })?;
        match self.0.write(request).await? {
            WriteResult::Cas(outcome) => Ok(Response::new(cas_response(outcome))),
            _ => Err(invalid(OTHER_REQUEST)),
        }
    }

    async fn increment(&self, r: Request<pb::IncrementRequest>) -> Reply<pb::IncrementResponse> {
        let request = authorize(r, |r| {
            one(Write::incr(r.key, r.amount), r.ttl_ms, &r.request_id, r.request_since)
        })?;
        match self.0.write(request).await? {
            WriteResult::Incremented(Incremented { ts, value }) => {
                Ok(Response::new(pb::IncrementResponse { ts: ts.get(), value }))
            }
            _ => Err(invalid(OTHER_REQUEST)),
        }
    }

    async fn batch(&self, r: Request<pb::BatchRequest>) -> Reply<pb::BatchResponse> {
        let outcomes = self.0.batch(authorize(r, batch)?).await?;
        let complete = outcomes.iter().all(Result::is_ok);
        Ok(Response::new(pb::BatchResponse { outcomes: write_outcomes(outcomes), complete }))
    }

    async fn transact(&self, r: Request<pb::TransactRequest>) -> Reply<pb::TransactResponse> {
        let skip_results = r.get_ref().skip_results;
        let outcome = self.0.transact(authorize(r, transact::request)?).await?;
        transact::response(outcome, skip_results).map(Response::new)
    }

    async fn transact_many(
        &self,
        r: Request<pb::TransactManyRequest>,
    ) -> Reply<pb::TransactManyResponse> {
        Ok(Response::new(transact_many::Transactions::of(r)?.run(&self.0).await))
    }

    async fn transact_each(
        &self,
        r: Request<pb::TransactManyRequest>,
    ) -> Reply<Self::TransactEachStream> {
        Ok(Response::new(transact_many::Transactions::of(r)?.start(self.0.clone())))
    }

    async fn ttl(&self, r: Request<pb::TtlRequest>) -> Reply<pb::TtlResponse> {
        let request = authorize(r, |r| Ok(GetTtl(r.key)))?;
        Ok(Response::new(match self.0.ttl(request).await? {
            Ttl::Absent => pb::TtlResponse::default(),
            Ttl::Never => pb::TtlResponse { found: true, ttl_ms: None, expires_at: None },
            Ttl::Expires { at, remaining, .. } => pb::TtlResponse {
                found: true,
                ttl_ms: Some(u64::try_from(remaining.as_millis()).unwrap_or(u64::MAX)),
                expires_at: Some(at.get()),
            },
            _ => return Err(refused(pb::Reason::Internal, "a deadline of an unknown kind")),
        }))
    }

    async fn expire(&self, r: Request<pb::ExpireRequest>) -> Reply<pb::ExpiryResponse> {
        let request =
            authorize(r, |r| set_ttl(r.key, Some(r.ttl_ms), &r.request_id, r.request_since))?;
        Ok(Response::new(expiry_response(self.0.set_ttl(request).await?)))
    }

    async fn persist(&self, r: Request<pb::PersistRequest>) -> Reply<pb::ExpiryResponse> {
        let request = authorize(r, |r| set_ttl(r.key, None, &r.request_id, r.request_since))?;
        Ok(Response::new(expiry_response(self.0.set_ttl(request).await?)))
    }

    async fn scan(&self, r: Request<pb::ScanRequest>) -> Reply<Self::ScanStream> {
        let request = authorize(r, |r| {
            let read = read_between(&r.start_key, &r.end_key);
            scan_options(r).map_err(|why| Malformed { uses: vec![read], why })
        })?;
        Ok(Response::new(self.0.scan(request)?))
    }

    async fn aggregate(&self, r: Request<pb::AggregateRequest>) -> Reply<Self::AggregateStream> {
        let gateway = self.0.for_sender(&Principal::of(&r));
        Ok(Response::new(gateway.aggregate(authorize(r, aggregate)?)?))
    }

    async fn query(&self, r: Request<pb::QueryRequest>) -> Reply<Self::QueryStream> {
        Ok(Response::new(query::start(self.0.clone(), r)))
    }

    async fn insert(&self, r: Request<pb::InsertRequest>) -> Reply<pb::InsertResponse> {
        insert::run(&self.0, r).await.map(Response::new)
    }

    async fn execute(&self, r: Request<pb::ExecuteRequest>) -> Reply<Self::ExecuteStream> {
        execute::start(self.0.clone(), r).map(Response::new)
    }

    async fn watch(&self, r: Request<pb::WatchRequest>) -> Reply<Self::WatchStream> {
        Ok(Response::new(watch::start(&self.0, authorize(r, watch::options)?)?))
    }

    async fn watch_aggregate(
        &self,
        r: Request<pb::AggregateRequest>,
    ) -> Reply<Self::AggregateStream> {
        let sender = Principal::of(&r);
        Ok(Response::new(self.1.aggregate(&self.0, authorize(r, aggregate)?, &sender)?))
    }

    async fn watch_query(&self, r: Request<pb::QueryRequest>) -> Reply<Self::QueryStream> {
        let sender = Principal::of(&r);
        Ok(Response::new(self.1.query(&self.0, r.into_inner(), sender).await?))
    }

    async fn timestamp(&self, r: Request<pb::TimestampRequest>) -> Reply<pb::TimestampResponse> {
        let ts = self.0.timestamp(authorize(r, |_| Ok(Now))?).await?;
        Ok(Response::new(pb::TimestampResponse { ts: ts.get() }))
    }

    async fn hold(&self, r: Request<pb::HoldRequest>) -> Reply<pb::HoldResponse> {
        let request = authorize(r, |r| {
            Ok(Hold { id: (r.hold_id > 0).then_some(r.hold_id), at: r.at.map(Timestamp) })
        })?;
        let (at, held) = self.0.hold(request).await?;
        Ok(Response::new(pb::HoldResponse {
            hold_id: held.id,
            at: at.get(),
            lifetime_ms: u64::try_from(held.lifetime.as_millis()).unwrap_or(u64::MAX),
        }))
    }

    async fn release(&self, r: Request<pb::ReleaseRequest>) -> Reply<pb::ReleaseResponse> {
        self.0.release(authorize(r, |r| Ok(Release(r.hold_id)))?).await;
        Ok(Response::new(pb::ReleaseResponse {}))
    }
}

fn one(
    write: impl Into<Write>,
    ttl_ms: Option<u64>,
    id: &[u8],
    since: Option<u64>,
) -> Result<WriteOne, Malformed> {
    let mut one =
        WriteOne { write: write.into(), ttl: ttl_ms.map(Duration::from_millis), id: None };
    one.id = request_id(id, since).map_err(|why| Malformed { uses: one.uses(), why })?;
    Ok(one)
}

fn aggregate(r: pb::AggregateRequest) -> Result<AggregateOptions, Malformed> {
    let read = read_between(&r.start_key, &r.end_key);
    aggregate_options(r).map_err(|why| Malformed { uses: vec![read], why })
}

fn batch(r: pb::BatchRequest) -> Result<Batch, Malformed> {
    let mut batch = Batch { writes: Vec::with_capacity(r.writes.len()), id: None };
    let mut writes = r.writes.into_iter().map(batch_write);
    let converted = writes.try_for_each(|write| write.map(|write| batch.writes.push(write)));
    if let Err(why) = converted {
        let rest = writes
            .map(|write| write.map_or(KeyRange::all(), |(write, _)| KeyRange::point(write.key())));
        let mut uses = batch.uses();
        uses.extend([KeyRange::all()].into_iter().chain(rest).map(|keys| (Access::Write, keys)));
        return Err(Malformed { uses, why });
    }
    let id = request_id(&r.request_id, r.request_since);
    batch.id = id.map_err(|why| Malformed { uses: batch.uses(), why })?;
    Ok(batch)
}

fn set_ttl(
    key: Key,
    ttl_ms: Option<u64>,
    id: &[u8],
    since: Option<u64>,
) -> Result<SetTtl, Malformed> {
    let mut set = SetTtl { key, ttl: ttl_ms.map(Duration::from_millis), id: None };
    set.id = request_id(id, since).map_err(|why| Malformed { uses: set.uses(), why })?;
    Ok(set)
}

fn expiry_response(TtlSet { ts, existed, had_deadline }: TtlSet) -> pb::ExpiryResponse {
    pb::ExpiryResponse { ts: ts.get(), existed, had_deadline }
}

fn get_response(row: Option<Entry>) -> pb::GetResponse {
    match row {
        Some(row) => pb::GetResponse {
            found: true,
            value: row.value,
            ts: row.ts.get(),
            expires_at: row.expires_at.map(Timestamp::get),
            value_type: value_type(row.kind).into(),
        },
        None => pb::GetResponse::default(),
    }
}

impl StreamMessage for pb::ScanPage {
    type Error = Status;

    fn bytes(&self) -> usize {
        self.encoded_len()
    }
}

impl ScanMessage for pb::ScanPage {
    fn page(at: Timestamp, rows: Vec<(Key, Entry)>, resume_key: Option<Key>) -> Self {
        Self { at: at.get(), rows: rows.into_iter().map(key_value).collect(), resume_key }
    }
}
