//! The condition of a provisional entry (ADR 0001).
//!
//! A leader sends such an entry to its followers at once, but no replica stores it before the condition is known to hold:
//!
//! | replica | learns that from | until then |
//! |---|---|---|
//! | follower | its own check of the claim, or a notice of the leader | the request waits outside Raft (`network/provisional.rs`) |
//! | leader | the proposer, or the acknowledgement of a follower | the entry is only in memory (`log_store/held.rs`) |
//!
//! So every entry on a disk is confirmed, and conditions are never stored.

use bytes::Bytes;
use futures::future::BoxFuture;
use std::fmt;
use std::sync::{Arc, OnceLock};
use tokio::sync::Notify;

/// Begins to check a claim on a follower. The future ends if the claim holds, and otherwise never.
pub type CheckClaim = Box<dyn Fn(&[u8]) -> BoxFuture<'static, ()> + Send + Sync>;

/// Decides whether an entry may be stored. Clones share the decision, of which only the first counts.
#[derive(Clone)]
pub struct Condition(Arc<Shared>);

struct Shared {
    claim: Bytes,
    holds: OnceLock<bool>,
    decided: Notify,
}

impl Condition {
    /// An undecided condition. A follower's check of `claim` must prove it for all entries that were sent before the check began.
    /// The caller has to decide it within a few seconds, because the log of the leader waits for that.
    pub fn new(claim: Bytes) -> Self {
        Self(Arc::new(Shared { claim, holds: OnceLock::new(), decided: Notify::new() }))
    }

    /// Lets the entry be stored.
    pub fn confirm(&self) {
        self.decide(true);
    }

    /// Has the leader drop the entry, as a crash before its sync would. A follower may have it all the same.
    pub fn withdraw(&self) {
        self.decide(false);
    }

    fn decide(&self, holds: bool) {
        if self.0.holds.set(holds).is_ok() {
            self.0.decided.notify_waiters();
        }
    }

    /// Waits for the decision, and returns whether the entry is confirmed.
    pub async fn decision(&self) -> bool {
        loop {
            let decided = self.0.decided.notified();
            if let Some(holds) = self.0.holds.get() {
                return *holds;
            }
            decided.await;
        }
    }

    pub(crate) fn is_confirmed(&self) -> bool {
        self.0.holds.get() == Some(&true)
    }

    pub(crate) fn claim(&self) -> &Bytes {
        &self.0.claim
    }
}

/// Returns whether all `conditions` are confirmed, as soon as that is decided.
pub(crate) async fn all_hold(conditions: &[Condition]) -> bool {
    for condition in conditions {
        if !condition.decision().await {
            return false;
        }
    }
    true
}

impl PartialEq for Condition {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Condition {}

impl fmt::Debug for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Condition").field(&self.0.holds.get()).finish()
    }
}
