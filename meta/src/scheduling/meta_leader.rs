//! Moves the leadership of the meta service to the zone where the leaders of ranges have gathered (ADR 0070).

use super::Dispatcher;
use crate::member::{LinkWatch, MemberClient, Meta, Roster};
use crate::membership::transfer_leader;
use isotherm_types::{Backoff, NodeId};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_secs(1);
/// Pause after an attempt. A successor with a full disk or a wrong clock gives the leadership back, and each change pauses all writes.
const PAUSE: Backoff = Backoff::new(Duration::from_secs(60), Duration::from_secs(60 * 60));
/// After this time without an attempt, the pauses begin with the shortest again.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(2 * 60 * 60);

/// The attempts of this member in all of its terms.
#[derive(Debug, Default)]
struct Attempts {
    last: Option<Instant>,
    in_a_row: u32,
}

impl Attempts {
    /// Counts an attempt, unless it is too soon for one.
    fn try_begin(&mut self, now: Instant) -> bool {
        let waited = self.last.map_or(FORGOTTEN_AFTER, |last| now.saturating_duration_since(last));
        if waited < PAUSE.pause(self.in_a_row.saturating_sub(1)) {
            return false;
        }
        self.in_a_row = if waited >= FORGOTTEN_AFTER { 1 } else { self.in_a_row.saturating_add(1) };
        self.last = Some(now);
        true
    }
}

/// Hands over to a member in the zone that the scheduler names.
pub(crate) struct MetaLeaderMover {
    meta: Arc<Meta>,
    members: Arc<dyn MemberClient>,
    links: Arc<LinkWatch>,
    roster: Arc<Roster>,
    attempts: Mutex<Attempts>,
}

impl MetaLeaderMover {
    pub(crate) fn new(
        meta: Arc<Meta>,
        members: Arc<dyn MemberClient>,
        links: Arc<LinkWatch>,
        roster: Arc<Roster>,
    ) -> Self {
        Self { meta, members, links, roster, attempts: Mutex::default() }
    }

    /// Runs while this member leads, until dropped.
    pub(crate) async fn run(&self, dispatcher: &Dispatcher) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            let Some(zone) = dispatcher.meta_zone() else { continue };
            let Some(to) = self.healthy_member_in(&zone) else { continue };
            if !self.attempts.lock().try_begin(Instant::now()) {
                continue;
            }
            tracing::info!(zone, member = %to, "handing the leadership over to the zone of the range leaders");
            let result = transfer_leader(&self.meta, &*self.members, &self.links, to).await;
            // A member that has handed over gets an error too, which refers to its successor.
            if let Err(error) = result
                && self.meta.leadership().is_leader
            {
                tracing::info!(%error, member = %to, "the leadership of the meta service stays here");
            }
        }
    }

    /// Another member in `zone` that answers, and is neither impaired nor on probation.
    fn healthy_member_in(&self, zone: &str) -> Option<NodeId> {
        let (zones, links) = (self.roster.zones(), self.meta.group().detector().report().links);
        let inside = zones.into_iter().filter(|(_, of)| of == zone).map(|(id, _)| id);
        let mut answering = inside.filter(|id| links.get(id).is_some_and(Option::is_some));
        answering.find(|id| self.links.view().impairment(*id).is_none())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_between_moves_of_the_meta_leader_double_until_they_are_forgotten() {
        let (start, mut attempts) = (Instant::now(), Attempts::default());
        let minutes = (0..10).chain(200..204);
        let begun = minutes.filter(|&n| attempts.try_begin(start + Duration::from_secs(60 * n)));
        assert_eq!(begun.collect::<Vec<u64>>(), [0, 1, 3, 7, 200, 201, 203]);
    }
}
