//! Sends and receives a snapshot of the meta service's state: a head, then the state in chunks.

use crate::entry_codec::{decode_message, encode_message};
use crate::network::SnapshotSender;
use crate::sender::{FrameHeader, SendError};
use crate::types::{Snapshot, SnapshotMeta, Vote};
use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use isotherm_types::NodeId;
use isotherm_types::limits::SNAPSHOT_CHUNK_BYTES;
use serde::{Deserialize, Serialize};
use std::io;

/// Maximum size of a state machine that is kept in memory, in bytes. It is stored as one record, and a record
/// has less than 4 GiB.
pub const STATE_BYTES_MAX: usize = 2 << 30;

/// First chunk of a snapshot.
#[derive(Serialize, Deserialize)]
pub struct Head {
    /// Vote of the leader that sends the snapshot.
    pub vote: Vote,
    /// Last log id and membership of the snapshot.
    pub meta: SnapshotMeta,
    /// Size of the state in the following chunks.
    pub state_bytes: u64,
}

/// Splits snapshots into chunks.
pub(super) struct WholeSnapshots;

impl SnapshotSender for WholeSnapshots {
    type SnapshotData = Bytes;
    /// Not limited: the snapshot is in memory anyway, and a process has only one such group.
    type SnapshotSlot = ();

    fn admit(&self, _: NodeId, _: FrameHeader) -> BoxFuture<'static, Result<(), SendError>> {
        Box::pin(async { Ok(()) })
    }

    fn chunks(
        &self,
        (): (),
        vote: Vote,
        meta: SnapshotMeta,
        state: Bytes,
    ) -> io::Result<BoxStream<'static, Bytes>> {
        let head = encode_message(&Head { vote, meta, state_bytes: state.len() as u64 });
        let cut = |mut rest: Bytes| {
            (!rest.is_empty()).then(|| (rest.split_to(rest.len().min(SNAPSHOT_CHUNK_BYTES)), rest))
        };
        let body =
            stream::iter(std::iter::successors(cut(state), move |(_, rest)| cut(rest.clone())));
        let head = stream::once(std::future::ready(Bytes::from(head)));
        Ok(head.chain(body.map(|(chunk, _)| chunk)).boxed())
    }
}

/// Assembles a snapshot from its chunks.
pub(super) async fn collect(
    mut chunks: BoxStream<'static, Result<Bytes, SendError>>,
) -> Result<(Vote, Snapshot<Bytes>), String> {
    let head = chunks.next().await.ok_or("the snapshot is empty")?.map_err(|e| e.to_string())?;
    let head: Head = decode_message(&head).map_err(|e| e.to_string())?;
    if head.state_bytes > STATE_BYTES_MAX as u64 {
        return Err(format!(
            "a state of {} bytes is larger than {STATE_BYTES_MAX}",
            head.state_bytes
        ));
    }
    let mut state = BytesMut::new();
    while let Some(chunk) = chunks.next().await {
        state.extend_from_slice(&chunk.map_err(|e| e.to_string())?);
        if state.len() as u64 > head.state_bytes {
            return Err("the snapshot is longer than announced".into());
        }
    }
    if (state.len() as u64) < head.state_bytes {
        return Err("the snapshot ended early".into());
    }
    Ok((head.vote, Snapshot { meta: head.meta, snapshot: state.freeze() }))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Error of a snapshot that announces `state_bytes` and ends after its head.
    async fn error_for(state_bytes: usize) -> String {
        let (vote, meta) = (Vote::new(1, 1), SnapshotMeta::default());
        let head = encode_message(&Head { vote, meta, state_bytes: state_bytes as u64 });
        let chunks = stream::iter([Ok(Bytes::from(head))]).boxed();
        collect(chunks).await.map(drop).unwrap_err()
    }

    #[tokio::test]
    async fn too_large_state_is_refused_before_it_is_received() {
        assert!(error_for(STATE_BYTES_MAX).await.contains("ended early"), "the size is accepted");
        assert!(error_for(STATE_BYTES_MAX + 1).await.contains("is larger than"));
    }
}
