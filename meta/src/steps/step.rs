//! Changes that the leader of a range executes.

use isotherm_types::limits::ADMIN_RESPONSE_TIMEOUT;
use isotherm_types::{Key, NodeId, RangeEpoch, RangeId, ReplicaId};
use std::time::Duration;

/// How long a node may take for one step of a merge. The right range is frozen meanwhile: the merge is rolled
/// back if its replicas do not confirm the freeze in time; other steps are retried.
pub(super) const MERGE_TIMEOUT: Duration = Duration::from_secs(2);

/// A step that the leader of a range executes. All steps are idempotent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RangeStep {
    /// Add a replica that does not vote yet.
    AddLearner {
        node: NodeId,
        replica: ReplicaId,
    },
    /// Once the learner `promote` has caught up, let it vote instead of `drop` (0: no voter is removed).
    /// If `promote` is 0, `drop` is only removed.
    ReplaceVoter {
        promote: ReplicaId,
        drop: ReplicaId,
    },
    RemoveLearner {
        replica: ReplicaId,
    },
    TransferLeader {
        to: NodeId,
        /// Whether it only balances load.
        can_wait: bool,
    },
    Split {
        keys: Vec<Key>,
    },
    /// Freeze the range, which is at `epoch`, so that `into` can absorb it at `into_epoch` only.
    Freeze {
        epoch: RangeEpoch,
        into: RangeId,
        into_epoch: RangeEpoch,
    },
    /// Absorb the frozen range `right` at `epoch`.
    Absorb {
        epoch: RangeEpoch,
        right: RangeId,
    },
    /// End `epoch`: if the range has not absorbed `right` yet, it never will.
    Fence {
        epoch: RangeEpoch,
        right: RangeId,
    },
    /// Lift the freeze, after the fence.
    Thaw {
        epoch: RangeEpoch,
        into: RangeId,
        into_epoch: RangeEpoch,
    },
}

impl RangeStep {
    /// The step in words, for operators. `range`: the range whose leader executes it.
    pub(crate) fn describe(&self, range: RangeId) -> String {
        match self {
            Self::AddLearner { node, replica } => format!("add learner {replica} on {node}"),
            Self::ReplaceVoter { promote, drop } => {
                format!("let replica {promote} vote in the place of {drop}")
            }
            Self::RemoveLearner { replica } => format!("remove learner {replica}"),
            Self::TransferLeader { to, .. } => format!("hand leadership to {to}"),
            Self::Split { keys } => format!("cut at {} keys", keys.len()),
            Self::Freeze { .. } => format!("freeze {range}"),
            Self::Absorb { right, .. } => format!("absorb {right} into {range}"),
            Self::Fence { .. } => format!("fence {range}"),
            Self::Thaw { .. } => format!("thaw {range}"),
        }
    }

    /// How long each node that is asked has to respond.
    pub(super) fn timeout(&self) -> Duration {
        match self {
            Self::Freeze { .. } | Self::Absorb { .. } | Self::Fence { .. } | Self::Thaw { .. } => {
                MERGE_TIMEOUT
            }
            Self::AddLearner { .. }
            | Self::ReplaceVoter { .. }
            | Self::RemoveLearner { .. }
            | Self::TransferLeader { .. }
            | Self::Split { .. } => ADMIN_RESPONSE_TIMEOUT,
        }
    }
}
