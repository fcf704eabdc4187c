//! Time budget of a slice on a scan thread.

use std::ops::ControlFlow;
use std::time::{Duration, Instant};

/// The clock is checked after this many bytes: a fraction of a millisecond.
const CHECK_BYTES: u64 = 16 << 10;

/// Time budget of one slice; it is spent at once when the caller stops waiting. Checking the clock costs more
/// than reading a row, so that the bytes in between are counted instead.
pub struct SliceBudget<'a> {
    until: Instant,
    unchecked_bytes: u64,
    is_spent: bool,
    is_abandoned: &'a dyn Fn() -> bool,
}

impl<'a> SliceBudget<'a> {
    /// A budget of `time` from now on, which ends early when `is_abandoned` returns true.
    pub fn new(time: Duration, is_abandoned: &'a dyn Fn() -> bool) -> Self {
        Self { until: Instant::now() + time, unchecked_bytes: 0, is_spent: false, is_abandoned }
    }

    /// Records that the slice read `bytes`. Breaks when the slice must end.
    #[inline]
    pub fn spend(&mut self, bytes: u64) -> ControlFlow<()> {
        self.unchecked_bytes = self.unchecked_bytes.saturating_add(bytes);
        if self.unchecked_bytes >= CHECK_BYTES {
            self.unchecked_bytes = 0;
            self.is_spent = self.is_spent
                || self.is_abandoned()
                || isotherm_pacer::is_slice_over()
                || Instant::now() >= self.until;
        }
        if self.is_spent { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// Whether the caller has stopped waiting for the slice. Like [`Self::spend`], it can block until the next grant of the pacer.
    pub fn is_abandoned(&self) -> bool {
        isotherm_pacer::checkpoint();
        (self.is_abandoned)()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_is_checked_after_enough_bytes() {
        let never = || false;
        let mut budget = SliceBudget::new(Duration::ZERO, &never);
        assert!(budget.spend(CHECK_BYTES - 1).is_continue(), "the clock was checked too early");
        assert!(budget.spend(1).is_break());
        assert!(budget.spend(0).is_break(), "a spent budget must stay spent");
        let mut long = SliceBudget::new(Duration::from_secs(3600), &never);
        assert!(long.spend(u64::MAX).is_continue());
        let always = || true;
        let mut abandoned = SliceBudget::new(Duration::from_secs(3600), &always);
        assert!(abandoned.spend(CHECK_BYTES).is_break());
    }
}
