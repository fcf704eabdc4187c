//! Reports of ranges for heartbeats: only of those whose descriptor, leadership, live replicas or size changed
//! since the last acknowledged heartbeat.
//!
//! The children of a split are reported with the parent's new descriptor, so that the meta service applies
//! both to its map as one change.

use crate::message_budget::MessageBudget;
use crate::metrics as names;
use isotherm_proto::internal::RangeReport;
use isotherm_rangestore::{ReplicaStatus, StatusVersion, Store, StoreEvent, StoreSnapshot};
use isotherm_types::limits::{GONE_MAX, REPORTS_BYTES_MAX, REPORTS_MAX};
use isotherm_types::{KeyRange, RangeDescriptor, RangeEpoch, RangeId, ReplicaId};
use prost::Message;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

/// Every `SIZE_EVERY`-th heartbeat reports the sizes of all ranges that were written to; the others report
/// at most `SIZED_MAX` of them.
const SIZE_EVERY: u64 = 20;
const SIZED_MAX: usize = 32;
/// Garbage collection shrinks a range without a write, so one with this much history counts as written to.
const SHRINKING_BYTES_MIN: u64 = 1 << 20;
/// After this time without any change of a range, no leader on this node is new.
const ESTABLISHED_AFTER: Duration = Duration::from_secs(3);

/// The last acknowledged report of a range.
#[derive(Clone)]
struct Known {
    reported: Reported,
    /// Status version of the replica at that time, if it was hibernating.
    status_version: Option<StatusVersion>,
    /// Last applied index when its size was reported.
    sized: u64,
    /// Whether it had at least [`SHRINKING_BYTES_MIN`] of history then.
    may_shrink: bool,
}

/// The part of a report whose change triggers a new one.
#[derive(PartialEq, Eq, Clone)]
struct Reported {
    epoch: RangeEpoch,
    is_leader: bool,
    term: u64,
    live: Vec<ReplicaId>,
    catching_up: Vec<ReplicaId>,
}

impl From<&ReplicaStatus> for Reported {
    fn from(status: &ReplicaStatus) -> Self {
        Self {
            epoch: status.descriptor.epoch,
            is_leader: status.is_leader,
            term: status.term,
            live: status.intact_replicas(),
            catching_up: status.catching_up.clone(),
        }
    }
}

/// The reports of one heartbeat.
pub struct Collected {
    /// Number of replicas on this node.
    pub replicas: u64,
    /// Number of replicas that lead their range.
    pub leaders: u64,
    pub reports: Vec<RangeReport>,
    /// Whether there are more reports than fit into one heartbeat.
    pub has_more: bool,
    /// To pass to [`ReportTracker::acknowledge`] when the meta service has responded.
    pub changes: ReportedChanges,
}

/// What the meta service knows once it has acknowledged a heartbeat.
pub struct ReportedChanges {
    ranges: Vec<(RangeId, Known)>,
    /// Reported ranges that have no replica here any more.
    pub gone: Vec<RangeId>,
    /// The size of each reported range.
    pub sizes: Vec<ReportedSize>,
}

/// The size that a report gave for a range.
#[derive(Debug, Clone, Copy)]
pub struct ReportedSize {
    pub range: RangeId,
    /// Version of its descriptor.
    pub version: u64,
    pub term: u64,
    /// 0 unless this node leads the range.
    pub bytes: u64,
}

impl ReportedChanges {
    /// Reports all ranges of this heartbeat again, except for those that are gone.
    pub fn forget_ranges(&mut self) {
        self.ranges.clear();
    }
}

/// Remembers what the meta service has acknowledged, and the splits that it does not know yet.
pub struct ReportTracker {
    events: Receiver<StoreEvent>,
    last_event: Instant,
    known: HashMap<RangeId, Known>,
    /// Children of each split, by the id of the parent.
    splits: HashMap<RangeId, Vec<RangeDescriptor>>,
}

impl ReportTracker {
    /// Nothing is acknowledged yet; the splits are those from now on.
    pub fn new(store: &Store) -> Self {
        Self {
            events: store.events(),
            last_event: Instant::now(),
            known: HashMap::new(),
            splits: HashMap::new(),
        }
    }

    /// Reports all ranges again with the next heartbeat.
    pub fn forget(&mut self) {
        self.known.clear();
    }

    /// Notes that the meta service has acknowledged a heartbeat.
    pub fn acknowledge(&mut self, changes: ReportedChanges) {
        self.known.retain(|range, _| !changes.gone.contains(range));
        for (range, known) in changes.ranges {
            self.splits.remove(&range);
            self.known.insert(range, known);
        }
    }

    /// Waits for a change that has to be reported at once.
    pub async fn changed(&mut self) {
        loop {
            let event = self.events.recv().await;
            self.last_event = Instant::now();
            match event {
                Ok(StoreEvent::DescriptorChanged { descriptor, split_children }) => {
                    self.note_split(&descriptor, split_children);
                    return;
                }
                Ok(StoreEvent::LeaderChanged { .. } | StoreEvent::ReplicaRemoved { .. })
                | Err(RecvError::Lagged(_)) => return,
                Err(RecvError::Closed) => std::future::pending().await,
            }
        }
    }

    /// Discards all events received so far, which the next heartbeat covers; only the split children are kept.
    pub fn skip_events(&mut self) {
        while let Ok(event) = self.events.try_recv() {
            self.last_event = Instant::now();
            if let StoreEvent::DescriptorChanged { descriptor, split_children } = event {
                self.note_split(&descriptor, split_children);
            }
        }
    }

    fn note_split(&mut self, parent: &RangeDescriptor, children: Vec<RangeDescriptor>) {
        if !children.is_empty() {
            self.splits.insert(parent.id, children);
        }
    }

    /// Collects the reports for heartbeat number `count`.
    pub async fn collect(&self, store: &Arc<Store>, count: u64) -> Collected {
        let with_sizes = count.is_multiple_of(SIZE_EVERY);
        let current =
            |range: RangeId| self.known.get(&range).filter(|k| !(with_sizes && k.may_shrink));
        let is_known = |range: RangeId, version| {
            current(range).is_some_and(|k| k.status_version == Some(version))
        };
        let StoreSnapshot { replicas, leaders, seen } = store.status_snapshot(is_known);
        metrics::gauge!(names::REPLICAS).set(replicas as f64);
        metrics::gauge!(names::LEADERS).set(leaders as f64);
        let (mut reports, mut ranges) = (Vec::new(), Vec::new());
        let (mut has_more, mut spans) = (false, Vec::new());
        // Where each report is in `ranges`.
        let mut positions: Vec<usize> = Vec::new();
        let mut sized = 0;
        let mut message_budget = MessageBudget::of_parts(REPORTS_MAX, REPORTS_BYTES_MAX);
        for (status_version, status) in &seen {
            let now = Reported::from(status);
            let range = status.descriptor.id;
            let known = current(range).filter(|k| k.reported == now);
            let fell_asleep = status_version.is_some();
            if let Some(known) = known {
                let grew = status.is_leader && known.sized != status.applied_index;
                if grew {
                    sized += 1;
                }
                if !(grew && (with_sizes || fell_asleep || sized <= SIZED_MAX)) {
                    if fell_asleep {
                        let known = Known { status_version: *status_version, ..known.clone() };
                        ranges.push((range, known));
                    }
                    continue;
                }
            }
            if message_budget.is_full() {
                has_more = true;
                continue;
            }
            let report = self.report(status);
            if !message_budget.take(report.encoded_len()) {
                has_more = true;
                continue;
            }
            reports.push(report);
            positions.push(ranges.len());
            let (status_version, sized) = (*status_version, status.applied_index);
            ranges.push((range, Known { reported: now, status_version, sized, may_shrink: false }));
            spans.push(status.is_leader.then(|| status.descriptor.span.clone()));
        }
        let mut reported_sizes = Vec::new();
        for ((report, position), size) in
            reports.iter_mut().zip(positions).zip(sizes(store, spans).await)
        {
            (report.size_bytes, report.history_bytes) = size;
            let (range, known) = &mut ranges[position];
            known.may_shrink = report.history_bytes >= SHRINKING_BYTES_MIN;
            reported_sizes.push(ReportedSize {
                range: *range,
                version: known.reported.epoch.version,
                term: report.term,
                bytes: report.size_bytes,
            });
        }
        let changes = ReportedChanges { ranges, gone: self.gone(store), sizes: reported_sizes };
        Collected { replicas, leaders, reports, has_more, changes }
    }

    /// The report of one range, without its size.
    fn report(&self, status: &ReplicaStatus) -> RangeReport {
        let children = self.splits.get(&status.descriptor.id);
        RangeReport {
            descriptor: Some((&status.descriptor).into()),
            is_leader: status.is_leader,
            term: status.term,
            split_children: children.into_iter().flatten().map(Into::into).collect(),
            live_replicas: status.intact_replicas().iter().map(|id| id.get()).collect(),
            size_bytes: 0,
            history_bytes: 0,
            replica_id: status.replica.get(),
            is_established: self.known.is_empty() && self.last_event.elapsed() >= ESTABLISHED_AFTER,
            frozen_into: status.frozen_into.map_or(0, |(range, _)| range.get()),
            frozen_into_epoch: status.frozen_into.map(|(_, epoch)| epoch.into()),
            catching_up: status.catching_up.iter().map(|id| id.get()).collect(),
        }
    }

    /// Ranges that were reported and have no replica on this node any more.
    fn gone(&self, store: &Store) -> Vec<RangeId> {
        let is_gone = |range: &RangeId| store.replica(*range).is_none();
        self.known.keys().copied().filter(is_gone).take(GONE_MAX).collect()
    }
}

/// Approximate size of each span in bytes, and that of its older versions; 0 for `None`.
async fn sizes(store: &Arc<Store>, spans: Vec<Option<KeyRange>>) -> Vec<(u64, u64)> {
    let store = store.clone();
    let size = move |span: &Option<KeyRange>| {
        span.as_ref()
            .map_or((0, 0), |span| (store.approximate_size(span), store.history_size(span)))
    };
    let sizes = isotherm_task::blocking(move || spans.iter().map(size).collect());
    sizes.await.unwrap_or_default()
}
