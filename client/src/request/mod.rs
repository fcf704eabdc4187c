//! The data operations of a client, one file per kind.

mod action;
mod aggregate;
mod batch;
mod bulk;
mod coordinator;
mod delete_span;
mod execute;
mod expiry;
mod front_end;
mod guarded;
mod identity;
mod insert;
mod leader;
mod part_attempt;
mod partials;
mod parts;
mod plans;
mod protected_timestamp;
mod query_memory;
#[cfg(test)]
mod query_memory_tests;
mod read;
mod read_many;
mod results;
mod scan;
mod sql;
mod sql_progress;
mod sql_value;
mod status;
mod step;
mod transact;
mod transact_many;
mod transaction;
mod types;
mod write;

pub(crate) use leader::Target;
pub(crate) use read::unexpected_response;
pub(crate) use scan::{entry_of, rest};
pub(crate) use sql::{COLLECTED_BYTES_MAX, SILENCE_MAX, silent, summary_of, values_of};
pub(crate) use status::error_of;

pub use action::Action;
pub use aggregate::{AggregateOptions, Aggregated, AggregatedGroups};
pub use bulk::BulkPace;
pub use delete_span::{DeleteKind, DeleteProgress};
pub use execute::Executed;
pub use expiry::Ttl;
pub use insert::{Insert, RowOutcome};
pub use plans::{PlanReader, PlanResult};
pub use protected_timestamp::{Holding, ProtectedTimestamp};
pub use query_memory::{QueryPool, StatementMemory};
pub use read_many::RowReader;
pub use scan::Scan;
pub use sql::{QueryResult, QueryStream, QuerySummary, QueryWarning, Sql};
pub use sql_value::SqlValue;
pub use step::{RoutedStep, StepResponse};
pub use transact::{FailedGuard, GuardReason, Seen, TransactOptions, TransactOutcome};
pub use transact_many::{Concurrent, check_transactions};
pub use transaction::{Transacted, Transaction};
pub use types::{
    ActionResult, AggregateProgress, CasOutcome, ColumnWork, Deleted, Entry, EntryPage,
    Incremented, RangeWork, RequestId, Row, ScanOptions, ScanPage, WriteResult,
};
