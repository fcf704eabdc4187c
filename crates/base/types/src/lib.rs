//! The basic types of Isotherm: ids, epochs, key ranges, descriptors, timestamps, requests, loads,
//! limits, settings and the names of metrics.
//!
//! Plain data with its invariants: no I/O, no async runtime and no wire format. All other crates use this
//! one, and it depends on none of them.

pub mod activity;
mod backoff;
pub mod boundary;
mod cluster_version;
mod descriptor;
mod epoch;
mod expiry;
mod fault;
pub mod health;
mod high_water;
mod history_protection;
mod http_port;
mod ids;
mod key_range;
pub mod labels;
pub mod limits;
pub mod load;
mod mark;
pub mod metrics;
mod origin;
mod range_map;
mod redis_settings;
pub mod request;
mod row_change;
mod session;
pub mod settings;
pub mod sizes;
mod timestamp;
mod timing;
mod transaction_size;
mod value_kind;

pub use backoff::Backoff;
pub use cluster_version::ClusterVersion;
pub use descriptor::{RangeDescriptor, ReplicaDescriptor, ReplicaRole, UnknownRole};
pub use epoch::RangeEpoch;
pub use expiry::Expiry;
pub use fault::{Fault, FaultSet, enable_fault_switches, has_fault_switches};
pub use high_water::HighWater;
pub use history_protection::{BEFORE_RECOVERY, HistoryProtection, refusal_before_recovery};
pub use http_port::{HTTP_PORT_OFFSET, default_http_address};
pub use ids::{ClusterId, Incarnation, NodeId, RangeId, ReplicaId};
pub use key_range::{Key, KeyRange, KeyRangeError};
pub use mark::Mark;
pub use origin::Origin;
pub use range_map::{RangeMap, RangeMapError};
pub use redis_settings::{RedisSettings, ScriptAccess};
pub use row_change::RowChange;
pub use session::{REQUEST_SEQ, SessionId, TRANSACTION_SEQ, WriteId, numbered_seq};
pub use timestamp::Timestamp;
pub use timing::RaftTiming;
pub use transaction_size::TransactionSize;
pub use value_kind::ValueKind;
