//! How a quorum of the meta service confirms the order of an entry under `read.confirm quorum` (ADR 0001).
//!
//! On a fast link the proposer waits for a confirmed timestamp. On a slow link it proposes a provisional entry with an early one, so
//! that the confirmation and the replication share one round trip. Either way the writes are pending before the request, and an entry
//! that takes effect lies above every timestamp that was issued by then.

use crate::context::{EarlyTimestamp, RangeError};
use crate::replica::Replica;
use isotherm_raft::Condition;
use isotherm_rangestate::command::WriteRequest;
use isotherm_rangestate::txn::TxnStep;
use isotherm_types::{ClusterVersion, Fault, Timestamp};
use std::time::Duration;

/// How long a follower may still confirm an entry after its round has failed, as it does when the meta leader crashes.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether a result depends on the timestamp of the entry that has `request`.
pub(super) fn needs_round(request: &WriteRequest) -> bool {
    !matches!(
        request.as_step(),
        Some(
            TxnStep::Resolve { .. }
                | TxnStep::Forget { .. }
                | TxnStep::Sweep { .. }
                | TxnStep::Abort { request: None, .. }
        )
    )
}

impl Replica {
    /// Whether entries of writes go to the followers ahead of their confirmation.
    pub(super) fn proposes_provisionally(&self) -> bool {
        self.ctx.reads_by_quorum()
            && self.proposals.in_flight.is_link_slow()
            && self.version() >= ClusterVersion::PROVISIONAL_ENTRIES
            && !self.ctx.faults.is_on(Fault::ProposeUnconfirmed)
    }

    /// A timestamp, and the condition of its entry unless it is confirmed already.
    pub(super) async fn provisional_timestamp(
        &self,
    ) -> Result<(Timestamp, Option<Condition>), RangeError> {
        let EarlyTimestamp { ts, issuer, confirmation } = self.ctx.oracle.early_timestamp().await?;
        let Some(issuer) = issuer else {
            return self.ctx.oracle.within_timeout(confirmation).await.map(|()| (ts, None));
        };
        let (condition, ctx, stop) = (Condition::new(issuer), self.ctx.clone(), self.stop.clone());
        let decided = condition.clone();
        self.ctx.tasks.spawn(async move {
            let round = async {
                let is_confirmed = ctx.oracle.within_timeout(confirmation).await.is_ok();
                if is_confirmed || ctx.faults.is_on(Fault::KeepUnconfirmed) {
                    decided.confirm();
                } else {
                    tokio::time::sleep(FOLLOWER_TIMEOUT).await;
                }
            };
            tokio::select! {
                biased;
                _ = decided.decision() => {}
                () = round => {}
                () = stop.cancelled() => {}
            }
            // It has no effect on an entry that is confirmed.
            decided.withdraw();
        });
        Ok((ts, Some(condition)))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::context::{StoreTuning, TimestampSource};
    use crate::testing::{Cluster, put};
    use std::sync::Arc;
    use std::sync::atomic::Ordering;
    use std::time::Instant;

    const WAIT: Duration = Duration::from_secs(60);

    /// One range, and its leader, whose clock stands still.
    async fn start(nodes: u64, round_trip: Duration) -> (Cluster, Arc<Replica>) {
        let cluster = Cluster::start(nodes, StoreTuning::default()).await;
        let range = cluster.seed(&[("", "")]).await.remove(0);
        cluster.raise_version(ClusterVersion::PROVISIONAL_ENTRIES).await;
        // The proposers then keep the round trip that the test sets.
        for (_, store) in cluster.stores() {
            store.replica(range.id).unwrap().ctx.faults.set(Fault::SlotsIgnoreLinks, 1);
        }
        cluster.write(vec![put("k", "old")]).await;
        let replica = cluster.store(cluster.leader(range.id).await).replica(range.id).unwrap();
        replica.ctx.faults.set(Fault::FrozenNodeClock, 1);
        replica.proposals.in_flight.set_round_trip(round_trip);
        (cluster, replica)
    }

    /// Writes without a retry.
    async fn write_new(cluster: &Cluster, replica: &Replica) -> Result<Timestamp, RangeError> {
        let requests = vec![WriteRequest::new(cluster.write_id(), vec![put("k", "new")])];
        let version = replica.descriptor().epoch.version;
        let mut results = replica.write(version, requests, Instant::now() + WAIT, None).await?;
        Ok(results.remove(0).finish().await?.ts)
    }

    #[tokio::test]
    async fn write_on_a_fast_link_lies_above_the_timestamps_of_a_newer_oracle() {
        for has_rule in [true, false] {
            let (cluster, replica) = start(1, Duration::ZERO).await;
            cluster.oracle.depose();
            replica.ctx.faults.set(Fault::ProposeUnconfirmed, (!has_rule).into());
            let of_successor = cluster.oracle.timestamp().await.unwrap();
            assert_eq!(write_new(&cluster, &replica).await.unwrap() > of_successor, has_rule);
            drop(replica);
            cluster.stop().await;
        }
    }

    #[tokio::test]
    async fn provisional_entry_of_a_deposed_oracle_never_takes_effect() {
        for has_rule in [true, false] {
            let (cluster, replica) = start(3, WAIT).await;
            cluster.oracle.depose();
            replica.ctx.faults.set(Fault::KeepUnconfirmed, (!has_rule).into());
            let refusal = write_new(&cluster, &replica).await.err();
            assert_eq!(refusal, has_rule.then_some(RangeError::Indeterminate));
            assert_eq!(cluster.get("k").await.unwrap(), if has_rule { "old" } else { "new" });
            drop(replica);
            cluster.stop().await;
        }
    }

    #[tokio::test]
    async fn provisional_entry_needs_only_the_round_or_only_the_checks_of_followers() {
        let (cluster, replica) = start(3, WAIT).await;
        for failure in [&cluster.oracle.fails_rounds, &cluster.oracle.hides_votes] {
            failure.store(true, Ordering::SeqCst);
            write_new(&cluster, &replica).await.unwrap();
            failure.store(false, Ordering::SeqCst);
        }
        drop(replica);
        cluster.stop().await;
    }
}
