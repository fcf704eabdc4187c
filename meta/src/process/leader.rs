//! The tasks of the leader.

use super::backups::Backups;
use super::founder::Founder;
use super::gauges::HealthGauges;
use crate::events::EventWatch;
use crate::membership::drive_members;
use crate::metrics as names;
use crate::parts::Parts;
use crate::request_error::RequestError;
use crate::scheduling::MetaLeaderMover;
use crate::state::Founding;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const TICK: Duration = Duration::from_millis(250);
/// Delay before a failed round is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Leads whenever this member is elected.
pub(crate) struct Leader {
    parts: Parts,
    founder: Founder,
    mover: MetaLeaderMover,
}

impl Leader {
    /// `configured`: the initial layout of the cluster, if this member founds it. `is_automatic`: no operator
    /// asked for its number of ranges.
    pub(crate) fn new(parts: Parts, configured: Founding, is_automatic: bool) -> Self {
        let Parts { meta, oracle, registry, upgrader, members, links, roster, .. } = parts.clone();
        let mover = MetaLeaderMover::new(meta.clone(), members, links, roster);
        let founder = Founder::new(meta, oracle, registry, upgrader, configured, is_automatic);
        Self { parts, founder, mover }
    }

    /// Runs until `stop`.
    pub(crate) async fn run(self, stop: CancellationToken) {
        let mut leadership = self.parts.meta.watch_leadership();
        loop {
            let now = *leadership.borrow_and_update();
            if now.is_leader {
                let ended = leadership.wait_for(|l| !l.is_leader || l.term != now.term);
                tokio::select! {
                    () = stop.cancelled() => return,
                    _ = ended => {}
                    () = self.lead(now.term) => {}
                }
                self.parts.meta.serve(0);
                metrics::gauge!(names::IS_LEADER).set(0.0);
                // Only the leader knows them.
                HealthGauges::default().publish();
                metrics::gauge!(names::PROTECTED_AGE_SECONDS).set(0.0);
                metrics::gauge!(names::LAST_BACKUP_SECONDS).set(0.0);
                tracing::info!(term = now.term, "meta leadership ended");
                continue;
            }
            tokio::select! {
                () = stop.cancelled() => return,
                changed = leadership.changed() => if changed.is_err() { return },
            }
        }
    }

    /// Leads in `term`, until dropped.
    async fn lead(&self, term: u64) {
        let Parts { meta, registry, log_positions, safe_point, operations, dispatcher, .. } =
            &self.parts;
        registry.reset();
        log_positions.reset();
        safe_point.reset();
        meta.take_over(term).await;
        self.founder.found(term).await;
        meta.serve(term);
        metrics::gauge!(names::IS_LEADER).set(1.0);
        tracing::info!(term, member = %meta.me(), "leading the meta service");
        let working = async {
            loop {
                if let Err(error) = self.run_round(term).await {
                    tracing::debug!(term, %error, "a round of the meta leader failed, trying again");
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                tokio::select! {
                    () = registry.changed() => {}
                    () = tokio::time::sleep(TICK) => {}
                }
            }
        };
        let events =
            EventWatch { registry, operations, dispatcher, recorder: &self.parts.recorder };
        let (operations, dispatcher) = (operations.clone(), dispatcher.clone());
        tokio::join!(
            working,
            self.parts.upgrader.raise_to_oldest(term),
            operations.drive(term),
            dispatcher.run(term),
            self.mover.run(&self.parts.dispatcher),
            Backups::new(&self.parts).run(),
            self.parts.voters.run(),
            registry.judge_health(),
            drive_members(meta, registry, &*self.parts.members, term),
            self.parts.orphans.run(),
            events.run(meta.me(), || self.parts.voters.not_voting()),
            HealthGauges::run(&self.parts)
        );
    }

    /// Brings the agreed state up to date with what nodes reported.
    async fn run_round(&self, term: u64) -> Result<(), RequestError> {
        self.founder.bootstrap(term).await?;
        self.parts.registry.propose_descriptors(term).await?;
        self.parts.safe_point.raise(term).await?;
        self.parts.log_positions.propose(term).await?;
        self.parts.registry.forget_removed();
        let state = self.parts.meta.state();
        metrics::gauge!(names::RANGES).set(state.ranges().len() as f64);
        // From the state, so that the alert about it also fires if this leader never raises it.
        metrics::gauge!(names::SAFE_POINT_SECONDS)
            .set(state.safe_point().physical_ms() as f64 / 1000.0);
        metrics::gauge!(names::NODES).set(state.nodes().len() as f64);
        Ok(())
    }
}
