//! The data operations of a client, one file per kind.

mod aggregate;
mod batch;
mod bulk;
mod coordinator;
mod identity;
mod partials;
mod protected_timestamp;
mod read;
mod scan;
mod types;
mod write;

pub use aggregate::{AggregateOptions, Aggregated, AggregatedGroups};
pub use bulk::BulkPace;
pub use protected_timestamp::{Holding, ProtectedTimestamp};
pub use scan::Scan;
pub use types::{
    AggregateProgress, CasOutcome, Deleted, Incremented, RangeWork, RequestId, Row, ScanOptions,
    ScanPage, WriteResult,
};
