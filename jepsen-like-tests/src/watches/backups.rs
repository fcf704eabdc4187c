//! A continuous backup whose follower crashes. The rows that it restores for an instant are those of a scan at that instant.

use super::plan::Plan;
use super::replay::Rows;
use crate::plain_backup::back_up;
use anyhow::{Context, bail, ensure};
use fastrand::Rng;
use isotherm_backup::Place;
use isotherm_client::Client;
use isotherm_client::aggregate::Digest;
use isotherm_copier::CopyError;
use isotherm_copier::follow::{FollowStep, Follower};
use isotherm_copier::restore::ChosenBackup;
use isotherm_types::{KeyRange, Timestamp};
use std::cell::Cell;
use std::ops::RangeInclusive;
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

const INTERVAL: Duration = Duration::from_millis(1500);
/// The odds that a step of the follower is interrupted.
const CRASH_ONE_IN: u8 = 4;
const ERROR_PAUSE: Duration = Duration::from_millis(300);
/// Each instant reads the backup again.
const INSTANTS_MAX: usize = 4;

/// What a scan has found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scanned {
    at: Timestamp,
    rows: u64,
    digest: String,
}

impl Scanned {
    pub fn new(at: Timestamp, rows: &Rows) -> Self {
        let (mut digest, mut buffer) = (Digest::default(), Vec::new());
        for (key, row) in rows {
            digest.add_typed(key, &row.value, row.kind, row.expires_at, &mut buffer);
        }
        Self { at, rows: rows.len() as u64, digest: digest.to_string() }
    }
}

/// A directory of backups of all keys.
pub struct Backups {
    client: Client,
    place: Place,
    _directory: TempDir,
}

impl Backups {
    pub fn new(client: Client) -> anyhow::Result<Self> {
        let directory = tempfile::tempdir()?;
        let place = Place::parse(&directory.path().display().to_string())?;
        Ok(Self { client, place, _directory: directory })
    }

    /// Follows until `end` is set and reached. Returns the periods that it has copied.
    pub async fn follow(
        &self,
        plan: &Plan,
        mut rng: Rng,
        end: &Cell<Option<Timestamp>>,
    ) -> anyhow::Result<Vec<RangeInclusive<Timestamp>>> {
        let start = || Follower::new(self.client.clone(), self.place.clone(), b"", plan.retention);
        let (mut follower, mut covered, mut attempts) = (start(), Vec::new(), 0);
        loop {
            let interval = if end.get().is_some() { Duration::ZERO } else { INTERVAL };
            let crashes = end.get().is_none() && rng.u8(..CRASH_ONE_IN) == 0;
            let limit = if crashes { INTERVAL.mul_f32(1.2 * rng.f32()) } else { Duration::MAX };
            match timeout(limit, follower.step(interval)).await {
                Err(_) => follower = start(),
                Ok(Ok(FollowStep::Reached(at))) => {
                    let last: RangeInclusive<_> =
                        covered.pop().context("segments without a backup")?;
                    covered.push(*last.start()..=at);
                    if end.get().is_some_and(|end| end <= at) {
                        return Ok(covered);
                    }
                }
                Ok(Ok(FollowStep::Behind | FollowStep::Overtaken)) => {}
                Ok(Ok(FollowStep::Lost(_))) => plan.count("backup: gap", 1),
                Ok(Ok(FollowStep::NeedsBackup(_))) => {
                    attempts += 1;
                    match self.make_backup(attempts).await {
                        Ok(at) => covered.push(at..=at),
                        Err(_) => sleep(ERROR_PAUSE).await,
                    }
                }
                Ok(Err(CopyError::Client(_))) => sleep(ERROR_PAUSE).await,
                Ok(other) => bail!("the follower of a backup ends with {other:?}"),
            }
        }
    }

    /// Returns its timestamp.
    async fn make_backup(&self, number: u32) -> anyhow::Result<Timestamp> {
        let at = self.client.timestamp().await?;
        let place = Place::parse(&format!("{}/{number}", self.place))?;
        back_up(&self.client, place, number, &KeyRange::all(), at).await?;
        Ok(at)
    }

    /// Compares some of the `scans` in the `covered` periods with the rows that a restore would write.
    pub async fn check(
        &self,
        plan: &Plan,
        covered: &[RangeInclusive<Timestamp>],
        mut scans: Vec<Scanned>,
        rng: &mut Rng,
    ) -> anyhow::Result<()> {
        scans.retain(|scan| covered.iter().any(|period| period.contains(&scan.at)));
        for scan in rng.choose_multiple(scans, INSTANTS_MAX) {
            let found = ChosenBackup::find(&self.place, Some(scan.at)).await;
            let found = found.with_context(|| format!("restore the instant {}", scan.at))?;
            let manifest = found.manifest();
            let restored = Scanned {
                at: manifest.timestamp(),
                rows: manifest.rows,
                digest: manifest.digest.clone(),
            };
            ensure!(restored == scan, "a restore has {restored:?}, but a scan has {scan:?}");
            plan.count("backup: instant", 1);
        }
        Ok(())
    }
}
