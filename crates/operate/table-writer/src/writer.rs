//! Sends a lowered write, and finds out why it has failed.

use crate::bounds::CopyCache;
use crate::change::{Commit, Outcome, Refusal};
use crate::lowering::{Lowering, Snapshot};
use bytes::Bytes;
use futures::future::BoxFuture;
use isotherm_client::{Action, Client, ClientError, ErrorKind, TransactOptions, TransactOutcome};
use isotherm_schema::Tables;
use isotherm_types::limits::TABLE_WRITE_ROWS_MAX;
use isotherm_types::{Key, Timestamp};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A write is sent again only if a bound or a group has changed between its failure and the read after that.
pub(crate) const ATTEMPTS_MAX: usize = 32;

/// The keys of groups, each with its value unless the group is empty.
pub type GroupRows = Vec<(Key, Option<Bytes>)>;

/// Writes rows by table. Its clones share the cache of bounds.
#[derive(Clone)]
pub struct TableWriter {
    pub(crate) client: Client,
    copies: Arc<Mutex<CopyCache>>,
}

/// How one transaction has ended.
pub(crate) enum Sent {
    Committed(Timestamp),
    /// The guard on this key has failed.
    Failed(Key),
    Outdated,
}

impl Sent {
    pub fn of(outcome: Result<TransactOutcome, ClientError>) -> Result<Self, ClientError> {
        match outcome {
            Ok(TransactOutcome::Committed { ts, .. }) => Ok(Self::Committed(ts)),
            Ok(TransactOutcome::GuardFailed(guard)) => Ok(Self::Failed(guard.key)),
            Ok(_) => Err(ClientError::new(
                ErrorKind::Indeterminate,
                "a transaction had an unknown outcome",
            )),
            Err(error) if error.is_outdated() => Ok(Self::Outdated),
            Err(error) => Err(error),
        }
    }
}

pub(crate) fn options(tables: &Tables) -> TransactOptions {
    TransactOptions::default().without_results().lowered_by(tables.digest())
}

pub(crate) fn contended() -> ClientError {
    let why =
        "other writes kept changing a counter or its bound, and nothing was written: try again";
    ClientError::new(ErrorKind::Busy, why)
}

impl TableWriter {
    /// Leaders take its writes only if `client` is that of a node or has rights to all keys.
    pub fn new(client: Client) -> Self {
        Self { client, copies: Arc::default() }
    }

    /// A writer with the same cache over another client.
    pub fn with_client(&self, client: Client) -> Self {
        Self { client, copies: self.copies.clone() }
    }

    /// Writes all changes with their counters, or nothing. A refusal for a bound is only as current as `tables`.
    pub fn commit<'a>(&'a self, tables: &'a Tables, commit: &'a Commit) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let rows = commit.changes.len();
            if rows > TABLE_WRITE_ROWS_MAX {
                let why = format!(
                    "the write changes {rows} rows, and the limit is {TABLE_WRITE_ROWS_MAX}"
                );
                return Err(ClientError::new(ErrorKind::TooLarge, why));
            }
            match Lowering::of_commit(tables, commit) {
                Ok(_) if rows + commit.guards.len() == 0 => self.client.timestamp().await.map(Ok),
                Ok(lowering) => self.commit_lowered(tables, &lowering).await,
                Err(refusal) => Ok(Err(refusal)),
            }
        })
    }

    /// The rows that the groups of a commit would have if it followed the snapshot `at`, and its guards held. It must ignore bounds.
    pub fn groups_after<'a>(
        &'a self,
        tables: &'a Tables,
        commit: &'a Commit,
        at: Timestamp,
    ) -> BoxFuture<'a, Result<Result<GroupRows, Refusal>, ClientError>> {
        Box::pin(async move {
            let lowering = match Lowering::of_commit(tables, commit) {
                Ok(lowering) => lowering,
                Err(refusal) => return Ok(Err(refusal)),
            };
            let keys = BTreeSet::from_iter(lowering.group_keys().cloned());
            let mut known = self.read(at, &keys, &keys, &BTreeSet::new()).await?;
            for change in &commit.changes {
                known
                    .written_at
                    .extend(change.old.as_ref().map(|old| (change.key.clone(), old.written_at)));
            }
            let tried = lowering.try_on(&mut known);
            let rows = keys.into_iter().map(|key| (known.groups.remove(&key), key));
            Ok(tried.map(|()| rows.map(|(value, key)| (key, value)).collect()))
        })
    }

    async fn commit_lowered(&self, tables: &Tables, lowering: &Lowering<'_>) -> Outcome {
        let mut known = self.known_copies(lowering.needed_copies().cloned().collect()).await?;
        for _ in 0..ATTEMPTS_MAX {
            if let Ok(actions) = lowering.actions(&known) {
                match self.send(tables, actions).await? {
                    Sent::Committed(ts) => {
                        self.forget_copies(lowering);
                        return Ok(Ok(ts));
                    }
                    Sent::Outdated => return Ok(Err(Refusal::DeclarationsChanged)),
                    Sent::Failed(key) => {
                        if let Some(refusal) = lowering.refusal_of_guard(&key) {
                            return Ok(Err(refusal));
                        }
                    }
                }
            }
            known = self.snapshot(&[lowering]).await?;
            if let Err(refusal) = lowering.try_on(&mut known.clone()) {
                return Ok(Err(refusal));
            }
        }
        Err(contended())
    }

    pub(crate) async fn send(
        &self,
        tables: &Tables,
        actions: Vec<Action>,
    ) -> Result<Sent, ClientError> {
        Sent::of(self.client.transact_with(actions, options(tables)).await)
    }

    /// Saves the next write that needs one of them a failed attempt.
    fn forget_copies(&self, committed: &Lowering<'_>) {
        committed.changed_copies().for_each(|key| self.copies.lock().set(key, None));
    }

    /// The copies with these `keys` as they were last seen.
    pub(crate) async fn known_copies(&self, keys: Vec<Key>) -> Result<Snapshot, ClientError> {
        let (mut known, mut missing) = (Snapshot::default(), BTreeSet::new());
        for key in keys {
            let cached = self.copies.lock().get(&key);
            match cached {
                Some(value) => known.groups.extend([(key, value)]),
                None => missing.extend([key]),
            }
        }
        if !missing.is_empty() {
            let at = self.client.timestamp().await?;
            known.groups.extend(self.read(at, &missing, &missing, &missing).await?.groups);
        }
        Ok(known)
    }

    /// Everything that decides whether these writes succeed, as of now.
    pub(crate) async fn snapshot(&self, all: &[&Lowering<'_>]) -> Result<Snapshot, ClientError> {
        let [mut keys, mut groups, mut copies] = [(); 3].map(|()| BTreeSet::new());
        for one in all {
            keys.extend(one.row_keys().cloned());
            groups.extend(one.group_keys().cloned());
            copies.extend(one.needed_copies().cloned());
        }
        groups.extend(copies.iter().cloned());
        keys.extend(groups.iter().cloned());
        let at = self.client.timestamp().await?;
        self.read(at, &keys, &groups, &copies).await
    }

    /// Reads `keys`. It keeps the values of the `groups` among them, and caches those of the `copies` among these.
    async fn read(
        &self,
        at: Timestamp,
        keys: &BTreeSet<Key>,
        groups: &BTreeSet<Key>,
        copies: &BTreeSet<Key>,
    ) -> Result<Snapshot, ClientError> {
        let mut rows = self.client.read_rows(keys.iter().cloned().collect(), Some(at), None);
        let mut snapshot = Snapshot::default();
        for key in keys {
            let row = rows.next().await?.flatten();
            snapshot.written_at.extend(row.as_ref().map(|row| (key.clone(), row.ts)));
            // A slice would keep its whole response alive.
            let value =
                row.filter(|_| groups.contains(key)).map(|row| Bytes::copy_from_slice(&row.value));
            if copies.contains(key) {
                self.copies.lock().set(key, value.clone());
            }
            snapshot.groups.extend(value.map(|value| (key.clone(), value)));
        }
        Ok(snapshot)
    }
}
