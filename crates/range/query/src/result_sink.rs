//! Where the results of a query go.

use crate::{QueryError, Results};

/// The caller of a query. `E` is the error of the [`RowSource`](crate::RowSource).
pub trait ResultSink<E>: Send + Sync {
    /// Sends results, and waits while the caller reads slowly. Returns whether the caller still reads.
    fn send(&self, results: Results<E>) -> impl Future<Output = bool> + Send;

    /// Ends the query with an error.
    fn fail(&self, error: QueryError<E>) -> impl Future<Output = ()> + Send;

    /// Tells the caller that the query is alive, unless other messages wait for the caller. `is_waiting`:
    /// reading has not started yet.
    fn keep_alive(&self, is_waiting: bool);

    /// Waits until the caller is gone.
    fn closed(&self) -> impl Future<Output = ()> + Send;

    /// Size of the refusal of a part when it is sent, in bytes.
    fn refusal_bytes(&self, error: &QueryError<E>) -> usize;
}
