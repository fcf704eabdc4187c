//! The position of this node's log, which the meta service compares with the last reported one.
//!
//! A node that restarts with a shorter log was restored from an older copy of its directory, or its disk
//! lost writes: votes, acknowledged entries and replicas are missing (ADR 0017).

use crate::NodeError;
use isotherm_storage::{LogEngine, RocksLog, StorageError};
use isotherm_types::Incarnation;
use std::sync::Arc;

/// Key of the log record that has the incarnation of the last start.
const START: &str = "start";
/// Key of the log record that has the position with which the node started unregistered, without the meta
/// service: two numbers, the incarnation of the start before and the last group.
const UNCHECKED: &str = "unchecked";

/// The incarnation of the last start recorded in a log, and the number of its last group of synced writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogPosition {
    pub start: Incarnation,
    pub synced: u64,
}

impl LogPosition {
    /// Reads the position of a log that was just opened. What the log got since an unregistered start does
    /// not count: it may hide that earlier writes are missing.
    pub fn of(log: &impl LogEngine) -> Result<Self, NodeError> {
        let [start] = numbers(log, START)?.unwrap_or_default();
        let synced = match numbers(log, UNCHECKED)? {
            Some([at, unchecked]) if at == start => unchecked,
            // The node has registered since.
            _ => log.synced_group(),
        };
        Ok(Self { start: Incarnation(start), synced })
    }
}

/// Reads a record of `N` numbers.
pub fn numbers<const N: usize>(
    log: &impl LogEngine,
    key: &str,
) -> Result<Option<[u64; N]>, StorageError> {
    let Some(bytes) = log.node_state(key)? else { return Ok(None) };
    let (parts, rest) = bytes.as_chunks::<8>();
    match <[_; N]>::try_from(parts) {
        Ok(parts) if rest.is_empty() => Ok(Some(parts.map(u64::from_le_bytes))),
        _ => Err(StorageError::corrupt("log", format!("malformed record {key:?} of the node"))),
    }
}

/// Writes a record of numbers. Returns when it is durable.
pub async fn record<const N: usize>(
    log: &Arc<RocksLog>,
    key: &'static str,
    numbers: [u64; N],
) -> Result<(), NodeError> {
    let (log, bytes) = (log.clone(), numbers.map(u64::to_le_bytes).concat());
    let written = isotherm_task::blocking(move || log.put_node_state(key, bytes)).await;
    Ok(written.map_err(|e| NodeError::Serve(e.to_string()))??)
}

/// Records the incarnation of this start in the log. Must precede the first heartbeat, which reports the
/// position of the log.
pub async fn record_start(log: &Arc<RocksLog>, start: Incarnation) -> Result<(), NodeError> {
    record(log, START, [start.get()]).await
}

/// Records the position with which the node starts without being registered. Must precede the start of the
/// replicas.
pub async fn record_unchecked(log: &Arc<RocksLog>, opened: LogPosition) -> Result<(), NodeError> {
    record(log, UNCHECKED, [opened.start.get(), opened.synced]).await
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_storage::LogOptions;

    #[tokio::test]
    async fn writes_of_an_unregistered_start_do_not_hide_lost_ones() {
        let dir = tempfile::tempdir().unwrap();
        let open = || Arc::new(RocksLog::open(dir.path(), LogOptions::default()).unwrap());
        let log = open();
        record_start(&log, Incarnation(4)).await.unwrap();
        log.close();
        drop(log);
        let log = open();
        let opened = LogPosition::of(&*log).unwrap();
        assert_eq!((opened.start, opened.synced), (Incarnation(4), log.synced_group()));
        record_unchecked(&log, opened).await.unwrap();
        assert!(log.synced_group() > opened.synced);
        log.close();
        drop(log);
        // The next start compares the same position, also if it is unregistered as well.
        let log = open();
        assert_eq!(LogPosition::of(&*log).unwrap(), opened);
        record_unchecked(&log, opened).await.unwrap();
        assert_eq!(LogPosition::of(&*log).unwrap(), opened);
        record_start(&log, Incarnation(5)).await.unwrap();
        let registered = LogPosition::of(&*log).unwrap();
        assert_eq!((registered.start, registered.synced), (Incarnation(5), log.synced_group()));
        log.close();
    }
}
