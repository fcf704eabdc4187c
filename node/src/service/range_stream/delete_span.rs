//! The operation that deletes a page of a span.

use super::pages::Pages;
use super::{Context, Operation, spawned};
use crate::service::convert::key_range;
use futures::FutureExt;
use isotherm_proto::internal::{self as pb, range_response};
use isotherm_rangestore::{DeletedPage, HeldRequests, RangeError, SpanDelete};
use isotherm_types::{RangeId, Timestamp};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// `pages` bounds those that a stream has in memory.
pub(super) fn delete_page(
    context: Context,
    id: u64,
    range: (RangeId, u64),
    pb::DeleteSpan { span, at, yields }: pb::DeleteSpan,
    timeout: Duration,
    pages: Arc<Pages>,
) -> Result<Operation, RangeError> {
    let delete = SpanDelete { span: key_range(span)?, at: Timestamp(at), yields };
    let bytes = delete.span.start().len() + delete.span.end().len();
    let deadline = Instant::now() + timeout;
    let operation = async move {
        let store = &context.stream.store;
        store.hold(range.0, HeldRequests { count: 1, bytes, are_writes: true }, timeout).await;
        let left = || deadline.saturating_duration_since(Instant::now());
        let page = async { store.delete_page(range, delete, left()).await };
        let page = pages.read(range.0, page).await;
        context.account(id, page.map(page_body), RangeError::Indeterminate)
    };
    // In its own task, because the bulk writes of other streams wait behind it.
    Ok(spawned(id, operation).boxed())
}

fn page_body(DeletedPage { covered, removed, absent, left }: DeletedPage) -> range_response::Body {
    let left = left.into_iter().map(|(key, ts)| pb::KeyVersion { key, ts: ts.get() }).collect();
    range_response::Body::Deleted(pb::DeletedPage {
        covered: Some((&covered).into()),
        removed,
        absent,
        left,
    })
}
