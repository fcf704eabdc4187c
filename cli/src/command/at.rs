//! `--at`: reads at a past time, and the errors for times that cannot be read.

use crate::failure::Failure;
use crate::text::{At, When};
use isotherm_client::{Client, ClientError, ErrorKind};
use isotherm_types::{BEFORE_RECOVERY, Timestamp};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The time at which a command reads.
pub struct ReadTime {
    /// The argument of `--at`, if given.
    typed: Option<At>,
    at: Option<Timestamp>,
    /// The current timestamp, if it was fetched already.
    now: Option<Timestamp>,
}

impl ReadTime {
    /// Converts the argument of `--at` to a timestamp. Asks the cluster for the current time if it is an age.
    pub async fn resolve(client: &Client, typed: Option<At>) -> Result<Self, Failure> {
        let started = Instant::now();
        let mut now = None;
        let at = match typed.as_ref().map(|at| at.when) {
            None => None,
            Some(When::Exactly(ts)) => Some(ts),
            Some(When::Time(ms)) => Some(Timestamp::from_physical_ms(ms)),
            Some(When::Before(ms)) => Some(now.insert(client.timestamp().await?).minus_ms(ms)),
        };
        // `--timeout` covers this request and the read.
        client.spend(started.elapsed());
        Ok(Self { typed, at, now })
    }

    /// The timestamp to read at; `None` reads the latest values.
    pub fn at(&self) -> Option<Timestamp> {
        self.at
    }

    /// Converts the error of a read. If the time cannot be read, the message names the readable times in the
    /// form that `--at` takes.
    pub async fn failure(&self, client: &Client, error: ClientError) -> Failure {
        let (Some(typed), Some(at)) = (&self.typed, self.at) else { return error.into() };
        let name = match typed.when {
            When::Exactly(_) => format!("timestamp {at}"),
            When::Before(_) | When::Time(_) => typed.typed.clone(),
        };
        let message = match error.kind {
            ErrorKind::TsTooNew => {
                let now = self.now(client).await;
                format!(
                    "{name} is in the future: now is {} (timestamp {now})",
                    time(now.physical_ms())
                )
            }
            ErrorKind::SnapshotTooOld if error.message.contains(BEFORE_RECOVERY) => {
                format!("{name} cannot be read, because {}", error.message)
            }
            ErrorKind::SnapshotTooOld => {
                let oldest = match error.safe_point {
                    Some(oldest) => Some(oldest),
                    None if at == Timestamp::ZERO => oldest(client).await,
                    None => return error.into(),
                };
                match oldest {
                    Some(oldest) => too_old(&name, oldest, self.now(client).await),
                    None => {
                        format!("{name} is too long ago; omit --at to read the latest values")
                    }
                }
            }
            _ => return error.into(),
        };
        Failure { message, ..Failure::from(error) }
    }

    /// The current timestamp; by the clock of this machine if the cluster does not respond.
    async fn now(&self, client: &Client) -> Timestamp {
        let current = match self.now {
            Some(now) => Ok(now),
            None => client.timestamp().await,
        };
        current.unwrap_or_else(|_| {
            let here = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            Timestamp::from_physical_ms(here.as_millis() as u64)
        })
    }
}

/// The timestamp that `typed` stands for. For commands with two times, whose ages must count from the same `now`.
pub fn timestamp_of(typed: &At, now: Timestamp) -> Timestamp {
    match typed.when {
        When::Exactly(ts) => ts,
        When::Time(ms) => Timestamp::from_physical_ms(ms),
        When::Before(ms) => now.minus_ms(ms),
    }
}

/// The oldest timestamp that can be read, taken from the refusal of timestamp 1. `None` if that can be read,
/// or if no node responds.
async fn oldest(client: &Client) -> Option<Timestamp> {
    match client.hold(Timestamp(1)).await {
        Ok(hold) => {
            hold.release().await;
            None
        }
        Err(error) => error.safe_point,
    }
}

/// The message for the time `name`, which is before the `oldest` one that can be read.
pub fn too_old(name: &str, oldest: Timestamp, now: Timestamp) -> String {
    let ago = now.physical_ms().saturating_sub(oldest.physical_ms()) / 1000;
    let ago = humantime::format_duration(Duration::from_secs(ago));
    // Rounded up to a full second, so that the time in the message can be read.
    let since = time(oldest.physical_ms().saturating_add(999));
    format!(
        "{name} is too long ago: history goes back to {since} ({ago} ago, timestamp {oldest}). Keep more \
         with the setting history.retention"
    )
}

/// Formats milliseconds since 1970 as an RFC 3339 time, without fractions of a second.
pub fn time(ms: u64) -> String {
    let seconds = UNIX_EPOCH.checked_add(Duration::from_secs(ms / 1000));
    // The library supports years with four digits only.
    let known = seconds.filter(|_| ms / 1000 < 253_402_300_800);
    known.map_or_else(
        || format!("{ms} ms after 1970"),
        |t| humantime::format_rfc3339_seconds(t).to_string(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_old_error_names_oldest_readable_time() {
        let now = Timestamp::from_physical_ms(1_700_001_500_500);
        let message = too_old("-30d", Timestamp::from_physical_ms(1_700_000_000_400), now);
        let expected =
            "-30d is too long ago: history goes back to 2023-11-14T22:13:21Z (25m ago, timestamp";
        assert!(message.starts_with(expected), "{message}");
        assert!(time(u64::MAX).ends_with("ms after 1970"));
    }
}
