//! Bloom filters of the columns of a chunk on disk that are searched with `=`. The first search computes them from the chunk.

use crate::budget::{CacheBudget, SummaryCharge};
use crate::format::ChunkHeader;
use crate::segment::ColumnSegment;
use crate::source::DiskChunk;
use isotherm_plan::batch::Field;
use isotherm_plan::{Equality, Searched};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;

/// With this number of bits for each distinct value, and of probes, one chunk in 2,000 is read in vain.
const BITS_PER_VALUE: usize = 16;
const PROBES: u64 = 11;
/// Most filters of one chunk.
const FILTERS_MAX: usize = 8;

struct BloomFilter(Box<[u64]>);

impl BloomFilter {
    fn of(mut hashes: Vec<u64>) -> Self {
        hashes.sort_unstable();
        hashes.dedup();
        let mut filter = Self(vec![0; hashes.len() * BITS_PER_VALUE / 64 + 1].into());
        for hash in hashes {
            filter.places(hash).for_each(|(word, bit)| filter.0[word] |= bit);
        }
        filter
    }

    /// The word and the bit of each probe, by double hashing.
    fn places(&self, hash: u64) -> impl Iterator<Item = (usize, u64)> + use<> {
        let (bits, step) = (64 * self.0.len() as u128, hash.rotate_left(32));
        (0..PROBES).map(move |probe| {
            let at = (u128::from(hash.wrapping_add(step.wrapping_mul(probe))) * bits) >> 64;
            (at as usize / 64, 1 << (at % 64))
        })
    }

    fn may_have(&self, hash: u64) -> bool {
        self.places(hash).all(|(word, bit)| self.0[word] & bit != 0)
    }
}

struct Filter {
    searched: Searched,
    /// `None` if some rows have to be read whatever is searched, because they would fail the statement.
    values: Option<BloomFilter>,
    _charge: SummaryCharge,
}

/// The filters of one chunk, the newest first.
#[derive(Default)]
pub(crate) struct Filters(Mutex<VecDeque<Filter>>);

fn rules_out(values: Option<&BloomFilter>, equality: &Equality) -> bool {
    values.is_some_and(|own| !equality.hashes.iter().any(|hash| own.may_have(*hash)))
}

/// The fields that a chunk needs for a filter. A row without valid JSON could have any value.
pub(crate) fn needed_fields(searched: &Searched) -> Vec<Field> {
    let is_member = matches!(searched.field, Field::Path(..));
    [searched.field.clone()].into_iter().chain(is_member.then_some(Field::Broken)).collect()
}

impl Filters {
    /// Whether no row of the chunk meets the `equality`. `None` if it has no filter for that column.
    pub fn rule_out(&self, equality: &Equality) -> Option<bool> {
        let all = self.0.lock();
        let filter = all.iter().find(|own| own.searched == equality.searched)?;
        Some(rules_out(filter.values.as_ref(), equality))
    }

    /// The same with a new filter, which it keeps if there is memory. `None` if the chunk lacks the column.
    pub fn add(
        &self,
        (chunk, outline): (&dyn DiskChunk, &ColumnSegment),
        equality: &Equality,
        budget: &Arc<CacheBudget>,
    ) -> Option<bool> {
        let searched = &equality.searched;
        let fields = needed_fields(searched);
        let stored = outline.positions(&fields)?;
        let segment = ChunkHeader::of(chunk)?.read(chunk, |at| stored.contains(&Some(at)))?;
        let batch = segment.batch(&segment.positions(&fields)?, Default::default(), None, &[]);
        let is_readable = batch.columns[1..].iter().all(|broken| broken.is_missing());
        let hashes = searched.hashes(&batch.columns[0]).filter(|_| is_readable);
        let values = hashes.map(BloomFilter::of);
        let result = rules_out(values.as_ref(), equality);
        let bytes = 2 * size_of::<Filter>() + values.as_ref().map_or(0, |own| size_of_val(&*own.0));
        if let Some(charge) = budget.charge_summary(bytes) {
            let mut all = self.0.lock();
            all.truncate(FILTERS_MAX - 1);
            all.push_front(Filter { searched: searched.clone(), values, _charge: charge });
        }
        Some(result)
    }
}
