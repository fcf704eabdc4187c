//! Reads the deadlines of the rows, to refill those in memory.

use crate::context::{RangeError, run_slice};
use crate::replica::Replica;
use isotherm_codec as codec;
use isotherm_pacer::Class;
use isotherm_rangestate::state::Deadlines;
use isotherm_storage::{DataBatch, DataSnapshot, LocalKey, StateKind, StorageError};
use isotherm_types::{Key, KeyRange, Timestamp};
use std::ops::ControlFlow;
use std::sync::Arc;

/// Memory of the deadlines that one slice collects.
const FOUND_BYTES_MAX: usize = 1 << 20;
/// Memory of one of them beside its key.
const FOUND_BYTES: usize = 64;
/// Most deadlines that are added at once, while apply and reads wait.
const ADDED_AT_ONCE: usize = 512;

impl Replica {
    /// Begins a refill, and returns the span to read.
    pub(crate) async fn begin_refill(self: &Arc<Self>) -> Result<KeyRange, RangeError> {
        self.refill_step(|replica| {
            let state = replica.state.blocking_lock();
            replica.deadlines().begin_refill();
            Ok(state.descriptor.span.clone())
        })
        .await
    }

    /// The timestamp below which a slice has to find deadlines, and its snapshot. `None` if the refill has failed.
    pub(super) async fn begin_slice(
        self: &Arc<Self>,
    ) -> Result<Option<(Timestamp, DataSnapshot)>, RangeError> {
        if self.stop.is_cancelled() {
            return Err(RangeError::RangeNotFound(self.range));
        }
        let begun = self.refill_step(|replica| {
            let _state = replica.state.blocking_lock();
            Ok((replica.deadlines().begin_slice(), replica.rows.snapshot()?))
        });
        let (horizon, snapshot) = begun.await?;
        Ok(horizon.map(|horizon| (horizon, snapshot)))
    }

    /// Not in the slice that has found them: that can be paused, so it must hold no lock that apply needs.
    pub(super) async fn add_found(
        self: &Arc<Self>,
        found: Vec<(Timestamp, Key)>,
    ) -> Result<(), RangeError> {
        self.refill_step(move |replica| {
            found.chunks(ADDED_AT_ONCE).for_each(|some| replica.deadlines().add_found(some));
            Ok(())
        })
        .await
    }

    /// Reads the first rows of `span`. Returns the rest; `None` also if the refill has failed.
    pub(crate) async fn refill_slice(
        self: &Arc<Self>,
        span: KeyRange,
    ) -> Result<Option<KeyRange>, RangeError> {
        let Some((horizon, snapshot)) = self.begin_slice().await? else { return Ok(None) };
        let account = self.ctx.pacer.account(Class::Expiry);
        let read = run_slice(&account, move |budget| {
            let (mut found, mut bytes) = (Vec::new(), 0);
            let last = snapshot.deadlines(&span, |row| {
                if let Some(deadline) = row.expires_at.filter(|deadline| *deadline < horizon) {
                    bytes += FOUND_BYTES + row.key.len();
                    found.push((deadline, Key::copy_from_slice(row.key)));
                }
                if bytes < FOUND_BYTES_MAX {
                    budget.spend(row.cost)
                } else {
                    ControlFlow::Break(())
                }
            });
            last.map(|last| (found, last.and_then(|last| span.after(&last))))
        });
        let (found, rest) = read.await?.map_err(|error| self.read_failed(error))?;
        self.add_found(found).await.map(|()| rest)
    }

    /// Ends a refill by `finish`, and stores the bound that it has found. Returns whether it has succeeded.
    pub(crate) async fn finish_refill(
        self: &Arc<Self>,
        finish: impl FnOnce(&Deadlines) -> bool + Send + 'static,
    ) -> Result<bool, RangeError> {
        self.refill_step(|replica| {
            let (ctx, state) = (&replica.ctx, replica.state.blocking_lock());
            if replica.stop.is_cancelled() || replica.is_retired() {
                return Ok(false);
            }
            replica.rows.write()?;
            // After a failed install of a snapshot, the engine has other rows than those of this state.
            let is_current = ctx.log.state(replica.key(), StateKind::InstallMarker)?.is_none()
                && ctx.data.local(&LocalKey::Applied(replica.range))?
                    == Some(codec::encode(&state.applied));
            if !is_current || !finish(replica.deadlines()) {
                return Ok(false);
            }
            let mut batch = DataBatch::new();
            state.persist_deadlines_into(&mut batch);
            ctx.data.write(batch)?;
            Ok(true)
        })
        .await
    }

    /// Runs `step` on a thread that may wait for a running apply.
    async fn refill_step<T: Send + 'static>(
        self: &Arc<Self>,
        step: impl FnOnce(&Self) -> Result<T, StorageError> + Send + 'static,
    ) -> Result<T, RangeError> {
        let replica = self.clone();
        let done = isotherm_task::blocking(move || step(&replica)).await;
        done.map_err(|e| RangeError::Internal(e.to_string()))?.map_err(|e| self.rows_failed(e))
    }
}
