//! The setting with the number of replicas.

use std::collections::BTreeMap;

/// Name of the setting. Until it is set, the number is that with which the cluster was founded.
pub const REPLICA_COUNT: &str = "replica.count";

/// The number that an operator has set, among the changed `settings`.
pub(super) fn chosen(settings: &BTreeMap<String, String>) -> Option<usize> {
    settings.get(REPLICA_COUNT)?.parse().ok()
}
