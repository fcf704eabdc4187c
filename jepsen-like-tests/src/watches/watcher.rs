//! A consumer of all changes, which pauses, crashes and resumes, and compares its rows with scans.

use super::agreement::Interval;
use super::backups::Scanned;
use super::plan::Plan;
use super::replay::{Replay, Rows};
use crate::patience::wait_for;
use anyhow::{Context, bail, ensure};
use fastrand::Rng;
use isotherm_client::{Changes, Client, ClientError, ErrorKind, ScanOptions, Watch, WatchOptions};
use isotherm_types::{KeyRange, Timestamp};
use std::cell::Cell;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Longest pause after a call, which saves CPU time. Half of the calls have none: only a prompt round meets pending writes.
const PAUSE_MAX_MS: u64 = 800;
const ERROR_PAUSE: Duration = Duration::from_millis(100);
/// The odds that a call of a crashing watcher gets a short time limit. Half of these calls end with a crash.
const INTERRUPT_ONE_IN: u8 = 5;
/// About the duration of a round on a slow network.
const INTERRUPT_MAX_MS: u64 = 80;
/// Longest time until a watcher resumes after a crash.
const DOWN_MAX_MS: u64 = 2_000;
/// The odds that a resolved timestamp is compared with a scan. More scans would keep the ranges awake.
const SCAN_ONE_IN: u8 = 10;
/// A watcher that waits longer for a scan would miss the fault that delays it.
const SCAN_MAX: Duration = Duration::from_secs(1);

/// How a watcher uses its watch.
#[derive(Debug, Clone, Copy)]
pub struct Habits {
    pub crashes: bool,
    pub coalesces: bool,
    pub with_previous: bool,
}

/// All changes that a watcher has got, and the scans that were equal to its rows.
pub struct Seen {
    pub intervals: Vec<Interval>,
    pub scans: Vec<Scanned>,
}

/// A consumer with a client of its own.
pub struct Watcher {
    client: Client,
    plan: Plan,
    habits: Habits,
    rng: Rng,
    replay: Replay,
    scans: Vec<Scanned>,
    /// A timestamp from before its current snapshot.
    began: Timestamp,
    /// A difference from a scan that a recovery may explain, and a later timestamp. The watch must end before it gets there.
    doubt: Option<(anyhow::Error, Timestamp)>,
}

impl Watcher {
    /// A watcher that has sent no request yet.
    pub fn new(client: Client, plan: &Plan, habits: Habits, rng: Rng) -> Self {
        let replay = Replay::new(plan.clone(), habits.coalesces, habits.with_previous);
        Self {
            client,
            plan: plan.clone(),
            habits,
            rng,
            replay,
            scans: Vec::new(),
            began: Timestamp::ZERO,
            doubt: None,
        }
    }

    /// Watches until `end` is set and resolved, and the rows equal a scan.
    pub async fn run(mut self, end: &Cell<Option<Timestamp>>) -> anyhow::Result<Seen> {
        let habits = self.habits;
        self.follow(end).await.with_context(|| format!("the watcher with {habits:?}"))?;
        Ok(Seen { intervals: self.replay.into_intervals(), scans: self.scans })
    }

    async fn follow(&mut self, end: &Cell<Option<Timestamp>>) -> anyhow::Result<()> {
        self.began = first_timestamp(&self.client).await?;
        let mut watch = self.open();
        loop {
            let may_crash = self.habits.crashes && end.get().is_none();
            let is_interrupted = may_crash && self.rng.u8(..INTERRUPT_ONE_IN) == 0;
            let returned = if is_interrupted {
                timeout(self.time_up_to(INTERRUPT_MAX_MS), watch.next()).await.ok()
            } else {
                Some(watch.next().await)
            };
            match returned {
                None => self.plan.count("watch: dropped call", 1),
                Some(Ok(message)) => {
                    let message = message.context("a watch without an end has ended")?;
                    let is_done = self.accept(message, end.get()).await?;
                    if is_done {
                        return Ok(());
                    }
                }
                Some(Err(error)) if is_passing(&error) => sleep(ERROR_PAUSE).await,
                Some(Err(error)) => {
                    self.begin_again(&error).await?;
                    watch = self.open();
                }
            }
            if is_interrupted && self.rng.bool() {
                self.plan.count("watch: crash", 1);
                self.replay.discard_unresolved();
                watch = self.open();
                self.maybe_pause(DOWN_MAX_MS).await;
            } else if end.get().is_none() {
                self.maybe_pause(PAUSE_MAX_MS).await;
            }
        }
    }

    /// A watch that continues the replay.
    fn open(&self) -> Watch {
        let mut options = WatchOptions::new(KeyRange::all());
        options.coalesce = self.habits.coalesces;
        options.with_previous = self.habits.with_previous;
        self.client.watch(match self.replay.resolved() {
            Some(resolved) => options.after(resolved),
            None => options.snapshot(),
        })
    }

    /// Checks a message. Returns whether the watcher has reached `end`, and equals a scan there.
    async fn accept(&mut self, message: Changes, end: Option<Timestamp>) -> anyhow::Result<bool> {
        let resolved = message.resolved;
        self.replay.add(message)?;
        let Some(at) = resolved else { return Ok(false) };
        if let Some((difference, _)) = self.doubt.take_if(|(_, limit)| *limit <= at) {
            return Err(difference.context("the watch has continued after a difference"));
        }
        let is_last = end.is_some_and(|end| end <= at);
        let scanned = if is_last {
            scan(&self.client, at).await.ok()
        } else if self.rng.u8(..SCAN_ONE_IN) == 0 {
            timeout(SCAN_MAX, scan(&self.client, at)).await.ok().and_then(Result::ok)
        } else {
            None
        };
        let Some(scanned) = scanned.filter(|_| self.doubt.is_none()) else { return Ok(false) };
        match self.replay.compare(&scanned) {
            Ok(()) => {
                self.scans.push(Scanned::new(at, &scanned));
                Ok(is_last)
            }
            Err(difference) if self.plan.loses_writes && !is_last => {
                self.doubt = Some((difference, now(&self.client).await?));
                Ok(false)
            }
            Err(difference) => Err(difference),
        }
    }

    /// Prepares for a new snapshot. Fails unless the retention or a recovery explains `error`.
    async fn begin_again(&mut self, error: &ClientError) -> anyhow::Result<()> {
        if error.kind != ErrorKind::SnapshotTooOld {
            bail!("a watch fails with {:?}: {error}", error.kind);
        }
        // Timestamps count, not simulated time: a step of a clock can age the history by hours.
        let (position, present) =
            (self.replay.resolved().unwrap_or(self.began), now(&self.client).await?);
        let age =
            Duration::from_millis(present.physical_ms().saturating_sub(position.physical_ms()));
        ensure!(
            age >= self.plan.retention || self.plan.loses_writes,
            "a watch is too old at {position}, only {age:?} ago: {error}"
        );
        self.plan.count("watch: too old", 1);
        self.replay.begin_again();
        (self.began, self.doubt) = (present, None);
        Ok(())
    }

    async fn maybe_pause(&mut self, max_ms: u64) {
        if self.rng.bool() {
            sleep(self.time_up_to(max_ms)).await;
        }
    }

    fn time_up_to(&mut self, max_ms: u64) -> Duration {
        Duration::from_millis(self.rng.u64(..=max_ms))
    }
}

/// Whether another call continues after `error`.
pub fn is_passing(error: &ClientError) -> bool {
    matches!(error.kind, ErrorKind::Unavailable | ErrorKind::Unreachable | ErrorKind::Busy)
}

/// Waits until the cluster serves watches: a new one raises its version a moment after its start.
async fn first_timestamp(client: &Client) -> anyhow::Result<Timestamp> {
    wait_for("a first watch", async || {
        let mut watch = client.watch(WatchOptions::new(KeyRange::all()));
        let first = watch.next().await?;
        first.and_then(|message| message.resolved).context("its first message resolves nothing")
    })
    .await
}

async fn now(client: &Client) -> anyhow::Result<Timestamp> {
    wait_for("a timestamp", async || anyhow::Ok(client.timestamp().await?)).await
}

async fn scan(client: &Client, at: Timestamp) -> Result<Rows, ClientError> {
    let mut pages = client.scan(ScanOptions { at: Some(at), ..ScanOptions::default() });
    let mut rows = Rows::new();
    while let Some(page) = pages.next_entries().await? {
        rows.extend(page.entries);
    }
    Ok(rows)
}
