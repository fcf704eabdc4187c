//! How far the ranges are from the configured number of replicas.

use crate::state::MetaState;

/// Counts voters whether they are alive or not, as they will be after a joint configuration.
#[derive(Debug, Default)]
pub(crate) struct ReplicaProgress {
    pub ranges_done: u64,
    pub to_add: u64,
    pub to_remove: u64,
}

impl ReplicaProgress {
    pub(crate) fn of(state: &MetaState) -> Self {
        let (wanted, max) = (state.replicas_wanted(), state.replicas_max().unwrap_or(usize::MAX));
        let mut progress = Self::default();
        for range in state.ranges().iter() {
            let voters = range.voters().filter(|voter| voter.role.may_lead()).count();
            progress.to_add += wanted.saturating_sub(voters) as u64;
            progress.to_remove += voters.saturating_sub(max) as u64;
            progress.ranges_done += u64::from((wanted..=max).contains(&voters));
        }
        progress
    }
}
