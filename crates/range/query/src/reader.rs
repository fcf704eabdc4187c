//! Reads the parts of a query slice by slice.

use crate::admission::{Pass, QueryTicket};
use crate::gather::blocking;
use crate::limits::{
    ACTIVE_MAX, BRIEF_TIME, GROWTH_BYTES_MAX, INDEX_GROUPS, INDEX_READS, OVERSIZED_WAIT_MAX,
    PARALLEL_BYTES, PIECE_BYTES, PIECES_WAITING_MAX, SEND_EVERY, SLICE_TIMEOUT, SMALL_PIECE_BYTES,
};
use crate::metrics as names;
use crate::partial_fold::PartialFold;
use crate::results::{Covered, Piece, Work};
use crate::slice::{Advance, Sliced};
use crate::stride::Stride;
use crate::{
    ColumnRead, Indexed, Part, Query, QueryError, Repeatable, RowSource, ScanReason, Slice,
};
use futures::future::join_all;
use futures::{FutureExt, StreamExt};
use isotherm_aggregate::{Job, JobPartial};
use isotherm_memory::ByteBudget;
use isotherm_totals::{FoundTotal, MissReason};
use isotherm_types::{KeyRange, Timestamp};
use parking_lot::Mutex;
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::{Notify, Semaphore, SemaphorePermit, mpsc};
use tokio::time::{Instant, timeout, timeout_at};

/// Reads one query and gives its results to a channel. Stops when the channel is closed.
pub struct Reader<S: RowSource> {
    source: Arc<S>,
    aggregate: Arc<Job>,
    at: Timestamp,
    no_index: bool,
    repeatable: Option<Result<Repeatable, MissReason>>,
    ticket: Arc<QueryTicket>,
    pieces: mpsc::Sender<Piece<S::Error>>,
    /// Limits the spans that are read at the same time: each keeps its unsent partial in memory.
    reads: Semaphore,
    /// The partial folds that no read is using.
    idle: Mutex<Vec<PartialFold>>,
    memory: ByteBudget,
    oversized: Arc<Semaphore>,
}

/// Why no index has answered, and why no kept total.
#[derive(Clone, Copy)]
struct Reasons(Option<ScanReason>, Option<MissReason>);

/// A span that is still to be read.
struct Unread {
    part: Part,
    why: Reasons,
    stride: Stride,
}

impl<S: RowSource> Reader<S> {
    /// Reads all parts of `query`.
    pub async fn read_all(
        source: Arc<S>,
        query: Query,
        ticket: Arc<QueryTicket>,
        pieces: mpsc::Sender<Piece<S::Error>>,
        memory: ByteBudget,
        oversized: Arc<Semaphore>,
    ) {
        let Query { aggregate, at, no_index, parts, .. } = query;
        let threads = source.threads().min(memory.bytes_max() / PIECE_BYTES).max(1);
        let reader = Self {
            source,
            repeatable: Repeatable::of(&aggregate, at, no_index),
            aggregate,
            at,
            no_index,
            ticket,
            pieces,
            reads: Semaphore::new(threads),
            idle: Mutex::default(),
            memory,
            oversized,
        };
        // Reads from indexes mostly wait for a check of the leadership. Groups take memory until they are sent.
        let grouped = reader.aggregate.index_queries().iter().find(|query| query.is_grouped());
        let groups = grouped.map_or(1, |query| query.groups_max());
        let at_once =
            if no_index { threads } else { (INDEX_GROUPS / groups).min(INDEX_READS).max(threads) };
        let work = reader.source.confirm_leaders(parts, at).map(|part| reader.read_part(part));
        let done = Notify::new();
        let reading = work.buffer_unordered(at_once).for_each(|()| std::future::ready(()));
        tokio::join!(reading.map(|()| done.notify_one()), reader.send_idle_partials(&done));
    }

    /// Sends them when reading is `done`, and before that often enough that a range which hangs holds back no others.
    async fn send_idle_partials(&self, done: &Notify) {
        let mut is_done = false;
        while !is_done {
            is_done = timeout(SEND_EVERY, done.notified()).await.is_ok();
            let partials = std::mem::take(&mut *self.idle.lock());
            for mut partial in partials {
                self.send(&mut partial).await;
            }
        }
    }

    /// The first answer of an index to a query that the job can use.
    async fn ask_indexes(
        &self,
        part: &Part,
    ) -> Result<Result<Indexed<JobPartial>, ScanReason>, QueryError<S::Error>> {
        let mut first_reason = None;
        for (at, query) in self.aggregate.index_queries().iter().enumerate() {
            let answer = self
                .source
                .read_index(part, self.at, query, SLICE_TIMEOUT)
                .await
                .map_err(QueryError::Read)?;
            let Ok(indexed) = answer.inspect_err(|why| first_reason = first_reason.or(Some(*why)))
            else {
                continue;
            };
            let job = self.aggregate.clone();
            let is_large = matches!(*job, Job::Select(..))
                && indexed.known.iter().any(|(_, partial)| partial.is_slow_to_merge());
            let convert = move || Ok(Ok(indexed.convert(|partial| job.of_index(at, partial))));
            return if is_large { blocking(convert).await } else { convert() };
        }
        Ok(Err(first_reason.unwrap_or("no index can answer such a query")))
    }

    /// Reads what indexes have of a part. Returns the rest, whose rows have to be read, and why.
    async fn read_index(&self, part: Part) -> (Vec<Part>, Option<ScanReason>) {
        let indexed = match self.no_index {
            true => Ok(Err("a scan was requested")),
            false => self.ask_indexes(&part).await,
        };
        let (whole, Part { range, version, span }) = (part.span.clone(), part);
        let Indexed { known, rest, why } = match indexed {
            Ok(Err(why)) => Indexed { known: Vec::new(), rest: vec![span], why: Some(why) },
            Ok(Ok(indexed)) => indexed,
            Err(error) => {
                let _ = self.pieces.send(Piece::Refused(range, error)).await;
                return (Vec::new(), None);
            }
        };
        match (known.is_empty(), rest.is_empty()) {
            (true, _) if rest == std::slice::from_ref(&whole) => {}
            (true, _) => metrics::counter!(names::PARTS, "by" => "scan").increment(1),
            (false, true) => metrics::counter!(names::PARTS, "by" => "index").increment(1),
            (false, false) => metrics::counter!(names::PARTS, "by" => "edge").increment(1),
        }
        for (span, partial) in known {
            let work = Work { indexed: true, ..Work::default() };
            let memory = self.memory.take(partial.size_bytes());
            if self
                .pieces
                .send(Piece::Folded(vec![Covered { range, version, span, work }], partial, memory))
                .await
                .is_err()
            {
                return (Vec::new(), None);
            }
        }
        (rest.into_iter().map(|span| Part { range, version, span }).collect(), why)
    }

    /// Sends the answer of a kept total, or the refusal of its range. Fails if the rows have to be read.
    async fn read_total(&self, part: &Part, found: FoundTotal) -> Result<(), MissReason> {
        // It counts as one slice.
        let (_permit, mut brief) = (self.reads.acquire().await, self.ticket.slice().await);
        // For the answer, and for the successor of the total.
        let mut memory =
            self.memory.try_take(2 * found.total.size_bytes()).ok_or(MissReason::NoMemory)?;
        let Part { range, version, span } = part.clone();
        let mut reading = pin!(self.source.read_total(part, (found, self.at), SLICE_TIMEOUT));
        let early = timeout(BRIEF_TIME, &mut reading).await;
        brief.iter_mut().for_each(Pass::make_way);
        let read = match early {
            Ok(read) => read,
            Err(_) => {
                self.ticket.spend(BRIEF_TIME);
                reading.await
            }
        };
        let piece = match read {
            Ok(answer) => {
                let answer = answer?;
                metrics::counter!(names::PARTS, "by" => "kept").increment(1);
                let kept_rows = Some(answer.partial.report().rows);
                let work = Work { rows: answer.folded_rows, kept_rows, ..Work::default() };
                memory.set(answer.partial.size_bytes());
                let covered = vec![Covered { range, version, span, work }];
                Piece::Folded(covered, JobPartial::Select(answer.partial.into()), memory)
            }
            Err(error) => Piece::Refused(range, QueryError::Read(error)),
        };
        // If the caller is gone, the channel stays closed.
        let _ = self.pieces.send(piece).await;
        Ok(())
    }

    /// Reads a part of one range: what an index has and the rows of the rest, or else a kept total, or else all rows.
    async fn read_part(&self, part: Part) {
        let asks_indexes = !self.no_index && !self.aggregate.index_queries().is_empty();
        let permit = if asks_indexes { Some(self.ticket.indexes().await) } else { None };
        let whole = part.clone();
        let (rest, why) = self.read_index(part).await;
        drop(permit);
        if rest != std::slice::from_ref(&whole) {
            let why = Reasons(why, None);
            join_all(rest.into_iter().map(|part| self.read_rest(part, &whole.span, why))).await;
            return;
        }
        let found = self
            .repeatable
            .as_ref()
            .map(|query| self.source.find_total(&whole, query.as_ref().map_err(|why| *why)?));
        let why_not_kept = match found {
            // Boxed, so that other parts do not pay for its size.
            Some(Ok(found)) => match Box::pin(self.read_total(&whole, found)).await {
                Ok(()) => return,
                Err(why) => Some(why),
            },
            other => other.and_then(Result::err),
        };
        metrics::counter!(names::PARTS, "by" => "scan").increment(1);
        let rows = self.read_rest(whole.clone(), &whole.span, Reasons(why, why_not_kept)).await;
        if let Some(Ok(query)) = &self.repeatable {
            self.source.note_scanned(&whole, query, rows);
        }
    }

    /// Reads what no index has of the span `whole`, and returns the number of these rows. Those that are likely to be quick need
    /// not wait for a permit.
    async fn read_rest(&self, part: Part, whole: &KeyRange, why: Reasons) -> u64 {
        if !self.ticket.try_rows() && (part.span != *whole || self.begins_in_columns(&part)) {
            // Boxed, so that other parts do not pay for its size.
            return Box::pin(self.read_piece(part, why)).await;
        }
        self.ticket.rows().await;
        self.read_all_rows(part, why).await
    }

    fn begins_in_columns(&self, part: &Part) -> bool {
        let columns = self.aggregate.columns().filter(|_| !self.no_index);
        columns.is_some_and(|(fields, weight)| {
            let read = ColumnRead { range: part.range, fields, at: self.at };
            self.source.begins_in_columns(read, weight, &part.span)
        })
    }

    /// Reads all rows of a part; if it is large, several pieces of it at the same time.
    async fn read_all_rows(&self, part: Part, why: Reasons) -> u64 {
        let Part { range, version, span } = part;
        let spans = if self.aggregate.is_paged() {
            vec![span]
        } else {
            let columns = self.aggregate.columns().filter(|_| !self.no_index);
            let cached = columns.map(|(fields, _)| ColumnRead { range, fields, at: self.at });
            self.source.divide(cached, span, PARALLEL_BYTES).await
        };
        let reads =
            spans.into_iter().map(|span| self.read_piece(Part { range, version, span }, why));
        join_all(reads).await.into_iter().sum()
    }

    /// Reads a span slice by slice.
    async fn read_piece(&self, piece: Part, why: Reasons) -> u64 {
        let Ok(_permit) = self.reads.acquire().await else { return 0 };
        let mut rows = 0;
        let mut partial = self.idle.lock().pop().unwrap_or_else(|| PartialFold::new(&self.memory));
        let mut unread = vec![Unread { part: piece, why, stride: Stride::Full }];
        while let Some(next) = unread.pop() {
            let Some(again) = self.read_span(next, &mut partial, &mut rows).await else { return 0 };
            unread.extend(again);
            if !unread.is_empty() {
                // The next overrun must not lose these rows again.
                self.send(&mut partial).await;
            }
        }
        self.idle.lock().push(partial);
        rows
    }

    /// Reads until the end of the span or an overrun. Returns what is left to read, from last to first; `None` after an error.
    async fn read_span(
        &self,
        unread: Unread,
        partial: &mut PartialFold,
        rows: &mut u64,
    ) -> Option<Vec<Unread>> {
        let Unread { part: Part { range, version, span }, why, mut stride } = unread;
        let (mut left, mut continues) = (Some(span), false);
        while let Some(span) = left.take() {
            let mut brief = self.ticket.slice().await;
            let oversized = if stride == Stride::Oversized {
                self.memory_for_oversized(brief.as_mut()).await
            } else {
                None
            };
            let part = Part { range, version, span: span.clone() };
            let mut stand_in = partial.stand_in();
            let growth_max = if stand_in.is_some() { 0 } else { self.memory.spare() / ACTIVE_MAX };
            let target = stand_in.as_mut().unwrap_or(&mut *partial);
            let read = self.read_slice(part, stride, target, growth_max, brief.as_mut()).await;
            let Advance { work, rest, is_light } = match read {
                Ok(Some(advance)) => advance,
                Ok(None) => {
                    let own = Unread {
                        part: Part { range, version, span },
                        why,
                        stride: stride.shorter(),
                    };
                    let again = |Covered { range, version, span, work }| Unread {
                        part: Part { range, version, span },
                        why: Reasons(work.why, work.why_not_kept),
                        stride,
                    };
                    return Some(
                        [own].into_iter().chain(target.reset().into_iter().map(again)).collect(),
                    );
                }
                Err(error) => {
                    drop(oversized);
                    // The rows that were read before an error are still sent.
                    self.send(partial).await;
                    let _ = self.pieces.send(Piece::Refused(range, error)).await;
                    return None;
                }
            };
            self.ticket.spend(work.took);
            *rows += work.rows;
            let end = rest.as_ref().map_or(span.end(), KeyRange::start);
            let span =
                KeyRange::new(span.start().clone(), end.clone()).expect("a slice makes progress");
            let work = Work { why: why.0, why_not_kept: why.1, ..work };
            target.cover(Covered { range, version, span, work }, continues);
            drop(oversized);
            (left, continues) = (rest, stand_in.is_none());
            if let Some(stand_in) = &mut stand_in {
                self.send(stand_in).await;
            }
            // A page has only neighbours, and a query without a permit must keep no memory while it waits.
            if brief.is_some()
                || partial.is_due()
                || (left.is_none() && self.aggregate.is_paged())
                || stride == Stride::Oversized
            {
                self.send(partial).await;
                // Only now, so that the query advances between two overruns.
                stride = if is_light { stride.longer() } else { stride };
            }
            if self.pieces.is_closed() {
                return None;
            }
        }
        Some(Vec::new())
    }

    async fn memory_for_oversized(
        &self,
        brief: Option<&mut Pass<'_>>,
    ) -> Option<SemaphorePermit<'_>> {
        if let Some(pass) = brief {
            pass.make_way();
        }
        let until = Instant::now() + OVERSIZED_WAIT_MAX;
        let permit = self.oversized.acquire().await.ok();
        let _ = timeout_at(until, self.memory.waiter().ready()).await;
        permit
    }

    async fn send(&self, partial: &mut PartialFold) {
        let is_short = partial.is_in_the_way();
        if let Some(piece) = partial.take() {
            // If the caller is gone, the channel stays closed.
            let _ = self.pieces.send(piece).await;
        }
        if is_short {
            // Waits until the channel is empty.
            let _ = self.pieces.reserve_many(PIECES_WAITING_MAX).await;
        }
    }

    /// Adds the first slice of a part to the fold of `partial`. `None` after an overrun, which loses that fold.
    async fn read_slice(
        &self,
        part: Part,
        stride: Stride,
        partial: &mut PartialFold,
        growth_max: usize,
        brief: Option<&mut Pass<'_>>,
    ) -> Result<Option<Advance>, QueryError<S::Error>> {
        let lent = Arc::new(Mutex::new(Some(std::mem::take(&mut partial.fold))));
        let slice = Slice {
            part,
            at: self.at,
            no_index: self.no_index,
            aggregate: self.aggregate.clone(),
            fold: lent.clone(),
            growth_max: growth_max.clamp(SMALL_PIECE_BYTES, GROWTH_BYTES_MAX),
            stride,
            memory: self.memory.clone(),
        };
        let mut reading = pin!(self.source.read_slice(slice, SLICE_TIMEOUT));
        // Other brief slices must wait neither for a range that hangs, nor for a caller that reads slowly.
        let patience = if brief.is_some() { BRIEF_TIME } else { SEND_EVERY };
        let early = timeout(patience, &mut reading).await;
        if let Some(pass) = brief {
            pass.make_way();
        }
        let read = match early {
            Ok(read) => read,
            Err(_) => {
                // If it still waits for its range, it begins with an empty fold, and the earlier rows need not wait.
                let untouched = lent.lock().as_mut().map(std::mem::take);
                let send_earlier = async {
                    if let Some(fold) = untouched {
                        partial.fold = fold;
                        self.send(partial).await;
                    }
                };
                tokio::join!(reading, send_earlier).0
            }
        };
        let read = read.map_err(QueryError::Read);
        let sliced = read.and_then(|read| read.0.map_err(QueryError::Aggregate)).inspect_err(
            |_| match lent.lock().take() {
                Some(untouched) => partial.fold = untouched,
                // It may have rows of the failed slice. The caller asks again for the spans that stay open.
                None => *partial = PartialFold::new(&self.memory),
            },
        )?;
        let advance;
        (partial.fold, advance) = match sliced {
            Sliced::Read(fold, advance) => (*fold, advance),
            Sliced::Overrun(took) => {
                self.ticket.spend(took);
                return Ok(None);
            }
        };
        let work = advance.work;
        metrics::counter!(names::SCANNED_ROWS).increment(work.rows);
        metrics::counter!(names::COLUMN_ROWS).increment(work.cached_rows);
        metrics::counter!(names::COLUMN_DISK_ROWS).increment(work.disk_rows);
        metrics::counter!(names::COLUMN_SKIPPED_ROWS).increment(work.skipped_rows);
        if let Some(miss) = work.miss {
            metrics::counter!(names::COLUMN_MISSES, "reason" => miss.describe().0)
                .increment(work.rows - work.cached_rows);
        }
        metrics::counter!(names::SCANNED_BYTES).increment(work.bytes);
        Ok(Some(advance))
    }
}
