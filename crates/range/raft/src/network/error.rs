//! Errors of the network, as openraft expects them.

use crate::sender::SendError;
use crate::types::{RpcError, StreamingError};
use openraft::errors::{NetworkError, Unreachable};

/// Converts an error for openraft, which backs off only if a node cannot be reached or refuses.
pub fn rpc_error(error: SendError) -> RpcError {
    match error {
        SendError::Unreachable(_) | SendError::Refused(_) => {
            RpcError::Unreachable(Unreachable::new(&error))
        }
        SendError::TimedOut => RpcError::Network(NetworkError::new(&error)),
    }
}

pub fn malformed(error: &(impl std::error::Error + 'static)) -> RpcError {
    RpcError::Network(NetworkError::new(error))
}

pub(super) fn network_error(error: &(impl std::error::Error + 'static)) -> StreamingError {
    StreamingError::Network(NetworkError::new(error))
}
