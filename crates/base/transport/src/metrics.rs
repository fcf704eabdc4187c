//! Names of the metrics of this crate. `crates/base/telemetry/src/catalogue.rs` has their descriptions.

pub const LINK_INBOUND_BYTES: &str = "isotherm_link_inbound_bytes";
pub const LINK_QUEUED_BYTES: &str = "isotherm_link_queued_bytes";
pub const LINK_CALLS_REFUSED: &str = "isotherm_link_calls_refused_total";
pub const LINK_CALLS_LATE: &str = "isotherm_link_calls_late_total";
pub const LINK_STREAMS_BROKEN: &str = "isotherm_link_streams_broken_total";
pub const LINK_FRAMES: &str = "isotherm_link_frames_total";
pub const LINK_MESSAGES: &str = "isotherm_link_messages_total";
