//! The chunks of a snapshot on the wire.
//!
//! Wire format, one message per chunk, each `[kind: u8][body]`: `HEADER` (bincode of [`Preamble`]), then
//! `SAFE_POINT` (of the sender, when it began to read: older versions may be missing), then for every file
//! `FILE` (column family), `DATA`…, `END` (CRC-32C of the file), then `DEDUP` (bincode of rows of deduplication
//! records)…, and `DONE` (the number of files). A stream that ends without `DONE` is discarded.

use super::SnapshotHeader;
use bytes::{BufMut, Bytes, BytesMut};
use isotherm_raft::types::{SnapshotMeta, Vote};
use serde::{Deserialize, Serialize};

pub(super) const HEADER: u8 = 1;
pub(super) const FILE: u8 = 2;
pub(super) const DATA: u8 = 3;
pub(super) const END: u8 = 4;
pub(super) const DEDUP: u8 = 5;
pub(super) const DONE: u8 = 6;
pub(super) const SAFE_POINT: u8 = 7;

/// First chunk of a snapshot: its metadata.
#[derive(Debug, Serialize, Deserialize)]
pub struct Preamble {
    /// Vote of the sender.
    pub vote: Vote,
    /// openraft's metadata of the snapshot.
    pub meta: SnapshotMeta,
    /// Descriptor and progress.
    pub header: SnapshotHeader,
}

/// One chunk.
pub fn chunk(kind: u8, body: &[u8]) -> Bytes {
    let mut bytes = BytesMut::with_capacity(body.len() + 1);
    bytes.put_u8(kind);
    bytes.put_slice(body);
    bytes.freeze()
}
