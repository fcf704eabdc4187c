//! Reads and builds stored chunks in turns of the pacer, one at a time.

use super::space::has_capacity;
use crate::context::{Floor, Purpose, StoreContext, run_slice};
use crate::metrics as names;
use crate::replica::{OnDisk, Replica, Stored};
use isotherm_columns::Image;
use isotherm_pacer::{Account, Class, thread_time};
use isotherm_plan::batch::Field;
use isotherm_storage::{ChunkBuild, DataSnapshot, StorageError, StoredChunk};
use isotherm_types::KeyRange;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// The pause after a chunk could not be written, in rounds.
const FAILURE_ROUNDS: u32 = 60;

type Chunks = Vec<Arc<StoredChunk>>;

/// Each method returns `None` if its work has to wait for a later round.
pub(super) struct Builder {
    ctx: Arc<StoreContext>,
    account: Account,
    paused_until: Instant,
}

/// Blocking.
fn store(
    ctx: &StoreContext,
    mut build: ChunkBuild,
    images: &[Image],
) -> Result<Chunks, StorageError> {
    let bytes: usize = images.iter().flat_map(|image| &image.sections).map(Vec::len).sum();
    let Ok(_reserved) = ctx.disk.reserve(bytes as u64, Floor::Ample, Purpose::Write) else {
        return Ok(Vec::new());
    };
    images.iter().try_for_each(|image| build.add(&image.span, image.is_sparse, &image.sections))?;
    build.finish()
}

impl Builder {
    pub fn new(ctx: &Arc<StoreContext>) -> Self {
        Self {
            ctx: ctx.clone(),
            account: ctx.pacer.account(Class::Columns),
            paused_until: Instant::now(),
        }
    }

    fn note(&self, took: Duration) {
        self.ctx.column_build_micros.fetch_add(took.as_micros() as u64, Relaxed);
        metrics::histogram!(names::COLUMN_BUILD_SECONDS).record(took.as_secs_f64());
    }

    /// Runs `work` with a new snapshot.
    pub async fn read<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&DataSnapshot) -> Option<T> + Send + 'static,
    ) -> Option<T> {
        let data = self.ctx.data.clone();
        self.run(move || work(&data.snapshot())).await
    }

    pub async fn run<T: Send + 'static>(
        &mut self,
        work: impl FnOnce() -> Option<T> + Send + 'static,
    ) -> Option<T> {
        let timed = run_slice(&self.account, move |_| {
            let begun = thread_time();
            (work(), thread_time() - begun)
        });
        let (result, took) = timed.await.ok()?;
        self.note(took);
        result
    }

    /// Stores one chunk with the first rows of `span`.
    pub async fn build(
        &mut self,
        replica: &Arc<Replica>,
        span: &KeyRange,
        fields: &Arc<[Field]>,
    ) -> Option<Arc<StoredChunk>> {
        let build = self.begin(span, has_capacity).await?;
        // Checked after the begin, because a later delete of the rows ends the build.
        if !replica.has_lasting_rows() || !replica.descriptor().span.overlaps(span) {
            return None;
        }
        let (span, fields, budget) = (span.clone(), fields.clone(), self.ctx.columns.clone());
        let parse = move |snapshot: &DataSnapshot| {
            Some(Image::of_rows(&Stored::new(snapshot, &KeyRange::all()), &span, &fields, &budget))
        };
        // The span can reach into another range, so damage of rows is left to the scrub and to reads.
        let image = self.read(parse).await?.ok()?;
        self.finish(build, vec![image], "rows").await?.pop()
    }

    /// Replaces a chunk by some that contain its patches.
    pub async fn merge(&mut self, chunk: &Arc<StoredChunk>) -> Option<Chunks> {
        let build = self.begin(&chunk.span, |_| true).await?;
        let (chunk, budget) = (chunk.clone(), self.ctx.columns.clone());
        let merge = move |snapshot: &DataSnapshot| {
            let images = Image::of_patches(&OnDisk::new(snapshot.view(chunk.clone())?), &budget);
            if images.is_none() {
                chunk.discard();
            }
            images
        };
        let images = self.read(merge).await?;
        self.finish(build, images, "patches").await
    }

    /// Writers wait for the begin and for the end, so neither runs in a job that can be paused.
    async fn begin(
        &self,
        span: &KeyRange,
        is_allowed: fn(&StoreContext) -> bool,
    ) -> Option<ChunkBuild> {
        if Instant::now() < self.paused_until {
            return None;
        }
        self.account.wait_for_share().await;
        let (ctx, span) = (self.ctx.clone(), span.clone());
        isotherm_task::blocking(move || is_allowed(&ctx).then(|| ctx.data.chunks().begin(&span)))
            .await
            .ok()?
    }

    async fn finish(
        &mut self,
        build: ChunkBuild,
        images: Vec<Image>,
        source: &'static str,
    ) -> Option<Chunks> {
        if isotherm_task::is_simulated() {
            // Parsing takes no time there, so no write would ever meet a build.
            tokio::time::sleep(Duration::from_millis(1 << fastrand::u32(..9))).await;
        }
        let ctx = self.ctx.clone();
        let timed = isotherm_task::blocking(move || {
            let begun = thread_time();
            (store(&ctx, build, &images), thread_time() - begun)
        });
        let (stored, took) = timed.await.ok()?;
        self.account.charge(took);
        self.note(took);
        let pause = |error: &StorageError| {
            tracing::warn!(%error, "cannot store columns: totals read the rows in their place");
            self.paused_until = Instant::now() + self.ctx.tuning.round_interval() * FAILURE_ROUNDS;
        };
        let chunks = stored.inspect_err(pause).ok().filter(|chunks| !chunks.is_empty())?;
        metrics::counter!(names::COLUMN_BUILDS, "from" => source).increment(chunks.len() as u64);
        Some(chunks)
    }
}
