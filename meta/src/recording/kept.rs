//! One history of a member: in its memory, and in its data directory.

use crate::load_history::{Column, Event, History, HistoryPage};
use crate::state::sizes::Meta as Records;
use isotherm_codec::{self as codec, Record};
use isotherm_storage::{DataDir, HistoryFile};
use parking_lot::{Mutex, MutexGuard};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Time limit for a request to the leader.
const COPY_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Kept<C, E> {
    file: HistoryFile,
    history: Mutex<History<C, E>>,
    /// End of the stored history.
    stored_ms: AtomicU64,
}

impl<C: Column, E: Event> Kept<C, E>
where
    History<C, E>: Record<Records> + Serialize + DeserializeOwned + Send + 'static,
{
    pub fn new(file: HistoryFile) -> Self {
        Self { file, history: Mutex::default(), stored_ms: AtomicU64::new(0) }
    }

    pub fn lock(&self) -> MutexGuard<'_, History<C, E>> {
        self.history.lock()
    }

    /// Adds what another member has measured since the last column. `read` returns its page after a time.
    pub async fn copy<F: Future<Output = Result<HistoryPage<C, E>, String>>>(
        &self,
        read: impl Fn(u64) -> F,
    ) {
        loop {
            let after_ms = self.lock().ends_ms();
            let page = match tokio::time::timeout(COPY_TIMEOUT, read(after_ms)).await {
                Ok(Ok(page)) => page,
                Ok(Err(error)) => {
                    return tracing::debug!(file = ?self.file, error, "a history was not copied");
                }
                Err(_) => return,
            };
            let (mut history, has_more) = (self.lock(), page.has_more);
            history.add_page(page);
            if !has_more || history.ends_ms() <= after_ms {
                return;
            }
        }
    }

    /// Continues with the history in the data directory, if there is one.
    pub async fn load(&self, dir: &Arc<DataDir>) {
        let (dir, file) = (dir.clone(), self.file);
        let read = isotherm_task::blocking(move || dir.history(file)).await;
        let Ok(Some(bytes)) = read.unwrap_or(Ok(None)) else { return };
        match codec::decode::<History<C, E>, Records>(&bytes) {
            Ok(stored) => {
                self.stored_ms.store(stored.ends_ms(), Ordering::Relaxed);
                // An election can be noted before the file is read.
                let mut history = self.lock();
                let noted = std::mem::replace(&mut *history, stored);
                noted.events_after(0).for_each(|event| history.add_event(event.clone()));
            }
            Err(error) => tracing::warn!(?file, %error, "a stored history is not used"),
        }
    }

    /// Writes the history into the data directory, if it has new columns.
    pub async fn store(&self, dir: &Arc<DataDir>) {
        let (history, dir, file) = (self.lock().clone(), dir.clone(), self.file);
        if self.stored_ms.swap(history.ends_ms(), Ordering::Relaxed) == history.ends_ms() {
            return;
        }
        let storing = move || dir.set_history(file, &codec::encode::<Records, _>(&history));
        if let Ok(Err(error)) = isotherm_task::blocking(storing).await {
            tracing::warn!(?file, %error, "a history was not stored");
        }
    }
}
