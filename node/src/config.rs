//! Configuration of a node.

use crate::NodeError;
use isotherm_memory::{MemoryPlan, Pool};
use isotherm_rangestore::StoreTuning;
use isotherm_storage::DataOptions;
use isotherm_transport::check_reachable;
use isotherm_types::default_http_address;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// The memory that a node assumes if it cannot find it out.
const UNKNOWN_MEMORY_BYTES: u64 = 4 << 30;
/// The log has four buffers, and a cache of the size of one.
const LOG_BUFFERS: usize = 5;
/// Smaller memtables would make very many files.
const WRITE_BUFFER_BYTES_MIN: usize = 1 << 20;

/// Configuration of one data node.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    /// Address of the gRPC server.
    pub listen: SocketAddr,
    /// Address of the HTTP server (health and metrics); by default the gRPC port plus 1000.
    #[serde(default)]
    pub http: Option<SocketAddr>,
    /// Address for Redis clients; by default there is none.
    #[serde(default)]
    pub redis_listen: Option<SocketAddr>,
    /// Address for PostgreSQL clients; by default there is none.
    #[serde(default)]
    pub postgres_listen: Option<SocketAddr>,
    /// `host:port` under which nodes, the meta service and clients connect to this node; by default `listen`.
    #[serde(default)]
    pub advertise: Option<String>,
    /// Directory of the log and the data.
    pub data_dir: PathBuf,
    /// Addresses of the members of the meta service.
    pub meta: Vec<String>,
    /// Location labels (zone, rack, …) that the scheduler uses for placement.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Use a data directory that is marked as damaged, and rebuild every replica in it.
    #[serde(default)]
    pub clear_damage: bool,
    /// Sizes and intervals.
    #[serde(default)]
    pub tuning: NodeTuning,
}

/// Sizes and intervals of a node. The defaults are for production.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct NodeTuning {
    /// The memory of the node. It sizes the pools that have no field here.
    pub memory_bytes: u64,
    /// Size of the cache for blocks read from disk.
    pub block_cache_bytes: usize,
    /// Memory of all memtables of the data together.
    pub memtable_bytes: usize,
    /// Memory for the newest versions of rows that are written often.
    pub row_memory_bytes: usize,
    /// The data are flushed when this many bytes are in memory only.
    pub flush_bytes: u64,
    /// Longest time for which data are in memory only.
    pub flush_interval_ms: u64,
    /// Log kept per range for slow followers, beyond what recovery needs.
    pub log_retain_bytes: u64,
    /// The same limit for all ranges together.
    pub log_retain_node_bytes: u64,
    /// Rate limit of all outgoing snapshots together; 0: no limit.
    pub snapshot_bytes_per_second: u64,
    /// Size of a write-ahead file of the log.
    pub log_file_bytes: usize,
    /// Delay before each sync of the log, to simulate a slower disk.
    pub log_sync_delay_us: u64,
    /// With less free space than this the node refuses writes and transfers its leaderships. 0
    /// disables the check; without a value it is 5 % of the disk, at most 1 GiB.
    pub disk_reserve_bytes: Option<u64>,
    /// The process ends when a sync of its disk takes longer than this while the disks of other nodes
    /// respond; 0 disables that.
    pub disk_stall_limit_ms: u64,
    /// Confirm every read by a quorum round instead of a lease.
    pub read_quorum: bool,
    /// A response stream from which the client reads nothing for this long is ended.
    pub stream_idle_ms: u64,
    /// How long a node that is told to stop goes on serving while it is not ready. The command has a default of its own.
    pub stop_delay_ms: u64,
    /// Memory for requests in progress and their responses; requests beyond it are refused as busy.
    pub request_memory_bytes: usize,
    /// Memory of all indexes; beyond it the coldest ones are evicted.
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
    /// Rows that a backup reads between two pauses. The threads that serve clients encode and decode them.
    pub backup_page_bytes: u32,
    /// Compare every answer of an index with the rows before it is given.
    pub verify_indexes: bool,
}

impl Default for NodeTuning {
    fn default() -> Self {
        let store = StoreTuning::default();
        let data = DataOptions::default();
        Self {
            memory_bytes: UNKNOWN_MEMORY_BYTES,
            block_cache_bytes: 128 << 20,
            memtable_bytes: data.write_buffer_bytes * DataOptions::MEMTABLES,
            row_memory_bytes: data.row_memory_bytes,
            flush_bytes: store.flush_bytes,
            flush_interval_ms: store.flush_interval.as_millis() as u64,
            log_retain_bytes: store.log_retain_bytes,
            log_retain_node_bytes: store.log_retain_node_bytes,
            snapshot_bytes_per_second: store.snapshot_bytes_per_second,
            log_file_bytes: 16 << 20,
            log_sync_delay_us: 0,
            disk_reserve_bytes: None,
            disk_stall_limit_ms: store.stall_limit.as_millis() as u64,
            read_quorum: store.read_quorum,
            stream_idle_ms: 60_000,
            stop_delay_ms: 0,
            request_memory_bytes: 256 << 20,
            index_memory_bytes: store.index_memory_bytes,
            column_memory_bytes: store.column_memory_bytes,
            column_disk_bytes: store.column_disk_bytes,
            column_chunk_rows: store.column_chunk_rows,
            total_chunks_min: store.total_chunks_min,
            change_page_keys: store.change_page_keys,
            backup_page_bytes: 256 << 10,
            verify_indexes: store.verify_indexes,
        }
    }
}

impl NodeTuning {
    /// The defaults for a node whose memory is `bytes`.
    pub fn for_memory(bytes: u64) -> Self {
        let plan = MemoryPlan::of(bytes);
        Self {
            memory_bytes: bytes,
            block_cache_bytes: plan.bytes(Pool::BlockCache),
            memtable_bytes: plan.bytes(Pool::Memtables),
            row_memory_bytes: plan.bytes(Pool::Rows),
            flush_bytes: (plan.bytes(Pool::Memtables) / DataOptions::MEMTABLES) as u64,
            log_file_bytes: (plan.bytes(Pool::LogFiles) / LOG_BUFFERS).max(WRITE_BUFFER_BYTES_MIN),
            request_memory_bytes: plan.bytes(Pool::Requests),
            index_memory_bytes: plan.bytes(Pool::Indexes),
            column_memory_bytes: plan.bytes(Pool::Columns),
            ..Self::default()
        }
    }

    /// The sizes of all pools.
    pub(crate) fn memory(&self) -> MemoryPlan {
        MemoryPlan::of(self.memory_bytes)
            .with(Pool::BlockCache, self.block_cache_bytes)
            .with(Pool::Memtables, self.memtable_bytes)
            .with(Pool::Rows, self.row_memory_bytes)
            .with(Pool::LogFiles, self.log_file_bytes * LOG_BUFFERS)
            .with(Pool::Requests, self.request_memory_bytes)
            .with(Pool::Indexes, self.index_memory_bytes)
            .with(Pool::Columns, self.column_memory_bytes)
    }

    /// The options of the data engine.
    pub(crate) fn data(&self) -> DataOptions {
        DataOptions {
            block_cache_bytes: self.block_cache_bytes,
            row_memory_bytes: self.row_memory_bytes,
            write_buffer_bytes: (self.memtable_bytes / DataOptions::MEMTABLES)
                .max(WRITE_BUFFER_BYTES_MIN),
            ..DataOptions::default()
        }
    }

    /// The options of the range store.
    pub(crate) fn store(&self) -> StoreTuning {
        let memory = self.memory();
        StoreTuning {
            flush_bytes: self.flush_bytes,
            flush_interval: Duration::from_millis(self.flush_interval_ms),
            log_retain_bytes: self.log_retain_bytes,
            log_retain_node_bytes: self.log_retain_node_bytes,
            snapshot_bytes_per_second: self.snapshot_bytes_per_second,
            stall_limit: Duration::from_millis(self.disk_stall_limit_ms),
            read_quorum: self.read_quorum,
            large_result_bytes: memory.bytes(Pool::Results),
            intent_memory_bytes: memory.bytes(Pool::Intents),
            changed_keys_bytes: memory.bytes(Pool::ChangedKeys),
            index_memory_bytes: self.index_memory_bytes,
            column_memory_bytes: self.column_memory_bytes,
            column_disk_bytes: self.column_disk_bytes,
            column_chunk_rows: self.column_chunk_rows,
            total_chunks_min: self.total_chunks_min,
            change_page_keys: self.change_page_keys,
            verify_indexes: self.verify_indexes,
            ..StoreTuning::default()
        }
    }
}

impl NodeConfig {
    /// Validates the configuration, before ports or files are opened.
    pub(crate) fn check(&self) -> Result<(), NodeError> {
        let wrong = |why: String| Err(NodeError::Config(why));
        if self.meta.is_empty() {
            return wrong("no address of the meta service is given".to_owned());
        }
        match &self.advertise {
            None if self.listen.ip().is_unspecified() => wrong(format!(
                "--listen {} takes connections on every address of this machine, but others need one \
                 address to connect to: add --advertise HOST:PORT, under which all other nodes, the \
                 meta service and clients reach this node",
                self.listen
            )),
            None => Ok(()),
            Some(given) => check_reachable(given).or_else(|why| {
                wrong(format!(
                    "--advertise {given}: {why}; give HOST:PORT under which all other nodes, the meta \
                     service and clients reach this node"
                ))
            }),
        }
    }

    /// The advertised gRPC address.
    pub(crate) fn address(&self, listen: SocketAddr) -> String {
        self.advertise.clone().unwrap_or_else(|| listen.to_string())
    }

    /// The advertised address of the HTTP server, which was bound to `http`. If it was bound to every
    /// address of the machine, it has the host of `address`.
    pub(crate) fn http_address(&self, http: SocketAddr, address: &str) -> String {
        match address.rsplit_once(':') {
            Some((host, _)) if http.ip().is_unspecified() => format!("{host}:{}", http.port()),
            _ => http.to_string(),
        }
    }

    /// The address that the HTTP server binds.
    pub(crate) fn http_addr(&self) -> SocketAddr {
        self.http.unwrap_or_else(|| default_http_address(self.listen))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn config(listen: &str, advertise: Option<&str>) -> NodeConfig {
        NodeConfig {
            listen: listen.parse().unwrap(),
            http: None,
            redis_listen: None,
            postgres_listen: None,
            advertise: advertise.map(str::to_owned),
            data_dir: "data".into(),
            meta: vec!["127.0.0.1:7001".to_owned()],
            labels: BTreeMap::new(),
            clear_damage: false,
            tuning: NodeTuning::default(),
        }
    }

    #[test]
    fn unreachable_advertise_address_is_refused_with_a_hint() {
        for listen in ["0.0.0.0:7101", "[::]:7101", "0.0.0.0:0"] {
            let refused = config(listen, None).check().unwrap_err().to_string();
            assert!(
                refused.contains(listen) && refused.contains("--advertise HOST:PORT"),
                "{refused}"
            );
            config(listen, Some("db-1.example:7101")).check().unwrap();
        }
        for advertise in ["0.0.0.0:7101", "[::]:7101", "db-1.example", "10.0.0.1:0", ":7101", ""] {
            let refused =
                config("127.0.0.1:7101", Some(advertise)).check().unwrap_err().to_string();
            assert!(refused.contains("HOST:PORT"), "{advertise}: {refused}");
        }
        config("127.0.0.1:0", None).check().unwrap();
        config("[::1]:7101", Some("[2001:db8::1]:7101")).check().unwrap();
    }

    #[test]
    fn flag_changes_its_pool_and_those_that_follow_from_it() {
        for bytes in [512 << 20, 2 << 30, 64 << 30] {
            assert_eq!(NodeTuning::for_memory(bytes).memory(), MemoryPlan::of(bytes));
        }
        let tuning = NodeTuning { request_memory_bytes: 4000, ..NodeTuning::for_memory(512 << 20) };
        assert_eq!(
            (tuning.memory().bytes(Pool::Requests), tuning.store().intent_memory_bytes),
            (4000, 2000)
        );
    }

    #[test]
    fn http_address_has_the_host_of_the_advertised_address() {
        let config = config("0.0.0.0:7101", Some("db-1.example:7101"));
        let http = config.http_addr();
        assert_eq!(config.http_address(http, "db-1.example:7101"), "db-1.example:8101");
        let local = SocketAddr::from(([127, 0, 0, 1], 8101));
        assert_eq!(config.http_address(local, "db-1.example:7101"), "127.0.0.1:8101");
    }
}
