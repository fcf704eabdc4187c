//! Keeps a part of a pool for small requests.

use crate::budget::{ByteBudget, BytesHeld};
use crate::plan::Pool;

/// The two parts of a pool. A small request uses the part of the large ones only when its own is full. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Tiers {
    small: ByteBudget,
    large: ByteBudget,
    small_max: usize,
}

impl Tiers {
    /// Divides `pool`, whose size is `bytes`. An eighth is only for requests that hold up to `small_max`.
    pub fn new(pool: Pool, bytes: usize, small_max: usize) -> Self {
        Self { small: pool.budget(bytes / 8), large: pool.budget(bytes - bytes / 8), small_max }
    }

    /// The part for which requests wait.
    pub fn large(&self) -> &ByteBudget {
        &self.large
    }

    /// The memory of a request that holds nothing yet.
    pub fn charge(&self) -> Charge {
        Charge { held: self.small.none(), large: self.large.clone(), small_max: self.small_max }
    }

    /// Takes `bytes` if they fit now. `before` is what the request has taken earlier.
    pub fn try_take(&self, bytes: usize, before: usize) -> Option<BytesHeld> {
        let small = (before + bytes <= self.small_max).then(|| self.small.try_take(bytes));
        small.flatten().or_else(|| self.large.try_take(bytes))
    }
}

/// What one request holds of [`Tiers`]. Dropping it releases that.
#[derive(Debug)]
pub struct Charge {
    held: BytesHeld,
    large: ByteBudget,
    small_max: usize,
}

impl Charge {
    /// Number of bytes.
    pub fn bytes(&self) -> usize {
        self.held.bytes()
    }

    /// Whether it has moved to the part of the large requests, where it stays.
    pub fn is_large(&self) -> bool {
        self.held.is_of(&self.large)
    }

    /// Holds at least `bytes`, if they fit now. Returns whether they did.
    #[must_use]
    pub fn try_grow_to(&mut self, bytes: usize) -> bool {
        let more = bytes.saturating_sub(self.bytes());
        if more == 0 || self.is_large() {
            return more == 0 || self.held.try_grow(more);
        }
        (bytes <= self.small_max && self.held.try_grow(more))
            || self.large.try_take(bytes).map(|moved| self.held = moved).is_some()
    }

    /// Waits until it holds at least `bytes`. See [`BytesHeld::acquire`].
    pub async fn grow_to(&mut self, bytes: usize) {
        if self.try_grow_to(bytes) {
            return;
        }
        if self.is_large() {
            self.held.acquire(bytes - self.bytes()).await;
        } else {
            self.held = self.large.acquire(bytes).await;
        }
    }

    /// Holds exactly `bytes`, even if they do not fit.
    pub fn set(&mut self, bytes: usize) {
        if self.is_large() || bytes <= self.small_max {
            self.held.set(bytes);
        } else {
            self.held = self.large.take(bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[test]
    fn small_requests_pass_large_ones_that_fill_the_pool_and_wait() {
        let tiers = Tiers::new(Pool::Reads, 800, 60);
        let [mut huge, mut waiting, mut small] = [(); 3].map(|()| tiers.charge());
        assert!(huge.try_grow_to(50) && huge.try_grow_to(5_000), "it is the only large one");
        let mut growing = Box::pin(waiting.grow_to(61));
        assert!(growing.as_mut().now_or_never().is_none());
        assert!(small.try_grow_to(60) && !small.try_grow_to(61));
        assert!(tiers.try_take(40, 0).is_some() && tiers.try_take(40, 30).is_none());
        assert!(tiers.try_take(41, 0).is_none(), "both parts are full");
        drop(huge);
        assert!(growing.now_or_never().is_some());
        assert!(tiers.try_take(41, 0).is_some(), "a small one may use the other part");
        assert_eq!((tiers.small.used(), tiers.large.used()), (60, 61));
    }
}
