//! Counts the lines of level ERROR in the log. No simulated fault damages a disk, so none needs an operator.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

/// A layer of the log. Its clones share the number.
#[derive(Clone, Default)]
pub struct ErrorCount(Arc<AtomicU64>);

impl ErrorCount {
    /// Fails if a host has logged an error.
    pub fn check(&self) -> anyhow::Result<()> {
        let count = self.0.load(Ordering::Relaxed);
        anyhow::ensure!(count == 0, "the log has {count} lines of level ERROR");
        Ok(())
    }
}

impl<S: Subscriber> Layer<S> for ErrorCount {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if *event.metadata().level() == Level::ERROR {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }
}
