//! The state of one request of a group, once the others can be answered.

use super::RangeError;
use futures::future::BoxFuture;

/// A request that has ended, or that waits for a transaction without holding up its group.
pub enum Progress<T> {
    /// Its result.
    Done(Result<T, RangeError>),
    /// Ends within the timeout of the request. Send the other results first: the transaction may need one of them.
    Waiting(BoxFuture<'static, Result<T, RangeError>>),
}

impl<T> Progress<T> {
    /// Waits for the result.
    pub async fn finish(self) -> Result<T, RangeError> {
        match self {
            Self::Done(result) => result,
            Self::Waiting(result) => result.await,
        }
    }
}
