//! Reads a span: from the chunks in memory, else from those on disk, else from the stored rows. What was not in memory is
//! then cached, as far as the budget allows.

use crate::cache::{CacheLookup, ReadTicket};
use crate::check;
use crate::chunk::{BaseRows, Chunk};
use crate::disk::{DiskRequest, OnDisk};
use crate::fill::Filling;
use crate::load::Loaded;
use crate::miss::Miss;
use crate::segment::{ColumnLookup, ColumnSegment};
use crate::skip::{Pass, skip_base};
use crate::source::{Consumer, RowSnapshot, SnapshotRow};
use crate::summary;
use crate::usage::ColumnUsage;
use isotherm_plan::batch::{Batch, Field, Step};
use isotherm_types::{Key, KeyRange, Timestamp};
use std::ops::ControlFlow;
use std::sync::Arc;

/// Fewer rows than a chunk's size divided by this number are cached only beside other chunks.
pub(crate) const SMALLEST_PART: usize = 4;
/// The cost that is reported for a chunk: enough for the consumer to look at its clock.
pub(crate) const CHUNK_COST: u64 = 1 << 20;
/// The cost that is reported for a skipped chunk.
pub(crate) const SKIP_COST: u64 = 1 << 9;

/// One read of a snapshot.
pub struct Read<'a, S, C> {
    /// The ticket, which must be issued before the snapshot is taken.
    pub ticket: &'a ReadTicket,
    /// The snapshot. It has every change of the span up to `at`.
    pub stored: &'a S,
    /// Timestamp to read at.
    pub at: Timestamp,
    /// The columns of the batches.
    pub fields: &'a [Field],
    /// The work of the consumer per row, in expressions.
    pub weight: usize,
    /// Whether every chunk is compared with the stored rows.
    pub verifies: bool,
    /// Gets the rows.
    pub consumer: &'a mut C,
    /// What was done so far.
    pub outcome: ReadOutcome,
}

/// What a read has done.
#[derive(Debug, Default)]
pub struct ReadOutcome {
    /// Bytes of the visible keys and values that were read from the snapshot.
    pub bytes: u64,
    /// The number of rows that were read from the snapshot.
    pub scanned_rows: u64,
    /// Visible rows that came from chunks which existed before.
    pub cached_rows: u64,
    /// How many of the cached rows came from chunks on disk.
    pub disk_rows: u64,
    /// The first key of each of these chunks.
    pub chunk_starts: Vec<Key>,
    /// Visible rows that the consumer has skipped by the bounds of their columns. The other counts exclude them.
    pub skipped_rows: u64,
    /// The rows of the chunks on disk of which a column was read for a filter.
    pub filtered_rows: u64,
    /// Why other rows did not come from chunks.
    pub why: Option<Miss>,
    /// Whether a chunk differed from the stored rows, which were used in its place.
    pub has_mismatch: bool,
    /// The span of the last chunk that had few rows left.
    pub last_sparse: Option<KeyRange>,
}

impl ReadOutcome {
    #[inline]
    pub(crate) fn count(&mut self, row: &SnapshotRow<'_>) {
        self.scanned_rows += u64::from(row.visible.is_some());
        self.bytes += row.visible.map_or(0, |version| row.key.len() + version.value.len()) as u64;
    }

    /// Gives the stored rows to `consumer` without any cache. Returns the key at which it broke.
    pub fn scan<S: RowSnapshot>(
        &mut self,
        stored: &S,
        span: &KeyRange,
        at: Timestamp,
        consumer: &mut impl Consumer,
    ) -> Result<Option<Key>, S::Error> {
        stored.visit(span, at, |row| {
            self.count(&row);
            if let Some(version) = row.visible {
                consumer.row(row.key, version);
            }
            consumer.spend(row.cost)
        })
    }
}

/// The first key that was not read, or empty at the end of all keys.
type Reached = Key;

fn after(key: &[u8]) -> Reached {
    KeyRange::point(key).end().clone()
}

/// What new chunks inherit from the one that they replace.
#[derive(Default)]
struct Former {
    /// Empty in a gap.
    fields: Arc<[Field]>,
    usage: ColumnUsage,
    too_large: Vec<Field>,
}

impl<S: RowSnapshot, C: Consumer> Read<'_, S, C> {
    /// Reads the beginning of `span` until the consumer breaks, and returns the rest.
    pub fn run(&mut self, span: KeyRange) -> Result<Option<KeyRange>, S::Error> {
        let rest = self.read_span(span.clone())?;
        let (ReadOutcome { bytes, scanned_rows, cached_rows, skipped_rows, why, .. }, budget) =
            (&self.outcome, &self.ticket.budget);
        let is_large = scanned_rows + cached_rows + skipped_rows
            >= budget.chunk_rows.div_ceil(SMALLEST_PART) as u64
            || *bytes >= CHUNK_COST;
        let is_in_vain = matches!(why, Some(Miss::TooLarge | Miss::Unlisted));
        if is_large && !self.fields.is_empty() && !self.is_warm_up() && !is_in_vain {
            self.ticket.cache.want(&span, self.fields, 0, budget);
        }
        Ok(rest)
    }

    fn read_span(&mut self, mut span: KeyRange) -> Result<Option<KeyRange>, S::Error> {
        let mut pass = Pass::new(self.fields);
        loop {
            let reached = match self.ticket.find(&span, pass.is_skipping) {
                CacheLookup::Chunks(chunks) => self.read_chunks(chunks, &span, &mut pass)?,
                CacheLookup::Gap { span: gap, .. }
                    if let Some(reached) = self.skip_disk(&gap, &mut pass.bases)? =>
                {
                    reached
                }
                CacheLookup::Gap { span: gap, .. } if self.fields.is_empty() => {
                    self.stream(&gap, Miss::NoField)?
                }
                CacheLookup::Gap { span: gap, .. } if !self.make_room() => {
                    self.stream(&gap, Miss::NoMemory)?
                }
                CacheLookup::Gap { span: gap, has_neighbour } => self.fill(&gap, has_neighbour)?,
            };
            if reached.is_empty() || !span.is_before_end(&reached) {
                return Ok(None);
            }
            span = KeyRange::new(reached, span.end().clone()).expect("it is before the end");
            if self.consumer.spend(CHUNK_COST).is_break() {
                return Ok(Some(span));
            }
        }
    }

    fn scan(&mut self, span: &KeyRange, why: Miss) -> Result<Reached, S::Error> {
        self.outcome.why = Some(why);
        let last = self.outcome.scan(self.stored, span, self.at, self.consumer)?;
        Ok(last.map_or_else(|| span.end().clone(), |last| after(&last)))
    }

    /// Reads the beginning of `span`, and keeps nothing in memory.
    fn stream(&mut self, span: &KeyRange, why: Miss) -> Result<Reached, S::Error> {
        match self.read_disk(span, &[])? {
            OnDisk::Found(part, ..) => Ok(part.end().clone()),
            OnDisk::Lacking(part) => self.scan(&part, why),
        }
    }

    /// Skips the chunks on disk with which a `gap` begins, as long as the consumer agrees. `None` if it skips none.
    fn skip_disk(
        &mut self,
        gap: &KeyRange,
        lookup: &mut ColumnLookup<'_>,
    ) -> Result<Option<Reached>, S::Error> {
        let (mut rest, mut reached) = (self.consumer.may_skip().then(|| gap.clone()), None);
        while let Some(span) = rest
            && let Some(chunk) = self.stored.disk_chunk(&span)
            && chunk.span().start() == span.start()
            && span.covers(chunk.span())
            && (!self.verifies || check::equals_rows(&*chunk, self.stored)? == Some(true))
            && let Some(rows) =
                summary::skip(&*chunk, (self.at, lookup), &self.ticket.budget, self.consumer)
        {
            self.outcome.skipped_rows += rows as u64;
            reached = Some(chunk.span().end().clone());
            rest =
                span.beyond(chunk.span()).filter(|_| self.consumer.spend(SKIP_COST).is_continue());
        }
        Ok(reached)
    }

    /// Gives the consumer the chunk on disk with which `span` begins. It loads the `further` fields too.
    fn read_disk(&mut self, span: &KeyRange, further: &[Field]) -> Result<OnDisk, S::Error> {
        let Self { stored, at, fields, weight, .. } = *self;
        let Some(chunk) = stored.disk_chunk(span) else { return Ok(OnDisk::Lacking(span.clone())) };
        let chunk_rows = self.ticket.budget.chunk_rows;
        let on_disk = DiskRequest { span, at, fields, further, weight, chunk_rows }.load(&*chunk);
        if let OnDisk::Found(part, _, batches) = &on_disk {
            if !self.verify(batches, part)? {
                chunk.discard();
                return Ok(OnDisk::Lacking(part.clone()));
            }
            self.outcome.disk_rows += self.pass_on(batches, part);
        }
        Ok(on_disk)
    }

    /// Whether the `batches` of a chunk may be used for `part`.
    fn verify(&mut self, batches: &[Batch], part: &KeyRange) -> Result<bool, S::Error> {
        let is_right =
            !self.verifies || check::are_equal(batches, self.fields, self.stored, part, self.at)?;
        self.outcome.has_mismatch |= !is_right;
        Ok(is_right)
    }

    /// Gives the `batches` of a chunk to the consumer, and returns the number of their rows.
    fn pass_on(&mut self, batches: &[Batch], part: &KeyRange) -> u64 {
        let rows = batches.iter().map(|batch| batch.visible_rows() as u64).sum();
        batches.iter().for_each(|batch| self.consumer.batch(batch));
        self.outcome.cached_rows += rows;
        self.outcome.chunk_starts.push(part.start().clone());
        rows
    }

    /// Whether the read only asks for the usual fields to be cached, as the end of an import does. The field with the empty
    /// name marks such a read, because older nodes accept it too.
    fn is_warm_up(&self) -> bool {
        matches!(self.fields, [Field::Path(steps, _)] if steps[..] == [Step::Exact(Vec::new())])
    }

    /// Frees memory if needed, and returns whether the read should build another chunk.
    fn make_room(&self) -> bool {
        let budget = &self.ticket.budget;
        if self.is_warm_up() { budget.has_spare_capacity() } else { budget.make_room() }
    }

    /// Reads neighbouring chunks from the start of `span`, until one cannot serve the read or the consumer breaks.
    fn read_chunks(
        &mut self,
        chunks: Vec<Chunk>,
        span: &KeyRange,
        pass: &mut Pass<'_>,
    ) -> Result<Reached, S::Error> {
        let may_have_tails = pass.is_skipping;
        let (mut last, mut chunks) = (chunks.len() - 1, chunks.into_iter().enumerate());
        loop {
            let (at, chunk) = chunks.next().expect("the last chunk ends the loop");
            let whole = &chunk.base.span;
            let is_cut = (at == 0 || at == last) && !span.covers(whole);
            let cut = if is_cut { whole.intersect(span) } else { None };
            let part = cut.as_ref().unwrap_or(whole);
            let is_skipped = !is_cut && self.skip_whole(&chunk, pass)?;
            pass.is_skipping = is_skipped;
            if may_have_tails && !is_skipped {
                // Apply would have to copy the later tails while this chunk is read.
                (last, chunks) = (at, Vec::new().into_iter().enumerate());
            }
            if !is_skipped
                && let Some(why) = self.read_chunk(&chunk, cut.as_ref(), &mut pass.bases)?
            {
                // The memory of the later chunks could not be freed while they are held.
                drop(chunks);
                let part = part.clone();
                return match why {
                    Miss::OtherFields => self.refill(chunk, &part),
                    Miss::TooOld => self.stream(&part, why),
                    _ => self.scan(&part, why),
                };
            }
            let cost = if is_skipped { SKIP_COST } else { CHUNK_COST };
            if at == last || self.consumer.spend(cost).is_break() {
                return Ok(part.end().clone());
            }
        }
    }

    /// Returns whether the consumer has skipped the chunk. A read that verifies skips as others do, but compares it first.
    fn skip_whole(&mut self, chunk: &Chunk, pass: &mut Pass<'_>) -> Result<bool, S::Error> {
        let (base, fields, at) = (&*chunk.base, self.fields, self.at);
        if self.verifies && self.consumer.may_skip() {
            let positions = pass.bases.positions(&base.segment).filter(|_| base.valid_from <= at);
            match positions.and_then(|positions| chunk.batches(fields, positions, at, None)) {
                Some(batches) if self.verify(&batches, &base.span)? => {}
                _ => return Ok(false),
            }
        }
        let skipped = pass.skip(chunk, at, self.consumer);
        self.outcome.skipped_rows += skipped.unwrap_or(0) as u64;
        Ok(skipped.is_some())
    }

    /// Gives a chunk to the consumer, or only the part that is `cut` out of it. Returns the reason if it could not.
    fn read_chunk(
        &mut self,
        chunk: &Chunk,
        cut: Option<&KeyRange>,
        lookup: &mut ColumnLookup<'_>,
    ) -> Result<Option<Miss>, S::Error> {
        let BaseRows { span: whole, valid_from, segment, .. } = &*chunk.base;
        let part = cut.unwrap_or(whole);
        let positions = match lookup.positions(segment) {
            _ if self.at < *valid_from => return Ok(Some(Miss::TooOld)),
            Some(positions) => positions,
            None if segment.refuses(self.fields) => return Ok(Some(Miss::TooLarge)),
            None if segment.may_have_unlisted(self.fields) => return Ok(Some(Miss::Unlisted)),
            None => return Ok(Some(Miss::OtherFields)),
        };
        let batches = match chunk.batches(self.fields, positions, self.at, cut) {
            Some(batches) if batches.iter().all(|batch| batch.suits(self.weight)) => batches,
            Some(_) => return Ok(Some(Miss::TooHeavy)),
            None => return Ok(Some(Miss::OtherFields)),
        };
        if !self.verify(&batches, part)? {
            return Ok(Some(Miss::Wrong));
        }
        // The changes are folded, whatever the bounds of the base are.
        let is_skipped = skip_base(&chunk.base, positions, batches[0].hidden.len(), self.consumer);
        self.outcome.skipped_rows += if is_skipped { batches[0].visible_rows() as u64 } else { 0 };
        let rows: usize = batches.iter().map(Batch::visible_rows).sum();
        let is_passed_over = is_skipped && chunk.is_unchanged(self.at);
        if !self.is_warm_up() && !is_passed_over {
            chunk.base.note_use(positions);
        }
        self.pass_on(&batches[usize::from(is_skipped)..], part);
        if cut.is_none()
            && chunk.base.is_sparse(rows)
            && let Some(before) = self.outcome.last_sparse.replace(part.clone())
            && before.end() == part.start()
        {
            // Otherwise a queue would leave ever more empty chunks. The next read fills the gap with one.
            self.ticket.remove(before.start());
            self.ticket.remove(part.start());
        } else if let Some(until) = chunk.merge_due(self.at) {
            self.ticket.merge(chunk, until);
        }
        Ok(None)
    }

    /// Builds a chunk again with further fields, if there is room. The read wants only its `part`.
    fn refill(&mut self, chunk: Chunk, part: &KeyRange) -> Result<Reached, S::Error> {
        let BaseRows { span, segment, usage, .. } = &*chunk.base;
        let whole = span.clone();
        let former = Former {
            fields: segment.fields.clone(),
            usage: usage.clone(),
            too_large: segment.too_large.clone(),
        };
        // The new chunk may need the memory of the old one.
        drop(chunk);
        if !self.make_room() || !self.ticket.watches(&whole) {
            return self.stream(part, Miss::OtherFields);
        }
        let mut rest = part.clone();
        while let OnDisk::Found(read, loaded, _) =
            self.read_disk(&rest, &self.kept_fields(&former))?
        {
            if *part == whole {
                if rest == whole {
                    self.ticket.remove(whole.start());
                }
                self.keep_loaded(*loaded, &former);
            }
            let Some(next) = rest.beyond(&read) else { return Ok(part.end().clone()) };
            rest = next;
        }
        if rest != *part {
            return Ok(rest.start().clone());
        }
        self.outcome.why.get_or_insert(Miss::OtherFields);
        self.ticket.remove(whole.start());
        self.build(&whole, part, &former, true)
    }

    fn fill(&mut self, gap: &KeyRange, has_neighbour: bool) -> Result<Reached, S::Error> {
        let former = Former::default();
        match self.read_disk(gap, &[])? {
            OnDisk::Found(part, loaded, _) => {
                let (first, chunk_rows) = (&loaded.parts[0].1, self.ticket.budget.chunk_rows);
                if has_neighbour || part != *gap || !first.are_few(first.rows(), chunk_rows) {
                    self.keep_loaded(*loaded, &former);
                }
                Ok(part.end().clone())
            }
            OnDisk::Lacking(part) => {
                let reached = self.build(&part, &part, &former, has_neighbour || part != *gap)?;
                self.outcome.why.get_or_insert(Miss::NotYet);
                Ok(reached)
            }
        }
    }

    /// Makes chunks of the stored rows of `span`, and gives those of `wanted` to the consumer. It stops only between chunks.
    fn build(
        &mut self,
        span: &KeyRange,
        wanted: &KeyRange,
        former: &Former,
        has_neighbour: bool,
    ) -> Result<Reached, S::Error> {
        let (mut filling, mut start, ticket) =
            (Filling::default(), span.start().clone(), self.ticket);
        let stopped = self.stored.visit_once(span, self.at, |row| {
            if filling.is_full(ticket.budget.chunk_rows) {
                let end = Key::copy_from_slice(row.key);
                self.finish_chunk(
                    &filling,
                    std::mem::replace(&mut start, end.clone()),
                    end,
                    wanted,
                    former,
                );
                filling.clear();
                if start > wanted.start()
                    && (self.consumer.spend(CHUNK_COST).is_break() || !self.make_room())
                {
                    return ControlFlow::Break(());
                }
            }
            self.outcome.count(&row);
            filling.push(row, wanted, self.at, self.consumer);
            ControlFlow::Continue(())
        })?;
        if stopped.is_some() {
            return Ok(start);
        }
        if has_neighbour
            || start != span.start()
            || filling.is_full(ticket.budget.chunk_rows.div_ceil(SMALLEST_PART))
        {
            self.finish_chunk(&filling, start, span.end().clone(), wanted, former);
        } else {
            self.outcome.why.get_or_insert(Miss::TooFew);
            filling.pass_on(wanted, self.at, self.consumer);
        }
        Ok(span.end().clone())
    }

    fn finish_chunk(
        &mut self,
        filling: &Filling,
        start: Key,
        end: Key,
        wanted: &KeyRange,
        former: &Former,
    ) {
        let Some(parsed) = self.parse(filling, former) else {
            return filling.pass_on(wanted, self.at, self.consumer);
        };
        let batch = parsed
            .positions(self.fields)
            .map(|positions| parsed.batch(&positions, self.at, Some(wanted), &filling.too_new))
            .filter(|batch| batch.suits(self.weight));
        match &batch {
            Some(batch) => self.consumer.batch(batch),
            None => filling.pass_on(wanted, self.at, self.consumer),
        }
        if parsed.may_have_unlisted(self.fields) {
            self.outcome.why = Some(Miss::Unlisted);
        }
        let span = KeyRange::new(start, end).expect("keys ascend");
        let segment = parsed.without_large_columns(&former.too_large);
        self.keep(span, filling.valid_from, segment, former, batch.is_some());
    }

    fn keep_loaded(&self, loaded: Loaded, former: &Former) {
        for (span, segment) in loaded.parts {
            self.keep(span, loaded.valid_from, segment, former, true);
        }
    }

    /// Adds the newest rows of the snapshot to the cache.
    fn keep(
        &self,
        span: KeyRange,
        valid_from: Timestamp,
        segment: ColumnSegment,
        former: &Former,
        has_served: bool,
    ) {
        let (usage, budget) =
            (former.usage.carried(&former.fields, &segment.fields), &self.ticket.budget);
        // The columns count as read only if they can serve the same query again.
        if has_served
            && !self.is_warm_up()
            && let Some(positions) = segment.positions(self.fields)
        {
            usage.note(segment.used_by(&positions), budget.now());
        }
        if let Some(base) = BaseRows::new(span, valid_from, segment, usage, budget) {
            self.ticket.add(base);
        }
    }

    /// The fields that the successor of a chunk should have too.
    fn kept_fields(&self, former: &Former) -> Vec<Field> {
        let has_spare_capacity = self.ticket.budget.has_spare_capacity();
        (0..former.fields.len())
            .filter(|column| has_spare_capacity || former.usage.read_at(*column).is_some())
            .map(|column| former.fields[column].clone())
            .collect()
    }

    /// Parses the rows of a new chunk. The first query of some rows waits only for its own fields. A later query that needs
    /// other fields shows that queries vary, so it adds the usual fields too.
    fn parse(&self, filling: &Filling, former: &Former) -> Option<ColumnSegment> {
        let has_spare_capacity = self.ticket.budget.has_spare_capacity();
        let kept = self.kept_fields(former);
        let reads_records = self.fields.iter().any(|field| matches!(field, Field::Path(..)));
        let usual = if reads_records { filling.rows.usual_fields().collect() } else { Vec::new() };
        let adds_usual = has_spare_capacity && (self.is_warm_up() || !former.fields.is_empty());
        ColumnSegment::parse_for(&filling.rows, self.fields, &kept, &usual, adds_usual)
    }
}
