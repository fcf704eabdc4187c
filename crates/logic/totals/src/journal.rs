//! The changes of a span that were read lately. The panels of a dashboard share them, because reading a change costs far more
//! than folding it.

use crate::miss_reason::MissReason;
use bytes::Bytes;
use isotherm_memory::{ByteBudget, BytesHeld};
use isotherm_plan::batch::{Batch, BatchBuilder};
use isotherm_types::{Key, Timestamp, ValueKind};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How far a total stays behind its queries, so that it can answer those that arrive out of order.
const LAG_MS: u64 = 1000;
/// How long changes are kept. The panels of one refresh arrive within this time.
const AGE_MAX: Duration = Duration::from_secs(10);

/// A key, its value, and the type of the value.
type Row = (Key, Bytes, ValueKind);

/// The difference between the rows of a span at two timestamps.
pub struct SpanChanges {
    pub(crate) after: Timestamp,
    /// The later timestamp.
    pub until: Timestamp,
    pub(crate) removed: Vec<Row>,
    pub(crate) added: Vec<Row>,
    memory: BytesHeld,
}

/// The changes that follow a timestamp.
pub enum NextChanges {
    /// The journal has them.
    Known(Arc<SpanChanges>),
    /// They have to be read, up to this timestamp.
    Unknown(Timestamp),
}

/// Changes by their earlier timestamp, each with the time at which it was read. They can overlap, and leave gaps.
#[derive(Default)]
pub(crate) struct Journal(BTreeMap<Timestamp, (Arc<SpanChanges>, Instant)>);

/// The timestamp to which a query at `at` advances a total for later queries.
pub(crate) fn settled_until(at: Timestamp) -> Timestamp {
    at.minus_ms(LAG_MS)
}

/// Gives `rows` to `take` in batches.
pub(crate) fn in_batches(
    rows: &[Row],
    builder: impl FnOnce() -> BatchBuilder,
    mut take: impl FnMut(&Batch) -> Result<(), MissReason>,
) -> Result<(), MissReason> {
    if rows.is_empty() {
        return Ok(());
    }
    let mut builder = builder();
    for (count, (key, value, kind)) in (1..).zip(rows) {
        if builder.push(key, value, *kind).map_err(|_| MissReason::TooHeavy)? || count == rows.len()
        {
            take(&builder.take())?;
        }
    }
    Ok(())
}

impl SpanChanges {
    /// An empty set of changes between two timestamps.
    pub fn new(
        after: Timestamp,
        until: Timestamp,
        memory: &ByteBudget,
    ) -> Result<Self, MissReason> {
        let memory = memory.try_take(2 * size_of::<Self>()).ok_or(MissReason::NoMemory)?;
        Ok(Self { after, until, removed: Vec::new(), added: Vec::new(), memory })
    }

    /// Adds the rows that a key had at the earlier timestamp and has at the later one. Each key comes at most once.
    pub fn push(
        &mut self,
        key: &Key,
        old: Option<(Bytes, ValueKind)>,
        new: Option<(Bytes, ValueKind)>,
    ) -> Result<(), MissReason> {
        for (rows, row) in [(&mut self.removed, old), (&mut self.added, new)] {
            let Some((value, kind)) = row else { continue };
            if !self.memory.try_grow(2 * size_of::<Row>() + key.len() + value.len()) {
                return Err(MissReason::NoMemory);
            }
            rows.push((key.clone(), value, kind));
        }
        Ok(())
    }

    /// The number of old and new rows.
    pub(crate) fn rows(&self) -> u64 {
        (self.removed.len() + self.added.len()) as u64
    }
}

impl Journal {
    /// The next step from `after` toward a query at `at`, which is later.
    pub fn next(&self, after: Timestamp, at: Timestamp) -> NextChanges {
        if let Some((known, _)) = self.0.get(&after).filter(|(known, _)| known.until <= at) {
            return NextChanges::Known(known.clone());
        }
        let known_from = self.0.range(after.next()..).next().map(|(from, _)| *from);
        let lag = Some(settled_until(at)).filter(|lag| *lag > after);
        NextChanges::Unknown(known_from.into_iter().chain(lag).fold(at, Timestamp::min))
    }

    pub fn add(&mut self, changes: Arc<SpanChanges>, now: Instant) {
        self.0.entry(changes.after).or_insert((changes, now));
    }

    /// Drops old changes. Returns whether any are left.
    pub fn trim(&mut self, now: Instant) -> bool {
        self.0.retain(|_, (_, read_at)| now.saturating_duration_since(*read_at) < AGE_MAX);
        !self.0.is_empty()
    }
}
