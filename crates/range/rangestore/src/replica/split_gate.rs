//! The gate of a proposed split.

use isotherm_types::KeyRange;
use parking_lot::Mutex;

/// Term and span for which a leader refuses reads: from proposing a split until it is applied here. Another
/// leader may serve the keys that leave the range as soon as the split is committed.
#[derive(Debug, Default)]
pub struct SplitGate(Mutex<Option<(u64, KeyRange)>>);

impl SplitGate {
    /// Refuses reads of `leaving` under the leadership of `term`.
    pub fn close(&self, term: u64, leaving: KeyRange) {
        *self.0.lock() = Some((term, leaving));
    }

    /// Serves all reads again.
    pub fn open(&self) {
        *self.0.lock() = None;
    }

    /// Whether any reads are refused.
    pub fn is_closed(&self) -> bool {
        self.0.lock().is_some()
    }

    /// Whether the leader of `term` refuses reads of `span`.
    pub fn refuses(&self, term: u64, span: &KeyRange) -> bool {
        self.0.lock().as_ref().is_some_and(|(of, leaving)| *of == term && leaving.overlaps(span))
    }
}
