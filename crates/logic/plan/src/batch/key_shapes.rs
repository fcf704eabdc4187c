//! Remembers which keys of a cached chunk belong to a declared table. Finding that out takes longer than most totals do.

use super::cell::Cells;
use std::sync::OnceLock;

/// Most shapes for one column. Each takes a bit for a row at most.
const SHAPES_MAX: usize = 4;

/// Marks a part in a shape.
pub const PART: u8 = 0;
/// No pattern is longer. Cached keys remember their matches for shapes up to this size.
pub const BYTES_MAX: usize = 512;

pub(crate) fn segments(key: &[u8]) -> impl Iterator<Item = &[u8]> {
    key.split(|byte| *byte == b'/')
}

/// Whether a key has this shape.
pub fn matches(key: &[u8], shape: &[u8]) -> bool {
    let mut own = segments(key);
    let fits = |wanted: &[u8]| match (own.next(), wanted) {
        (Some(own), [literal @ .., PART]) => own.len() > literal.len() && own.starts_with(literal),
        (own, _) => own == Some(wanted),
    };
    segments(shape).all(fits) && own.next().is_none()
}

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

impl KnownShapes {
    /// A bit for each key that lacks `shape` after its first `namespace` bytes, or no words if none does. `None` if it knows too many
    /// other shapes.
    pub fn others(
        &self,
        shape: &[u8],
        namespace: usize,
        keys: impl Fn() -> Cells,
    ) -> Option<&[u64]> {
        let find = || {
            let (keys, mut others) = (keys(), Vec::new());
            for (row, key) in keys.iter().enumerate() {
                let key = key.bytes().and_then(|key| key.get(namespace..));
                if !key.is_some_and(|key| matches(key, shape)) {
                    others.resize(keys.count().div_ceil(64), 0);
                    others[row / 64] |= 1 << (row % 64);
                }
            }
            let (shape, others) = (shape.into(), others.into());
            Box::new(Known { shape, namespace, others, next: KnownShapes::default() })
        };
        let mut list = self;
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
