//! The initial values of metrics, which `isotherm_types` declares.

pub(crate) use isotherm_types::metrics::*;

/// Sets the metrics that alerts use to 0: otherwise their first increase is not seen.
pub fn register() {
    for name in [REPLICA_REBUILDS, REPLICAS_DAMAGED, REPLICAS_LOST, INDEX_MISMATCHES] {
        metrics::counter!(name).increment(0);
    }
    for reason in ["busy", "oracle"] {
        metrics::counter!(WRITES_REFUSED, "reason" => reason).increment(0);
    }
    metrics::gauge!(DISK_STALLED).increment(0.0);
}
