//! Names of the metrics of this crate. `crates/base/telemetry/src/catalogue.rs` has their descriptions.

pub const DISK_STALLED: &str = "isotherm_disk_stalled";
pub const REPLICAS_ASLEEP: &str = "isotherm_replicas_asleep";
pub const REPLICA_WAKES: &str = "isotherm_replica_wakes_total";
pub const REPLICA_REBUILDS: &str = "isotherm_replica_rebuilds_total";
pub const REPLICAS_DAMAGED: &str = "isotherm_replicas_damaged_total";
pub const REPLICAS_LOST: &str = "isotherm_replicas_lost_total";
pub const TOMBSTONES: &str = "isotherm_tombstones";
pub const SNAPSHOTS_INSTALLED: &str = "isotherm_snapshots_installed_total";
pub const SNAPSHOT_SENT_BYTES: &str = "isotherm_snapshot_sent_bytes_total";
pub const SAFE_POINT_TIMESTAMP_SECONDS: &str = "isotherm_safe_point_timestamp_seconds";
pub const COLLECTIONS: &str = "isotherm_collections_total";
pub const COLLECTION_SECONDS: &str = "isotherm_collection_seconds";
pub const SCRUB_COMPLETED_TIMESTAMP_SECONDS: &str = "isotherm_scrub_completed_timestamp_seconds";
pub const SCRUB_DAMAGED_REPLICAS: &str = "isotherm_scrub_damaged_replicas";
pub const SCRUB_BYTES: &str = "isotherm_scrub_bytes_total";
pub const REMEMBERED_RESULTS: &str = "isotherm_remembered_results";
pub const TRANSACTION_WAITS: &str = "isotherm_transaction_waits_total";
pub const TRANSACTION_WAITS_FAILED: &str = "isotherm_transaction_waits_failed_total";
pub const TRANSACTION_YIELDS: &str = "isotherm_transaction_yields_total";
pub const TRANSACTION_INTENTS: &str = "isotherm_transaction_intents";
pub const TRANSACTION_RECORDS: &str = "isotherm_transaction_records";
pub const TRANSACTION_WAITING_REQUESTS: &str = "isotherm_transaction_waiting_requests";
pub const TRANSACTION_OLDEST_INTENT_SECONDS: &str = "isotherm_transaction_oldest_intent_seconds";
pub const WRITES_REFUSED: &str = "isotherm_writes_refused_total";
pub const BULK_WRITES_PACED: &str = "isotherm_bulk_writes_paced_total";
pub const INDEX_BYTES: &str = "isotherm_index_bytes";
pub const INDEX_SAMPLES: &str = "isotherm_index_samples_total";
pub const INDEX_MISMATCHES: &str = "isotherm_index_mismatches_total";
pub const INDEXES: &str = "isotherm_indexes";
pub const INDEX_BUILDS: &str = "isotherm_index_builds_total";
pub const INDEX_REPAIRS: &str = "isotherm_index_repairs_total";
pub const INDEX_EVICTIONS: &str = "isotherm_index_evictions_total";
pub const EXPIRY_BYTES: &str = "isotherm_expiry_bytes";
pub const EXPIRY_LAG_SECONDS: &str = "isotherm_expiry_lag_seconds";
pub const EXPIRY_SCANS: &str = "isotherm_expiry_scans_total";
pub const EXPIRY_SWEEPS: &str = "isotherm_expiry_sweeps_total";
pub const EXPIRY_SWEPT_KEYS: &str = "isotherm_expiry_swept_keys_total";

/// Sets the metrics that alerts use to 0: otherwise their first increase is not seen.
pub fn register() {
    for name in [REPLICA_REBUILDS, REPLICAS_DAMAGED, REPLICAS_LOST, INDEX_MISMATCHES] {
        metrics::counter!(name).increment(0);
    }
    for reason in ["busy", "oracle"] {
        metrics::counter!(WRITES_REFUSED, "reason" => reason).increment(0);
    }
    metrics::gauge!(DISK_STALLED).increment(0.0);
}
