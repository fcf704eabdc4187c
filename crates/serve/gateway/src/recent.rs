//! Keeps what was lately learned about tables.

use isotherm_memory::{ByteBudget, BytesHeld};
use isotherm_types::{KeyRange, Timestamp};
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
    /// `None`: lately.
    pub at: Option<Timestamp>,
}

struct Entry<T> {
    value: Arc<T>,
    fresh_until: Instant,
    _memory: BytesHeld,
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
    pub fn get(&self, view: &View) -> Option<(Arc<T>, bool)> {
        self.entries
            .lock()
            .get(view)
            .map(|own| (own.value.clone(), Instant::now() < own.fresh_until))
    }

    /// Keeps a value of so many `bytes`. If memory lacks, all entries go, because they only save time.
    pub fn insert(&self, view: &View, value: &Arc<T>, bytes: usize, fresh_for: Duration) {
        let spans =
            view.spans.iter().map(|span| ENTRY_BYTES + span.start().len() + span.end().len());
        let bytes = ENTRY_BYTES + bytes + spans.sum::<usize>();
        let mut entries = self.entries.lock();
        entries.remove(view);
        let memory = self.memory.try_take(bytes).or_else(|| {
            entries.clear();
            self.memory.try_take(bytes)
        });
        if let Some(memory) = memory {
            let fresh_until = Instant::now() + fresh_for;
            entries
                .insert(view.clone(), Entry { value: value.clone(), fresh_until, _memory: memory });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_is_only_for_its_keys_and_gives_way() {
        let view = |prefix: &[u8]| View {
            namespace_bytes: 0,
            spans: vec![KeyRange::prefix(prefix)],
            at: None,
        };
        let recent = Recent::new(ByteBudget::new(10_000));
        recent.insert(&view(b"a/"), &Arc::new(1), 6000, Duration::ZERO);
        assert_eq!(recent.get(&view(b"a/")), Some((Arc::new(1), false)));
        assert_eq!(recent.get(&view(b"a/b/")), None);
        recent.insert(&view(b"b/"), &Arc::new(2), 6000, Duration::from_secs(3600));
        assert_eq!(recent.get(&view(b"a/")), None);
        assert_eq!(recent.get(&view(b"b/")), Some((Arc::new(2), true)));
    }
}
