//! Remembers which keys of a cached chunk belong to a declared table. Finding that out takes longer than most totals do.

use super::keys::KeyColumn;
use crate::expr::key_shape;
use std::sync::OnceLock;

/// Most shapes for one column. Each takes a bit for a row at most.
const SHAPES_MAX: usize = 4;

/// A list that only grows.
#[derive(Debug, Clone, Default)]
pub(super) struct KnownShapes(OnceLock<Box<Known>>);

#[derive(Debug, Clone)]
struct Known {
    shape: Box<[u8]>,
    namespace: usize,
    others: Box<[u64]>,
    next: KnownShapes,
}

impl KeyColumn {
    /// A bit for each key that lacks `shape` after its first `namespace` bytes, or no words if none does. `None` if it knows too many
    /// other shapes.
    pub(crate) fn other_shapes(&self, shape: &[u8], namespace: usize) -> Option<&[u64]> {
        let find = || {
            let mut others = Vec::new();
            for (row, key) in self.cells(None).iter().enumerate() {
                let key = key.bytes().and_then(|key| key.get(namespace..));
                if !key.is_some_and(|key| key_shape::matches(key, shape)) {
                    others.resize(self.count().div_ceil(64), 0);
                    others[row / 64] |= 1 << (row % 64);
                }
            }
            let (shape, others) = (shape.into(), others.into());
            Box::new(Known { shape, namespace, others, next: KnownShapes::default() })
        };
        let mut list = &self.shapes;
        for _ in 0..SHAPES_MAX {
            let known = list.0.get_or_init(find);
            if (&*known.shape, known.namespace) == (shape, namespace) {
                return Some(&known.others);
            }
            list = &known.next;
        }
        None
    }
}
