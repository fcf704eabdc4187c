//! The operations that read keys: as their leader, or as a relay.

use super::{Completed, Context, Operation, RESPONSES_MAX, busy, response};
use crate::metrics as names;
use crate::service::convert::{point_read, point_result};
use crate::service::request_times::add_times;
use futures::FutureExt;
use isotherm_proto::internal::{PointResult, PointResults, ReadPoint, range_response};
use isotherm_rangestore::{HeldRequests, PointRead, Progress, RangeError, Stage, StageTimer};
use isotherm_types::RangeId;
use isotherm_types::limits::VALUE_BYTES_MAX;
use isotherm_types::load::HotKey;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Most readers that one request counts for, whatever its client claims.
const READERS_MAX: u32 = 1 << 16;
/// Least time for which a relay waits for the leader. Clients soon give up on a relay, but its own timeout would make the node
/// forget the leader.
const RELAY_TIMEOUT_MIN: Duration = Duration::from_secs(1);

pub(super) fn held_reads(count: usize, bytes: usize) -> HeldRequests {
    HeldRequests { count, bytes, are_writes: false }
}

/// A request for the newest value of a key.
struct Newest {
    id: u64,
    read: PointRead,
    readers: u32,
    /// The timestamp and the index of the version whose value the client has.
    known: (u64, u32),
}

impl Newest {
    /// The response with `row`. Whether the row has expired is decided by now, so an unchanged one exists.
    fn body(&self, mut row: PointResult) -> range_response::Body {
        if row.found && self.known.0 != 0 && (row.ts, row.index) == self.known {
            (row.value, row.is_unchanged) = (Default::default(), true);
        }
        range_response::Body::Read(row)
    }

    fn demand(&self, hot: &[HotKey]) -> u32 {
        hot.iter().find(|hot| hot.key == self.read.key).map_or(0, |hot| hot.reads.max(1.0) as u32)
    }
}

/// The reads of the newest values in one message, by range and version, with the longest of their timeouts.
#[derive(Default)]
pub(super) struct Reads(HashMap<(RangeId, u64), (VecDeque<Newest>, Duration)>);

impl Reads {
    /// Adds the request `id`, or returns an operation of its own for it.
    pub fn add(
        &mut self,
        context: &Context,
        id: u64,
        range: (RangeId, u64),
        request: ReadPoint,
        timeout: Duration,
        timer: Option<Arc<StageTimer>>,
    ) -> Result<Option<Operation>, RangeError> {
        let (readers, known) =
            (request.readers.clamp(1, READERS_MAX), (request.known_ts, request.known_index));
        let (is_relayed, read) = (request.relay, point_read(request)?);
        // Reads at a timestamp are not combined, because each can fail with its own error. Timed ones are not, because they
        // would share their times.
        if read.at.is_some() || timer.is_some() {
            return Ok(Some(read_alone(context.clone(), id, range, read, timeout, timer)));
        }
        let request = Newest { id, read, readers, known };
        if is_relayed {
            return Ok(Some(relay(context.clone(), request, timeout.max(RELAY_TIMEOUT_MIN))));
        }
        let (requests, longest) = self.0.entry(range).or_default();
        requests.push_back(request);
        *longest = timeout.max(*longest);
        Ok(None)
    }

    /// One operation for each range.
    pub fn finish(self, context: &Context) -> impl Iterator<Item = Operation> {
        self.0.into_iter().map(|(range, (requests, timeout))| {
            read_newest(context.clone(), range, requests, Instant::now() + timeout)
        })
    }
}

/// Reads keys of one range, in parts as large as the store returns them.
fn read_newest(
    context: Context,
    (range, version): (RangeId, u64),
    mut left: VecDeque<Newest>,
    until: Instant,
) -> Operation {
    async move {
        let store = &context.stream.store;
        let reads = left.iter().take(RESPONSES_MAX).map(|request| request.read.clone()).collect();
        let timeout = until.saturating_duration_since(Instant::now());
        let held = held_reads(left.len(), left.iter().map(|request| request.read.key.len()).sum());
        let timeout = store.hold(range, held, timeout).await;
        let rows = match store.start_reads(range, version, reads, timeout).await {
            Ok(rows) if !rows.is_empty() => rows,
            failed => {
                let none =
                    |_| RangeError::Internal("a read of several keys returned no row".into());
                let error = failed.map_or_else(|error| error, none);
                let refused = |request: Newest| response(request.id, Err(error.clone()));
                return context.account_all(left.drain(..).map(refused).collect(), &error);
            }
        };
        let answered = left.iter().take(rows.len());
        let hot =
            store.note_demand(range, answered.map(|request| (&request.read.key, request.readers)));
        let (mut responses, mut rest, mut shared) = (Vec::with_capacity(rows.len()), Vec::new(), 0);
        for (request, row) in left.drain(..rows.len()).zip(rows) {
            shared += u64::from(request.readers - 1);
            let (id, demand) = (request.id, request.demand(&hot));
            let body = move |row| request.body(PointResult { demand, ..point_result(row) });
            match row {
                Progress::Done(row) => responses.push(response(id, row.map(body))),
                Progress::Waiting(row) => {
                    let context = context.clone();
                    rest.push(
                        row.map(move |row| context.account(id, row.map(body), busy())).boxed(),
                    );
                }
            }
        }
        if shared > 0 {
            metrics::counter!(names::READS_SHARED).increment(shared);
        }
        let accounted = context.account_all(responses, &busy());
        if !left.is_empty() {
            rest.push(read_newest(context, (range, version), left, until));
        }
        Completed { rest, ..accounted }
    }
    .boxed()
}

/// Asks the leader, by a request that the other readers of this node share.
fn relay(context: Context, request: Newest, timeout: Duration) -> Operation {
    context.stream.relayed.increment(1);
    async move {
        let row =
            context.stream.relay.read_for(request.read.key.clone(), request.readers, timeout).await;
        // The client then asks the leader itself, and learns the reason there.
        let row =
            row.map_err(|_| RangeError::Unavailable("the leader did not answer the relay".into()));
        context.account(request.id, row.map(|row| request.body(row)), busy())
    }
    .boxed()
}

fn read_alone(
    context: Context,
    id: u64,
    (range, version): (RangeId, u64),
    read: PointRead,
    timeout: Duration,
    timer: Option<Arc<StageTimer>>,
) -> Operation {
    async move {
        let (store, timer) = (&context.stream.store, timer.as_deref());
        let timeout = store.hold(range, held_reads(1, read.key.len()), timeout).await;
        let row = store.read_timed(range, version, read, timeout, timer).await;
        let body = row.map(|row| range_response::Body::Read(point_result(row)));
        let mut done = context.account(id, body, busy());
        add_times(&mut done.responses, timer, Stage::Read);
        done
    }
    .boxed()
}

/// Answers one request for several keys with the first of their rows.
pub(super) fn read_many(
    context: Context,
    id: u64,
    (range, version): (RangeId, u64),
    reads: Vec<PointRead>,
    timeout: Duration,
) -> Operation {
    async move {
        let store = &context.stream.store;
        let held = held_reads(reads.len(), reads.iter().map(|read| read.key.len()).sum());
        let timeout = store.hold(range, held, timeout).await;
        let first_rows = async {
            let started = store.start_reads(range, version, reads, timeout).await?;
            let (mut rows, mut bytes) = (Vec::with_capacity(started.len()), 0);
            for read in started {
                // A key that waits for a transaction must neither hold up nor fail those before it.
                if !rows.is_empty() && matches!(read, Progress::Waiting(_)) {
                    break;
                }
                let row = point_result(read.finish().await?);
                bytes += row.value.len();
                if !rows.is_empty() && bytes > VALUE_BYTES_MAX {
                    break;
                }
                rows.push(row);
            }
            Ok(range_response::Body::ReadMany(PointResults { rows }))
        };
        let body = first_rows.await;
        context.account(id, body, busy())
    }
    .boxed()
}
