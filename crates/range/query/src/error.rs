//! Errors of queries.

use isotherm_aggregate::AggregateError;
use std::time::Duration;

/// Why a query, or a part of it, has no result. `E` is the error of the [`RowSource`](crate::RowSource).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QueryError<E> {
    /// The rows cannot be read here.
    #[error(transparent)]
    Read(E),
    /// Too many queries wait. Nothing was read.
    #[error("overloaded: try again later")]
    Busy {
        /// Time after which the caller should try again.
        retry_after: Duration,
    },
    /// The rows were read, and have no result under this query.
    #[error(transparent)]
    Aggregate(AggregateError),
    /// An internal error of this process.
    #[error("internal: {0}")]
    Internal(String),
}
