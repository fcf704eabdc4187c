//! Names of the metrics of this crate. `crates/base/telemetry/src/catalogue.rs` has their descriptions.

pub const CONNECTIONS_REFUSED: &str = "isotherm_connections_refused_total";
pub const CONNECTIONS_OUTDATED: &str = "isotherm_connections_outdated_total";
pub const HANDSHAKES_FAILED: &str = "isotherm_handshakes_failed_total";
pub const AUDIT_DROPPED: &str = "isotherm_audit_dropped_total";
