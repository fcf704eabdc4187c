//! Requests between the members of a group.

use crate::network::Method;

/// A request of one member to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum GroupMethod {
    /// A request of openraft.
    Raft(Method),
    /// A leader's order to campaign ([`CampaignOrder`](crate::network::CampaignOrder)), the fallback of a
    /// leadership transfer.
    Campaign,
    /// Whether the disk of the member responds.
    Probe,
    /// Whether the newest vote of the member is for the sender. The payload is its term, as 8 bytes in big-endian order.
    CheckVote,
}

/// Numbers on the wire, above those of openraft. They never change.
const CAMPAIGN: u32 = 101;
const PROBE: u32 = 141;
const CHECK_VOTE: u32 = 181;

impl GroupMethod {
    /// Its number on the wire.
    pub const fn number(self) -> u32 {
        match self {
            Self::Raft(method) => method.number(),
            Self::Campaign => CAMPAIGN,
            Self::Probe => PROBE,
            Self::CheckVote => CHECK_VOTE,
        }
    }
}

impl TryFrom<u32> for GroupMethod {
    type Error = String;

    fn try_from(number: u32) -> Result<Self, String> {
        match number {
            CAMPAIGN => Ok(Self::Campaign),
            PROBE => Ok(Self::Probe),
            CHECK_VOTE => Ok(Self::CheckVote),
            number => Method::try_from(number).map(Self::Raft),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members of older versions use these numbers.
    #[test]
    fn numbers_on_the_wire_stay() {
        let methods = [
            GroupMethod::Campaign,
            GroupMethod::Probe,
            GroupMethod::CheckVote,
            GroupMethod::Raft(Method::Vote),
        ];
        assert_eq!(methods.map(GroupMethod::number), [101, 141, 181, 3]);
        assert_eq!(methods.map(|method| GroupMethod::try_from(method.number())), methods.map(Ok));
    }
}
