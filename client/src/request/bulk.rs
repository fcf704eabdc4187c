//! The pace of bulk writes: their requests are small while nodes have other clients.

use super::action::Action;
use isotherm_types::Mark;
use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// A request is one log entry, and other writes to its range wait behind it. Much smaller ones cost more CPU time per byte.
const PIECE_COST: usize = 160 << 10;
/// The time that a row takes the nodes, as the bytes of values that take about as much.
const ROW_COST: usize = 128;
/// How long a report of other clients counts, whatever other nodes report.
const CONTENDED_FOR: Duration = Duration::from_secs(1);

/// What the nodes have told the calls of [`crate::Client::write_bulk`] that share it.
#[derive(Debug, Default)]
pub struct BulkPace {
    reports: Mutex<Reports>,
    pub(super) mark: Mark,
}

/// Only a response ends the contention, because the busiest nodes are the slowest to repeat their report.
#[derive(Debug, Default)]
struct Reports {
    contended_at: Option<Instant>,
    are_idle: bool,
}

impl BulkPace {
    /// The pace of a restore, whose rows need not fit their tables. Only for administrators; not a stable API.
    #[doc(hidden)]
    pub fn of_restore() -> Self {
        Self { mark: Mark::Restored, ..Self::default() }
    }

    /// Whether the nodes have other clients, or have not responded yet. Keep at most a few MiB in flight then: a node
    /// holds a request back only for a third of its time limit.
    pub fn is_contended(&self) -> bool {
        !self.reports.lock().are_idle
    }

    /// Notes the response of a node.
    pub(super) fn note(&self, is_contended: bool) {
        let mut reports = self.reports.lock();
        if is_contended {
            reports.contended_at = Some(Instant::now());
        }
        reports.are_idle = reports.contended_at.is_none_or(|at| at.elapsed() >= CONTENDED_FOR);
    }

    /// How many of the writes at `positions` go into the next request; at least one.
    pub(super) fn piece_len(&self, writes: &[Action], positions: &[usize]) -> usize {
        if !self.is_contended() {
            return positions.len();
        }
        let costs = positions.iter().map(|at| ROW_COST + writes[*at].size_bytes());
        let total: usize = costs.clone().sum();
        // Equal pieces, so that no entry is spent on a small rest.
        let share = total / total.div_ceil(PIECE_COST).max(1);
        let mut sum = 0;
        let fitting = costs.take_while(|cost| {
            sum += cost;
            sum <= share
        });
        // A value that fills a piece by itself keeps the write of its deadline.
        let is_pair = matches!(positions, [a, b, ..] if writes[*a].key() == writes[*b].key());
        fitting.count().max(1 + usize::from(is_pair))
    }
}
