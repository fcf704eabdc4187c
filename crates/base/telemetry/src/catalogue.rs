//! The type and the help text of every metric of every process.
//!
//! Names follow the rules of `promtool check metrics`: units are base units at the end of the name
//! (`_seconds`, `_bytes`), and counters end with `_total`. `crates/testing/testkit/tests/metrics.rs` fails for a
//! recorded metric that is missing here.

use Kind::{Counter, Gauge, Histogram};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Counter,
    Gauge,
    Histogram,
}

/// Type, name and help text.
pub(crate) type Metric = (Kind, &'static str, &'static str);

/// All metrics, under their headings in the reference of the book.
pub(crate) const GROUPS: &[(&str, &[Metric])] = &[
    ("Every process", PROCESS),
    ("Links between processes", LINKS),
    ("Storage", STORAGE),
    ("Replicas", REPLICAS),
    ("Requests to a node", REQUESTS),
    ("The Redis port", REDIS),
    ("The meta service", META),
];

const PROCESS: &[Metric] = &[
    (Gauge, "isotherm_build_info", "1, with the version of the software"),
    (Counter, "isotherm_audit_dropped_total", "Events that are missing in the audit log, by kind"),
    (
        Counter,
        "isotherm_connections_outdated_total",
        "Connections whose certificates were replaced or have expired; they are closed soon",
    ),
    (Gauge, "isotherm_disk_free_bytes", "Free space of the file system of the data directory"),
    (Gauge, "isotherm_disk_stalled", "1 while a write to the disk hangs, otherwise 0"),
    (
        Counter,
        "isotherm_connections_refused_total",
        "Connections refused because there were too many",
    ),
    (
        Counter,
        "isotherm_handshakes_failed_total",
        "Connections refused because their client showed no valid certificate",
    ),
    (
        Gauge,
        "isotherm_certificate_expiry_timestamp_seconds",
        "When the certificate of the process expires, in seconds since 1970",
    ),
];

const LINKS: &[Metric] = &[
    (Gauge, "isotherm_link_inbound_bytes", "Bytes received on links and not processed yet"),
    (Gauge, "isotherm_link_queued_bytes", "Bytes queued for sending on links"),
    (Counter, "isotherm_link_calls_refused_total", "Calls refused because too many were running"),
    (Counter, "isotherm_link_calls_late_total", "Calls without a response at their deadline"),
    (Counter, "isotherm_link_streams_broken_total", "Streams on links that ended with an error"),
    (Counter, "isotherm_link_frames_total", "Frames sent on links"),
    (Counter, "isotherm_link_messages_total", "Messages sent on links, each of one or more frames"),
];

const STORAGE: &[Metric] = &[
    (Counter, "isotherm_log_appends_total", "Log records written for all groups"),
    (Counter, "isotherm_log_append_bytes_total", "Bytes of log records written"),
    (Counter, "isotherm_log_syncs_total", "Syncs of the log"),
    (Histogram, "isotherm_log_sync_seconds", "Time of one write of the log and its sync"),
    (Gauge, "isotherm_log_queue_bytes", "Bytes submitted to the log and not written yet"),
    (Counter, "isotherm_data_flushes_total", "Flushes of the data database"),
    (Histogram, "isotherm_data_flush_seconds", "Time of one flush of the data database"),
    (
        Counter,
        "isotherm_data_collected_rows_total",
        "Older versions and tombstones that compactions dropped",
    ),
    (
        Counter,
        "isotherm_data_collected_bytes_total",
        "Bytes of dropped versions, before compression",
    ),
    (
        Gauge,
        "isotherm_data_memory_bytes",
        "Memory of the data database, by part: block_cache, block_cache_pinned, memtables, tables, rows",
    ),
    (
        Counter,
        "isotherm_data_write_bytes_total",
        "Bytes of the batches written to the data database",
    ),
];

const REPLICAS: &[Metric] = &[
    (Gauge, "isotherm_replicas", "Replicas on this node"),
    (Gauge, "isotherm_leaders", "Replicas on this node that lead their range"),
    (Gauge, "isotherm_replicas_asleep", "Replicas that hibernate because their range is not used"),
    (Counter, "isotherm_replica_wakes_total", "Replicas that were woken, by reason"),
    (Counter, "isotherm_vote_requests_total", "Votes requested in elections, without transfers"),
    (Counter, "isotherm_replica_rebuilds_total", "Failed consensus instances that were replaced"),
    (Counter, "isotherm_replicas_damaged_total", "Replicas found to be damaged on disk"),
    (
        Counter,
        "isotherm_replicas_lost_total",
        "Replicas that lost log entries they had acknowledged",
    ),
    (Gauge, "isotherm_tombstones", "Records of replicas that were removed from this node"),
    (Counter, "isotherm_snapshots_installed_total", "Snapshots of ranges that were installed"),
    (Counter, "isotherm_snapshot_sent_bytes_total", "Bytes of snapshots sent to other nodes"),
    (
        Gauge,
        "isotherm_safe_point_timestamp_seconds",
        "Safe point up to which history may be dropped, in Unix time",
    ),
    (Counter, "isotherm_collections_total", "Collections of history, one for each part of a range"),
    (Histogram, "isotherm_collection_seconds", "Time of one collection of history"),
    (
        Gauge,
        "isotherm_scrub_completed_timestamp_seconds",
        "When the last scrub of all replicas ended, in Unix time",
    ),
    (
        Gauge,
        "isotherm_scrub_damaged_replicas",
        "Damaged replicas found by the last scrub of all replicas",
    ),
    (Counter, "isotherm_scrub_bytes_total", "Bytes read by scrubs"),
    (
        Gauge,
        "isotherm_remembered_results",
        "Results of writes that are kept for clients that retry",
    ),
];

const REQUESTS: &[Metric] = &[
    (
        Counter,
        "isotherm_writes_refused_total",
        "Writes refused before they were proposed, by reason",
    ),
    (
        Counter,
        "isotherm_transaction_waits_total",
        "Waits of requests for unfinished transactions, by kind",
    ),
    (
        Counter,
        "isotherm_transaction_waits_failed_total",
        "Requests that could not wait for a transaction or a timestamp, by reason",
    ),
    (
        Counter,
        "isotherm_transaction_yields_total",
        "Steps of transactions that gave way to an older transaction",
    ),
    (Gauge, "isotherm_transaction_intents", "Intents in the ranges that the node leads"),
    (
        Gauge,
        "isotherm_transaction_records",
        "Transaction records in the ranges that the node leads",
    ),
    (Gauge, "isotherm_transaction_waiting_requests", "Reads and writes that wait for transactions"),
    (Gauge, "isotherm_transaction_oldest_intent_seconds", "Age of the oldest undecided intent"),
    (Counter, "isotherm_bulk_writes_paced_total", "Bulk writes admitted beside other clients"),
    (Counter, "isotherm_requests_refused_total", "Requests refused when they arrived, by reason"),
    (Counter, "isotherm_answers_refused_total", "Responses dropped for lack of memory"),
    (Gauge, "isotherm_request_bytes", "Memory used by requests and their responses"),
    (Gauge, "isotherm_request_limit_bytes", "Memory limit for requests and their responses"),
    (
        Counter,
        "isotherm_streams_given_up_total",
        "Response streams that ended because the client did not read them",
    ),
    (Counter, "isotherm_aggregates_total", "Aggregates started"),
    (Gauge, "isotherm_aggregates_active", "Aggregates that are running"),
    (Gauge, "isotherm_index_bytes", "Memory of the indexes of this node"),
    (Gauge, "isotherm_indexes", "Indexes of the replicas of this node, by state"),
    (Counter, "isotherm_index_builds_total", "Indexes of replicas whose rows were all read"),
    (Counter, "isotherm_index_repairs_total", "Leaves of indexes whose rows were read again"),
    (
        Counter,
        "isotherm_index_evictions_total",
        "Indexes of replicas that were evicted from memory",
    ),
    (Gauge, "isotherm_expiry_bytes", "Memory of the deadlines of rows"),
    (
        Gauge,
        "isotherm_expiry_lag_seconds",
        "Time since the earliest deadline that a leader on this node has not swept",
    ),
    (
        Counter,
        "isotherm_expiry_scans_total",
        "Replicas whose rows were all read to find the next deadlines",
    ),
    (Counter, "isotherm_expiry_sweeps_total", "Log entries that delete expired rows"),
    (Counter, "isotherm_expiry_swept_keys_total", "Keys that sweeps have named"),
    (
        Counter,
        "isotherm_aggregate_parts_total",
        "Ranges that aggregates have read, by index, edge or scan",
    ),
    (Counter, "isotherm_index_samples_total", "Parts of indexes that were compared with the rows"),
    (
        Counter,
        "isotherm_index_mismatches_total",
        "Parts of indexes, and row counts of ranges, that differed from the rows",
    ),
    (Counter, "isotherm_scanned_rows_total", "Rows read by aggregates"),
    (Counter, "isotherm_scanned_bytes_total", "Bytes of keys and values read by aggregates"),
    (Counter, "isotherm_transactions_total", "Transactions that this node coordinated, by outcome"),
    (Histogram, "isotherm_transaction_seconds", "Time that coordinated transactions took"),
    (Counter, "isotherm_transaction_retries_total", "Aborted attempts of transactions, by reason"),
    (
        Counter,
        "isotherm_transaction_recoveries_total",
        "Tries to finish a transaction without its coordinator, by outcome",
    ),
    (Counter, "isotherm_timestamp_requests_total", "Requests for timestamps to the meta service"),
    (Counter, "isotherm_timestamps_total", "Timestamps requested"),
    (
        Histogram,
        "isotherm_timestamp_wait_seconds",
        "Time from a request for timestamps to its response",
    ),
];

const REDIS: &[Metric] = &[
    (Gauge, "isotherm_redis_connections", "Open connections of Redis clients"),
    (Counter, "isotherm_redis_commands_total", "Redis commands that were executed or refused"),
    (
        Counter,
        "isotherm_redis_disconnects_total",
        "Redis connections that the node has cut off, by reason",
    ),
    (Counter, "isotherm_redis_scripts_total", "Lua scripts that reached this node to run on it"),
    (
        Counter,
        "isotherm_redis_scripts_failed_total",
        "Lua scripts of this node's clients that failed, by reason: setting, cut_off, not_applied or unconfirmed",
    ),
    (Gauge, "isotherm_redis_scripts_pending", "Lua scripts that run or wait on this node"),
];

const META: &[Metric] = &[
    (Gauge, "isotherm_meta_is_leader", "1 while this meta member leads, otherwise 0"),
    (Gauge, "isotherm_meta_ranges", "Ranges in the partition map"),
    (Gauge, "isotherm_meta_nodes", "Registered nodes"),
    (Gauge, "isotherm_meta_unavailable_ranges", "Ranges without a quorum or a leader"),
    (Gauge, "isotherm_meta_under_replicated_ranges", "Ranges with fewer live replicas than wanted"),
    (
        Gauge,
        "isotherm_meta_down_nodes",
        "Nodes that send no heartbeats, without decommissioned ones",
    ),
    (
        Gauge,
        "isotherm_meta_catching_up_replicas",
        "Voting replicas that need a snapshot or are far behind their leader",
    ),
    (
        Gauge,
        "isotherm_meta_members_not_voting",
        "Members of the meta service that do not respond to its leader, or do not keep up",
    ),
    (
        Gauge,
        "isotherm_meta_tolerated_node_failures",
        "How many more nodes may fail before a range loses its quorum",
    ),
    (
        Gauge,
        "isotherm_meta_tolerated_member_failures",
        "How many more members may fail before the meta service loses its quorum",
    ),
    (Gauge, "isotherm_meta_problems", "Problems that `isotherm status` lists"),
    (Gauge, "isotherm_meta_holds", "Protected timestamps of long reads, for which history is kept"),
    (
        Gauge,
        "isotherm_meta_protected_age_seconds",
        "Age of the oldest protected timestamp, of a long read or an interrupted backup; 0: none",
    ),
    (
        Gauge,
        "isotherm_meta_safe_point_timestamp_seconds",
        "Safe point up to which history may be dropped, in Unix time",
    ),
    (
        Gauge,
        "isotherm_meta_last_backup_timestamp_seconds",
        "Time of the rows in the newest complete backup of all keys, in Unix time; 0: none",
    ),
    (Gauge, "isotherm_meta_reported_replicas", "Replicas that nodes have reported"),
    (Gauge, "isotherm_meta_reported_leaders", "Ranges whose leader is known"),
    (Gauge, "isotherm_meta_load_keys_bytes", "Bytes of the sampled keys of warm ranges"),
    (Counter, "isotherm_meta_timestamps_issued_total", "Timestamps issued"),
    (Counter, "isotherm_meta_oracle_rounds_total", "Quorum rounds for issuing timestamps"),
    (
        Histogram,
        "isotherm_meta_oracle_seconds",
        "Time from the start of a quorum round until its timestamps were issued",
    ),
    (Histogram, "isotherm_scheduler_decide_seconds", "Time of one round of the scheduler"),
    (Counter, "isotherm_scheduler_decisions_total", "Actions that the scheduler decided, by rule"),
];

/// Registers the help texts with the recorder.
pub(crate) fn describe() {
    for &(kind, name, help) in GROUPS.iter().flat_map(|&(_, group)| group) {
        match kind {
            Counter => metrics::describe_counter!(name, help),
            Gauge => metrics::describe_gauge!(name, help),
            Histogram => metrics::describe_histogram!(name, help),
        }
    }
}
