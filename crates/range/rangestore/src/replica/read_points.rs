//! Groups of point reads, of which some meet an intent or a deadline.
//!
//! Reads of the newest value that meet either share one new timestamp. A row whose deadline is above it is returned.
//! The other keys are read again at that timestamp, each on its own. That waits for every transaction and renewal that
//! may have committed before, and for none that begins later.

use super::Replica;
use super::intents::end_of_wait;
use super::read::{FirstLook, PointRead};
use crate::context::{Progress, RangeError, Wait};
use futures::FutureExt;
use isotherm_storage::Row;
use isotherm_types::{Fault, Key, Timestamp};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Longest time for which the reads that need a timestamp hold up the rest of their group.
const SHARED_TIMESTAMP_WAIT: Duration = Duration::from_millis(20);

impl Replica {
    /// Completes `reads` after a `look` that is not final.
    pub(crate) async fn settle_reads(
        self: &Arc<Self>,
        version: u64,
        reads: &[PointRead],
        look: FirstLook,
        deadline: Instant,
    ) -> Vec<Progress<Option<Row>>> {
        if !look.written.is_empty() {
            // A deferred Resolve is replicated while the timestamp is on its way.
            self.intents.note_met();
        }
        let now = if reads.iter().any(|read| read.at.is_none()) {
            let now = tokio::time::timeout(SHARED_TIMESTAMP_WAIT, self.timestamp_for_read()).await;
            now.ok().and_then(Result::ok)
        } else {
            None
        };
        let mut settled = Vec::with_capacity(look.rows.len());
        for (position, (read, row)) in reads.iter().zip(look.rows).enumerate() {
            let is_written = look.written.binary_search(&position).is_ok();
            let expires_at =
                row.as_ref().and_then(|row| row.expires_at).filter(|_| read.at.is_none());
            let is_alive = expires_at.is_none_or(|end| now.is_some_and(|now| now < end));
            settled.push(if !is_written && is_alive {
                Progress::Done(Ok(row))
            } else if !is_written
                && now.is_some()
                && self.ctx.faults.is_on(Fault::ExpiryWithoutReread)
            {
                Progress::Done(Ok(None))
            } else {
                let again =
                    self.clone().read_again(version, read.key.clone(), read.at.or(now), deadline);
                Progress::Waiting(again.boxed())
            });
        }
        settled
    }

    async fn timestamp_for_read(&self) -> Result<Timestamp, RangeError> {
        if self.ctx.oracle.is_down() {
            return Err(Wait::Timestamp.error());
        }
        self.ctx.oracle.timestamp().await
    }

    /// Reads `key` at `at`, or at a new timestamp.
    async fn read_again(
        self: Arc<Self>,
        version: u64,
        key: Key,
        at: Option<Timestamp>,
        deadline: Instant,
    ) -> Result<Option<Row>, RangeError> {
        let until = end_of_wait(deadline);
        let left = |end: Instant| end.saturating_duration_since(Instant::now());
        let at = match at {
            Some(at) => at,
            None => {
                let now = tokio::time::timeout(left(until), self.timestamp_for_read()).await;
                now.map_err(|_| Wait::Timestamp.error())??
            }
        };
        let reads = [PointRead { key, at: Some(at) }];
        loop {
            if self.reads_meet_intents() && self.may_be_written(&reads[0].key, at) {
                self.wait_for_writers(&reads[0].key, at, until).await?;
            }
            let look = tokio::time::timeout(left(deadline), self.read_many(version, &reads, None));
            let mut look = look.await.map_err(|_| RangeError::unconfirmed_read())??;
            if look.is_final() {
                return Ok(look.rows.pop().flatten());
            }
        }
    }
}
