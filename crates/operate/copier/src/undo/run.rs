//! The two passes of an undo.

use super::batches::Batches;
use super::error::UndoError;
use super::history::{History, KeptHistory, UndoStage};
use super::step::{UndoStep, Verdict};
use super::tally::UndoTally;
use super::undone::Undone;
use super::write::write;
use crate::tables::Declared;
use isotherm_client::{Action, Client, ProtectedTimestamp};
use isotherm_types::{KeyRange, Timestamp};
use tokio_util::sync::CancellationToken;

/// An undo whose history is protected.
pub struct Undo {
    client: Client,
    span: KeyRange,
    /// The declarations when it began.
    declared: Declared,
    hold: ProtectedTimestamp,
    history: History,
    until: Timestamp,
    keeps_renewed: bool,
    may_be_partial: bool,
}

impl Undo {
    /// Prepares to take back the changes of `span` above `to`, and up to `until` or else now. Writes nothing.
    pub async fn prepare(
        client: &Client,
        span: KeyRange,
        to: Timestamp,
        until: Option<Timestamp>,
    ) -> Result<Self, UndoError> {
        let now = client.timestamp().await?;
        let until = until.unwrap_or(now);
        if let Some(future) = [to, until].into_iter().find(|ts| *ts > now) {
            return Err(UndoError::Future(future));
        }
        if until < to {
            return Err(UndoError::Reversed);
        }
        let declared = Declared::read(client).await?;
        // No row is as old as timestamp 1, and unlike for 0, its refusal says where the history begins.
        let hold = client.hold(to.max(Timestamp(1))).await?;
        let history = History::new(client, &span, hold.at(), until);
        Ok(Self {
            client: client.clone(),
            span,
            declared,
            hold,
            history,
            until,
            keeps_renewed: false,
            may_be_partial: false,
        })
    }

    /// Whether the keys of [`UndoTally::renewed`] stay as they are. By default they are deleted.
    pub fn keep_renewed(self, keeps_renewed: bool) -> Self {
        Self { keeps_renewed, ..self }
    }

    /// Whether [`Self::run`] goes on beside keys that were written again. By default it does so only after its first write.
    pub fn allow_partial(self, may_be_partial: bool) -> Self {
        Self { may_be_partial, ..self }
    }

    /// The timestamp of the last changes that it takes back.
    pub fn until(&self) -> Timestamp {
        self.until
    }

    /// Counts what [`Self::run`] would do now, and checks its writes. `on_keys` gets the number of keys of each batch.
    pub async fn preview(&self, on_keys: impl FnMut(u64)) -> Result<UndoTally, UndoError> {
        self.history.keep_during(UndoStage::Previewing, Box::pin(self.count_all(on_keys))).await
    }

    async fn count_all(&self, mut on_keys: impl FnMut(u64)) -> Result<UndoTally, UndoError> {
        let (mut batches, mut tally) = (self.batches(), UndoTally::default());
        while let Some(steps) = self.read(&mut batches).await? {
            for step in &steps {
                if step.is_write() {
                    step.actions().iter().try_for_each(Action::validate)?;
                    if self.declared.barrier(step.key()).is_some() {
                        return Err(UndoError::NeedsAdmin(step.key().clone()));
                    }
                    if let Some(why) = step.refusal(&self.declared) {
                        return Err(UndoError::Misfit(step.key().clone(), why));
                    }
                }
                tally.add(step);
            }
            on_keys(steps.len() as u64);
        }
        Ok(tally)
    }

    /// Writes the old rows, until `stop`. `on_keys` gets the number of keys of each batch.
    pub async fn run(&self, stop: &CancellationToken, on_keys: impl FnMut(u64)) -> Undone {
        let mut done = Undone::default();
        let writing = Box::pin(self.write_all(stop, on_keys, &mut done));
        let failure = self.history.keep_during(UndoStage::Writing, writing).await.err();
        Undone { failure, ..done }
    }

    /// Ends the protection of the history.
    pub async fn release(self) {
        self.history.release().await;
        self.hold.release().await;
    }

    /// Leaves the history protected for a while, for another undo with the same span and timestamps.
    pub async fn suspend(self) -> KeptHistory {
        let kept = self.history.leave().await;
        self.hold.release().await;
        kept
    }

    async fn write_all(
        &self,
        stop: &CancellationToken,
        mut on_keys: impl FnMut(u64),
        done: &mut Undone,
    ) -> Result<(), UndoError> {
        let mut batches = self.batches();
        // A write is never dropped, so that the numbers are exact after a stop.
        while !stop.is_cancelled()
            && let Some(read) = stop.run_until_cancelled(self.read(&mut batches)).await
        {
            let Some(steps) = read? else { return Ok(()) };
            if done.began.is_none() && steps.iter().any(|step| step.is_write()) {
                done.began = Some(self.client.timestamp().await?);
            }
            let keys = steps.len() as u64;
            write(&self.client, &self.declared.tables, steps, self.may_be_partial, done).await?;
            on_keys(keys);
        }
        Err(UndoError::Interrupted)
    }

    async fn read(&self, batches: &mut Batches<'_>) -> Result<Option<Vec<UndoStep>>, UndoError> {
        let mut steps = batches.read().await?;
        // They follow their rows.
        steps.iter_mut().for_each(|steps| {
            steps.retain(|step| !self.declared.tables.is_counter_key(step.key()))
        });
        for step in steps.iter_mut().flatten() {
            if self.keeps_renewed && step.is_renewed() {
                step.verdict = Verdict::Spared;
            }
        }
        Ok(steps)
    }

    fn batches(&self) -> Batches<'_> {
        Batches::new(&self.client, self.span.clone(), self.hold.at(), self.until)
    }
}
