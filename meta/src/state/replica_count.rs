//! The setting with the number of replicas. Until it is set, the number is that with which the cluster was founded.

use isotherm_types::settings::REPLICA_COUNT;
use std::collections::BTreeMap;

/// The number that an operator has set, among the changed `settings`.
pub(super) fn chosen(settings: &BTreeMap<String, String>) -> Option<usize> {
    // Apply uses this, so it must not depend on which numbers a release allows.
    settings.get(REPLICA_COUNT.name)?.parse().ok()
}

/// For a state that continues from a copy, since which the number may have been raised. It keeps its value, but removes
/// no replica until an operator sets it again.
pub(super) fn stop_removals(
    settings: &mut BTreeMap<String, String>,
    founded_with: Option<&mut usize>,
) {
    if let Some((count, founded_with)) = chosen(settings).zip(founded_with) {
        *founded_with = count;
        settings.remove(REPLICA_COUNT.name);
    }
}
