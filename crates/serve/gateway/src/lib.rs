//! Serves clients that do not route: any node accepts any key.
//!
//! A front end, such as [`grpc`], identifies the sender and converts messages. The rest is the same for every protocol:
//!
//! 1. the bytes of a request count toward the [`RequestMemory`] while they arrive;
//! 2. it becomes a typed [`request`], which names the role and the keys that it needs;
//! 3. [`Authorized::new`] checks those, and records the use of audited keys;
//! 4. the [`Gateway`], which takes only authorized requests, checks their limits and executes them;
//! 5. long results go through a [`ResponseStream`], which is bounded in bytes and time.

mod authorize;
mod contention;
mod current_tables;
mod declarations;
mod definitions;
mod dml;
mod error;
mod execute;
mod explain;
pub mod grpc;
mod hashes;
mod live;
mod memory;
mod own_rows;
mod pools;
pub mod request;
mod responses;
mod row_queues;
mod running;
mod samples;
mod spans;
mod spill;
mod sql;
mod sql_ahead;
mod sql_check;
mod sql_step;
mod statement_costs;
mod statement_text;
mod streams;
mod table_writes;
mod tables;
mod typed;
mod watches;
mod write_kind;

use isotherm_types::metrics;

pub use authorize::Authorized;
pub use contention::{Conflict, Contention};
pub use declarations::Declarations;
pub use dml::{
    Block, CopyIn, IN_PARTS_SETTING, Isolation, PreparedWrite, Progress, Savepoint, WriteOptions,
    Written,
};
pub use error::GatewayError;
pub use execute::{Gateway, ReadMemory, TtlSet};
pub use isotherm_plan::value::{Value as SqlValue, Zones};
pub use isotherm_sql::dml::{
    StatementKind, WRITE_BYTES_MAX, WRITE_PARAMETERS_MAX, split_statements,
};
pub use isotherm_sql::{Postgres, TableSearch};
pub use isotherm_table_writer::{
    Commit, OldRow, OverLimit, ROWS_MAX, ReadGuard, Refusal, RowChange,
};
pub use memory::{BUSY_PAUSE, CallMemory, RequestMemory};
pub use responses::{ResponseSender, ResponseStream, StreamLimits, response_channel};
pub use running::{Running, RunningQueries};
pub use spans::{DeletePrefixes, DeleteProgress};
pub use sql::{SqlRequest, SqlRun, SqlSummary, authorize_statement};
pub use statement_costs::StatementCost;
pub use statement_text::PACER_CHECKPOINT;
pub use streams::{AggregateMessage, ScanMessage, StreamMessage};
pub use table_writes::Inserted;
pub use typed::{TypedPage, TypedResult};
