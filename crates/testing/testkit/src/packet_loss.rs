//! Which packets a [`CutNetwork`] loses.
//!
//! [`CutNetwork`]: crate::CutNetwork

use crate::member::Member;

/// A sender or receiver of packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Endpoint {
    /// A process of the cluster.
    Member(Member),
    /// All clients: they run in the process of the test.
    Clients,
}

impl From<Member> for Endpoint {
    fn from(member: Member) -> Self {
        Self::Member(member)
    }
}

/// Which packets of a link are lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// All of them.
    All,
    /// A random selection of this many percent.
    Percent(u8),
    /// All data that servers send. Connections are accepted and requests are acknowledged by the kernel, but
    /// no response arrives.
    Responses,
}

impl Loss {
    /// Condition of a rule for `nft`.
    pub(crate) fn condition(self) -> String {
        match self {
            Loss::All => String::new(),
            Loss::Percent(percent) => format!("numgen random mod 100 < {percent}"),
            // Servers of tests listen below the ephemeral ports. Without data, a packet has at most 60 bytes;
            // the shortest frame of HTTP/2 has 9 bytes after headers of 52.
            Loss::Responses => "tcp sport < 32768 ip length > 60".to_owned(),
        }
    }
}
