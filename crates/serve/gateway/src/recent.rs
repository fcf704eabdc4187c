//! Keeps what was lately learned about tables.

use crate::error::GatewayError;
use crate::pools::exhausted;
use isotherm_memory::{ByteBudget, BytesHeld, Pool};
use isotherm_types::KeyRange;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Memory of an entry, and of each of its spans, beside their keys.
const ENTRY_BYTES: usize = 128;

/// The keys that something was learned from. Users share an entry only if their rights leave them the same keys.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct View {
    pub namespace_bytes: usize,
    pub spans: Vec<KeyRange>,
}

/// Its memory counts until its last user has dropped it.
pub(crate) struct Kept<T> {
    pub value: T,
    _memory: BytesHeld,
}

struct Entry<T> {
    kept: Arc<Kept<T>>,
    fresh_until: Instant,
}

pub(crate) struct Recent<T> {
    entries: Mutex<HashMap<View, Entry<T>>>,
    memory: ByteBudget,
}

impl<T> Recent<T> {
    pub fn new(memory: ByteBudget) -> Self {
        Self { entries: Mutex::default(), memory }
    }

    /// An entry, and whether it is fresh.
    pub fn get(&self, view: &View) -> Option<(Arc<Kept<T>>, bool)> {
        self.entries
            .lock()
            .get(view)
            .map(|own| (own.kept.clone(), Instant::now() < own.fresh_until))
    }

    /// Reserves the memory of a value with so many `bytes`. If that lacks, all entries go, because they only save time.
    pub fn keep(&self, view: &View, value: T, bytes: usize) -> Result<Arc<Kept<T>>, GatewayError> {
        let spans =
            view.spans.iter().map(|span| ENTRY_BYTES + span.start().len() + span.end().len());
        let bytes = ENTRY_BYTES + bytes + spans.sum::<usize>();
        let memory = self.memory.try_take(bytes).or_else(|| {
            self.entries.lock().clear();
            self.memory.try_take(bytes)
        });
        Ok(Arc::new(Kept { value, _memory: memory.ok_or_else(|| exhausted(Pool::Reads))? }))
    }

    pub fn insert(&self, view: View, kept: Arc<Kept<T>>, fresh_for: Duration) {
        self.entries.lock().insert(view, Entry { kept, fresh_until: Instant::now() + fresh_for });
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn entry_gives_way_unless_it_is_in_use() {
        let view = |prefix| View { namespace_bytes: 0, spans: vec![KeyRange::prefix(prefix)] };
        let recent = Recent::new(ByteBudget::new(10_000));
        let first = recent.keep(&view(b"a/"), 1, 6000).unwrap();
        recent.insert(view(b"a/"), first, Duration::ZERO);
        assert!(
            recent.get(&view(b"a/")).is_some_and(|(kept, is_fresh)| kept.value == 1 && !is_fresh)
        );
        assert!(recent.get(&view(b"a/b/")).is_none());
        let second = recent.keep(&view(b"b/"), 2, 6000).unwrap();
        assert!(recent.get(&view(b"a/")).is_none());
        assert!(recent.keep(&view(b"c/"), 3, 6000).is_err());
        drop(second);
        assert!(recent.keep(&view(b"c/"), 3, 6000).is_ok());
    }
}
