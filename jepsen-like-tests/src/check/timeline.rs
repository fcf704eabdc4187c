//! Relates real time to a number that must rise with it, such as the timestamps of the store.

use crate::operation::Operation;

pub(super) struct Timeline {
    /// Times of completion, each with the highest number so far.
    floors: Vec<(u64, u64)>,
    /// Times of invocation, each with the lowest number from then on.
    ceilings: Vec<(u64, u64)>,
}

impl Timeline {
    /// From operations, each with a number that was current at some time during it.
    pub(super) fn new(numbered: &[(&Operation, u64)]) -> Self {
        let mut floors: Vec<(u64, u64)> = numbered.iter().map(|(o, n)| (o.completed, *n)).collect();
        let mut ceilings: Vec<(u64, u64)> = numbered.iter().map(|(o, n)| (o.invoked, *n)).collect();
        floors.sort_unstable();
        ceilings.sort_unstable();
        let (mut highest, mut lowest) = (0_u64, u64::MAX);
        for (_, number) in &mut floors {
            highest = highest.max(*number);
            *number = highest;
        }
        for (_, number) in ceilings.iter_mut().rev() {
            lowest = lowest.min(*number);
            *number = lowest;
        }
        Self { floors, ceilings }
    }

    /// The highest number of the operations that ended before `operation` began.
    pub(super) fn floor(&self, operation: &Operation) -> u64 {
        let ended = self.floors.partition_point(|(time, _)| *time < operation.invoked);
        self.floors[..ended].last().map_or(0, |(_, number)| *number)
    }

    /// The lowest number of the operations that began after `operation` ended.
    pub(super) fn ceiling(&self, operation: &Operation) -> u64 {
        let begun = self.ceilings.partition_point(|(time, _)| *time <= operation.completed);
        self.ceilings.get(begun).map_or(u64::MAX, |(_, number)| *number)
    }
}
