//! Errors of the communication between two processes.

use std::error::Error;
use tonic::Status;

/// Why a message got no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TransportError {
    /// There is no link, or it failed. A message in flight may have arrived.
    #[error("unreachable: {0}")]
    Unreachable(String),
    /// The receiver refused the request.
    #[error("refused: {0}")]
    Refused(String),
    /// No response before the timeout. The receiver may have executed the request.
    #[error("no answer in time")]
    TimedOut,
    /// Frames of a stream are missing, or its receiver was too slow.
    #[error("the stream broke: {0}")]
    Broken(String),
    /// An address is invalid.
    #[error("{address:?} is not an address: {why}")]
    Address {
        /// The invalid address.
        address: String,
        /// What is wrong with the address.
        why: String,
    },
}

/// The innermost cause of an error.
pub(crate) fn innermost(error: &dyn Error) -> Option<String> {
    let mut innermost = None;
    let mut cause = error.source();
    while let Some(error) = cause {
        innermost = Some(error.to_string());
        cause = error.source();
    }
    innermost
}

/// The message of a status for users. If a connection fails, the libraries only report "http2 error" or
/// "transport error", and the reason is in the causes.
pub fn status_text(status: &Status) -> String {
    let message = status.message();
    let is_generic =
        |text: &str| text.is_empty() || text.contains("http2 error") || text == "transport error";
    match innermost(status).filter(|cause| !is_generic(cause) && !message.contains(cause.as_str()))
    {
        Some(cause) if is_generic(message) => format!("the connection broke: {cause}"),
        Some(cause) => format!("{message}: {cause}"),
        None if is_generic(message) => {
            "the connection broke, or no data arrived for seconds".to_owned()
        }
        None => message.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;
    use std::sync::Arc;

    #[test]
    fn status_text_names_the_reason_of_a_broken_connection() {
        let refused = io::Error::from(io::ErrorKind::ConnectionRefused);
        let mut status = Status::unavailable("transport error");
        status.set_source(Arc::new(refused));
        assert_eq!(status_text(&status), "the connection broke: connection refused");
        let message = status_text(&Status::unavailable("h2 protocol error: http2 error"));
        assert!(!message.contains("http2"), "{message}");
        assert_eq!(status_text(&Status::not_found("no range r7")), "no range r7");
    }
}
