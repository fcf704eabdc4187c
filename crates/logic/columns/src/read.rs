//! Reads a span: from chunks where there are some, and otherwise from the stored rows, which then become chunks.

use crate::cache::{Found, Ticket};
use crate::check;
use crate::chunk::{Base, Chunk};
use crate::fill::Filling;
use crate::miss::Miss;
use crate::segment::{Lookup, Segment};
use crate::source::{Consumer, StoredRow, StoredRows};
use crate::usage::Usage;
use isotherm_plan::batch::{Batch, Field, Step};
use isotherm_types::{Key, KeyRange, Timestamp};
use std::ops::ControlFlow;
use std::sync::Arc;

/// Rows that fill less than this part of a chunk are cached only beside other chunks.
const SMALLEST_PART: usize = 4;
/// The cost that is reported for a chunk: enough for the consumer to look at its clock.
const CHUNK_COST: u64 = 1 << 20;

/// One read of a snapshot.
pub struct Read<'a, S, C> {
    /// It was issued before the snapshot was taken.
    pub ticket: &'a Ticket,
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
    pub outcome: Outcome,
}

/// What a read has done.
#[derive(Debug, Default)]
pub struct Outcome {
    /// Bytes of the visible keys and values that were read from the snapshot.
    pub bytes: u64,
    /// Visible rows that came from chunks which existed before.
    pub cached_rows: u64,
    /// The first key of each of these chunks.
    pub chunk_starts: Vec<Key>,
    /// Why other rows did not.
    pub why: Option<Miss>,
    /// Whether a chunk differed from the stored rows, which were used in its place.
    pub has_mismatch: bool,
    /// The span of the last chunk that had few rows left.
    pub last_sparse: Option<KeyRange>,
}

impl Outcome {
    #[inline]
    fn count(&mut self, row: &StoredRow<'_>) {
        self.bytes += row.visible.map_or(0, |version| row.key.len() + version.value.len()) as u64;
    }

    /// Gives the stored rows to `consumer` without any cache. Returns the key at which it broke.
    pub fn scan<S: StoredRows>(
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
    usage: Usage,
    too_large: Vec<Field>,
}

impl<S: StoredRows, C: Consumer> Read<'_, S, C> {
    /// Reads the beginning of `span` until the consumer breaks, and returns the rest.
    pub fn run(&mut self, mut span: KeyRange) -> Result<Option<KeyRange>, S::Error> {
        let mut lookup = Lookup::new(self.fields);
        loop {
            let reached = match self.ticket.find(&span) {
                Found::Chunks(chunks) => self.read_chunks(chunks, &span, &mut lookup)?,
                Found::Gap { span: gap, .. } if self.fields.is_empty() => {
                    self.scan(&gap, Miss::NoField)?
                }
                Found::Gap { span: gap, .. } if !self.make_room() => {
                    self.scan(&gap, Miss::NoMemory)?
                }
                Found::Gap { span: gap, has_neighbour } => self.fill(&gap, has_neighbour)?,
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

    /// Whether it only asks for the usual fields to be cached, as the end of an import does. Its sign is the field with the
    /// empty name, which older nodes accept too.
    fn is_warm_up(&self) -> bool {
        matches!(self.fields, [Field::Path(steps, _)] if steps[..] == [Step::Exact(Vec::new())])
    }

    /// Whether it should build another chunk.
    fn make_room(&self) -> bool {
        let budget = &self.ticket.budget;
        if self.is_warm_up() { budget.has_spare_room() } else { budget.make_room() }
    }

    /// Reads neighbouring chunks from the start of `span`, until one cannot serve the read or the consumer breaks.
    fn read_chunks(
        &mut self,
        chunks: Vec<Chunk>,
        span: &KeyRange,
        lookup: &mut Lookup<'_>,
    ) -> Result<Reached, S::Error> {
        let (last, mut chunks) = (chunks.len() - 1, chunks.into_iter().enumerate());
        loop {
            let (at, chunk) = chunks.next().expect("the last chunk ends the loop");
            let whole = &chunk.base.span;
            let is_cut = (at == 0 || at == last) && !span.covers(whole);
            let cut = if is_cut { whole.intersect(span) } else { None };
            let part = cut.as_ref().unwrap_or(whole);
            if let Some(why) = self.read_chunk(&chunk, cut.as_ref(), lookup)? {
                // Their memory could not be freed meanwhile.
                drop(chunks);
                let part = part.clone();
                return match why {
                    Miss::OtherFields => self.refill(chunk, &part),
                    _ => self.scan(&part, why),
                };
            }
            if at == last || self.consumer.spend(CHUNK_COST).is_break() {
                return Ok(part.end().clone());
            }
        }
    }

    /// Gives a chunk to the consumer, or only the part that is `cut` out of it. Returns why it could not.
    fn read_chunk(
        &mut self,
        chunk: &Chunk,
        cut: Option<&KeyRange>,
        lookup: &mut Lookup<'_>,
    ) -> Result<Option<Miss>, S::Error> {
        let Base { span: whole, valid_from, segment, .. } = &*chunk.base;
        let part = cut.unwrap_or(whole);
        let positions = match lookup.positions(segment) {
            _ if self.at < *valid_from => return Ok(Some(Miss::TooOld)),
            Some(positions) => positions,
            None if segment.refuses(self.fields) => return Ok(Some(Miss::TooLarge)),
            None => return Ok(Some(Miss::OtherFields)),
        };
        let batches = match chunk.batches(self.fields, positions, self.at, cut) {
            Some(batches) if batches.iter().all(|batch| batch.suits(self.weight)) => batches,
            Some(_) => return Ok(Some(Miss::TooHeavy)),
            None => return Ok(Some(Miss::OtherFields)),
        };
        if self.verifies && !check::are_equal(&batches, self.fields, self.stored, part, self.at)? {
            self.outcome.has_mismatch = true;
            return Ok(Some(Miss::Wrong));
        }
        if !self.is_warm_up() {
            chunk.base.note_use(positions);
        }
        for batch in &batches {
            self.outcome.cached_rows += batch.visible_rows() as u64;
            self.consumer.batch(batch);
        }
        self.outcome.chunk_starts.push(part.start().clone());
        if cut.is_none()
            && chunk.base.is_sparse(batches.iter().map(Batch::visible_rows).sum())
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
        let Base { span, segment, usage, .. } = &*chunk.base;
        let whole = span.clone();
        let former = Former {
            fields: segment.fields.clone(),
            usage: usage.clone(),
            too_large: segment.too_large.clone(),
        };
        // Its successor may need its memory.
        drop(chunk);
        if !self.make_room() || !self.ticket.watches(&whole) {
            return self.scan(part, Miss::OtherFields);
        }
        self.outcome.why.get_or_insert(Miss::OtherFields);
        self.ticket.remove(whole.start());
        self.build(&whole, part, &former, true)
    }

    fn fill(&mut self, gap: &KeyRange, has_neighbour: bool) -> Result<Reached, S::Error> {
        let reached = self.build(gap, gap, &Former::default(), has_neighbour)?;
        self.outcome.why.get_or_insert(Miss::NotYet);
        Ok(reached)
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
        let (segment, budget) =
            (parsed.without_large_columns(&former.too_large), &self.ticket.budget);
        let usage = former.usage.carried(&former.fields, &segment.fields);
        // The columns count as read only if they can serve the same query again.
        if batch.is_some()
            && !self.is_warm_up()
            && let Some(positions) = segment.positions(self.fields)
        {
            usage.note(segment.used_by(&positions), budget.now());
        }
        let span = KeyRange::new(start, end).expect("keys ascend");
        if let Some(base) = Base::new(span, filling.valid_from, segment, usage, budget) {
            self.ticket.add(base);
        }
    }

    /// The first query of some rows waits only for its own fields. One that needs others shows that questions vary, so it
    /// adds the usual fields too.
    fn parse(&self, filling: &Filling, former: &Former) -> Option<Segment> {
        let has_spare_room = self.ticket.budget.has_spare_room();
        let kept: Vec<Field> = (0..former.fields.len())
            .filter(|column| has_spare_room || former.usage.read_at(*column).is_some())
            .map(|column| former.fields[column].clone())
            .collect();
        let reads_records = self.fields.iter().any(|field| matches!(field, Field::Path(..)));
        let usual = if reads_records { filling.rows.usual_fields().collect() } else { Vec::new() };
        let adds_usual = has_spare_room && (self.is_warm_up() || !former.fields.is_empty());
        Segment::parse_for(&filling.rows, self.fields, &kept, &usual, adds_usual)
    }
}
