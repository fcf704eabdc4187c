//! The newest reports, and the findings that have lasted.

use super::comparison::{Ends, Impairments, Zones, compare};
use isotherm_types::health::{HealthReport, Impairment};
use isotherm_types::{Backoff, NodeId, fault};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

const REPORT_AGE_MAX: Duration = Duration::from_secs(3);
/// How long a finding must last. When all become slow together, or one ends, their reports say so one after the other.
const LINKS_LAST: Duration = Duration::from_millis(1200);
/// How long a finding about a disk must last. An idle process notices a change of its disk later.
const DISKS_LAST: Duration = Duration::from_millis(1500);
/// The time in which all peers connect again to a process that has started or returned.
const RECONNECT: Duration = Duration::from_secs(4);
/// How long a process stays without leaders after an impairment. Each relapse doubles it, so that leaders do not flap.
const PROBATION: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_secs(600));
/// An impairment after this long without one is no relapse.
const FORGET_AFTER: Duration = Duration::from_secs(1200);

/// A merge takes about ten syncs and round trips of every replica, and must end within two seconds.
const PROMPT_MAX: Duration = Duration::from_millis(180);

/// The last impairment of a process.
#[derive(Debug, Clone, Copy)]
struct Episode {
    cause: Impairment,
    seen: Instant,
    relapses: u32,
}

impl Episode {
    fn is_over(&self, now: Instant) -> bool {
        now >= self.seen + PROBATION.pause(self.relapses)
    }
}

/// The health of all nodes, or of all members. In memory only.
#[derive(Debug, Default)]
pub(crate) struct HealthView {
    reports: BTreeMap<NodeId, (Instant, HealthReport)>,
    starting: BTreeMap<NodeId, Instant>,
    /// When a process last reported that it waits for a long sync.
    long_syncs: BTreeMap<NodeId, Instant>,
    /// Since when each comparison has found the process impaired, and the link bad.
    found: BTreeMap<NodeId, Instant>,
    found_links: BTreeMap<Ends, Instant>,
    episodes: BTreeMap<NodeId, Episode>,
    pub(super) lasting: Impairments,
    unreached: BTreeSet<NodeId>,
}

/// Removes the `findings` that have not lasted for their `time` yet.
fn keep_lasting<K: Ord + Copy, V>(
    findings: &mut BTreeMap<K, V>,
    since: &mut BTreeMap<K, Instant>,
    now: Instant,
    time: impl Fn(&V) -> Duration,
) {
    since.retain(|key, _| findings.contains_key(key));
    findings.retain(|key, finding| now >= *since.entry(*key).or_insert(now) + time(finding));
}

impl HealthView {
    pub(crate) fn note_report(&mut self, id: NodeId, report: HealthReport, now: Instant) {
        self.reports.insert(id, (now, report));
    }

    /// Notes how long the current sync of a process has taken so far.
    pub(crate) fn note_sync_wait(&mut self, id: NodeId, waited: Duration, now: Instant) {
        self.long_syncs.extend((waited > PROMPT_MAX).then_some((id, now)));
    }

    /// A process that starts is not judged for a moment. If it was impaired, it gets no leaders until then.
    pub(crate) fn note_start(&mut self, id: NodeId, now: Instant) {
        self.starting.insert(id, now);
        self.unreached.extend((!self.reports.is_empty()).then_some(id));
        if let Some(last) = self.episodes.remove(&id).filter(|last| !last.is_over(now)) {
            self.episodes.insert(id, Episode { seen: now, relapses: 0, ..last });
        }
    }

    /// Judges the processes in `zones` anew. Returns those that have become impaired.
    pub(crate) fn update(
        &mut self,
        mut zones: Zones,
        slow_above: Duration,
        now: Instant,
    ) -> Vec<(NodeId, Impairment)> {
        self.reports.retain(|id, (at, _)| zones.contains_key(id) && now < *at + REPORT_AGE_MAX);
        self.episodes.retain(|id, last| zones.contains_key(id) && now < last.seen + FORGET_AFTER);
        self.starting.retain(|_, at| now < *at + RECONNECT);
        self.long_syncs.retain(|_, at| now < *at + REPORT_AGE_MAX);
        self.unreached = self.find_unreached();
        zones.retain(|id, _| !self.starting.contains_key(id) && !fault!(NoImpairments));
        let reports = self.reports.iter().map(|(id, (_, report))| (*id, report)).collect();
        let was_isolated = |id| {
            self.episodes.get(&id).is_some_and(|last| {
                matches!(last.cause, Impairment::SlowLinks(_) | Impairment::Unreachable)
                    && now < last.seen + RECONNECT
            })
        };
        self.lasting = compare(&zones, &reports, slow_above, was_isolated);
        keep_lasting(&mut self.lasting.links, &mut self.found_links, now, |_| LINKS_LAST);
        keep_lasting(&mut self.lasting.impaired, &mut self.found, now, |cause| match cause {
            Impairment::SlowDisk(_) => DISKS_LAST,
            _ => LINKS_LAST,
        });
        self.note_episodes(now)
    }

    fn note_episodes(&mut self, now: Instant) -> Vec<(NodeId, Impairment)> {
        let mut begun = Vec::new();
        for (&id, &cause) in &self.lasting.impaired {
            let last = self.episodes.get(&id);
            let is_new = last.is_none_or(|last| last.is_over(now));
            let relapses = last.map_or(0, |last| last.relapses.saturating_add(is_new.into()));
            self.episodes.insert(id, Episode { cause, seen: now, relapses });
            begun.extend(is_new.then_some((id, cause)));
        }
        for (id, _) in self.episodes.iter().filter(|(_, last)| !last.is_over(now)) {
            self.lasting.impaired.entry(*id).or_insert(Impairment::Recovering);
        }
        begun
    }

    /// The processes from which no peer has an answer, although one has tried or is about to.
    fn find_unreached(&self) -> BTreeSet<NodeId> {
        let links = || self.reports.values().flat_map(|(_, report)| &report.links);
        // Older software measures nothing.
        let starting = self.starting.keys().filter(|_| !self.reports.is_empty());
        let mut unreached: BTreeSet<_> =
            links().map(|(id, _)| id).chain(starting).copied().collect();
        for (id, _) in links().filter(|(_, trip)| trip.is_some()) {
            unreached.remove(id);
        }
        unreached
    }

    pub(crate) fn report(&self, id: NodeId) -> Option<&HealthReport> {
        self.reports.get(&id).map(|(_, report)| report)
    }

    pub(crate) fn impairment(&self, id: NodeId) -> Option<Impairment> {
        self.lasting.impaired.get(&id).copied()
    }

    /// The number of impaired processes, without those that are recovering.
    pub(crate) fn impaired(&self) -> usize {
        self.lasting.impaired.values().filter(|cause| **cause != Impairment::Recovering).count()
    }

    /// Whether work that waits for `id` would end soon. Putting such work off costs little, so the first sign of a fault counts.
    pub(crate) fn is_prompt(&self, id: NodeId) -> bool {
        !self.long_syncs.contains_key(&id)
            && match self.impairment(id) {
                None => !self.found.contains_key(&id),
                Some(Impairment::SlowDisk(time) | Impairment::SlowLinks(time)) => {
                    time <= PROMPT_MAX
                }
                Some(_) => false,
            }
    }

    /// Whether peers get answers at the address of `id`, as far as is known.
    pub(crate) fn is_reached(&self, id: NodeId) -> bool {
        !self.unreached.contains(&id) && self.impairment(id) != Some(Impairment::Unreachable)
    }
}
