//! Lets the steps that only tidy up after a commit ride on the next entry of their range (ADR 0036).
//!
//! They keep their place in the queue, so a later write of their keys meets no intent. A read does, and ends the wait.

use super::{Proposal, Proposer};
use std::time::{Duration, Instant};

/// The longest wait for another write.
const WAIT_MAX: Duration = Duration::from_millis(50);
/// Number of waiting steps that are worth an entry of their own.
const STEPS_MAX: usize = 64;

fn may_wait(proposal: &Proposal) -> bool {
    let Proposal::Write(group) = proposal else { return false };
    group.only_tidies_up() && Instant::now() + WAIT_MAX * 4 < group.deadline
}

impl Proposer {
    /// Buffers proposals until a client waits for one of them.
    pub(super) async fn defer(&mut self) {
        if !self.buffered.iter().all(may_wait) {
            return;
        }
        let replica = &self.replica;
        // A watch learns of a change when it is applied, and a follower has to redirect.
        if replica.is_watched() || replica.leadership().is_none() || replica.is_transferring() {
            return;
        }
        let mut over = std::pin::pin!(tokio::time::timeout(WAIT_MAX, replica.intents.met()));
        while replica.queued_writes() < STEPS_MAX && self.buffered.back().is_some_and(may_wait) {
            tokio::select! {
                biased;
                Some(proposal) = self.queue.recv() => self.buffered.push_back(proposal),
                _ = &mut over => return,
            }
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::context::StoreTuning;
    use crate::replica::PointRead;
    use crate::replica::proposer::proposal::WriteProposal;
    use crate::testing::{Cluster, attempt, prepare, put};
    use futures::FutureExt;
    use isotherm_rangestate::command::WriteRequest;
    use isotherm_rangestate::txn::{Position, TxnStep};
    use isotherm_types::RangeId;
    use tokio::sync::{mpsc, oneshot};

    #[tokio::test]
    async fn read_of_an_intent_ends_the_deferral_of_its_resolve() {
        let tuning = StoreTuning { hibernate_after: Duration::ZERO, ..StoreTuning::default() };
        let cluster = Cluster::start(1, tuning).await;
        cluster.seed_on(&[1], &[("", "")], 1).await;
        let step = prepare(1, put("k", "new"));
        let ts = cluster.write_as(step.id, step.ops).await.ts;
        let replica = cluster.store(1).replica(RangeId(1)).unwrap();
        let version = replica.descriptor().epoch.version;
        let reads = [PointRead { key: "k".into(), at: None }];
        let look = replica.read_many(version, &reads, None).await.unwrap();

        let resolve = TxnStep::Resolve {
            attempt: attempt(1).id,
            commit: Some(Position { ts, index: 0 }),
            keys: vec!["k".into()],
            results: Vec::new(),
        };
        let deadline = Instant::now() + Duration::from_secs(60);
        let mut proposer = Proposer::new(replica.clone(), mpsc::channel(1).1);
        proposer.buffered.push_back(Proposal::Write(WriteProposal {
            version,
            requests: vec![WriteRequest::step(resolve)],
            deadline,
            response: oneshot::channel().0,
            timer: None,
            ticket: None,
            _queued: replica.proposals.in_flight.queue(1, usize::MAX).unwrap(),
        }));
        // The runtime gets no turn between these polls, so no timer ends the wait.
        let mut deferral = Box::pin(async move { proposer.defer().await });
        assert!(deferral.as_mut().now_or_never().is_none());
        drop(replica.settle_reads(version, &reads, look, deadline).now_or_never());
        assert!(deferral.now_or_never().is_some());
        drop(replica);
        cluster.stop().await;
    }
}
