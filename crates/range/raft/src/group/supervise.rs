//! The task that watches a member's instance: it publishes the leader and replaces a failed instance.

use super::applied::StateMachine;
use super::error::GroupOpenError;
use super::member::{Group, Leadership};
use crate::consensus::{Instance, InstanceStatus};
use crate::metrics as names;
use isotherm_storage::LogOp;
use isotherm_types::{Backoff, NodeId};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));
/// After running this long, a failed instance is replaced with the minimum pause again.
const SOUND_AFTER: Duration = Duration::from_secs(60);

impl<M: StateMachine> Group<M> {
    pub(super) async fn supervise(self: Arc<Self>) {
        let stop = self.stop.clone();
        let mut early_failures = 0;
        while let Some(instance) = self.instance.load_full() {
            let started = Instant::now();
            let Some(reason) = stop.run_until_cancelled(self.watch(&instance)).await else {
                return;
            };
            self.publish(Leadership::default);
            metrics::counter!(names::REPLICA_REBUILDS).increment(1);
            tracing::error!(
                member = %self.member,
                generation = instance.generation,
                reason,
                "consensus instance failed, building a new one"
            );
            early_failures = if started.elapsed() > SOUND_AFTER { 0 } else { early_failures + 1 };
            let pause = BACKOFF.pause(early_failures);
            if stop.run_until_cancelled(tokio::time::sleep(pause)).await.is_none() {
                return;
            }
            if let Err(error) = self.rebuild(&instance).await {
                tracing::error!(error = %error, "consensus instance cannot be rebuilt");
            }
        }
    }

    /// Publishes the leader until the instance fails. Returns the reason of the failure.
    async fn watch(&self, instance: &Instance) -> String {
        let mut status = instance.watch_status();
        loop {
            match status.current() {
                Ok(status) => self.publish(|| self.leadership_of(&status)),
                Err(reason) => return reason,
            }
            if let Err(reason) = status.changed().await {
                return reason;
            }
        }
    }

    fn leadership_of(&self, status: &InstanceStatus<'_>) -> Leadership {
        let (term, is_leader) = (status.term(), status.is_leader());
        // Leadership was transferred away, but openraft notices that only when the disk responds.
        let is_yielded = self.yielded_term.load(Ordering::Acquire) == term;
        let leader = status.leader().map(|leader| NodeId(leader.get()));
        Leadership {
            term,
            leader: leader.filter(|_| !(is_leader && is_yielded)),
            is_leader: is_leader && !is_yielded,
        }
    }

    /// Publishes what `find` returns. No other task publishes between the two.
    fn publish(&self, find: impl FnOnce() -> Leadership) {
        self.leadership.send_if_modified(|published| {
            let leadership = find();
            let changed = *published != leadership;
            *published = leadership;
            changed
        });
    }

    /// Replaces a failed instance. Its tasks may still be running, so this first refuses their work, then
    /// waits for the writes that they have submitted, and only then reads the state from disk.
    async fn rebuild(self: &Arc<Self>, failed: &Instance) -> Result<(), GroupOpenError> {
        let refused = self.generation.fetch_add(1, Ordering::AcqRel) + 1;
        self.applied.set_owner(refused);
        failed.log.close();
        if !failed.shutdown().await {
            tracing::warn!(member = %self.member, "the failed instance does not stop");
        }
        self.barrier().await;
        self.load().await?;
        self.build_instance().await
    }

    /// Waits until everything submitted to the log engine so far is done.
    async fn barrier(&self) {
        let (sender, done) = oneshot::channel();
        self.engine.submit(LogOp::Barrier {
            done: Box::new(move |_| {
                // The receiver is dropped when the member is stopped.
                let _ = sender.send(());
            }),
        });
        // A stopped engine has no writes in flight.
        let _ = done.await;
    }
}
