//! The frames of a link.

use crate::TransportError;
use bytes::Bytes;
use isotherm_proto::internal::{Frame, Frames, Header, frame::Kind};
use isotherm_types::limits::{self, PAYLOAD_BYTES_MAX};

/// A frame of an open session.
pub(crate) fn frame(kind: Kind, session: u64, payload: Bytes) -> Frame {
    Frame { kind: kind.into(), session, header: None, number: 0, payload }
}

/// A frame that opens a session, or the gRPC stream itself.
pub(crate) fn opening(kind: Kind, session: u64, header: Header, payload: Bytes) -> Frame {
    Frame { kind: kind.into(), session, header: Some(header), number: 0, payload }
}

/// The frame `number` of a stream.
pub(crate) fn stream_frame(session: u64, number: u64, payload: Bytes) -> Frame {
    Frame { kind: Kind::Stream.into(), session, header: None, number, payload }
}

/// The response to a call that is refused.
pub(crate) fn refusal(session: u64, why: &str) -> Frame {
    let mut why = why.to_owned();
    limits::cut_text(&mut why);
    frame(Kind::Refused, session, Bytes::copy_from_slice(why.as_bytes()))
}

/// Refuses a payload that is too large for a message: sending it would break the link.
pub(crate) fn check_size(payload: &Bytes) -> Result<(), TransportError> {
    if payload.len() <= PAYLOAD_BYTES_MAX {
        return Ok(());
    }
    let why = format!("{} bytes are more than the {PAYLOAD_BYTES_MAX} of a message", payload.len());
    Err(TransportError::Refused(why))
}

/// The frames of a message. Payloads share the memory of the message. Small ones are copied, because a small
/// payload that waits for its receiver would keep the whole message allocated.
pub(crate) fn own_payloads(message: Frames) -> impl Iterator<Item = Frame> {
    let bytes: usize = message.frames.iter().map(|frame| frame.payload.len()).sum();
    message.frames.into_iter().map(move |mut frame| {
        if frame.payload.len() < bytes / 2 {
            frame.payload = Bytes::copy_from_slice(&frame.payload);
        }
        frame
    })
}
