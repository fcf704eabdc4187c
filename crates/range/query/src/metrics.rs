//! Names of the metrics of this crate. `crates/base/telemetry/src/catalogue.rs` has their descriptions.

pub const AGGREGATES: &str = "isotherm_aggregates_total";
pub const AGGREGATES_ACTIVE: &str = "isotherm_aggregates_active";
pub const SCANNED_ROWS: &str = "isotherm_scanned_rows_total";
pub const SCANNED_BYTES: &str = "isotherm_scanned_bytes_total";
pub const PARTS: &str = "isotherm_aggregate_parts_total";
