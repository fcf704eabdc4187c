//! Detects a request id that was used for a write of another kind. A range does that itself, except with results that it has
//! recorded below cluster version 13.

use isotherm_client::{ActionResult, ClientError, ErrorKind, Write, WriteResult};

/// The kind of a write, to check that a recorded result belongs to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Put,
    Delete,
    Cas,
    Incr,
}

impl Kind {
    pub fn of(write: &Write) -> Self {
        match write {
            Write::Put { .. } => Self::Put,
            Write::Delete { .. } | Write::RemoveVersion { .. } => Self::Delete,
            Write::Cas { .. } | Write::CasRemove { .. } => Self::Cas,
            Write::Incr { .. } => Self::Incr,
        }
    }

    /// Returns `outcome`, or an error if it belongs to a write of another kind, which an earlier batch with
    /// the same `request_id` had at this position.
    pub fn checked(
        self,
        outcome: Result<WriteResult, ClientError>,
    ) -> Result<WriteResult, ClientError> {
        let kind = match &outcome {
            Err(_) => self,
            Ok(WriteResult::Put { .. }) => Self::Put,
            Ok(WriteResult::Deleted(_)) => Self::Delete,
            Ok(WriteResult::Cas(_)) => Self::Cas,
            Ok(WriteResult::Incremented(_) | WriteResult::Refused { .. }) => Self::Incr,
        };
        if kind == self {
            outcome
        } else {
            Err(ClientError::new(ErrorKind::Invalid, OTHER_REQUEST))
        }
    }
}

/// The result of an action that was made from a [`Write`].
pub(crate) fn written(result: ActionResult) -> Result<WriteResult, ClientError> {
    match result {
        ActionResult::Written(result) => Ok(result),
        other => Err(other_result(&other)),
    }
}

/// The error for a result that does not fit its action.
pub(crate) fn other_result(result: &ActionResult) -> ClientError {
    match result {
        // Any other kind of error would claim that nothing was applied.
        ActionResult::Forgotten => ClientError::new(
            ErrorKind::Indeterminate,
            "the result of the write is no longer stored",
        ),
        _ => ClientError::new(ErrorKind::Invalid, OTHER_REQUEST),
    }
}

/// Error for a repeated `request_id`: the recorded result belongs to another write.
pub(crate) const OTHER_REQUEST: &str =
    "this request_id was used for a write of another kind: draw 16 bytes for each write";
