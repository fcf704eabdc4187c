//! Bounds the memory and the work of windows.

use crate::error::{PlanError, Result};

/// The work between two questions to the caller, in bytes. Each step counts as at least [`STEP_BYTES`].
const UNCHECKED_BYTES_MAX: usize = 256 << 10;
const STEP_BYTES: usize = 256;
/// Most values that are looked at again, because the result of a frame does not follow from that of the one before it.
const REPEATED_MAX: usize = 50_000_000;

pub(super) struct Meter<'a> {
    check: &'a dyn Fn(usize) -> Result<()>,
    bytes: usize,
    unchecked: usize,
    repeated: usize,
}

impl<'a> Meter<'a> {
    pub fn new(check: &'a dyn Fn(usize) -> Result<()>) -> Self {
        Self { check, bytes: 0, unchecked: 0, repeated: 0 }
    }

    /// Counts a step of work that takes `bytes` of further memory.
    #[inline]
    pub fn hold(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes;
        self.unchecked += bytes.max(STEP_BYTES);
        if self.unchecked < UNCHECKED_BYTES_MAX {
            return Ok(());
        }
        self.unchecked = 0;
        self.check()
    }

    pub fn check(&self) -> Result<()> {
        (self.check)(self.bytes)
    }

    pub fn release(&mut self, bytes: usize) {
        self.bytes -= bytes;
    }

    /// Counts `values` that are looked at again, and their `bytes`.
    pub fn repeat(&mut self, values: usize, bytes: usize) -> Result<()> {
        self.repeated += values + bytes / STEP_BYTES;
        self.unchecked += bytes;
        if self.repeated > REPEATED_MAX {
            return Err(PlanError::Limit(
                "the frames of a window have too many rows in all for an aggregate such as median or count(DISTINCT …): use a shorter \
                 frame or the whole partition, or group the rows first",
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_values_count_as_several_repetitions() {
        let mut meter = Meter::new(&|_| Ok(()));
        meter.repeat(REPEATED_MAX - 2, 0).expect("it is within the limit");
        assert!(matches!(meter.repeat(1, 2 * STEP_BYTES), Err(PlanError::Limit(_))));
    }
}
