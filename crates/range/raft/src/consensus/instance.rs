//! A running consensus instance.

use super::adapter::Adapter;
use super::config::InstanceConfig;
use super::error::NotLeader;
use super::state_machine::ReplicaStateMachine;
use super::timer::{Switches, Timer};
use crate::log_store::{LogStore, LogView};
use crate::network::{Factory, IgnoredLeader, Pacing, VoteGate};
use crate::types::{CommittedLeaderId, MetricsReceiver, Raft};
use futures::future::BoxFuture;
use isotherm_task::AbortOnDropHandle;
use isotherm_types::ReplicaId;
use openraft::metrics::RaftServerMetrics;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, watch};

/// An instance that does not end within this time is left to itself. Its work is refused.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// A running openraft instance. After a failure its owner replaces it as a whole.
pub struct Instance {
    /// Number of the instance; it grows with every new instance of the replica.
    pub generation: u64,
    /// View of the replica's log.
    pub log: LogView,
    /// When the instance was created.
    pub built: Instant,
    pub(super) raft: Raft<Adapter>,
    pub(super) metrics: MetricsReceiver,
    pub(super) ignored: Arc<IgnoredLeader>,
    pub(super) vote_requests: Arc<AtomicU64>,
    pub(super) outranks: Arc<Notify>,
    pacing: Arc<Pacing>,
    switches: watch::Sender<Switches>,
    timer: AbortOnDropHandle<()>,
    /// Until this time the replica neither grants nor requests votes. The lease that its last vote granted is
    /// not persisted, so the replica waits until it must have expired.
    votes_withheld_until: Option<Instant>,
}

impl Instance {
    /// Starts the instance `generation` of `replica` over its `log`. The error is the reason of a failure.
    /// `network` must send the kind of snapshots that `state_machine` builds.
    pub fn start(
        replica: ReplicaId,
        generation: u64,
        config: InstanceConfig,
        network: Factory,
        log: LogStore,
        state_machine: impl ReplicaStateMachine,
    ) -> BoxFuture<'static, Result<Self, String>> {
        let state_machine = Adapter::new(state_machine, &log);
        Self::start_boxed(replica, generation, config, network, log, state_machine)
    }

    #[inline(never)]
    fn start_boxed(
        replica: ReplicaId,
        generation: u64,
        config: InstanceConfig,
        network: Factory,
        log: LogStore,
        state_machine: Adapter,
    ) -> BoxFuture<'static, Result<Self, String>> {
        Box::pin(async move {
            let view = log.view();
            let InstanceConfig { raft: config, schedule, switches, detector } = config;
            let pacing = network.pacing();
            let raft =
                Raft::new(replica.get(), Arc::new(config), network, log, state_machine).await;
            let raft = raft.map_err(|fatal| fatal.to_string())?;
            // This time changes with every request of the leader, which would wake two more tasks of each follower.
            raft.server_metrics().report_only(|role| RaftServerMetrics {
                last_leader_contact: None,
                ..role.clone()
            });
            let metrics = raft.metrics();
            let built = Instant::now();
            let (switches, watched) = watch::channel(switches);
            let vote_requests = Arc::<AtomicU64>::default();
            let outranks = Arc::<Notify>::default();
            let ignored = Arc::<IgnoredLeader>::default();
            let timer = Timer {
                me: replica.get(),
                raft: raft.clone(),
                metrics: metrics.clone(),
                vote_requests: vote_requests.clone(),
                outranks: outranks.clone(),
                pacing: pacing.clone(),
                ignored: ignored.clone(),
                detector,
                schedule,
            };
            let timer = isotherm_task::guarded("Raft clock", timer.run(watched));
            let timer = AbortOnDropHandle::new(isotherm_task::spawn(timer));
            Ok(Self {
                generation,
                log: view,
                built,
                raft,
                metrics,
                ignored,
                vote_requests,
                outranks,
                pacing,
                switches,
                timer,
                votes_withheld_until: None,
            })
        })
    }

    /// The leadership that this replica holds now, if any.
    pub fn leadership(&self) -> Option<CommittedLeaderId> {
        self.check_leadership().ok()
    }

    /// The leadership that this replica holds now, or the leader that it knows.
    pub(crate) fn check_leadership(&self) -> Result<CommittedLeaderId, NotLeader> {
        Ok(self.raft.as_leader()?.to_committed_leader_id())
    }

    /// Excludes the replica from elections for `period`, in which a lease that it granted earlier may be
    /// valid. The instance must have been started without elections. The returned future ends after this time;
    /// then it lets the replica take part in elections, if `may_vote`.
    pub fn withhold_votes<F>(
        &mut self,
        period: Duration,
        may_vote: F,
    ) -> impl Future<Output = ()> + Send + use<F>
    where
        F: FnOnce() -> bool + Send + 'static,
    {
        let until = Instant::now() + period;
        self.votes_withheld_until = Some(until);
        let switches = self.switches.clone();
        async move {
            tokio::time::sleep_until(until.into()).await;
            if may_vote() {
                switches.send_modify(|switches| switches.campaigns = true);
            }
        }
    }

    /// Whether votes are still withheld after a start.
    pub fn withholds_votes(&self) -> bool {
        self.votes_withheld_until.is_some_and(|until| Instant::now() < until)
    }

    /// Decides about requests that concern elections. `is_voting_disabled`: the replica must not vote, because
    /// it may lack entries that it has acknowledged.
    pub fn vote_gate(&self, is_voting_disabled: bool) -> VoteGate {
        VoteGate { hold_until: self.votes_withheld_until, is_voting_disabled }
    }

    /// Sets whether the replica campaigns when it hears of no leader.
    pub fn set_elections(&self, enabled: bool) {
        self.switches.send_if_modified(|s| mem::replace(&mut s.campaigns, enabled) != enabled);
    }

    /// Starts or stops the Raft clock: without it the replica neither sends heartbeats nor campaigns.
    pub fn set_clock(&self, runs: bool) {
        self.switches.send_if_modified(|s| mem::replace(&mut s.runs, runs) != runs);
    }

    /// Starts an election, beginning with a pre-vote: leases are respected. The error is the reason of a
    /// failure of the instance.
    pub fn campaign(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(
            async move { self.raft.trigger().elect(true).await.map_err(|fatal| fatal.to_string()) },
        )
    }

    /// Starts an election at once, also during a lease: for the only voter of a group, and for tests.
    pub fn campaign_at_once(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            self.raft.trigger().elect(false).await.map_err(|fatal| fatal.to_string())
        })
    }

    /// Sends a heartbeat now, if this replica leads. Returns `false` if the instance has ended.
    pub fn send_heartbeat(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move { self.raft.trigger().heartbeat().await.is_ok() })
    }

    /// Has all followers get their entries at once for a while, also those that no commit needs.
    pub fn hurry_followers(&self) {
        self.pacing.hurry();
    }

    /// Ends the pause after failed requests to `follower`, if this replica leads.
    pub fn retry_replication(&self, follower: ReplicaId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // An instance that has ended replicates nothing.
            let _ = self.raft.trigger().reset_backoff([follower.get()]).await;
        })
    }

    /// Begins a transfer of the leadership. From then on this instance proposes nothing until the next
    /// election. Returns whether the transfer began.
    pub fn transfer_leader(&self, to: ReplicaId) -> BoxFuture<'_, bool> {
        Box::pin(async move { self.raft.trigger().transfer_leader(to.get()).await.is_ok() })
    }

    /// Purges the log up to the entry `upto`, or up to the newest snapshot if that is older.
    pub fn purge_log(&self, upto: u64) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // openraft purges up to the id of its last snapshot at most, so this builds a new one first.
            if self.raft.trigger().snapshot().await.is_ok() {
                // An instance that has ended purges nothing.
                let _ = self.raft.trigger().purge_log(upto).await;
            }
        })
    }

    /// Ends the instance, or stops waiting for that after some seconds. Returns whether it has ended.
    pub async fn shutdown(&self) -> bool {
        tokio::time::timeout(SHUTDOWN_TIMEOUT, self.end()).await.is_ok()
    }

    /// Ends the instance, however long that takes.
    pub(crate) fn end(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.timer.abort();
            if let Err(error) = self.raft.try_shutdown().await {
                tracing::warn!(error = %error, "consensus instance did not stop cleanly");
            }
        })
    }
}
