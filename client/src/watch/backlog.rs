//! Reads the changes of a past time in one pass.
//!
//! A watch sorts by timestamp, so it scans the ranges again for each part of a backlog that fits into its memory.

use super::history::check_history;
use super::recording::Recording;
use super::round::Round;
use super::types::{Change, WatchOptions};
use crate::ClientError;
use crate::client::Client;
use crate::request::rest;
use futures::future::{BoxFuture, try_join_all};
use isotherm_types::{KeyRange, Timestamp};

/// Most pages that are read at a time.
const REQUESTS_MAX: usize = 32;

/// All changes of a span between two timestamps, with their previous rows. Only those of one key are in the order of their
/// timestamps. For backups; not a stable API.
#[doc(hidden)]
pub struct Backlog {
    client: Client,
    options: WatchOptions,
    after: Timestamp,
    until: Timestamp,
    /// The spans that are left, each with the timestamp up to which it was read.
    open: Vec<(KeyRange, Timestamp)>,
    /// Whether the last call has succeeded.
    is_reading: bool,
    recording: Recording,
}

impl Backlog {
    /// The changes above `after` and up to `until`, which must have been issued.
    pub fn new(client: Client, span: KeyRange, after: Timestamp, until: Timestamp) -> Self {
        let options = WatchOptions::new(span.clone()).with_previous();
        let (open, recording) = (vec![(span, after)], Recording::default());
        Self { client, options, after, until, open, is_reading: false, recording }
    }

    /// The changes above `after` and up to now. All leaders record their later changes, so however long this backlog takes, the
    /// next one needs no scan.
    pub async fn until_now(
        client: Client,
        span: KeyRange,
        after: Timestamp,
    ) -> Result<Self, ClientError> {
        let before = client.timestamp().await?;
        let mut empty = Self::new(client.clone(), span.clone(), before, before);
        while !empty.open.is_empty() {
            empty.read_pages().await?;
        }
        let until = client.timestamp().await?.max(after.next());
        Ok(Self::new(client, span, after, until))
    }

    /// The timestamp of its last changes.
    pub fn until(&self) -> Timestamp {
        self.until
    }

    /// The next changes. Only the final `None` proves that no recovery has dropped any. After a call that has failed or was
    /// dropped, the next one continues without a gap.
    pub fn next_changes(&mut self) -> BoxFuture<'_, Result<Option<Vec<Change>>, ClientError>> {
        Box::pin(async move {
            if !std::mem::take(&mut self.is_reading) || self.open.is_empty() {
                check_history(&self.client.connection, self.after).await?;
            }
            if self.open.is_empty() {
                return Ok(None);
            }
            let changes = self.read_pages().await?;
            self.is_reading = true;
            Ok(Some(changes))
        })
    }

    async fn read_pages(&mut self) -> Result<Vec<Change>, ClientError> {
        self.recording.renew(&self.client.connection, &self.options.span);
        let (connection, options, until) = (&*self.client.connection, &self.options, self.until);
        let (mut open, mut reads) = (self.open.clone(), Vec::new());
        while let Some((span, after)) = open.pop_if(|_| reads.len() < REQUESTS_MAX) {
            let route = connection.router.cached(span.start());
            let part = route.and_then(|route| route.descriptor.span.intersect(&span));
            let part = part.unwrap_or_else(|| span.clone());
            open.extend(rest(&span, &part, false)?.map(|left| (left, after)));
            let round = Round { connection, options, after, until };
            reads.push(async move { round.read_page(part).await.map(|page| (page, after)) });
        }
        let mut changes = Vec::new();
        for (mut page, after) in try_join_all(reads).await? {
            open.extend(page.left.map(|left| (left, after)));
            open.extend(page.cut);
            page.changes.sort_unstable_by(|a, b| (&a.key, a.ts).cmp(&(&b.key, b.ts)));
            changes.append(&mut page.changes);
        }
        self.open = open;
        Ok(changes)
    }
}
