//! The task that records the histories.

use super::kept::Kept;
use super::source::HistorySource;
use crate::load_history::{
    ActivityColumn, ActivityHistory, ClusterEvent, LoadColumn, LoadEvent, LoadHistory, hot_prefixes,
};
use crate::member::Meta;
use crate::operations::now_ms;
use crate::registry::{NodeActivity, Registry};
use isotherm_storage::{DataDir, HistoryFile};
use parking_lot::MutexGuard;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const INTERVAL: Duration = Duration::from_secs(LoadHistory::SECONDS as u64);
/// Intervals after which the load is copied from the leader, and both histories are stored.
const STORE_EVERY: u32 = 6;
/// The hottest ranges, in which hot prefixes are looked for.
const SEARCHED_RANGES_MAX: usize = 64;

/// The histories of one member.
pub(crate) struct Recorder {
    meta: Arc<Meta>,
    registry: Arc<Registry>,
    source: Arc<dyn HistorySource>,
    load: Kept<LoadColumn, LoadEvent>,
    activity: Kept<ActivityColumn, ClusterEvent>,
}

impl Recorder {
    pub(crate) fn new(
        meta: Arc<Meta>,
        registry: Arc<Registry>,
        source: Arc<dyn HistorySource>,
    ) -> Self {
        Self {
            meta,
            registry,
            source,
            load: Kept::new(HistoryFile::Load),
            activity: Kept::new(HistoryFile::Activity),
        }
    }

    /// The history of the load now. The caller drops it before it waits for anything.
    pub(crate) fn history(&self) -> MutexGuard<'_, LoadHistory> {
        self.load.lock()
    }

    /// The history of the activity now. The caller drops it before it waits for anything.
    pub(crate) fn activity(&self) -> MutexGuard<'_, ActivityHistory> {
        self.activity.lock()
    }

    /// Notes a change that the scheduler has made.
    pub(crate) fn note(&self, event: LoadEvent) {
        self.history().add_event(event);
    }

    /// Records until `stop`.
    pub(crate) async fn run(&self, dir: Arc<DataDir>, stop: CancellationToken) {
        self.load(&dir).await;
        for interval in 1_u32.. {
            if stop.run_until_cancelled(tokio::time::sleep(INTERVAL)).await.is_none() {
                return;
            }
            let is_due = interval.is_multiple_of(STORE_EVERY);
            if self.meta.leading().is_ok() {
                self.measure();
            } else {
                stop.run_until_cancelled(self.copy_from_leader(is_due)).await;
            }
            if is_due {
                self.store(&dir).await;
            }
        }
    }

    /// Adds what the nodes report.
    pub(crate) fn measure(&self) {
        let mut view = self.registry.view();
        // A new leader of the meta service knows no loads yet.
        if view.reports.nodes.is_in_grace(view.now) || !view.state.is_bootstrapped() {
            return;
        }
        let (ends_ms, seconds) = (now_ms(), LoadHistory::SECONDS);
        let load = |range| view.reports.served_load(range).map(|load| load.load.slow.into());
        let spans = view.state.ranges().iter();
        let spans = spans.map(|d| (&d.span.start()[..], load(d.id).unwrap_or_default()));
        let column = LoadColumn::new(ends_ms, seconds, spans);
        let hottest = view.hottest().into_iter().take(SEARCHED_RANGES_MAX);
        let hot = hottest.flat_map(|(d, load)| hot_prefixes(d.id, load)).collect();
        let (now, reports) = (view.now, &mut *view.reports);
        let nodes = reports.activities.take_unrecorded(&reports.nodes, now);
        drop(view);
        self.history().add(column);
        let cluster = NodeActivity::cluster_figures(&nodes);
        let nodes = nodes.iter().map(|node| (node.id, node.figures())).collect();
        self.activity().add(ActivityColumn { ends_ms, seconds, cluster, nodes, hot }.bounded());
    }

    /// Adds the activity that the leader has measured since the last column, and the load if `with_load`. The activity is
    /// copied more often, because it is wanted most for the seconds before a leader fails.
    pub(crate) async fn copy_from_leader(&self, with_load: bool) {
        let leader = self.meta.leadership().leader;
        let members = self.meta.members();
        let leader = members.iter().find(|(id, _)| Some(*id) == leader);
        let Some((_, address)) = leader.filter(|(id, _)| *id != self.meta.me()) else { return };
        self.activity.copy(|after_ms| self.source.activity(address, after_ms)).await;
        if with_load {
            self.load.copy(|after_ms| self.source.load(address, after_ms)).await;
        }
    }

    /// Continues with the histories in the data directory.
    pub(crate) async fn load(&self, dir: &Arc<DataDir>) {
        self.load.load(dir).await;
        self.activity.load(dir).await;
    }

    /// Writes the histories into the data directory.
    pub(crate) async fn store(&self, dir: &Arc<DataDir>) {
        self.load.store(dir).await;
        self.activity.store(dir).await;
    }
}
