//! All totals of one replica. Its lock is held only for moments, and never while rows are folded.

use crate::family::{BuildRequest, Family, FoundTotal};
use crate::journal::{Journal, NextChanges, SpanChanges};
use crate::miss_reason::MissReason;
use crate::template::Template;
use crate::total::Total;
use isotherm_memory::ByteBudget;
use isotherm_types::{KeyRange, Timestamp, fault};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Most pairs of a template and a span that a replica remembers.
const FAMILIES_MAX: usize = 256;

/// The kept totals of a replica. They are no part of its replicated state.
pub struct RangeTotals {
    state: Mutex<State>,
    memory: ByteBudget,
}

#[derive(Default)]
struct State {
    families: Vec<Family>,
    journals: HashMap<KeyRange, Journal, foldhash::fast::FixedState>,
    builds: u64,
}

fn is_for(family: &Family, span: &KeyRange) -> bool {
    family.span.start() == span.start()
        && (family.span.end() == span.end() || fault!(TotalsIgnoreSpanEnds))
}

impl State {
    fn family(&mut self, span: &KeyRange, template: &Template) -> Option<&mut Family> {
        self.families.iter_mut().find(|own| own.hash == template.hash && is_for(own, span))
    }
}

impl RangeTotals {
    /// An empty set of totals, which take their memory from the budget `memory`.
    pub fn new(memory: ByteBudget) -> Self {
        Self { state: Mutex::default(), memory }
    }

    /// The number of totals.
    pub fn count(&self) -> usize {
        self.state.lock().families.iter().map(Family::count).sum()
    }

    /// Whether a query has lately read many rows of exactly this span. Other queries need no template.
    pub fn knows(&self, span: &KeyRange) -> bool {
        self.state.lock().families.iter().any(|family| is_for(family, span))
    }

    /// The total that can answer a query at `at`. The caller reports the outcome to [`Self::end_answer`].
    pub fn find(
        &self,
        span: &KeyRange,
        template: &Arc<Template>,
        at: Timestamp,
    ) -> Result<FoundTotal, MissReason> {
        self.state.lock().family(span, template).ok_or(MissReason::NotRepeated)?.find(template, at)
    }

    /// Keeps the `successor` of a total that has answered at `at`, or drops a total that could not. Fails if it has dropped one.
    pub fn end_answer(
        &self,
        span: &KeyRange,
        (found, at): (&FoundTotal, Timestamp),
        successor: Result<Option<Total>, MissReason>,
        now: Instant,
    ) -> Result<(), MissReason> {
        let mut state = self.state.lock();
        let family = state.family(span, &found.template);
        family.map_or(Ok(()), |family| family.end_answer(found, at, successor, now))
    }

    /// The next changes of `span` between `after` and a query at `at`, which is later.
    pub fn next_changes(&self, span: &KeyRange, after: Timestamp, at: Timestamp) -> NextChanges {
        self.state.lock().journals.get(span).unwrap_or(&Journal::default()).next(after, at)
    }

    /// Keeps changes of `span`, so that the other totals of that span need not read them again.
    pub fn add_changes(&self, span: &KeyRange, changes: Arc<SpanChanges>, now: Instant) {
        let state = &mut *self.state.lock();
        // The family's copy of the span is used, because it shares no buffer with a request.
        if let Some(family) = state.families.iter().find(|family| family.span == *span) {
            state.journals.entry(family.span.clone()).or_default().add(changes, now);
        }
    }

    /// Notes that a query at `at` has read many rows of `span`. Returns whether there is a new [build request](Self::take_request).
    pub fn note_scan(
        &self,
        span: &KeyRange,
        template: &Arc<Template>,
        at: Timestamp,
        now: Instant,
    ) -> bool {
        let mut state = self.state.lock();
        if state.family(span, template).is_none() {
            let families = &mut state.families;
            if families.len() == FAMILIES_MAX {
                // Only families without totals are evicted, so statements that are asked once displace only each other.
                let empty = (0..FAMILIES_MAX).filter(|at| families[*at].is_empty());
                let Some(idlest) = empty.min_by_key(|at| families[*at].used) else { return false };
                families.remove(idlest);
            }
            families.extend(Family::new(span, template, &self.memory, now));
        }
        let family = state.family(span, template);
        family.is_some_and(|family| family.note_scan(template, at, &self.memory, now))
    }

    /// Takes a waiting build request. The caller reports the outcome to [`Self::end_build`].
    pub fn take_request(&self, now: Instant) -> Option<BuildRequest> {
        self.state.lock().families.iter_mut().find_map(|family| family.take_request(now))
    }

    /// Stores the total that was built for `request`, or records why the build has failed.
    pub fn end_build(
        &self,
        request: BuildRequest,
        built: Result<Total, MissReason>,
        now: Instant,
    ) -> Result<(), MissReason> {
        let mut state = self.state.lock();
        state.builds += 1;
        let number = state.builds;
        let family = state.family(&request.span, &request.template).ok_or(MissReason::NoMemory)?;
        family.end_build(request, built, number, now)
    }

    /// One of the totals with its span, chosen by a random number.
    pub fn any(&self, random: usize) -> Option<(KeyRange, FoundTotal)> {
        let state = self.state.lock();
        let count = state.families.iter().map(Family::count).sum();
        let of_family = |family| Family::all(family).map(move |own| (family.span.clone(), own));
        state.families.iter().flat_map(of_family).nth(random.checked_rem(count)?)
    }

    /// Drops the totals that no query has used for `idle_max`, and those of keys that are not `owned` any more.
    pub fn trim(&self, owned: &KeyRange, idle_max: Duration, now: Instant) {
        let mut state = self.state.lock();
        state
            .families
            .retain_mut(|family| owned.covers(&family.span) && family.trim(idle_max, now));
        state.journals.retain(|_, journal| !idle_max.is_zero() && journal.trim(now));
    }
}
