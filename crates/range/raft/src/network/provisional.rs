//! The follower's side of provisional entries: their requests, and all later ones of the stream, wait outside Raft.
//!
//! A request passes when the follower has checked its claims, or when the leader's notice arrives, whichever is first. So a follower
//! that can check nothing only acknowledges later, and a check needs neither a time limit nor a retry.

use super::append_stream::UNANSWERED_MAX;
use crate::condition::CheckClaim;
use crate::entry_codec::{StreamFrame, decode_frame};
use crate::sender::FrameSource;
use crate::types::AppendEntriesRequest;
use futures::future::{BoxFuture, JoinAll, OptionFuture, join_all};
use futures::{Stream, StreamExt, stream};
use std::collections::VecDeque;

struct Waiting {
    request: AppendEntriesRequest,
    /// `None` if its entries may be stored.
    checks: Option<JoinAll<BoxFuture<'static, ()>>>,
}

struct Gate {
    source: FrameSource,
    check: CheckClaim,
    waiting: VecDeque<Waiting>,
}

/// The requests of `source`, each as soon as its entries may be stored. Those that still wait at its end are dropped.
pub(super) fn confirmed_requests(
    source: FrameSource,
    check: CheckClaim,
) -> impl Stream<Item = AppendEntriesRequest> + Send {
    let gate = Gate { source, check, waiting: VecDeque::new() };
    stream::unfold(gate, |mut gate| async move { Some((gate.next().await?, gate)) })
}

impl Gate {
    async fn next(&mut self) -> Option<AppendEntriesRequest> {
        loop {
            if let Some(first) = self.waiting.pop_front_if(|first| first.checks.is_none()) {
                return Some(first.request);
            }
            let checks = self.waiting.front_mut().and_then(|first| first.checks.as_mut());
            let frame = tokio::select! {
                biased;
                Some(_) = OptionFuture::from(checks) => None,
                frame = self.source.next() => Some(frame?),
            };
            match frame.map(|frame| frame.map(|frame| decode_frame(&frame))) {
                None => return self.waiting.pop_front().map(|first| first.request),
                Some(Ok(Ok(frame))) => self.take(frame),
                Some(Ok(Err(error))) => {
                    tracing::error!(error = %error, "append request cannot be decoded");
                    return None;
                }
                Some(Err(error)) => {
                    tracing::debug!(error = %error, "replication stream ended with an error");
                    return None;
                }
            }
            // A leader sends no more than this ahead of the responses, and one request that it has held back.
            if self.waiting.len() > UNANSWERED_MAX + 1 {
                return None;
            }
        }
    }

    fn take(&mut self, frame: StreamFrame) {
        match frame {
            StreamFrame::Request(claims, request) => {
                let checks = claims.iter().map(|claim| (self.check)(claim));
                let checks = (!claims.is_empty()).then(|| join_all(checks));
                self.waiting.push_back(Waiting { request, checks });
            }
            StreamFrame::Notice(index) => {
                for Waiting { request, checks } in &mut self.waiting {
                    if request.last_log_id().is_some_and(|last| last.index <= index) {
                        *checks = None;
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::entry_codec::{encode_claimed, encode_notice};
    use crate::fuzz_tests::log_id;
    use crate::types::{Entry, EntryPayload, Vote};
    use bytes::Bytes;
    use futures::FutureExt;
    use futures::channel::mpsc::unbounded;
    use futures::future::{pending, ready};

    fn frame(index: u64, claims: &[&'static str]) -> Bytes {
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(3, 2),
            prev_log_id: Some(log_id(index - 1)),
            entries: vec![Entry { log_id: log_id(index), payload: EntryPayload::Blank }],
            leader_commit: None,
        };
        encode_claimed(&Vec::from_iter(claims.iter().copied().map(Bytes::from)), &request)
    }

    #[test]
    fn request_passes_in_order_after_all_of_its_checks_or_a_notice() {
        let (leader, source) = unbounded::<Bytes>();
        let check: CheckClaim = Box::new(|claim: &[u8]| match claim == b"true" {
            true => ready(()).boxed(),
            false => pending().boxed(),
        });
        let mut requests = confirmed_requests(source.map(Ok).boxed(), check).boxed();
        let mut passed_after = |frame: Bytes| -> Vec<u64> {
            leader.unbounded_send(frame).unwrap();
            let passed = std::iter::from_fn(|| requests.next().now_or_never().flatten());
            passed.map(|request| request.entries[0].log_id.index).collect()
        };
        assert_eq!(passed_after(frame(1, &["true"])), [1]);
        assert!(passed_after(frame(2, &["true", "false"])).is_empty());
        assert!(passed_after(frame(3, &[])).is_empty());
        assert!(passed_after(frame(4, &["false"])).is_empty());
        assert_eq!(passed_after(encode_notice(2)), [2, 3]);
        drop(leader);
        assert!(requests.next().now_or_never().unwrap().is_none());
    }
}
