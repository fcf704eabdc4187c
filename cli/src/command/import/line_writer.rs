//! Writes the rows of lines, and reports bad lines.

use super::columns::Line;
use super::lanes::Lanes;
use super::row_queue;
use crate::args::Speed;
use crate::output;
use indicatif::ProgressBar;
use isotherm_client::{Client, ClientError};
use std::time::Duration;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

/// Incomplete batches are written at this interval, so that the rows of a slow pipe do not wait for more.
const SEND_INTERVAL: Duration = Duration::from_millis(100);
/// Number of bad lines that are reported individually.
const REPORTED_MAX: u64 = 20;

/// Passes rows to the [`Lanes`].
pub struct LineWriter {
    pub lanes: Lanes,
    /// Number of bad lines.
    pub bad: u64,
    bar: ProgressBar,
    send_timer: Interval,
}

impl LineWriter {
    pub fn new(client: Client, speed: Speed) -> Self {
        let mut send_timer = interval_at(Instant::now() + SEND_INTERVAL, SEND_INTERVAL);
        send_timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { lanes: Lanes::new(client, speed), bad: 0, bar: super::bar(None, "rows"), send_timer }
    }

    /// Adds the lines of `first`, then those of `queue` until it ends. The last batches are not awaited. If
    /// the future is dropped, the lines up to some point were added.
    pub async fn add_all(
        &mut self,
        first: Vec<Line>,
        queue: &mut row_queue::Receiver<Line>,
    ) -> Result<(), ClientError> {
        for line in first {
            self.add(line).await?;
        }
        while let Some(line) = self.next_line(queue).await? {
            self.add(line).await?;
        }
        Ok(())
    }

    /// Waits for the next line of `queue`, and writes batches meanwhile. `None`: the queue has ended.
    async fn next_line(
        &mut self,
        queue: &mut row_queue::Receiver<Line>,
    ) -> Result<Option<Line>, ClientError> {
        loop {
            tokio::select! {
                line = queue.recv() => return Ok(line),
                done = self.lanes.wait_for_batch(), if self.lanes.has_batch_in_flight() => {
                    done?;
                    self.bar.set_position(self.lanes.rows());
                }
                _ = self.send_timer.tick(), if self.lanes.has_unsent_rows() => self.lanes.send_all(),
            }
        }
    }

    async fn add(&mut self, line: Line) -> Result<(), ClientError> {
        match line {
            Line::Row(number, key, value) => self.lanes.push(number, key, value).await,
            Line::Bad(number, why) => {
                self.bad += 1;
                if self.bad <= REPORTED_MAX {
                    self.bar.suspend(|| output::stderr_line(&format!("line {number}: {why}")));
                }
                Ok(())
            }
        }
    }

    /// Waits for the batches in flight. With `all`, also writes the rows that were not sent yet.
    pub async fn finish(&mut self, all: bool) -> Result<(), ClientError> {
        let finished = self.lanes.finish(all).await;
        self.bar.finish_and_clear();
        finished
    }
}
