//! `Watch` of the public API.

use super::call::{Malformed, read_between};
use super::kv_convert::{key_range, key_value};
use super::refusal::invalid;
use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::responses::ResponseStream;
use crate::streams::StreamMessage;
use crate::watches::{STREAMS_MAX, WatchSender};
use bytes::Bytes;
use isotherm_client::{
    Change, ChangeKind, Changes, Entry, ErrorKind, Watch, WatchOptions, WatchStart,
};
use isotherm_proto::v1 as pb;
use isotherm_types::limits::TEXT_BYTES_MAX;
use isotherm_types::{Key, Timestamp};
use prost::Message;
use std::time::Duration;
use tonic::Status;

/// The pause after an error that may pass.
const STALL_PAUSE: Duration = Duration::from_millis(200);

impl StreamMessage for pb::WatchResponse {
    type Error = Status;

    fn bytes(&self) -> usize {
        self.encoded_len()
    }
}

pub(super) fn options(request: pb::WatchRequest) -> Result<WatchOptions, Malformed> {
    let read = read_between(&request.start_key, &request.end_key);
    let malformed = |why| Malformed { uses: vec![read.clone()], why };
    let mut options =
        WatchOptions::new(key_range(request.start_key, request.end_key).map_err(malformed)?);
    options.start = match (request.after, request.snapshot) {
        (None, false) => WatchStart::Now,
        (None, true) => WatchStart::Snapshot,
        (Some(after), false) => WatchStart::After(Timestamp(after)),
        (Some(_), true) => {
            return Err(malformed(invalid(
                "a watch begins with a snapshot or after a timestamp: set only one",
            )));
        }
    };
    (options.until, options.coalesce) = (request.until.map(Timestamp), request.coalesce);
    (options.with_previous, options.keys_only) = (request.with_previous, request.keys_only);
    Ok(options)
}

/// Starts a watch, which ends when the stream is dropped.
pub(super) fn start(
    gateway: &Gateway,
    options: Authorized<WatchOptions>,
) -> Result<ResponseStream<pb::WatchResponse, Status>, GatewayError> {
    let (sender, stream) = WatchSender::open(&gateway.watches, gateway.stream_limits())?;
    let (pool, message_bytes) = (&gateway.pools.watches, gateway.pools.message_bytes(STREAMS_MAX));
    let watch = gateway.client.watch(options.into_inner()).within(pool, message_bytes);
    isotherm_task::spawn(async move {
        tokio::select! {
        () = send_all(watch, &sender) => {}
        () = sender.responses.closed() => {} }
    });
    Ok(stream)
}

async fn send_all(mut watch: Watch, sender: &WatchSender<pb::WatchResponse>) {
    loop {
        let message = match watch.next().await {
            Ok(Some(changes)) => response(changes),
            Ok(None) => return,
            Err(error)
                if matches!(
                    error.kind,
                    ErrorKind::Unavailable | ErrorKind::Unreachable | ErrorKind::Busy
                ) =>
            {
                tokio::time::sleep(STALL_PAUSE).await;
                let stalled = error.message.chars().take(TEXT_BYTES_MAX / 4).collect();
                pb::WatchResponse { stalled, ..pb::WatchResponse::default() }
            }
            Err(error) => return sender.responses.fail(GatewayError::from(error).into()).await,
        };
        let mut sending = std::pin::pin!(sender.send(message));
        let is_read = tokio::select! {
            biased;
            is_read = &mut sending => is_read,
            () = watch.give_way() => sending.await,
        };
        if !is_read {
            return;
        }
    }
}

fn response(Changes { changes, resolved, is_snapshot, .. }: Changes) -> pb::WatchResponse {
    let change = |Change { key, ts, kind, entry, previous, .. }| {
        let kind = match kind {
            ChangeKind::Put => pb::ChangeKind::Put,
            ChangeKind::Delete => pb::ChangeKind::Delete,
            ChangeKind::Expire => pb::ChangeKind::Expire,
        };
        // Copies, because an unread message would otherwise keep the whole pages of its changes.
        let copy = |row: Entry| {
            let row = key_value((Key::new(), row));
            pb::KeyValue { value: Bytes::copy_from_slice(&row.value), ..row }
        };
        let [row, previous] = [entry, previous].map(|row| row.map(copy));
        pb::Change {
            key: Key::copy_from_slice(&key),
            ts: ts.get(),
            kind: kind.into(),
            row,
            previous,
        }
    };
    let (changes, resolved) =
        (changes.into_iter().map(change).collect(), resolved.map(Timestamp::get));
    pb::WatchResponse { changes, resolved, is_snapshot, stalled: String::new() }
}
