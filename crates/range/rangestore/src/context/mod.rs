//! Services that all replicas of a node share: engines, network, clocks, limits and events.
//!
//! | file | what |
//! |---|---|
//! | `store_context.rs` | the services, one field each |
//! | `options.rs`, `error.rs` | options of a store; errors of ranges and of the store |
//! | `progress.rs` | requests that wait without holding up their group |
//! | `oracle_client.rs`, `oracle_lease.rs` | timestamps of the meta service; when they need no quorum |
//! | `enforcement.rs`, `row_rules.rs` | checks requests against the declared tables; what one operation may do to a row |
//! | `rounds.rs` | lets the ranges propose together |
//! | `clock.rs` | time since the store was opened, and whether leases can be trusted |
//! | `safe_point.rs` | the oldest timestamp that can be read |
//! | `data_flushes.rs` | flushes of the data engine, numbered to detect lost ones |
//! | `disk_budget.rs`, `peer_free_space.rs` | the free disk space of this node, and of others |
//! | `write_stall.rs` | whether a write to the data engine may block |
//! | `span_table.rs`, `claims.rs` | which range owns which keys; who may create or destroy a replica |
//! | `slices.rs` | runs the slices of long reads |
//! | `liveness.rs` | which nodes respond |
//! | `store_method.rs` | requests between stores, with their numbers on the wire |
//! | `payload.rs` | the two forms of their payloads |
//! | `vote_checks.rs` | asks the followers of many ranges at once whether they recognize their leaders |
//! | `watchers.rs`, `wakes.rs` | for watches: the requests that wait for a change; the ranges that have woken |
//! | `synced_records.rs` | small synced records of replicas |
//! | `events.rs` | events for the node's heartbeat |
//!
//! This module knows neither replicas nor the store.

mod claims;
mod clock;
mod compactions;
mod data_flushes;
mod disk_budget;
mod enforcement;
mod erasure_watches;
mod error;
mod events;
mod liveness;
mod options;
mod oracle_client;
mod oracle_lease;
mod payload;
mod peer_free_space;
mod progress;
mod rounds;
mod row_rules;
mod safe_point;
mod slices;
mod span_table;
mod store_context;
mod store_method;
mod synced_records;
mod totals;
mod vote_checks;
mod wakes;
mod watchers;
mod write_stall;

pub use claims::{Claim, Claims};
pub use clock::Clock;
pub use data_flushes::DataFlushes;
pub use disk_budget::{DiskBudget, Floor, Purpose, Reservation, Shortage, disk_margin};
pub use enforcement::Enforcement;
pub use erasure_watches::{ErasureWatch, ErasureWatches};
pub use error::{RangeError, StoreError, Wait};
pub use events::{Events, StoreEvent};
pub use liveness::{LivenessChange, Ping, StoreLiveness};
pub use options::{FreeSpace, StoreOptions, StoreTuning};
pub use oracle_client::{EarlyTimestamp, OracleClient, OracleError, TimestampSource};
pub use payload::{Payload, decode_message, decode_payload, encode_payload};
pub use peer_free_space::PeerFreeSpace;
pub use progress::Progress;
pub use rounds::{BaseTime, Rounds};
pub use safe_point::{RECORD as SAFE_POINT_RECORD, SafePoint};
pub use slices::run_slice;
pub use span_table::{SpanOverlap, SpanTable};
pub use store_context::{Repairs, StoreContext};
pub use store_method::StoreMethod;
pub use totals::SharedTotals;
pub use vote_checks::{VoteCheck, VoteChecks, answer_vote_checks};
pub use wakes::{WakePosition, Wakes};
pub use watchers::Watchers;
pub use write_stall::WriteStall;
