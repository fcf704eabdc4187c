//! The range store: all replicas that one node hosts.
//!
//! | module | what |
//! |---|---|
//! | `inspect` | the replicas in the directory of a node that has ended |
//! | `store` | all replicas of one node: opening, starting and ending them, administration of ranges |
//! | `replica` | one replica: its consensus instance, proposals, reads, snapshots |
//! | `context` | services that all replicas of a node share |
//! | `load` | counts what each range does, and samples its keys |
//! | `stage_timer` | where the time of a request goes, for those that ask |
//! | `metrics` | names of the metrics |
//!
//! Imports run one way, from the top of this table to the bottom (`crates/testing/testkit/tests/imports.rs`).
//!
//! Consensus itself is in `isotherm_raft`; log entries and apply are in `isotherm_rangestate`.

mod context;
mod faults;
#[cfg(test)]
mod fuzz_tests;
pub mod inspect;
mod load;
mod metrics;
mod replica;
pub mod sizes;
mod stage_timer;
mod store;
#[cfg(test)]
mod testing;

pub use context::{
    EarlyTimestamp, FreeSpace, OracleError, Progress, RangeError, Repairs, SpanOverlap, StoreError,
    StoreEvent, StoreOptions, StoreTuning, TimestampSource, Wait, WakePosition, disk_margin,
};
pub use isotherm_rangestate::command::{OpResult, Refusal, WriteOp, WriteOutcome, WriteRequest};
pub use isotherm_rangestate::ops::Op;
pub use isotherm_rangestate::state::{AppliedEntry, observe_applied_entries};
pub use replica::{
    ChangePage, ChangeRead, Page, PageRead, PointRead, Quiet, RangeWaits, ReplicaStatus,
    StatusVersion, Unfinished,
};
pub use stage_timer::{Stage, StageTimer};
pub use store::{
    Awaited, DeletedPage, ErasureOrder, ErasureWait, ForcedRange, HeldRequests, LoadMeter,
    RangeAdmin, RangeLoadRates, SpanDelete, Store, StoreSnapshot, Sweeps, distrust_all, start_over,
};
