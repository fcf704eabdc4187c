//! The leader completes backups whose command has ended, and reports the time of the last backup.
//!
//! A command renews the registration of its timestamp as long as it runs. A backup whose timestamp only its setting
//! protects has therefore lost its command.

use crate::metrics as names;
use crate::parts::Parts;
use isotherm_copier::{Registration, resume};
use std::collections::HashMap;
use std::time::{Duration, Instant, UNIX_EPOCH};
use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_secs(1);
/// Bounds of the pause after a failed attempt, which doubles.
const PAUSE_MIN: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_secs(1800);

/// The backups of one leadership.
pub(super) struct Backups<'a> {
    parts: &'a Parts,
    /// When the last attempt failed and the pause after it, by the name of the backup's setting.
    failed: HashMap<String, (Instant, Duration)>,
}

impl<'a> Backups<'a> {
    pub fn new(parts: &'a Parts) -> Self {
        Self { parts, failed: HashMap::new() }
    }

    /// Completes one backup after the other, until it is dropped.
    pub async fn run(mut self) {
        loop {
            self.report_last_backup();
            sleep(INTERVAL).await;
            if let Some((name, backup)) = self.next_abandoned() {
                self.complete(name, backup).await;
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

    fn next_abandoned(&mut self) -> Option<(String, Registration)> {
        self.failed.retain(|name, _| is_registered(self.parts, name));
        let is_due =
            |name: &String| self.failed.get(name).is_none_or(|(at, pause)| at.elapsed() >= *pause);
        self.parts.meta.settings().protections().find_map(|(name, protection)| {
            let backup = Registration::of(name, &protection)?;
            (is_due(name) && !self.parts.safe_point.has_reader(protection.at))
                .then(|| (name.clone(), backup))
        })
    }

    async fn complete(&mut self, name: String, backup: Registration) {
        let members =
            self.parts.meta.members().iter().map(|(_, address)| address.clone()).collect();
        let place = backup.address.clone();
        let given_up = async {
            while is_registered(self.parts, &name) {
                self.report_last_backup();
                sleep(INTERVAL).await;
            }
            // A backup that is complete removes its setting, too, and returns a moment later.
            sleep(INTERVAL).await;
        };
        tracing::info!(place, "continuing an interrupted backup");
        let resumed = tokio::select! {
            resumed = resume(members, backup) => resumed,
            () = given_up => return tracing::info!(place, "the backup was given up"),
        };
        match resumed {
            Ok(rows) => tracing::info!(place, rows, "backup completed"),
            Err(error) => {
                let pause = self
                    .failed
                    .get(&name)
                    .map_or(PAUSE_MIN, |(_, pause)| (*pause * 2).min(PAUSE_MAX));
                tracing::warn!(place, %error, retry_after = ?pause, "the backup was not continued; its command can do that");
                self.failed.insert(name, (Instant::now(), pause));
            }
        }
    }
}

fn is_registered(parts: &Parts, name: &str) -> bool {
    parts.meta.settings().protections().any(|(known, _)| known == name)
}
