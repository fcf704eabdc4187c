//! Independent transactions in one call. `parts.rs` sends them.

use super::action::Action;
use super::transact::{TransactOptions, TransactOutcome};
use crate::client::Client;
use crate::{ClientError, ErrorKind};
use futures::future::{BoxFuture, Join, Ready, join, ready};
use futures::stream::FuturesUnordered;
use futures::{Stream, StreamExt};
use isotherm_types::limits::{REQUEST_BYTES_MAX, TRANSACTIONS_MAX, TRANSACTIONS_OPS_MAX};
use parking_lot::Mutex;
use std::iter::Enumerate;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::vec;

/// Most futures that begin before the task yields, because thousands would keep its thread from others for too long.
const BEGUN_AT_ONCE: usize = 256;

/// Runs futures all at once, and gives each output with its position as soon as it is there. For the gateway of a node; not a
/// stable API.
#[doc(hidden)]
pub struct Concurrent<'a, T> {
    waiting: Enumerate<vec::IntoIter<BoxFuture<'a, T>>>,
    running: FuturesUnordered<Join<Ready<usize>, BoxFuture<'a, T>>>,
}

impl<'a, T> FromIterator<BoxFuture<'a, T>> for Concurrent<'a, T> {
    fn from_iter<I: IntoIterator<Item = BoxFuture<'a, T>>>(work: I) -> Self {
        let waiting = Vec::from_iter(work).into_iter().enumerate();
        Self { waiting, running: FuturesUnordered::new() }
    }
}

impl<T> Stream for Concurrent<'_, T> {
    type Item = (usize, T);

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<(usize, T)>> {
        let Self { waiting, running } = self.get_mut();
        match running.poll_next_unpin(context) {
            Poll::Pending | Poll::Ready(None) if waiting.len() > 0 => {
                running.extend(waiting.take(BEGUN_AT_ONCE).map(|(at, one)| join(ready(at), one)));
                context.waker().wake_by_ref();
                Poll::Pending
            }
            other => other,
        }
    }
}

/// Checks the limits for `count` transactions that have `ops` operations and `bytes` together. For the gateway of a node; not a
/// stable API.
#[doc(hidden)]
pub fn check_transactions(count: usize, ops: usize, bytes: usize) -> Result<(), ClientError> {
    let limits = [
        (count, TRANSACTIONS_MAX, "transactions"),
        (ops, TRANSACTIONS_OPS_MAX, "operations"),
        (bytes, REQUEST_BYTES_MAX, "bytes of keys and values"),
    ];
    let Some((found, max, what)) = limits.into_iter().find(|(found, max, _)| found > max) else {
        return Ok(());
    };
    let why = format!(
        "the request has {found} {what}, and the limit is {max}: send fewer transactions at a time"
    );
    Err(ClientError::new(ErrorKind::TooLarge, why))
}

impl Client {
    /// Runs independent transactions as [`Client::transact_with`] does, and returns the outcome of each. They run concurrently, so
    /// any of them may take effect first, and none fails because of another.
    ///
    /// The call itself only fails above 5,000 transactions, 50,000 actions or 8 MiB, and has then written nothing.
    ///
    /// ```no_run
    /// # use isotherm_client::{Action, Client, ClientError, TransactOptions};
    /// # async fn example(client: Client) -> Result<(), ClientError> {
    /// let spend = |name: &str| (vec![Action::add(format!("credit/{name}"), -1).min(0)], TransactOptions::default());
    /// for outcome in client.transact_many(vec![spend("ada"), spend("bob")]).await? {
    ///     println!("{outcome:?}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn transact_many(
        &self,
        transactions: Vec<(Vec<Action>, TransactOptions)>,
    ) -> BoxFuture<'_, Result<Vec<Result<TransactOutcome, ClientError>>, ClientError>> {
        Box::pin(async move {
            let actions = || transactions.iter().flat_map(|(actions, _)| actions);
            check_transactions(
                transactions.len(),
                actions().count(),
                actions().map(Action::size_bytes).sum(),
            )?;
            let outcomes = Mutex::new(Vec::with_capacity(transactions.len()));
            let ended = |at: usize, outcome: Result<TransactOutcome, ClientError>| {
                outcomes.lock().push((at, outcome));
            };
            self.transact_each(transactions, &ended).await;
            let mut outcomes = outcomes.into_inner();
            outcomes.sort_unstable_by_key(|(at, _)| *at);
            Ok(outcomes.into_iter().map(|(_, outcome)| outcome).collect())
        })
    }
}
