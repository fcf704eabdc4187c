//! Writes batches while the next row is awaited.

use super::row_queue;
use super::writer::BulkWriter;
use isotherm_client::ClientError;
use std::time::Duration;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

/// Incomplete batches are written at this interval, so that the rows of a slow pipe do not wait for more.
const SEND_INTERVAL: Duration = Duration::from_millis(100);

/// Sends the incomplete batches of a [`BulkWriter`] whose rows arrive slowly.
pub struct SendTimer(Interval);

impl SendTimer {
    /// A timer whose first interval begins now.
    pub fn start() -> Self {
        let mut timer = interval_at(Instant::now() + SEND_INTERVAL, SEND_INTERVAL);
        timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self(timer)
    }

    /// Waits for the next row of `queue`, and writes batches meanwhile. After each, `on_written` gets the number of all
    /// written rows. `None`: the queue has ended. Cancel-safe.
    pub async fn recv<T>(
        &mut self,
        queue: &mut row_queue::Receiver<T>,
        bulk_writer: &mut BulkWriter,
        on_written: impl Fn(u64),
    ) -> Result<Option<T>, ClientError> {
        loop {
            tokio::select! {
                row = queue.recv() => return Ok(row),
                done = bulk_writer.wait_for_batch(), if bulk_writer.has_batch_in_flight() => {
                    done?;
                    on_written(bulk_writer.rows());
                }
                _ = self.0.tick(), if bulk_writer.has_unsent_rows() => bulk_writer.send_all(),
            }
        }
    }
}
