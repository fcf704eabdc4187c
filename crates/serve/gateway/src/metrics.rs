//! Names of the metrics of this crate. `crates/base/telemetry/src/catalogue.rs` has their descriptions.

pub const REQUESTS_REFUSED: &str = "isotherm_requests_refused_total";
pub const REQUEST_BYTES: &str = "isotherm_request_bytes";
pub const REQUEST_LIMIT_BYTES: &str = "isotherm_request_limit_bytes";
pub const STREAMS_GIVEN_UP: &str = "isotherm_streams_given_up_total";
