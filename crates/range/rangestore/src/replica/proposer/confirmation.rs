//! When a quorum of the meta service confirms the order of writes under `read.confirm quorum` (ADR 0001).
//!
//! An entry cannot be withdrawn once it is proposed, so a round that began after its writes arrived has to succeed first. On a fast
//! link the proposer waits for that round, which the whole entry shares. On a slow link later writes would queue behind that wait,
//! so each group waits before it is queued. Its entry then needs no round, because an entry lies above every timestamp that its node
//! has received. It needs one after all if a get of its keys has come in between (`context/latest_gets.rs`).

use super::proposal::WriteResults;
use crate::context::RangeError;
use crate::replica::Replica;
use crate::stage_timer::StageTimer;
use isotherm_rangestate::command::WriteRequest;
use isotherm_rangestate::txn::TxnStep;
use isotherm_types::{Fault, Key};
use std::sync::Arc;
use std::time::Instant;
use tokio::time::timeout_at;

/// What has to wait for the round of a request, in ascending strictness.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Waits {
    Nothing,
    Reply,
    Proposal,
}

impl Replica {
    fn what_waits(&self, request: &WriteRequest) -> Waits {
        match request.as_step() {
            // An intent changes no row, and its coordinator does not commit without the reply.
            Some(TxnStep::Prepare { .. }) => Waits::Reply,
            // It lies above its Prepares, which were confirmed after the transaction began (`Store::note_prepare`).
            Some(TxnStep::Commit { others, .. })
                if !others.is_empty() && !self.follows_a_get(request) =>
            {
                Waits::Nothing
            }
            // No result has the timestamp of their entry.
            Some(
                TxnStep::Resolve { .. }
                | TxnStep::Forget { .. }
                | TxnStep::Sweep { .. }
                | TxnStep::Abort { request: None, .. },
            ) => Waits::Nothing,
            _ => Waits::Proposal,
        }
    }

    /// Whether a key that `request` writes at the timestamp of its entry was read since the last round.
    pub(super) fn follows_a_get(&self, request: &WriteRequest) -> bool {
        let was_read = |key: &Key| self.ctx.oracle.gets.needs_round(key);
        self.ctx.reads_by_quorum()
            && match request.as_step() {
                Some(TxnStep::Commit { ops, others, .. }) => {
                    ops.iter().map(|op| op.op.key()).chain(others).any(was_read)
                }
                Some(TxnStep::Remove { keys, .. }) => keys.iter().any(was_read),
                Some(_) => false,
                None => request.keys().any(was_read),
            }
    }

    /// Proposes `requests` above all timestamps that were issued before this call, and returns when their entry is applied.
    pub(crate) async fn write_confirmed(
        &self,
        version: u64,
        requests: Vec<WriteRequest>,
        deadline: Instant,
        timer: Option<Arc<StageTimer>>,
    ) -> Result<WriteResults, RangeError> {
        let (ctx, mut confirmation) = (&self.ctx, None);
        let waits =
            requests.iter().map(|request| self.what_waits(request)).max().unwrap_or(Waits::Nothing);
        let mut needs_round =
            waits != Waits::Nothing && !ctx.faults.is_on(Fault::ProposeUnconfirmed);
        if needs_round
            && ctx.reads_by_quorum()
            && self.proposals.in_flight.is_link_slow()
            && self.leadership().is_some()
        {
            let round = ctx.oracle.gets.begin_round();
            let asked = async {
                match waits {
                    Waits::Reply => {
                        ctx.oracle.early_timestamp().await.map(|e| Some(e.confirmation))
                    }
                    _ => ctx.oracle.timestamp().await.map(|_| None),
                }
            };
            // Boxed, so that the writes of a fast link do not carry this future.
            let asked = Box::pin(timeout_at(deadline.into(), asked)).await;
            let late = |_| RangeError::Unavailable("the meta service did not answer".into());
            confirmation = asked.map_err(late)??.map(|confirmation| (confirmation, round));
            needs_round = false;
        }
        let results = self.queue_writes(version, requests, deadline, needs_round, timer)?;
        // Otherwise the proposer has stopped, or the timeout has passed: the writes may have been proposed.
        let Ok(Ok(results)) = timeout_at(deadline.into(), results).await else {
            return Err(RangeError::Indeterminate);
        };
        let results = results?;
        if let Some((confirmation, round)) = confirmation {
            let Ok(Ok(())) = timeout_at(deadline.into(), confirmation).await else {
                return Err(RangeError::Indeterminate);
            };
            ctx.oracle.gets.end_round(round);
        }
        Ok(results)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::context::{StoreTuning, TimestampSource};
    use crate::testing::{Cluster, prepare, put};
    use std::time::Duration;

    const WAIT: Duration = Duration::from_secs(60);

    /// One range, whose node has the lease of a deposed oracle and a clock that stands still.
    async fn start(round_trip: Duration) -> (Cluster, Arc<Replica>) {
        let cluster = Cluster::start(1, StoreTuning::default()).await;
        let range = cluster.seed(&[("", "")]).await.remove(0);
        let replica = cluster.store(1).replica(range.id).unwrap();
        replica.ctx.faults.set(Fault::FrozenNodeClock, 1);
        // The proposer then keeps the round trip that the test sets.
        replica.ctx.faults.set(Fault::SlotsIgnoreLinks, 1);
        cluster.write(vec![put("k", "old")]).await;
        replica.proposals.in_flight.set_round_trip(round_trip);
        cluster.oracle.depose();
        (cluster, replica)
    }

    #[tokio::test]
    async fn write_lies_above_the_timestamps_of_a_newer_oracle_on_any_link() {
        for round_trip in [Duration::ZERO, WAIT] {
            for has_rule in [true, false] {
                let (cluster, replica) = start(round_trip).await;
                replica.ctx.faults.set(Fault::ProposeUnconfirmed, (!has_rule).into());
                drop(replica);
                let of_successor = cluster.oracle.timestamp().await.unwrap();
                let written = cluster.write(vec![put("k", "new")]).await;
                assert_eq!(written.ts > of_successor, has_rule, "{round_trip:?}");
                cluster.stop().await;
            }
        }
    }

    #[tokio::test]
    async fn write_whose_round_was_before_a_get_of_its_key_needs_another() {
        for has_rule in [true, false] {
            let (cluster, replica) = start(WAIT).await;
            replica.ctx.faults.set(Fault::RoundBeforeGets, (!has_rule).into());
            let of_successor = cluster.oracle.timestamp().await.unwrap();
            assert_eq!(cluster.get("k").await.unwrap(), "old");
            // As if its round had succeeded before the oracle was deposed.
            let requests = vec![WriteRequest::new(cluster.write_id(), vec![put("k", "new")])];
            let (version, deadline) = (replica.descriptor().epoch.version, Instant::now() + WAIT);
            let queued = replica.queue_writes(version, requests, deadline, false, None).unwrap();
            let written = queued.await.unwrap().unwrap().remove(0).finish().await.unwrap();
            assert_eq!(written.ts > of_successor, has_rule);
            drop(replica);
            cluster.stop().await;
        }
    }

    #[tokio::test]
    async fn prepare_is_proposed_beside_its_round_and_not_acknowledged_if_that_fails() {
        let (cluster, replica) = start(WAIT).await;
        let (version, step) = (replica.descriptor().epoch.version, prepare(1, put("k", "new")));
        let written = replica.write_confirmed(version, vec![step], Instant::now() + WAIT, None);
        assert_eq!(written.await.err(), Some(RangeError::Indeterminate));
        assert!(replica.may_be_written(&"k".into(), isotherm_types::Timestamp::MAX));
        drop(replica);
        cluster.stop().await;
    }
}
