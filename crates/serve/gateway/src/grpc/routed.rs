//! Counts the lists in the requests of routing clients before they are decoded. Every client may call their service.

use super::body::{PREFIX_BYTES, message_size};
use super::lists;
use bytes::{Bytes, BytesMut};
use http_body::Frame;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::Request;
use tonic::server::NamedService;

/// The range service, whose calls end at a message that would take too much memory.
#[derive(Clone)]
pub struct CountedLists<S>(pub S);

impl<S: NamedService> NamedService for CountedLists<S> {
    const NAME: &'static str = S::NAME;
}

impl<S: Service<Request<Body>>> Service<Request<Body>> for CountedLists<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = S::Future;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> S::Future {
        let lists = lists::of_routed(request.uri().path().rsplit('/').next().unwrap_or_default());
        if lists.is_empty() {
            return self.0.call(request);
        }
        self.0.call(request.map(|body| Body::new(Messages { body, lists, read: BytesMut::new() })))
    }
}

/// A body that passes on each message when it is whole and checked.
struct Messages {
    body: Body,
    lists: &'static [lists::List],
    read: BytesMut,
}

impl Messages {
    fn take_message(&mut self) -> Result<Option<Bytes>, Status> {
        let Some(size) = message_size(&self.read)? else { return Ok(None) };
        if self.read.len() < size {
            self.read.reserve(size - self.read.len());
            return Ok(None);
        }
        let message = self.read.split_to(size).freeze();
        if self.read.is_empty() {
            // An idle stream must not keep the buffer of its largest message.
            self.read = BytesMut::new();
        }
        lists::check_routed(self.lists, &message[PREFIX_BYTES..])?;
        Ok(Some(message))
    }
}

impl http_body::Body for Messages {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            if let Some(message) = self.take_message().transpose() {
                return Poll::Ready(Some(message.map(Frame::data)));
            }
            match ready!(Pin::new(&mut self.body).poll_frame(cx)) {
                Some(Ok(frame)) => {
                    self.read.extend_from_slice(&frame.into_data().unwrap_or_default())
                }
                // tonic reports a message that is cut off.
                None if !self.read.is_empty() => {
                    return Poll::Ready(Some(Ok(Frame::data(self.read.split().freeze()))));
                }
                end => return Poll::Ready(end),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_proto::internal::range_request::Body as Kind;
    use isotherm_proto::internal::{self as pb};
    use isotherm_types::limits::{BATCH_OPS_MAX, GATHERED_BYTES_MAX, READ_KEYS_MAX};
    use prost::Message;

    fn framed(count: usize, body: Option<Kind>) -> Vec<u8> {
        let requests = vec![pb::RangeRequest { body, ..Default::default() }; count];
        let message = pb::RangeRequests { requests, cluster_id: 0 }.encode_to_vec();
        [&[0_u8][..], &(message.len() as u32).to_be_bytes()[..], &message[..]].concat()
    }

    fn stream() -> Messages {
        Messages { body: Body::empty(), lists: lists::of_routed("Stream"), read: BytesMut::new() }
    }

    fn is_passed(count: usize, body: Option<Kind>) -> bool {
        let mut messages = stream();
        messages.read.extend_from_slice(&framed(count, body));
        messages.take_message().is_ok()
    }

    #[test]
    fn messages_are_passed_on_whole_however_they_arrive() {
        let sent = [framed(2, None), framed(0, None), framed(7, None)];
        for piece_bytes in [1, 4, 100] {
            let (mut messages, mut passed) = (stream(), Vec::new());
            for piece in sent.concat().chunks(piece_bytes) {
                messages.read.extend_from_slice(piece);
                while let Some(message) = messages.take_message().unwrap() {
                    passed.push(message.to_vec());
                }
            }
            assert_eq!(passed, sent);
        }
    }

    #[test]
    fn most_that_a_client_gathers_is_passed_and_a_flood_of_items_is_not() {
        let batch = |ops: usize| pb::WriteBatch {
            ops: vec![Default::default(); ops],
            ..Default::default()
        };
        let reads = |keys: usize| {
            Some(Kind::ReadMany(pb::ReadPoints { keys: vec![Bytes::new(); keys], at: 0 }))
        };
        let numbered = |ops: usize, numbers: usize| {
            let (batch, numbers) = (Some(batch(ops)), vec![0; numbers]);
            Some(Kind::NumberedWrite(pb::NumberedBatch { batch, numbers }))
        };
        // The shortest operation of a client has 7 bytes.
        assert!(is_passed(256, Some(Kind::Write(batch(GATHERED_BYTES_MAX / 7 / 256)))));
        assert!(is_passed(256, reads(READ_KEYS_MAX)));
        assert!(is_passed(1, numbered(BATCH_OPS_MAX, BATCH_OPS_MAX)));
        let transact = pb::Transact { batch: Some(batch(200_000)), skip_results: false };
        let part = |transactions| Some(Kind::TransactPart(pb::TransactPart { transactions }));
        let floods = [
            part(vec![transact.clone()]),
            part(vec![pb::Transact::default(); 200_000]),
            Some(Kind::Write(batch(200_000))),
            Some(Kind::Transact(transact)),
            numbered(200_000, 0),
            numbered(0, 2_500_000),
            reads(600_000),
        ];
        assert_eq!(floods.map(|body| is_passed(1, body)), [false; 7]);
        assert!(!is_passed(20_000, None));
    }
}
