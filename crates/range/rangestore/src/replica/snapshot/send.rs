//! Exports the rows of a range and sends them.

use super::chunk::{DATA, DEDUP, DONE, END, FILE, HEADER, Preamble, SAFE_POINT, chunk};
use super::{DedupRecord, Outgoing, SnapshotData, SnapshotHeader, new_dir};
use crate::context::{Floor, StoreContext, StoreMethod};
use crate::metrics as names;
use crate::replica::catch_up::CatchUps;
use crate::replica::{Host, Replica};
use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use isotherm_codec as codec;
use isotherm_raft::network::SnapshotSender;
use isotherm_raft::types::{SnapshotMeta, Vote};
use isotherm_raft::{FrameHeader, SendError};
use isotherm_rangestate::state::AppliedState;
use isotherm_storage::{DataSnapshot, SnapshotFile};
use isotherm_types::limits::{SNAPSHOT_CHUNK_BYTES, transfer_time};
use isotherm_types::{NodeId, RangeId, ReplicaId, Timestamp};
use std::io::{self, Read};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio_stream::wrappers::ReceiverStream;

/// Chunks that are read ahead of the network. Limits the memory that a snapshot takes.
const CHUNKS_AHEAD: usize = 4;
/// More chunks than any snapshot of a simulation has.
const CHUNKS_MAX: usize = 1 << 20;
/// Size of the exported files on a disk without free space.
const FILE_BYTES_MIN: u64 = 256 << 10;
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// Produces the chunks of outgoing snapshots.
pub struct SnapshotSource {
    ctx: Arc<StoreContext>,
    host: Weak<dyn Host>,
    catch_ups: Arc<CatchUps>,
}

impl SnapshotSource {
    /// Creates the source for the snapshots of `replica`.
    pub fn new(replica: &Replica) -> Self {
        Self {
            ctx: replica.ctx.clone(),
            host: replica.host.clone(),
            catch_ups: replica.snapshots.catch_ups.clone(),
        }
    }
}

impl SnapshotSender for SnapshotSource {
    type SnapshotData = SnapshotData;
    type SnapshotSlot = (OwnedSemaphorePermit, ReplicaId);

    fn admit(
        &self,
        to: NodeId,
        header: FrameHeader,
    ) -> BoxFuture<'static, Result<Self::SnapshotSlot, SendError>> {
        let ctx = self.ctx.clone();
        let replica = self.host.upgrade().and_then(|host| host.neighbour(header.range));
        let is_interim = replica.is_some_and(|replica| replica.is_interim());
        Box::pin(async move {
            if is_interim {
                return Err(SendError::Refused("an interim leader sends only its log".into()));
            }
            Ok((reserve_slots(&ctx, to, header).await?, header.to_replica))
        })
    }

    fn extra_time(&self, data: &SnapshotData) -> Duration {
        let SnapshotData::Outgoing(outgoing) = data else { return Duration::ZERO };
        transfer_time(outgoing.data.approximate_size(&outgoing.header.descriptor.span))
    }

    fn chunks(
        &self,
        (slot, follower): Self::SnapshotSlot,
        vote: Vote,
        meta: SnapshotMeta,
        data: SnapshotData,
    ) -> io::Result<BoxStream<'static, Bytes>> {
        let SnapshotData::Outgoing(outgoing) = data else {
            return Err(io::Error::other("only the current snapshot can be sent"));
        };
        let Outgoing { header, data } = *outgoing;
        let bytes = data.approximate_size(&header.descriptor.span);
        let sent = self.catch_ups.begin(follower, header.applied.index(), bytes);
        let preamble = Preamble { vote, meta, header };
        // In a simulation nothing is read until all chunks are there.
        let ahead = if isotherm_task::is_simulated() { CHUNKS_MAX } else { CHUNKS_AHEAD };
        let (sender, chunks) = mpsc::channel(ahead);
        let (ctx, host) = (self.ctx.clone(), self.host.clone());
        isotherm_task::blocking(move || {
            // Occupied until the last file is read and deleted.
            let _slot = slot;
            let dir = new_dir(&ctx, "out");
            let sent = dir.and_then(|dir| {
                let export = Export { ctx: &ctx, host: &host, sender: &sender, sent: &sent };
                let sent = export.run(&dir, &preamble, &data);
                let _ = std::fs::remove_dir_all(&dir);
                sent
            });
            if let Err(error) = sent {
                // The stream ends without `DONE`, so the receiver discards it. A receiver that is down, or
                // busy with other snapshots, is tried again and again: no reason for a warning.
                if error.kind() == io::ErrorKind::BrokenPipe {
                    tracing::debug!(error = %error, "a snapshot was not accepted");
                } else {
                    tracing::warn!(error = %error, "a snapshot was not sent completely");
                }
            }
        });
        Ok(ReceiverStream::new(chunks).boxed())
    }
}

/// Reserves slots on both sides for a snapshot to the replica that `header` addresses, so that no snapshot is
/// produced that the receiver would refuse.
async fn reserve_slots(
    ctx: &StoreContext,
    to: NodeId,
    header: FrameHeader,
) -> Result<OwnedSemaphorePermit, SendError> {
    let slot = ctx.snapshots_out.clone().try_acquire_owned();
    let slot = slot.map_err(|_| SendError::Refused("other snapshots are being sent".into()))?;
    let FrameHeader { range, from_replica, to_replica, .. } = header;
    let header = StoreMethod::SnapshotSlot.between(range, from_replica, to_replica);
    ctx.sender.call(to, header, Bytes::new(), CALL_TIMEOUT).await?;
    Ok(slot)
}

/// Exports one snapshot into chunks. Blocking.
struct Export<'a> {
    ctx: &'a StoreContext,
    host: &'a Weak<dyn Host>,
    sender: &'a mpsc::Sender<Bytes>,
    /// Bytes so far.
    sent: &'a AtomicU64,
}

impl Export<'_> {
    fn send(&self, kind: u8, body: &[u8]) -> io::Result<()> {
        let closed = || io::Error::new(io::ErrorKind::BrokenPipe, "the receiver closed the stream");
        match self.sender.try_send(chunk(kind, body)) {
            Ok(()) => {}
            Err(TrySendError::Full(chunk)) => {
                self.sender.blocking_send(chunk).map_err(|_| closed())?;
            }
            Err(TrySendError::Closed(_)) => return Err(closed()),
        }
        self.sent.fetch_add(body.len() as u64, Ordering::Relaxed);
        metrics::counter!(names::SNAPSHOT_SENT_BYTES).increment(body.len() as u64);
        Ok(())
    }

    /// Sends all chunks. Files are made in `dir`, one at a time.
    fn run(&self, dir: &Path, preamble: &Preamble, data: &DataSnapshot) -> io::Result<()> {
        let SnapshotHeader { descriptor, applied } = &preamble.header;
        // A full node must still be able to give its replicas away.
        let affordable = (self.ctx.disk.above(Floor::Collection) / 8).max(FILE_BYTES_MIN);
        let file_bytes = self.ctx.tuning.snapshot_file_bytes.min(affordable);
        let export = data.export(&descriptor.span, dir, file_bytes);
        // Read after the iterators were created: the versions that they lack were dropped at this safe point
        // or a lower one.
        let safe_point = self.ctx.safe_point.get();
        self.send(HEADER, &codec::encode(preamble))?;
        self.send(SAFE_POINT, &codec::encode(&safe_point))?;
        let mut files = 0u32;
        for file in export {
            let file = file.map_err(|error| self.read_failed(descriptor.id, error))?;
            self.send_file(&file)?;
            std::fs::remove_file(&file.path)?;
            files += 1;
        }
        self.send_results(descriptor.id, applied, data)?;
        self.send(DONE, &files.to_be_bytes())
    }

    fn read_failed(&self, range: RangeId, error: isotherm_storage::StorageError) -> io::Error {
        let replica = self.host.upgrade().and_then(|host| host.neighbour(range));
        replica.inspect(|replica| replica.disk_failed(&error));
        io::Error::other(error)
    }

    fn send_file(&self, file: &SnapshotFile) -> io::Result<()> {
        self.send(FILE, &[file.cf as u8])?;
        let mut reader = std::fs::File::open(&file.path)?;
        let (mut buffer, mut crc) = (vec![0; SNAPSHOT_CHUNK_BYTES], 0);
        loop {
            let n = reader.read(&mut buffer)?;
            if n == 0 {
                break;
            }
            crc = crc32c::crc32c_append(crc, &buffer[..n]);
            let now = Instant::now();
            let start = self.ctx.snapshot_rate_limiter.lock().reserve(n, now);
            if start > now {
                isotherm_task::pause_thread(start - now);
            }
            self.send(DATA, &buffer[..n])?;
        }
        self.send(END, &crc.to_be_bytes())
    }

    /// Sends the deduplication records that `range` consults.
    fn send_results(
        &self,
        range: RangeId,
        applied: &AppliedState,
        data: &DataSnapshot,
    ) -> io::Result<()> {
        let memory = &applied.memory;
        let own = (range, Timestamp::MAX);
        let mut records: Vec<DedupRecord> = Vec::new();
        let mut bytes = 0;
        for (origin, upto) in memory.origins.iter().map(|o| (o.range, o.upto)).chain([own]) {
            for row in data.dedup_rows(origin, memory.floor) {
                let (ts, row) = row.map_err(|error| self.read_failed(range, error))?;
                if ts > upto {
                    break;
                }
                bytes += row.len();
                records.push((origin, ts, row));
                if bytes > SNAPSHOT_CHUNK_BYTES {
                    self.send(DEDUP, &codec::encode(&std::mem::take(&mut records)))?;
                    bytes = 0;
                }
            }
        }
        self.send(DEDUP, &codec::encode(&records))
    }
}
