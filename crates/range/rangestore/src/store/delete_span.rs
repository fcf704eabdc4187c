//! Deletes the keys of a span, one page at a time, without sending them to the client.
//!
//! The leader lists the keys at the timestamp of the delete, and proposes a step that removes the rows which are not newer. That may
//! be repeated, and may arrive late. Whatever is unusual is *left* to the client, which deletes it by ordinary writes: they wait for
//! transactions, and are divided to fit a nearly full disk.

use super::Store;
use crate::context::{FreeSpace, RangeError};
use crate::replica::{Page, PageRead};
use isotherm_rangestate::command::{OpResult, WriteRequest};
use isotherm_rangestate::txn::{REMOVE_KEYS_MAX, StepReply, TxnStep};
use isotherm_types::limits::DELETE_PAGE_BYTES;
use isotherm_types::{Key, KeyRange, RangeId, Timestamp};
use std::time::{Duration, Instant};

/// Most keys of a page beside other clients, whose writes wait behind its entry.
const CONTENDED_KEYS_MAX: usize = 1024;
/// More deletes than these can yield to other clients. Fewer are not worth the wait.
const PROMPT_KEYS_MAX: usize = 256;

/// Deletes the rows that `span` had at `at`, unless they were written since.
#[derive(Debug, Clone)]
pub struct SpanDelete {
    /// The page covers only a part of it.
    pub span: KeyRange,
    /// Must have been issued.
    pub at: Timestamp,
    /// Whether it waits for other clients, as an import does.
    pub yields: bool,
}

/// What became of the keys that `covered` had at the timestamp of a delete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeletedPage {
    /// The first part of the span.
    pub covered: KeyRange,
    /// Number of keys that were deleted now.
    pub removed: u32,
    /// Number of keys that were gone already.
    pub absent: u32,
    /// The others, with the timestamps of the rows that they had then.
    pub left: Vec<(Key, Timestamp)>,
}

impl Store {
    /// Deletes the first keys of a span. Only after [`RangeError::Indeterminate`] can it have deleted keys without saying so.
    pub async fn delete_page(
        &self,
        (range, version): (RangeId, u64),
        SpanDelete { span, at, yields }: SpanDelete,
        timeout: Duration,
    ) -> Result<DeletedPage, RangeError> {
        let (replica, deadline) = (self.replicas.find(range)?, Instant::now() + timeout);
        let max_keys =
            if yields && self.is_contended() { CONTENDED_KEYS_MAX } else { REMOVE_KEYS_MAX } as u32;
        let read = PageRead {
            span,
            at: Some(at),
            max_keys,
            max_bytes: DELETE_PAGE_BYTES,
            reverse: false,
            keys_only: true,
        };
        // So the client learns of a failed read, instead of giving up with an unknown outcome.
        let Page { covered, rows, .. } = self.scan(range, version, read, timeout / 2).await?;
        let left: Vec<_> = rows.into_iter().map(|(key, row)| (key, row.ts)).collect();
        let page = DeletedPage { covered, removed: 0, absent: 0, left };
        let has_capacity =
            self.ctx.free_space().max(replica.quorum_free_space()) == FreeSpace::Enough;
        if page.left.is_empty() || !has_capacity {
            return Ok(page);
        }
        let keys = page.left.iter().map(|(key, _)| key.clone()).collect();
        let step = WriteRequest::step(TxnStep::Remove { keys, upto: at });
        let timeout = deadline.saturating_duration_since(Instant::now());
        let written = match yields && page.left.len() > PROMPT_KEYS_MAX {
            true => self.write_bulk(range, version, step, timeout).await,
            false => self.write(range, version, step, timeout).await,
        };
        let reply = match written {
            Ok(mut outcome) => outcome.results.pop(),
            Err(RangeError::DiskFull | RangeError::TooLarge(_)) => return Ok(page),
            Err(error) => return Err(error),
        };
        let Some(OpResult::Txn(reply)) = reply else { return Err(RangeError::Indeterminate) };
        let StepReply::Removed { count, left } = *reply else {
            return Err(RangeError::Indeterminate);
        };
        let absent = (page.left.len() - left.len()) as u32 - count;
        let left = left.into_iter().map(|position| page.left[position as usize].clone()).collect();
        Ok(DeletedPage { removed: count, absent, left, ..page })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::context::StoreTuning;
    use crate::testing::{Cluster, put};
    use isotherm_types::request::Write;

    #[tokio::test]
    async fn page_removes_only_the_rows_of_its_timestamp_however_often_it_is_sent() {
        let cluster = Cluster::start(3, StoreTuning::default()).await;
        let range = cluster.seed(&[("", "")]).await.remove(0);
        cluster.write(["a", "b1", "b2", "b3", "b4", "c"].map(|key| put(key, "old")).into()).await;
        let store = cluster.store(cluster.leader(range.id).await);
        let at = store.ctx.oracle.timestamp().await.unwrap();
        cluster.write(vec![put("b2", "new"), Write::delete("b3"), put("b5", "new")]).await;
        let delete = async || {
            let delete = SpanDelete { span: KeyRange::prefix(b"b"), at, yields: false };
            let page =
                store.delete_page((range.id, range.epoch.version), delete, Duration::from_secs(20));
            let page = page.await.unwrap();
            (
                page.removed,
                page.absent,
                page.left.into_iter().map(|(key, _)| key).collect::<Vec<_>>(),
            )
        };
        assert_eq!(delete().await, (2, 1, vec![Key::from("b2")]));
        cluster.write(vec![put("b1", "new")]).await;
        assert_eq!(delete().await, (0, 2, ["b1", "b2"].map(Key::from).into()));
        assert_eq!(cluster.keys().await, ["a", "b1", "b2", "b5", "c"]);
        assert_eq!(cluster.read("b4", Some(at)).await.unwrap().value, "old");
        cluster.assert_replicas_agree("a").await;
        cluster.stop().await;
    }
}
