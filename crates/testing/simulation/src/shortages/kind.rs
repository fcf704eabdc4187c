//! The kinds of shortages.

use clap::ValueEnum;

/// What a part of a cluster lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Shortage {
    /// Transactions begin in a range that stays without a quorum
    PrimaryQuorum,
    /// Transactions begin in a healthy range, and need one that stays without a quorum
    ParticipantQuorum,
    /// Large pipelines compete for the room for intents
    IntentRoom,
    /// More bytes expire than the disks have free
    DiskExpiry,
    /// Most rows of nearly full disks are deleted
    DiskDeletes,
    /// Disks are full of garbage
    DiskGarbage,
}

impl Shortage {
    /// The shortage of `seed`. The kinds take turns, so that a few seeds cover all of them.
    pub fn of(seed: u64) -> Self {
        let all = Self::value_variants();
        all[(seed % all.len() as u64) as usize]
    }

    /// Name on the command line.
    pub fn name(self) -> String {
        self.to_possible_value().expect("no kind is skipped").get_name().to_owned()
    }

    /// Whether it is one of disk space.
    pub fn is_of_space(self) -> bool {
        matches!(self, Self::DiskExpiry | Self::DiskDeletes | Self::DiskGarbage)
    }
}
