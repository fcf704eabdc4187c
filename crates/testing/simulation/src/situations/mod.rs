//! Situations in which a single rule prevents damage.
//!
//! Each needs several rare events in a certain order, within milliseconds: random faults hardly ever cause it. After
//! its other checks, a life therefore builds one of them on purpose, in a cluster without other clients. All events can
//! happen to any cluster, and what is checked is promised to every client (docs/book/concepts/guarantees.md). A situation that
//! does not come about, because a node refuses a step, is no failure.
//!
//! Only [`frozen_clocks`] has lives of its own.

mod chosen_range;
mod deposed_oracle;
mod disturbed_watch;
pub mod frozen_clocks;
mod frozen_leader;
mod inherited_split;
mod late_absorb;
mod late_creation;
mod late_duplicate;
mod late_removal;
mod leadership;
mod merge;
mod node;
mod pending_split;
mod quiet_cluster;
mod refusing_leader;
mod restarted_voter;
mod returning_leader;
mod slow_split;
mod stopped_leader;

pub use quiet_cluster::QuietCluster;

use fastrand::Rng;

/// One of the situations. The file with its name says what happens.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub enum Situation {
    DeposedOracle,
    DisturbedWatch,
    FrozenLeader,
    InheritedSplit,
    LateAbsorb,
    LateCreation,
    LateDuplicate,
    LateRemoval,
    PendingSplit,
    RefusingLeader,
    RestartedVoter,
    ReturningLeader,
    SlowSplit,
    StoppedLeader,
}

impl Situation {
    const ALL: [Self; 14] = [
        Self::DisturbedWatch,
        Self::DeposedOracle,
        Self::FrozenLeader,
        Self::InheritedSplit,
        Self::LateAbsorb,
        Self::LateCreation,
        Self::LateDuplicate,
        Self::LateRemoval,
        Self::PendingSplit,
        Self::RefusingLeader,
        Self::RestartedVoter,
        Self::ReturningLeader,
        Self::SlowSplit,
        Self::StoppedLeader,
    ];

    /// A random situation.
    pub fn any(rng: &mut Rng) -> Self {
        Self::ALL[rng.usize(..Self::ALL.len())]
    }

    /// Name in the summary of a life.
    pub fn name(self) -> &'static str {
        match self {
            Self::DeposedOracle => "deposed oracle",
            Self::DisturbedWatch => "disturbed watch",
            Self::FrozenLeader => "frozen leader",
            Self::InheritedSplit => "inherited split",
            Self::LateAbsorb => "late absorb",
            Self::LateCreation => "late creation",
            Self::LateDuplicate => "late duplicate",
            Self::LateRemoval => "late removal",
            Self::PendingSplit => "pending split",
            Self::RefusingLeader => "refusing leader",
            Self::RestartedVoter => "restarted voter",
            Self::ReturningLeader => "returning leader",
            Self::SlowSplit => "slow split",
            Self::StoppedLeader => "stopped leader",
        }
    }

    /// Builds the situation in `cluster`, and leaves the faults in place. Fails if the cluster breaks a promise.
    pub async fn check(self, cluster: &QuietCluster<'_>, rng: &mut Rng) -> anyhow::Result<()> {
        match self {
            Self::DeposedOracle => deposed_oracle::check(cluster, rng).await,
            Self::DisturbedWatch => disturbed_watch::check(cluster, rng).await,
            Self::FrozenLeader => frozen_leader::check(cluster, rng).await,
            Self::InheritedSplit => inherited_split::check(cluster, rng).await,
            Self::LateAbsorb => late_absorb::check(cluster, rng).await,
            Self::LateCreation => late_creation::check(cluster, rng).await,
            Self::LateDuplicate => late_duplicate::check(cluster, rng).await,
            Self::LateRemoval => late_removal::check(cluster, rng).await,
            Self::PendingSplit => pending_split::check(cluster, rng).await,
            Self::RefusingLeader => refusing_leader::check(cluster, rng).await,
            Self::RestartedVoter => restarted_voter::check(cluster, rng).await,
            Self::ReturningLeader => returning_leader::check(cluster, rng).await,
            Self::SlowSplit => slow_split::check(cluster, rng).await,
            Self::StoppedLeader => stopped_leader::check(cluster, rng).await,
        }
    }
}
