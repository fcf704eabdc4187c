//! All indexes of one range.

use crate::answer::Answer;
use crate::build::Build;
use crate::definition::IndexDefinition;
use crate::item_change::ItemChange;
use crate::limits::{SHARED_BUILDS_MAX, WAITING_FEW};
use crate::no_answer::NoAnswer;
use crate::range_index::{Building, RangeIndex, State};
use crate::repair::Repair;
use crate::retry::Retry;
use crate::sample::Sample;
use crate::span_index::SpanIndex;
use crate::status::IndexStatus;
use fastrand::Rng;
use isotherm_aggregate::{AggregateError, LiveAggregate, Query};
use isotherm_types::{Fault, Key, KeyRange, RowChange, Timestamp};
use std::sync::Arc;

/// The indexes of a range that a replica keeps. The owner gives it every change of a row, every split and every merge,
/// and reads the rows that [`Self::next_builds`] and [`Self::next_repair`] name.
#[derive(Debug)]
pub struct RangeIndexes {
    span: KeyRange,
    indexes: Vec<RangeIndex>,
    /// The last number that a build or an index got. Work for a number that no index has any more is ignored.
    last_number: u64,
    fault: Option<Fault>,
}

/// Changes that waited for the end of a build.
#[derive(Debug)]
pub struct WaitingChanges(Vec<ItemChange>);

impl WaitingChanges {
    /// Applies them to the result of the build.
    pub fn apply_to(self, built: &mut SpanIndex) {
        self.0.into_iter().for_each(|change| built.apply(change));
    }
}

impl RangeIndexes {
    /// No indexes, for a range with the keys of `span`.
    pub fn new(span: KeyRange) -> Self {
        Self { span, indexes: Vec::new(), last_number: 0, fault: None }
    }

    /// Breaks a rule. Only for tests.
    pub fn set_fault(&mut self, fault: Fault) {
        self.fault = Some(fault);
    }

    /// Whether there is no index, so that changes of rows are not needed.
    pub fn is_empty(&self) -> bool {
        self.indexes.is_empty()
    }

    /// Whether [`Self::set_definitions`] would change nothing.
    pub fn has_definitions(&self, definitions: &[Arc<IndexDefinition>]) -> bool {
        let covering = definitions.iter().filter(|d| d.span().overlaps(&self.span));
        covering.eq(self.indexes.iter().map(|index| &index.definition))
    }

    /// Whether a build or a repair is due.
    pub fn is_work_due(&self) -> bool {
        self.indexes.iter().any(RangeIndex::is_build_due) || self.next_repair().is_some()
    }

    /// Keeps the indexes that `definitions` name, as far as they cover keys of the range. New ones are to be built. No
    /// definition may occur twice.
    pub fn set_definitions(&mut self, definitions: &[Arc<IndexDefinition>]) {
        let mut before = std::mem::take(&mut self.indexes);
        for definition in definitions {
            let Some(span) = self.span.intersect(definition.span()) else { continue };
            let known = before.iter().position(|index| index.definition == *definition);
            let index = known.map(|at| before.swap_remove(at));
            self.indexes.push(index.unwrap_or_else(|| RangeIndex::new(definition.clone(), span)));
        }
    }

    /// Frees all indexes: they are to be rebuilt, for a range with the keys of `span`.
    pub fn reset(&mut self, span: &KeyRange) {
        self.indexes.iter_mut().for_each(|index| index.state = State::Missing);
        self.set_span(span.clone());
    }

    /// Returns the indexes of the keys from `key` on, which leave the range at the timestamp `at`.
    ///
    /// # Panics
    /// If `key` is not strictly inside of the range.
    pub fn split_off(&mut self, key: &Key, at: Timestamp) -> Self {
        let spans =
            self.span.split_at(std::slice::from_ref(key)).expect("a key inside of the range");
        let mut right = Self::new(spans[1].clone());
        for mut index in std::mem::take(&mut self.indexes) {
            right.indexes.extend(index.split_off(key, at, self.fault));
            let side = if index.span.start() < key { &mut *self } else { &mut right };
            side.indexes.push(index);
        }
        self.set_span(spans[0].clone());
        right.set_span(spans[1].clone());
        right
    }

    /// Takes over the indexes of the right neighbour; `span` has the keys of both ranges. The definitions of both remain.
    /// An index that one of them lacks is to be rebuilt.
    pub fn absorb(&mut self, right: &mut Self, span: &KeyRange) {
        for index in std::mem::take(&mut right.indexes) {
            match self.find(&index.definition) {
                Some(own) => own.append(index),
                None => self.indexes.push(index),
            }
        }
        self.set_span(span.clone());
    }

    /// Sets the keys of the range. Indexes of other keys are to be rebuilt, and running work is not needed any more.
    fn set_span(&mut self, span: KeyRange) {
        self.indexes.retain_mut(|index| {
            let Some(span) = span.intersect(index.definition.span()) else { return false };
            if span != index.span {
                (index.span, index.state) = (span, State::Missing);
            }
            index.abandon_build();
            if let Some(ready) = index.usable() {
                self.last_number += 1;
                ready.number = self.last_number;
            }
            true
        });
        self.span = span;
    }

    fn find(&mut self, definition: &IndexDefinition) -> Option<&mut RangeIndex> {
        self.indexes.iter_mut().find(|index| *index.definition == *definition)
    }

    /// Applies changes, in the order in which they were applied to the rows.
    pub fn apply(&mut self, mut changes: Vec<RowChange>) {
        match (self.fault, changes.last().map(|last| last.ts)) {
            (Some(Fault::StampByEntry), Some(ts)) => {
                changes.iter_mut().for_each(|change| change.ts = ts)
            }
            (Some(Fault::MissChange), Some(_)) => {
                changes.pop();
                self.fault = None;
            }
            _ => {}
        }
        self.indexes.iter_mut().for_each(|index| index.apply(&changes));
    }

    /// Frees the memory of changes that are too old to be needed. To be called every five seconds, or less often.
    pub fn forget_idle_changes(&mut self) {
        self.indexes
            .iter_mut()
            .filter_map(RangeIndex::usable)
            .for_each(SpanIndex::forget_idle_changes);
    }

    /// Makes the builds of indexes due that had too many groups, and may have fewer now. To be called every five seconds.
    pub fn retry_refused(&mut self) {
        for index in &mut self.indexes {
            if matches!(index.state, State::Ready(_)) {
                index.retry = Retry::default();
            } else if matches!(index.state, State::Refused) && index.retry.tick() {
                index.state = State::Missing;
            }
        }
    }

    /// Frees the memory of an index until [`Self::rebuild`].
    pub fn evict(&mut self, definition: &IndexDefinition) {
        if let Some(index) = self.find(definition) {
            index.state = State::Evicted { bytes: index.status().bytes, is_wanted: false };
        }
    }

    /// Makes the build of an index due, and frees what it has.
    pub fn rebuild(&mut self, definition: &IndexDefinition) {
        if let Some(index) = self.find(definition) {
            index.state = State::Missing;
        }
    }

    /// Begins the next builds that are due, as many as can share one pass over the rows: their keys have no gap. The caller reads
    /// the rows from a snapshot that has all changes which were applied until now, and no others. `range_rows`: the number of
    /// rows of the range, to compute the progress.
    pub fn next_builds(&mut self, range_rows: Option<u64>) -> Vec<Build> {
        let mut shared: Vec<(usize, &RangeIndex)> = Vec::new();
        for (position, index) in self.due().take(SHARED_BUILDS_MAX) {
            // A shared pass takes longer, which can be why its last build was given up.
            let shares = |(_, other): &(_, &RangeIndex)| {
                !other.is_unfinished && other.span.overlaps(&index.span)
            };
            if shared.is_empty() || (!index.is_unfinished && shared.iter().any(shares)) {
                shared.push((position, index));
            }
        }
        let positions: Vec<_> = shared.into_iter().map(|(position, _)| position).collect();
        positions.into_iter().map(|position| self.begin_build(position, range_rows)).collect()
    }

    /// The indexes that are to be built, with their positions. In turn, so that a build which is given up repeatedly does not
    /// keep the others waiting.
    fn due(&self) -> impl Iterator<Item = (usize, &RangeIndex)> {
        let mut due: Vec<_> =
            self.indexes.iter().enumerate().filter(|(_, index)| index.is_build_due()).collect();
        due.sort_by_key(|(_, index)| index.last_build);
        due.into_iter()
    }

    fn begin_build(&mut self, position: usize, range_rows: Option<u64>) -> Build {
        self.last_number += 1;
        let (index, number) = (&mut self.indexes[position], self.last_number);
        (index.last_build, index.is_unfinished) = (number, true);
        index.retry.may_fit = false;
        let earlier = match std::mem::take(&mut index.state) {
            State::Ready(ready) => Some(ready),
            _ => None,
        };
        index.state =
            State::Building(Building { number, range_rows, earlier, ..Building::default() });
        Build { number, definition: index.definition.clone(), span: index.span.clone() }
    }

    /// Whether the changes that wait for a build fill over a quarter of their limit, so that the build should not pause.
    pub fn is_build_urgent(&self) -> bool {
        let is_urgent = |building: &Building| building.bytes > building.bytes_max() / 4;
        self.indexes
            .iter()
            .any(|index| matches!(&index.state, State::Building(building) if is_urgent(building)))
    }

    /// The state of the index of a build. `None` if it was dropped meanwhile, or has other keys.
    fn state_of_build(&mut self, number: u64) -> Option<&mut State> {
        let mut states = self.indexes.iter_mut().map(|index| &mut index.state);
        states.find(|state| matches!(state, State::Building(building) if building.number == number))
    }

    /// Notes how many rows a build has read. Returns whether its result is still needed.
    pub fn note_progress(&mut self, number: u64, rows: u64) -> bool {
        let Some(State::Building(building)) = self.state_of_build(number) else { return false };
        building.rows = rows;
        true
    }

    /// Takes the changes that wait for the end of a build if there are many, so that they can be applied to its result
    /// while writes go on.
    pub fn take_waiting(&mut self, number: u64) -> Option<WaitingChanges> {
        let State::Building(building) = self.state_of_build(number)? else { return None };
        (building.waiting.len() >= WAITING_FEW).then(|| {
            building.bytes = 0;
            WaitingChanges(std::mem::take(&mut building.waiting))
        })
    }

    /// Ends a build. `None`: the rows have too many groups. Returns whether its result was still needed.
    pub fn finish_build(&mut self, number: u64, built: Option<SpanIndex>) -> bool {
        let Some(state) = self.state_of_build(number) else { return false };
        if let (State::Building(building), Some(mut built)) =
            (std::mem::replace(state, State::Refused), built)
        {
            WaitingChanges(building.waiting).apply_to(&mut built);
            *state = State::Ready(Box::new(built));
        }
        let finished = self.indexes.iter_mut().filter(|index| index.last_build == number);
        finished.for_each(|index| index.is_unfinished = false);
        true
    }

    /// Running builds were given up: they are due again.
    pub fn abandon_builds(&mut self) {
        self.indexes.iter_mut().for_each(RangeIndex::abandon_build);
    }

    /// The next leaf whose result is unknown. The caller reads its rows again, from a snapshot that has all changes
    /// which were applied until now, and no others.
    pub fn next_repair(&self) -> Option<Repair> {
        self.indexes.iter().find_map(|index| {
            let State::Ready(ready) = &index.state else { return None };
            let (leaf, span) = ready.leaf_to_repair()?;
            let (built, arrived) = (ready.number, ready.arrived());
            Some(Repair { definition: index.definition.clone(), built, leaf, arrived, span })
        })
    }

    /// Ends a repair, for which the rows were read at the timestamp `at`. Returns whether the leaf is repaired: not if the
    /// changes since then are forgotten. Then the next reader that needs the leaf requests another repair.
    pub fn finish_repair(
        &mut self,
        repair: &Repair,
        aggregate: LiveAggregate,
        at: Timestamp,
    ) -> bool {
        let mut all = self.indexes.iter_mut().filter_map(RangeIndex::usable);
        let index = all.find(|index| index.number == repair.built);
        index.is_some_and(|index| index.repair(repair.leaf, aggregate, at, repair.arrived))
    }

    /// A random answer of one of the indexes. `now` is the timestamp of the last applied entry. `None`: the chosen part
    /// has no answer, or too many rows.
    pub fn sample(&mut self, now: Timestamp, rng: &mut Rng) -> Option<Sample> {
        let all: Vec<_> = self.indexes.iter_mut().filter_map(RangeIndex::usable).collect();
        rng.choice(all)?.sample(now, rng)
    }

    /// Notes that a read at `at` needs an index for `query` over `span`. The error says why none can be used.
    pub fn request(
        &mut self,
        span: &KeyRange,
        at: Timestamp,
        query: &Query,
    ) -> Result<(), NoAnswer> {
        let index = self.index_for(span, query).ok_or(NoAnswer::NoIndex)?;
        index.read_at = index.read_at.max(at);
        match &mut index.state {
            State::Refused => Err(NoAnswer::TooManyGroups),
            State::Evicted { is_wanted, .. } => {
                *is_wanted = true;
                Err(NoAnswer::Evicted)
            }
            _ => index.usable().map(drop).ok_or(NoAnswer::Building),
        }
    }

    /// An index that has all that `query` needs for `span`; of several, the one that can be used soonest.
    fn index_for(&mut self, span: &KeyRange, query: &Query) -> Option<&mut RangeIndex> {
        let fitting = self.indexes.iter_mut().filter(|index| index.fits(span, query));
        fitting.min_by_key(|index| match index.state {
            State::Ready(_) | State::Building(Building { earlier: Some(_), .. }) => (0, 0),
            State::Building(_) | State::Missing => (1, 0),
            State::Evicted { bytes, .. } => (2, bytes),
            State::Refused => (3, 0),
        })
    }

    /// The state of `span` at the timestamp `at`, as far as an index has it. All changes up to `at` must have been
    /// applied.
    pub fn read(
        &mut self,
        span: &KeyRange,
        at: Timestamp,
        query: &Query,
    ) -> Result<Result<Answer, NoAnswer>, AggregateError> {
        match self.index_for(span, query).and_then(RangeIndex::usable) {
            Some(index) => index.read(span, at, query),
            None => Ok(Err(NoAnswer::NoIndex)),
        }
    }

    /// What the indexes have and need.
    pub fn status(&self) -> Vec<IndexStatus> {
        self.indexes.iter().map(RangeIndex::status).collect()
    }
}
