//! Keeps scripts that wait for a row from holding up others.
//!
//! A waiting interpreter keeps its thread, its memory and the queue of its key. So a script that stalls while others
//! need these is rolled back. It waits for the rows of its last command with none of them, and then starts again.

use super::commands::{execute, uses_only};
use super::sandbox::ELEMENT_BYTES;
use super::shares::Pool;
use super::task::{Task, first_row};
use super::threads::{busy, not_applied};
use crate::data::Draft;
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_memory::ByteBudget;
use isotherm_types::{Key, Timestamp};
use parking_lot::Mutex;
use std::pin::pin;
use std::time::{Duration, Instant};
use tokio::time::{timeout, timeout_at};

/// How long a command or a commit may hold up other scripts.
pub(super) const PATIENCE: Duration = Duration::from_millis(100);
/// The patience with a command during an outage, when hundreds of scripts can stall one after the other.
const OUTAGE_PATIENCE: Duration = Duration::from_millis(2);
/// A row that takes this long indicates an outage.
const OUTAGE_AFTER: Duration = Duration::from_millis(500);
/// Longer than a script waits, so that clients which keep trying keep the outage known.
const OUTAGE_FOR: Duration = Duration::from_secs(5);
/// A command with more words can take long although all its rows answer.
const SHORT_WORDS_MAX: usize = 256;

/// One run of a script.
#[derive(Clone, Copy)]
pub(super) struct Run {
    started: Instant,
    granted: Duration,
}

impl Run {
    /// Each of its commands gets at least the time `granted`.
    pub(super) fn start(granted: Duration) -> Self {
        Self { started: Instant::now(), granted }
    }
}

/// The command at which a script gave way.
pub(super) struct Stall {
    /// Empty if it has not begun, because its first row has not arrived.
    words: Vec<Bytes>,
    waited: Duration,
}

impl Stall {
    /// The stall of a script that has `waited` for its first row in vain.
    pub(super) fn at_first_row(waited: Duration) -> Self {
        Self { words: Vec::new(), waited }
    }

    /// Stores it in `slot`, and returns the error that ends the interpreter.
    pub(super) fn interrupt(self, slot: &mut Option<Self>) -> Result<Reply, String> {
        *slot = Some(self);
        Err("it waits for a row".to_owned())
    }
}

/// The scripts of a node that wait for rows.
pub(super) struct Stalls {
    memory: Pool,
    outage_until: Mutex<Instant>,
}

impl Stalls {
    /// `memory` is for the scripts that wait for rows. They take no room in the queues.
    pub(super) fn new(memory: ByteBudget) -> Self {
        Self { memory: Pool::of(memory, 1), outage_until: Mutex::new(Instant::now()) }
    }

    /// Executes a command of a running script, unless it takes long while the script `is_in_the_way`.
    /// After `Err` the caller has to roll the script back.
    pub(super) async fn execute(
        &self,
        draft: &mut Draft,
        task: &Task,
        words: Vec<Bytes>,
        run: Run,
        is_in_the_way: impl Fn() -> bool,
    ) -> Result<Result<Reply, String>, Stall> {
        let (started, patience) = (Instant::now(), self.patience(task, &words).max(run.granted));
        let mut command = pin!(execute(draft, task, &words));
        loop {
            if let Ok(outcome) = timeout(patience, &mut command).await {
                if outcome.is_err() && started.elapsed() >= OUTAGE_AFTER {
                    self.note_outage();
                }
                return Ok(outcome);
            }
            // Work is thrown away only if the row is likely to blame, and there is time to repeat it.
            let is_long = words.len() > SHORT_WORDS_MAX
                || words.first().is_some_and(|name| name.eq_ignore_ascii_case(b"keys"));
            let can_repeat = Instant::now() + (started - run.started) < task.deadline;
            if can_repeat && (!is_long || self.is_outage()) && is_in_the_way() {
                return Err(Stall { words: words.clone(), waited: started.elapsed() });
            }
        }
    }

    /// Whether some rows have not arrived lately.
    pub(super) fn is_outage(&self) -> bool {
        Instant::now() < *self.outage_until.lock()
    }

    fn note_outage(&self) {
        *self.outage_until.lock() = Instant::now() + OUTAGE_FOR;
    }

    fn patience(&self, task: &Task, words: &[Bytes]) -> Duration {
        let has_answered = || task.call.keys.first().is_some_and(|first| uses_only(words, first));
        if self.is_outage() && !has_answered() { OUTAGE_PATIENCE } else { PATIENCE }
    }

    /// Waits until the stalled command works, and returns the time to grant to the commands of the next run. That time
    /// grows, so a script whose rows are only slow comes to an end.
    pub(super) async fn wait_out(&self, task: &Task, stall: Stall) -> Result<Duration, Reply> {
        let started = Instant::now();
        match first_row(&task.database, &task.call).filter(|_| stall.words.is_empty()) {
            Some(row) => self.wait_for_first_row(task, row, None).await?,
            None => self.wait_for_command(task, &stall.words).await?,
        }
        Ok(4 * (stall.waited + started.elapsed()))
    }

    async fn wait_for_command(&self, task: &Task, words: &[Bytes]) -> Result<(), Reply> {
        let bytes: usize = words.iter().map(|word| ELEMENT_BYTES + word.len()).sum();
        let _memory =
            self.memory.try_take(&task.user, task.size_bytes() + bytes).ok_or_else(busy)?;
        let trial = async {
            let mut discarded = Draft::begin(&task.database).await?;
            execute(&mut discarded, task, words).await.map_err(|why| not_applied(&why))
        };
        self.wait(task, "its keys", trial).await?.map(drop)
    }

    /// Waits for the first row of a script before it takes a thread. Most scripts use no other row.
    pub(super) async fn wait_for_first_row(
        &self,
        task: &Task,
        row: Key,
        at: Option<Timestamp>,
    ) -> Result<(), Reply> {
        // The scripts of another range may have taken all room. This one is refused only if it stalls, too.
        let Some(_memory) = self.memory.try_take(&task.user, task.size_bytes()) else {
            return Ok(());
        };
        let probed = self.wait(task, "its first key", task.database.probe(row, at)).await?;
        probed.map_err(|error| not_applied(&format!("its first key could not be read: {error}")))
    }

    async fn wait<T>(
        &self,
        task: &Task,
        what: &str,
        read: impl Future<Output = T>,
    ) -> Result<T, Reply> {
        let mut read = Box::pin(timeout_at(task.deadline.into(), read));
        let outcome = match timeout(OUTAGE_AFTER, &mut read).await {
            Ok(outcome) => outcome,
            Err(_) => {
                self.note_outage();
                read.await
            }
        };
        outcome.map_err(|_| {
            not_applied(&format!("{what} could not be read in time; send it again later"))
        })
    }
}
