//! The change of a range that is pending.

use crate::memory::Order;
use crate::{Action, PendingMove, RangeView};
use isotherm_types::NodeId;

/// The change of replicas and leader that a range will get by its pending move and its pending order.
pub(crate) struct ExpectedChange {
    /// Node that loses its replica.
    pub from: Option<NodeId>,
    /// Node that gets a replica.
    pub to: Option<NodeId>,
    /// Leader after a transfer; without one the current leader.
    pub leader: Option<NodeId>,
    /// Whether the new replica is to become the leader: the load counts on `to` already.
    pub leads: bool,
}

impl ExpectedChange {
    pub fn of(range: &RangeView, pending: Option<&PendingMove>, order: Option<&Order>) -> Self {
        let mut change = Self {
            from: pending.and_then(|pending| pending.from),
            to: pending.map(|pending| pending.to),
            leader: range.leader,
            leads: false,
        };
        let Some(order) = order else { return change };
        match &order.action {
            Action::Transfer { to, .. } => change.leader = Some(*to),
            Action::Move { from, to, .. } => {
                (change.from, change.to, change.leads) = (Some(*from), Some(*to), order.leads);
            }
            Action::Add { to, .. } => change.to = Some(*to),
            Action::Remove { from, .. } => change.from = Some(*from),
            Action::Split { .. } | Action::Merge { .. } | Action::CancelMove { .. } => {}
        }
        change
    }
}
