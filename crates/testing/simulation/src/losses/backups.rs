//! A follower, nightly backups and prunes run through a loss. Every restore that succeeds equals the model at its instant.

use super::timeline::Timeline;
use crate::operator::wait_for;
use anyhow::{Context, bail, ensure};
use fastrand::Rng;
use futures::FutureExt;
use isotherm_backup::{BackupPlan, Place, Prune};
use isotherm_client::Client;
use isotherm_copier::follow::{FollowStep, Follower};
use isotherm_copier::restore::{ChosenBackup, RestoreError};
use isotherm_copier::{BegunBackup, Copier, CopyError, CopyPace};
use isotherm_types::{Key, KeyRange, Timestamp};
use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::sleep;

const SEGMENT_INTERVAL: Duration = Duration::from_secs(1);
const KEEP_HISTORY: Duration = Duration::from_secs(3600);
const ERROR_PAUSE: Duration = Duration::from_millis(500);
/// Longest time between two nightly backups.
const DAY_MAX_MS: u64 = 4_000;
/// How far back the instants of backups and restores go.
const AGE_MAX_MS: u64 = 15_000;

/// The backups of a life.
pub struct Backups<'a> {
    client: Client,
    model: &'a Timeline,
    /// The directory of the follower, which gets some nightly backups too.
    continuous: Place,
    /// A directory without segments.
    nightly: Place,
    begun: Cell<u32>,
    /// Nightly backups that have failed, and are continued later.
    unfinished: RefCell<Vec<Arc<BegunBackup>>>,
    /// The end of the segments.
    reached: Cell<Timestamp>,
    is_ending: Cell<bool>,
    _root: TempDir,
}

impl<'a> Backups<'a> {
    pub fn new(client: Client, model: &'a Timeline) -> anyhow::Result<Self> {
        // With the id of the process, for the same reason as the directory of the world.
        let prefix = format!("isotherm-backups-{:010}-", std::process::id());
        let root = TempDir::with_prefix_in(prefix, "/dev/shm")?;
        let place = |name| {
            let place = Place::parse(&format!("{}/{name}", root.path().display()))?;
            place.create().map(|()| place)
        };
        Ok(Self {
            client,
            model,
            continuous: place("continuous")?,
            nightly: place("nightly")?,
            begun: Cell::default(),
            unfinished: RefCell::default(),
            reached: Cell::default(),
            is_ending: Cell::default(),
            _root: root,
        })
    }

    /// Runs until [`Self::end`], and then checks that both directories restore the present.
    pub async fn run(&self, mut rng: Rng) -> anyhow::Result<()> {
        let nights = async {
            while !self.is_ending.get() {
                self.night(&mut rng).await?;
                sleep(Duration::from_millis(rng.u64(..DAY_MAX_MS))).await;
            }
            self.check_present().await
        };
        tokio::select! {
            biased;
            ended = nights.boxed_local() => ended,
            ended = self.follow().boxed_local() => ended,
        }
    }

    /// The cluster is healthy, and any loss is acknowledged.
    pub fn end(&self) {
        self.is_ending.set(true);
    }

    async fn follow(&self) -> anyhow::Result<()> {
        // It announces nothing: its path would make the messages of two runs differ, and no life outlasts the retention.
        let mut follower =
            Follower::new(self.client.clone(), self.continuous.clone(), b"", KEEP_HISTORY);
        loop {
            let step = match follower.step(SEGMENT_INTERVAL).await {
                Ok(FollowStep::NeedsBackup(_)) => {
                    self.back_up(&self.continuous).await.map(|()| FollowStep::Behind)
                }
                step => step,
            };
            match step {
                Ok(FollowStep::Reached(at)) => self.reached.set(at),
                Ok(FollowStep::Behind | FollowStep::Lost(_)) => {}
                Ok(FollowStep::Overtaken) | Err(CopyError::Client(_)) => sleep(ERROR_PAUSE).await,
                other => bail!("the follower ends with {other:?}"),
            }
        }
    }

    /// Makes a backup, continues those that have failed, prunes, and tries some restores.
    async fn night(&self, rng: &mut Rng) -> anyhow::Result<()> {
        let Ok(now) = self.client.timestamp().await else { return Ok(()) };
        // The first backup in the directory of the follower is its own.
        let is_beside = rng.bool() && self.reached.get() > Timestamp::ZERO;
        let directory = if is_beside { &self.continuous } else { &self.nightly };
        let at = if rng.u8(..4) == 0 { now.minus_ms(rng.u64(..AGE_MAX_MS)) } else { now };
        let earlier =
            directory.readable_backups()?.into_iter().filter(|(_, own)| own.timestamp() < at);
        let base = earlier.max_by_key(|(_, own)| own.timestamp()).filter(|_| rng.bool());
        let backup = self.begin(directory, at, base.map(|(place, _)| place))?;
        self.unfinished.borrow_mut().push(backup);
        self.continue_all().await?;
        if directory.readable_backups()?.is_empty() {
            return Ok(());
        }
        if rng.u8(..3) == 0 {
            let mut prune = Prune::new(directory, rng.usize(1..=2), true);
            prune.plan().and_then(|()| prune.run()).context("`backup prune`")?;
        }
        let instant = now.minus_ms(rng.u64(..AGE_MAX_MS));
        for found in [
            ChosenBackup::latest(directory).await,
            ChosenBackup::find(directory, Some(instant)).await,
        ] {
            match found {
                Ok(chosen) => _ = self.compare(&chosen)?,
                Err(
                    RestoreError::Gap { .. }
                    | RestoreError::NoBackupUntil(..)
                    | RestoreError::FollowsLoss { .. },
                ) => {}
                Err(error) => return Err(error).context("a restore of intact files"),
            }
        }
        Ok(())
    }

    /// Continues the unfinished backups, the newest first, until one finds the cluster unavailable.
    async fn continue_all(&self) -> anyhow::Result<()> {
        loop {
            let Some(backup) = self.unfinished.borrow().last().cloned() else { return Ok(()) };
            match self.complete(&backup).await {
                Ok(()) => _ = self.compare(&ChosenBackup::find(&backup.place, None).await?)?,
                Err(error @ CopyError::Client(_)) if error.is_permanent() => {
                    backup.place.discard()?
                }
                Err(CopyError::Client(_)) => return Ok(()),
                Err(error) => return Err(error).context("a nightly backup"),
            }
            self.unfinished.borrow_mut().pop();
        }
    }

    /// Makes a full backup as of now, or leaves none.
    async fn back_up(&self, directory: &Place) -> Result<(), CopyError> {
        let backup = self.begin(directory, self.client.timestamp().await?, None)?;
        let completed = self.complete(&backup).await;
        if completed.is_err() {
            backup.place.discard()?;
        }
        completed
    }

    fn begin(
        &self,
        directory: &Place,
        at: Timestamp,
        base: Option<Place>,
    ) -> Result<Arc<BegunBackup>, CopyError> {
        let number = self.begun.replace(self.begun.get() + 1);
        let address = format!("{directory}/{number:04}");
        let place = Place::parse(&address)?;
        place.create()?;
        let base = base.map(|base| place.base(&base)).transpose()?;
        // Two pieces, so that a loss can come between them.
        place.begin(&BackupPlan::new(number, at, &KeyRange::all(), &[Key::from("P")], base))?;
        BegunBackup::open(&address, number, None)
    }

    async fn complete(&self, backup: &Arc<BegunBackup>) -> Result<(), CopyError> {
        let (copier, mut pieces) = (Copier::new(self.client.clone(), backup.clone()), Vec::new());
        for number in 0..backup.spans.len() {
            pieces.push(copier.piece(number, &|_| true).boxed_local().await?);
        }
        backup.complete(&self.client, pieces, CopyPace::Fast).boxed_local().await.map(drop)
    }

    /// Compares the rows that a restore would write. Returns how many of them the model was certain of.
    fn compare(&self, chosen: &ChosenBackup) -> anyhow::Result<usize> {
        let rows = chosen.rows()?.map(|row| row.map(|row| (row.key, row.value)));
        let (rows, at) = (rows.collect::<Result<_, _>>()?, chosen.manifest().timestamp());
        let certain = self.model.check(&rows, at).context("a restore differs from the model")?;
        tracing::info!(%at, certain, is_instant = chosen.is_instant(), "a restore equals the model");
        Ok(certain)
    }

    /// Without this, refusing every backup and restore would pass.
    async fn check_present(&self) -> anyhow::Result<()> {
        self.continue_all().await?;
        let now =
            wait_for("a timestamp", async || anyhow::Ok(self.client.timestamp().await?)).await?;
        wait_for("a last backup", async || anyhow::Ok(self.back_up(&self.nightly).await?)).await?;
        wait_for("the follower", async || {
            // A later segment than the one that was open at the acknowledgement.
            let reached = self.reached.get().minus_ms(2 * SEGMENT_INTERVAL.as_millis() as u64);
            ensure!(reached >= now, "it has reached only {}", self.reached.get());
            anyhow::Ok(())
        })
        .await?;
        for directory in [&self.nightly, &self.continuous] {
            let latest = ChosenBackup::latest(directory).await.context("the last restore")?;
            ensure!(latest.manifest().timestamp() >= now, "the last restore is older than {now}");
            ensure!(self.compare(&latest)? > 0, "the model is certain of no row");
        }
        Ok(())
    }
}
