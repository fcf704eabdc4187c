//! The leader compares the wall clocks of all members with the timestamps.
//!
//! It records their leads for the next cold start, and transfers its leadership if it doubts its own clock and not that
//! of another member.

use crate::member::{MemberClient, Meta, ask_all};
use crate::oracle::{ClockGuard, Oracle, wall_us};
use crate::state::{ClockLeads, Command};
use isotherm_types::NodeId;
use isotherm_types::limits::CLOCK_SKEW_MAX;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_secs(1);
/// Older readings are not used. This also bounds their error, if this process pauses while it asks.
const READING_AGE_MAX: Duration = Duration::from_secs(5);
/// A lead shrinks with every second, and each change is copied to all nodes. One that is too large expires nothing.
const DECREASE_MIN: Duration = Duration::from_secs(60);

/// Unix times in milliseconds, by member.
type Clocks = BTreeMap<NodeId, u64>;

/// Knows the clocks of all members while this one leads.
pub(crate) struct ClockWatch {
    meta: Arc<Meta>,
    oracle: Oracle,
    members: Arc<dyn MemberClient>,
    /// When the other members were last asked, and their responses.
    readings: Mutex<(Instant, Clocks)>,
}

impl ClockWatch {
    pub(crate) fn new(meta: Arc<Meta>, oracle: Oracle, members: Arc<dyn MemberClient>) -> Self {
        Self { meta, oracle, members, readings: Mutex::new((Instant::now(), Clocks::new())) }
    }

    /// What the clock of this member shows now, and those of the members that have responded lately.
    pub(crate) fn now_ms(&self) -> Clocks {
        let (asked, others) = self.readings.lock().clone();
        let age = asked.elapsed();
        let recent = others.into_iter().filter(|_| age <= READING_AGE_MAX);
        let advanced = recent.map(|(id, ms)| (id, ms.saturating_add(age.as_millis() as u64)));
        advanced.chain([(self.meta.me(), wall_us() / 1000)]).collect()
    }

    /// Runs until dropped.
    pub(crate) async fn run(&self) {
        loop {
            if let Ok(term) = self.meta.leading() {
                // Before the readings: if all clocks are set at once, earlier ones would look better than the own clock.
                let is_in_doubt = self.oracle.clock_problem().is_some();
                self.read_others().await;
                self.record_leads(term).await;
                if is_in_doubt {
                    self.hand_over().await;
                }
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    async fn read_others(&self) {
        let asked = Instant::now();
        let reports = ask_all(&*self.members, self.meta.others()).await;
        let cluster = self.meta.cluster();
        let clocks = reports.into_iter().filter_map(|(id, report)| {
            let report = report.ok().filter(|r| r.member == id && r.cluster == cluster)?;
            Some((id, report.clock_ms?))
        });
        *self.readings.lock() = (asked, clocks.collect());
    }

    async fn record_leads(&self, term: u64) {
        let clocks = self.now_ms();
        let Some(time_ms) = self.oracle.time_ms(term) else { return };
        let members = self.meta.member_table().addresses.into_keys();
        let changed = changed_leads(self.meta.state().clock_leads(), members, &clocks, time_ms);
        if let Some(leads) = changed
            && let Err(error) = self.meta.propose(Command::NoteClockLeads(leads), Some(term)).await
        {
            tracing::debug!(%error, "the leads of the clocks were not recorded, trying again");
        }
    }

    async fn hand_over(&self) {
        // A successor begins at the end of the window. Judged from there, it has no reason to hand back.
        let (guard, high_us) = {
            let state = self.meta.state();
            (ClockGuard::of(&state, self.meta.me()), state.window().high.physical_ms() * 1000)
        };
        let clocks = self.now_ms();
        let near = |time_us: u64| -> Vec<NodeId> {
            let near =
                clocks.iter().filter(|(_, ms)| guard.is_near(time_us, ms.saturating_mul(1000)));
            near.map(|(id, _)| *id).collect()
        };
        let eligible = near(high_us);
        // After a long downtime, one clock that has stood still must not overrule several right ones.
        let is_outvoted = eligible.len() >= near(wall_us()).len();
        if is_outvoted && !eligible.contains(&self.meta.me()) {
            tracing::warn!(
                "the clock of this meta member is far ahead: it transfers its leadership"
            );
            self.meta.group().transfer_to_any(|id| eligible.contains(&id)).await;
        }
    }
}

/// The leads of `clocks` over `time_ms`, if they differ enough from those that are `stored`.
fn changed_leads(
    stored: &ClockLeads,
    members: impl Iterator<Item = NodeId>,
    clocks: &Clocks,
    time_ms: u64,
) -> Option<ClockLeads> {
    let (mut leads, mut is_due) = (ClockLeads::default(), false);
    let lead_of = |ms: &u64| Duration::from_millis(ms.saturating_sub(time_ms));
    let common = clocks.values().map(lead_of).min().unwrap_or_default();
    for id in members {
        let old = stored.of(id);
        // The clock of a silent member may have been corrected together with the others.
        let lead = clocks.get(&id).map_or(old.max(common), lead_of);
        let new = if lead > CLOCK_SKEW_MAX { lead } else { Duration::ZERO };
        is_due |= new.saturating_sub(old) > CLOCK_SKEW_MAX
            || old.saturating_sub(new) > DECREASE_MIN
            || (new.is_zero() && !old.is_zero());
        leads.0.insert(id, new.as_secs());
    }
    is_due.then_some(leads)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lead_is_recorded_when_it_rises_ends_or_has_shrunk_by_a_minute() {
        let (measured, silent) = (NodeId(1), NodeId(2));
        let leads = |secs| ClockLeads([(measured, secs), (silent, 9000)].into());
        for (stored, now, recorded) in [
            (0, 9, None),
            (0, 7200, Some(7200)),
            (7200, 7201, None),
            (7200, 7150, None),
            (7200, 7100, Some(7100)),
            (30, 9, Some(0)),
        ] {
            let (members, clocks) =
                ([measured, silent].into_iter(), [(measured, now * 1000)].into());
            let changed = changed_leads(&leads(stored), members, &clocks, 0);
            assert_eq!(changed, recorded.map(leads), "{stored} {now}");
        }
        assert_eq!(leads(0).of(NodeId(3)).as_secs(), 9000, "a new member gets the largest lead");
        let (members, clocks) = ([measured, silent].into_iter(), [(measured, 9_000_000)].into());
        let changed = changed_leads(&ClockLeads::default(), members, &clocks, 0);
        assert_eq!(changed, Some(leads(9000)), "a silent one gets the lead of all others");
        let members = [measured, silent, NodeId(3)].into_iter();
        let clocks = [(measured, 9_000_000), (NodeId(3), 0)].into();
        let changed = changed_leads(&ClockLeads::default(), members, &clocks, 0);
        assert_eq!(changed.map(|leads| leads.of(silent)), Some(Duration::ZERO), "not of one");
    }
}
