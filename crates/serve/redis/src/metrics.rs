//! Names of the metrics of this crate. `crates/base/telemetry/src/catalogue.rs` has their descriptions.

pub const COMMANDS: &str = "isotherm_redis_commands_total";
pub const CONNECTIONS: &str = "isotherm_redis_connections";
pub const DISCONNECTS: &str = "isotherm_redis_disconnects_total";
pub const SCRIPTS: &str = "isotherm_redis_scripts_total";
pub const SCRIPTS_FAILED: &str = "isotherm_redis_scripts_failed_total";
pub const SCRIPTS_PENDING: &str = "isotherm_redis_scripts_pending";
