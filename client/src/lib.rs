//! The Rust client of Isotherm.
//!
//! A [`Client`] routes every operation to the leader of its range, retries when that is safe, and ensures
//! that a retried write is applied only once. It is cheap to clone and meant to be shared.
//!
//! A program needs only this crate and `tokio`: the types of all arguments and results are exported here. For a
//! cluster with certificates, give the client an [`Identity`], or call [`secure`] for the whole process.
//!
//! ```no_run
#![doc = include_str!("../examples/put_and_get.rs")]
//! ```
//!
//! The folder `client/examples` has this program and others. `isotherm up` starts a cluster for them, and
//! `cargo run --release --example NAME` runs one.
//!
//! | program | shows |
//! |---|---|
//! | `put_and_get` | reads, writes, conditions, and reads in the past |
//! | `counters` | increments by many tasks |
//! | `live_totals` | exact totals and filters while rows are written |
//! | `leaderboard` | totals by group, now and in the past |
//! | `ledger` | transactions with a minimum balance, and a key that expires |
//!
//! | module | content |
//! |---|---|
//! | `request` | reads, writes, batches, transactions, expiry, scans, aggregates: one file each |
//! | `watch` | changes as they happen, and totals that follow them |
//! | `admin` | administration of a cluster: one file per subject |
//! | `client` | the handle, which `request` and `admin` extend by their operations |
//! | `connection` | what all operations share, and single attempts |
//! | `identity` | the certificates or the token of one client |
//! | `route` | the node for the next request to one range |
//! | `router` | cache of range descriptors, leaders and node addresses |
//! | `call_error` | errors of single requests |
//! | `node_link` | long-lived streams to nodes |
//! | `local_node` | the node in whose process a client runs |
//! | `caller_deadline` | the time that the caller of that node has left |
//! | `session` | identities of writes, for deduplication |
//! | `shared_lookup` | lookups shared by concurrent callers |
//! | `shared_reads` | requests shared by concurrent reads of a key |
//! | `relays` | the node through which a hot key is read |
//! | `recent_rows` | rows for reads that accept staleness |
//! | `retry` | pauses between attempts, and the retry budget |
//! | `tracer` | where the time of an operation goes |

mod admin;
mod call_error;
mod caller_deadline;
mod client;
mod connection;
mod error;
#[cfg(test)]
mod fuzz_tests;
mod identity;
mod if_dropped;
mod limits;
mod local_node;
mod node_link;
mod node_routes;
mod options;
mod query_tag;
mod recent_rows;
mod relays;
mod request;
mod retry;
mod retry_budget;
mod route;
mod router;
mod session;
mod shared_lookup;
mod shared_reads;
mod size_limit;
mod throttle;
mod tracer;
mod watch;

// Types of arguments and results.
pub use isotherm_types::activity::{Figures, Latency};
pub use isotherm_types::load::Rates;
pub use isotherm_types::request::Write;
pub use isotherm_types::{
    ClusterId, ClusterVersion, Key, KeyRange, KeyRangeError, NodeId, RangeDescriptor, RangeEpoch,
    RangeId, ReplicaDescriptor, ReplicaId, ReplicaRole, Timestamp, UnknownRole, ValueKind,
};

// Types of other libraries, so that a program need not depend on the same versions of them.
#[doc(no_inline)]
pub use {bytes::Bytes, futures::future::BoxFuture, num_bigint::BigInt, tokio::sync::Semaphore};

pub use admin::{
    ActivityColumn, ActivityHistory, Admin, BackupPiece, ClusterEvent, ClusterHealth,
    ClusterStatus, Decision, Diagnosis, Explanation, Finding, HotKey, HotPrefix, HotRange,
    HotReport, Index, IndexState, KeySample, LoadColumn, LoadEvent, LoadHistory, Member,
    MetaMember, NodeIntent, NodeState, NodeStatus, Operation, OperationKind, OperationState,
    ProcessKind, ProcessVersion, RangeIndex, RangeLoad, RangeLocation, Redundancy,
    ReloadedCertificates, ReplicaChecksum, ReplicaCount, Rule, Setting, SpanLoad, TransactionWaits,
    UpgradeStatus, User, UserToken, ZoneSurvival, Zones,
};
pub use admin::{Erasure, ErasureProgress, ErasureWait};
pub use admin::{HealthView, ProcessHealth, QueryId, QueryList, RunningQuery};
pub use admin::{StatementCost, StatementList};
#[doc(hidden)]
pub use caller_deadline::{has_met_overload, is_deadline_exceeded, with_caller, with_deadline};
pub use client::Client;
pub use error::{ClientError, ErrorKind};
pub use identity::Identity;
pub use isotherm_aggregate as aggregate;
pub use isotherm_net::{CertificateError, Grant, Right, secure};
#[doc(hidden)]
pub use isotherm_values as values;
#[doc(hidden)]
pub use local_node::{EarlyTimestamp, LocalNode};
pub use options::ClientOptions;
#[doc(hidden)]
pub use query_tag::QueryTag;
pub use request::{
    Action, ActionResult, AggregateOptions, AggregateProgress, Aggregated, AggregatedGroups,
    BulkPace, CasOutcome, ColumnWork, Deleted, Entry, EntryPage, FailedGuard, GuardReason, Holding,
    Incremented, ProtectedTimestamp, QueryResult, QueryStream, QuerySummary, QueryWarning,
    RangeWork, RequestId, Row, Scan, ScanOptions, ScanPage, Seen, Sql, SqlValue, TransactOptions,
    TransactOutcome, Transacted, Transaction, Ttl, WriteResult,
};
#[doc(hidden)]
pub use request::{
    Concurrent, DeleteKind, DeleteProgress, PlanReader, PlanResult, QueryPool, RoutedStep,
    RowReader, StatementMemory, StepResponse, check_transactions,
};
pub use request::{Executed, Insert, RowOutcome};
pub use size_limit::SizeLimit;
pub use tracer::{Trace, TracePart, Tracer};
#[doc(hidden)]
pub use watch::Backlog;
pub use watch::{
    Change, ChangeKind, Changes, LiveAggregate, LiveQuery, Watch, WatchOptions, WatchStart,
};
#[doc(hidden)]
pub use watch::{Refresh, WatchPool};
