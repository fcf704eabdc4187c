//! How a quorum of the meta service confirms the order of an entry under `read.confirm quorum` (ADR 0001).

use isotherm_rangestate::command::WriteRequest;
use isotherm_rangestate::txn::TxnStep;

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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use crate::context::{StoreTuning, TimestampSource};
    use crate::replica::Replica;
    use crate::testing::{Cluster, put};
    use isotherm_types::Fault;
    use std::sync::Arc;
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
}
