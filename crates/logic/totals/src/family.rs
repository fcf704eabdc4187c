//! The totals of one template over one span, and when another is worth building.

use crate::copy::TotalCopy;
use crate::kept::Kept;
use crate::limits::{IDLE_MAX, Limits};
use crate::miss_reason::MissReason;
use crate::template::Template;
use crate::total::{Draft, Total};
use crate::valid_values::{ValidValues, distance};
use isotherm_memory::{ByteBudget, BytesHeld};
use isotherm_plan::value::Value;
use isotherm_plan::{Variable, VariableKind};
use isotherm_types::{KeyRange, Timestamp, fault};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Most totals in a family, such as one each for a day, a week and a month. The family remembers the same number of scans.
const TOTALS_MAX: usize = 8;
/// Number of answers after which a total has paid for its build.
const ANSWERS_MIN: u64 = 4;
/// Each consecutive build that has not paid off doubles the number of scans before the next build. This limits the
/// doublings.
const DOUBLINGS_MAX: u32 = 8;
/// A build request expires this long after the last query, so that a burst of statements leaves no work behind.
const REQUEST_AGE_MAX: Duration = Duration::from_secs(10);

/// A request to build a total.
pub struct BuildRequest {
    /// The keys that the total covers.
    pub span: KeyRange,
    pub(crate) template: Arc<Template>,
    valid_values: Vec<ValidValues>,
    asked_at: Timestamp,
    made: Instant,
    /// Memory of the template, and of the total as it grows.
    memory: BytesHeld,
}

/// A total that admits a query.
#[derive(Clone)]
pub struct FoundTotal {
    /// The total.
    pub total: Arc<Total>,
    /// The query.
    pub template: Arc<Template>,
    pub(crate) number: u64,
}

enum Build {
    None,
    Requested(BuildRequest),
    Running,
}

pub(crate) struct Family {
    pub span: KeyRange,
    pub hash: u64,
    pub used: Instant,
    /// The values and timestamps of the last queries that have read the rows.
    scans: VecDeque<(Vec<Value>, Timestamp)>,
    /// For each variable, whether it is a parameter that has had several values.
    varied: [bool; Variable::COUNT_MAX],
    /// After grouping by those parameters has failed, it is not tried again before this time.
    ungrouped_until: Instant,
    /// The number of builds since one has paid off, and the number of scans that have to pass before the next build.
    vain_builds: u32,
    scans_due: u32,
    build: Build,
    failure: Option<MissReason>,
    /// The newest first.
    pub kept: VecDeque<Kept>,
    /// The number of the newest.
    newest: u64,
    _memory: BytesHeld,
}

impl BuildRequest {
    /// An empty draft of the requested total.
    pub fn draft(&self, limits: Limits) -> Draft {
        Draft::new(&self.template, self.valid_values.clone(), limits)
    }

    /// Reserves memory for a total that has grown to `bytes`.
    pub fn grow_to(&mut self, bytes: usize) -> Result<(), MissReason> {
        resize(&mut self.memory, self.template.size_bytes() + bytes)
    }
}

fn resize(memory: &mut BytesHeld, bytes: usize) -> Result<(), MissReason> {
    if bytes > memory.bytes() && !memory.try_grow(bytes - memory.bytes()) {
        return Err(MissReason::NoMemory);
    }
    memory.shrink_to(bytes);
    Ok(())
}

impl Family {
    /// `None` if the budget has no memory for the family.
    pub fn new(
        span: &KeyRange,
        template: &Template,
        memory: &ByteBudget,
        now: Instant,
    ) -> Option<Self> {
        let values: usize =
            template.values().map(|own| size_of::<Value>() + own.heap_bytes()).sum();
        let bounds = span.start().len() + span.end().len();
        Some(Self {
            _memory: memory.try_take(size_of::<Self>() + bounds + TOTALS_MAX * (64 + values))?,
            // Copied, because the bounds can share the buffer of a request.
            span: KeyRange::new(span.start().to_vec(), span.end().to_vec()).ok()?,
            hash: template.hash,
            used: now,
            scans: VecDeque::new(),
            varied: Default::default(),
            ungrouped_until: now,
            vain_builds: 0,
            scans_due: 0,
            build: Build::None,
            failure: None,
            kept: VecDeque::new(),
            newest: 0,
        })
    }

    pub fn count(&self) -> usize {
        self.kept.len()
    }

    /// Whether the family has no total, and none is requested or being built.
    pub fn is_empty(&self) -> bool {
        self.kept.is_empty() && matches!(self.build, Build::None)
    }

    pub fn find(&self, template: &Arc<Template>, at: Timestamp) -> Result<FoundTotal, MissReason> {
        let mut admitting = self.kept.iter().filter(|kept| kept.admits(template)).peekable();
        let why = match self.build {
            _ if admitting.peek().is_some() => MissReason::TooOld,
            Build::None => self.failure.unwrap_or(MissReason::NotRepeated),
            Build::Requested(_) | Build::Running => MissReason::Building,
        };
        let kept = admitting.find(|kept| kept.total.at() <= at || fault!(TotalsServeThePast));
        let Kept { total, number, .. } = kept.ok_or(why)?;
        Ok(FoundTotal { total: total.clone(), template: template.clone(), number: *number })
    }

    /// All totals of the family, each with a query that it admits.
    pub fn all(&self) -> impl Iterator<Item = FoundTotal> {
        self.kept.iter().map(|Kept { total, template, number, .. }| FoundTotal {
            total: total.clone(),
            template: template.clone(),
            number: *number,
        })
    }

    /// Notes a query that has read the rows. Returns whether a total should be built now.
    pub fn note_scan(
        &mut self,
        template: &Arc<Template>,
        at: Timestamp,
        memory: &ByteBudget,
        now: Instant,
    ) -> bool {
        if self.kept.iter().any(|kept| kept.admits(template)) {
            return false;
        }
        self.used = now;
        let valid_values = self.valid_values(template, at, now);
        self.scans.truncate(TOTALS_MAX - 1);
        self.scans.push_front((template.values().cloned().collect(), at));
        // A build request that still waits is replaced, because its bounds may have moved on.
        let (Some(valid_values), Build::None | Build::Requested(_)) = (valid_values, &self.build)
        else {
            return false;
        };
        if let Some(fewer) = self.scans_due.checked_sub(1) {
            self.scans_due = fewer;
            return false;
        }
        self.request((template, at), valid_values, memory, now)
    }

    /// Returns whether there is memory for the request.
    fn request(
        &mut self,
        (template, at): (&Arc<Template>, Timestamp),
        valid_values: Vec<ValidValues>,
        memory: &ByteBudget,
        now: Instant,
    ) -> bool {
        let Some(memory) = memory.try_take(template.size_bytes()) else {
            self.failure = Some(MissReason::NoMemory);
            return false;
        };
        let (span, template) = (self.span.clone(), template.clone());
        self.build = Build::Requested(BuildRequest {
            span,
            template,
            valid_values,
            asked_at: at,
            made: now,
            memory,
        });
        true
    }

    /// The values that a new total has to admit to answer this query and the next ones, judged by the most similar earlier
    /// query.
    fn valid_values(
        &mut self,
        template: &Template,
        at: Timestamp,
        now: Instant,
    ) -> Option<Vec<ValidValues>> {
        let variables = || template.variables.iter().map(|own| own.kind).zip(template.values());
        let may_group = self.ungrouped_until <= now;
        let distances = |values: Vec<&Value>| {
            let each = variables().zip(values).map(|((kind, new), old)| match kind {
                VariableKind::Parameter if new != old && !may_group => None,
                VariableKind::Parameter => Some((0, new != old)),
                _ => Some((distance(new, old), false)),
            });
            each.collect::<Option<Vec<_>>>().filter(|all| all.len() == template.variables.len())
        };
        let scans = self.scans.iter().map(|(values, at)| (Vec::from_iter(values), *at));
        let answers = self.kept.iter().map(|own| (own.template.values().collect(), own.asked_at));
        let earlier =
            scans.chain(answers).filter_map(|(values, at)| Some((distances(values)?, at)));
        let (nearest, before) = earlier.min_by_key(|(all, _)| all.iter().copied().max())?;
        let elapsed_ms = at.physical_ms().abs_diff(before.physical_ms());
        let each = variables().zip(nearest).zip(&mut self.varied);
        let valid_values = each.map(|(((kind, value), (distance, differs)), has_varied)| {
            *has_varied |= differs;
            match kind {
                VariableKind::Parameter if *has_varied && may_group => ValidValues::Grouped,
                VariableKind::Parameter => ValidValues::Fixed(value.clone()),
                _ => ValidValues::of_bound(kind, value, distance, elapsed_ms),
            }
        });
        Some(valid_values.collect())
    }

    /// Takes the waiting build request. The caller has to [end its build](Self::end_build).
    pub fn take_request(&mut self, now: Instant) -> Option<BuildRequest> {
        match std::mem::replace(&mut self.build, Build::None) {
            Build::Requested(request)
                if now.saturating_duration_since(self.used) <= REQUEST_AGE_MAX =>
            {
                self.build = Build::Running;
                self.vain_builds = (self.vain_builds + 1).min(DOUBLINGS_MAX);
                self.scans_due = (1 << self.vain_builds) - 2;
                return Some(request);
            }
            Build::Running => self.build = Build::Running,
            _ => {}
        }
        None
    }

    /// Stores a built total, or records why the build has failed.
    pub fn end_build(
        &mut self,
        mut request: BuildRequest,
        built: Result<Total, MissReason>,
        now: Instant,
    ) -> Result<(), MissReason> {
        self.build = Build::None;
        let total = built.and_then(|total| request.grow_to(total.size_bytes()).map(|()| total));
        let is_grouped = request.valid_values.contains(&ValidValues::Grouped);
        let total = total.inspect_err(|why| self.fail(*why, is_grouped, now))?;
        let BuildRequest { template, asked_at, made, memory, .. } = request;
        self.insert((total, memory), (template, asked_at), |old| old.used < made, now);
        Ok(())
    }

    /// Keeps the total of another replica, unless this one has a newer one.
    pub fn adopt(&mut self, copy: TotalCopy, memory: BytesHeld, now: Instant) {
        let TotalCopy { template, total, .. } = copy;
        let at = total.at();
        if !self.kept.iter().any(|old| old.admits(&template) && old.total.at() >= at) {
            let grouped = total.valid_values.iter().map(|own| *own == ValidValues::Grouped);
            self.varied.iter_mut().zip(grouped).for_each(|(own, is_grouped)| *own |= is_grouped);
            self.used = now;
            self.insert((total, memory), (template, at), |old| old.total.at() <= at, now);
        }
    }

    /// Adds a total that a query has asked for, in place of those that it succeeds and `may_replace`.
    fn insert(
        &mut self,
        (total, memory): (Total, BytesHeld),
        (template, asked_at): (Arc<Template>, Timestamp),
        may_replace: impl Fn(&Kept) -> bool,
        now: Instant,
    ) {
        // The total whose margin was used up would otherwise keep its memory until it is idle.
        self.kept.retain(|old| !(may_replace(old) && old.is_succeeded_by(&total, &template)));
        if self.kept.len() == TOTALS_MAX {
            let idlest = (0..TOTALS_MAX).min_by_key(|at| self.kept[*at].used);
            self.kept.remove(idlest.unwrap_or(0));
        }
        (self.newest, self.failure) = (self.newest + 1, None);
        self.kept.push_front(Kept {
            number: self.newest,
            total: total.into(),
            template,
            asked_at,
            used: now,
            answers: 0,
            memory,
            copies: VecDeque::new(),
        });
    }

    /// The same family after a split that has left it whole. Its new range has other replicas, and does not learn the end of a build that runs.
    pub fn moved(mut self) -> Self {
        self.kept.iter_mut().for_each(|kept| kept.copies.clear());
        if matches!(self.build, Build::Running) {
            self.build = Build::None;
        }
        self
    }

    /// The family for a part of its span. It requests the total that was used last, and the others at their first scan.
    pub fn part(&self, span: &KeyRange, memory: &ByteBudget, now: Instant) -> Option<Self> {
        let Kept { total, template, asked_at, .. } = self.kept.iter().max_by_key(|own| own.used)?;
        let scan = |own: &Kept| (own.template.values().cloned().collect(), own.asked_at);
        let mut part = Self {
            used: self.used,
            scans: self.kept.iter().map(scan).collect(),
            varied: self.varied,
            ..Self::new(span, template, memory, now)?
        };
        part.request((template, *asked_at), total.valid_values.clone(), memory, now);
        Some(part)
    }

    fn fail(&mut self, why: MissReason, is_grouped: bool, now: Instant) {
        self.failure = Some(why);
        if is_grouped
            && matches!(why, MissReason::Irregular | MissReason::TooLarge | MissReason::TooHeavy)
        {
            self.ungrouped_until = now + IDLE_MAX;
        }
    }

    /// Records the outcome of a query at `at`. An error drops the total.
    pub fn end_answer(
        &mut self,
        found: &FoundTotal,
        at: Timestamp,
        successor: Result<Option<Total>, MissReason>,
        now: Instant,
    ) -> Result<(), MissReason> {
        let Some(position) = self.kept.iter().position(|kept| kept.number == found.number) else {
            return Ok(());
        };
        let kept = &mut self.kept[position];
        let advanced = successor.and_then(|successor| {
            // Another query may have advanced the total further meanwhile.
            if let Some(total) = successor.filter(|total| total.at() > kept.total.at()) {
                resize(&mut kept.memory, found.template.size_bytes() + total.size_bytes())?;
                (kept.total, kept.template, kept.asked_at) =
                    (total.into(), found.template.clone(), at);
            }
            Ok(())
        });
        if let Err(why) = advanced {
            self.kept.remove(position);
            self.fail(why, found.total.is_grouped(), now);
            return Err(why);
        }
        (self.used, kept.used, kept.answers) = (now, now, kept.answers + 1);
        if kept.answers == ANSWERS_MIN {
            (self.vain_builds, self.scans_due) = (0, 0);
        }
        Ok(())
    }

    /// Drops the totals that have not answered for `idle_max`. Returns whether the family itself is still of use.
    pub fn trim(&mut self, idle_max: Duration, now: Instant) -> bool {
        let is_used = |used: Instant| now.saturating_duration_since(used) < idle_max;
        self.kept.retain(|kept| is_used(kept.used));
        is_used(self.used) || !self.kept.is_empty()
    }
}
