//! Names of the metrics of this crate. `crates/base/telemetry/src/catalogue.rs` has their descriptions.

pub const DISK_STALLED: &str = "isotherm_disk_stalled";
pub const REPLICA_REBUILDS: &str = "isotherm_replica_rebuilds_total";
pub const VOTE_REQUESTS: &str = "isotherm_vote_requests_total";
