//! Leaders give their followers copies of their totals, outside of the log. A follower only keeps a copy and records its changed
//! keys. If it comes to lead, the first query advances the copy like any other total.

use crate::context::{StoreMethod, run_slice};
use crate::replica::Replica;
use bytes::Bytes;
use isotherm_pacer::Class;
use isotherm_totals::{FoundTotal, IDLE_MAX, TotalCopy};
use isotherm_types::{KeyRange, NodeId, ReplicaDescriptor};
use std::time::{Duration, Instant};
use tokio::time::timeout;

const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// Time limit for a whole copy, because the other ranges of the round wait for it.
const COPY_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a follower waits for the entries that a copy includes.
const APPLY_WAIT_MAX: Duration = Duration::from_secs(1);
/// Least number of rounds between two copies of one total for one follower.
const PAUSE_ROUNDS: u32 = 4;
/// Most copies of a range for one follower in a round, so that the other ranges get their turn.
const COPIES_MAX: usize = 64;

impl Replica {
    /// Sends `follower` the copies that are due. An error says why one has not arrived.
    pub(crate) async fn send_copies(&self, follower: &ReplicaDescriptor) -> Result<(), String> {
        let pause = self.ctx.tuning.round_interval() * PAUSE_ROUNDS;
        for _ in 0..COPIES_MAX {
            let Some((span, found)) = self.totals.next_copy(follower.id, pause, Instant::now())
            else {
                break;
            };
            let sent =
                timeout(COPY_TIMEOUT, self.send_copy(follower, (span.clone(), found.clone())));
            let sent = sent.await.unwrap_or_else(|error| Err(error.to_string()));
            self.totals.note_copy(&span, &found, (follower.id, sent != Ok(true)), Instant::now());
            sent?;
        }
        Ok(())
    }

    /// Returns `false` if the follower asks for a newer copy.
    async fn send_copy(
        &self,
        follower: &ReplicaDescriptor,
        (span, FoundTotal { total, template, .. }): (KeyRange, FoundTotal),
    ) -> Result<bool, String> {
        let memory = self.ctx.totals.memory.try_take(2 * total.size_bytes());
        let _memory = memory.ok_or("this node is short of memory")?;
        // Under the lock, because the total can include an apply that has not yet published its index.
        let applied_index = self.state.lock().await.applied.index();
        let account = self.ctx.pacer.account(Class::Indexes);
        let encoded = run_slice(&account, move |_| {
            TotalCopy::encode(&span, (&total, &template), applied_index)
        });
        let Some(payload) = encoded.await.map_err(|error| error.to_string())? else {
            return Ok(true);
        };
        let header = StoreMethod::TotalCopy.between(self.range, self.id, follower.id);
        let response = self.ctx.sender.call(follower.node, header, payload.into(), CALL_TIMEOUT);
        Ok(response.await.map_err(|error| error.to_string())?[..] != [0])
    }

    /// Drops all totals because one may be wrong, and tells the other replicas to do so. A replica that misses the message
    /// compares its copies with the rows once it leads.
    pub(in crate::replica) fn discard_totals(&self) {
        self.trim_totals(Duration::ZERO);
        for other in self.descriptor().replicas.iter().filter(|own| own.id != self.id) {
            let header = StoreMethod::TotalCopy.between(self.range, self.id, other.id);
            let (sender, node) = (self.ctx.sender.clone(), other.node);
            let call = async move { sender.call(node, header, Bytes::new(), CALL_TIMEOUT).await };
            self.ctx.tasks.spawn(call);
        }
    }

    /// Makes all copies due for a `node` that has restarted.
    pub(crate) fn forget_copies_on(&self, node: NodeId) {
        if let Some(follower) = self.descriptor().replica_on(node) {
            self.totals.forget_copies(follower.id);
        }
    }

    /// Answers [`StoreMethod::TotalCopy`]. An error is the reason of a refusal.
    pub(crate) async fn take_copy(&self, payload: Bytes) -> Result<Bytes, String> {
        if payload.is_empty() {
            self.trim_totals(Duration::ZERO);
            return Ok(Bytes::new());
        }
        self.record_for(IDLE_MAX);
        let account = self.ctx.pacer.account(Class::Indexes);
        let decoded = run_slice(&account, move |_| TotalCopy::decode(&payload)).await;
        let copy = decoded.map_err(|error| error.to_string())?;
        let copy = copy.ok_or("the copy of a total is damaged, or comes from another release")?;
        // A forced recovery can continue from this replica, and the entries that it lacks have then never happened.
        let mut applied = self.applied.subscribe();
        let waited = timeout(APPLY_WAIT_MAX, applied.wait_for(|own| *own >= copy.applied_index));
        if !waited.await.is_ok_and(|seen| seen.is_ok()) {
            return Err("this replica has not applied all that the total includes".into());
        }
        if !self.has_recorded(copy.at()) {
            return Ok(Bytes::from_static(&[0]));
        }
        self.totals.adopt(copy, self.ctx.totals.pool.spare(), Instant::now());
        Ok(Bytes::new())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::context::{StoreTuning, TimestampSource};
    use crate::testing::{Cluster, put};
    use isotherm_plan::{Plan, Sink};
    use isotherm_totals::Template;
    use isotherm_types::Timestamp;
    use std::sync::Arc;

    /// Gives `replica` a total without groups at `at`.
    fn keep(replica: &Replica, at: Timestamp) -> FoundTotal {
        let sink = Sink::Groups { keys: Vec::new(), aggregates: Vec::new() };
        let (fields, program, checks, joins) = Default::default();
        let plan = Plan { fields, program, condition: None, sink, checks, joins };
        let (template, totals) = (Arc::new(Template::of(&plan).unwrap()), &replica.totals);
        while !totals.note_scan(&KeyRange::all(), &template, at, Instant::now()) {}
        let request = totals.take_request(Instant::now()).unwrap();
        let total = request.draft(replica.ctx.totals.limits).finish(at);
        totals.end_build(request, Ok(total), Instant::now()).unwrap();
        let found = totals.any(0).unwrap().1;
        replica.trim_totals(Duration::ZERO);
        found
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn follower_takes_a_copy_only_with_its_entries_and_its_later_changes() {
        let cluster = Cluster::start(3, StoreTuning::default()).await;
        let range = cluster.seed(&[("", "")]).await.remove(0).id;
        let before = cluster.oracle.timestamp().await.unwrap();
        cluster.write(vec![put("k", "v")]).await;
        let (after, node) =
            (cluster.oracle.timestamp().await.unwrap(), cluster.leader(range).await);
        let [leader, follower] =
            [node, node % 3 + 1].map(|own| cluster.store(own).replica(range).unwrap());
        let index = leader.applied_index();
        cluster
            .wait_for("the follower to apply the put", || follower.applied_index() >= index)
            .await;
        let offer = async |at, index| {
            let FoundTotal { total, template, .. } = keep(&follower, at);
            let copy = TotalCopy::encode(&KeyRange::all(), (&total, &template), index).unwrap();
            let response = follower.take_copy(copy.into()).await;
            (response.ok().map(|own| own.to_vec()), follower.totals.count())
        };
        assert_eq!(offer(before, index).await, (Some(vec![0]), 0));
        assert_eq!(offer(after, index + 100).await, (None, 0));
        assert_eq!(offer(after, index).await, (Some(Vec::new()), 1));

        leader.discard_totals();
        cluster.wait_for("the follower to drop its copy", || follower.totals.count() == 0).await;
        cluster.stop().await;
    }
}
