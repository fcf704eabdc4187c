//! The leader completes backups whose command has ended, and reports the time of the last backup.
//!
//! A command renews the registration of its timestamp as long as it runs. A backup whose timestamp only its setting
//! protects has therefore lost its command.

use super::backup_attempts::{BackupAttempts, BackupOutcome};
use crate::metrics as names;
use crate::parts::Parts;
use isotherm_copier::{PendingBackup, resume};
use std::time::{Duration, UNIX_EPOCH};
use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_secs(1);

/// The backups of one leadership.
pub(super) struct Backups<'a> {
    parts: &'a Parts,
}

impl<'a> Backups<'a> {
    pub fn new(parts: &'a Parts) -> Self {
        Self { parts }
    }

    /// Completes abandoned backups concurrently, until it is dropped.
    pub async fn run(self) {
        let mut attempts = BackupAttempts::default();
        loop {
            self.report_last_backup();
            attempts.run_for(INTERVAL).await;
            attempts.retain_failures(|name| is_registered(self.parts, name));
            if let Some((name, backup)) = self.next_abandoned(&attempts) {
                let pause = attempts.next_pause(&name);
                attempts.start(name.clone(), Box::pin(self.complete(name, backup, pause)));
            }
        }
    }

    fn report_last_backup(&self) {
        let last = self
            .parts
            .meta
            .settings()
            .last_backup
            .and_then(|last| last.duration_since(UNIX_EPOCH).ok());
        metrics::gauge!(names::LAST_BACKUP_SECONDS).set(last.unwrap_or_default().as_secs_f64());
    }

    fn next_abandoned(&self, attempts: &BackupAttempts<'_>) -> Option<(String, PendingBackup)> {
        let protections = self.parts.meta.state().effective_protections();
        protections.iter().find_map(|(name, protection)| {
            let backup = PendingBackup::of(name, protection)?;
            (attempts.may_start(name) && !self.parts.safe_point.has_reader(protection.at))
                .then(|| (name.clone(), backup))
        })
    }

    async fn complete(
        &self,
        name: String,
        backup: PendingBackup,
        pause: Duration,
    ) -> BackupOutcome {
        let members =
            self.parts.meta.members().iter().map(|(_, address)| address.clone()).collect();
        let place = backup.address.clone();
        let given_up = async {
            while is_registered(self.parts, &name) {
                sleep(INTERVAL).await;
            }
            // A backup that is complete removes its setting, too, and returns a moment later.
            sleep(INTERVAL).await;
        };
        tracing::info!(place, "continuing an interrupted backup");
        let resumed = tokio::select! {
            resumed = resume(members, backup) => resumed,
            () = given_up => {
                tracing::info!(place, "the backup was given up");
                return BackupOutcome::Ended;
            }
        };
        match resumed {
            Ok(rows) => {
                tracing::info!(place, rows, "backup completed");
                BackupOutcome::Ended
            }
            Err(error) => {
                tracing::warn!(place, %error, retry_after = ?pause, "the backup was not continued; its command can do that");
                BackupOutcome::RetryAfter(pause)
            }
        }
    }
}

fn is_registered(parts: &Parts, name: &str) -> bool {
    parts.meta.state().protections().contains_key(name)
}
