//! Counts panics. A panic of a task or a job fails only one request, and its retry would hide it from every other check.

use std::panic;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The panics of all threads since it was installed, whether they were caught or not.
pub struct PanicCount(Arc<AtomicU64>);

impl PanicCount {
    /// Panics are still printed.
    pub fn install() -> Self {
        let (count, print) = (Arc::<AtomicU64>::default(), panic::take_hook());
        let own = Self(count.clone());
        panic::set_hook(Box::new(move |info| {
            count.fetch_add(1, Ordering::Relaxed);
            print(info);
        }));
        own
    }

    /// Fails if there was one.
    pub fn check(&self) -> anyhow::Result<()> {
        let count = self.0.load(Ordering::Relaxed);
        anyhow::ensure!(count == 0, "the log has {count} panics");
        Ok(())
    }
}
