//! The name, type and help text of every metric of every process.
//!
//! Names follow the rules of `promtool check metrics`: units are base units at the end of the name
//! (`_seconds`, `_bytes`), and counters end with `_total`.

/// The type of a metric in Prometheus.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A total that only grows.
    Counter,
    /// A current value.
    Gauge,
    /// A distribution of observed values.
    Histogram,
}

/// Type, name and help text.
pub type Metric = (Kind, &'static str, &'static str);

/// Defines a constant with the name of each metric, and lists the metric in [`GROUPS`].
macro_rules! catalogue {
    ($($title:literal { $($kind:ident $constant:ident = $name:literal, $help:literal;)* })*) => {
        $($(
            #[doc = $help]
            pub const $constant: &str = $name;
        )*)*

        /// All metrics, under their headings in the reference of the book.
        pub const GROUPS: &[(&str, &[Metric])] = &[$(($title, &[$((Kind::$kind, $name, $help)),*])),*];
    };
}

/// The metrics of all groups.
pub fn all() -> impl Iterator<Item = Metric> {
    GROUPS.iter().flat_map(|&(_, group)| group).copied()
}

catalogue! {
    "Every process" {
        Gauge BUILD_INFO = "isotherm_build_info",
            "1, with the version of the software";
        Counter AUDIT_DROPPED = "isotherm_audit_dropped_total",
            "Events that are missing in the audit log, by kind";
        Counter CONNECTIONS_OUTDATED = "isotherm_connections_outdated_total",
            "Connections whose certificates were replaced or have expired; they are closed soon";
        Gauge DISK_FREE_BYTES = "isotherm_disk_free_bytes",
            "Free space of the file system of the data directory";
        Gauge DISK_GROWTH_BYTES_PER_SECOND = "isotherm_disk_growth_bytes_per_second",
            "How fast a node's free space has shrunk, over up to a day; 0 if it no longer does";
        Gauge DISK_STALLED = "isotherm_disk_stalled",
            "1 while a write to the disk hangs, otherwise 0";
        Counter CONNECTIONS_REFUSED = "isotherm_connections_refused_total",
            "Connections refused because there were too many";
        Counter HANDSHAKES_FAILED = "isotherm_handshakes_failed_total",
            "Connections refused because their client showed no valid certificate";
        Gauge CERTIFICATE_EXPIRY_SECONDS = "isotherm_certificate_expiry_timestamp_seconds",
            "When the certificate of the process expires, in seconds since 1970";
    }

    "Links between processes" {
        Gauge LINK_INBOUND_BYTES = "isotherm_link_inbound_bytes",
            "Bytes received on links and not processed yet";
        Gauge LINK_QUEUED_BYTES = "isotherm_link_queued_bytes",
            "Bytes queued for sending on links";
        Counter LINK_CALLS_REFUSED = "isotherm_link_calls_refused_total",
            "Calls refused because too many were running";
        Counter LINK_CALLS_LATE = "isotherm_link_calls_late_total",
            "Calls without a response at their deadline";
        Counter LINK_STREAMS_BROKEN = "isotherm_link_streams_broken_total",
            "Streams on links that ended with an error";
        Counter LINK_FRAMES = "isotherm_link_frames_total",
            "Frames sent on links";
        Counter LINK_MESSAGES = "isotherm_link_messages_total",
            "Messages sent on links, each of one or more frames";
    }

    "Storage" {
        Counter LOG_APPENDS = "isotherm_log_appends_total",
            "Log records written for all groups";
        Counter LOG_BYTES = "isotherm_log_append_bytes_total",
            "Bytes of log records written";
        // Appends per sync show the gain of group commit.
        Counter LOG_SYNCS = "isotherm_log_syncs_total",
            "Syncs of the log";
        Histogram LOG_SYNC_SECONDS = "isotherm_log_sync_seconds",
            "Time of one write of the log and its sync";
        Gauge LOG_QUEUE_BYTES = "isotherm_log_queue_bytes",
            "Bytes submitted to the log and not written yet";
        Counter DATA_FLUSHES = "isotherm_data_flushes_total",
            "Flushes of the data database";
        Histogram DATA_FLUSH_SECONDS = "isotherm_data_flush_seconds",
            "Time of one flush of the data database";
        Counter DATA_COLLECTED_ROWS = "isotherm_data_collected_rows_total",
            "Older versions and tombstones that compactions dropped";
        Counter DATA_COLLECTED_BYTES = "isotherm_data_collected_bytes_total",
            "Bytes of dropped versions, before compression";
        Gauge DATA_MEMORY_BYTES = "isotherm_data_memory_bytes",
            "Memory of the data database, by part: block_cache, block_cache_pinned, memtables, tables, rows";
        Counter DATA_WRITE_BYTES = "isotherm_data_write_bytes_total",
            "Bytes of the batches written to the data database";
    }

    "Replicas" {
        Gauge REPLICAS = "isotherm_replicas",
            "Replicas on this node";
        Gauge LEADERS = "isotherm_leaders",
            "Replicas on this node that lead their range";
        Gauge REPLICAS_ASLEEP = "isotherm_replicas_asleep",
            "Replicas that hibernate because their range is not used";
        Counter REPLICA_WAKES = "isotherm_replica_wakes_total",
            "Replicas that were woken, by reason";
        Counter VOTE_REQUESTS = "isotherm_vote_requests_total",
            "Votes requested in elections, without transfers";
        Counter HEALTH_TRANSFERS = "isotherm_health_transfers_total",
            "Attempts of this process to replace a leader that is slow or partly cut off";
        Counter REPLICA_REBUILDS = "isotherm_replica_rebuilds_total",
            "Failed consensus instances that were replaced";
        Counter REPLICAS_DAMAGED = "isotherm_replicas_damaged_total",
            "Replicas found to be damaged on disk";
        Counter REPLICAS_LOST = "isotherm_replicas_lost_total",
            "Replicas that lost log entries they had acknowledged";
        Gauge TOMBSTONES = "isotherm_tombstones",
            "Records of replicas that were removed from this node";
        Counter SNAPSHOTS_INSTALLED = "isotherm_snapshots_installed_total",
            "Snapshots of ranges that were installed";
        Counter SNAPSHOT_SENT_BYTES = "isotherm_snapshot_sent_bytes_total",
            "Bytes of snapshots sent to other nodes";
        Gauge SAFE_POINT_TIMESTAMP_SECONDS = "isotherm_safe_point_timestamp_seconds",
            "Safe point up to which history may be dropped, in Unix time";
        Counter COLLECTIONS = "isotherm_collections_total",
            "Collections of history, one for each part of a range";
        Counter GARBAGE_SCANS = "isotherm_surveys_total",
            "Times that all rows of a replica were read to find its garbage";
        Histogram COLLECTION_SECONDS = "isotherm_collection_seconds",
            "Time of one collection of history";
        Gauge DAMAGED_FILES = "isotherm_damaged_files",
            "Files of rows that were found to be damaged within the last day";
        Gauge SCRUB_COMPLETED_TIMESTAMP_SECONDS = "isotherm_scrub_completed_timestamp_seconds",
            "When the last scrub of all replicas ended, in Unix time";
        Gauge SCRUB_DAMAGED_REPLICAS = "isotherm_scrub_damaged_replicas",
            "Damaged replicas found by the last scrub of all replicas";
        Counter SCRUB_BYTES = "isotherm_scrub_bytes_total",
            "Bytes read by scrubs";
        Histogram PACER_CPU_SECONDS = "isotherm_pacer_cpu_seconds",
            "CPU time of one grant to queries and background work, by class";
        Gauge PACER_JOBS = "isotherm_pacer_jobs",
            "Jobs that run or wait for a slot, by class";
        Gauge PACER_SHARE_RATIO = "isotherm_pacer_share_ratio",
            "Elastic share of the CPU time when jobs last ran beside point requests";
        Gauge DEDUP_RECORDS = "isotherm_remembered_results",
            "Results of writes that are kept for clients that retry";
    }

    "Requests to a node" {
        Counter WRITES_REFUSED = "isotherm_writes_refused_total",
            "Writes refused before they were proposed, by reason";
        Counter TRANSACTION_WAITS = "isotherm_transaction_waits_total",
            "Waits of requests for unfinished transactions, by kind";
        Counter TRANSACTION_WAITS_FAILED = "isotherm_transaction_waits_failed_total",
            "Requests that could not wait for a transaction or a timestamp, by reason";
        Counter TRANSACTION_YIELDS = "isotherm_transaction_yields_total",
            "Steps of transactions that gave way to an older transaction";
        Counter KEY_RESERVATIONS = "isotherm_key_reservations_total",
            "Times that the writes of a key were held for a script or a Redis transaction that kept conflicting with them";
        Gauge TRANSACTION_INTENTS = "isotherm_transaction_intents",
            "Intents in the ranges that the node leads";
        Gauge TRANSACTION_RECORDS = "isotherm_transaction_records",
            "Transaction records in the ranges that the node leads";
        Gauge TRANSACTION_WAITING_REQUESTS = "isotherm_transaction_waiting_requests",
            "Reads and writes that wait for transactions";
        Gauge TRANSACTION_OLDEST_INTENT_SECONDS = "isotherm_transaction_oldest_intent_seconds",
            "Age of the oldest undecided intent";
        Counter BULK_WRITES_PACED = "isotherm_bulk_writes_paced_total",
            "Bulk writes admitted beside other clients";
        Counter REQUESTS_REFUSED = "isotherm_requests_refused_total",
            "Requests refused when they arrived, by reason";
        Gauge ADMISSION_WAITING = "isotherm_admission_waiting_requests",
            "Reads and writes that wait for their admission";
        Gauge OVERLOADED = "isotherm_overloaded",
            "1 while more reads and writes arrive than the node finishes";
        Counter ANSWERS_REFUSED = "isotherm_answers_refused_total",
            "Responses dropped for lack of memory";
        Counter READS_SHARED = "isotherm_reads_shared_total",
            "Reads that this node answered as a leader, beyond one for each request that they shared";
        Counter READS_RELAYED = "isotherm_reads_relayed_total",
            "Requests for a hot key that this node took from clients, in place of its leader";
        Gauge POOL_BYTES = "isotherm_memory_pool_bytes",
            "Memory in use, by pool";
        Gauge POOL_LIMIT_BYTES = "isotherm_memory_pool_limit_bytes",
            "Size of each pool of memory";
        Gauge REQUEST_BYTES = "isotherm_request_bytes",
            "Memory used by requests and their responses";
        Gauge REQUEST_LIMIT_BYTES = "isotherm_request_limit_bytes",
            "Memory limit for requests and their responses";
        Counter STREAMS_GIVEN_UP = "isotherm_streams_given_up_total",
            "Response streams that ended because the client did not read them";
        Counter AGGREGATES = "isotherm_aggregates_total",
            "Aggregates started";
        Gauge AGGREGATES_ACTIVE = "isotherm_aggregates_active",
            "Aggregates that are running";
        Gauge INDEX_BYTES = "isotherm_index_bytes",
            "Memory of the indexes of this node";
        Gauge INDEXES = "isotherm_indexes",
            "Indexes of the replicas of this node, by state";
        Counter INDEX_BUILDS = "isotherm_index_builds_total",
            "Indexes of replicas whose rows were all read";
        Counter INDEX_REPAIRS = "isotherm_index_repairs_total",
            "Leaves of indexes whose rows were read again";
        Counter INDEX_EVICTIONS = "isotherm_index_evictions_total",
            "Indexes of replicas that were evicted from memory";
        Gauge EXPIRY_BYTES = "isotherm_expiry_bytes",
            "Memory of the deadlines of rows";
        Gauge EXPIRY_FILE_BYTES = "isotherm_expiry_file_bytes",
            "Disk space of the deadlines that do not fit into the memory of the leaders on this node";
        Gauge EXPIRY_LAG_SECONDS = "isotherm_expiry_lag_seconds",
            "Time since the earliest deadline that a leader on this node has not swept";
        Counter EXPIRY_SCANS = "isotherm_expiry_scans_total",
            "Replicas whose rows were all read to find the next deadlines";
        Counter EXPIRY_SWEEPS = "isotherm_expiry_sweeps_total",
            "Log entries that delete expired rows";
        Counter EXPIRY_SWEPT_KEYS = "isotherm_expiry_swept_keys_total",
            "Keys that sweeps have named";
        Counter PARTS = "isotherm_aggregate_parts_total",
            "Ranges that aggregates have read, by index, edge, kept or scan";
        Counter INDEX_SAMPLES = "isotherm_index_samples_total",
            "Parts of indexes that were compared with the rows";
        Counter INDEX_MISMATCHES = "isotherm_index_mismatches_total",
            "Parts of indexes, kept totals, cached columns, and row counts of ranges, that differed from the rows";
        Gauge KEPT_TOTALS = "isotherm_kept_totals",
            "Totals that the leaders on this node keep, one for each statement and range";
        Gauge KEPT_TOTAL_BYTES = "isotherm_kept_total_bytes",
            "Memory of the kept totals, with the changes that they share";
        Counter KEPT_TOTAL_BUILDS = "isotherm_kept_total_builds_total",
            "Builds of kept totals, each of which reads the rows of a range";
        Counter KEPT_TOTAL_FAILURES = "isotherm_kept_total_failures_total",
            "Kept totals that were given up or could not be built, by the reason";
        Counter KEPT_TOTAL_CHANGES = "isotherm_kept_total_changes_total",
            "Changed rows that were read for kept totals";
        Counter KEPT_TOTAL_SAMPLES = "isotherm_kept_total_samples_total",
            "Kept totals that were compared with the rows in the background";
        Gauge COLUMN_MEMORY_BYTES = "isotherm_column_memory_bytes",
            "Memory of the cached columns of this node, with their unmerged changes";
        Counter COLUMN_ROWS = "isotherm_column_rows_total",
            "Rows that aggregates read from columns, in memory or on disk";
        Counter COLUMN_DISK_ROWS = "isotherm_column_disk_rows_total",
            "Rows that aggregates read from columns on disk";
        Counter COLUMN_SKIPPED_ROWS = "isotherm_column_skipped_rows_total",
            "Rows that SQL queries did not read, because the bounds of their columns could not match";
        Gauge COLUMN_DISK_BYTES = "isotherm_column_disk_bytes",
            "Disk space of the stored columns of this node, by part: chunks or patches";
        Gauge COLUMN_REPLICAS = "isotherm_column_replicas",
            "Replicas whose rows queries read, by the state of their columns on disk: stored or incomplete";
        Counter COLUMN_PATCHES = "isotherm_column_patches_total",
            "Written rows that were also kept as patches of stored columns";
        Counter COLUMN_BUILDS = "isotherm_column_builds_total",
            "Chunks of columns that were stored, by their source: rows or patches";
        Histogram COLUMN_BUILD_SECONDS = "isotherm_column_build_seconds",
            "CPU time of one step of building or checking stored columns";
        Counter COLUMN_DROPS = "isotherm_column_drops_total",
            "Stored chunks that were dropped, by the reason: unusable, behind, no_space, unused or removed";
        Counter COLUMN_DISK_SAMPLES = "isotherm_column_disk_samples_total",
            "Stored chunks that were compared with the rows";
        Counter COLUMN_MISSES = "isotherm_column_misses_total",
            "Rows that aggregates did not read from cached columns, by the reason";
        Counter COLUMN_SAMPLES = "isotherm_column_samples_total",
            "Chunks of cached columns that were compared with the rows";
        Counter WATCH_READS = "isotherm_watch_reads_total",
            "Pages of changes that watches have read, by how the changed keys were found: recent or scan";
        Counter SCANNED_ROWS = "isotherm_scanned_rows_total",
            "Rows read by aggregates, from storage or from cached columns";
        Counter SCANNED_BYTES = "isotherm_scanned_bytes_total",
            "Bytes of keys and values that aggregates read from storage";
        Counter TRANSACTIONS = "isotherm_transactions_total",
            "Transactions that this node coordinated, by outcome";
        Histogram TRANSACTION_SECONDS = "isotherm_transaction_seconds",
            "Time that coordinated transactions took";
        Counter RETRIES = "isotherm_transaction_retries_total",
            "Aborted attempts of transactions, by reason";
        Counter RECOVERIES = "isotherm_transaction_recoveries_total",
            "Tries to finish a transaction without its coordinator, by outcome";
        Counter TIMESTAMP_REQUESTS = "isotherm_timestamp_requests_total",
            "Requests for timestamps to the meta service";
        Counter TIMESTAMPS = "isotherm_timestamps_total",
            "Timestamps requested";
        Histogram TIMESTAMP_WAIT_SECONDS = "isotherm_timestamp_wait_seconds",
            "Time from a request for timestamps to its response";
    }

    "The Redis port" {
        Gauge CONNECTIONS = "isotherm_redis_connections",
            "Open connections of Redis clients";
        Counter COMMANDS = "isotherm_redis_commands_total",
            "Redis commands that were executed or refused";
        Counter DISCONNECTS = "isotherm_redis_disconnects_total",
            "Redis connections that the node has cut off, by reason";
        Counter SCRIPTS = "isotherm_redis_scripts_total",
            "Lua scripts that reached this node to run on it";
        Counter SCRIPTS_FAILED = "isotherm_redis_scripts_failed_total",
            "Lua scripts of this node's clients that failed, by reason: setting, cut_off, not_applied or unconfirmed";
        Gauge SCRIPTS_PENDING = "isotherm_redis_scripts_pending",
            "Lua scripts that run or wait on this node";
    }

    "The PostgreSQL port" {
        Gauge POSTGRES_CONNECTIONS = "isotherm_postgres_connections",
            "Open connections of PostgreSQL clients";
        Counter POSTGRES_STATEMENTS = "isotherm_postgres_statements_total",
            "Statements of PostgreSQL clients, by outcome";
        Counter POSTGRES_DISCONNECTS = "isotherm_postgres_disconnects_total",
            "PostgreSQL connections that the node has refused or cut off, by reason";
    }

    "The meta service" {
        Gauge IS_LEADER = "isotherm_meta_is_leader",
            "1 while this meta member leads, otherwise 0";
        Gauge RANGES = "isotherm_meta_ranges",
            "Ranges in the partition map";
        Gauge NODES = "isotherm_meta_nodes",
            "Registered nodes";
        Gauge UNAVAILABLE_RANGES = "isotherm_meta_unavailable_ranges",
            "Ranges without a quorum or a leader";
        Gauge UNDER_REPLICATED_RANGES = "isotherm_meta_under_replicated_ranges",
            "Ranges with fewer live replicas than wanted";
        Gauge DOWN_NODES = "isotherm_meta_down_nodes",
            "Nodes that send no heartbeats, without decommissioned ones";
        Gauge IMPAIRED_PROCESSES = "isotherm_meta_impaired_processes",
            "Nodes and members that run, but are slow or partly cut off";
        Gauge CATCHING_UP_REPLICAS = "isotherm_meta_catching_up_replicas",
            "Voting replicas that need a snapshot or are far behind their leader";
        Gauge MEMBERS_NOT_VOTING = "isotherm_meta_members_not_voting",
            "Members of the meta service that do not respond to its leader, or do not keep up";
        Gauge TOLERATED_NODE_FAILURES = "isotherm_meta_tolerated_node_failures",
            "How many more nodes may fail before a range loses its quorum";
        Gauge TOLERATED_MEMBER_FAILURES = "isotherm_meta_tolerated_member_failures",
            "How many more members may fail before the meta service loses its quorum";
        Gauge ZONES_CRITICAL_FOR_RANGES = "isotherm_meta_zones_critical_for_ranges",
            "Zones whose loss would leave a range without a quorum";
        Gauge ZONES_CRITICAL_FOR_MEMBERS = "isotherm_meta_zones_critical_for_members",
            "Zones whose loss would leave the meta service without a quorum";
        Gauge PROCESSES_WITHOUT_ZONE = "isotherm_meta_processes_without_zone",
            "Members, and nodes with replicas, whose zone is unknown; 0 if no process has a zone";
        Gauge PROBLEMS = "isotherm_meta_problems",
            "Problems that `isotherm status` lists";
        Gauge TOKEN_EXPIRY_SECONDS = "isotherm_meta_token_expiry_timestamp_seconds",
            "When the first valid token expires, in Unix time; 0 if there is none";
        Gauge PROTECTED_TIMESTAMPS = "isotherm_meta_holds",
            "Protected timestamps of long reads, for which history is kept";
        Gauge PROTECTED_AGE_SECONDS = "isotherm_meta_protected_age_seconds",
            "Age of the oldest protected timestamp, of a long read or an interrupted backup; 0: none";
        Gauge SAFE_POINT_SECONDS = "isotherm_meta_safe_point_timestamp_seconds",
            "Safe point up to which history may be dropped, in Unix time";
        Gauge LAST_BACKUP_SECONDS = "isotherm_meta_last_backup_timestamp_seconds",
            "Time of the rows in the newest complete backup of all keys, in Unix time; 0: none";
        Gauge REPORTED_REPLICAS = "isotherm_meta_reported_replicas",
            "Replicas that nodes have reported";
        Gauge REPORTED_LEADERS = "isotherm_meta_reported_leaders",
            "Ranges whose leader is known";
        Gauge LOAD_KEYS_BYTES = "isotherm_meta_load_keys_bytes",
            "Bytes of the sampled keys of warm ranges";
        Counter TIMESTAMPS_ISSUED = "isotherm_meta_timestamps_issued_total",
            "Timestamps issued";
        Counter ORACLE_ROUNDS = "isotherm_meta_oracle_rounds_total",
            "Quorum rounds for issuing timestamps";
        Histogram ORACLE_SECONDS = "isotherm_meta_oracle_seconds",
            "Time from the start of a quorum round until its timestamps were issued";
        Histogram DECIDE_SECONDS = "isotherm_scheduler_decide_seconds",
            "Time of one round of the scheduler";
        Counter DECISIONS = "isotherm_scheduler_decisions_total",
            "Actions that the scheduler decided, by rule";
    }
}
