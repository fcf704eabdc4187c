//! The executor of queries: computes SQL plans and aggregates over the ranges of one node, next to their rows, so that only
//! partial results are sent. Other systems call it the coprocessor.
//!
//! | file | what |
//! |---|---|
//! | `executor.rs`, `admission.rs` | [`Executor`]: how many queries run, and how many wait |
//! | `plan_memory.rs` | [`PlanMemory`]: limits the memory of plans, which can contain the tables of joins |
//! | `reader.rs` | reads the parts of a [`Query`] slice by slice, large ones in parallel |
//! | `repeated.rs` | [`Repeatable`]: a query that kept totals may answer |
//! | `slice.rs`, `slice_budget.rs` | [`Slice`]: folds rows until a time budget is spent |
//! | `stride.rs` | how many rows a slice evaluates at once |
//! | `partial_fold.rs` | the fold that one thread continues until it is sent |
//! | `results.rs`, `gather.rs` | merges the partial results that are complete at about the same time |
//! | `row_source.rs` | [`RowSource`]: where the rows come from; the range store implements it |
//! | `result_sink.rs` | [`ResultSink`]: where the results go; the gRPC layer implements it |
//! | `limits.rs` | all limits |
//!
//! Each slice takes about 20 ms of CPU time, with its own leadership check (read index) and its own snapshot of the
//! rows. All slices of a query read at the same timestamp, so the result does not depend on the slicing, no
//! snapshot is kept for long, and many queries share the scan threads fairly. If a slice cannot be read (the
//! range was split, or the leader changed), the rest of the part is refused, and the caller requests it from
//! the current leader.
//!
//! Partial results count toward a budget until they are sent. When the budget is half full, queries do not wait for memory.
//! They send small pieces instead, and continue to read only after those are sent.

mod admission;
mod error;
mod executor;
#[cfg(test)]
mod executor_tests;
mod gather;
mod limits;
mod partial_fold;
mod plan_memory;
mod query;
mod reader;
mod repeated;
mod result_sink;
mod results;
mod row_source;
mod slice;
mod slice_budget;
mod stride;

use isotherm_types::metrics;

pub use error::QueryError;
pub use executor::Executor;
pub use plan_memory::PlanMemory;
pub use query::{Part, Query, UserShare};
pub use repeated::Repeatable;
pub use result_sink::ResultSink;
pub use results::{Results, ScanReason, Work};
pub use row_source::{ColumnRead, Indexed, RowSource};
pub use slice::{Slice, SliceResult};
pub use slice_budget::SliceBudget;
