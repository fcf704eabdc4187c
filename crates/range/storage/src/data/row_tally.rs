//! Estimates the number of rows in a span and their bytes, at a cost that does not depend on its size.
//!
//! Sizes alone do not tell it: a tombstone takes space like a value, and a small span shares its blocks with its
//! neighbours. So a few rows are read, and the sizes say only how many more there are like them.

use super::{DataEngine, DataSnapshot};
use crate::Result;
use crate::key::bounds;
use isotherm_types::{Key, KeyRange, Timestamp};
use std::ops::{AddAssign, ControlFlow};
use xxhash_rust::xxh3::xxh3_64;

/// Number of samples of a span. One is too few, because its first rows may differ from the others.
const SAMPLES: usize = 4;
/// Size of a sample. Sizes on disk are known to a block, and this is eight of them.
const SAMPLE_BYTES: usize = 128 << 10;
/// Approximate size of a row without its key and value.
const ROW_BYTES: usize = 16;

/// The number of rows in some spans, exact or estimated. It includes expired rows until they are deleted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RowTally {
    /// Rows that are not deleted.
    pub rows: u64,
    /// Number of rows that have a deadline.
    pub expiring: u64,
    /// The hashes of the ends of the spans, less those of their starts. The bounds of neighbours cancel out, so this
    /// reveals gaps and overlaps without a list of the spans. Nodes exchange it, so the hash must not change.
    pub bounds: u64,
}

impl RowTally {
    /// Whether the spans consist of exactly the keys of `span`, each of them once.
    pub fn covers(&self, span: &KeyRange) -> bool {
        self.bounds == hash_bounds(span)
    }

    /// The tally for the given number of `rows` in `span`, with the same share of deadlines as this one.
    pub fn scaled(&self, span: &KeyRange, rows: u64) -> Self {
        Self { rows, expiring: scale(self.expiring, rows, self.rows), bounds: hash_bounds(span) }
    }
}

impl AddAssign for RowTally {
    fn add_assign(&mut self, other: Self) {
        self.rows = self.rows.saturating_add(other.rows);
        self.expiring = self.expiring.saturating_add(other.expiring);
        self.bounds = self.bounds.wrapping_add(other.bounds);
    }
}

fn hash_bounds(span: &KeyRange) -> u64 {
    // An empty start and an empty end are different places.
    let start = if span.start().is_empty() { 0 } else { xxh3_64(span.start()) };
    xxh3_64(span.end()).wrapping_sub(start)
}

fn scale(number: u64, times: u64, by: u64) -> u64 {
    let scaled = u128::from(number) * u128::from(times) / u128::from(by.max(1));
    u64::try_from(scaled).unwrap_or(u64::MAX)
}

impl DataEngine {
    /// Estimates the rows of `part`, which lies in `range`. `counted` is the number of rows that `snapshot` has in
    /// `range`, if it is known. Blocking; reads at most six samples.
    ///
    /// The number is exact if the part is small, or the rest of a counted range is. Otherwise it follows from the rows of
    /// the part alone, because a share of `counted` would tell about keys that the caller may have no right to.
    pub fn estimate_rows(
        &self,
        snapshot: &DataSnapshot,
        part: &KeyRange,
        range: &KeyRange,
        counted: Option<u64>,
    ) -> Result<RowTally> {
        let (mut tally, mut is_exact) = (RowTally::default(), true);
        for piece in pieces(snapshot, part)? {
            let Sample { found, next, .. } = sample(snapshot, &piece)?;
            is_exact &= next.is_none();
            tally += found.scaled(&piece, self.extrapolate(found.rows, next, &piece));
        }
        if !is_exact
            && let Some(counted) = counted
            && let Some(others) = rows_beside(snapshot, part, range)?
        {
            return Ok(tally.scaled(part, counted.saturating_sub(others)));
        }
        Ok(tally)
    }

    /// Estimates the bytes of the newest versions in `span` before compression. Blocking; reads at most four samples.
    pub fn estimate_bytes(&self, span: &KeyRange) -> Result<u64> {
        let (snapshot, mut sum) = (self.snapshot(), 0_u64);
        for piece in pieces(&snapshot, span)? {
            let Sample { bytes, next, .. } = sample(&snapshot, &piece)?;
            sum = sum.saturating_add(self.extrapolate(bytes as u64, next, &piece));
        }
        Ok(sum)
    }

    /// How much `piece` has of something, if all of it is as dense as the `amount` before the key `next`.
    fn extrapolate(&self, amount: u64, next: Option<Key>, piece: &KeyRange) -> u64 {
        let Some(sampled) = &next.and_then(|next| KeyRange::new(piece.start().clone(), next).ok())
        else {
            return amount;
        };
        let in_memory = |span: &KeyRange| self.unflushed.within(&bounds(span));
        let (mut sampled_bytes, mut bytes) = (self.live_size(sampled), self.live_size(piece));
        // The size in memory counts every write to a hot key, so it is used only where the files say too little.
        let unflushed = in_memory(sampled);
        if unflushed > sampled_bytes {
            sampled_bytes += unflushed;
            bytes += in_memory(piece);
        }
        if sampled_bytes == 0 { amount } else { scale(amount, bytes, sampled_bytes).max(amount) }
    }
}

fn pieces(snapshot: &DataSnapshot, span: &KeyRange) -> Result<Vec<KeyRange>> {
    Ok(span.split_at(&snapshot.cuts(span, SAMPLES)?).unwrap_or_else(|| vec![span.clone()]))
}

/// The first rows of a span.
struct Sample {
    found: RowTally,
    bytes: usize,
    /// The first key that was left out.
    next: Option<Key>,
}

fn sample(snapshot: &DataSnapshot, span: &KeyRange) -> Result<Sample> {
    let (mut found, mut bytes) = (RowTally::default(), 0);
    let next = snapshot.visit(span, Timestamp::MAX, false, |row| {
        if bytes >= SAMPLE_BYTES {
            return ControlFlow::Break(());
        }
        bytes += ROW_BYTES + row.key.len();
        if let Some((value, _, deadline)) = row.newest {
            bytes += value.len();
            found.rows += 1;
            found.expiring += u64::from(deadline.is_some());
        }
        ControlFlow::Continue(())
    })?;
    Ok(Sample { found, bytes, next })
}

/// The number of rows in `range` before and after `part`, if one sample on each side has them all.
fn rows_beside(snapshot: &DataSnapshot, part: &KeyRange, range: &KeyRange) -> Result<Option<u64>> {
    let mut rows = 0;
    for (start, end) in [(range.start(), part.start()), (part.end(), range.end())] {
        if start != end
            && let Ok(side) = KeyRange::new(start.clone(), end.clone())
        {
            let Sample { found, next: None, .. } = sample(snapshot, &side)? else {
                return Ok(None);
            };
            rows += found.rows;
        }
    }
    Ok(Some(rows))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::tests::write;
    use super::super::{DataOptions, Overlay};
    use super::*;
    use isotherm_types::ValueKind;

    /// Writes values of `bytes`, of which every fourth has a deadline. `None` deletes them.
    fn fill(engine: &DataEngine, prefix: &str, rows: u32, bytes: Option<usize>) {
        let mut overlay = Overlay::new(engine);
        for n in 0..rows {
            let key = Key::from(format!("{prefix}{n:06}"));
            if let Some(bytes) = bytes {
                let value = Key::from(vec![b'v'; bytes]);
                let deadline = n.is_multiple_of(4).then_some(Timestamp(9));
                overlay
                    .set_typed(&key, value, ValueKind::String, deadline, Timestamp(1), n)
                    .unwrap();
            } else {
                overlay.set(&key, None, Timestamp(2), n).unwrap();
            }
        }
        write(engine, &mut overlay);
    }

    fn estimate(engine: &DataEngine, prefix: &str, counted: Option<u64>) -> (u64, u64) {
        let (part, range) = (KeyRange::prefix(prefix.as_bytes()), KeyRange::all());
        let tally = engine.estimate_rows(&engine.snapshot(), &part, &range, counted).unwrap();
        assert!(tally.covers(&part));
        (tally.rows, tally.expiring)
    }

    #[test]
    fn small_span_is_counted_and_large_one_estimated_whatever_its_neighbours_are() {
        let tmp = tempfile::tempdir().unwrap();
        let engine = DataEngine::open(tmp.path(), &DataOptions::default()).unwrap();
        fill(&engine, "a/", 20_000, Some(100));
        fill(&engine, "b/", 8, Some(100));
        fill(&engine, "d/", 10_000, Some(10));
        fill(&engine, "d/", 10_000, None);
        fill(&engine, "e/", 1_000, Some(4_000));
        let counted = Some(21_008);
        // First in memory, and then on disk.
        for _ in 0..2 {
            let small = ["b/", "c/", "d/"].map(|prefix| estimate(&engine, prefix, counted));
            assert_eq!(small, [(8, 2), (0, 0), (0, 0)]);
            for (prefix, wanted) in [("a/", 20_000), ("e/", 1_000)] {
                let (rows, expiring) = estimate(&engine, prefix, counted);
                assert!(rows.abs_diff(wanted) < wanted / 4, "{prefix}: {rows}");
                assert!(expiring.abs_diff(rows / 4) < rows / 10, "{prefix}: {expiring} of {rows}");
                assert_eq!(estimate(&engine, prefix, Some(1 << 30)), (rows, expiring));
            }
            engine.flush().unwrap();
        }
    }

    #[test]
    fn bytes_are_those_before_compression_and_a_scan_counts_hidden_values_alike() {
        let tmp = tempfile::tempdir().unwrap();
        let engine = DataEngine::open(tmp.path(), &DataOptions::default()).unwrap();
        let (span, wanted) = (KeyRange::prefix(b"a/"), 8_000_000);
        fill(&engine, "a/", 8_000, Some(1_000));
        engine.flush().unwrap();
        assert!(engine.live_size(&span) < wanted / 8);
        let bytes = engine.estimate_bytes(&span).unwrap();
        assert!(bytes.abs_diff(wanted) < wanted / 4, "{bytes}");
        fill(&engine, "a/", 2_000, None);
        engine.flush().unwrap();
        let hidden = engine.scan_garbage(&span).unwrap().0.hidden_bytes;
        assert!(hidden.abs_diff(wanted / 4) < wanted / 16, "{hidden}");
    }

    #[test]
    fn large_span_is_exact_if_its_range_has_little_else() {
        let tmp = tempfile::tempdir().unwrap();
        let engine = DataEngine::open(tmp.path(), &DataOptions::default()).unwrap();
        for (prefix, rows) in [("a/", 3), ("b/", 5_000), ("c/", 4)] {
            fill(&engine, prefix, rows, Some(100));
        }
        assert_eq!(estimate(&engine, "b/", Some(5_007)).0, 5_000);
    }

    #[test]
    fn sum_of_tallies_reveals_gaps_and_overlaps() {
        let whole = KeyRange::prefix(b"a");
        let parts = whole.split_at(&[Key::from("ab"), Key::from("ac")]).unwrap();
        let covers = |chosen: &[usize]| {
            let mut sum = RowTally::default();
            for at in chosen {
                sum += RowTally::default().scaled(&parts[*at], 1);
            }
            sum.covers(&whole)
        };
        assert!(covers(&[2, 0, 1]));
        assert!(!covers(&[]) && !covers(&[0, 2]) && !covers(&[0, 1, 1, 2]));
        assert!(!RowTally::default().covers(&KeyRange::all()));
    }
}
