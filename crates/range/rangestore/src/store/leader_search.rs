//! Waits until a range has a leader that responds, once for all requests that are held for it.
//!
//! A follower names its leader for a whole lease after that node has died, and a sleeping one gets no heartbeats that it
//! could miss. So it asks the node, which adds one round trip to a redirect.

use crate::context::{RangeError, StoreContext, StoreMethod};
use crate::replica::Replica;
use bytes::Bytes;
use isotherm_raft::SendError;
use isotherm_task::guarded;
use isotherm_types::{Backoff, NodeId, RangeId};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// The first and the longest pause between two looks at the replica. A transfer takes only milliseconds.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(2), Duration::from_millis(20));
/// Pause between two requests to a leader that does not respond.
const PROBE_PAUSE: Duration = Duration::from_millis(200);
/// Pause between those requests once the node holds no requests of clients any more.
const LATE_PROBE_PAUSE: Duration = Duration::from_secs(1);
/// Time for an election, beyond two election timeouts.
const ELECTION_TIME: Duration = Duration::from_secs(1);

/// The running searches of a node.
#[derive(Default)]
pub(super) struct LeaderSearches(Mutex<HashMap<RangeId, CancellationToken>>);

impl LeaderSearches {
    /// Starts a search unless one runs. The token is cancelled when there is no reason to wait any more.
    pub fn join(self: &Arc<Self>, ctx: &StoreContext, replica: &Arc<Replica>) -> CancellationToken {
        let mut running = self.0.lock();
        if let Some(release) = running.get(&replica.range) {
            return release.clone();
        }
        let release = CancellationToken::new();
        running.insert(replica.range, release.clone());
        drop(running);
        let limit = Duration::from_millis(ctx.timing.election_max_ms) * 2 + ELECTION_TIME;
        let (searches, replica, token) = (self.clone(), replica.clone(), release.clone());
        ctx.tasks.spawn(guarded("search for a leader", async move {
            replica.until_end(search(&replica, limit, &token)).await;
            searches.0.lock().remove(&replica.range);
            token.cancel();
        }));
        release
    }

    #[cfg(test)]
    pub fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }
}

/// Whether `replica` leads and takes requests.
pub(super) fn serves(replica: &Replica) -> bool {
    replica.leadership().is_some() && !replica.is_transferring()
}

/// Whether `replica` redirects requests to another node.
pub(super) fn names_a_leader(replica: &Arc<Replica>) -> bool {
    matches!(known_leader(replica), Leader::On(_))
}

/// The leader, as far as a replica knows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Leader {
    Unknown,
    Here,
    On(NodeId),
}

fn known_leader(replica: &Arc<Replica>) -> Leader {
    if serves(replica) {
        return Leader::Here;
    }
    // This also wakes a sleeping group.
    match replica.instance().map(|instance| replica.not_leader(&instance)) {
        Some(RangeError::NotLeader { leader: Some(node) }) => Leader::On(node),
        _ => Leader::Unknown,
    }
}

async fn responds(replica: &Arc<Replica>, leader: Leader) -> bool {
    match leader {
        Leader::Unknown => false,
        Leader::Here => replica.ensure_leadership().await.is_ok(),
        Leader::On(node) => {
            let other = replica.descriptor().replica_on(node).copied();
            let Some(other) = other else { return false };
            // A node that no longer leads knows more than this one, or holds the request itself.
            let response = replica.request(&other, StoreMethod::Leads, Bytes::new()).await;
            matches!(response, Ok(_) | Err(SendError::Refused(_)))
        }
    }
}

/// Ends when a leader responds. Cancels `release` after `limit`: then the range has no quorum or this node is cut off, and
/// holding would only keep clients from the other replicas.
async fn search(replica: &Arc<Replica>, limit: Duration, release: &CancellationToken) {
    if timeout(limit, follow_election(replica)).await.is_ok() {
        return;
    }
    release.cancel();
    while !responds(replica, known_leader(replica)).await {
        sleep(LATE_PROBE_PAUSE).await;
    }
}

async fn follow_election(replica: &Arc<Replica>) {
    loop {
        let leader = known_leader(replica);
        let confirmed = async {
            while !responds(replica, leader).await {
                sleep(PROBE_PAUSE).await;
            }
        };
        let replaced = async {
            let mut backoff = BACKOFF;
            while known_leader(replica) == leader {
                sleep(backoff.next_pause()).await;
            }
        };
        tokio::select! {
            biased;
            () = confirmed => return,
            () = replaced => {}
        }
    }
}
