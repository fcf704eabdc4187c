//! Tells the erasures of a node when a snapshot brings back what they have removed. Its sender may not have come as far.

use isotherm_types::{KeyRange, Timestamp};
use parking_lot::Mutex;
use std::sync::{Arc, Weak};

/// What one erasure removes.
pub struct ErasureWatch {
    span: KeyRange,
    results_upto: Timestamp,
    /// Whether a snapshot may have brought some of it. No such snapshot is installed while this is locked.
    pub is_disturbed: Mutex<bool>,
}

/// The watches of all erasures of a node.
#[derive(Default)]
pub struct ErasureWatches(Mutex<Vec<Weak<ErasureWatch>>>);

impl ErasureWatches {
    /// Watches for rows of `span`, and for deduplication records up to a timestamp, until the result is dropped.
    pub fn watch(&self, span: KeyRange, results_upto: Timestamp) -> Arc<ErasureWatch> {
        let watch = Arc::new(ErasureWatch { span, results_upto, is_disturbed: Mutex::new(false) });
        let mut all = self.0.lock();
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&watch));
        watch
    }

    /// To be called before a snapshot is installed that has the rows of `span` and the results above `floor`. Blocking.
    pub fn note_snapshot(&self, span: &KeyRange, floor: Timestamp) {
        let all: Vec<_> = self.0.lock().iter().filter_map(Weak::upgrade).collect();
        for watch in all {
            if watch.span.overlaps(span) || floor <= watch.results_upto {
                *watch.is_disturbed.lock() = true;
            }
        }
    }
}
