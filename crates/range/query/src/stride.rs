//! Bounds what a slice does between two keys at which it can end.
//!
//! A plan does not show what its rows cost: that depends on their partners in joins, and on the lengths of their texts. So a slice
//! begins with whole chunks. If one takes too much work or memory, the slice *overruns*: its fold is dropped, and the rows are read
//! again with a shorter stride.

use crate::limits::{STRIDE_BYTES_MAX, STRIDE_FREE_BYTES, STRIDE_WORK_MAX};
use isotherm_memory::{ByteBudget, BytesHeld};
use isotherm_plan::Usage;
use isotherm_plan::batch::ROWS_MAX;

/// The ratio of one stride to the next shorter one.
const FACTOR: usize = 8;

/// How many rows a slice evaluates at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stride {
    /// Whole chunks of columns, or full batches.
    Full,
    /// A fixed number of stored rows.
    Rows(usize),
    /// One row, which may take more memory than the pool has. Only one slice of a node has this stride at a time.
    Oversized,
}

impl Stride {
    pub fn rows(self) -> usize {
        match self {
            Self::Full => ROWS_MAX,
            Self::Rows(rows) => rows,
            Self::Oversized => 1,
        }
    }

    pub fn shorter(self) -> Self {
        if self.rows() > 1 { Self::Rows(self.rows().div_ceil(FACTOR)) } else { Self::Oversized }
    }

    pub fn longer(self) -> Self {
        match self {
            Self::Oversized => Self::Rows(1),
            Self::Rows(rows) if rows * FACTOR < ROWS_MAX => Self::Rows(rows * FACTOR),
            _ => Self::Full,
        }
    }
}

/// What the strides of one slice have taken.
pub(crate) struct StrideMeter {
    stride: Stride,
    /// Of the current stride.
    work: usize,
    work_max: usize,
    /// The size of the fold now, and before the current stride.
    kept_bytes: usize,
    kept_before: usize,
    /// The most that any stride has taken.
    peak_work: usize,
    peak_bytes: usize,
    bytes_max: usize,
    held: BytesHeld,
    has_overrun: bool,
}

impl StrideMeter {
    /// For a fold that has `kept_bytes` already. Each page is a query of its own, and would overrun again. Its joins have one round,
    /// so the limit of the evaluator bounds its work.
    pub fn new(stride: Stride, is_paged: bool, kept_bytes: usize, memory: &ByteBudget) -> Self {
        Self {
            stride,
            work: 0,
            work_max: if stride.rows() > 1 && !is_paged { STRIDE_WORK_MAX } else { usize::MAX },
            kept_bytes,
            kept_before: kept_bytes,
            peak_work: 0,
            peak_bytes: 0,
            // The allocator keeps for a while what each thread has freed, so a small node needs small overruns.
            bytes_max: STRIDE_BYTES_MAX.min(STRIDE_FREE_BYTES + memory.bytes_max() / 4),
            held: memory.none(),
            has_overrun: false,
        }
    }

    /// Whether the current stride may go on.
    pub fn admits(&mut self, usage: Usage) -> bool {
        self.work += usage.work;
        self.kept_bytes = self.kept_bytes.max(usage.kept_bytes);
        // The tables of a fold double now and then, however few rows are added.
        let bytes = usage.batch_bytes + self.kept_bytes.saturating_sub(2 * self.kept_before);
        self.peak_work = self.peak_work.max(self.work);
        self.peak_bytes = self.peak_bytes.max(bytes);
        match bytes.saturating_sub(STRIDE_FREE_BYTES + self.held.bytes()) {
            0 => {}
            more if self.stride == Stride::Oversized => self.held.grow(more),
            more => self.has_overrun |= bytes > self.bytes_max || !self.held.try_grow(more),
        }
        self.has_overrun |= self.work > self.work_max;
        !self.has_overrun
    }

    /// Notes that the slice could end here. Returns the work since the last such key.
    #[inline]
    pub fn end_stride(&mut self) -> usize {
        self.kept_before = self.kept_bytes;
        std::mem::take(&mut self.work)
    }

    pub fn has_overrun(&self) -> bool {
        self.has_overrun
    }

    /// Whether rows like these would fit into the next longer stride.
    pub fn is_light(&self) -> bool {
        let capacity = self.held.budget().spare().min(self.bytes_max / 2).max(STRIDE_FREE_BYTES);
        match self.stride {
            Stride::Oversized => self.peak_bytes <= capacity,
            _ => {
                self.peak_work * FACTOR <= STRIDE_WORK_MAX / 2
                    && self.peak_bytes * FACTOR <= capacity
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_of_all_rounds_adds_up_unless_they_are_of_one_row() {
        let (memory, round) =
            (ByteBudget::new(0), Usage { work: STRIDE_WORK_MAX, ..Usage::default() });
        for (stride, goes_on) in [(Stride::Full, false), (Stride::Rows(1), true)] {
            let mut meter = StrideMeter::new(stride, false, 0, &memory);
            assert!(meter.admits(round) && meter.end_stride() > 0 && meter.admits(round));
            assert_eq!(meter.admits(round), goes_on);
        }
    }

    #[test]
    fn small_pool_leaves_room_for_the_free_bytes() {
        let memory = ByteBudget::new(STRIDE_FREE_BYTES);
        let mut meter = StrideMeter::new(Stride::Oversized, false, 0, &memory);
        assert!(meter.admits(Usage { batch_bytes: STRIDE_FREE_BYTES, ..Usage::default() }));
        assert!(meter.is_light());
    }

    #[test]
    fn slices_share_the_memory_for_their_values() {
        let memory = ByteBudget::new(4 * STRIDE_FREE_BYTES);
        let others = memory.take(3 * STRIDE_FREE_BYTES);
        let usage = Usage { batch_bytes: 2 * STRIDE_FREE_BYTES, ..Usage::default() };
        let mut meters = [Stride::Full, Stride::Rows(1), Stride::Oversized]
            .map(|stride| StrideMeter::new(stride, false, 0, &memory));
        assert_eq!(meters.each_mut().map(|meter| meter.admits(usage)), [true, false, true]);
        drop((meters, others));
        let wide = Usage { batch_bytes: usage.batch_bytes + 1, ..usage };
        assert!(!StrideMeter::new(Stride::Full, false, 0, &memory).admits(wide));
        assert_eq!(memory.used(), 0);
    }
}
