//! Where the time of a request goes on this node, for requests that ask.
//!
//! The stages follow each other without a gap, so that their durations add up to the time since the request
//! arrived. Requests that do not ask have no timer, and pay for a comparison.

use isotherm_raft::types::LogId;
use parking_lot::Mutex;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// A stage of a write or of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// A write waits until the proposer takes it.
    Queue,
    /// The proposer gets a timestamp for the entry of the write.
    Timestamp,
    /// The entry is synced in the log of this node.
    LogSync,
    /// The entry waits for the logs of other replicas after that.
    Quorum,
    /// The entry is applied.
    Apply,
    /// A read waits for earlier writes of its key.
    PendingWrites,
    /// A read waits until the leadership is ensured and all that was committed before is applied.
    Leadership,
    /// The row is read.
    Read,
}

/// The times at which one request has ended its stages.
#[derive(Debug)]
pub struct StageTimer {
    began: Instant,
    ended: Mutex<Vec<(Stage, Instant)>>,
}

impl StageTimer {
    /// A timer for a request that has just arrived.
    pub fn start() -> Arc<Self> {
        Arc::new(Self { began: Instant::now(), ended: Mutex::default() })
    }

    /// Notes that the request has ended `stage`.
    pub fn end(&self, stage: Stage) {
        self.end_at(stage, Instant::now());
    }

    fn end_at(&self, stage: Stage, at: Instant) {
        self.ended.lock().push((stage, at));
    }

    /// The duration of each stage so far, in order. A stage that was not noted belongs to the next one.
    pub fn durations(&self) -> Vec<(Stage, Duration)> {
        let mut before = self.began;
        let ended = self.ended.lock();
        let durations = ended.iter().map(|(stage, at)| {
            let took = at.saturating_duration_since(before);
            before = before.max(*at);
            (*stage, took)
        });
        durations.collect()
    }
}

/// Notes for `timers` when their entry was synced here and when it was committed. Ends before the entry is
/// applied. `flushed` is the index up to which the log is synced, `committed` the id of the entry.
pub(crate) async fn time_commit<E>(
    timers: Vec<Arc<StageTimer>>,
    mut flushed: watch::Receiver<u64>,
    committed: impl Future<Output = Result<LogId, E>>,
) {
    // The index of the entry is known only when it is committed. The syncs until then are limited by the entries in flight.
    let mut syncs = Vec::new();
    let mut committed = pin!(committed);
    let index = loop {
        tokio::select! {
            biased;
            changed = flushed.changed() => {
                if changed.is_err() {
                    return;
                }
                syncs.push((*flushed.borrow_and_update(), Instant::now()));
            }
            committed = &mut committed => match committed {
                Ok(id) => break id.index,
                // The entry was not committed under this leadership.
                Err(_) => return,
            },
        }
    };
    let committed_at = Instant::now();
    let synced_at = match syncs.iter().find(|(upto, _)| *upto >= index) {
        Some((_, at)) => *at,
        // The other replicas were faster.
        None => match flushed.wait_for(|upto| *upto >= index).await {
            Ok(_) => Instant::now(),
            Err(_) => return,
        },
    };
    for timer in timers {
        timer.end_at(Stage::LogSync, synced_at);
        timer.end_at(Stage::Quorum, committed_at.max(synced_at));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_raft::types::LeaderId;
    use tokio::sync::oneshot;

    fn stages(timer: &StageTimer) -> Vec<Stage> {
        timer.durations().into_iter().map(|(stage, _)| stage).collect()
    }

    #[test]
    fn durations_add_up_without_gaps() {
        let timer = StageTimer::start();
        let at = |ms| timer.began + Duration::from_millis(ms);
        for (stage, ms) in [(Stage::Queue, 2), (Stage::LogSync, 7), (Stage::Quorum, 7)] {
            timer.end_at(stage, at(ms));
        }
        let ms: Vec<_> = timer.durations().iter().map(|(_, took)| took.as_millis()).collect();
        assert_eq!(ms, [2, 5, 0]);
    }

    #[tokio::test]
    async fn commit_is_timed_whichever_replica_is_first() {
        let id = LogId::new(LeaderId { term: 1, node_id: 1 }, 8);
        for is_synced_first in [true, false] {
            let (timer, (flushes, flushed)) = (StageTimer::start(), watch::channel(6));
            let (commit, committed) = oneshot::channel();
            let timing = isotherm_task::spawn(time_commit(vec![timer.clone()], flushed, committed));
            if is_synced_first {
                flushes.send_replace(8);
                tokio::task::yield_now().await;
                commit.send(id).expect("it waits for the commit");
            } else {
                commit.send(id).expect("it waits for the commit");
                tokio::task::yield_now().await;
                assert!(stages(&timer).is_empty());
                flushes.send_replace(8);
            }
            timing.await.expect("it ends");
            assert_eq!(stages(&timer), [Stage::LogSync, Stage::Quorum]);
        }
    }

    #[tokio::test]
    async fn entry_that_is_not_committed_is_not_timed() {
        let (timer, (_flushes, flushed)) = (StageTimer::start(), watch::channel(6));
        let (commit, committed) = oneshot::channel::<LogId>();
        drop(commit);
        time_commit(vec![timer.clone()], flushed, committed).await;
        assert!(stages(&timer).is_empty());
    }
}
