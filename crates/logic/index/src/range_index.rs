//! One index of a range, in all of its states.

use crate::answer::span_of;
use crate::definition::IndexDefinition;
use crate::item_change::ItemChange;
use crate::limits::{WAITING_BYTES_MAX, WAITING_BYTES_PER_ROW};
use crate::retry::Retry;
use crate::span_index::SpanIndex;
use crate::status::{IndexState, IndexStatus};
use isotherm_aggregate::Query;
use isotherm_types::{Fault, Key, KeyRange, RowChange, Timestamp};
use std::sync::Arc;

/// The part of an index that one replica keeps.
#[derive(Debug)]
pub struct RangeIndex {
    pub definition: Arc<IndexDefinition>,
    /// The keys of the range that the definition covers.
    pub span: KeyRange,
    pub state: State,
    /// The highest timestamp of a read that asked for it.
    pub read_at: Timestamp,
    /// Number of the last build that was begun.
    pub last_build: u64,
    /// Whether that build has not come to its end.
    pub is_unfinished: bool,
    pub retry: Retry,
}

#[derive(Debug, Default)]
pub enum State {
    /// It is to be built.
    #[default]
    Missing,
    Building(Building),
    Ready(Box<SpanIndex>),
    /// The rows have too many groups.
    Refused,
    /// Its memory of `bytes` was freed. `is_wanted`: a read has asked for the index since then.
    Evicted {
        bytes: usize,
        is_wanted: bool,
    },
}

/// An index whose rows are being read.
#[derive(Debug, Default)]
pub struct Building {
    pub number: u64,
    /// The changes since the build began, and their memory.
    pub waiting: Vec<ItemChange>,
    pub bytes: usize,
    /// Rows that were read so far, and rows of the range if they were counted.
    pub rows: u64,
    pub range_rows: Option<u64>,
    /// Answers until the end of the build.
    pub earlier: Option<Box<SpanIndex>>,
}

impl Building {
    /// Most memory of the waiting changes.
    pub fn bytes_max(&self) -> usize {
        let of_rows = (self.range_rows.unwrap_or(0) as usize).saturating_mul(WAITING_BYTES_PER_ROW);
        of_rows.clamp(WAITING_BYTES_MAX, 8 * WAITING_BYTES_MAX)
    }
}

impl RangeIndex {
    /// An index that is to be built.
    pub fn new(definition: Arc<IndexDefinition>, span: KeyRange) -> Self {
        Self {
            definition,
            span,
            state: State::Missing,
            read_at: Timestamp::ZERO,
            last_build: 0,
            is_unfinished: false,
            retry: Retry::default(),
        }
    }

    /// What answers reads.
    pub fn usable(&mut self) -> Option<&mut SpanIndex> {
        match &mut self.state {
            State::Ready(ready) | State::Building(Building { earlier: Some(ready), .. }) => {
                Some(ready)
            }
            _ => None,
        }
    }

    /// Whether the definition has all that `query` needs for `span`.
    pub fn fits(&self, span: &KeyRange, query: &Query) -> bool {
        self.span.covers(span) && query.is_answered_by(self.definition.query())
    }

    pub fn is_build_due(&self) -> bool {
        match &self.state {
            State::Missing => true,
            State::Ready(ready) => ready.is_build_due(),
            State::Building(_) | State::Refused | State::Evicted { .. } => false,
        }
    }

    /// Gives up a running build: it is due again.
    pub fn abandon_build(&mut self) {
        if let State::Building(building) = &mut self.state {
            self.state = building.earlier.take().map_or(State::Missing, State::Ready);
        }
    }

    /// Applies those of the `changes` that concern it.
    pub fn apply(&mut self, changes: &[RowChange]) {
        let query = self.definition.query();
        let inside = changes.iter().filter(|change| self.span.contains(&change.key));
        let mut inside = inside.filter_map(|change| ItemChange::of(change, query));
        match &mut self.state {
            State::Missing | State::Evicted { .. } => {}
            State::Refused => {
                self.retry.may_fit =
                    self.retry.may_fit || inside.any(|change| change.old.is_some());
            }
            State::Ready(ready) => {
                inside.for_each(|change| ready.apply(change));
                if ready.has_too_many_groups() {
                    self.state = State::Refused;
                }
            }
            State::Building(building) => {
                for change in inside {
                    self.retry.may_fit |= change.old.is_some();
                    if let Some(earlier) = &mut building.earlier {
                        earlier.apply(change.clone());
                    }
                    let change = change.detached();
                    building.bytes += change.size_bytes();
                    building.waiting.push(change);
                }
                if building.bytes > building.bytes_max() {
                    // Too much was written meanwhile: another build begins later.
                    self.abandon_build();
                }
            }
        }
    }

    /// Returns the index of the keys from `key` on, if that is strictly inside of the span.
    pub fn split_off(&mut self, key: &Key, at: Timestamp, fault: Option<Fault>) -> Option<Self> {
        let [own, span] = self.span.split_at(std::slice::from_ref(key))?.try_into().ok()?;
        self.span = own;
        self.abandon_build();
        let state = match &mut self.state {
            State::Ready(ready) if !self.definition.query().is_grouped() => {
                State::Ready(Box::new(ready.split_off(key, at, fault)))
            }
            // Groups are kept only for the whole span. What was too large may fit now.
            own => {
                *own = State::Missing;
                State::Missing
            }
        };
        Some(Self { definition: self.definition.clone(), span, state, ..*self })
    }

    /// Adds the index of the keys that follow. It is to be rebuilt unless both are ready.
    pub fn append(&mut self, mut right: Self) {
        self.abandon_build();
        right.abandon_build();
        self.span = span_of(self.span.start(), right.span.end());
        self.read_at = self.read_at.max(right.read_at);
        match (&mut self.state, right.state) {
            (State::Ready(own), State::Ready(right)) => own.append(*right),
            (own, _) => *own = State::Missing,
        }
    }

    pub fn status(&self) -> IndexStatus {
        let missing = IndexStatus {
            definition: self.definition.clone(),
            state: IndexState::Building,
            rows: 0,
            percent: 0,
            bytes: 0,
            read_at: self.read_at,
            wanted_bytes: None,
        };
        let (ready, waiting_bytes) = match &self.state {
            State::Ready(ready) => (ready, 0),
            State::Building(Building { earlier: Some(ready), bytes, .. }) => (ready, *bytes),
            &State::Building(Building { rows, range_rows, bytes, .. }) => {
                let percent = range_rows.and_then(|all| (100 * rows).checked_div(all)).unwrap_or(0);
                return IndexStatus { rows, bytes, percent: percent.min(99) as u8, ..missing };
            }
            State::Missing => return missing,
            State::Refused => return IndexStatus { state: IndexState::TooManyGroups, ..missing },
            State::Evicted { bytes, is_wanted } => {
                let wanted_bytes = is_wanted.then_some(*bytes);
                return IndexStatus { state: IndexState::Evicted, wanted_bytes, ..missing };
            }
        };
        let (rows, bytes) = (ready.rows(), ready.size_bytes() + waiting_bytes);
        IndexStatus { state: IndexState::Ready, rows, percent: 100, bytes, ..missing }
    }
}
