//! Names of the metrics of this crate. `crates/base/telemetry/src/catalogue.rs` has their descriptions.

pub const DISK_FREE_BYTES: &str = "isotherm_disk_free_bytes";
pub const REPLICAS: &str = "isotherm_replicas";
pub const LEADERS: &str = "isotherm_leaders";
pub const REQUESTS_REFUSED: &str = "isotherm_requests_refused_total";
pub const ANSWERS_REFUSED: &str = "isotherm_answers_refused_total";
pub const TIMESTAMP_REQUESTS: &str = "isotherm_timestamp_requests_total";
pub const TIMESTAMPS: &str = "isotherm_timestamps_total";
pub const TIMESTAMP_WAIT_SECONDS: &str = "isotherm_timestamp_wait_seconds";

/// Sets the counters that alerts use to 0: otherwise their first increase is not seen.
pub fn register() {
    for reason in ["memory", "rights"] {
        metrics::counter!(REQUESTS_REFUSED, "reason" => reason).increment(0);
    }
}
