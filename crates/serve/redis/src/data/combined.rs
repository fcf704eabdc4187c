//! The reads and writes that the connections of a node share.
//!
//! A pipeline of random keys has few keys in each range, so most of its cost is that of its requests, steps and log entries. Several
//! pipelines together need no more of those than one.

use super::combiner::Combiner;
use futures::future::join_all;
use isotherm_client::{Action, ActionResult, ClientError, Entry, ErrorKind, TransactOutcome};
use isotherm_gateway::request::{GetMany, Now};
use isotherm_gateway::{Authorized, Gateway, GatewayError};
use isotherm_transport::Principal;
use isotherm_types::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX};
use isotherm_types::{Key, Timestamp};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// A request with more rows gains little from others.
const ROWS_MAX: usize = 128;
/// Reads gather for at most this time, and until they have this many rows.
const READS_GATHER: (Duration, usize) = (Duration::from_millis(2), 512);
/// The rows are read in runs of this many neighbours, all at the same time.
const RUN_ROWS: usize = 128;
/// A run ends after values of so many bytes. Those who miss their rows read them alone.
const RUN_BYTES: usize = 256 << 10;
/// The same after this time. Reads then stay apart for the second, because a range may be unavailable.
const READ_TIMEOUT: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(5));
/// Writes gather for at most this time, and until they fill half of a transaction.
const WRITES_GATHER: (Duration, usize) = (Duration::from_millis(50), TRANSACTION_KEYS_MAX / 2);
/// A write counts as a further row for each so many bytes.
const BYTES_PER_ROW: usize = TRANSACTION_BYTES_MAX / TRANSACTION_KEYS_MAX;
/// Writes cannot be repeated like reads. So they stay apart for this long after any has failed.
const WRITES_PAUSE: Duration = Duration::from_secs(60);

/// Rows at a timestamp that was requested after their reader came.
type Snapshot = (Timestamp, Vec<Option<Entry>>);
type Writes = Vec<Authorized<Action>>;

/// The shared reads and writes of a node.
pub struct Combined {
    reads: Arc<Combiner<Vec<Key>, Option<Snapshot>>>,
    writes: Arc<Combiner<Writes, Result<Vec<ActionResult>, ClientError>>>,
}

impl Default for Combined {
    fn default() -> Self {
        Self {
            reads: Combiner::new(READS_GATHER.0, READS_GATHER.1),
            writes: Combiner::new(WRITES_GATHER.0, WRITES_GATHER.1),
        }
    }
}

impl Combined {
    /// Reads `rows` now, whatever the rights of the caller are. `None`: it has to read them by itself, and learns of any error then.
    pub(super) async fn read(&self, gateway: &Gateway, rows: Vec<Key>) -> Option<Snapshot> {
        if !(1..=ROWS_MAX).contains(&rows.len()) || self.reads.is_paused() {
            return None;
        }
        let (gateway, reads, size) = (gateway.clone(), self.reads.clone(), rows.len());
        let execute = async move |members: Vec<Vec<Key>>| {
            let read = timeout(READ_TIMEOUT.0, read_all(&gateway, &members)).await;
            let read = read.inspect_err(|_| reads.pause(READ_TIMEOUT.1));
            read.ok().flatten().unwrap_or_else(|| vec![None; members.len()])
        };
        self.reads.run(rows, size, execute).await?
    }

    /// Whether writes of so many `rows` and `bytes` should go through [`Self::write`].
    pub(super) fn takes_writes(&self, rows: usize, bytes: usize) -> bool {
        size_of_writes(rows, bytes) <= ROWS_MAX && !self.writes.is_paused()
    }

    /// Commits `actions` of so many `bytes`, in one transaction with others. None may be a guard or return a value.
    pub(super) async fn write(
        &self,
        gateway: &Gateway,
        actions: Writes,
        bytes: usize,
    ) -> Result<Vec<ActionResult>, GatewayError> {
        let (gateway, size) = (gateway.clone(), size_of_writes(actions.len(), bytes));
        let execute = async move |members: Vec<Writes>| write_all(&gateway, members).await;
        let interrupted =
            || Err(ClientError::new(ErrorKind::Indeterminate, "its commit was interrupted"));
        Ok(self.writes.run(actions, size, execute).await.unwrap_or_else(interrupted)?)
    }

    /// Records that writes over several ranges have failed. They may have failed all that shared their commit.
    pub(super) fn note_failed_writes(&self) {
        self.writes.pause(WRITES_PAUSE);
    }
}

fn size_of_writes(rows: usize, bytes: usize) -> usize {
    rows + bytes / BYTES_PER_ROW
}

async fn read_all(gateway: &Gateway, members: &[Vec<Key>]) -> Option<Vec<Option<Snapshot>>> {
    let at = gateway.timestamp(Authorized::new(Now, &Principal::default()).ok()?).await.ok()?;
    let mut rows: Vec<&Key> = members.iter().flatten().collect();
    rows.sort_unstable();
    rows.dedup();
    let runs = join_all(rows.chunks(RUN_ROWS).map(|run| read_run(gateway, run, at))).await;
    let entry_of = |row: &Key| {
        let position = rows.binary_search(&row).ok()?;
        runs[position / RUN_ROWS].get(position % RUN_ROWS).cloned()
    };
    let snapshot = |own: &Vec<Key>| Some((at, own.iter().map(entry_of).collect::<Option<_>>()?));
    Some(members.iter().map(snapshot).collect())
}

/// The first of `rows`, up to an error or the limit of bytes.
async fn read_run(gateway: &Gateway, rows: &[&Key], at: Timestamp) -> Vec<Option<Entry>> {
    let request = GetMany { keys: rows.iter().map(|row| Key::clone(row)).collect(), at: Some(at) };
    let (mut entries, mut bytes) = (Vec::with_capacity(rows.len()), 0);
    let Ok(request) = Authorized::new(request, &Principal::default()) else { return entries };
    let mut reader = gateway.read_rows(request);
    while bytes < RUN_BYTES
        && let Ok(Some(entry)) = reader.next().await
    {
        bytes += entry.as_ref().map_or(0, |entry| entry.value.len());
        entries.push(entry);
    }
    entries
}

async fn write_all(
    gateway: &Gateway,
    members: Vec<Writes>,
) -> Vec<Result<Vec<ActionResult>, ClientError>> {
    let counts: Vec<usize> = members.iter().map(Vec::len).collect();
    let all = Authorized::join(members.into_iter().flatten().collect(), false);
    let error = match gateway.apply_together(all).await {
        Ok(TransactOutcome::Committed { results, .. }) => {
            let mut results = results.into_iter();
            return counts
                .into_iter()
                .map(|count| Ok(results.by_ref().take(count).collect()))
                .collect();
        }
        Err(GatewayError::Failed(error)) => error,
        _ => {
            ClientError::new(ErrorKind::Indeterminate, "the transaction has an unexpected outcome")
        }
    };
    vec![Err(error); counts.len()]
}
