//! What replicas need of the store.

use super::Store;
use super::admin::spawn_lossy_reconciliation;
use crate::replica::{AppliedSplit, Host, Replica};
use isotherm_types::{RangeDescriptor, RangeId};
use std::sync::Arc;

impl Host for Store {
    fn neighbour(&self, range: RangeId) -> Option<Arc<Replica>> {
        self.replica(range)
    }

    fn superseded_by(&self, descriptor: &RangeDescriptor) -> Vec<Arc<Replica>> {
        self.replicas.select(|replica| replica.descriptor().is_superseded_by(descriptor))
    }

    fn start_children_of(&self, split: AppliedSplit) {
        // Fails while the store stops: its next start finds the children on disk.
        let _ = self.applied_splits.send(split);
    }

    fn withdraw(&self, range: RangeId) -> Option<Arc<Replica>> {
        self.replicas.remove(range)
    }

    fn reconcile_lossy(self: Arc<Self>, replica: &Arc<Replica>) {
        spawn_lossy_reconciliation(&self.admin, replica);
    }
}
