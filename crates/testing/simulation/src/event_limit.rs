//! Which faults and changes a life has: their order, and a limit on their number, to find the first one that a
//! failure needs.

use fastrand::Rng;
use std::cell::Cell;
use std::rc::Rc;

/// Number of faults and changes that may still happen.
#[derive(Debug, Clone)]
pub struct EventLimit(Rc<Cell<usize>>);

impl EventLimit {
    /// Allows `events`; `None`: any number.
    pub fn new(events: Option<usize>) -> Self {
        Self(Rc::new(Cell::new(events.unwrap_or(usize::MAX))))
    }

    /// Whether one more may happen.
    pub fn take(&self) -> bool {
        let left = self.0.get();
        self.0.set(left.saturating_sub(1));
        left > 0
    }
}

/// Each of `kinds`, and up to `more_max` of them again, in random order.
pub fn in_random_order<T: Copy>(kinds: &[T], more_max: usize, rng: &mut Rng) -> Vec<T> {
    let mut order = kinds.to_vec();
    for _ in 0..rng.usize(0..=more_max) {
        order.push(kinds[rng.usize(..kinds.len())]);
    }
    rng.shuffle(&mut order);
    order
}
