//! Errors of commands, and the exit codes that scripts rely on (listed in docs/book/reference/command-line.md).

use isotherm_client::{ClientError, ErrorKind};
use std::fmt::Display;

/// Unexpected error.
pub const UNEXPECTED: u8 = 1;
/// Wrong usage.
pub const USAGE: u8 = 2;
/// The cluster cannot be reached, or has no quorum.
pub const UNREACHABLE: u8 = 3;
/// The key, range, node or operation does not exist.
pub const NOT_FOUND: u8 = 4;
/// A condition does not hold.
pub const CONDITION: u8 = 5;
/// The cluster is not healthy.
pub const UNHEALTHY: u8 = 6;
/// No response in time: the outcome is unknown.
pub const UNKNOWN: u8 = 7;
/// Refused: too large, overloaded, disk full, or history that is no longer kept.
pub const REFUSED: u8 = 8;

/// Interrupted by Ctrl-C; shells use the same code.
pub const INTERRUPTED: u8 = 130;

/// The error that a command ends with.
#[derive(Debug)]
pub struct Failure {
    /// The exit code.
    pub code: u8,
    /// Text for stderr; empty if there is nothing to add to the output.
    pub message: String,
}

impl Failure {
    /// A failure with a message.
    pub fn new(code: u8, message: impl Display) -> Self {
        Self { code, message: message.to_string() }
    }

    /// A failure without a message, because the output already shows the reason.
    pub fn silent(code: u8) -> Self {
        Self { code, message: String::new() }
    }

    /// Wrong usage.
    pub fn usage(message: impl Display) -> Self {
        Self::new(USAGE, message)
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        let code = match error.kind {
            ErrorKind::Unreachable | ErrorKind::Unavailable => UNREACHABLE,
            ErrorKind::NotFound => NOT_FOUND,
            ErrorKind::Condition => CONDITION,
            ErrorKind::Indeterminate => UNKNOWN,
            ErrorKind::TooLarge
            | ErrorKind::Busy
            | ErrorKind::DiskFull
            | ErrorKind::SnapshotTooOld
            | ErrorKind::TsTooNew
            | ErrorKind::Expired => REFUSED,
            ErrorKind::Invalid => USAGE,
            ErrorKind::Internal => UNEXPECTED,
        };
        let hint = match error.kind {
            ErrorKind::Unreachable if !isotherm_net::is_secured() => {
                "\nIs the cluster running? Try `isotherm up`, or name its meta service with --meta. If it uses \
                 certificates, name yours with --certs."
            }
            ErrorKind::Unreachable => {
                "\nIs the cluster running, and does it use certificates of the same authority as --certs?"
            }
            ErrorKind::Indeterminate => "\nThe change may or may not have been applied.",
            _ => "",
        };
        Self::new(code, format!("{}{hint}", error.message))
    }
}

impl From<csv::Error> for Failure {
    fn from(error: csv::Error) -> Self {
        match error.into_kind() {
            csv::ErrorKind::Io(error) => error.into(),
            other => Self::new(UNEXPECTED, format!("{other:?}")),
        }
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        // A reader that closes the pipe early, such as `head`, is not an error.
        if error.kind() == std::io::ErrorKind::BrokenPipe {
            return Self::silent(0);
        }
        Self::new(UNEXPECTED, error)
    }
}
