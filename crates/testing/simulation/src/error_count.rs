//! Counts the lines of level ERROR in the log. No simulated fault damages a disk, so none needs an operator.
//!
//! For the same reason no follower may lack an entry that it has acknowledged. openraft only warns of that.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::layer::{Context, Layer};

/// The module of openraft whose only warning is that a follower lacks acknowledged entries.
const FALSE_ACKS: &str = "openraft::progress::entry::update";

/// A layer of the log. Its clones share the number.
#[derive(Clone, Default)]
pub struct ErrorCount(Arc<AtomicU64>);

impl ErrorCount {
    /// Lets `filter` pass the warnings that are counted.
    pub fn widen(filter: EnvFilter) -> EnvFilter {
        filter.add_directive(format!("{FALSE_ACKS}=warn").parse().expect("a target and a level"))
    }

    /// Fails if a host has logged an error.
    pub fn check(&self) -> anyhow::Result<()> {
        let count = self.0.load(Ordering::Relaxed);
        anyhow::ensure!(count == 0, "the log has {count} errors or false acknowledgements");
        Ok(())
    }
}

impl<S: Subscriber> Layer<S> for ErrorCount {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let (level, target) = (*event.metadata().level(), event.metadata().target());
        if level == Level::ERROR || (level == Level::WARN && target == FALSE_ACKS) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }
}
