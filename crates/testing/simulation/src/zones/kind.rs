//! The kinds of faults of a zone.

use clap::ValueEnum;

/// What happens to one of three zones, and lasts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ZoneFault {
    /// No fault, but a round trip of 80 ms between all zones
    Distant,
    /// A round trip of 300 ms to the other zones
    #[value(name = "slow-300")]
    Slow300,
    /// The link to one other zone is cut
    CutLink,
    /// A round trip of 100 ms
    #[value(name = "slow-100")]
    Slow100,
    /// A round trip of 800 ms
    #[value(name = "slow-800")]
    Slow800,
    /// A round trip of 3 s
    #[value(name = "slow-3000")]
    Slow3000,
    /// 30 % of the messages from and to the zone are lost
    Lossy,
    /// No message leaves the zone
    CutOut,
    /// No message reaches the zone
    CutIn,
    /// Its disks are slow
    SlowDisk,
    /// It has all leaders, and its processes are killed
    Killed,
    /// It has all leaders, and no message leaves or reaches it
    Silent,
}

/// The number of kinds that take turns. The losses of all leaders follow them, and have to be named.
const IN_TURN: u64 = 10;

impl ZoneFault {
    /// The fault of `seed`. The kinds take turns, so that a few seeds cover all of them.
    pub fn of(seed: u64) -> Self {
        Self::value_variants()[(seed % IN_TURN) as usize]
    }

    /// Whether the fault of `seed` hits the zone of the meta leader: in every other round of the kinds.
    pub fn hits_meta_leader(seed: u64) -> bool {
        (seed / IN_TURN).is_multiple_of(2)
    }

    /// Whether the zone gets all leaders, and is then lost.
    pub fn is_loss(self) -> bool {
        matches!(self, Self::Killed | Self::Silent)
    }

    /// Name on the command line.
    pub fn name(self) -> String {
        self.to_possible_value().expect("no kind is skipped").get_name().to_owned()
    }
}
