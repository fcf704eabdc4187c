//! Why a connection ends.

use crate::resp::{ProtocolError, Reply};
use std::io;

/// Why a connection ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    /// The client has closed it or asked for that, or it is broken.
    Closed,
    Stopped,
    Revoked,
    /// A certificate was replaced or has expired.
    Outdated,
    Protocol(ProtocolError),
    /// The rest of a request does not arrive.
    Incomplete,
    /// The client does not read its replies.
    Unread,
    /// There is no memory for the rest of a request.
    Memory,
}

impl End {
    /// The label in metrics; `None` for an ordinary end.
    pub fn reason(self) -> Option<&'static str> {
        match self {
            Self::Closed | Self::Stopped => None,
            Self::Revoked => Some("revoked"),
            Self::Outdated => Some("outdated"),
            Self::Protocol(_) => Some("protocol"),
            Self::Incomplete => Some("incomplete"),
            Self::Unread => Some("unread"),
            Self::Memory => Some("memory"),
        }
    }

    /// The reply to the request that caused it, if there is one.
    pub fn reply(self) -> Option<Reply> {
        match self {
            Self::Protocol(ProtocolError::Http) => None,
            Self::Protocol(error) => Some(Reply::error(format!("ERR Protocol error: {error}"))),
            Self::Incomplete => Some(Reply::error(
                "ERR Protocol error: the rest of the command did not arrive in time",
            )),
            Self::Memory => Some(Reply::error(
                "ERR this node has no memory for the command, which was not applied: try again",
            )),
            Self::Closed | Self::Stopped | Self::Revoked | Self::Outdated | Self::Unread => None,
        }
    }
}

impl From<io::Error> for End {
    fn from(_: io::Error) -> Self {
        Self::Closed
    }
}
