//! What all sessions of a node use.

use super::block_memory::BlockMemory;
use crate::data::Snapshots;
use crate::host::Host;
use crate::script::Scripts;
use crate::span::Spans;
use isotherm_admission::PipelineAdmission;
use isotherm_gateway::Gateway;
use isotherm_memory::Pool;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering::Relaxed};
use tokio::time::Instant;

/// What a user may queue even on a small node, up to a quarter of the request memory.
const BLOCK_BYTES_MIN: usize = 12 << 20;

pub struct Shared {
    pub gateway: Gateway,
    pub host: Arc<dyn Host>,
    pub snapshots: Snapshots,
    pub spans: Spans,
    pub scripts: Scripts,
    /// For queued commands and watched keys. Idle clients keep them, so a user gets only an eighth of the request memory.
    pub(super) blocks: Arc<BlockMemory>,
    /// How much of each pipeline may run at a time.
    pub(super) admission: PipelineAdmission,
    pub(super) started: Instant,
    /// Sessions so far.
    pub(super) opened: AtomicI64,
    /// Sessions now.
    pub(super) open: AtomicI64,
    /// Commands so far.
    pub(super) answered: AtomicUsize,
}

impl Shared {
    pub fn new(gateway: Gateway, host: Arc<dyn Host>) -> Self {
        let (half, snapshots) = (gateway.request_memory().stream(), Snapshots::default());
        Self {
            spans: Spans::new(host.clone(), gateway.memory_plan().bytes(Pool::Cursors)),
            scripts: Scripts::new(host.clone(), gateway.clone(), snapshots.clone()),
            snapshots,
            admission: PipelineAdmission::new(std::time::Instant::now()),
            gateway,
            host,
            blocks: BlockMemory::new(
                &half,
                BLOCK_BYTES_MIN.clamp(half.bytes_max() / 4, half.bytes_max() / 2),
            ),
            started: Instant::now(),
            opened: AtomicI64::new(0),
            open: AtomicI64::new(0),
            answered: AtomicUsize::new(0),
        }
    }

    /// The commands that all sessions have answered.
    pub fn commands_answered(&self) -> u64 {
        self.answered.load(Relaxed) as u64
    }
}
