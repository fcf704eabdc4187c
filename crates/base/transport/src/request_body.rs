//! Encodes the messages that a client sends on a long-lived stream.
//!
//! tonic encodes all messages of a stream into one buffer, which stays as large as the largest of them. Here each message has a
//! buffer of its own, which is freed when it is sent, and a large payload of a frame is not copied at all.

use crate::channel::Channel;
use bytes::{BufMut, Bytes, BytesMut};
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, stream};
use isotherm_proto::internal::{Frame, Frames};
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::codegen::{Service, http};

/// gRPC begins a message with a flag for compression, and its length.
const PREFIX_BYTES: usize = 5;
/// The numbers of the fields `Frames.frames` and `Frame.payload`.
const FRAMES_FIELD: u32 = 1;
const PAYLOAD_FIELD: u32 = 5;
/// A smaller payload is copied, which costs less than a further piece of the body.
const SHARED_BYTES_MIN: usize = 64 << 10;

/// A channel for one call with a stream of requests. It sends its own messages, and ignores those of the call.
pub struct StreamingCall {
    channel: Channel,
    body: Body,
}

impl StreamingCall {
    /// A call that sends `messages`.
    pub fn new(
        channel: Channel,
        messages: impl Stream<Item = impl Message + 'static> + Send + 'static,
    ) -> Self {
        let pieces = messages.map(|message| encode(&message)).boxed();
        Self { channel, body: Body::new(Pieces(pieces)) }
    }

    /// A call that sends the `messages` of a link.
    pub(crate) fn of_link(
        channel: Channel,
        messages: impl Stream<Item = Frames> + Send + 'static,
    ) -> Self {
        let pieces = messages.flat_map(|message| stream::iter(encode_sharing(message))).boxed();
        Self { channel, body: Body::new(Pieces(pieces)) }
    }
}

impl Service<http::Request<Body>> for StreamingCall {
    type Response = <Channel as Service<http::Request<Body>>>::Response;
    type Error = <Channel as Service<http::Request<Body>>>::Error;
    type Future = <Channel as Service<http::Request<Body>>>::Future;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.channel.poll_ready(cx)
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        *request.body_mut() = std::mem::replace(&mut self.body, Body::empty());
        self.channel.call(request)
    }
}

/// A body that consists of encoded messages.
struct Pieces(BoxStream<'static, Bytes>);

impl http_body::Body for Pieces {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<http_body::Frame<Bytes>, Infallible>>> {
        self.0.poll_next_unpin(cx).map(|piece| piece.map(|bytes| Ok(http_body::Frame::data(bytes))))
    }
}

/// A buffer with the prefix of a message of `length` bytes, and with capacity for the `copied` bytes of that message.
fn begin(length: usize, copied: usize) -> BytesMut {
    let mut out = BytesMut::with_capacity(PREFIX_BYTES + copied);
    out.put_u8(0);
    out.put_u32(length as u32);
    out
}

fn encode(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut out = begin(length, length);
    message.encode_raw(&mut out);
    out.freeze()
}

/// The same bytes as [`encode`] returns, in pieces. Each large payload is a piece.
fn encode_sharing(message: Frames) -> Vec<Bytes> {
    let is_shared = |frame: &Frame| frame.payload.len() >= SHARED_BYTES_MIN;
    let shared = message.frames.iter().filter(|frame| is_shared(frame));
    let shared_bytes: usize = shared.map(|frame| frame.payload.len()).sum();
    let length = message.encoded_len();
    let (mut out, mut pieces) = (begin(length, length - shared_bytes), Vec::new());
    for mut frame in message.frames {
        begin_field(FRAMES_FIELD, frame.encoded_len(), &mut out);
        let payload = is_shared(&frame).then(|| std::mem::take(&mut frame.payload));
        frame.encode_raw(&mut out);
        if let Some(payload) = payload {
            begin_field(PAYLOAD_FIELD, payload.len(), &mut out);
            pieces.extend([out.split().freeze(), payload]);
        }
    }
    if !out.is_empty() {
        pieces.push(out.freeze());
    }
    pieces
}

fn begin_field(number: u32, length: usize, out: &mut BytesMut) {
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(length as u64, out);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frame::stream_frame;

    #[test]
    fn large_payloads_are_shared_and_the_message_keeps_its_bytes() {
        let large = Bytes::from(vec![7; SHARED_BYTES_MIN]);
        let (small, empty) = (large.slice(1..), Bytes::new());
        for (payloads, expected) in [
            (vec![&small], 0),
            (vec![&large], 1),
            (vec![&small, &large, &large, &empty, &small], 2),
        ] {
            let frames = (0..).zip(payloads).map(|(n, own)| stream_frame(3, n, own.clone()));
            let message = Frames { frames: frames.collect() };
            let (whole, pieces) = (encode(&message), encode_sharing(message.clone()));
            assert!(whole[PREFIX_BYTES..] == message.encode_to_vec()[..]);
            assert!(pieces.concat() == whole[..]);
            let shared = pieces.iter().filter(|piece| piece.as_ptr() == large.as_ptr());
            assert_eq!(shared.count(), expected);
        }
    }
}
