//! `backup follow`: writes segments without a pause, and makes the backups that they need beside that.

use super::create;
use super::segments::instant;
use crate::args::{CreateBackup, FollowBackup, Global};
use crate::command::client;
use crate::command::signals::stop_signal;
use crate::failure::{CONDITION, Failure, REFUSED, UNHEALTHY, USAGE};
use crate::output::{self, Format};
use isotherm_backup::{BackupError, Place};
use isotherm_client::Client;
use isotherm_copier::follow::{Follower, Step};
use isotherm_types::Timestamp;
use serde_json::json;
use std::convert::Infallible;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::sleep;

/// The backups of a follower are numbered, so that it finds an interrupted one, and so that two followers make the same one.
const BACKUP_NAME: &str = "base-";
/// How often the age of the newest backup is checked.
const CHECK_PAUSE: Duration = Duration::from_secs(60);
/// The pause after a failure doubles between these. It stays short, because it adds to the writes that can be lost.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(250);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);

pub async fn run(global: &Global, args: FollowBackup) -> Result<(), Failure> {
    let address = create::absolute(args.place.trim_end_matches('/'));
    let (client, place) = (client(global)?, Place::parse(&address)?);
    let prefix = global.encoding().parse(args.prefix.as_deref().unwrap_or_default())?;
    if place.manifest().is_ok() {
        let why = format!("{place} is a backup: name a directory for several backups");
        return Err(Failure::new(CONDITION, why));
    }
    let follower = Follower::new(client.clone(), place.clone(), &prefix, args.keep_history);
    let job = Job { global, args, client, place, must_restart: Mutex::new(false) };
    let work = async {
        tokio::select! {
            ended = job.write_segments(follower) => ended,
            never = job.renew_backups(), if !job.args.once => match never {},
        }
    };
    // Nothing needs to be completed: the next start continues after the newest segment.
    let stop = stop_signal()?;
    stop.run_until_cancelled(Box::pin(work)).await.unwrap_or(Ok(()))
}

struct Job<'a> {
    global: &'a Global,
    args: FollowBackup,
    client: Client,
    place: Place,
    /// Whether the unfinished backup cannot be continued. It is locked while a backup is made.
    must_restart: Mutex<bool>,
}

impl Job<'_> {
    async fn write_segments(&self, mut follower: Follower) -> Result<(), Failure> {
        let once = self.args.once;
        let interval = if once { Duration::ZERO } else { self.args.interval };
        let (mut pause, mut is_reported) = (RETRY_PAUSE_MIN, false);
        loop {
            let step = follower.step(interval).await.map_err(Failure::from);
            if step.is_ok()
                && let Err(error) = follower.announce().await
            {
                warn(&format!("the protected timestamp or backup.last was not advanced: {error}"));
            }
            let failure = match step {
                Ok(Step::Reached(at)) => {
                    if once {
                        self.renew_backup().await?;
                        return self.report(at);
                    }
                    if !is_reported {
                        self.report(at)?;
                    }
                    (pause, is_reported) = (RETRY_PAUSE_MIN, true);
                    continue;
                }
                Ok(Step::Behind) => continue,
                Ok(Step::Overtaken) => {
                    // If the cause is not another follower, it must not become a busy loop.
                    sleep(RETRY_PAUSE_MIN).await;
                    continue;
                }
                Ok(Step::Lost(at)) => {
                    warn(&format!(
                        "the cluster no longer has the changes after {}: there is a gap until the next backup",
                        instant(at)
                    ));
                    is_reported = false;
                    continue;
                }
                Ok(Step::NeedsBackup(after)) => match self.make_backup(after).await {
                    Ok(()) => continue,
                    Err(failure) => failure,
                },
                Ok(Step::OtherSource) => {
                    let why = format!(
                        "{} has backups of another cluster or prefix: choose another directory",
                        self.place
                    );
                    return Err(Failure::new(CONDITION, why));
                }
                // A missing right or an older cluster needs an operator.
                Err(failure) if matches!(failure.code, USAGE | CONDITION) => return Err(failure),
                Err(failure) => failure,
            };
            if once {
                return Err(failure);
            }
            warn(&format!("trying again after this failure: {}", failure.message));
            sleep(pause).await;
            (pause, is_reported) = (RETRY_PAUSE_MAX.min(2 * pause), false);
        }
    }

    async fn renew_backups(&self) -> Infallible {
        loop {
            sleep(CHECK_PAUSE).await;
            if let Err(failure) = self.renew_backup().await {
                warn(&format!("no new backup was made: {}", failure.message));
            }
        }
    }

    async fn renew_backup(&self) -> Result<(), Failure> {
        let now = self.client.timestamp().await?;
        self.make_backup(now.minus_ms(self.args.base_interval.as_millis() as u64)).await
    }

    /// Makes a backup, unless the directory has one that is newer than `after`.
    async fn make_backup(&self, after: Timestamp) -> Result<(), Failure> {
        let mut must_restart = self.must_restart.lock().await;
        let backups = self.place.readable_backups()?;
        if backups.iter().any(|(_, manifest)| manifest.timestamp() > after) {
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
            restart: *must_restart || begun.is_some_and(|at| at < oldest),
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

    /// Says that it has caught up.
    fn report(&self, at: Timestamp) -> Result<(), Failure> {
        match self.global.format() {
            Format::Json => {
                output::json(&json!({"place": self.place.to_string(), "until": at.to_string()}))
            }
            Format::Table => {
                output::line(&format!("{} has the changes up to {}", self.place, instant(at)))
            }
        }
    }
}

fn warn(text: &str) {
    output::stderr_line(&format!("warning: {text}"));
}
