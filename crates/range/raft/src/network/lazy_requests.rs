//! Holds back the requests for a lazy follower, and joins them.
//!
//! openraft has noted the time of a request before it is held, so the wait can only shorten a lease.

use super::pacing::Pacing;
use crate::types::{AppendEntriesRequest, Command, EntryPayload};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, Stream, StreamExt};
use isotherm_types::NodeId;
use std::sync::Arc;

/// Larger requests gain nothing by waiting, and their follower could fall behind.
const ENTRIES_MAX: usize = 64;
const BYTES_MAX: usize = 64 << 10;

/// Whether `request` is small, and has no urgent entry.
fn may_wait(request: &AppendEntriesRequest, is_urgent: fn(&Command) -> bool) -> bool {
    let sizes = request.entries.iter().map(|entry| match &entry.payload {
        EntryPayload::Normal(command) if !is_urgent(command) => Some(command.0.len()),
        _ => None,
    });
    request.entries.len() <= ENTRIES_MAX
        && sizes.sum::<Option<usize>>().is_some_and(|bytes| bytes <= BYTES_MAX)
}

/// The `requests` for the follower on `node`. While one is held no other is taken, so openraft puts all later entries into the next.
pub(super) fn paced(
    requests: impl Stream<Item = AppendEntriesRequest> + Send + Unpin + 'static,
    pacing: Arc<Pacing>,
    node: NodeId,
    is_urgent: fn(&Command) -> bool,
) -> BoxStream<'static, AppendEntriesRequest> {
    let begun = (requests.fuse(), pacing, None);
    let paced = stream::unfold(begun, move |(mut requests, pacing, taken)| async move {
        if let Some(request) = taken {
            return Some((request, (requests, pacing, None)));
        }
        let mut request = requests.next().await?;
        let mut taken = None;
        if let Some(last) = request.entries.last().map(|entry| entry.log_id)
            && pacing.is_lazy(node)
            && may_wait(&request, is_urgent)
        {
            pacing.rest(node, pacing.times.next_tick()).await;
            taken = requests.next().now_or_never().flatten();
            let follows = |next: &mut AppendEntriesRequest| {
                (next.vote, next.prev_log_id) == (request.vote, Some(last))
                    && may_wait(next, is_urgent)
            };
            if let Some(next) = taken.take_if(follows) {
                request.entries.extend(next.entries);
                request.leader_commit = next.leader_commit;
            }
        }
        Some((request, (requests, pacing, taken)))
    });
    paced.boxed()
}
