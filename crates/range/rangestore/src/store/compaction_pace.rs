//! Spreads the CPU time of compactions of rows (ADR 0057).
//!
//! Compactions need a small part of a node on average, but a whole core for seconds, and on all replicas at about the same time.
//! So they wait for the pacer, but the less the further they fall behind: RocksDB would end up stalling the writes.

use crate::context::{FreeSpace, StoreContext};
use isotherm_pacer::{Account, Class, thread_time};
use std::cell::Cell;
use std::time::Duration;
use tokio::runtime::Handle;

/// Deeper levels can lag far behind while level 0 looks fine. RocksDB delays writes from 64 GiB on.
const BACKLOG_BYTES_MAX: u64 = 16 << 30;
/// The files in level 0 that start a compaction of the log.
const LOG_TRIGGER_FILES: u64 = 4;

/// The step of a compaction that a thread runs.
#[derive(Clone, Copy, Default)]
struct Step {
    /// The CPU time of the thread that is accounted for.
    charged: Duration,
    /// Writers may then wait for the space that is kept for the step.
    is_disk_tight: bool,
}

thread_local! {
    static STEP: Cell<Step> = Cell::default();
}

/// Pauses the thread of RocksDB that compacts.
pub struct CompactionPace {
    account: Account,
    runtime: Handle,
}

impl CompactionPace {
    pub fn new(ctx: &StoreContext) -> Self {
        Self { account: ctx.pacer.account(Class::Compactions), runtime: Handle::current() }
    }

    /// Between two steps the thread does other work.
    pub fn begin_step(ctx: &StoreContext) {
        STEP.set(Step { charged: thread_time(), is_disk_tight: ctx.is_disk_tight() });
    }

    /// Blocks until the step may go on.
    pub fn pause(&self, ctx: &StoreContext) {
        let (step, now) = (STEP.get(), thread_time());
        STEP.set(Step { charged: now, ..step });
        let counted = if step.is_disk_tight { 0.0 } else { counted_part(ctx) };
        let _entered = self.runtime.enter();
        self.account.pause_after(now.saturating_sub(step.charged), counted);
    }
}

/// The part of its CPU time that a compaction is charged.
pub(super) fn counted_part(ctx: &StoreContext) -> f64 {
    if ctx.free_space() != FreeSpace::Enough
        || ctx.erasure_step.is_locked()
        || ctx.data.compaction_backlog_bytes() >= BACKLOG_BYTES_MAX
    {
        return 0.0;
    }
    // The compactions of the log wait for the same thread. From a lag of four files on, a snapshot waits.
    match ctx.data.level_0_lag().max(ctx.log.level_0_files().saturating_sub(LOG_TRIGGER_FILES)) {
        ..=1 => 1.0,
        2 => 0.5,
        3 => 0.25,
        4.. => 0.0,
    }
}
