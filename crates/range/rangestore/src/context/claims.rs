//! Ranges that are being created or destroyed on this node: one task at a time may do that to a range.

use isotherm_types::RangeId;
use parking_lot::Mutex;
use std::collections::HashSet;
use std::sync::Arc;

/// The ranges that a task is creating or destroying on this node.
#[derive(Debug, Default, Clone)]
pub struct Claims(Arc<Mutex<HashSet<RangeId>>>);

/// The exclusive right to create or destroy the replica of a range on this node; released on drop.
#[derive(Debug)]
pub struct Claim {
    claims: Claims,
    range: RangeId,
}

impl Claims {
    /// The claim on `range`; `None` while another task has it.
    pub fn take(&self, range: RangeId) -> Option<Claim> {
        let is_free = self.0.lock().insert(range);
        is_free.then(|| Claim { claims: self.clone(), range })
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.claims.0.lock().remove(&self.range);
    }
}
