//! Bounds the pages that one stream reads at the same time: each may have the maximum size.

use isotherm_types::RangeId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// Most pages of a stream, and of one range in it.
const PAGES_MAX: usize = 32;
const RANGE_PAGES_MAX: usize = 16;
/// A page that takes longer may wait for a range without a quorum. It then counts only for that range, so that it delays no others.
const WAITS_AFTER: Duration = Duration::from_millis(100);

pub(super) struct Pages {
    all: Semaphore,
    ranges: Mutex<BTreeMap<RangeId, Arc<Semaphore>>>,
}

impl Pages {
    pub fn new() -> Arc<Self> {
        Arc::new(Self { all: Semaphore::new(PAGES_MAX), ranges: Mutex::default() })
    }

    fn of(&self, range: RangeId) -> Arc<Semaphore> {
        let mut ranges = self.ranges.lock();
        // Only now and then, because it visits all ranges.
        if !ranges.contains_key(&range) && ranges.len().is_power_of_two() {
            ranges.retain(|_, permits| Arc::strong_count(permits) > 1);
        }
        ranges.entry(range).or_insert_with(|| Arc::new(Semaphore::new(RANGE_PAGES_MAX))).clone()
    }

    /// Begins `page` when there is a permit for it.
    pub async fn read<T>(&self, range: RangeId, page: impl Future<Output = T>) -> T {
        let _of_range = self.of(range).acquire_owned().await;
        let (of_all, mut page) = (self.all.acquire().await, std::pin::pin!(page));
        if let Ok(done) = timeout(WAITS_AFTER, &mut page).await {
            return done;
        }
        drop(of_all);
        page.await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;
    use std::cell::Cell;

    #[tokio::test]
    async fn pages_of_ranges_that_hang_leave_room_for_another() {
        let (pages, begun) = (Pages::new(), Cell::new(0));
        let hang = async || {
            begun.set(begun.get() + 1);
            std::future::pending::<()>().await;
        };
        let mut hanging = join_all((0..300).map(|n| pages.read(RangeId(n % 3), hang())));
        assert!(timeout(WAITS_AFTER / 2, &mut hanging).await.is_err());
        tokio::select! {
            _ = hanging => unreachable!(),
            read = timeout(Duration::from_secs(30), pages.read(RangeId(9), async {})) => assert!(read.is_ok()),
        }
        assert!((PAGES_MAX..=3 * RANGE_PAGES_MAX).contains(&begun.get()), "{begun:?}");
    }
}
