//! Supervises the consensus instance of a replica: reports changes of its leadership, and builds a new
//! instance when it fails or a provisional entry is withdrawn.

use super::{Instance, Replica, finish_install, is_install_error};
use crate::context::{StoreError, StoreEvent};
use crate::metrics as names;
use isotherm_codec as codec;
use isotherm_rangestate::state::ReplicaState;
use isotherm_storage::{LocalKey, StorageError};
use isotherm_types::Backoff;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::task::JoinError;

/// Pause before a new instance is built; it doubles with every failure …
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));
/// … until an instance ran for this time.
const STABLE_AFTER: Duration = Duration::from_secs(60);

impl Replica {
    /// Runs until the replica ends.
    pub(super) async fn supervise(self: &Arc<Self>) {
        let mut early_failures = 0;
        while !self.is_ending() {
            let Some(instance) = self.instance() else { return };
            let started = Instant::now();
            let withdrawn = instance.log.withdrawn();
            let failed = withdrawn.run_until_cancelled(self.watch_instance(&instance));
            let Some(reason) = self.until_end(failed).await else { return };
            // A store that stops shuts the instance down, and `until_end` may see that first.
            if self.is_ending() {
                return;
            }
            metrics::counter!(names::REPLICA_REBUILDS).increment(1);
            if let Some(reason) = reason.filter(|_| !withdrawn.is_cancelled()) {
                self.report_failure(&instance, &reason);
                let is_early = started.elapsed() <= STABLE_AFTER;
                early_failures = if is_early { early_failures + 1 } else { 0 };
                let pause = BACKOFF.pause(early_failures);
                if self.until_end(tokio::time::sleep(pause)).await.is_none() {
                    return;
                }
            } else {
                tracing::warn!(
                    range_id = %self.range,
                    "the meta service has not confirmed the timestamp of an entry: this replica drops it and gives up its leadership"
                );
                self.ctx.events.publish(StoreEvent::LeaderChanged { range: self.range });
            }
            if let Err(error) = self.rebuild(Some(&instance)).await {
                tracing::error!(range_id = %self.range, error = %error, "cannot rebuild a consensus instance");
                if error.is_damage() {
                    self.found_damage(&error);
                }
            }
        }
    }

    fn report_failure(self: &Arc<Self>, instance: &Instance, reason: &str) {
        if instance.log.is_damaged() {
            self.found_damage(&reason);
        }
        tracing::error!(
            range_id = %self.range,
            replica_id = %self.id,
            generation = instance.generation,
            reason,
            "consensus instance failed, building a new one"
        );
    }

    /// Reports changes of the leadership until the instance fails. Returns the reason.
    async fn watch_instance(&self, instance: &Instance) -> String {
        let mut status = instance.watch_status();
        let mut led = false;
        loop {
            let leads = match status.current() {
                Ok(status) => status.is_leader(),
                Err(reason) => return reason,
            };
            if leads != led {
                led = leads;
                self.ctx.events.publish(StoreEvent::LeaderChanged { range: self.range });
            }
            if let Err(reason) = status.changed().await {
                return reason;
            }
        }
    }

    /// Rebuilds the instance after a failure. It first raises the generation, so that work of the old
    /// instance is refused, then waits for running work on the state and for the log queue, and only then
    /// reads the state from disk.
    pub(super) async fn rebuild(
        self: &Arc<Self>,
        old: Option<&Instance>,
    ) -> Result<(), StoreError> {
        self.generation.fetch_add(1, Ordering::AcqRel);
        let (replica, failed) = (self.clone(), |e: JoinError| StoreError::Corrupt(e.to_string()));
        isotherm_task::blocking(move || replica.refuse_changes()).await.map_err(failed)?;
        if let Some(old) = old {
            old.shutdown().await;
        }
        self.ctx.wait_for_log().await;
        let replica = self.clone();
        let load = move || match finish_install(&replica) {
            Ok(Some(state)) => Ok(Some(state)),
            Ok(None) => match ReplicaState::load(&replica.ctx.data, replica.range) {
                // The range may need its log and its vote.
                Err(error) if error.is_damage() => {
                    replica.found_damage(&error);
                    replica.stop_applying();
                    replica.load_log_position()
                }
                // A log-only replica has no descriptor row.
                Ok(None) if replica.cannot_apply() => replica.load_log_position(),
                loaded => loaded,
            }
            .map_err(StoreError::from),
            // The files of the snapshot are damaged or missing.
            Err(error) if is_install_error(&error) => {
                Err(StoreError::Damaged { range: replica.range, reason: error.to_string() })
            }
            Err(error) => Err(error.into()),
        };
        let loaded = isotherm_task::blocking(load).await.map_err(failed)??;
        let replica = self.clone();
        isotherm_task::blocking(move || replica.reload(loaded)).await.map_err(failed)?;
        self.finish_merges().await?;
        self.build_instance(true).await
    }

    /// Loads the state with which this replica can keep its log. Blocking.
    pub(crate) fn load_log_position(&self) -> Result<Option<ReplicaState>, StorageError> {
        let descriptor = match self.ctx.data.local(&LocalKey::Descriptor(self.range))? {
            Some(row) => codec::decode(&row)?,
            None => (*self.descriptor()).clone(),
        };
        ReplicaState::load_log_position(&self.ctx.data, descriptor)
    }
}
