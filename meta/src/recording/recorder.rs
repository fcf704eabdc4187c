//! The task that records the load history.

use super::source::HistorySource;
use crate::load_history::{LoadColumn, LoadEvent, LoadHistory};
use crate::member::Meta;
use crate::operations::now_ms;
use crate::registry::Registry;
use isotherm_codec as codec;
use isotherm_storage::DataDir;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const INTERVAL: Duration = Duration::from_secs(LoadHistory::SECONDS as u64);
/// Intervals after which the history is copied from the leader, and stored.
const STORE_EVERY: u32 = 6;
/// Time limit for a request to the leader.
const COPY_TIMEOUT: Duration = Duration::from_secs(5);

/// The load history of one member.
pub(crate) struct Recorder {
    meta: Arc<Meta>,
    registry: Arc<Registry>,
    source: Arc<dyn HistorySource>,
    history: Mutex<LoadHistory>,
}

impl Recorder {
    pub(crate) fn new(
        meta: Arc<Meta>,
        registry: Arc<Registry>,
        source: Arc<dyn HistorySource>,
    ) -> Self {
        Self { meta, registry, source, history: Mutex::default() }
    }

    /// The history now. The caller drops it before it waits for anything.
    pub(crate) fn history(&self) -> MutexGuard<'_, LoadHistory> {
        self.history.lock()
    }

    /// Notes a change that the scheduler has made.
    pub(crate) fn note(&self, event: LoadEvent) {
        self.history.lock().add_event(event);
    }

    /// Records until `stop`.
    pub(crate) async fn run(&self, dir: Arc<DataDir>, stop: CancellationToken) {
        self.load(&dir).await;
        let mut stored_ms = self.history.lock().ends_ms();
        for interval in 1_u32.. {
            if stop.run_until_cancelled(tokio::time::sleep(INTERVAL)).await.is_none() {
                return;
            }
            let is_leading = self.meta.leading().is_ok();
            if is_leading {
                self.measure();
            }
            if interval.is_multiple_of(STORE_EVERY) {
                if !is_leading {
                    self.copy_from_leader().await;
                }
                let ends_ms = self.history.lock().ends_ms();
                if ends_ms != stored_ms {
                    self.store(&dir).await;
                    stored_ms = ends_ms;
                }
            }
        }
    }

    /// Adds the load that the leaders of the ranges report.
    pub(crate) fn measure(&self) {
        let view = self.registry.view();
        // A new leader of the meta service knows no loads yet.
        if view.reports.nodes.is_in_grace(view.now) || !view.state.is_bootstrapped() {
            return;
        }
        let load = |range| view.reports.loads.of(range).map(|load| load.load.slow.into());
        let spans = view.state.ranges().iter();
        let spans = spans.map(|d| (&d.span.start()[..], load(d.id).unwrap_or_default()));
        let column = LoadColumn::new(now_ms(), LoadHistory::SECONDS, spans);
        drop(view);
        self.history.lock().add(column);
    }

    /// Adds what the leader has measured since the last column.
    pub(crate) async fn copy_from_leader(&self) {
        let leader = self.meta.leadership().leader;
        let members = self.meta.members();
        let leader = members.iter().find(|(id, _)| Some(*id) == leader);
        let Some((id, address)) = leader.filter(|(id, _)| *id != self.meta.me()) else { return };
        loop {
            let after_ms = self.history.lock().ends_ms();
            let reading = self.source.read(address, after_ms);
            let page = match tokio::time::timeout(COPY_TIMEOUT, reading).await {
                Ok(Ok(page)) => page,
                Ok(Err(error)) => {
                    tracing::debug!(leader = %id, error, "the load history was not copied");
                    return;
                }
                Err(_) => return,
            };
            let mut history = self.history.lock();
            page.columns.into_iter().for_each(|column| history.add(column));
            page.events.into_iter().for_each(|event| history.add_event(event));
            if !page.has_more || history.ends_ms() <= after_ms {
                return;
            }
        }
    }

    /// Continues with the history in the data directory, if there is one.
    pub(crate) async fn load(&self, dir: &Arc<DataDir>) {
        let dir = dir.clone();
        let read = isotherm_task::blocking(move || dir.load_history()).await;
        let Ok(Some(bytes)) = read.unwrap_or(Ok(None)) else { return };
        match codec::decode(&bytes) {
            Ok(history) => *self.history.lock() = history,
            Err(error) => tracing::warn!(%error, "the stored load history is not used"),
        }
    }

    /// Writes the history into the data directory.
    pub(crate) async fn store(&self, dir: &Arc<DataDir>) {
        let (history, dir) = (self.history.lock().clone(), dir.clone());
        let storing = move || dir.set_load_history(&codec::encode(&history));
        if let Ok(Err(error)) = isotherm_task::blocking(storing).await {
            tracing::warn!(%error, "the load history was not stored");
        }
    }
}
