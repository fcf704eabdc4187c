//! Tracks what followers have acknowledged, and detects followers that lost acknowledged log entries.
//!
//! An acknowledged entry is on the disk of the follower; commits and elections rely on it forever. A follower
//! that lacks an entry it has acknowledged has lost a part of its log: its disk dropped synced data, or was
//! replaced by an older copy. It may have lost a vote as well. openraft alone would send the missing entries
//! again and trust the follower from then on.
//!
//! The acknowledged entries are looked up when a request is *sent*: a response that a slow link delays can
//! contradict what the follower has acknowledged since.
//!
//! An acknowledgement counts only under the vote of the leader that received it, because another leader may
//! replace the entries. Acknowledged entries that are committed count under every leader. Otherwise the loss
//! would not be detected if a follower restarts with an older disk and campaigns immediately, so that its
//! leader is elected again.

use crate::types::{AppendEntriesRequest, LogId, StreamAppendResult, Vote};
use isotherm_types::{ReplicaId, fault};
use openraft::raft::StreamAppendError;
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// Maximum number of tracked followers, far more than a group has. Beyond it, the lowest ids are dropped,
/// which were replaced long ago.
const FOLLOWERS_MAX: usize = 64;

/// Called with a follower that lacks entries it has acknowledged.
pub type OnLogRegression = Box<dyn Fn(ReplicaId) + Send + Sync>;

/// Entries that the followers of one consensus instance have acknowledged to it as their leader.
pub struct AckTracker {
    acknowledged: Mutex<BTreeMap<ReplicaId, Acknowledged>>,
    on_log_regression: OnLogRegression,
}

impl AckTracker {
    /// A tracker without acknowledgements.
    pub fn new(on_log_regression: OnLogRegression) -> Self {
        Self { acknowledged: Mutex::default(), on_log_regression }
    }

    /// Called before a request is sent to `follower`. The result is needed for the response.
    pub(super) fn before_request(
        &self,
        follower: ReplicaId,
        request: &AppendEntriesRequest,
    ) -> SentRequest {
        let AppendEntriesRequest { vote, prev_log_id: prev, leader_commit, .. } = *request;
        let acknowledged = self.acknowledged.lock();
        let includes_prev = |last: u64| prev.is_some_and(|prev| prev.index <= last);
        let known = acknowledged.get(&follower);
        let is_acknowledged = known.is_some_and(|known| {
            (known.vote == vote && includes_prev(known.last.index))
                || (known.committed.is_some_and(includes_prev)
                    && !fault!(ForgetAcksOfEarlierLeaders))
        });
        SentRequest { vote, is_acknowledged, committed: leader_commit.map(|id| id.index) }
    }

    /// Records the response to a request.
    pub(super) fn after_response(
        &self,
        follower: ReplicaId,
        request: &SentRequest,
        response: &StreamAppendResult,
    ) {
        let SentRequest { vote, is_acknowledged, committed } = *request;
        let mut acknowledged = self.acknowledged.lock();
        match response {
            Ok(Some(last)) => {
                let new = Acknowledged { vote, last: *last, committed: None };
                let known = acknowledged.entry(follower).or_insert(new);
                if known.vote != vote || known.last.index < last.index {
                    (known.vote, known.last) = (vote, *last);
                }
                let committed = committed.map(|committed| committed.min(last.index));
                known.committed = known.committed.max(committed);
                while acknowledged.len() > FOLLOWERS_MAX {
                    acknowledged.pop_first();
                }
            }
            Err(StreamAppendError::Conflict(_)) if is_acknowledged => {
                acknowledged.remove(&follower);
                drop(acknowledged);
                (self.on_log_regression)(follower);
            }
            Ok(None) | Err(_) => {}
        }
    }
}

/// A request without a response yet.
#[derive(Debug)]
pub(super) struct SentRequest {
    vote: Vote,
    /// Whether the follower had acknowledged the entry before those of the request.
    is_acknowledged: bool,
    /// Index up to which entries are committed, according to the request.
    committed: Option<u64>,
}

/// The entries that a follower has acknowledged.
#[derive(Debug, Clone, Copy)]
struct Acknowledged {
    /// Vote of the leader that received the last acknowledgement.
    vote: Vote,
    /// The last acknowledged entry.
    last: LogId,
    /// Index of the last acknowledged entry that was committed, under any leader.
    committed: Option<u64>,
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::types::LeaderId;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    const F: ReplicaId = ReplicaId(2);

    fn id(index: u64) -> LogId {
        LogId::new(LeaderId { term: 1, node_id: 1 }, index)
    }

    fn acks() -> (AckTracker, Arc<AtomicU64>) {
        let regressions = Arc::new(AtomicU64::new(0));
        let counted = regressions.clone();
        let on_log_regression = Box::new(move |_| {
            counted.fetch_add(1, Ordering::Relaxed);
        });
        (AckTracker::new(on_log_regression), regressions)
    }

    fn request(term: u64, prev: u64, committed: Option<u64>) -> AppendEntriesRequest {
        AppendEntriesRequest {
            vote: Vote::new_committed(term, 1),
            prev_log_id: Some(id(prev)),
            entries: Vec::new(),
            leader_commit: committed.map(id),
        }
    }

    fn conflict(index: u64) -> StreamAppendResult {
        Err(StreamAppendError::Conflict(id(index)))
    }

    #[test]
    fn follower_without_acknowledged_entries_is_reported() {
        let (acks, regressions) = acks();
        let sent = acks.before_request(F, &request(1, 5, None));
        assert!(!sent.is_acknowledged);
        acks.after_response(F, &sent, &Ok(Some(id(9))));
        assert!(!acks.before_request(F, &request(1, 10, None)).is_acknowledged);
        let sent = acks.before_request(F, &request(1, 9, None));
        assert!(sent.is_acknowledged);
        acks.after_response(F, &sent, &conflict(9));
        assert_eq!(regressions.load(Ordering::Relaxed), 1);
        assert!(
            !acks.before_request(F, &request(1, 1, None)).is_acknowledged,
            "the tracker forgets the follower"
        );
    }

    #[test]
    fn late_response_and_other_leader_are_no_log_regression() {
        let (acks, regressions) = acks();
        let late = acks.before_request(F, &request(1, 9, None));
        acks.after_response(F, &acks.before_request(F, &request(1, 5, None)), &Ok(Some(id(9))));
        acks.after_response(F, &late, &conflict(9));
        let other = acks.before_request(F, &request(2, 9, None));
        acks.after_response(F, &other, &conflict(9));
        assert_eq!(regressions.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn committed_acks_count_under_every_leader() {
        let (acks, regressions) = acks();
        acks.after_response(F, &acks.before_request(F, &request(1, 5, Some(7))), &Ok(Some(id(9))));
        // The next leader does not know the acknowledgement; entries 8 and 9 may be replaced.
        let replaced = acks.before_request(F, &request(2, 8, Some(7)));
        acks.after_response(F, &replaced, &conflict(8));
        assert_eq!(regressions.load(Ordering::Relaxed), 0);
        // An acknowledgement of fewer entries does not revoke the earlier one.
        acks.after_response(F, &acks.before_request(F, &request(2, 1, Some(3))), &Ok(Some(id(3))));
        let lossy = acks.before_request(F, &request(3, 7, Some(7)));
        acks.after_response(F, &lossy, &conflict(7));
        assert_eq!(regressions.load(Ordering::Relaxed), 1);
    }
}
