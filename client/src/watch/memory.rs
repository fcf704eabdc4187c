//! The memory that the watches of a node share.

use isotherm_types::limits::CHANGE_PAGE_BYTES;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Memory for the changes that watches have read and not returned yet. For the client inside of a node; not a stable API.
#[doc(hidden)]
#[derive(Clone)]
pub struct WatchMemory {
    free: Arc<Semaphore>,
    /// No round grows beyond its first page into this part, so that slow consumers leave room for the others.
    kept_bytes: usize,
}

impl WatchMemory {
    /// `bytes` must be enough for several pages.
    pub fn new(bytes: usize) -> Self {
        Self { free: Arc::new(Semaphore::new(bytes)), kept_bytes: bytes / 2 }
    }
}

/// What one round has taken. Without a shared memory it gets all that it asks for.
#[derive(Default)]
pub(super) struct Taken(Option<(WatchMemory, OwnedSemaphorePermit)>);

impl Taken {
    /// Waits for the memory of one page.
    pub async fn first_page(memory: Option<WatchMemory>) -> Self {
        let Some(memory) = memory else { return Self(None) };
        let permit = memory.free.clone().acquire_many_owned(CHANGE_PAGE_BYTES as u32).await;
        Self(permit.ok().map(|permit| (memory, permit)))
    }

    /// Returns whether it has `bytes` now.
    pub fn grow_to(&mut self, bytes: usize) -> bool {
        let Some((memory, permit)) = &mut self.0 else { return true };
        let more = bytes.saturating_sub(permit.num_permits());
        if more == 0 {
            return true;
        }
        memory.free.available_permits() >= memory.kept_bytes + more
            && memory
                .free
                .clone()
                .try_acquire_many_owned(more as u32)
                .map(|more| permit.merge(more))
                .is_ok()
    }

    pub fn shrink_to(&mut self, bytes: usize) {
        if let Some((_, permit)) = &mut self.0 {
            drop(permit.split(permit.num_permits().saturating_sub(bytes)));
        }
    }
}
