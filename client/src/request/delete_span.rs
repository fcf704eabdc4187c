//! Deletes the keys that a span has at one timestamp. The leaders do that page by page, and several ranges at the same time.
//!
//! A leader leaves the keys to the client that were written since, or that it cannot simply remove.

use super::leader::Target;
use super::protected_timestamp::Keeper;
use super::read::unexpected_response;
use super::scan::rest;
use super::{BulkPace, WriteResult};
use crate::client::Client;
use crate::{ClientError, ErrorKind};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use isotherm_proto::internal::{self as pb, range_request, range_response};
use isotherm_types::limits::SCAN_PAGE_KEYS_MAX;
use isotherm_types::request::Write;
use isotherm_types::{KeyRange, Timestamp};
use std::ops::ControlFlow;

const PAGES_AT_ONCE: usize = 4;
/// Keys that one ordinary batch deletes.
const BATCH_KEYS: usize = 1000;
/// Larger batches of a flush yield to other clients.
const PROMPT_KEYS_MAX: usize = 256;

/// What a delete of a span does with the keys that are written while it runs. New keys always stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeleteKind {
    /// Their new values stay.
    Sparing,
    /// They are deleted too. It yields to other clients.
    Flush,
}

/// How far a delete of a span has got.
#[derive(Debug, Default, Clone, Copy)]
pub struct DeleteProgress {
    /// Keys whose deletion was acknowledged.
    pub deleted: u64,
    /// Most further keys that may have been deleted.
    pub unknown: u64,
}

/// Keys that are still to be deleted.
struct Part {
    span: KeyRange,
    /// Whether an attempt with an unknown outcome may have deleted some of them.
    is_touched: bool,
}

struct Delete<'a> {
    client: &'a Client,
    at: Timestamp,
    kind: DeleteKind,
    pace: BulkPace,
}

impl Client {
    /// Deletes the keys of `span`, and adds to `progress`, which `on_page` gets before every page. If that breaks, or after an error,
    /// it only waits for the pages in flight. Not a stable API.
    #[doc(hidden)]
    pub fn delete_span<'a>(
        &'a self,
        span: KeyRange,
        kind: DeleteKind,
        progress: &'a mut DeleteProgress,
        on_page: &'a mut (dyn FnMut(DeleteProgress) -> ControlFlow<()> + Send),
    ) -> BoxFuture<'a, Result<ControlFlow<()>, ClientError>> {
        Box::pin(async move {
            let delete = Delete {
                client: self,
                at: self.timestamp().await?,
                kind,
                pace: BulkPace::default(),
            };
            let mut keeper = Keeper::new(self.clone(), true);
            keeper.keep(delete.at).await?;
            let (mut open, mut pages) =
                (vec![Part { span, is_touched: false }], FuturesUnordered::new());
            let mut ended = Ok(ControlFlow::Continue(()));
            loop {
                while pages.len() < PAGES_AT_ONCE
                    && matches!(ended, Ok(ControlFlow::Continue(())))
                    && let Some(part) = open.pop()
                {
                    ended = keeper.keep(delete.at).await.map(|()| on_page(*progress));
                    if matches!(ended, Ok(ControlFlow::Continue(()))) {
                        pages.push(delete.counted_page(delete.first_range(part, &mut open)));
                    }
                }
                let Some((counted, left)) = pages.next().await else { break };
                progress.deleted += counted.deleted;
                progress.unknown += counted.unknown;
                match left {
                    Ok(left) => open.extend(left),
                    // An unknown outcome matters most.
                    Err(error) if ended.is_ok() || error.kind == ErrorKind::Indeterminate => {
                        ended = Err(error)
                    }
                    Err(_) => {}
                }
            }
            keeper.release().await;
            ended
        })
    }
}

impl Delete<'_> {
    /// The keys of `part` in its first range, as far as that is known. Adds the others to `open`.
    fn first_range(&self, part: Part, open: &mut Vec<Part>) -> Part {
        let route = self.client.connection.router.cached(part.span.start());
        let Some(span) = route.and_then(|route| route.descriptor.span.intersect(&part.span)) else {
            return part;
        };
        let others = rest(&part.span, &span, false).ok().flatten();
        open.extend(others.map(|span| Part { span, ..part }));
        Part { span, ..part }
    }

    async fn counted_page(
        &self,
        part: Part,
    ) -> (DeleteProgress, Result<Option<Part>, ClientError>) {
        let mut counted = DeleteProgress::default();
        let left = self.page(part, &mut counted).await;
        (counted, left)
    }

    /// Deletes the first keys of `part`, and returns the others.
    async fn page(
        &self,
        mut part: Part,
        counted: &mut DeleteProgress,
    ) -> Result<Option<Part>, ClientError> {
        let (connection, span) = (&self.client.connection, &part.span);
        let (at, yields) = (self.at.get(), self.kind == DeleteKind::Flush);
        let request = || {
            range_request::Body::DeleteSpan(pb::DeleteSpan { span: Some(span.into()), at, yields })
        };
        let mut attempts = connection.attempts();
        // It may be repeated as a read may. A later page finds the keys absent that a lost one has deleted.
        let page =
            match connection.ask_leader(Target::FirstPage(span), &mut attempts, &request).await {
                Ok((_, range_response::Body::Deleted(page))) => Ok(page),
                Ok(_) => Err(unexpected_response()),
                Err(error) => Err(error),
            };
        let page = match page {
            Err(error) if attempts.has_lost_response => {
                counted.unknown = SCAN_PAGE_KEYS_MAX.into();
                return Err(ClientError { kind: ErrorKind::Indeterminate, ..error });
            }
            page => page?,
        };
        part.is_touched |= attempts.has_lost_response;
        counted.deleted +=
            u64::from(page.removed) + if part.is_touched { page.absent.into() } else { 0 };
        let covered: Option<KeyRange> = page.covered.and_then(|covered| covered.try_into().ok());
        let covered =
            covered.filter(|covered| page.left.iter().all(|left| covered.contains(&left.key)));
        let others = rest(&part.span, &covered.ok_or_else(unexpected_response)?, false)?;
        for keys in page.left.chunks(BATCH_KEYS) {
            counted.unknown = keys.len() as u64;
            counted.deleted += self.delete_left(keys).await?;
            counted.unknown = 0;
        }
        Ok(others.map(|span| Part { span, ..part }))
    }

    /// Returns how many had a row. Both calls divide a batch whose values are too large for one entry, or for the free disk space.
    async fn delete_left(&self, keys: &[pb::KeyVersion]) -> Result<u64, ClientError> {
        let write = |pb::KeyVersion { key, ts }| match self.kind {
            DeleteKind::Sparing => Write::RemoveVersion { key, ts: Timestamp(ts) },
            DeleteKind::Flush => Write::delete(key),
        };
        let writes = keys.iter().cloned().map(write).collect();
        let results = match self.kind == DeleteKind::Flush && keys.len() > PROMPT_KEYS_MAX {
            true => self.client.write_bulk(writes, &self.pace).await?,
            false => self.client.write_all(writes).await?,
        };
        let is_gone = |result: &&WriteResult| matches!(result, WriteResult::Deleted(deleted) if deleted.existed);
        Ok(results.iter().filter(is_gone).count() as u64)
    }
}
