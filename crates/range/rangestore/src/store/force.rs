//! Continues ranges that have lost their quorum, as new ranges with one voter (ADR 0034).
//!
//! Steps: end the old replicas and apply their tails → replace them by the new ranges in one write batch, which leaves the
//! rows in place → flush → start the new replicas → delete the old logs. After a crash the store has either the old replicas
//! or the new ones. These list the old ones whose first key they have as absorbed, so that the next start deletes their logs.

use super::Store;
use crate::context::{RangeError, StoreContext, StoreEvent};
use crate::replica::{Replica, clear_away};
use isotherm_proto::internal as pb;
use isotherm_rangestate::state::{ReplicaState, SessionMemory};
use isotherm_rangestate::txn::AttemptId;
use isotherm_storage::{DataBatch, StateKind};
use isotherm_types::limits::{ADMIN_TIMEOUT, LISTED_BYTES_MAX, RECOVERY_RANGES_MAX};
use isotherm_types::{ClusterVersion, Fault, KeyRange, RangeDescriptor, RangeId, Timestamp};
use prost::Message;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Most attempts of transactions in one response.
const ATTEMPTS_MAX: usize = 4096;

/// A range that a recovery creates.
#[derive(Debug, Clone)]
pub struct ForcedRange {
    /// Has a new id, and its only replica on this node.
    pub descriptor: RangeDescriptor,
    /// The range whose rows it gets; `None`: it is empty.
    pub source: Option<RangeId>,
}

fn internal(error: impl std::fmt::Display) -> RangeError {
    RangeError::Internal(error.to_string())
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, RangeError> {
    isotherm_task::blocking(work).await.map_err(internal)?.map_err(internal)
}

impl Store {
    /// Describes the next replicas with a range id above `after`, in ascending order.
    pub async fn copies(&self, after: RangeId) -> Result<Vec<pb::ReplicaCopy>, RangeError> {
        let _guard = self.forcing.lock().await;
        let mut replicas = self.replicas.select(|replica| replica.range > after);
        replicas.sort_by_key(|replica| replica.range);
        replicas.truncate(RECOVERY_RANGES_MAX);
        blocking(move || replicas.iter().map(Replica::describe_copy).collect()).await
    }

    /// Describes the next attempts of transactions that replicas know of, in ascending order of range and id.
    pub async fn attempts(
        &self,
        after: pb::AttemptPlace,
    ) -> Result<Vec<pb::AttemptCopy>, RangeError> {
        let _guard = self.forcing.lock().await;
        let (first, last_id) = (RangeId(after.range_id), AttemptId(after.high, after.low));
        let mut replicas = self.replicas.select(|replica| replica.range >= first);
        replicas.sort_by_key(|replica| replica.range);
        blocking(move || {
            let (mut page, mut bytes) = (Vec::new(), 0);
            for replica in replicas.iter().filter(|replica| replica.has_rows()) {
                let after = (replica.range == first).then_some(last_id);
                // One more than fits, so that a page never goes on to the next replica too early.
                for attempt in replica.describe_attempts(after, ATTEMPTS_MAX + 1)? {
                    bytes += attempt.encoded_len();
                    if page.len() == ATTEMPTS_MAX || (bytes > LISTED_BYTES_MAX && !page.is_empty())
                    {
                        return Ok(page);
                    }
                    page.push(attempt);
                }
            }
            Ok(page)
        })
        .await
    }

    /// Refuses all reads before a recovery that `begins` the history anew; `None`: the cluster is too old to note that time.
    /// Synced when it returns. It covers intact ranges too, because they can lack a transaction whose primary range was lost.
    pub async fn drop_history(&self, begins: Option<Timestamp>) -> Result<(), RangeError> {
        if self.ctx.faults.is_on(Fault::ReadBeforeRecovery) {
            return Ok(());
        }
        let begins = match begins {
            Some(begins) => begins,
            None => self.ctx.oracle.timestamp().await?,
        };
        self.note_history_beginning(begins);
        self.raise_safe_point(begins).await.map_err(internal)
    }

    /// Creates `ranges`, which are in key order. Rows of their sources that none of them gets are deleted. The caller
    /// ensures that the sources can never be part of a quorum again. It goes on if the future is dropped.
    pub async fn force(self: &Arc<Self>, ranges: Vec<ForcedRange>) -> Result<(), RangeError> {
        self.ctx.tasks.spawn(self.clone().force_in_turn(ranges)).await.map_err(internal)?
    }

    async fn force_in_turn(self: Arc<Self>, ranges: Vec<ForcedRange>) -> Result<(), RangeError> {
        let _guard = self.forcing.lock().await;
        let taken: Arc<[KeyRange]> =
            ranges.iter().map(|range| range.descriptor.span.clone()).collect();
        let sources = self.check_forced(&ranges).await?;
        // The lost replicas commit nothing any more, so every request that they have applied was issued before this.
        let now = self.ctx.oracle.timestamp().await?;
        for source in sources {
            source.end().await;
            let taken = taken.clone();
            blocking(move || source.apply_tail(&taken)).await?;
        }
        self.ctx.faults.force_step(1).map_err(internal)?;

        // A tail can have split its range.
        let mut owners = BTreeSet::new();
        for range in &ranges {
            owners.extend(self.ctx.spans.owners(&range.descriptor.span));
        }
        let (mut old, mut claims) = (Vec::new(), Vec::new());
        for range in owners {
            let deadline = Instant::now() + ADMIN_TIMEOUT;
            let replica = loop {
                if let Some(found) = self.ctx.claims.take(range).zip(self.replica(range)) {
                    claims.push(found.0);
                    break found.1;
                }
                if Instant::now() > deadline {
                    return Err(RangeError::Unavailable(format!(
                        "{range} is being created or destroyed"
                    )));
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            };
            if replica.has_rows() {
                replica.end().await;
                // Without its descriptor, a start would create the replica again from this record.
                self.ctx
                    .delete_record(replica.key(), StateKind::Creation)
                    .await
                    .map_err(internal)?;
                old.push(replica);
            } else if gives_rows(&replica, &ranges) {
                return Err(RangeError::condition(format!("the copy of {range} is damaged")));
            } else {
                self.destroy_claimed(replica, 0).await.map_err(internal)?;
            }
        }

        // The damage of a file is removed soon after the last replica that it touches.
        let emptied = || ranges.iter().filter(|range| range.source.is_none());
        let deadline = Instant::now() + ADMIN_TIMEOUT;
        while emptied().any(|range| self.ctx.spans.is_closed(&range.descriptor.span)) {
            if Instant::now() > deadline {
                return Err(RangeError::Unavailable("a damaged file is not repaired yet".into()));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }

        let (ctx, replaced) = (self.ctx.clone(), old.clone());
        let states = blocking(move || replace(&ctx, &replaced, &ranges, now)).await?;
        for replica in &old {
            self.replicas.remove(replica.range);
            self.ctx.events.publish(StoreEvent::ReplicaRemoved { range: replica.range });
        }
        for state in states {
            let (descriptor, campaigner) = (state.descriptor.clone(), self.campaigner.clone());
            let range = descriptor.id;
            self.start_replica(descriptor.replicas[0].id, state).await.map_err(internal)?;
            tracing::warn!(range_id = %range, "a recovery has created a range with one replica");
            self.ctx.events.descriptor_changed(descriptor);
            self.ctx.tasks.spawn(async move { campaigner.campaign_when_ready(range).await });
        }
        let ctx = self.ctx.clone();
        let cleared =
            blocking(move || old.iter().try_for_each(|replica| clear_away(&ctx, replica.key())))
                .await;
        drop(claims);
        cleared
    }

    /// Returns the sources. Changes nothing.
    async fn check_forced(&self, ranges: &[ForcedRange]) -> Result<Vec<Arc<Replica>>, RangeError> {
        let (mut sources, mut ids) = (Vec::new(), BTreeSet::new());
        let mut previous: Option<&KeyRange> = None;
        for ForcedRange { descriptor, source } in ranges {
            let RangeDescriptor { id, span, epoch, .. } = descriptor;
            let alone = RangeDescriptor {
                epoch: *epoch,
                ..RangeDescriptor::first(*id, span.clone(), &[self.ctx.node])
            };
            let is_new = *id != RangeId::META && ids.insert(*id) && self.replica(*id).is_none();
            if *descriptor != alone
                || !is_new
                || previous.is_some_and(|other| other.is_before_end(span.start()))
            {
                return Err(RangeError::Invalid(format!(
                    "{id} must be new, only on this node, and in key order"
                )));
            }
            previous = Some(span);
            let Some(source) = *source else {
                let owners = self.ctx.spans.owners(span);
                if owners
                    .iter()
                    .any(|owner| self.replica(*owner).is_none_or(|replica| replica.has_rows()))
                {
                    return Err(RangeError::condition(format!(
                        "this node has a copy of keys in {span}"
                    )));
                }
                continue;
            };
            let replica = self.replicas.find(source)?;
            sources.push(replica.clone());
            let copy = blocking(move || replica.describe_copy()).await?;
            let logged =
                RangeDescriptor::try_from(copy.logged.unwrap_or_default()).map_err(internal)?;
            if !copy.has_rows || !logged.span.covers(span) || logged.epoch.version >= epoch.version
            {
                return Err(RangeError::condition(format!(
                    "the copy of {source} cannot continue {span}"
                )));
            }
        }
        Ok(sources)
    }
}

fn gives_rows(replica: &Replica, ranges: &[ForcedRange]) -> bool {
    let own = replica.descriptor();
    ranges.iter().any(|range| range.source.is_some() && range.descriptor.span.overlaps(&own.span))
}

/// The parts of `span` that are in none of `ranges`.
fn left_over(span: &KeyRange, ranges: &[ForcedRange]) -> Vec<KeyRange> {
    let (mut parts, mut start) = (Vec::new(), span.start().clone());
    for kept in ranges.iter().filter_map(|range| range.descriptor.span.intersect(span)) {
        if start < *kept.start() {
            parts.extend(KeyRange::new(start, kept.start().clone()).ok());
        }
        if kept.end() == span.end() {
            return parts;
        }
        start = kept.end().clone();
    }
    parts.extend(KeyRange::new(start, span.end().clone()).ok());
    parts
}

/// Replaces the `old` replicas, which have ended, durably. Returns the states of the new ones. Blocking.
fn replace(
    ctx: &StoreContext,
    old: &[Arc<Replica>],
    ranges: &[ForcedRange],
    now: Timestamp,
) -> io::Result<Vec<ReplicaState>> {
    let (mut batch, mut before) = (DataBatch::new(), Vec::new());
    for replica in old {
        replica.refuse_changes();
        let (descriptor, applied) = replica.applied_now();
        for part in left_over(&descriptor.span, ranges) {
            batch.delete_span(&part);
        }
        batch.delete_range(replica.range);
        before.push((descriptor, applied));
    }
    let mut reserved = Vec::new();
    for ForcedRange { descriptor, source } in ranges {
        if source.is_none() {
            reserved.push(
                ctx.spans.reserve_new(descriptor.id, &descriptor.span).map_err(io::Error::other)?,
            );
        }
        let mut state =
            ReplicaState::seed(descriptor.clone(), Timestamp::ZERO, SessionMemory::default());
        let new = &mut state.applied;
        // Only this node computes the first state, so it need not be that of a seeded range.
        new.apply_version = ClusterVersion::OLDEST;
        for (of, applied) in before.iter().filter(|(of, _)| of.span.overlaps(&descriptor.span)) {
            new.last_ts = new.last_ts.max(applied.last_ts);
            new.apply_version = new.apply_version.max(applied.apply_version);
            new.memory.absorb(&applied.memory, of.id, applied.last_ts);
            // Otherwise the range can still exist, and a start would delete a new replica of it.
            if descriptor.span.contains(of.span.start()) {
                new.note_absorbed(of.id);
            }
        }
        // A retry whose result is lost must not be applied again: its transaction can have changed intact ranges.
        if !ctx.faults.is_on(Fault::RetryAfterLoss) {
            new.memory.note_loss(now);
        }
        state.persist_into(&mut batch);
    }
    reserved.into_iter().for_each(|span| span.keep());
    ctx.data.write(batch).map_err(io::Error::other)?;
    ctx.faults.force_step(2)?;
    ctx.data_flushes.flush().map_err(io::Error::other)?;
    ctx.faults.force_step(3)?;
    let gone: Vec<_> = old.iter().map(|replica| replica.range).collect();
    let owners: Vec<_> =
        ranges.iter().map(|range| (range.descriptor.id, range.descriptor.span.clone())).collect();
    ctx.spans.exchange(&gone, &owners).map_err(io::Error::other)?;
    let mut states = Vec::new();
    for (range, _) in owners {
        // With the deduplication records of the old ranges.
        states.extend(ReplicaState::load(&ctx.data, range).map_err(io::Error::other)?);
    }
    Ok(states)
}
