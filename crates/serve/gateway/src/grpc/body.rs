//! Receives the body of a call, which is one message, and takes its memory before it is decoded.

use super::lists;
use super::refusal::{invalid, refused};
use crate::memory::{CallMemory, RequestMemory};
use bytes::{Bytes, BytesMut};
use http_body::{Body as _, Frame};
use isotherm_proto::v1::Reason;
use isotherm_types::limits::MESSAGE_BYTES_MAX;
use std::convert::Infallible;
use std::future::{pending, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::Request;

/// gRPC begins a message with a flag for compression, and its length.
pub(super) const PREFIX_BYTES: usize = 5;

async fn next_piece(body: &mut Body) -> Result<Option<Bytes>, Status> {
    let frame = poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx)).await.transpose()?;
    Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
}

/// Moves the `body` of a waiting call to `read`, and returns only if the call has to end. Unread bytes would count toward no
/// budget, and take the window of their connection from the calls that have begun.
pub(super) async fn read_ahead(
    memory: &RequestMemory,
    body: &mut Body,
    read: &mut BytesMut,
) -> Status {
    let reading = async {
        let mut held = memory.waiting_call()?;
        while let Some(piece) = next_piece(body).await? {
            memory.grow_waiting(&mut held, piece.len())?;
            read.extend_from_slice(&piece);
        }
        *body = Body::empty();
        pending::<Result<Infallible, Status>>().await
    };
    let Err(refusal) = reading.await;
    refusal
}

/// Replaces the body of `request` by one that has arrived and is within the limits. `read` is what was read ahead.
/// `held` grows by the bytes as they arrive, and then by the items of the lists. It waits for memory for at most `patience`.
pub(super) async fn receive(
    memory: &RequestMemory,
    request: &mut Request<Body>,
    mut read: BytesMut,
    held: &mut CallMemory,
    mut patience: Duration,
) -> Result<(), Status> {
    let (mut charged, mut too_slow) = (0, None);
    loop {
        let to_come = bytes_to_come(&read)?;
        if read.len() > charged {
            memory.grow(held, read.len() - charged, to_come, &mut patience).await?;
            charged = read.len();
        }
        read.reserve(to_come);
        let piece = match held.is_overdrawn() {
            false => next_piece(request.body_mut()).await?,
            true => {
                let too_slow =
                    too_slow.get_or_insert_with(|| Box::pin(memory.refuse_slow_upload()));
                tokio::select! {
                    biased;
                    refusal = too_slow => return Err(refusal.into()),
                    piece = next_piece(request.body_mut()) => piece?,
                }
            }
        };
        let Some(piece) = piece else { break };
        read.extend_from_slice(&piece);
    }
    // tonic refuses a message that is compressed or has no whole prefix.
    if let [0, _, _, _, _, message @ ..] = &read[..] {
        let method = request.uri().path().rsplit('/').next().unwrap_or_default();
        let bytes = lists::check(method, message)?;
        if bytes > 0 {
            memory.grow(held, bytes, 0, &mut patience).await?;
        }
    }
    *request.body_mut() = Body::new(Received::new(read.freeze()));
    Ok(())
}

/// The size of the message that begins with `read`, with its prefix. `None`: the prefix has not arrived.
pub(super) fn message_size(read: &[u8]) -> Result<Option<usize>, Status> {
    let Some([_, length @ ..]) = read.first_chunk::<PREFIX_BYTES>().copied() else {
        return Ok(None);
    };
    let (length, max) = (u32::from_be_bytes(length) as usize, MESSAGE_BYTES_MAX);
    if length > max {
        let why = format!("the request has more than {max} bytes: send less at a time");
        return Err(refused(Reason::TooLarge, why));
    }
    Ok(Some(PREFIX_BYTES + length))
}

/// How many bytes the message that begins with `read` is known to lack.
fn bytes_to_come(read: &[u8]) -> Result<usize, Status> {
    let Some(size) = message_size(read)? else { return Ok(0) };
    // tonic would decode further messages too, whose lists are not counted.
    let lacking = size.checked_sub(read.len());
    lacking.ok_or_else(|| invalid("the call has several messages: send one request in each call"))
}

/// A body that has arrived.
struct Received(std::array::IntoIter<Bytes, 2>);

impl Received {
    /// The prefix is a piece of its own. On reading it, tonic reserves space for the message, and would move a message that it
    /// already has.
    fn new(mut body: Bytes) -> Self {
        let prefix = body.split_to(body.len().min(PREFIX_BYTES));
        Self([prefix, body].into_iter())
    }
}

impl http_body::Body for Received {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        Poll::Ready(self.0.next().map(|bytes| Ok(Frame::data(bytes))))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn body_is_one_message_within_the_limit() {
        let prefix = |length: usize| [&[0_u8][..], &(length as u32).to_be_bytes()[..]].concat();
        let refusal = |read: Vec<u8>| bytes_to_come(&read).unwrap_err().message().to_owned();
        assert_eq!(bytes_to_come(&prefix(9)[..4]).unwrap(), 0);
        assert_eq!(bytes_to_come(&prefix(MESSAGE_BYTES_MAX)).unwrap(), MESSAGE_BYTES_MAX);
        assert!(refusal(prefix(MESSAGE_BYTES_MAX + 1)).contains("more than 16777216 bytes"));
        assert!(refusal(prefix(0).repeat(2)).contains("several messages"));
    }
}
