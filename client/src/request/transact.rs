//! Transactions in one request. It goes to the leader of the first key, which coordinates the other ranges; retries are
//! those of a write.

use super::action::Action;
use super::guarded::Guarded;
use super::read::unexpected_response;
use super::results::results;
use super::types::{ActionResult, RequestId};
use super::write::{Named, Sent};
use crate::client::Client;
use crate::{ClientError, ErrorKind};
use bytes::Bytes;
use futures::future::BoxFuture;
use isotherm_proto::internal::failed_guard::Reason;
use isotherm_proto::internal::{self as pb, range_response};
use isotherm_types::{Key, Mark, Timestamp, WriteId};
use isotherm_values::ops::check_size;
use std::fmt;

/// Options of [`Client::transact_with`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactOptions {
    /// Lets the caller repeat the call with the same actions: the first outcome stands, also a failed guard.
    /// Other actions under the same id are refused as invalid, but this is detected only if the first keys of both
    /// transactions are in one range: otherwise both may be applied.
    pub request: Option<RequestId>,
    /// Return as soon as the transaction is committed, with [`ActionResult::Forgotten`] for every action. Saves a round
    /// of replication if the keys are in several ranges.
    pub skip_results: bool,
    /// How the leader checks the transaction against the declared tables.
    pub(crate) mark: Mark,
}

impl TransactOptions {
    /// Sets [`Self::request`].
    pub fn with_request(self, request: impl Into<Option<RequestId>>) -> Self {
        Self { request: request.into(), ..self }
    }

    /// Says that the declarations with this `digest` have lowered the transaction. Under others it is refused
    /// ([`ClientError::is_outdated`]). Only for nodes and administrators; not a stable API.
    #[doc(hidden)]
    pub fn lowered_by(self, digest: u64) -> Self {
        Self { mark: Mark::Lowered(digest), ..self }
    }

    /// Sets [`Self::skip_results`].
    pub fn without_results(self) -> Self {
        Self { skip_results: true, ..self }
    }
}

/// How a transaction ended.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum TransactOutcome {
    /// All actions were applied.
    Committed {
        /// The timestamp of all of them.
        ts: Timestamp,
        /// One result per action, in their order.
        results: Vec<ActionResult>,
    },
    /// Nothing was written.
    GuardFailed(FailedGuard),
}

/// A guard that cancelled its transaction. If several do not hold, it can be any of them.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailedGuard {
    /// Its position among the actions, from 0.
    pub position: usize,
    /// Its key.
    pub key: Key,
    /// Why it failed.
    pub reason: GuardReason,
    /// What its key had.
    pub seen: Seen,
}

/// What the key of a failed guard had.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Seen {
    /// It is not known exactly: beside adds of other transactions that are in progress, after an earlier write of this one to the
    /// key, for a hash or a value above 4 KiB, for most repeats of a request, and until the cluster has version 12.
    Unknown,
    /// The key did not exist.
    Absent,
    /// The key had this value.
    Value(Bytes),
}

impl fmt::Display for FailedGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the guard on {:?} failed: {}", String::from_utf8_lossy(&self.key), self.reason)
    }
}

impl std::error::Error for FailedGuard {}

/// Why a guard failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum GuardReason {
    /// The key exists, but should not.
    Exists,
    /// The key does not exist, but should.
    Absent,
    /// The key has another value or timestamp.
    Changed,
    /// The value is not a decimal integer.
    NotANumber,
    /// The sum does not fit into 64 bits.
    Overflow,
    /// The sum would be below the minimum.
    BelowMin,
    /// The sum would be above the maximum.
    AboveMax,
    /// A reason that only newer clients know.
    Unknown,
}

impl fmt::Display for GuardReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Exists => "the key exists",
            Self::Absent => "the key does not exist",
            Self::Changed => "the key has changed",
            Self::NotANumber => "the value is not an integer",
            Self::Overflow => "the sum does not fit into 64 bits",
            Self::BelowMin => "the sum would be below the minimum",
            Self::AboveMax => "the sum would be above the maximum",
            Self::Unknown => "this client does not know the reason",
        })
    }
}

impl Client {
    /// Applies all `actions` in order at one timestamp, or none if a guard fails. The keys may be in any ranges, and
    /// transactions are strictly serializable. Name the most contended key first: its range decides, and does not hold it
    /// while the others prepare.
    ///
    /// The limits are 2,000 actions, 1,000 keys and 2 MiB, and a conditional write counts as a check and a write. After every
    /// error except [`ErrorKind::Indeterminate`] this call has written nothing.
    ///
    /// ```no_run
    /// # use isotherm_client::{Action, Client, ClientError, TransactOutcome};
    /// # async fn example(client: Client) -> Result<(), ClientError> {
    /// let transfer = vec![Action::add("balance/ada", -30).min(0), Action::add("balance/bob", 30)];
    /// if let TransactOutcome::GuardFailed(guard) = client.transact(transfer).await? {
    ///     println!("nothing was moved: {guard}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn transact(
        &self,
        actions: Vec<Action>,
    ) -> BoxFuture<'_, Result<TransactOutcome, ClientError>> {
        self.transact_with(actions, TransactOptions::default())
    }

    /// As [`Client::transact`], with options.
    pub fn transact_with(
        &self,
        actions: Vec<Action>,
        options: TransactOptions,
    ) -> BoxFuture<'_, Result<TransactOutcome, ClientError>> {
        Box::pin(async move { self.send_transaction(&Checked::new(actions, options)?).await })
    }

    pub(super) async fn send_transaction(
        &self,
        transaction: &Checked,
    ) -> Result<TransactOutcome, ClientError> {
        let attempts = self.attempts();
        let request = self.check_request(transaction.options.request, &attempts).await?;
        let named = transaction.named(request);
        transaction.outcome(self.send_group(transaction.actions(), named, false, attempts).await?)
    }
}

/// A transaction within the limits, as it is sent.
pub(super) struct Checked {
    guarded: Guarded,
    pub options: TransactOptions,
}

impl Checked {
    pub fn new(actions: Vec<Action>, options: TransactOptions) -> Result<Self, ClientError> {
        Ok(Self { guarded: checked(actions, options)?, options })
    }

    /// There is at least one.
    pub fn actions(&self) -> &[Action] {
        &self.guarded.actions
    }

    /// How it is sent, if the id from its caller is `request`.
    pub fn named(&self, request: Option<WriteId>) -> Named<'static> {
        let TransactOptions { skip_results, mark, .. } = self.options;
        Named::Transaction { request, skip_results, mark }
    }

    /// Its outcome for the caller, after it was `sent`.
    pub fn outcome(
        &self,
        sent: Sent<range_response::Body>,
    ) -> Result<TransactOutcome, ClientError> {
        let (guarded, skip_results) = (&self.guarded, self.options.skip_results);
        let read = |_, response| outcome(&guarded.actions, skip_results, response);
        match sent.read(guarded.actions.len(), read)? {
            Sent::Done(TransactOutcome::Committed { ts, mut results }) => {
                guarded.merge_results(&mut results, ts, skip_results);
                Ok(TransactOutcome::Committed { ts, results })
            }
            Sent::Done(TransactOutcome::GuardFailed(guard)) => {
                let position = guarded.position_of_caller(guard.position);
                Ok(TransactOutcome::GuardFailed(FailedGuard { position, ..guard }))
            }
            Sent::Part { .. } | Sent::Regroup { .. } => Err(unexpected_response()),
        }
    }
}

fn checked(actions: Vec<Action>, options: TransactOptions) -> Result<Guarded, ClientError> {
    if actions.is_empty() {
        let message = "the transaction is empty: give at least one operation";
        return Err(ClientError::new(ErrorKind::Invalid, message));
    }
    actions.iter().try_for_each(Action::validate)?;
    let guarded = Guarded::new(actions);
    let actions = &guarded.actions;
    let bytes = actions.iter().map(Action::size_bytes).sum();
    let note = if guarded.is_longer() {
        "; a conditional write counts as a check and a write"
    } else {
        ""
    };
    // These limits are not in `SizeLimit`, which programs may match without a wildcard arm.
    let ops = actions.iter().map(|action| &action.op);
    check_size(ops, bytes, options.mark, !options.skip_results)
        .map_err(|why| ClientError::new(ErrorKind::TooLarge, why + note))?;
    Ok(guarded)
}

fn outcome(
    actions: &[Action],
    skip_results: bool,
    response: range_response::Body,
) -> Result<TransactOutcome, ClientError> {
    let range_response::Body::Transact(done) = response else { return Err(unexpected_response()) };
    if let Some(guard) = done.failed_guard {
        return failed_guard(actions, guard).map(TransactOutcome::GuardFailed);
    }
    let results = if skip_results {
        vec![ActionResult::Forgotten; actions.len()]
    } else {
        results(actions.len(), done.ts, done.results)?
    };
    Ok(TransactOutcome::Committed { ts: Timestamp(done.ts), results })
}

fn failed_guard(actions: &[Action], guard: pb::FailedGuard) -> Result<FailedGuard, ClientError> {
    let position = guard.number as usize;
    let key = actions.get(position).ok_or_else(unexpected_response)?.key().clone();
    let reason = match guard.reason() {
        Reason::Exists => GuardReason::Exists,
        Reason::Absent => GuardReason::Absent,
        Reason::Changed => GuardReason::Changed,
        Reason::NotANumber => GuardReason::NotANumber,
        Reason::Overflow => GuardReason::Overflow,
        Reason::BelowMin => GuardReason::BelowMin,
        Reason::AboveMax => GuardReason::AboveMax,
        Reason::Unspecified => GuardReason::Unknown,
    };
    let seen = match guard.seen {
        None => Seen::Unknown,
        Some(pb::failed_guard::Seen::Absent(_)) => Seen::Absent,
        Some(pb::failed_guard::Seen::Value(value)) => Seen::Value(value),
    };
    Ok(FailedGuard { position, key, reason, seen })
}
