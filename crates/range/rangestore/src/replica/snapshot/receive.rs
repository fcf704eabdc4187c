//! Receives a snapshot: stages it on disk and has it installed.

use super::chunk::{DATA, DEDUP, DONE, END, FILE, HEADER, Preamble, SAFE_POINT};
use super::{SnapshotData, SnapshotHeader, StagedSnapshot, new_dir};
use crate::context::{Claim, Floor, Purpose, Shortage, StoreContext};
use crate::replica::{Instance, Replica};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use isotherm_codec as codec;
use isotherm_raft::SendError;
use isotherm_raft::types::{Snapshot, SnapshotResponse};
use isotherm_storage::{SnapshotCf, SnapshotFile};
use isotherm_types::{Fault, RangeDescriptor, RangeId, Timestamp};
use std::fs::File;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Files of one staged snapshot, of rows and of deduplication records each: 256 GiB at 16 MiB per file.
pub const STAGED_FILES_MAX: usize = 16 << 10;
/// Local replicas of absorbed ranges that one snapshot may replace.
pub const ABSORBED_REPLICAS_MAX: usize = 1024;

const SPACE_PAUSE: Duration = Duration::from_millis(100);

impl Replica {
    /// Receives a snapshot. `Ok` guarantees that it is installed.
    pub(crate) async fn serve_snapshot(
        self: &Arc<Self>,
        instance: &Instance,
        chunks: BoxStream<'static, Result<Bytes, SendError>>,
    ) -> Result<Bytes, String> {
        let _receiving = self.snapshots.receiving.read().await;
        if self.is_ending() {
            return Err("the replica has ended".into());
        }
        let received = self.until_end(receive(self, instance, chunks)).await;
        received.unwrap_or_else(|| Err("the replica has ended".into()))
    }
}

/// Receives a snapshot for `replica`: reserves its span, stages it on disk and installs it. `Ok` guarantees
/// that it is installed.
async fn receive(
    replica: &Arc<Replica>,
    instance: &Instance,
    mut chunks: BoxStream<'static, Result<Bytes, SendError>>,
) -> Result<Bytes, String> {
    let first = next(&mut chunks).await?;
    let body = first.strip_prefix(&[HEADER]).ok_or("a snapshot starts with its header")?;
    let preamble: Preamble = codec::decode(body).map_err(|e| e.to_string())?;
    let header = &preamble.header;
    if header.descriptor.id != replica.range {
        return Err("a snapshot of another range".into());
    }
    if header.descriptor.replica(replica.id).is_none() {
        // The leader has not applied the addition of this replica yet. Its next snapshot will contain it.
        return Err("the snapshot is from before this replica was added".into());
    }
    // A late release would take back the reservation of this snapshot.
    replica.wait_for_releases().await;
    // Done before anything is staged. A span that overlaps another range here is refused, and openraft sees a
    // transport error instead of a success.
    let spans = &replica.ctx.spans;
    let absorbed = AbsorbedReplicas::end(replica, &header.descriptor).await?;
    let reserved = spans.reserve_over(replica.range, &header.descriptor.span, &absorbed.ranges());
    if replica.ctx.faults.is_on(Fault::AckRejectedSnapshots) && reserved.is_err() {
        let response = SnapshotResponse::new(preamble.vote);
        return Ok(codec::encode(&response).into());
    }
    reserved.map_err(|e| e.to_string())?;
    let mut staging =
        Staging { replica: replica.clone(), absorbed, dir: None, is_installing: false };
    let dir = new_dir(&replica.ctx, "in").map_err(|e| e.to_string())?;
    staging.dir = Some(dir.clone());
    let mut chunks = within_disk_space(replica, chunks);
    let (staged, safe_point) = stage(header.clone(), dir, &mut chunks).await?;
    raise_safe_point(&replica.ctx, safe_point).await?;
    let snapshot =
        Snapshot { meta: preamble.meta, snapshot: SnapshotData::Staged(Box::new(staged)) };
    staging.is_installing = true;
    let response = instance.install_snapshot(preamble.vote, snapshot).await?;
    // It is installed, or openraft ignored it because it is not newer. In that case nothing else deletes the
    // files.
    staging.is_installing = false;
    let _ = isotherm_task::blocking(move || drop(staging)).await;
    Ok(codec::encode(&response).into())
}

/// Fails at the first chunk that does not fit on the disk. The size of a snapshot is not known in advance.
fn within_disk_space(
    replica: &Replica,
    chunks: BoxStream<'static, Result<Bytes, SendError>>,
) -> BoxStream<'static, Result<Bytes, SendError>> {
    let floor = if replica.expects_smaller_snapshot() { Floor::Margin } else { Floor::Growth };
    let ctx = replica.ctx.clone();
    chunks.and_then(move |chunk| admit_chunk(ctx.clone(), chunk, floor)).boxed()
}

async fn admit_chunk(
    ctx: Arc<StoreContext>,
    chunk: Bytes,
    floor: Floor,
) -> Result<Bytes, SendError> {
    loop {
        match ctx.disk.reserve(chunk.len() as u64, floor, Purpose::Write).map(drop) {
            Ok(()) => return Ok(chunk),
            Err(Shortage::Passing) => tokio::time::sleep(SPACE_PAUSE).await,
            Err(Shortage::Lasting(_)) => {
                return Err(SendError::Refused("the snapshot does not fit on the disk".into()));
            }
        }
    }
}

/// Reserved span and staged files of an incoming snapshot. Dropping it releases both: the replica then has
/// its old span, which overlaps no other. During the install it releases nothing, because the install
/// continues even if its caller is gone, and needs the files after an interruption.
struct Staging {
    replica: Arc<Replica>,
    absorbed: AbsorbedReplicas,
    dir: Option<PathBuf>,
    is_installing: bool,
}

impl Drop for Staging {
    fn drop(&mut self) {
        if self.is_installing {
            return;
        }
        if let Some(dir) = &self.dir {
            // A completed install has deleted it already.
            let _ = std::fs::remove_dir_all(dir);
        }
        // Under the lock of the state, because a split changes spans and descriptor together.
        if let Some(state) = self.replica.state.try_lock() {
            return self.replica.ctx.spans.restore(self.replica.range, &state.descriptor.span);
        }
        let (replica, absorbed) = (self.replica.clone(), std::mem::take(&mut self.absorbed));
        let release = async move {
            let _claimed = absorbed;
            let state = replica.state.lock().await;
            replica.ctx.spans.restore(replica.range, &state.descriptor.span);
        };
        self.replica.ctx.tasks.spawn(self.replica.snapshots.releases.track_future(release));
    }
}

/// Local replicas whose range the sender's range has absorbed. The snapshot contains the current state of
/// their rows. They are ended, and claimed until the snapshot is installed or discarded. Their own rows stay
/// until then: without the snapshot, this replica applies the merge from its log and needs them.
#[derive(Default)]
struct AbsorbedReplicas {
    replicas: Vec<(Arc<Replica>, Claim)>,
}

impl AbsorbedReplicas {
    async fn end(replica: &Replica, by: &RangeDescriptor) -> Result<Self, String> {
        let host = replica.host().ok_or("the store is ending")?;
        let mut replicas = Vec::new();
        let all = host.superseded_by(by);
        check_absorbed_count(all.len())?;
        for absorbed in all {
            let claim = replica.ctx.claims.take(absorbed.range);
            let claim = claim.ok_or("a merged range is being created or destroyed here")?;
            tracing::info!(range_id = %absorbed.range, by = %by.id, "replica ended: receiving a snapshot of the range that absorbed its range");
            absorbed.end().await;
            replicas.push((absorbed, claim));
        }
        Ok(Self { replicas })
    }

    fn ranges(&self) -> Vec<RangeId> {
        self.replicas.iter().map(|(replica, _)| replica.range).collect()
    }
}

/// Raises the local safe point before the install, so that no read misses versions that the sender had
/// dropped.
async fn raise_safe_point(ctx: &Arc<StoreContext>, to: Timestamp) -> Result<(), String> {
    let ctx = ctx.clone();
    let raised = isotherm_task::blocking(move || ctx.safe_point.raise(to)).await;
    raised.map_err(|e| e.to_string())?.map_err(|e| e.to_string())
}

async fn next(chunks: &mut BoxStream<'static, Result<Bytes, SendError>>) -> Result<Bytes, String> {
    match chunks.next().await {
        Some(Ok(chunk)) => Ok(chunk),
        Some(Err(error)) => Err(error.to_string()),
        None => Err("the snapshot ended early".into()),
    }
}

/// Limits the files of one kind, because the install marker lists all of them.
fn check_file_count(so_far: usize) -> Result<(), String> {
    if so_far < STAGED_FILES_MAX {
        return Ok(());
    }
    Err(format!("a snapshot has more than {STAGED_FILES_MAX} files of one kind"))
}

/// Limits the absorbed replicas, because the install marker lists them too.
fn check_absorbed_count(count: usize) -> Result<(), String> {
    if count <= ABSORBED_REPLICAS_MAX {
        return Ok(());
    }
    // Meanwhile the meta service has them destroyed one by one.
    Err(format!("{count} ranges that were absorbed are still here"))
}

/// Runs `work` on a staged file where it may block.
async fn write<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, String> {
    let written = isotherm_task::blocking(work).await.map_err(|e| e.to_string())?;
    written.map_err(|e| format!("staging a snapshot failed: {e}"))
}

pub(super) async fn stage(
    header: SnapshotHeader,
    dir: PathBuf,
    chunks: &mut BoxStream<'static, Result<Bytes, SendError>>,
) -> Result<(StagedSnapshot, Timestamp), String> {
    let applied = header.applied.checked().map_err(|e| e.to_string())?;
    let header = SnapshotHeader { applied, ..header };
    let mut staged =
        StagedSnapshot { header, dir: dir.clone(), files: Vec::new(), dedup_files: Vec::new() };
    let mut open: Option<(File, SnapshotFile, u32)> = None;
    let mut safe_point = None;
    loop {
        let chunk = next(chunks).await?;
        let (kind, body) = chunk.split_first().ok_or("an empty chunk")?;
        match (*kind, open.take()) {
            (SAFE_POINT, None) if staged.files.is_empty() => {
                safe_point = Some(codec::decode(body).map_err(|e| e.to_string())?);
            }
            (FILE, None) => {
                let cf = body.first().copied().and_then(SnapshotCf::from_u8);
                let cf = cf.ok_or("a file of an unknown column family")?;
                let path = dir.join(format!("{:06}.sst", staged.files.len()));
                let to_create = path.clone();
                let file = write(move || File::create(to_create)).await?;
                open = Some((file, SnapshotFile { cf, path, bytes: 0 }, 0));
            }
            (DATA, Some((mut file, mut entry, crc))) => {
                entry.bytes += body.len() as u64;
                let crc = crc32c::crc32c_append(crc, body);
                let body = chunk.slice(1..);
                let file = write(move || file.write_all(&body).map(|()| file)).await?;
                open = Some((file, entry, crc));
            }
            (END, Some((file, entry, crc))) => {
                check_file_count(staged.files.len())?;
                if body != crc.to_be_bytes() {
                    return Err("a file of the snapshot was damaged in transit".into());
                }
                write(move || file.sync_all()).await?;
                staged.files.push(entry);
            }
            (DEDUP, None) => {
                check_file_count(staged.dedup_files.len())?;
                let path = dir.join(format!("{:06}.rows", staged.dedup_files.len()));
                let (body, to_create) = (chunk.slice(1..), path.clone());
                write(move || {
                    let mut file = File::create(to_create)?;
                    file.write_all(&body)?;
                    file.sync_all()
                })
                .await?;
                staged.dedup_files.push(path);
            }
            (DONE, None) => {
                if body != (staged.files.len() as u32).to_be_bytes() {
                    return Err("files of the snapshot are missing".into());
                }
                write(move || File::open(dir)?.sync_all()).await?;
                let safe_point = safe_point.ok_or("the snapshot names no safe point")?;
                return Ok((staged, safe_point));
            }
            (kind, _) => return Err(format!("chunk {kind} is out of place")),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::context::StoreTuning;
    use crate::testing::Cluster;
    use isotherm_types::KeyRange;

    #[tokio::test]
    async fn failed_snapshot_releases_its_span_when_the_state_is_unlocked() {
        let cluster = Cluster::start(1, StoreTuning::default()).await;
        let range = cluster.seed(&[("", "m")]).await[0].id;
        let replica = cluster.store(1).replica(range).unwrap();
        let owners = || replica.ctx.spans.owners(&KeyRange::point(b"z"));
        replica.ctx.spans.reserve(range, &KeyRange::all()).unwrap();
        {
            let (_state, absorbed) = (replica.state.lock().await, AbsorbedReplicas::default());
            drop(Staging { replica: replica.clone(), absorbed, dir: None, is_installing: false });
            assert_eq!(owners(), [range]);
        }
        replica.wait_for_snapshots().await;
        assert_eq!(owners(), []);
        cluster.stop().await;
    }

    #[test]
    fn one_file_too_many_is_refused() {
        assert!(check_file_count(STAGED_FILES_MAX - 1).is_ok(), "the last one");
        let refused = check_file_count(STAGED_FILES_MAX);
        assert!(refused.is_err_and(|why| why.contains("more than 16384 files")));
    }

    #[test]
    fn one_absorbed_range_too_many_is_refused() {
        assert!(
            check_absorbed_count(ABSORBED_REPLICAS_MAX).is_ok(),
            "the marker can list this many"
        );
        let refused = check_absorbed_count(ABSORBED_REPLICAS_MAX + 1);
        assert!(refused.is_err_and(|why| why.starts_with("1025 ranges")));
    }
}
