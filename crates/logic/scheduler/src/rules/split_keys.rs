//! Chooses split keys from the weighted sample of a range's keys.

use crate::KeySample;
use isotherm_types::{Key, KeyRange};
use std::collections::BTreeMap;

/// A key with more than this share of the sample dominates the range: no split balances it.
const ONE_KEY: f64 = 0.5;
/// A range whose load is scans of fewer rows than this is not split: the scans would read every piece.
const SCANNED_ROWS_MIN: usize = 8;
/// Minimum share of each side when a range is split in two.
const SIDE_MIN: f64 = 0.25;

/// Split keys that follow from the sample.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Cut {
    /// Split at these keys.
    At {
        /// Ascending, inside the span.
        keys: Vec<Key>,
        /// Load share of each piece, one more than keys.
        shares: Vec<f64>,
    },
    /// One key has most of the load: split around it, so that it becomes its own range. Without `keys` it
    /// already is.
    OneKey {
        key: Key,
        /// Load share of the key.
        share: f64,
        keys: Vec<Key>,
        /// Load share of each piece.
        shares: Vec<f64>,
    },
    /// The load is scans and aggregates of this many rows: a split would not help.
    FewRows(usize),
    /// No key inside the span was sampled.
    NoSample,
}

/// A sampled key with its total load share.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Share {
    pub key: Key,
    /// Share of the total weight.
    pub share: f64,
    /// The part of `share` from operations on this key alone.
    pub own: f64,
}

/// The distinct sampled keys inside `span` with their load shares, ascending.
pub(crate) fn shares(span: &KeyRange, sample: &[KeySample]) -> Vec<Share> {
    let mut weights: BTreeMap<&Key, (f64, f64)> = BTreeMap::new();
    for taken in sample.iter().filter(|s| s.weight > 0.0 && span.contains(&s.key)) {
        let (weight, own) = weights.entry(&taken.key).or_default();
        *weight += taken.weight;
        *own += if taken.is_scanned { 0.0 } else { taken.weight };
    }
    let all: f64 = weights.values().map(|(weight, _)| weight).sum();
    let share = |(key, (weight, own)): (&Key, (f64, f64))| Share {
        key: key.clone(),
        share: weight / all,
        own: own / all,
    };
    weights.into_iter().map(share).collect()
}

/// Chooses the keys that split `span` into at most `pieces` pieces of about equal load.
pub(crate) fn choose(span: &KeyRange, sample: &[KeySample], pieces: usize) -> Cut {
    let shares = shares(span, sample);
    let Some(hottest) = shares.iter().max_by(|a, b| a.own.total_cmp(&b.own)) else {
        return Cut::NoSample;
    };
    // Only operations on a single key can make it the hot key: a scan reads all of its rows.
    let own: f64 = shares.iter().map(|share| share.own).sum();
    if hottest.own > ONE_KEY || (shares.len() == 1 && own > ONE_KEY) {
        return isolate(span, &shares, hottest);
    }
    if own <= ONE_KEY && shares.len() < SCANNED_ROWS_MIN {
        return Cut::FewRows(shares.len());
    }
    // The load share left of a split at each key. The first key of the span is no split key.
    let mut left = 0.0;
    let mut cuts = Vec::with_capacity(shares.len());
    for Share { key, share, .. } in &shares {
        if left > 0.0 || key != span.start() {
            cuts.push((key.clone(), left));
        }
        left += share;
    }
    let nearest = |to: f64| {
        let off = |cut: &&(Key, f64)| (cut.1 - to).abs();
        cuts.iter().min_by(|a, b| off(a).total_cmp(&off(b)))
    };
    let mut chosen: Vec<(Key, f64)> =
        (1..pieces).filter_map(|n| nearest(n as f64 / pieces as f64).cloned()).collect();
    chosen.dedup();
    chosen.retain(|(_, left)| *left > 0.0);
    let at = with_shares(&chosen);
    let largest = at.1.iter().copied().fold(0.0, f64::max);
    if largest > 1.0 - SIDE_MIN {
        let middle: Vec<_> = nearest(0.5).cloned().into_iter().collect();
        let (keys, shares) = with_shares(&middle);
        return Cut::At { keys, shares };
    }
    Cut::At { keys: at.0, shares: at.1 }
}

/// The key with half of the sampled load on each side, if there is one inside the span.
pub(crate) fn median(span: &KeyRange, sample: &[KeySample]) -> Option<Key> {
    let mut left = 0.0;
    for Share { key, share, .. } in shares(span, sample) {
        if left + share / 2.0 >= 0.5 && key != *span.start() {
            return Some(key);
        }
        left += share;
    }
    None
}

/// The highest sampled key, unless it is the first key of the span.
pub(crate) fn highest(span: &KeyRange, sample: &[KeySample]) -> Option<Key> {
    let keys = sample.iter().map(|taken| &taken.key).filter(|key| span.contains(key));
    keys.max().filter(|key| *key != span.start()).cloned()
}

fn with_shares(cuts: &[(Key, f64)]) -> (Vec<Key>, Vec<f64>) {
    let bounds = cuts.iter().map(|(_, left)| *left).chain(Some(1.0));
    let mut before = 0.0;
    let shares = bounds.map(|left| left - std::mem::replace(&mut before, left)).collect();
    (cuts.iter().map(|(key, _)| key.clone()).collect(), shares)
}

fn isolate(span: &KeyRange, shares: &[Share], hottest: &Share) -> Cut {
    let Share { key, share, .. } = hottest;
    let (point, share) = (KeyRange::point(key), *share);
    let below: f64 = shares.iter().filter(|other| other.key < *key).map(|other| other.share).sum();
    let (mut keys, mut parts) = (Vec::new(), Vec::new());
    if key != span.start() {
        keys.push(key.clone());
        parts.push(below);
    }
    parts.push(share);
    if span.contains(point.end()) {
        keys.push(point.end().clone());
        parts.push((1.0 - below - share).max(0.0));
    }
    Cut::OneKey { key: key.clone(), share, keys, shares: parts }
}
