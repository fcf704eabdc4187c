//! Keeps chunks on disk for the rows that queries read, on leaders and followers alike.

use super::builder::Builder;
use super::space::{has_capacity, is_at_limit};
use crate::context::StoreContext;
use crate::metrics as names;
use crate::replica::{OnDisk, Replica, Stored};
use crate::store::replica_table::ReplicaTable;
use foldhash::HashMap;
use isotherm_columns::{Want, equals_rows, lacks_fields};
use isotherm_plan::batch::Field;
use isotherm_storage::{DataSnapshot, DropReason, PatchCount, StoredChunk};
use isotherm_types::{ClusterVersion, KeyRange, RangeId};
use std::cmp::Reverse;
use std::hash::BuildHasher;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Most merges in a round, and most builds. They are counted separately, so that neither holds up the other.
const STEPS_MAX: usize = 64;
/// Number of looks at the fields of a chunk that count as one build.
const LOOKS_PER_STEP: usize = 16;
/// A chunk is merged once it has patches for this part of a full chunk …
const MERGED_PART: usize = 8;
/// … and the first patch has this age in rounds. A busy chunk would otherwise be written all the time.
const MERGE_ROUNDS_MIN: u32 = 10;
/// Age in rounds (50 minutes) at which a single patch causes a merge. That removes deleted values.
const MERGE_ROUNDS_MAX: u32 = 3000;
/// The shorter limit for the chunks of an earlier process, whose patches have an unknown age.
const INHERITED_ROUNDS_MAX: u32 = 600;
/// A chunk whose merge is still missing after an hour is dropped.
const PATCH_ROUNDS_MAX: u32 = 3600;
/// Rounds between two comparisons of a chunk with its rows.
const SAMPLE_ROUNDS: u32 = 10;
/// Rounds until a replica that has lost a few chunks is reported as incomplete, and until a failed build is tried again.
const GRACE_ROUNDS: u32 = 3;
const HOUR: Duration = Duration::from_secs(3600);
/// A start forgets what was wanted, so all chunks count as wanted for this long.
const WANTED_AFTER_START: Duration = HOUR.saturating_mul(24);
/// Time for which a chunk stays after it was last wanted, unless it is written.
const UNWANTED_MAX: Duration = HOUR.saturating_mul(6 * 24);

/// What the keeper remembers of a chunk.
struct Notes {
    chunk: Arc<StoredChunk>,
    wanted_until: Instant,
    patched_since: Option<Instant>,
    is_inherited: bool,
    /// The hashes of the sets of wanted fields that it was found to have.
    fields: Vec<u64>,
}

/// A replica that lacks chunks.
#[derive(Clone, Copy)]
struct Lack {
    since: Instant,
    retry_at: Instant,
}

/// Builds, merges, checks and drops the stored chunks of a node.
pub struct ColumnKeeper {
    ctx: Arc<StoreContext>,
    replicas: Arc<ReplicaTable>,
    builder: Builder,
    interval: Duration,
    /// By the id of their chunk.
    notes: HashMap<u64, Notes>,
    /// The work that this round may still do, in looks.
    steps: usize,
    lacking: HashMap<RangeId, Lack>,
    has_capacity: bool,
    sampled_at: Instant,
}

impl ColumnKeeper {
    /// Keeps the chunks of `replicas`.
    pub fn new(ctx: &Arc<StoreContext>, replicas: &Arc<ReplicaTable>) -> Self {
        Self {
            ctx: ctx.clone(),
            replicas: replicas.clone(),
            builder: Builder::new(ctx),
            interval: ctx.tuning.round_interval(),
            notes: HashMap::default(),
            steps: 0,
            lacking: HashMap::default(),
            has_capacity: true,
            sampled_at: Instant::now(),
        }
    }

    /// Runs until the store stops.
    pub async fn run(mut self) {
        let stop = self.ctx.stop.clone();
        let rounds = async {
            tokio::time::sleep(self.interval).await;
            for chunk in self.ctx.data.chunks().list(&KeyRange::all()) {
                self.remember(chunk, Instant::now() + WANTED_AFTER_START, None);
            }
            self.notes.values_mut().for_each(|notes| notes.is_inherited = true);
            loop {
                self.drop_useless().await;
                let has_more = self.merge_patches().await | self.cover_replicas().await;
                self.check_sample().await;
                if !has_more {
                    tokio::time::sleep(self.interval).await;
                }
            }
        };
        stop.run_until_cancelled(rounds).await;
    }

    fn remember(&mut self, chunk: Arc<StoredChunk>, wanted_until: Instant, fields: Option<u64>) {
        self.notes.insert(
            chunk.id,
            Notes {
                chunk,
                wanted_until,
                patched_since: None,
                is_inherited: false,
                fields: Vec::from_iter(fields),
            },
        );
    }

    /// The chunks whose notes are selected, in key order.
    fn select(&self, is_selected: impl Fn(&Notes) -> bool) -> Vec<Arc<StoredChunk>> {
        let selected =
            self.notes.values().filter(|notes| is_selected(notes) && !notes.chunk.is_gone());
        let mut chunks = Vec::from_iter(selected.map(|notes| notes.chunk.clone()));
        chunks.sort_by(|a, b| a.span.start().cmp(b.span.start()));
        chunks
    }

    async fn drop_useless(&mut self) {
        let (now, mut useless) = (Instant::now(), Vec::new());
        let needs_capacity = !self.lacking.is_empty() && is_at_limit(&self.ctx);
        // A chunk is unlisted for a moment if dropping it fails, but the store still refers to it then.
        self.notes.retain(|_, notes| Arc::strong_count(&notes.chunk) > 1);
        for Notes { chunk, wanted_until, patched_since, .. } in self.notes.values_mut() {
            if patched_since.is_none() && chunk.may_have_patches() && chunk.patches().is_some() {
                *patched_since = Some(now);
            }
            let why = match *patched_since {
                _ if chunk.is_gone() => continue,
                _ if chunk.is_unusable() => DropReason::Unusable,
                Some(since) if now > since + self.interval * PATCH_ROUNDS_MAX => DropReason::Behind,
                since if now > *wanted_until + since.map_or(UNWANTED_MAX, |_| HOUR) => {
                    DropReason::Unused
                }
                _ if needs_capacity && now > *wanted_until + HOUR => DropReason::NoSpace,
                _ => continue,
            };
            useless.push((why, chunk.clone()));
        }
        useless.sort_by_key(|(why, chunk)| (*why as u8, chunk.span.start().clone()));
        for alike in useless.chunk_by(|a, b| a.0 == b.0) {
            let (why, store) = (alike[0].0, self.ctx.data.chunks().clone());
            let chunks = Vec::from_iter(alike.iter().map(|(_, chunk)| chunk.clone()));
            // After an error the next round finds them again.
            let dropped = isotherm_task::blocking(move || store.drop_chunks(&chunks, why)).await;
            if why == DropReason::Unusable && matches!(dropped, Ok(Ok(()))) {
                tracing::warn!(
                    chunks = alike.len(),
                    "stored columns are damaged or have another format: they are rebuilt from the rows"
                );
            }
        }
    }

    fn is_merge_due(&self, notes: &Notes, now: Instant) -> bool {
        let (Some(since), full) = (notes.patched_since, self.ctx.tuning.column_chunk_rows) else {
            return false;
        };
        let PatchCount { rows, bytes } = notes.chunk.patches().unwrap_or_default();
        let is_older = |rounds| now >= since + self.interval * rounds;
        rows > full as u64
            || bytes >= PatchCount::BYTES_MAX / 4
            || (rows >= full.div_ceil(MERGED_PART) as u64 && is_older(MERGE_ROUNDS_MIN))
            || is_older(if notes.is_inherited { INHERITED_ROUNDS_MAX } else { MERGE_ROUNDS_MAX })
    }

    /// Merges the chunks with the most patches. Returns whether more of them wait.
    async fn merge_patches(&mut self) -> bool {
        let (now, mut done) = (Instant::now(), 0);
        let mut due =
            self.select(|notes| notes.chunk.patches().is_none() || self.is_merge_due(notes, now));
        due.sort_by_cached_key(|chunk| Reverse(chunk.patches().unwrap_or_default().bytes));
        for chunk in due.iter().take(STEPS_MAX) {
            done += usize::from(self.merge_if_due(chunk, now).await.is_some());
        }
        due.len() > STEPS_MAX && done > 0
    }

    async fn merge_if_due(&mut self, chunk: &Arc<StoredChunk>, now: Instant) -> Option<()> {
        // Many writes can be those of one hot key.
        let own = chunk.clone();
        let count = move |rows: &DataSnapshot| {
            rows.view(own.clone())?.count_patches().inspect_err(|_| own.discard()).ok()
        };
        self.builder.read(count).await?;
        let notes = self.notes.get(&chunk.id)?;
        if self.is_merge_due(notes, now) {
            let wanted_until = notes.wanted_until;
            for successor in self.builder.merge(chunk).await? {
                self.remember(successor, wanted_until, None);
            }
        }
        Some(())
    }

    /// Builds what the replicas lack, one replica after the other. Returns whether more builds wait.
    async fn cover_replicas(&mut self) -> bool {
        if self.ctx.cluster_version() < ClusterVersion::STORED_COLUMNS {
            return false;
        }
        let mut replicas =
            self.replicas.select(|of| of.has_stored_columns() || !of.wanted_columns().is_empty());
        // A complete replica lacks little, and should stay complete.
        replicas.sort_by_key(|replica| (!replica.has_stored_columns(), replica.range));
        self.steps = STEPS_MAX * LOOKS_PER_STEP;
        let earlier = std::mem::take(&mut self.lacking);
        for replica in &replicas {
            let (wanted, now) = (Want::join(&replica.wanted_columns()), Instant::now());
            let lack =
                earlier.get(&replica.range).copied().unwrap_or(Lack { since: now, retry_at: now });
            self.lacking.insert(replica.range, lack);
            let is_able = !wanted.is_empty() && replica.has_lasting_rows();
            let mut is_complete = is_able;
            for (span, fields) in &wanted {
                is_complete &= self.cover(replica, span, fields).await.is_some();
            }
            if is_complete {
                self.lacking.remove(&replica.range);
            } else if is_able && lack.since.elapsed() < self.interval * GRACE_ROUNDS {
                continue;
            }
            replica.covered_columns.set(if is_complete { wanted } else { Vec::new() });
            replica.set_has_stored_columns(is_complete);
        }
        self.report(replicas.len()).await;
        self.steps == 0 && self.has_capacity
    }

    /// Says how many of the `queried` replicas lack chunks, and warns when that will last.
    async fn report(&mut self, queried: usize) {
        let (incomplete, ctx) = (self.lacking.len(), self.ctx.clone());
        for (state, count) in [("stored", queried - incomplete), ("incomplete", incomplete)] {
            metrics::gauge!(names::COLUMN_REPLICAS, "state" => state).set(count as f64);
        }
        // Otherwise the operator knows.
        let is_expected = ctx.tuning.column_disk_bytes > 0
            && ctx.tuning.column_memory_bytes > 0
            && !ctx.data.chunks().is_damaged();
        let has_capacity = incomplete == 0
            || isotherm_task::blocking(move || has_capacity(&ctx)).await.unwrap_or(true);
        if std::mem::replace(&mut self.has_capacity, has_capacity) && !has_capacity && is_expected {
            tracing::warn!(
                replicas = incomplete,
                "there is no room to store columns, so totals scan after a failover: free disk space, or raise --column-disk-bytes and --column-memory-bytes"
            );
        }
    }

    /// Sees to it that chunks with the `fields` cover `span`. `None` if they do not yet.
    async fn cover(
        &mut self,
        replica: &Arc<Replica>,
        span: &KeyRange,
        fields: &Arc<[Field]>,
    ) -> Option<()> {
        let hasher = foldhash::quality::FixedState::default();
        let hash = fields.iter().fold(0, |all, field| all ^ hasher.hash_one(field));
        let (chunks, now) = (self.ctx.data.chunks().list(span), Instant::now());
        for chunk in &chunks {
            self.notes.entry(chunk.id).and_modify(|notes| notes.wanted_until = now);
        }
        let (mut chunks, mut reached) = (chunks.iter().peekable(), span.start());
        while let Some(chunk) = chunks.next() {
            if reached < chunk.span.start() {
                let gap = KeyRange::new(reached.clone(), chunk.span.start().clone()).ok()?;
                self.build(replica, gap, fields, hash).await?;
            }
            // Otherwise a queue would leave ever more empty chunks.
            let joined = chunks.next_if(|next| chunk.is_sparse && next.is_sparse);
            let last = joined.unwrap_or(chunk);
            if joined.is_some() || self.lacks(chunk, fields, hash).await? {
                self.build(replica, chunk.span.hull(&last.span), fields, hash).await?;
            }
            reached = last.span.end();
            if reached.is_empty() || !span.is_before_end(reached) {
                return Some(());
            }
        }
        self.build(replica, KeyRange::new(reached.clone(), span.end().clone()).ok()?, fields, hash)
            .await
    }

    async fn lacks(
        &mut self,
        chunk: &Arc<StoredChunk>,
        fields: &Arc<[Field]>,
        hash: u64,
    ) -> Option<bool> {
        let notes = self.notes.get_mut(&chunk.id)?;
        if notes.fields.contains(&hash) {
            return Some(false);
        }
        self.steps = self.steps.checked_sub(1)?;
        let (chunk, fields) = (chunk.clone(), fields.clone());
        let look =
            move |rows: &DataSnapshot| Some(lacks_fields(&OnDisk::new(rows.view(chunk)?), &fields));
        let lacks = self.builder.read(look).await?;
        if !lacks {
            notes.fields.truncate(Want::COUNT_MAX);
            notes.fields.insert(0, hash);
        }
        Some(lacks)
    }

    async fn build(
        &mut self,
        replica: &Arc<Replica>,
        mut span: KeyRange,
        fields: &Arc<[Field]>,
        hash: u64,
    ) -> Option<()> {
        let lack = *self
            .lacking
            .get(&replica.range)
            .filter(|lack| self.has_capacity && lack.retry_at <= Instant::now())?;
        while self.steps > 0 {
            let Some(chunk) = self.builder.build(replica, &span, fields).await else {
                let retry_at = Instant::now() + self.interval * GRACE_ROUNDS;
                self.lacking.insert(replica.range, Lack { retry_at, ..lack });
                break;
            };
            self.steps = self.steps.saturating_sub(LOOKS_PER_STEP);
            let rest = span.beyond(&chunk.span);
            self.remember(chunk, Instant::now(), Some(hash));
            let Some(rest) = rest else { return Some(()) };
            span = rest;
        }
        None
    }

    /// Compares a random chunk with its rows, if that is due. A wrong one would otherwise survive every restart.
    async fn check_sample(&mut self) {
        let is_eager = self.ctx.tuning.verify_indexes || isotherm_task::is_simulated();
        if !is_eager && self.sampled_at.elapsed() < self.interval * SAMPLE_ROUNDS {
            return;
        }
        self.sampled_at = Instant::now();
        let Some(chunk) = fastrand::choice(self.ctx.data.chunks().list(&KeyRange::all())) else {
            return;
        };
        let (own, data) = (chunk.clone(), self.ctx.data.clone());
        let Ok(rows) = isotherm_task::blocking(move || data.snapshot_between_writes()).await else {
            return;
        };
        let compare = move || {
            equals_rows(&OnDisk::new(rows.view(own)?), &Stored::new(&rows, &KeyRange::all()))
                .ok()?
        };
        let Some(is_equal) = self.builder.run(compare).await else { return };
        metrics::counter!(names::COLUMN_DISK_SAMPLES).increment(1);
        // The files of a removed replica can vanish even from a snapshot.
        if !is_equal && !chunk.is_gone() {
            chunk.discard();
            let owners =
                self.replicas.select(|replica| replica.descriptor().span.overlaps(&chunk.span));
            owners.iter().for_each(|replica| replica.report_wrong_columns());
            if owners.is_empty() {
                metrics::counter!(names::INDEX_MISMATCHES).increment(1);
                tracing::error!(
                    "stored columns of no replica differ from the rows: they are dropped; report this"
                );
            }
        }
    }
}
