//! Identities of writes: from the session of the client, or from the caller.

use super::types::RequestId;
use crate::client::Client;
use crate::retry::Attempts;
use crate::session::Ticket;
use crate::{ClientError, ErrorKind};
use futures::FutureExt;
use isotherm_types::{REQUEST_SEQ, SessionId, Timestamp, WriteId};

/// The source of the identity of a write.
pub(super) enum IdentitySource {
    /// A sequence number in the session of this client.
    Ticket(Ticket),
    /// An id from the caller, which has passed [`Client::check_request`].
    Request(WriteId),
}

impl IdentitySource {
    /// The identity to send with an attempt. The id of a caller has its own `issued_at`.
    pub fn id(&self, issued_at: Timestamp) -> WriteId {
        match self {
            Self::Ticket(ticket) => ticket.id(issued_at),
            Self::Request(id) => *id,
        }
    }

    /// Whether a later attempt may use a newer `issued_at`, provided that no attempt was applied.
    pub fn can_renew_issued_at(&self) -> bool {
        matches!(self, Self::Ticket(_))
    }
}

impl Client {
    /// The identity of the writes of `request`. Refuses a `since` that is missing or was not issued yet, with which a late attempt
    /// would not expire, and would be applied as a new write.
    pub(super) async fn check_request(
        &self,
        request: Option<RequestId>,
        attempts: &Attempts<'_>,
    ) -> Result<Option<WriteId>, ClientError> {
        let Some(request) = request else { return Ok(None) };
        let id = write_id(request)?;
        let is_known = || id.issued_at <= self.connection.newest_ts();
        if !is_known() {
            // An early timestamp saves the round of a quorum. Even if its issuer was deposed, all later ones lie above it.
            attempts.within(Box::pin(self.connection.early_timestamp().map(Ok))).await?;
        }
        if !is_known() && id.issued_at > attempts.within(self.connection.fetch_timestamp()).await? {
            let message =
                "request_since was not issued yet: use a timestamp from an earlier response";
            return Err(ClientError::new(ErrorKind::TsTooNew, message));
        }
        Ok(Some(id))
    }
}

pub(super) fn write_id(RequestId { id, since }: RequestId) -> Result<WriteId, ClientError> {
    let Some(issued_at) = since else {
        let message = "a request id needs request_since, or a late retry would be applied again: give a timestamp \
                       from before the first attempt, from a recent response or the call for a timestamp";
        return Err(ClientError::new(ErrorKind::Invalid, message));
    };
    let id = u128::from_be_bytes(id);
    let session = SessionId { issuer: (id >> 64) as u64, number: id as u64 };
    Ok(WriteId { session, seq: REQUEST_SEQ, lowest_outstanding_seq: 0, issued_at })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn request_id_determines_the_identity_of_a_write() {
        let request = RequestId { id: *b"0123456789abcdef", since: Some(Timestamp(3)) };
        let id = IdentitySource::Request(write_id(request).unwrap()).id(Timestamp(9));
        let [issuer, number] = [*b"01234567", *b"89abcdef"].map(u64::from_be_bytes);
        assert_eq!((id.session, id.issued_at), (SessionId { issuer, number }, Timestamp(3)));
        let undated = write_id(RequestId { since: None, ..request }).unwrap_err();
        assert_eq!(undated.kind, ErrorKind::Invalid);
    }
}
