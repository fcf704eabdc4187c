//! Writes the rows of lines.

use crate::args::Speed;
use indicatif::ProgressBar;
use isotherm_client::{Client, ClientError};
use isotherm_copier::bulk::{self, BulkWriter, SendTimer, row_queue};
use isotherm_formats::Line;
use isotherm_types::Expiry;
use std::num::NonZeroU32;
use std::time::Duration;

impl From<Speed> for bulk::Speed {
    fn from(speed: Speed) -> Self {
        match speed.gentle {
            true => Self::Gentle { mb_per_s: speed.max_rate.and_then(NonZeroU32::new) },
            false => Self::Fast,
        }
    }
}

/// Passes rows to the [`BulkWriter`].
pub struct LineWriter {
    pub bulk_writer: BulkWriter,
    expiry: Option<Expiry>,
    bar: ProgressBar,
    send_timer: SendTimer,
}

impl LineWriter {
    pub fn new(client: Client, speed: Speed, ttl: Option<Duration>) -> Self {
        let bulk_writer = BulkWriter::new(client, speed.into());
        let expiry = ttl.map(|ttl| Expiry::AfterMs(ttl.as_millis() as u64));
        Self { bulk_writer, expiry, bar: super::bar(None, "rows"), send_timer: SendTimer::start() }
    }

    /// Adds the lines of `queue` until it ends. The last batches are not awaited. If
    /// the future is dropped, the lines up to some point were added.
    pub async fn add_all(
        &mut self,
        queue: &mut row_queue::Receiver<Line>,
    ) -> Result<(), ClientError> {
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
        let bar = &self.bar;
        self.send_timer.recv(queue, &mut self.bulk_writer, |rows| bar.set_position(rows)).await
    }

    async fn add(&mut self, line: Line) -> Result<(), ClientError> {
        match line {
            Line::Row(number, key, value, kind, deadline) => {
                let expiry = self.expiry.or(deadline.map(Expiry::At));
                self.bulk_writer.push_row(number, key, value, kind, expiry).await
            }
            // The check has reported it.
            Line::Bad(..) => Ok(()),
        }
    }

    /// Waits for the batches in flight. With `all`, also writes the rows that were not sent yet.
    pub async fn finish(&mut self, all: bool) -> Result<(), ClientError> {
        let finished = self.bulk_writer.finish(all).await;
        self.bar.finish_and_clear();
        finished
    }
}
