//! The interface between workloads and a store. Workloads run on a cluster, and in the tests of this
//! crate on a store in memory with selectable defects.

use std::collections::BTreeMap;
use std::future::Future;

use futures::future::BoxFuture;
use futures::future::join_all;
use isotherm_client::Client;
use isotherm_types::KeyRange;

use crate::sql_joins::{self, JoinForm};
use crate::transaction::{Change, Decision, Method, Row, Sending, Snapshot, Step};

/// Error of an operation.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OpError {
    /// Certainly not applied, now or later.
    #[error("{0}")]
    Definite(String),
    /// Certainly not applied, because the request itself is invalid or too large.
    #[error("{0}")]
    Rejected(String),
    /// May have been applied, or may be later.
    #[error("{0}")]
    Unknown(String),
}

/// Result of a compare-and-set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CasResult {
    /// Whether the new value was set.
    pub applied: bool,
    /// Whether `current` is known: a retry after a lost response may not return it.
    pub is_current_known: bool,
    /// Value found instead of the expected one; meaningful only if `applied` is false.
    pub current: Option<String>,
}

/// Count and sum of the rows of a span.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Totals {
    /// Number of rows whose value is a number; others are not counted.
    pub rows: u64,
    /// Sum of their values.
    pub total: i64,
    /// Number of rows and sum by the first bytes of the key, if requested.
    pub groups: Option<BTreeMap<String, (u64, i64)>>,
}

/// One client of a store under test. Operations on single keys are linearizable; scans and totals
/// read all keys at one point in time.
///
/// # To ensure correctness
/// An implementation returns [`OpError::Definite`] and [`OpError::Rejected`] only if the operation is never
/// applied, and [`OpError::Unknown`] in all other cases.
pub trait Target: TransactionTarget + Clone + Send + Sync + 'static {
    /// Another client of the same store, without anything of this one.
    fn another(&self) -> Result<Self, OpError>;

    /// The client of a cluster, for what only that can do. `None` for other stores and ports.
    fn native(&self) -> Option<&Client> {
        None
    }

    /// Reads `key`; `None` if it is absent.
    fn get(&self, key: &str) -> impl Future<Output = Result<Option<String>, OpError>> + Send;

    /// Reads `key` for enough readers to make it hot, if the store has hot keys. The result does not matter.
    fn read_as_crowd(&self, _key: &str) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }

    /// Reads `keys` at one point in time.
    fn get_all(
        &self,
        keys: &[String],
    ) -> impl Future<Output = Result<Vec<Option<String>>, OpError>> + Send {
        Box::pin(async move {
            let rows = self.scan(&KeyRange::all()).await?;
            let rows: BTreeMap<String, String> = rows.into_iter().collect();
            Ok::<Vec<_>, OpError>(keys.iter().map(|key| rows.get(key).cloned()).collect())
        })
    }

    /// Sets the keys that come with a value and reads the others, in this order and also after an error.
    fn pipeline(
        &self,
        steps: &[(String, Option<String>)],
    ) -> impl Future<Output = Vec<Result<Option<String>, OpError>>> + Send {
        Box::pin(async move {
            let mut results = Vec::new();
            for (key, value) in steps {
                results.push(match value {
                    Some(value) => self.put(key, value).await.map(|()| None),
                    None => self.get(key).await,
                });
            }
            results
        })
    }

    /// A timestamp of the current state.
    fn timestamp(&self) -> impl Future<Output = Result<u64, OpError>> + Send;

    /// Reads `key` as of the timestamp `at`. May be refused if that is long ago.
    fn get_at(
        &self,
        key: &str,
        at: u64,
    ) -> impl Future<Output = Result<Option<String>, OpError>> + Send;

    /// Sets `key`.
    fn put(&self, key: &str, value: &str) -> impl Future<Output = Result<(), OpError>> + Send;

    /// Sets all of `rows`, which must be in one range, atomically.
    fn put_all(
        &self,
        rows: Vec<(String, String)>,
    ) -> impl Future<Output = Result<(), OpError>> + Send;

    /// Removes `key`.
    fn delete(&self, key: &str) -> impl Future<Output = Result<(), OpError>> + Send;

    /// Sets `key` to `new` if it has the value `expected`, or is absent if that is `None`.
    fn cas(
        &self,
        key: &str,
        expected: Option<&str>,
        new: &str,
    ) -> impl Future<Output = Result<CasResult, OpError>> + Send;

    /// Adds `by` to the number at `key` and returns the sum.
    fn incr(&self, key: &str, by: i64) -> impl Future<Output = Result<i64, OpError>> + Send;

    /// Subtracts `by` from the number at `from` and adds it to the number at `to`, atomically.
    fn transfer(
        &self,
        from: &str,
        to: &str,
        by: i64,
    ) -> impl Future<Output = Result<(), OpError>> + Send;

    /// Counts and sums the rows of `span`; with `group_bytes`, also by that many first bytes of the key.
    fn totals(
        &self,
        span: &KeyRange,
        group_bytes: Option<usize>,
    ) -> impl Future<Output = Result<Totals, OpError>> + Send;

    /// As [`Self::totals`], but through SQL if the store has it. All values must be numbers.
    fn sql_totals(
        &self,
        span: &KeyRange,
        group_bytes: Option<usize>,
    ) -> impl Future<Output = Result<Totals, OpError>> + Send {
        self.totals(span, group_bytes)
    }

    /// All pairs of accounts from the two tables of `branch`, as keys and balances; through SQL if the store has it.
    fn join(
        &self,
        branch: &str,
        _form: JoinForm,
    ) -> impl Future<Output = Result<Vec<Vec<String>>, OpError>> + Send {
        Box::pin(async move {
            let rows = self.scan(&KeyRange::prefix(branch.as_bytes())).await;
            rows.map(|rows| sql_joins::pairs(branch, &rows))
        })
    }

    /// The keys and values of `span`, in the order in which the store returns them.
    fn scan(
        &self,
        span: &KeyRange,
    ) -> impl Future<Output = Result<Vec<(String, String)>, OpError>> + Send;

    /// Starts a new range at `key`. The result is not recorded: it does not matter whether this succeeds.
    fn split(&self, key: &str) -> impl Future<Output = ()> + Send;
}

/// The transactions and deadlines of a [`Target`], with the same meaning of errors.
pub trait TransactionTarget {
    /// Applies all `steps` or none. Sends nothing before the future is polled.
    fn transact(
        &self,
        steps: Vec<Step>,
        sending: Sending,
    ) -> impl Future<Output = Result<Decision, OpError>> + Send;

    /// Sends independent transactions together, and returns the outcome of each. `choice` selects among the ways to do that.
    fn transact_all(
        &self,
        all: Vec<(Vec<Step>, Sending)>,
        _choice: usize,
    ) -> impl Future<Output = Vec<Result<Decision, OpError>>> + Send {
        join_all(all.into_iter().map(|(steps, sending)| self.transact(steps, sending)))
    }

    /// Applies one write outside of a transaction.
    fn execute(&self, step: Step) -> impl Future<Output = Result<Decision, OpError>> + Send;

    /// Reads and changes different keys in an interactive transaction. Returns the values that it read.
    fn update(
        &self,
        changes: Vec<(String, Change)>,
    ) -> impl Future<Output = Result<Vec<Option<String>>, OpError>> + Send;

    /// Reads `key` at a timestamp, or its newest version.
    fn entry(
        &self,
        key: String,
        at: Option<u64>,
    ) -> impl Future<Output = Result<Option<Row>, OpError>> + Send;

    /// Scans and totals all keys at a timestamp, or now.
    fn snapshot(
        &self,
        method: Method,
        at: Option<u64>,
    ) -> impl Future<Output = Result<Snapshot, OpError>> + Send;
}
