//! Undoes moves and merges that the agreed state does not have, because it is a copy from before they began.
//!
//! Without this their ranges would stay frozen, or keep a learner that blocks all splits and moves. The steps are those of a
//! cancelled operation, and are bound to epochs: one that is based on an outdated report does no harm.

use crate::registry::{Registry, View};
use crate::steps::{NodeCallError, RangeLeaders, RangeStep};
use isotherm_types::{RangeDescriptor, RangeEpoch, ReplicaId, ReplicaRole};
use std::sync::Arc;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);
/// Maximum orphans that are undone at a time.
const AT_ONCE_MAX: usize = 64;

/// What an unknown operation has left behind.
#[derive(Debug, PartialEq, Eq)]
enum Orphan {
    Learner { range: RangeDescriptor, replica: ReplicaId },
    Freeze { right: RangeDescriptor, left: RangeDescriptor, left_epoch: RangeEpoch },
}

/// Finds and undoes orphans.
pub(crate) struct Orphans {
    pub registry: Arc<Registry>,
    pub leaders: Arc<RangeLeaders>,
}

fn orphan_of(d: &RangeDescriptor, view: &View<'_>) -> Option<Orphan> {
    let state = &view.state;
    if let Some((into, left_epoch)) = view.reports.leaders.of(d.id)?.frozen_into {
        let left = state.ranges().get(into)?;
        let is_known = state.merges().running().any(|merge| merge.right == d.id);
        return (!is_known).then(|| Orphan::Freeze {
            right: d.clone(),
            left: left.clone(),
            left_epoch,
        });
    }
    let replica = d.replicas.iter().find(|r| r.role == ReplicaRole::Learner)?.id;
    let is_known = state.moves().iter().any(|m| m.range == d.id && m.added == replica);
    (!is_known).then(|| Orphan::Learner { range: d.clone(), replica })
}

impl Orphans {
    /// Runs while this member leads, until dropped.
    pub(crate) async fn run(&self) {
        let mut before = Vec::new();
        loop {
            tokio::time::sleep(INTERVAL).await;
            let found = self.find();
            // Reports follow the end of an operation a moment later.
            let lasting = found.iter().filter(|orphan| before.contains(*orphan));
            for undone in futures::future::join_all(lasting.map(|orphan| self.undo(orphan))).await {
                if let Err(error) = undone {
                    tracing::debug!(%error, "an unknown operation was not undone, trying again");
                }
            }
            before = found;
        }
    }

    fn find(&self) -> Vec<Orphan> {
        let view = self.registry.view();
        view.state.ranges().iter().filter_map(|d| orphan_of(d, &view)).take(AT_ONCE_MAX).collect()
    }

    async fn undo(&self, orphan: &Orphan) -> Result<(), NodeCallError> {
        let (range, step) = match orphan {
            Orphan::Learner { range, replica } => {
                (range, RangeStep::RemoveLearner { replica: *replica })
            }
            Orphan::Freeze { right, left, left_epoch } => {
                let fence = RangeStep::Fence { epoch: *left_epoch, right: right.id };
                if self.leaders.execute(left, &fence).await?.has_absorbed {
                    return Ok(());
                }
                // The freeze was applied, so there is no epoch before it to end.
                let epoch = RangeEpoch { version: 0, conf_ver: 0 };
                (right, RangeStep::Thaw { epoch, into: left.id, into_epoch: *left_epoch })
            }
        };
        self.leaders.execute(range, &step).await?;
        tracing::info!(range_id = %range.id, step = step.describe(range.id), "an unknown operation was undone");
        Ok(())
    }
}
