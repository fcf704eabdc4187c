//! The zone of each member, when it started, and when its certificate expires; in memory only.
//!
//! Followers ask too, so that a new leader knows the zone of the one that has failed.

use super::member_client::{MemberClient, MemberReport, ask_all};
use super::meta::Meta;
use isotherm_types::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_secs(1);
/// Only a restart changes a zone, so a member that has responded is left alone for this long.
const FRESH_FOR: Duration = Duration::from_secs(5);

/// The last response of a member.
struct Heard {
    asked: Instant,
    zone: Option<String>,
    uptime: Option<Duration>,
    certificate_until: u64,
}

/// What this member knows of itself and the others.
pub(crate) struct Roster {
    meta: Arc<Meta>,
    client: Arc<dyn MemberClient>,
    pub own_zone: Option<String>,
    pub started: Instant,
    heard: Mutex<BTreeMap<NodeId, Heard>>,
}

impl Roster {
    pub(crate) fn new(
        meta: Arc<Meta>,
        client: Arc<dyn MemberClient>,
        own_zone: Option<String>,
    ) -> Self {
        Self { meta, client, own_zone, started: Instant::now(), heard: Mutex::default() }
    }

    /// Runs until dropped.
    pub(crate) async fn run(&self) {
        loop {
            self.refresh(FRESH_FOR).await;
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Asks the members whose last response is at least `age` old, for a second at most.
    pub(crate) async fn refresh(&self, age: Duration) {
        let (asked, mut others) = (Instant::now(), self.meta.others());
        {
            let mut heard = self.heard.lock();
            heard.retain(|id, _| others.iter().any(|(other, _)| other == id));
            others.retain(|(id, _)| heard.get(id).is_none_or(|last| last.asked.elapsed() >= age));
        }
        let reports = ask_all(&*self.client, others).await;
        let cluster = self.meta.cluster();
        self.heard.lock().extend(reports.into_iter().filter_map(|(id, report)| {
            let report = report
                .ok()
                .filter(|r| r.member == id && r.cluster.is_none_or(|c| Some(c) == cluster))?;
            let MemberReport { zone, uptime, certificate_until, .. } = report;
            Some((id, Heard { asked, zone, uptime, certificate_until }))
        }));
    }

    /// The members whose zone is known.
    pub(crate) fn zones(&self) -> BTreeMap<NodeId, String> {
        let zone = |id: NodeId| {
            if id == self.meta.me() {
                return self.own_zone.clone();
            }
            self.heard.lock().get(&id)?.zone.clone()
        };
        self.meta.members().into_iter().filter_map(|(id, _)| Some((id, zone(id)?))).collect()
    }

    /// When the certificate of each member expires, in seconds since 1970; 0: unknown.
    pub(crate) fn certificates_until(&self) -> Vec<(NodeId, u64)> {
        let own = (self.meta.me(), isotherm_net::valid_until_secs());
        let heard = self.heard.lock();
        heard.iter().map(|(id, last)| (*id, last.certificate_until)).chain([own]).collect()
    }

    /// Whether another member has certainly started after `then`.
    pub(crate) fn has_started_since(&self, member: NodeId, then: Instant) -> bool {
        self.heard.lock().get(&member).is_some_and(|last| {
            last.uptime.is_some_and(|uptime| uptime < last.asked.saturating_duration_since(then))
        })
    }
}
