//! The kinds of losses.

use clap::ValueEnum;

/// What a cluster loses for good.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Loss {
    /// One node and one member grow to five and three, the first ones are lost, and the cluster shrinks
    Growth,
    /// All members of the meta service
    AllMembers,
    /// Two of three members
    TwoMembers,
    /// Two of three nodes
    TwoOfThree,
    /// Two nodes of a range, in a cluster of five
    TwoOfFive,
    /// Three of five nodes, with five replicas
    ThreeOfFive,
    /// Two of three machines, each with a member and a node
    TwoMachines,
    /// Blocks of rows on one or two nodes, beside kills, pauses and replicas that are behind
    Blocks,
}

impl Loss {
    /// The loss of `seed`. The kinds take turns, so that a few seeds cover all of them.
    pub fn of(seed: u64) -> Self {
        let all = Self::value_variants();
        all[(seed % all.len() as u64) as usize]
    }

    /// Name on the command line.
    pub fn name(self) -> String {
        self.to_possible_value().expect("no kind is skipped").get_name().to_owned()
    }

    /// Numbers of members and of nodes at the start.
    pub fn processes(self) -> (u8, u8) {
        match self {
            Self::Growth => (1, 1),
            Self::Blocks => (1, 3),
            Self::AllMembers | Self::TwoMembers => (3, 4),
            Self::TwoOfThree | Self::TwoMachines => (3, 3),
            Self::TwoOfFive | Self::ThreeOfFive => (3, 5),
        }
    }

    /// Whether ranges lose their quorum, so that their recovery may drop writes.
    pub fn is_of_ranges(self) -> bool {
        !matches!(self, Self::Growth | Self::AllMembers | Self::TwoMembers | Self::Blocks)
    }

    /// Number of replicas at the time of the loss.
    pub fn replicas(self) -> usize {
        if self == Self::ThreeOfFive { 5 } else { 3 }
    }
}
