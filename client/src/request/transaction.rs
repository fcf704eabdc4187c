//! Interactive transactions. They read at one timestamp, buffer their actions, and send them with a check for each key
//! that they read. The cluster holds nothing for them before that.

use super::action::Action;
use super::transact::TransactOutcome;
use super::types::{ActionResult, Entry};
use crate::client::Client;
use crate::retry::{Attempts, Next};
use crate::retry_budget::RetryBudget;
use crate::{ClientError, ErrorKind};
use bytes::Bytes;
use futures::future::BoxFuture;
use isotherm_types::{Key, Timestamp};
use isotherm_values::ops::{Op, Row};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::OnceCell;

/// One run of the function of [`Client::transaction`]. Clones share everything; what they buffer after the function has
/// returned is never sent.
#[derive(Clone)]
pub struct Transaction(Arc<Run>);

struct Run {
    client: Client,
    /// The timestamp of all reads, fetched by the first.
    at: OnceCell<Timestamp>,
    buffer: Mutex<Buffer>,
}

#[derive(Default)]
struct Buffer {
    /// When each key that was read had been written; `None`: it was absent.
    reads: BTreeMap<Key, Option<Timestamp>>,
    actions: Vec<Action>,
    /// The key that entered `reads` or `actions` first.
    first: Option<Key>,
}

/// A committed interactive transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Transacted<T> {
    /// What the last run of the function returned.
    pub value: T,
    /// The commit timestamp; without actions, the timestamp of the reads.
    pub ts: Timestamp,
    /// One result per buffered action, in their order.
    pub results: Vec<ActionResult>,
}

enum Commit {
    Done(Timestamp, Vec<ActionResult>),
    /// This key has changed since it was read. Nothing was written.
    Conflict(Key),
}

impl Client {
    /// Runs `body`, and commits what it has buffered if none of the keys that it read has changed. Otherwise runs it
    /// again, so it should have no other effects. The limits of [`Client::transact`] apply, and each key that was read
    /// counts as an action. For counters [`Action::add`] is much faster than a read and a write: it needs no second run.
    ///
    /// ```no_run
    /// # use isotherm_client::{Client, ClientError};
    /// # async fn example(client: Client) -> Result<(), ClientError> {
    /// let published = client
    ///     .transaction(|txn| async move {
    ///         let Some(text) = txn.get("drafts/7").await? else { return Ok(false) };
    ///         txn.put("posts/7", text);
    ///         txn.delete("drafts/7");
    ///         Ok(true)
    ///     })
    ///     .await?;
    /// println!("{} at {}", published.value, published.ts);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// * An error of `body` is returned as it is, and nothing is written.
    /// * [`ErrorKind::Condition`] if a guard of `body` fails. The source is the [`crate::FailedGuard`].
    /// * [`ErrorKind::Busy`] if conflicts last for [`Client::timeout`]. A run that has begun is not interrupted.
    /// * [`ErrorKind::Indeterminate`] if the last run may have been committed.
    pub async fn transaction<T, F, R>(&self, mut body: F) -> Result<Transacted<T>, ClientError>
    where
        F: FnMut(Transaction) -> R,
        R: Future<Output = Result<T, ClientError>>,
    {
        // Conflicts are no sign of overload, and must not use up the retries of other operations.
        let budget = RetryBudget::new();
        let mut runs = Attempts::new(&budget, self.timeout());
        loop {
            let (client, buffer) = (self.clone(), Mutex::default());
            let txn = Transaction(Arc::new(Run { client, at: OnceCell::new(), buffer }));
            let value = body(txn.clone()).await?;
            let key = match txn.commit().await? {
                Commit::Done(ts, results) => return Ok(Transacted { value, ts, results }),
                Commit::Conflict(key) => key,
            };
            if !runs.again(Next::PAUSE).await {
                let message = format!(
                    "the transaction had conflicts until its time limit, last on {:?}, and wrote \
                     nothing: try again, or change counters by `Action::add` without reading them",
                    String::from_utf8_lossy(&key)
                );
                return Err(ClientError::new(ErrorKind::Busy, message));
            }
        }
    }
}

impl Transaction {
    /// The value of `key` at the timestamp of this run, with the effects of the actions that were buffered before.
    pub async fn get(&self, key: impl Into<Key>) -> Result<Option<Bytes>, ClientError> {
        self.read(key.into()).await
    }

    /// Buffers [`Action::put`].
    pub fn put(&self, key: impl Into<Key>, value: impl Into<Bytes>) {
        self.push(Action::put(key, value));
    }

    /// Buffers [`Action::delete`].
    pub fn delete(&self, key: impl Into<Key>) {
        self.push(Action::delete(key));
    }

    /// Buffers any action. Guards are evaluated at the commit.
    pub fn push(&self, action: Action) {
        let mut buffer = self.0.buffer.lock();
        buffer.first.get_or_insert_with(|| action.key().clone());
        buffer.actions.push(action);
    }

    fn read(&self, key: Key) -> BoxFuture<'_, Result<Option<Bytes>, ClientError>> {
        Box::pin(self.0.read(key))
    }

    fn commit(&self) -> BoxFuture<'_, Result<Commit, ClientError>> {
        Box::pin(self.0.commit())
    }
}

impl Run {
    async fn timestamp(&self) -> Result<Timestamp, ClientError> {
        self.at.get_or_try_init(|| self.client.timestamp()).await.copied()
    }

    async fn read(&self, key: Key) -> Result<Option<Bytes>, ClientError> {
        let own = self.buffer.lock().actions_on(&key);
        let at = self.timestamp().await?;
        let mut row = None;
        // After one of these, the value does not depend on the row, so the commit need not check it.
        if !own.iter().any(|action| matches!(action.op, Op::Put(_) | Op::Delete(_))) {
            let entry = self.client.get_entry(key.clone(), Some(at)).await?;
            row = entry.map(|Entry { value, kind, ts, expires_at }| Row {
                value,
                kind,
                ts,
                expires_at,
            });
            self.buffer.lock().note_read(key, row.as_ref().map(|row| row.ts));
        }
        for action in &own {
            action.op.apply_to_copy(&mut row, at);
        }
        Ok(row.map(|row| row.value))
    }

    async fn commit(&self) -> Result<Commit, ClientError> {
        let mut buffer = std::mem::take(&mut *self.buffer.lock());
        if buffer.actions.is_empty() {
            return Ok(Commit::Done(self.timestamp().await?, Vec::new()));
        }
        let checks = buffer.insert_checks();
        let mut guard = match self.client.transact(buffer.actions).await? {
            TransactOutcome::Committed { ts, mut results } => {
                results.drain(checks);
                return Ok(Commit::Done(ts, results));
            }
            TransactOutcome::GuardFailed(guard) => guard,
        };
        if checks.contains(&guard.position) {
            return Ok(Commit::Conflict(guard.key));
        }
        // The cluster names only one failed guard, and the caller may have computed this one from outdated reads.
        for (key, written_at) in buffer.reads {
            if self.client.get(key.clone()).await?.map(|row| row.ts) != written_at {
                return Ok(Commit::Conflict(key));
            }
        }
        if guard.position >= checks.end {
            guard.position -= checks.len();
        }
        Err(ClientError::from_source(ErrorKind::Condition, guard))
    }
}

impl Buffer {
    fn actions_on(&self, key: &Key) -> Vec<Action> {
        self.actions.iter().filter(|action| action.key() == key).cloned().collect()
    }

    fn note_read(&mut self, key: Key, written_at: Option<Timestamp>) {
        self.first.get_or_insert_with(|| key.clone());
        self.reads.insert(key, written_at);
    }

    /// Adds the checks of the reads to the actions, which must not be empty, and returns their positions. A check precedes
    /// the actions on its key, whose effects it would see. The first key stays first, because its range coordinates.
    fn insert_checks(&mut self) -> Range<usize> {
        let check = |(key, written_at): (&Key, &Option<Timestamp>)| match written_at {
            Some(ts) => Action::check_written_at(key.clone(), *ts),
            None => Action::check_absent(key.clone()),
        };
        let mut checks: Vec<Action> = self.reads.iter().map(check).collect();
        let first = checks.iter().position(|check| Some(check.key()) == self.first.as_ref());
        if let Some(first) = first {
            checks.swap(0, first);
        }
        let start = usize::from(first.is_none());
        self.actions.splice(start..start, checks);
        start..start + self.reads.len()
    }
}
