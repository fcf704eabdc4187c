//! Scans: the rows of a span in key order, page by page, all pages at one timestamp.
//!
//! Each page names the part of the span that it covers; the next page begins at its end. After a split or a
//! change of the leader only the rest is requested again, at the same timestamp. A scan at a given timestamp,
//! and a scan that takes long, protects the history that it needs (`protected_timestamp.rs`).

use super::leader::Target;
use super::protected_timestamp::Keeper;
use super::read::{check_at, unexpected_response, value_kind};
use super::types::{Entry, EntryPage, Row, ScanOptions, ScanPage};
use crate::ClientError;
use crate::client::Client;
use futures::future::BoxFuture;
use isotherm_proto::internal::{self as pb, PageResult, ReadPage, range_request, range_response};
use isotherm_types::limits::SCAN_PAGE_KEYS_MAX;
use isotherm_types::{Key, KeyRange, Timestamp};

/// A scan in progress.
pub struct Scan {
    client: Client,
    options: ScanOptions,
    /// The part of the span without results yet; `None`: the scan is complete.
    left: Option<KeyRange>,
    returned: u64,
    keeper: Keeper,
}

impl Client {
    /// Creates a scan. No request is sent before the first call of [`Scan::next_page`].
    pub fn scan(&self, options: ScanOptions) -> Scan {
        let left = Some(options.span.clone());
        let keeper = Keeper::new(self.clone(), options.at.is_some());
        Scan { client: self.clone(), options, left, returned: 0, keeper }
    }
}

impl Scan {
    /// The timestamp of the scan; `None` before the first page of a scan as of now.
    pub fn at(&self) -> Option<Timestamp> {
        self.options.at
    }

    /// The part of the span that was not returned yet; `None` if the scan is complete.
    pub fn left(&self) -> Option<&KeyRange> {
        let is_below_limit = self.options.limit.is_none_or(|limit| self.returned < limit);
        self.left.as_ref().filter(|_| is_below_limit)
    }

    /// Continues with up to `limit` rows of another span. A new scan would register the timestamp at the meta service again.
    #[doc(hidden)]
    pub fn seek(&mut self, span: KeyRange, limit: u64) {
        (self.left, self.options.limit, self.returned) = (Some(span), Some(limit), 0);
    }

    /// The next page; `None` after the last. A page can be empty.
    pub fn next_page(&mut self) -> BoxFuture<'_, Result<Option<ScanPage>, ClientError>> {
        Box::pin(async move {
            let row = |row: pb::Row| (row.key, Row { value: row.value, ts: Timestamp(row.ts) });
            let Some((at, rows)) = self.read_page().await? else { return Ok(None) };
            Ok(Some(ScanPage { at, rows: rows.into_iter().map(row).collect() }))
        })
    }

    /// As [`Scan::next_page`], with the deadlines and types of the rows.
    pub fn next_entries(&mut self) -> BoxFuture<'_, Result<Option<EntryPage>, ClientError>> {
        Box::pin(async move {
            let Some((at, rows)) = self.read_page().await? else { return Ok(None) };
            Ok(Some(EntryPage {
                at,
                entries: rows.into_iter().map(entry_of).collect::<Result<_, _>>()?,
            }))
        })
    }

    async fn read_page(&mut self) -> Result<Option<(Timestamp, Vec<pb::Row>)>, ClientError> {
        let rows_left = self.options.limit.map(|limit| limit.saturating_sub(self.returned));
        let Some(span) = self.left.clone().filter(|_| rows_left != Some(0)) else {
            self.keeper.release().await;
            return Ok(None);
        };
        check_at(self.options.at)?;
        if let Some(at) = self.options.at {
            self.keeper.keep(at).await?;
        }
        let max_keys = u64::from(SCAN_PAGE_KEYS_MAX);
        let page = self.fetch(&span, rows_left.unwrap_or(max_keys).min(max_keys)).await?;
        let covered: KeyRange = page
            .covered
            .ok_or_else(unexpected_response)?
            .try_into()
            .map_err(|_| unexpected_response())?;
        let left = rest(&span, &covered, self.options.reverse)?;
        let at = Timestamp(page.at);
        if self.options.at.is_some_and(|requested| requested != at) {
            return Err(unexpected_response());
        }
        if page.rows.iter().any(|row| !covered.contains(&row.key)) {
            return Err(unexpected_response());
        }
        self.left = left;
        self.options.at = Some(at);
        self.client.connection.observe_ts(at);
        let mut rows = page.rows;
        if let Some(rows_left) = rows_left {
            rows.truncate(usize::try_from(rows_left).unwrap_or(usize::MAX));
        }
        self.returned += rows.len() as u64;
        Ok(Some((at, rows)))
    }

    async fn fetch(&self, span: &KeyRange, max_keys: u64) -> Result<PageResult, ClientError> {
        let connection = &self.client.connection;
        let ScanOptions { at, page_bytes_max, reverse, keys_only, .. } = self.options;
        let request = || {
            range_request::Body::Scan(ReadPage {
                span: Some(span.into()),
                at: at.map_or(0, Timestamp::get),
                max_keys: max_keys as u32,
                max_bytes: page_bytes_max,
                reverse,
                keys_only,
                ..ReadPage::default()
            })
        };
        let target = if reverse { Target::LastPage(span) } else { Target::FirstPage(span) };
        match connection.ask_leader(target, &mut connection.attempts(), &request).await? {
            (_, range_response::Body::Scan(page)) => Ok(page),
            _ => Err(unexpected_response()),
        }
    }

    /// Reads all remaining pages and returns their rows.
    pub async fn collect(mut self) -> Result<Vec<(Key, Row)>, ClientError> {
        let mut rows = Vec::new();
        while let Some(page) = self.next_page().await? {
            rows.extend(page.rows);
        }
        Ok(rows)
    }
}

pub(crate) fn entry_of(row: pb::Row) -> Result<(Key, Entry), ClientError> {
    let (ts, expires_at) = (Timestamp(row.ts), row.expires_at.map(Timestamp));
    value_kind(row.kind).map(|kind| (row.key, Entry { value: row.value, ts, expires_at, kind }))
}

/// The rest of `span` after `covered`, which must begin at the start of `span` (with `reverse`: end at its
/// end).
pub(crate) fn rest(
    span: &KeyRange,
    covered: &KeyRange,
    reverse: bool,
) -> Result<Option<KeyRange>, ClientError> {
    let fits = if reverse { covered.end() == span.end() } else { covered.start() == span.start() };
    if !fits || !span.covers(covered) {
        return Err(unexpected_response());
    }
    let (start, end) = if reverse {
        (span.start().clone(), covered.start().clone())
    } else {
        (covered.end().clone(), span.end().clone())
    };
    let is_done = if reverse { end <= start } else { start.is_empty() || start == end };
    if is_done {
        return Ok(None);
    }
    KeyRange::new(start, end).map(Some).map_err(|_| unexpected_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn span(a: &str, b: &str) -> KeyRange {
        KeyRange::new(a.to_owned(), b.to_owned()).expect("ordered")
    }

    #[test]
    fn rest_begins_where_the_last_page_ended() {
        let next = |s, c, reverse| rest(&s, &c, reverse).expect("fits");
        assert_eq!(next(span("b", "y"), span("b", "m"), false), Some(span("m", "y")));
        assert_eq!(next(span("b", "y"), span("b", "y"), false), None);
        assert_eq!(next(span("b", ""), span("b", ""), false), None);
        assert_eq!(next(span("b", "y"), span("m", "y"), true), Some(span("b", "m")));
        assert_eq!(next(span("", ""), span("", ""), true), None);
        assert!(rest(&span("b", "y"), &span("c", "m"), false).is_err(), "a gap");
        assert!(rest(&span("b", "y"), &span("b", "z"), false).is_err(), "more than requested");
    }
}
