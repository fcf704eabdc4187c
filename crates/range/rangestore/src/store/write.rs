//! Writes: a client's batch is checked, queued for the proposer of the range, and completed when it is
//! applied.

use super::Store;
use crate::context::{Progress, RangeError};
use crate::metrics as names;
use crate::replica::Replica;
use crate::stage_timer::StageTimer;
use isotherm_rangestate::command::{WriteOutcome, WriteRequest};
use isotherm_types::RangeId;
use isotherm_types::activity::Timed;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tracing::Instrument;

impl Store {
    /// How long writes have waited for their timestamps since the last call, and how long from there until they were applied.
    pub fn take_write_times(&self) -> (Timed, Timed) {
        (self.ctx.timestamp_times.take(), self.ctx.commit_times.take())
    }

    /// Writes `request` to `range`. On any error except [`RangeError::Indeterminate`] and
    /// [`RangeError::ResultPending`], this attempt was not applied.
    pub async fn write(
        &self,
        range: RangeId,
        version: u64,
        request: WriteRequest,
        timeout: Duration,
    ) -> Result<WriteOutcome, RangeError> {
        self.write_timed(range, version, request, timeout, None).await
    }

    /// Like [`Self::write`], and notes the stages of the write if there is a `timer`.
    pub async fn write_timed(
        &self,
        range: RangeId,
        version: u64,
        request: WriteRequest,
        timeout: Duration,
        timer: Option<Arc<StageTimer>>,
    ) -> Result<WriteOutcome, RangeError> {
        let mut results = self.start_writes(range, version, vec![request], timeout, timer).await?;
        let result = results.pop().ok_or(RangeError::Indeterminate)?;
        result.finish().await
    }

    /// Writes independent `requests` with one place in the queue, one timer and one wake-up. Returns one result for each,
    /// or an error of all. They go into the same entry, so together they must be small. While the disk is nearly full,
    /// they are accepted only if all of them free space.
    pub async fn write_group(
        &self,
        range: RangeId,
        version: u64,
        requests: Vec<WriteRequest>,
        timeout: Duration,
        timer: Option<Arc<StageTimer>>,
    ) -> Result<Vec<Result<WriteOutcome, RangeError>>, RangeError> {
        let started = self.start_writes(range, version, requests, timeout, timer).await?;
        let mut results = Vec::with_capacity(started.len());
        for write in started {
            results.push(write.finish().await);
        }
        Ok(results)
    }

    /// Proposes a group of writes, and returns as soon as their entry is applied, also if some still wait for transactions.
    pub async fn start_writes(
        &self,
        range: RangeId,
        version: u64,
        requests: Vec<WriteRequest>,
        timeout: Duration,
        timer: Option<Arc<StageTimer>>,
    ) -> Result<Vec<Progress<WriteOutcome>>, RangeError> {
        let replica = self.replicas.find(range)?;
        let admitted = replica.admit_to_disk(&requests).await;
        if admitted.is_err() || self.ctx.oracle.is_down() {
            redirect_to_leader(&replica)?;
        }
        let _disk_space = admitted?;
        if self.ctx.oracle.is_down() {
            metrics::counter!(names::WRITES_REFUSED, "reason" => "oracle")
                .increment(requests.len() as u64);
            return Err(RangeError::NoTimestamps);
        }
        if requests.iter().any(sets_deadline)
            && let Some(announced) = self.ctx.oracle.announce_expiry()
        {
            announced.await?;
        }
        let outcome = replica.write(version, requests, Instant::now() + timeout, timer);
        let outcome = outcome.instrument(replica.request_span("write")).await;
        let mut results = outcome.map_err(|error| self.with_neighbours(error))?;
        for result in &mut results {
            if let Progress::Done(Err(error)) = result {
                *error = self.with_neighbours(error.clone());
            }
        }
        Ok(results)
    }
}

fn sets_deadline(request: &WriteRequest) -> bool {
    match request.as_step() {
        Some(step) => step.ops().iter().any(|op| op.op.expiry().is_some()),
        None => request.ops.iter().any(|op| op.write.expiry().is_some()),
    }
}

/// Returns the redirect to the leader if `replica` follows one. That node may accept a write that this one would refuse.
fn redirect_to_leader(replica: &Arc<Replica>) -> Result<(), RangeError> {
    let follower = replica.instance().filter(|instance| instance.leadership().is_none());
    match follower.map(|instance| replica.not_leader(&instance)) {
        Some(redirect @ RangeError::NotLeader { leader: Some(_) }) => Err(redirect),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::context::StoreTuning;
    use crate::testing::{Cluster, put};
    use isotherm_rangestate::ops::{Op, Value};
    use isotherm_types::request::Write;
    use isotherm_values::ValueOp;
    use std::collections::BTreeSet;

    const WAIT: Duration = Duration::from_secs(20);

    #[tokio::test]
    async fn each_request_of_a_group_gets_its_own_result() {
        let cluster = Cluster::start(1, StoreTuning::default()).await;
        let range = cluster.seed(&[("", "m"), ("m", "")]).await.remove(0);
        cluster.write(vec![put("a", "0")]).await;
        let request = |write: Write| WriteRequest::new(cluster.write_id(), [write]);
        let twice = request(Write::incr("a", 1));
        let group = vec![twice.clone(), request(put("z", "1")), request(put("b", "1")), twice];
        let results = cluster
            .store(1)
            .write_group(range.id, range.epoch.version, group, WAIT, None)
            .await
            .unwrap();
        assert!(matches!(results[1], Err(RangeError::EpochMismatch { .. })), "{results:?}");
        assert_eq!(results[2].as_ref().unwrap().index, 1);
        assert_eq!(results[0], results[3]);
        assert_eq!(cluster.get("a").await.unwrap(), "1");
        cluster.stop().await;
    }

    #[tokio::test]
    async fn splits_and_merges_pass_on_whether_values_are_small() {
        let collect_interval = Duration::from_secs(3600);
        let cluster =
            Cluster::start(1, StoreTuning { collect_interval, ..StoreTuning::default() }).await;
        cluster.seed(&[("", "")]).await;
        let are_small = |key: &[u8]| {
            let replica = cluster.store(1).replica(cluster.locate(key).id).unwrap();
            replica.value_sizes().are_small()
        };
        for (child, bytes, expected) in
            [(100, 1, [true; 3]), (200, 1 << 18, [true, false, false]), (300, 1, [false; 3])]
        {
            cluster.split("m", child).await;
            cluster.write(vec![put("z", &"0".repeat(bytes))]).await;
            let (left, right) = (are_small(b"a"), are_small(b"z"));
            cluster.merge("a").await;
            assert_eq!([left, right, are_small(b"a")], expected);
        }
        cluster.stop().await;
    }

    #[tokio::test]
    async fn entry_takes_hundreds_of_puts_but_fewer_removals() {
        let cluster = Cluster::start(1, StoreTuning::default()).await;
        let range = cluster.seed(&[("", "")]).await.remove(0);
        let small = 128 << 10;
        let value = |key: &'static str, op| Op::Value(Value { key: key.into(), op: Box::new(op) });
        let cases = [
            (small, Op::from(put("k", "1")), 1),
            (1, Write::delete("k").into(), 8),
            (1, value("k", ValueOp::Append("x".into())), 8),
            (1, value("k", ValueOp::Persist), 1),
            (1, value("k", ValueOp::Incr(1)), 1),
            (1, value("h", ValueOp::HashIncr { field: "f".into(), by: 1 }), 1),
            (small + 1, put("k", "1").into(), 8),
        ];
        for (old_bytes, write, entries) in cases {
            cluster.write(vec![put("k", &"0".repeat(old_bytes))]).await;
            // The runtime has one thread, so all groups are queued before the proposer runs.
            let groups = (0..16).map(|_| {
                let group = (0..32).map(|_| WriteRequest::new(cluster.write_id(), [write.clone()]));
                cluster.store(1).write_group(
                    range.id,
                    range.epoch.version,
                    group.collect(),
                    WAIT,
                    None,
                )
            });
            let results = futures::future::join_all(groups).await;
            let results = results.into_iter().flat_map(Result::unwrap);
            let timestamps: BTreeSet<_> = results.map(|result| result.unwrap().ts).collect();
            assert_eq!(timestamps.len(), entries, "{write:?}");
        }
        cluster.stop().await;
    }
}
