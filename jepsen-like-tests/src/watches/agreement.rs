//! Two watches that are not coalesced return the same changes, however their rounds divide the time.
//!
//! A scan cannot show this: it misses a change that a later one has replaced.

use super::plan::Plan;
use anyhow::ensure;
use isotherm_client::Change;
use isotherm_types::Timestamp;

/// What a watcher has got from one snapshot on: all changes above `after` and up to `until`.
pub struct Interval {
    pub after: Timestamp,
    pub until: Timestamp,
    /// Without their previous rows, for which not every watcher asks.
    pub changes: Vec<Change>,
}

impl Interval {
    /// Its changes at the timestamps that `other` covers as well.
    fn common(&self, other: &Self) -> Vec<&Change> {
        let is_common = |change: &&Change| other.after < change.ts && change.ts <= other.until;
        self.changes.iter().filter(is_common).collect()
    }
}

/// Fails if the intervals of two watchers differ where they overlap.
pub fn check(plan: &Plan, first: &[Interval], second: &[Interval]) -> anyhow::Result<()> {
    for one in first {
        for other in second {
            let (ours, theirs) = (one.common(other), other.common(one));
            for at in 0..ours.len().max(theirs.len()) {
                let (our, their) = (ours.get(at), theirs.get(at));
                ensure!(our == their, "one watch has {our:?} where another one has {their:?}");
            }
            plan.count("watch: change that two agree on", ours.len());
        }
    }
    Ok(())
}
