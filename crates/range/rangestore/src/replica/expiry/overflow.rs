//! The deadlines of a leader that do not fit into memory. A scan leaves them in a file, from which the next refills load them, so
//! that those cost as much as the rows that expire.

use crate::context::{Floor, Purpose, RangeError, run_slice};
use crate::replica::Replica;
use isotherm_pacer::Class;
use isotherm_storage::{DataSnapshot, DeadlineFile, StorageError};
use isotherm_types::{Key, Timestamp};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Bytes by which later writes may grow a file beyond twice the size that its scan has left. They pay for the next scan.
const GROWTH_BYTES: u64 = 16 << 20;
/// What a deadline costs beside the read of its row, in units of one byte read.
const LOAD_COST: u64 = 1 << 10;

/// Takes deadlines from a file until `wants` has enough. Returns those that the rows still have.
fn load(
    file: &mut DeadlineFile,
    snapshot: &DataSnapshot,
    mut wants: impl FnMut(Option<&Key>) -> bool,
) -> Result<Result<Vec<(Timestamp, Key)>, StorageError>, StorageError> {
    let mut found = Vec::new();
    loop {
        let (deadline, key) = match file.take() {
            Ok(Some(next)) => next,
            Ok(None) => return Ok(Ok(found)),
            Err(error) => return Ok(Err(error)),
        };
        let is_current = snapshot.deadline(&key)? == Some(deadline);
        let goes_on = wants(is_current.then_some(&key));
        found.extend(is_current.then_some((deadline, key)));
        if !goes_on {
            return Ok(Ok(found));
        }
    }
}

impl Replica {
    /// The disk space and the memory of its file of deadlines.
    pub(crate) fn overflow_usage(&self) -> (u64, usize) {
        let file = self.expiry.file.lock();
        file.as_ref().map_or((0, 0), |file| (file.disk_bytes(), file.size_bytes()))
    }

    /// Forgets the deadlines beyond the horizon. The next refill scans the rows.
    pub(crate) async fn end_overflow(&self) {
        self.deadlines().end_overflow();
        let file = self.expiry.file.lock().take();
        if file.is_some() {
            // Closing a large file frees its blocks.
            let _ = isotherm_task::blocking(move || drop(file)).await;
        }
        self.expiry.ended_overflows.fetch_add(1, Ordering::AcqRel);
    }

    /// Has the task that uses the file close it, because it keeps the keys of deleted rows. That is done once
    /// [`Self::ended_overflows`] has reached the result.
    pub(crate) fn abandon_overflow(&self) -> u64 {
        let ended = self.ended_overflows();
        if self.deadlines().status().overflow_horizon.is_none() {
            return ended;
        }
        self.deadlines().abandon_refill();
        ended + 1
    }

    /// How often an overflow has ended.
    pub(crate) fn ended_overflows(&self) -> u64 {
        self.expiry.ended_overflows.load(Ordering::Acquire)
    }

    /// Moves the deadlines that have overflowed into the file, if they take at least `bytes_min`. Only one task may use the file.
    pub(crate) async fn write_overflow(self: &Arc<Self>, bytes_min: usize, is_of_scan: bool) {
        let Some((deadlines, bytes)) = self.deadlines().take_overflow(bytes_min) else { return };
        let (replica, earliest) = (self.clone(), deadlines.iter().map(|own| own.0).min());
        let file = self.expiry.file.lock().take();
        let write = move || {
            let ctx = &replica.ctx;
            let mut file = file.map_or_else(|| DeadlineFile::create(&ctx.staging), Ok)?;
            if is_of_scan || file.disk_bytes() == 0 {
                file.limit_growth(GROWTH_BYTES);
            }
            let reserved = ctx.disk.reserve(bytes as u64, Floor::Ample, Purpose::Write).ok();
            match reserved.filter(|_| file.has_capacity()) {
                Some(_reserved) => {
                    ctx.pacer.account(Class::Expiry).measure(|| file.add(deadlines))?
                }
                None => replica.deadlines().limit_overflow(earliest.unwrap_or(Timestamp::MAX)),
            }
            Ok::<_, StorageError>(file)
        };
        match isotherm_task::blocking(write).await {
            Ok(Ok(file)) => *self.expiry.file.lock() = Some(file),
            failed => {
                let error = failed.ok().and_then(Result::err);
                tracing::debug!(range_id = %self.range, ?error, "deadlines were not written");
                self.end_overflow().await;
            }
        }
    }

    /// A slice of a refill from the file. Returns whether another should follow.
    pub(crate) async fn load_slice(self: &Arc<Self>) -> Result<bool, RangeError> {
        let Some((_, snapshot)) = self.begin_slice().await? else { return Ok(false) };
        let Some(mut file) = self.expiry.file.lock().take() else { return Ok(false) };
        let mut capacity = self.deadlines().capacity();
        let account = self.ctx.pacer.account(Class::Expiry);
        let read = run_slice(&account, move |budget| {
            let wants = |key: Option<&Key>| {
                key.is_none_or(|key| capacity.take(key)) && budget.spend(LOAD_COST).is_continue()
            };
            (load(&mut file, &snapshot, wants), file, capacity)
        });
        let (found, file, capacity) = read.await?;
        let found = found.map_err(|error| self.read_failed(error))?;
        // The damage of this file says nothing about the rows.
        let found = found.map_err(|error| RangeError::Internal(error.to_string()))?;
        let has_more = file.earliest() < Timestamp::MAX && !capacity.is_used_up();
        *self.expiry.file.lock() = Some(file);
        self.add_found(found).await?;
        Ok(has_more)
    }

    /// The earliest deadline in the file.
    pub(crate) fn next_in_file(&self) -> Timestamp {
        self.expiry.file.lock().as_ref().map_or(Timestamp::MAX, DeadlineFile::earliest)
    }
}
