//! Reads the changes between two timestamps from all ranges of a span.

use super::memory::RoundMemory;
use super::quiet::Promise;
use super::types::{Change, ChangeKind, WatchOptions};
use crate::connection::Connection;
use crate::request::{Target, entry_of, rest, unexpected_response};
use crate::{ClientError, ErrorKind};
use futures::stream::FuturesUnordered;
use futures::{TryFutureExt, TryStreamExt};
use isotherm_proto::internal::{self as pb, range_request, range_response};
use isotherm_types::{KeyRange, NodeId, RangeId, Timestamp, fault};
use std::collections::BTreeSet;

/// Most bytes of changes that are sorted together.
pub(super) const SORTED_BYTES_MAX: usize = 32 << 20;
/// Most requests at a time.
const REQUESTS_MAX: usize = 32;
/// A round that has to drop half of its changes more often has a long backlog.
const HALVINGS_FEW: usize = 2;

/// The changes of a watch above `after` and up to `until`.
#[derive(Clone, Copy)]
pub(super) struct Round<'a> {
    pub connection: &'a Connection,
    pub options: &'a WatchOptions,
    pub after: Timestamp,
    pub until: Timestamp,
}

/// The changes of the first keys of a span.
pub(super) struct Page {
    pub range: RangeId,
    pub changes: Vec<Change>,
    /// The last key and a timestamp, if its later changes did not fit.
    pub cut: Option<(KeyRange, Timestamp)>,
    pub left: Option<KeyRange>,
    pub promise: Option<Promise>,
}

/// What became of a round.
pub(super) enum Gathered {
    Sorted(Sorted),
    /// The changes up to this timestamp do not fit into memory. But they need no sorting, because pages come in key order.
    TooMany(Timestamp),
    /// The changes were dropped for lack of memory.
    Dropped,
}

/// All changes up to `until`, which may be earlier than was asked for.
#[derive(Default)]
pub(super) struct Sorted {
    pub changes: Vec<Change>,
    pub bytes: usize,
    pub until: Timestamp,
    /// The ranges that were read.
    pub ranges: BTreeSet<RangeId>,
    /// The promises of those ranges that hibernate.
    pub promises: Vec<Promise>,
}

impl Sorted {
    fn add(&mut self, page: Page) {
        self.ranges.insert(page.range);
        self.promises.extend(page.promise);

        // A request that was sent before the end was lowered returns later changes, too.
        for change in page.changes.into_iter().filter(|change| change.ts <= self.until) {
            self.bytes += change.size_bytes();
            self.changes.push(change);
        }
    }

    fn lower(&mut self, until: Timestamp) {
        if until < self.until {
            self.until = until;
            self.changes.retain(|change| change.ts <= until);
            self.bytes = self.changes.iter().map(Change::size_bytes).sum();
        }
    }

    /// There must be a change.
    fn median_ts(&mut self) -> Timestamp {
        let middle = self.changes.len() / 2;
        self.changes.select_nth_unstable_by_key(middle, |change| change.ts).1.ts
    }
}

impl Round<'_> {
    /// Reads all ranges of `spans` at the same time. When the memory is full, it drops the newer half and goes on with an earlier end.
    pub async fn gather(
        self,
        spans: Vec<KeyRange>,
        memory: &mut RoundMemory,
    ) -> Result<Gathered, ClientError> {
        let mut sorted = Sorted { until: self.until, ..Sorted::default() };
        let mut open: Vec<_> = spans.into_iter().map(|span| (span, self.after)).collect();
        let (mut requests, mut halvings) = (FuturesUnordered::new(), 0);
        loop {
            while let Some((span, after)) = open.pop_if(|_| {
                requests.len() < REQUESTS_MAX && memory.has_capacity_beside(requests.len())
            }) {
                let route = self.connection.router.cached(span.start());
                let part = route.and_then(|route| route.descriptor.span.intersect(&span));
                let part = part.unwrap_or_else(|| span.clone());
                open.extend(rest(&span, &part, false)?.map(|left| (left, after)));
                let page = Round { after, until: sorted.until, ..self }.read_page(part);
                requests.push(page.map_ok(move |page| (page, after)));
            }
            let mut is_dropped = false;
            let free = || is_dropped = !std::mem::take(&mut sorted.changes).is_empty();
            let next = memory.during(requests.try_next(), free).await?;
            if is_dropped {
                return Ok(Gathered::Dropped);
            }
            let Some((mut page, after)) = next else { break };
            open.extend(page.left.take().map(|left| (left, after)));
            open.extend(page.cut.take().filter(|(_, at)| *at < sorted.until));
            // It would not cover the earlier changes of a key that was cut.
            page.promise.take_if(|_| after != self.after);
            sorted.add(page);
            if !memory.admit(sorted.bytes) {
                return Ok(Gathered::Dropped);
            }
            if sorted.bytes > SORTED_BYTES_MAX || !memory.grow_to(sorted.bytes) {
                let median = sorted.median_ts();
                if self.options.coalesce {
                    return Ok(Gathered::TooMany(self.until));
                } else if median == self.after.next() {
                    return Ok(Gathered::TooMany(median));
                }
                halvings += 1;
                if halvings > HALVINGS_FEW && !memory.take_grant() {
                    return Ok(Gathered::Dropped);
                }
                sorted.lower(Timestamp(median.get() - 1));
            }
        }
        match self.options.coalesce {
            true => sorted.changes.sort_unstable_by(|a, b| a.key.cmp(&b.key)),
            false => sorted.changes.sort_unstable_by(|a, b| (a.ts, &a.key).cmp(&(b.ts, &b.key))),
        }
        Ok(Gathered::Sorted(sorted))
    }

    /// Reads the first changes of `span` from the range that has its first key.
    pub async fn read_page(self, span: KeyRange) -> Result<Page, ClientError> {
        let (connection, mut attempts) = (self.connection, self.connection.attempts());
        let WatchOptions { coalesce, with_previous, keys_only, .. } = *self.options;
        let (after, until) = (self.after.get(), self.until.get());
        let read = pb::ReadChanges {
            span: Some((&span).into()),
            after,
            until,
            coalesce,
            with_previous,
            keys_only,
        };
        let request = || range_request::Body::ReadChanges(read.clone());
        match connection.ask_leader(Target::FirstPage(&span), &mut attempts, &request).await {
            Ok((range, range_response::Body::Changes(page))) => self.page_of(range, &span, page),
            Ok(_) => Err(unexpected_response()),
            Err(error) => Err(self.explained(error)),
        }
    }

    /// Checks that `page` begins where `span` does, and has only changes of this round.
    fn page_of(
        self,
        range: RangeId,
        span: &KeyRange,
        page: pb::ChangePage,
    ) -> Result<Page, ClientError> {
        let covered: Option<KeyRange> = page.covered.and_then(|covered| covered.try_into().ok());
        let covered = covered.ok_or_else(unexpected_response)?;
        let is_in_window = |ts: Timestamp| self.after < ts && ts <= self.until;
        let cut = match (page.cut_at.map(Timestamp), page.changes.last()) {
            (None, _) => None,
            (Some(at), Some(last))
                if !self.options.coalesce && is_in_window(at) && at < self.until =>
            {
                Some((KeyRange::point(&last.key), at))
            }
            _ => return Err(unexpected_response()),
        };
        let ignores_rest =
            page.changes.is_empty() && self.after < self.until && fault!(WatchIgnoresSplits);
        let change = |pb::RowChange { key, ts, row, previous, is_expiry }| {
            if !covered.contains(&key) || !is_in_window(Timestamp(ts)) {
                return Err(unexpected_response());
            }
            let entry = |row: Option<pb::Row>| {
                row.map(|row| entry_of(row).map(|(_, entry)| entry)).transpose()
            };
            let kind = match row {
                Some(_) => ChangeKind::Put,
                None if is_expiry => ChangeKind::Expire,
                None => ChangeKind::Delete,
            };
            Ok(Change {
                key,
                ts: Timestamp(ts),
                kind,
                entry: entry(row)?,
                previous: entry(previous)?,
            })
        };
        let changes = page.changes.into_iter().map(change).collect::<Result<_, _>>()?;
        let left = rest(span, &covered, false)?.filter(|_| !ignores_rest);
        let promise = page.quiet.map(|pb::Quiet { nodes, deadline }| {
            let (nodes, deadline) = (nodes.into_iter().map(NodeId).collect(), Timestamp(deadline));
            Promise { range, span: covered, nodes, deadline }
        });
        Ok(Page { range, changes, cut, left, promise })
    }

    fn explained(self, mut error: ClientError) -> ClientError {
        if error.kind == ErrorKind::SnapshotTooOld {
            error.message = format!(
                "the changes after timestamp {} are older than the setting history.retention: begin again with a snapshot",
                self.after.get()
            );
        }
        error
    }
}
