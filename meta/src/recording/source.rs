//! The histories of another member.

use crate::load_history::{ActivityColumn, ClusterEvent, HistoryPage, LoadColumn, LoadEvent};
use futures::future::BoxFuture;

pub(crate) type LoadPage = HistoryPage<LoadColumn, LoadEvent>;
pub(crate) type ActivityPage = HistoryPage<ActivityColumn, ClusterEvent>;

/// Reads what the member at `address` has after `after_ms`, or the first part of it. Has no time limit. The error says
/// why there is no response.
pub(crate) trait HistorySource: Send + Sync {
    fn load<'a>(
        &'a self,
        address: &'a str,
        after_ms: u64,
    ) -> BoxFuture<'a, Result<LoadPage, String>>;

    fn activity<'a>(
        &'a self,
        address: &'a str,
        after_ms: u64,
    ) -> BoxFuture<'a, Result<ActivityPage, String>>;
}
