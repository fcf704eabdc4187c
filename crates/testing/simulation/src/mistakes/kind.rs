//! The kinds of mistakes.

use clap::ValueEnum;

/// A mistake of an operator.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum Mistake {
    /// A node starts with an empty directory
    EmptyNode,
    /// A node starts with an older copy of its directory
    OlderNode,
    /// Two of the three nodes of a range are stopped
    StoppedQuorum,
    /// A member of the meta service starts with an empty directory
    EmptyMember,
    /// A member starts with an older copy of its directory
    OlderMember,
    /// All members start with older copies, and ranges are split and moved
    OlderMeta,
    /// A member starts with an empty directory and without --join
    StrayMember,
    /// A member starts with one more member in --join
    LongerJoin,
    /// A member starts with an id that the group does not have
    OtherId,
}

impl Mistake {
    /// The mistake of `seed`. The kinds take turns, so that a few seeds cover all of them.
    pub fn of(seed: u64) -> Self {
        let all = Self::value_variants();
        all[(seed % all.len() as u64) as usize]
    }

    /// Name on the command line.
    pub fn name(self) -> String {
        self.to_possible_value().expect("no kind is skipped").get_name().to_owned()
    }
}
