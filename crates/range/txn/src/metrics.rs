//! Names of the metrics of this crate. `crates/base/telemetry/src/catalogue.rs` has their descriptions.

pub const TRANSACTIONS: &str = "isotherm_transactions_total";
pub const TRANSACTION_SECONDS: &str = "isotherm_transaction_seconds";
pub const RETRIES: &str = "isotherm_transaction_retries_total";
pub const RECOVERIES: &str = "isotherm_transaction_recoveries_total";
