//! `backup follow`: writes segments without a pause, and makes the backups that they need beside that.

use super::segments::instant;
use super::{create, warn, with_note};
use crate::args::{CreateBackup, FollowBackup, Global};
use crate::command::client;
use crate::command::signals::stop_signal;
use crate::failure::{CONDITION, Failure, INTERRUPTED, REFUSED, UNHEALTHY, USAGE};
use crate::output::{self, OutputFormat};
use isotherm_backup::{BackupError, Place};
use isotherm_client::Client;
use isotherm_copier::CopyError;
use isotherm_copier::follow::{Compactor, FollowStep, Follower, Inspector};
use isotherm_types::{Backoff, Timestamp};
use serde_json::json;
use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, sleep, timeout};

/// The backups of a follower are numbered, so that it finds an interrupted one, and so that two followers make the same one.
const BACKUP_NAME: &str = "base-";
/// How often the age of the newest backup is checked.
const CHECK_PAUSE: Duration = Duration::from_secs(60);
/// The pause after a failure doubles between these. It stays short, because it adds to the writes that can be lost.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(250);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);
/// A search for missing files lists all segments, so the pause after it grows with their number.
const INSPECTION_PAUSE_PER_SEGMENT: Duration = Duration::from_millis(50);
const INSPECTION_PAUSE_MAX: Duration = Duration::from_secs(3600);
/// Bytes of the files that the first search also reads. Reading all of them is the job of `backup verify`.
const INSPECTED_BYTES: u64 = 64 << 20;
/// Segments are merged by the hour, and each round lists them.
const COMPACTION_PAUSE: Duration = Duration::from_secs(3600);
/// A follower that is further behind says so, at most once in this time.
const LAG_MAX: Duration = Duration::from_secs(60);
/// The time for the last segment. Kubernetes kills a process 30 seconds after it has asked it to stop.
const STOP_MAX: Duration = Duration::from_secs(20);

pub async fn run(global: &Global, args: FollowBackup) -> Result<(), Failure> {
    let address = create::absolute(args.place.trim_end_matches('/'));
    let (client, place) = (client(global)?, Place::parse(&address)?);
    let prefix = global.encoding().parse(args.prefix.as_deref().unwrap_or_default())?;
    if place.manifest().is_ok() {
        let why = format!("{place} is a backup: name a directory for several backups");
        return Err(Failure::new(CONDITION, why));
    }
    place.restrict_backups();
    let mut follower = Follower::new(client.clone(), place.clone(), &prefix, args.keep_history);
    let job = Job {
        inspector: Inspector::new(client.clone(), place.clone(), &prefix),
        is_store_accepted: AtomicBool::new(args.single_follower),
        global,
        args,
        client,
        place,
        must_restart: Mutex::new(false),
        has_position: Notify::new(),
        damaged_since: AtomicU64::new(0),
    };
    let work = async {
        tokio::select! {
            ended = job.write_segments(&mut follower) => ended,
            never = job.maintain(), if !job.args.once => match never {},
        }
    };
    match stop_signal()?.run_until_cancelled(Box::pin(work)).await {
        Some(ended) => ended,
        None if job.args.once => Err(job.interrupted(&follower, "run it again")),
        None => Box::pin(job.stop(&mut follower)).await,
    }
}

struct Job<'a> {
    global: &'a Global,
    args: FollowBackup,
    client: Client,
    place: Place,
    inspector: Inspector,
    /// Whether the store has passed its test, or needs none.
    is_store_accepted: AtomicBool,
    /// Whether the unfinished backup cannot be continued. The mutex is locked while a backup is made.
    must_restart: Mutex<bool>,
    /// Notified when the follower has found that the directory is its own.
    has_position: Notify,
    /// The timestamp at which a bad file was found that no backup has replaced yet, or 0.
    damaged_since: AtomicU64,
}

impl Job<'_> {
    async fn write_segments(&self, follower: &mut Follower) -> Result<(), Failure> {
        let once = self.args.once;
        let interval = if once { Duration::ZERO } else { self.args.interval };
        let mut backoff = Backoff::new(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX);
        let (mut is_reported, mut lag_due) = (false, Instant::now());
        loop {
            let step = self.step(follower, interval).await;
            follower.set_damaged(self.is_damaged());
            if step.is_ok()
                && let Err(error) = follower.announce().await
            {
                warn(&format!("the protected timestamp or backup.last was not advanced: {error}"));
            }
            let failure = match step {
                Ok(FollowStep::Reached(at)) if once => {
                    self.repair(INSPECTED_BYTES).await?;
                    self.renew_backup().await?;
                    if self.args.compact {
                        self.compact(&mut Compactor::new(self.place.clone())).await?;
                    }
                    return self.report(at);
                }
                Ok(step @ (FollowStep::Reached(_) | FollowStep::Behind)) => {
                    self.has_position.notify_one();
                    if let FollowStep::Reached(at) = step {
                        if !is_reported {
                            self.report(at)?;
                        }
                        backoff.reset();
                        is_reported = true;
                    }
                    if !once && lag_due <= Instant::now() && self.warn_if_behind(follower).await {
                        (lag_due, is_reported) = (Instant::now() + LAG_MAX, false);
                    }
                    continue;
                }
                Ok(FollowStep::Overtaken) => {
                    // If the cause is not another follower, it must not become a busy loop.
                    sleep(RETRY_PAUSE_MIN).await;
                    continue;
                }
                Ok(FollowStep::Lost(at)) => {
                    warn(&format!(
                        "the cluster no longer has the changes after {}: there is a gap until the next backup. The cause is a \
                         recovery, a nearly full disk, or a pause beyond --keep-history",
                        instant(at)
                    ));
                    is_reported = false;
                    continue;
                }
                Ok(FollowStep::NeedsBackup(after)) => match self.make_backup(after, after).await {
                    Ok(()) => continue,
                    Err(failure) => failure,
                },
                Ok(FollowStep::OtherSource) => {
                    let why = format!(
                        "{} has backups of another cluster or prefix: choose another directory",
                        self.place
                    );
                    return Err(Failure::new(CONDITION, why));
                }
                // A missing right, or an older or another cluster, needs an operator.
                Err(failure) if matches!(failure.code, USAGE | CONDITION) => {
                    return Err(self.with_end(failure, follower));
                }
                Err(failure) => failure,
            };
            let failure = self.with_end(failure, follower);
            if once {
                return Err(failure);
            }
            warn(&format!("trying again after this failure: {}", failure.message));
            sleep(backoff.next_pause()).await;
            is_reported = false;
        }
    }

    /// Takes no step until the store has shown that it keeps the segments of another follower.
    async fn step(
        &self,
        follower: &mut Follower,
        interval: Duration,
    ) -> Result<FollowStep, Failure> {
        if !self.is_store_accepted.load(Ordering::Relaxed) {
            if self.inspector.ignores_conditions().await.map_err(step_failure)? {
                let why = format!(
                    "the store of {} ignores If-None-Match, so two followers would replace each other's segments: choose \
                     another store, or add --single-follower if no other follower ever runs at the same time",
                    self.place
                );
                return Err(Failure::new(CONDITION, why));
            }
            self.is_store_accepted.store(true, Ordering::Relaxed);
        }
        follower.step(interval).await.map_err(step_failure)
    }

    /// Warns if the follower lags, and returns whether it has. If the cluster does not respond, the next step says so.
    async fn warn_if_behind(&self, follower: &Follower) -> bool {
        let (Some(end), Ok(now)) = (follower.reached(), self.client.timestamp().await) else {
            return false;
        };
        let lag = Duration::from_secs(now.physical_ms().saturating_sub(end.physical_ms()) / 1000);
        if lag > LAG_MAX {
            let lag = humantime::format_duration(lag);
            warn(&format!(
                "{} is {lag} behind: it has the changes up to {}",
                self.place,
                instant(end)
            ));
        }
        lag > LAG_MAX
    }

    /// Copies the changes up to now, so that a planned stop loses no write.
    async fn stop(&self, follower: &mut Follower) -> Result<(), Failure> {
        let last_segment = async {
            let now = self.client.timestamp().await?;
            loop {
                match self.step(follower, Duration::ZERO).await? {
                    FollowStep::Reached(at) if at >= now && self.is_damaged() => break,
                    FollowStep::Reached(at) if at >= now => return Ok(at),
                    FollowStep::Reached(_) | FollowStep::Behind => {}
                    FollowStep::Overtaken => sleep(RETRY_PAUSE_MIN).await,
                    FollowStep::Lost(_) | FollowStep::NeedsBackup(_) | FollowStep::OtherSource => {
                        break;
                    }
                }
            }
            Err(Failure::new(INTERRUPTED, "the directory needs a new backup"))
        };
        let copied = timeout(STOP_MAX, last_segment).await;
        output::stderr_line(&format!(
            "The cluster keeps its history for the next start, until --keep-history has passed: \
             `isotherm config set {} \"\"` releases it.",
            follower.protection_name()
        ));
        match copied {
            Ok(Ok(at)) => self.report(at),
            Ok(Err(failure)) => Err(self.interrupted(follower, &failure.message)),
            Err(_) => Err(self.interrupted(follower, "copy the rest with --once")),
        }
    }

    fn is_damaged(&self) -> bool {
        self.damaged_since.load(Ordering::Relaxed) != 0
    }

    fn interrupted(&self, follower: &Follower, detail: &str) -> Failure {
        let why = format!("interrupted before the copy was complete: {detail}");
        self.with_end(Failure::new(INTERRUPTED, why), follower)
    }

    /// Adds how far the directory reaches, if that is known.
    fn with_end(&self, failure: Failure, follower: &Follower) -> Failure {
        let Some(end) = follower.reached() else { return failure };
        with_note(failure, &format!("The changes in {} end at {}.", self.place, instant(end)))
    }

    /// Everything that can take long, and so runs beside the segments.
    async fn maintain(&self) -> Infallible {
        self.has_position.notified().await;
        tokio::select! {
            never = self.renew_backups() => match never {},
            never = self.keep_compact(), if self.args.compact => match never {},
        }
    }

    async fn keep_compact(&self) -> Infallible {
        let mut compactor = Compactor::new(self.place.clone());
        loop {
            if let Err(failure) = self.compact(&mut compactor).await {
                warn(&format!("--compact tries again in an hour: {}", failure.message));
            }
            sleep(COMPACTION_PAUSE).await;
        }
    }

    /// Merges old segments, and makes a backup if they justify it. A failure of one does not prevent the other.
    async fn compact(&self, compactor: &mut Compactor) -> Result<(), Failure> {
        let now = self.client.timestamp().await?;
        let merged = compactor.merge(now, warn_of_unmerged).await;
        if let Some(newest) = self.inspector.outweighed_backup(now).await? {
            self.make_backup(newest, Timestamp::ZERO).await?;
        }
        Ok(merged?)
    }

    async fn renew_backups(&self) -> Infallible {
        let (mut inspection_due, mut read_bytes) = (Instant::now(), INSPECTED_BYTES);
        loop {
            if inspection_due <= Instant::now() {
                match self.repair(read_bytes).await {
                    Ok(pause) => (inspection_due, read_bytes) = (Instant::now() + pause, 0),
                    Err(failure) => warn(&format!("no new backup was made: {}", failure.message)),
                }
            }
            sleep(CHECK_PAUSE).await;
            if let Err(failure) = self.renew_backup().await {
                warn(&format!("no new backup was made: {}", failure.message));
            }
        }
    }

    /// Makes a backup if a file that new segments build on is missing or damaged. Returns the pause until the next call.
    async fn repair(&self, read_bytes: u64) -> Result<Duration, Failure> {
        let found = match self.inspector.inspect(read_bytes).await {
            // Known damage must not be forgotten, and a mere listing would not find it again.
            Err(error) if self.is_damaged() => return Err(error.into()),
            // Files in archive storage can only be listed.
            Err(_) if read_bytes > 0 => self.inspector.inspect(0).await,
            found => found,
        };
        let found =
            found.inspect_err(|error| warn(&format!("the files were not checked: {error}")));
        let Ok(found) = found else { return Ok(Duration::ZERO) };
        if let Some((newest, why)) = found.damage {
            if !self.is_damaged() {
                self.damaged_since.store(self.client.timestamp().await?.get(), Ordering::Relaxed);
            }
            warn(&format!(
                "a new backup is made, because the latest changes build on a bad file: {why}"
            ));
            // An unfinished backup from before that can be older than the bad segment.
            self.make_backup(newest, Timestamp(self.damaged_since.load(Ordering::Relaxed))).await?;
        }
        self.damaged_since.store(0, Ordering::Relaxed);
        Ok(INSPECTION_PAUSE_MAX.min(INSPECTION_PAUSE_PER_SEGMENT * found.segments as u32))
    }

    async fn renew_backup(&self) -> Result<(), Failure> {
        let Some(interval) = self.args.base_interval else { return Ok(()) };
        let now = self.client.timestamp().await?;
        self.make_backup(now.minus_ms(interval.as_millis() as u64), Timestamp::ZERO).await
    }

    /// Makes a backup, unless the directory has one that is newer than `after`. It continues an unfinished one only if that is
    /// newer than `useless`.
    async fn make_backup(&self, after: Timestamp, useless: Timestamp) -> Result<(), Failure> {
        let mut must_restart = self.must_restart.lock().await;
        if self
            .inspector
            .newest_backup()
            .await?
            .is_some_and(|(_, newest)| newest.timestamp() > after)
        {
            return Ok(());
        }
        let address = self.next_address()?;
        // Every attempt renews the protection of its plan, which would hold the history for ever if they all fail.
        let now = self.client.timestamp().await?;
        let oldest = now.minus_ms(self.args.keep_history.as_millis() as u64);
        let begun = Place::parse(&address)?.plan().ok().flatten().and_then(|plan| plan.at());
        let args = CreateBackup {
            place: address,
            base: None,
            prefix: self.args.prefix.clone(),
            at: None,
            gentle: self.args.gentle,
            restart: *must_restart || begun.is_some_and(|at| at < oldest || at <= useless),
            keep_history: self.args.keep_history,
        };
        let made = Box::pin(create::run(self.global, args)).await;
        *must_restart =
            made.as_ref().is_err_and(|failure| matches!(failure.code, REFUSED | UNHEALTHY));
        made
    }

    /// The address of the unfinished backup, or of a new one.
    fn next_address(&self) -> Result<String, Failure> {
        let address = |number: u64| format!("{}/{BACKUP_NAME}{number:06}", self.place);
        let number = |name: &String| name.strip_prefix(BACKUP_NAME)?.parse::<u32>().ok();
        let last = self.place.names()?.iter().filter_map(number).max().map_or(1, u64::from);
        match Place::parse(&address(last))?.manifest() {
            Err(BackupError::Incomplete(_)) => Ok(address(last)),
            Err(error) if !error.is_damage() => Err(error.into()),
            _ => Ok(address(last + 1)),
        }
    }

    /// Says that the follower has caught up.
    fn report(&self, at: Timestamp) -> Result<(), Failure> {
        match self.global.format() {
            OutputFormat::Json => {
                output::json(&json!({"place": self.place.to_string(), "until": at.to_string()}))
            }
            OutputFormat::Table => {
                output::line(&format!("{} has the changes up to {}", self.place, instant(at)))
            }
        }
    }
}

fn warn_of_unmerged(damage: &BackupError) {
    warn(&format!("some segments are kept as they are, because {damage}"));
}

fn step_failure(error: CopyError) -> Failure {
    match error {
        CopyError::Client(error) if error.is_other_cluster() => Failure::new(CONDITION, error),
        CopyError::Backup(error @ BackupError::Damaged { .. }) => with_note(
            error.into(),
            "To continue, move this file and idle.json out of the folder of the segments.",
        ),
        error => error.into(),
    }
}
