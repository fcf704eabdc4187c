//! Pings the other members, and hands the leadership over if one of them is healthier (ADR 0051).

use super::meta::Meta;
use super::roster::Roster;
use crate::health::{HealthView, Kind};
use crate::metrics as names;
use crate::request_error::{Reason, RequestError};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use isotherm_raft::failure_detector::PingOutcome;
use isotherm_transport::Recipient;
use isotherm_types::health::{HealthReport, Impairment};
use isotherm_types::{Backoff, NodeId};
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

const INTERVAL: Duration = Duration::from_millis(200);
const PING_TIMEOUT: Duration = Duration::from_millis(500);
/// Pause after a hand-over. A successor with a full disk or a wrong clock gives the leadership back.
const HAND_OVER_PAUSE: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(300));

/// Pings members over lasting connections.
pub(crate) trait MemberPings: Send {
    /// Has no time limit. An error means that there is no connection.
    fn ping(
        &mut self,
        member: Recipient,
        address: &str,
    ) -> BoxFuture<'static, Result<Option<HealthReport>, String>>;
}

/// The health of the members, as one of them sees it.
pub(crate) struct LinkWatch {
    meta: Arc<Meta>,
    roster: Arc<Roster>,
    view: Mutex<HealthView>,
}

impl LinkWatch {
    pub(crate) fn new(meta: Arc<Meta>, roster: Arc<Roster>) -> Self {
        Self { meta, roster, view: Mutex::default() }
    }

    /// The caller takes no other lock while it holds this one.
    pub(crate) fn view(&self) -> MutexGuard<'_, HealthView> {
        self.view.lock()
    }

    /// Runs until dropped.
    pub(crate) async fn run(&self, pings: impl MemberPings) {
        tokio::join!(self.ping_others(pings), self.hand_over_while_impaired());
    }

    async fn ping_others(&self, mut pings: impl MemberPings) {
        let (mut ticks, mut running) = (interval(INTERVAL), FuturesUnordered::new());
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                Some(()) = running.next() => {}
                _ = ticks.tick() => {
                    self.update();
                    for (id, address) in self.meta.others() {
                        running.push(self.note_ping(id, pings.ping(self.meta.recipient(id), &address)));
                    }
                }
            }
        }
    }

    async fn note_ping(
        &self,
        id: NodeId,
        ping: BoxFuture<'static, Result<Option<HealthReport>, String>>,
    ) {
        let sent = Instant::now();
        let (outcome, report) = match timeout(PING_TIMEOUT, ping).await {
            Ok(Ok(report)) => (PingOutcome::Answered(sent.elapsed()), report),
            Ok(Err(_)) => (PingOutcome::NotSent, None),
            Err(_) => (PingOutcome::TimedOut(PING_TIMEOUT), None),
        };
        self.meta.group().detector().note_ping(
            id,
            outcome,
            report.as_ref().map(|report| report.lag),
        );
        if let Some(report) = report {
            self.view().note_report(id, report, Instant::now());
        }
    }

    fn update(&self) {
        let (members, detector) =
            (self.meta.member_table().addresses, self.meta.group().detector());
        detector.retain(|id| members.contains_key(&id));
        let mut known = self.roster.zones();
        let zones = members.keys().map(|id| (*id, known.remove(id))).collect();
        let (own, slow_above, now) =
            (detector.report(), self.meta.settings().slow_above, Instant::now());
        let mut view = self.view();
        view.note_report(self.meta.me(), own, now);
        for (id, cause) in view.update(zones, slow_above, now) {
            tracing::warn!("{} {cause}", Kind::Members.name(id));
        }
    }

    /// The members that answer and have the least severe impairment, if they are healthier than `than`.
    fn healthier(&self, than: NodeId) -> Vec<NodeId> {
        let (members, me) = (self.meta.member_table().addresses, self.meta.me());
        let links = self.meta.group().detector().report().links;
        let answering = members
            .keys()
            .copied()
            .filter(|id| *id == me || links.get(id).is_some_and(Option::is_some));
        let view = self.view();
        let severity = |id| Impairment::severity(view.impairment(id));
        let least = answering.clone().map(severity).min().filter(|least| *least < severity(than));
        answering.filter(|id| Some(severity(*id)) == least).collect()
    }

    async fn hand_over_while_impaired(&self) {
        let (me, mut pause) = (self.meta.me(), HAND_OVER_PAUSE);
        loop {
            sleep(INTERVAL).await;
            let Some(cause) = self.view().impairment(me) else {
                pause.reset();
                continue;
            };
            // Each change of this leader pauses all writes, so one that has recovered stays.
            if cause == Impairment::Recovering || !self.meta.leadership().is_leader {
                continue;
            }
            let successors = self.healthier(me);
            if !successors.is_empty() {
                tracing::warn!(?successors, "handing the leadership over to a healthier member");
                metrics::counter!(names::HEALTH_TRANSFERS).increment(1);
                self.meta.group().transfer_to_any(|id| successors.contains(&id)).await;
                if !self.meta.leadership().is_leader {
                    sleep(pause.next_pause()).await;
                }
            }
        }
    }

    /// Refuses to make `member` the leader if it would hand over again at once.
    pub(crate) fn check_successor(&self, member: NodeId) -> Result<(), RequestError> {
        let cause = self.view().impairment(member).filter(|cause| *cause != Impairment::Recovering);
        let Some(cause) = cause.filter(|_| !self.healthier(member).is_empty()) else {
            return Ok(());
        };
        let name = Kind::Members.name(member);
        let why = format!(
            "{name} {cause}, so it would hand over again; choose another one by `isotherm health`"
        );
        Err(RequestError::new(Reason::Condition, why))
    }
}
