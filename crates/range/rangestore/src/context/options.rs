//! Options of a store.

use isotherm_rangestate::sizes::{SHARED_ENTRY_BYTES_MAX, SHARED_ENTRY_OPS_MAX};
use isotherm_types::{ClusterId, NodeId, RaftTiming};
use std::time::Duration;

/// Options of a store.
#[derive(Debug, Clone)]
pub struct StoreOptions {
    /// Id of this node.
    pub node: NodeId,
    /// Id of the cluster.
    pub cluster: ClusterId,
    /// Heartbeat interval and election timeouts of the cluster.
    pub timing: RaftTiming,
    /// Sizes and intervals.
    pub tuning: StoreTuning,
    /// The pacer of the node.
    pub pacer: isotherm_pacer::Pacer,
}

/// How much disk space a node has left. Nodes send each other the numbers of the variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum FreeSpace {
    /// Enough: no restrictions.
    #[default]
    Enough,
    /// Little: only deletes and entries from leaders on other nodes are accepted.
    Little,
    /// None: only garbage is collected, and transactions are ended.
    None,
}

/// Sizes and intervals. The defaults are for production; tests use tiny values to make rare code paths
/// common.
#[derive(Debug, Clone)]
pub struct StoreTuning {
    /// Largest number of write operations in one log entry; removals and conditions count eightfold.
    /// A single larger client batch is not split.
    pub entry_ops_max: usize,
    /// Largest size of a log entry in bytes, with the same exception.
    pub entry_bytes_max: usize,
    /// Largest number of in-flight entries per range, apart from those that wait for a slow link.
    pub entry_slots: usize,
    /// Largest number of queued writes per range; further ones are refused as `Busy`.
    pub queue_writes_max: usize,
    /// Largest write batch in bytes when entries are applied.
    pub apply_bytes_max: usize,
    /// Applied changes of one range that wait in memory, in bytes, to be written to the data engine together; 0: none.
    pub row_buffer_bytes: usize,
    /// The data is flushed when this many bytes are only in memory …
    pub flush_bytes: u64,
    /// … or when some data has been only in memory for this time. Without steady writes it can be earlier.
    pub flush_interval: Duration,
    /// Bytes of log that each range keeps for slow followers, in addition to the entries that recovery needs.
    pub log_retain_bytes: u64,
    /// Limit of `log_retain_bytes` for all ranges of the node together.
    pub log_retain_node_bytes: u64,
    /// How long a range keeps the results of writes.
    pub session_retention: Duration,
    /// Largest number of deduplication records per range.
    pub session_results_max: u32,
    /// Memory for the results of all ranges that are too large to be recorded.
    pub large_result_bytes: usize,
    /// Memory for the intents and records of all ranges, beyond which leaders admit no more to the largest users.
    pub intent_memory_bytes: usize,
    /// Memory for the keys that the watched ranges have changed lately.
    pub changed_keys_bytes: usize,
    /// Largest size of a snapshot file in bytes.
    pub snapshot_file_bytes: u64,
    /// Limit for all outgoing snapshots together; 0: no limit.
    pub snapshot_bytes_per_second: u64,
    /// A learner can become a voter when it is at most this many entries behind.
    pub promote_lag_max: u64,
    /// Largest number of snapshots that are sent concurrently, and of those that are received. Each export
    /// produces one file at a time.
    pub snapshots_at_once: usize,
    /// Interval between two checks of all ranges for garbage.
    pub collect_interval: Duration,
    /// Least garbage in bytes that is compacted.
    pub collect_bytes: u64,
    /// The free disk space in bytes below which only deletes are accepted; 0: the space is not checked.
    pub disk_reserve_bytes: u64,
    /// Replaces the available disk space from the start on.
    #[cfg(test)]
    pub pretended_disk_bytes: Option<u64>,
    /// A disk is considered stalled when a sync takes longer than this: the node then transfers its
    /// leaderships away.
    pub stall_after: Duration,
    /// A sync that takes this long ends the process if the disks of other nodes respond; zero: never.
    pub stall_limit: Duration,
    /// Interval at which all replicas are read completely to find damaged blocks; zero: never.
    pub scrub_interval: Duration,
    /// Read rate of the scrub.
    pub scrub_bytes_per_second: u64,
    /// Every read needs a quorum round instead of a lease.
    pub read_quorum: bool,
    /// Idle time after which groups hibernate, until the cluster's setting replaces it; zero: never.
    pub hibernate_after: Duration,
    /// Timeout of a timestamp request.
    pub oracle_timeout: Duration,
    /// Memory of all indexes in bytes. Beyond that, the coldest ones are evicted.
    pub index_memory_bytes: usize,
    /// Memory for cached columns, in bytes; 0: none are cached.
    pub column_memory_bytes: usize,
    /// Disk space for stored columns, in bytes; 0: none are stored.
    pub column_disk_bytes: u64,
    /// Rows of a chunk of cached columns.
    pub column_chunk_rows: usize,
    /// Least size of a span that gets a kept total, in chunks of rows.
    pub total_chunks_min: usize,
    /// Most keys that one page of recorded changes examines.
    pub change_page_keys: usize,
    /// Every answer of an index is compared with the rows before it is given.
    pub verify_indexes: bool,
}

impl StoreTuning {
    /// The pause between two rounds of background work that follows the writes: a second, and less in tests.
    pub(crate) fn round_interval(&self) -> Duration {
        (self.flush_interval / 10).clamp(Duration::from_millis(50), Duration::from_secs(1))
    }
}

impl Default for StoreTuning {
    fn default() -> Self {
        Self {
            entry_ops_max: SHARED_ENTRY_OPS_MAX,
            entry_bytes_max: SHARED_ENTRY_BYTES_MAX,
            entry_slots: 2,
            queue_writes_max: 4096,
            apply_bytes_max: 4 << 20,
            row_buffer_bytes: 256 << 10,
            flush_bytes: 64 << 20,
            flush_interval: Duration::from_secs(30),
            log_retain_bytes: 64 << 20,
            log_retain_node_bytes: 1 << 30,
            session_retention: Duration::from_secs(60),
            session_results_max: 128 << 10,
            large_result_bytes: 64 << 20,
            intent_memory_bytes: 128 << 20,
            changed_keys_bytes: 64 << 20,
            snapshot_file_bytes: 16 << 20,
            snapshot_bytes_per_second: 64 << 20,
            promote_lag_max: 256,
            snapshots_at_once: 2,
            collect_interval: Duration::from_secs(5),
            collect_bytes: 4 << 20,
            disk_reserve_bytes: 0,
            #[cfg(test)]
            pretended_disk_bytes: None,
            stall_after: Duration::from_secs(1),
            stall_limit: Duration::from_secs(60),
            scrub_interval: Duration::from_secs(7 * 24 * 3600),
            scrub_bytes_per_second: 16 << 20,
            read_quorum: false,
            hibernate_after: Duration::from_secs(5),
            oracle_timeout: Duration::from_secs(2),
            index_memory_bytes: 256 << 20,
            column_memory_bytes: 256 << 20,
            column_disk_bytes: 64 << 30,
            column_chunk_rows: 4096,
            // Fewer are folded in less time than it takes to look for changes.
            total_chunks_min: 5,
            change_page_keys: 8192,
            verify_indexes: false,
        }
    }
}
