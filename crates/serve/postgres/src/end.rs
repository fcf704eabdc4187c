//! Why a connection ends.

use isotherm_pgtypes::{PgError, SqlState};
use std::io;

/// Why a connection ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum End {
    /// The client has closed the connection or asked for that, or the connection is broken.
    Closed,
    Stopped,
    /// By `pg_terminate_backend`.
    Terminated,
    Revoked,
    /// A certificate was replaced or has expired.
    Outdated,
    /// The login or the rest of a message does not arrive.
    Incomplete,
    /// The client has left a transaction with writes, or a `COPY FROM`, waiting for too long.
    Abandoned,
    /// The client does not read.
    Unread,
    /// There is no memory for the rest of a message.
    Memory,
    /// The login is refused, or the connection cannot go on after this error.
    Fatal(PgError),
}

impl End {
    /// The label in metrics; `None` for an ordinary end.
    pub fn reason(&self) -> Option<&'static str> {
        Some(match self {
            Self::Closed | Self::Stopped => return None,
            Self::Terminated => "terminated",
            Self::Revoked => "revoked",
            Self::Outdated => "outdated",
            Self::Incomplete => "incomplete",
            Self::Abandoned => "abandoned",
            Self::Unread => "unread",
            Self::Memory => "memory",
            Self::Fatal(error) => match error.state {
                SqlState::PROTOCOL_VIOLATION => "protocol",
                SqlState::TOO_MANY_CONNECTIONS => "too_many",
                _ => "refused",
            },
        })
    }

    /// The last message to the client; `None` if it would not read one.
    pub fn into_error(self) -> Option<PgError> {
        // Pools discard a connection for this code, and some for the first words.
        let ended = SqlState::ADMIN_SHUTDOWN;
        let (state, why) = match self {
            Self::Closed | Self::Unread => return None,
            Self::Fatal(error) => return Some(error),
            Self::Stopped => (ended, "this node is stopping: connect to another one"),
            Self::Terminated => (ended, "its user has called pg_terminate_backend"),
            Self::Outdated => (ended, "a certificate was replaced or has expired: connect again"),
            Self::Revoked => (ended, "the client was revoked or has other rights now"),
            Self::Incomplete => (
                SqlState::PROTOCOL_VIOLATION,
                "the login or the rest of a message did not arrive in time",
            ),
            Self::Abandoned => (
                SqlState::IDLE_IN_TRANSACTION_SESSION_TIMEOUT,
                "a transaction with writes was idle for too long, and is rolled back",
            ),
            Self::Memory => {
                (SqlState::OUT_OF_MEMORY, "this node has no memory for the message: try again")
            }
        };
        Some(state.error(format!("terminating connection because {why}")))
    }
}

impl From<io::Error> for End {
    fn from(_: io::Error) -> Self {
        Self::Closed
    }
}
