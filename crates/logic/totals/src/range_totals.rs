//! All totals of one replica. Its lock is held only for moments, and never while rows are folded.

use crate::copy::TotalCopy;
use crate::family::{BuildRequest, Family, FoundTotal};
use crate::journal::{Journal, NextChanges, SpanChanges};
use crate::miss_reason::MissReason;
use crate::template::Template;
use crate::total::Total;
use isotherm_memory::ByteBudget;
use isotherm_types::{KeyRange, ReplicaId, Timestamp, fault};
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
}

/// The totals of a range that was split.
pub struct Inheritance(Vec<Family>);

fn is_for(family: &Family, span: &KeyRange) -> bool {
    family.span.start() == span.start()
        && (family.span.end() == span.end() || fault!(TotalsIgnoreSpanEnds))
}

impl State {
    fn family(&mut self, span: &KeyRange, template: &Template) -> Option<&mut Family> {
        self.families.iter_mut().find(|own| own.hash == template.hash && is_for(own, span))
    }

    /// The same, but adds a family that is missing. `None` if there is no room for it.
    fn family_or_new(
        &mut self,
        (span, template): (&KeyRange, &Template),
        memory: &ByteBudget,
        now: Instant,
    ) -> Option<&mut Family> {
        if self.family(span, template).is_none() {
            let families = &mut self.families;
            if families.len() == FAMILIES_MAX {
                // Only families without totals are evicted, so statements that are asked once displace only each other.
                let empty = (0..FAMILIES_MAX).filter(|at| families[*at].is_empty());
                families.remove(empty.min_by_key(|at| families[*at].used)?);
            }
            families.extend(Family::new(span, template, memory, now));
        }
        self.family(span, template)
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
        let family = state.family_or_new((span, template), &self.memory, now);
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
        let family = state.family(&request.span, &request.template).ok_or(MissReason::NoMemory)?;
        family.end_build(request, built, now)
    }

    /// A total of which `follower` should get a copy, with its span. The caller reports that to [`Self::note_copy`]. Between two
    /// copies of one total there is at least the `pause`.
    pub fn next_copy(
        &self,
        follower: ReplicaId,
        pause: Duration,
        now: Instant,
    ) -> Option<(KeyRange, FoundTotal)> {
        self.state.lock().families.iter().find_map(|family| {
            let due = family.kept.iter().position(|own| own.is_copy_due(follower, pause, now))?;
            Some((family.span.clone(), family.all().nth(due)?))
        })
    }

    /// Notes that a `follower` was sent a copy. If that `is_refused`, it gets the next version too, however little has changed.
    pub fn note_copy(
        &self,
        span: &KeyRange,
        found: &FoundTotal,
        (follower, is_refused): (ReplicaId, bool),
        now: Instant,
    ) {
        let mut state = self.state.lock();
        let all = state.family(span, &found.template).into_iter().flat_map(|own| &mut own.kept);
        for kept in all.filter(|kept| kept.number == found.number) {
            kept.note_copy(follower, &found.total, is_refused, now);
        }
    }

    /// Makes all copies due for a `follower` that has lost them.
    pub fn forget_copies(&self, follower: ReplicaId) {
        let mut state = self.state.lock();
        let all = state.families.iter_mut().flat_map(|family| &mut family.kept);
        all.for_each(|kept| kept.forget_copy(follower));
    }

    /// Keeps the total of another replica, if it needs at most `spare` bytes more than those that it replaces.
    pub fn adopt(&self, copy: TotalCopy, spare: usize, now: Instant) {
        let mut state = self.state.lock();
        let all = state.family(&copy.span, &copy.template).into_iter().flat_map(|own| &own.kept);
        let replaced = all.filter(|old| old.is_succeeded_by(&copy.total, &copy.template));
        let freed: usize = replaced.map(|old| old.memory.bytes()).sum();
        if copy.size_bytes().saturating_sub(freed) <= spare
            && let Some(memory) = self.memory.try_take(copy.size_bytes())
            && let Some(own) = state.family_or_new((&copy.span, &copy.template), &self.memory, now)
        {
            own.adopt(copy, memory, now);
        }
    }

    /// Gives up all totals, so that the pieces of a split can [inherit](Self::inherit) them.
    pub fn bequeath(&self) -> Inheritance {
        Inheritance(std::mem::take(&mut self.state.lock().families))
    }

    /// Takes the totals within the `owned` keys, and requests its part of those that the split has cut.
    pub fn inherit(&self, Inheritance(all): &mut Inheritance, owned: &KeyRange, now: Instant) {
        let whole = all.extract_if(.., |family| owned.covers(&family.span));
        let mut families = Vec::from_iter(whole.map(Family::moved));
        for cut in all.iter() {
            let is_new = |span: &KeyRange| {
                !families.iter().any(|own| own.hash == cut.hash && own.span == *span)
            };
            let span = cut.span.intersect(owned).filter(is_new);
            families.extend(span.and_then(|span| cut.part(&span, &self.memory, now)));
        }
        self.state.lock().families = families;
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
