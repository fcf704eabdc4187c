//! Names of the metrics of this crate. `crates/base/telemetry/src/catalogue.rs` has their descriptions.

pub const LOG_APPENDS: &str = "isotherm_log_appends_total";
pub const LOG_BYTES: &str = "isotherm_log_append_bytes_total";
/// Appends per sync show the gain of group commit.
pub const LOG_SYNCS: &str = "isotherm_log_syncs_total";
pub const LOG_SYNC_SECONDS: &str = "isotherm_log_sync_seconds";
pub const LOG_QUEUE_BYTES: &str = "isotherm_log_queue_bytes";
pub const DATA_FLUSHES: &str = "isotherm_data_flushes_total";
pub const DATA_FLUSH_SECONDS: &str = "isotherm_data_flush_seconds";
pub const DATA_COLLECTED_ROWS: &str = "isotherm_data_collected_rows_total";
pub const DATA_COLLECTED_BYTES: &str = "isotherm_data_collected_bytes_total";
pub const DATA_MEMORY_BYTES: &str = "isotherm_data_memory_bytes";
pub const DATA_WRITE_BYTES: &str = "isotherm_data_write_bytes_total";
