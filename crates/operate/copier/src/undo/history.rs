//! Keeps the history of an undo beyond its process, so that it can be repeated.

use isotherm_client::aggregate::Digest;
use isotherm_client::{Client, ClientError, ErrorKind};
use isotherm_types::{HistoryProtection, KeyRange, Timestamp};
use std::pin::pin;
use std::time::Duration;
use tokio::time::timeout;

/// Pause between two renewals, each of which is a write to the meta service.
const RENEW_PAUSE: Duration = Duration::from_secs(60);
/// An undo works without the setting, so it does not wait long for it.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// How far an undo has come.
#[derive(Debug, Clone, Copy)]
pub(super) enum UndoStage {
    Previewing,
    Writing,
}

impl UndoStage {
    fn kept_for(self) -> Duration {
        Duration::from_secs(match self {
            Self::Previewing => 10 * 60,
            Self::Writing => 60 * 60,
        })
    }

    /// How many protecting settings may exist for an undo in this stage to add its own. A cluster protects few timestamps,
    /// so dry runs leave some for undos that write, and both leave some for backups.
    fn settings_max(self) -> usize {
        match self {
            Self::Previewing => 10,
            Self::Writing => 20,
        }
    }
}

/// What keeps the history of an undo that is not complete.
#[derive(Debug)]
pub enum KeptHistory {
    /// A setting, which the cluster removes in the end.
    Setting {
        /// Its name.
        name: String,
        /// The time that is left.
        lasts: Duration,
    },
    /// Only the registration of a read, which every user may make, is certain to keep it.
    Registration {
        /// Why the setting was not written.
        why: ClientError,
        /// The time that is left.
        lasts: Duration,
    },
    /// The meta service has confirmed neither. An earlier setting may still hold.
    Unknown,
}

/// The setting of one undo. A repetition with the same span and timestamps has the same one.
pub(super) struct History {
    client: Client,
    name: String,
    at: Timestamp,
    /// The owner in the setting. It names the timestamps for a repetition, which a killed process cannot print.
    owner: String,
}

fn name_prefix() -> String {
    format!("{}undo-", HistoryProtection::SETTING)
}

impl History {
    pub fn new(client: &Client, span: &KeyRange, at: Timestamp, until: Timestamp) -> Self {
        let mut id = Digest::default();
        id.add(span.start(), span.end(), &mut Vec::new());
        id.add(&at.get().to_be_bytes(), &until.get().to_be_bytes(), &mut Vec::new());
        let name = format!("{}{:08x}", name_prefix(), id.0 as u32);
        Self { client: client.clone(), name, at, owner: format!("undo --to {at} --until {until}") }
    }

    /// Runs `work`, and writes the setting before and during it, because the process can be killed at any time.
    pub async fn keep_during<T>(&self, stage: UndoStage, work: impl Future<Output = T>) -> T {
        // Errors are ignored, because the undo also has a registration while it runs. `leave` reports them.
        let _ = self.extend(stage).await;
        let mut work = pin!(work);
        loop {
            let renewal = async {
                tokio::time::sleep(RENEW_PAUSE).await;
                self.extend(stage).await
            };
            tokio::select! {
                biased;
                result = &mut work => return result,
                _ = renewal => {}
            }
        }
    }

    /// Keeps the history after the end of this process, for as long as this user can.
    pub async fn leave(&self) -> KeptHistory {
        let why = match self.extend(UndoStage::Previewing).await {
            Ok(lasts) => return KeptHistory::Setting { name: self.name.clone(), lasts },
            Err(why) => why,
        };
        match timeout(REQUEST_TIMEOUT, self.client.hold_once(None, self.at)).await {
            Ok(Ok(held)) => KeptHistory::Registration { why, lasts: held.lifetime },
            _ => KeptHistory::Unknown,
        }
    }

    /// Removes the setting. If that fails, it expires.
    pub async fn release(&self) {
        let _ = timeout(REQUEST_TIMEOUT, self.client.admin().set_setting(&self.name, "")).await;
    }

    /// Returns the time that the setting has left. Never shortens that: a dry run can follow an interrupted undo.
    async fn extend(&self, stage: UndoStage) -> Result<Duration, ClientError> {
        let extended = async {
            let (admin, prefix) = (self.client.admin(), name_prefix());
            let mut undos = admin.settings_without_users().await?;
            undos.retain(|setting| setting.name.starts_with(&prefix));
            let own = undos.iter().find(|setting| setting.name == self.name);
            let own = own.and_then(|own| HistoryProtection::of_setting(&own.name, &own.value));
            if own.is_none() && undos.len() >= stage.settings_max() {
                let why = format!("{} other undos keep their history", undos.len());
                return Err(ClientError::new(ErrorKind::Busy, why));
            }
            let now_ms = self.client.timestamp().await?.physical_ms();
            let left_ms = own.map_or(0, |own| own.until.physical_ms().saturating_sub(now_ms));
            let lasts = stage.kept_for().max(Duration::from_millis(left_ms));
            let until = Timestamp::from_physical_ms(now_ms + lasts.as_millis() as u64);
            let protection = HistoryProtection { at: self.at, until, owner: self.owner.clone() };
            admin.set_setting(&self.name, &protection.to_string()).await?;
            Ok(lasts)
        };
        timeout(REQUEST_TIMEOUT, Box::pin(extended)).await.unwrap_or_else(|_| {
            Err(ClientError::new(ErrorKind::Unavailable, "the meta service does not respond"))
        })
    }
}
