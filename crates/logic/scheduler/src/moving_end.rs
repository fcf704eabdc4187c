//! Finds load that moves through the keys with time, as that of counters, timestamps and UUIDv7 does.
//!
//! Such keys need not be in order: many ids are random within a millisecond, and the clocks of clients differ. But the
//! newest of them all lie between the same two older keys, while those of a load that stays are scattered among them.

use crate::{KeySample, RangeView};
use isotherm_types::Key;

/// Least share of the load that has to move. It is above one half, because two equal ends are worth a split between them.
const SHARE_MIN: f64 = 0.6;
/// Fewer older keys than this could leave a wide gap by chance.
const OLDER_KEYS_MIN: usize = 16;

/// The place that most of the load of a range has moved to.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct MovingEnd {
    /// A key that the load has just reached.
    pub front: Key,
    pub is_rising: bool,
    /// The share of the load that moves.
    pub share: f64,
}

impl MovingEnd {
    /// Compares the oldest third of the sample of `range` with the newest.
    pub fn of(range: &RangeView) -> Option<Self> {
        let (span, sample) = (&range.descriptor.span, &range.load.sample);
        let counts = |taken: &&KeySample| taken.weight > 0.0 && span.contains(&taken.key);
        let third = sample.len() / 3;
        // The rows of a scan ascend, but the next scan begins anew.
        let mut older: Vec<_> =
            sample[..third].iter().filter(counts).filter(|s| !s.is_scanned).collect();
        if older.len() < OLDER_KEYS_MIN {
            return None;
        }
        older.sort_by(|a, b| a.key.cmp(&b.key));
        let newer = || sample[sample.len() - third..].iter().filter(counts);
        let mut gaps: Vec<Vec<&KeySample>> = vec![Vec::new(); older.len() + 1];
        for taken in newer().filter(|taken| !taken.is_scanned) {
            if let Err(gap) = older.binary_search_by(|old| old.key.cmp(&taken.key)) {
                gaps[gap].push(taken);
            }
        }
        let (gap, moved) =
            gaps.iter().enumerate().max_by(|a, b| weight(a.1).total_cmp(&weight(b.1)))?;
        let share = weight(moved) / newer().map(|taken| taken.weight).sum::<f64>();
        // Most of the older load was at the same end, so its median is where the end came from.
        let is_rising = weight(&older[..gap]) > weight(&older[gap..]);
        // Not the farthest key, which may be one of a load that stays and merely fell into the same gap.
        let mut keys: Vec<_> = moved.iter().map(|taken| &taken.key).collect();
        keys.sort();
        let front = *keys.get(keys.len() / 2)?;
        (share > SHARE_MIN).then(|| Self { front: front.clone(), is_rising, share })
    }
}

fn weight(sample: &[&KeySample]) -> f64 {
    sample.iter().map(|taken| taken.weight).sum()
}
