//! When an index with too many groups gets another build.

/// Most times that the pause between two builds doubles.
const DOUBLINGS_MAX: u32 = 6;

/// Only a build can count the groups, and it may read all rows. So it needs a reason, and the pauses grow.
#[derive(Debug, Clone, Copy, Default)]
pub struct Retry {
    /// Whether a row was removed or changed since the last build began. New rows remove no group.
    pub may_fit: bool,
    ticks: u32,
    doublings: u32,
}

impl Retry {
    /// Counts one interval of the pause. Returns whether a build is due.
    pub fn tick(&mut self) -> bool {
        self.ticks = self.ticks.saturating_add(1);
        let is_due = self.may_fit && self.ticks >= (1 << self.doublings);
        if is_due {
            self.ticks = 0;
            self.doublings = (self.doublings + 1).min(DOUBLINGS_MAX);
        }
        is_due
    }
}
