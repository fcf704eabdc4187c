//! Chooses split keys from the weighted sample of a range's keys.

use crate::{KeySample, SharedPrefix};
use isotherm_types::{Key, KeyRange, boundary};
use std::collections::BTreeMap;

/// A key with more than this share of the sample dominates the range: no split balances it.
const ONE_KEY: f64 = 0.5;
/// A range whose load is scans of fewer rows than this is not split: the scans would read every piece.
const SCANNED_ROWS_MIN: usize = 8;
/// Minimum share of each side when a range is split in two.
const SIDE_MIN: f64 = 0.25;
/// A boundary that cuts the transactions of at most this share of the load is preferred to all others.
const CUT_SMALL: f64 = 0.02;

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
    let gaps = gaps(&shares);
    if gaps.is_empty() {
        return Cut::NoSample;
    }
    let cuts = cut_shares(span, sample, &gaps);
    let sparing = gaps.iter().zip(cuts).filter(|(_, cut)| *cut <= CUT_SMALL);
    let sparing: Vec<_> = sparing.map(|(gap, _)| gap.clone()).collect();
    let (keys, shares) = Some(divide(&sparing, pieces))
        .filter(|at| is_even(&at.1))
        .unwrap_or_else(|| divide(&gaps, pieces));
    Cut::At { keys, shares }
}

/// The keys among `gaps` that give about equal `pieces`, or else two, and the load shares of the pieces.
fn divide(gaps: &[Gap], pieces: usize) -> (Vec<Key>, Vec<f64>) {
    let mut chosen: Vec<(Key, f64)> =
        (1..pieces).filter_map(|n| cut_near(gaps, n as f64 / pieces as f64, pieces)).collect();
    chosen.dedup_by(|a, b| a.0 == b.0);
    let at = with_shares(&chosen);
    if is_even(&at.1) { at } else { with_shares(cut_near(gaps, 0.5, 2).as_slice()) }
}

fn is_even(shares: &[f64]) -> bool {
    shares.iter().all(|&share| share <= 1.0 - SIDE_MIN)
}

/// The lowest and highest key of each sampled transaction in `span`, with the load share of its sampled key.
fn transactions<'a>(
    span: &'a KeyRange,
    sample: &'a [KeySample],
) -> impl Iterator<Item = (&'a (Key, Key), f64)> {
    let inside = sample.iter().filter(move |s| s.weight > 0.0 && span.contains(&s.key));
    let all: f64 = inside.clone().map(|s| s.weight).sum();
    inside.filter_map(move |s| Some((s.transaction.as_ref()?, s.weight / all)))
}

/// The share of the load whose transactions a split at `keys` would cut.
pub(crate) fn cut_share(span: &KeyRange, sample: &[KeySample], keys: &[Key]) -> f64 {
    let is_cut =
        |(lowest, highest): &(Key, Key)| keys.iter().any(|key| lowest < key && key <= highest);
    transactions(span, sample).filter(|&(ends, _)| is_cut(ends)).map(|(_, share)| share).sum()
}

/// The [`cut_share`] of each of `gaps` alone.
fn cut_shares(span: &KeyRange, sample: &[KeySample], gaps: &[Gap]) -> Vec<f64> {
    let mut cuts = vec![0.0; gaps.len()];
    let above = |key: &Key| gaps.partition_point(|gap| gap.key <= *key);
    for ((lowest, highest), share) in transactions(span, sample) {
        cuts.iter_mut().take(above(highest)).skip(above(lowest)).for_each(|cut| *cut += share);
    }
    cuts
}

/// A key with about half of the sampled load on each side, if there is one inside the span.
pub(crate) fn median(span: &KeyRange, sample: &[KeySample]) -> Option<Key> {
    let cut = cut_near(&gaps(&shares(span, sample)), 0.5, 2);
    cut.map(|(key, _)| key).or_else(|| highest(span, sample))
}

/// A boundary beside the shortest of the `shared` prefixes that `key` would divide. `None` if it divides none, or only those in
/// which all of `span` lies.
pub(crate) fn beside_shared_prefix(
    span: &KeyRange,
    key: &Key,
    shared: &[SharedPrefix],
) -> Option<Key> {
    shared.iter().filter(|own| key.starts_with(&own.start)).find_map(|own| {
        let mut ends = (1..key.len()).filter(|length| key[length - 1] == b'/');
        let keys = KeyRange::prefix(&key[..ends.nth(own.slashes.checked_sub(1)?)?]);
        [keys.start(), keys.end()]
            .into_iter()
            .find(|own| span.contains(own) && *own != span.start())
            .cloned()
    })
}

/// A possible boundary between two neighbours of the sample.
#[derive(Clone)]
struct Gap {
    key: Key,
    /// Load share below it.
    left: f64,
    divided_prefixes: usize,
}

fn gaps(shares: &[Share]) -> Vec<Gap> {
    let mut left = 0.0;
    let gap = |pair: &[Share]| {
        let (below, above) = (&pair[0].key, &pair[1].key);
        left += pair[0].share;
        Gap {
            key: boundary::between(below, above),
            left,
            divided_prefixes: boundary::divided_prefixes(below, above),
        }
    };
    shares.windows(2).map(gap).collect()
}

/// The boundary near the load share `to` that divides the fewest prefixes, or else the nearest one, with the share below it.
fn cut_near(gaps: &[Gap], to: f64, pieces: usize) -> Option<(Key, f64)> {
    let off = |gap: &Gap| (gap.left - to).abs();
    let slack = boundary::SLACK / pieces as f64;
    let rank = |gap: &Gap| if off(gap) <= slack { gap.divided_prefixes } else { usize::MAX };
    let best = gaps.iter().min_by(|a, b| rank(a).cmp(&rank(b)).then(off(a).total_cmp(&off(b))))?;
    Some((best.key.clone(), best.left))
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
