//! Reads a span: from chunks where there are some, and otherwise from the stored rows, which then become chunks.

use crate::cache::{Found, Ticket};
use crate::check;
use crate::chunk::{Base, Chunk};
use crate::fill::Filling;
use crate::miss::Miss;
use crate::segment::Segment;
use crate::source::{Consumer, StoredRow, StoredRows};
use isotherm_plan::batch::{Batch, Field};
use isotherm_types::{Key, KeyRange, Timestamp};
use std::ops::ControlFlow;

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

impl<S: StoredRows, C: Consumer> Read<'_, S, C> {
    /// Reads the beginning of `span` until the consumer breaks, and returns the rest.
    pub fn run(&mut self, mut span: KeyRange) -> Result<Option<KeyRange>, S::Error> {
        loop {
            let reached = match self.ticket.find(&span) {
                Found::Chunk(chunk) => self.read_chunk(&chunk, &span)?,
                Found::Gap { span: gap, .. } if self.fields.is_empty() => {
                    self.scan(&gap, Miss::NoField)?
                }
                Found::Gap { span: gap, .. } if !self.ticket.budget.has_room() => {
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

    fn read_chunk(&mut self, chunk: &Chunk, span: &KeyRange) -> Result<Reached, S::Error> {
        let Base { span: whole, valid_from, segment, .. } = &*chunk.base;
        let part = whole.intersect(span).expect("the chunk has the start");
        if self.at < *valid_from {
            return self.scan(&part, Miss::TooOld);
        }
        let batches = match chunk.batches(self.fields, self.at, &part) {
            Some(batches) if batches.iter().all(|batch| batch.suits(self.weight)) => batches,
            Some(_) => return self.scan(&part, Miss::TooHeavy),
            None if self.ticket.watched.covers(whole) && self.ticket.budget.has_room() => {
                return self.refill(whole, &part, &segment.fields);
            }
            None => return self.scan(&part, Miss::OtherFields),
        };
        if self.verifies && !check::are_equal(&batches, self.fields, self.stored, &part, self.at)? {
            self.outcome.has_mismatch = true;
            return self.scan(&part, Miss::Wrong);
        }
        chunk.base.note_use();
        for batch in &batches {
            self.outcome.cached_rows += batch.visible_rows() as u64;
            self.consumer.batch(batch);
        }
        self.outcome.chunk_starts.push(part.start().clone());
        if part == *whole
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
        Ok(part.end().clone())
    }

    /// Builds a chunk again with further fields. The read wants only its `part`.
    fn refill(
        &mut self,
        whole: &KeyRange,
        part: &KeyRange,
        kept: &[Field],
    ) -> Result<Reached, S::Error> {
        self.outcome.why.get_or_insert(Miss::OtherFields);
        self.ticket.remove(whole.start());
        self.build(whole, part, kept, true)
    }

    fn fill(&mut self, gap: &KeyRange, has_neighbour: bool) -> Result<Reached, S::Error> {
        let reached = self.build(gap, gap, &[], has_neighbour)?;
        self.outcome.why.get_or_insert(Miss::NotYet);
        Ok(reached)
    }

    /// Makes chunks of the stored rows of `span`, and gives those of `wanted` to the consumer. It stops only between chunks.
    fn build(
        &mut self,
        span: &KeyRange,
        wanted: &KeyRange,
        kept: &[Field],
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
                    kept,
                );
                filling.clear();
                if start > wanted.start()
                    && (self.consumer.spend(CHUNK_COST).is_break() || !ticket.budget.has_room())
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
            self.finish_chunk(&filling, start, span.end().clone(), wanted, kept);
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
        kept: &[Field],
    ) {
        let reads_records = self.fields.iter().any(|field| matches!(field, Field::Path(..)));
        let usual = if reads_records { filling.rows.usual_fields().collect() } else { Vec::new() };
        let segment = Segment::parse_for(&filling.rows, self.fields, kept, &usual);
        let batch = segment.as_ref().and_then(|segment| {
            segment.batch(self.fields, self.at, Some(wanted), &filling.too_new)
        });
        match batch.filter(|batch: &Batch| batch.suits(self.weight)) {
            Some(batch) => self.consumer.batch(&batch),
            None => filling.pass_on(wanted, self.at, self.consumer),
        }
        let span = KeyRange::new(start, end).expect("keys ascend");
        if let Some(base) = segment
            .and_then(|segment| Base::new(span, filling.valid_from, segment, &self.ticket.budget))
        {
            self.ticket.add(base);
        }
    }
}
