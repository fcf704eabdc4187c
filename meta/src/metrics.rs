//! Names of the metrics of this crate. `crates/base/telemetry/src/catalogue.rs` has their descriptions.

pub const DECIDE_SECONDS: &str = "isotherm_scheduler_decide_seconds";
pub const DECISIONS: &str = "isotherm_scheduler_decisions_total";
pub const IS_LEADER: &str = "isotherm_meta_is_leader";
pub const RANGES: &str = "isotherm_meta_ranges";
pub const NODES: &str = "isotherm_meta_nodes";
pub const UNAVAILABLE_RANGES: &str = "isotherm_meta_unavailable_ranges";
pub const UNDER_REPLICATED_RANGES: &str = "isotherm_meta_under_replicated_ranges";
pub const DOWN_NODES: &str = "isotherm_meta_down_nodes";
pub const CATCHING_UP_REPLICAS: &str = "isotherm_meta_catching_up_replicas";
pub const MEMBERS_NOT_VOTING: &str = "isotherm_meta_members_not_voting";
pub const TOLERATED_NODE_FAILURES: &str = "isotherm_meta_tolerated_node_failures";
pub const TOLERATED_MEMBER_FAILURES: &str = "isotherm_meta_tolerated_member_failures";
pub const PROBLEMS: &str = "isotherm_meta_problems";
pub const PROTECTED_TIMESTAMPS: &str = "isotherm_meta_holds";
pub const PROTECTED_AGE_SECONDS: &str = "isotherm_meta_protected_age_seconds";
pub const SAFE_POINT_SECONDS: &str = "isotherm_meta_safe_point_timestamp_seconds";
pub const TIMESTAMPS_ISSUED: &str = "isotherm_meta_timestamps_issued_total";
pub const ORACLE_ROUNDS: &str = "isotherm_meta_oracle_rounds_total";
pub const ORACLE_SECONDS: &str = "isotherm_meta_oracle_seconds";
pub const DISK_FREE_BYTES: &str = "isotherm_disk_free_bytes";
pub const REPORTED_REPLICAS: &str = "isotherm_meta_reported_replicas";
pub const REPORTED_LEADERS: &str = "isotherm_meta_reported_leaders";
pub const LOAD_KEYS_BYTES: &str = "isotherm_meta_load_keys_bytes";
pub const LAST_BACKUP_SECONDS: &str = "isotherm_meta_last_backup_timestamp_seconds";
