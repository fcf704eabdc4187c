//! Protected timestamps that last longer than the process that needs them.

use crate::Timestamp;
use std::fmt;
use std::str::FromStr;
use std::time::{Duration, UNIX_EPOCH};

/// Why a time before a recovery is refused. Its error has the same code as for a time beyond the retention, so commands
/// recognize it by this text.
pub const BEFORE_RECOVERY: &str = "a recovery may have lost writes of that time";

/// The whole message of that refusal, for a history that `begins` at the recovery.
pub fn refusal_before_recovery(begins: Timestamp) -> String {
    format!("{BEFORE_RECOVERY}: read at {begins} or later, or restore a backup from before it")
}

/// A timestamp whose history the cluster keeps until a given time. The meta service stores it as a setting, whose
/// name identifies it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryProtection {
    /// The oldest timestamp that stays readable.
    pub at: Timestamp,
    /// The protection ends when the oracle reaches this time, in milliseconds.
    pub until: Timestamp,
    /// What needs the history, for operators.
    pub owner: String,
}

impl HistoryProtection {
    /// The settings that protect a timestamp have this prefix in front of their name.
    pub const SETTING: &str = "protected.";
    /// Longest owner, in bytes.
    pub const OWNER_BYTES_MAX: usize = 128;

    /// What the setting `name` protects with this value; `None` for other settings.
    pub fn of_setting(name: &str, value: &str) -> Option<Self> {
        name.strip_prefix(Self::SETTING)?;
        value.parse().ok()
    }

    /// The directory of the continuous backup that this is for, if it is for one. A long address is cut.
    pub fn followed_place(&self) -> Option<&str> {
        self.owner.strip_prefix("the follower of ")
    }
}

impl fmt::Display for HistoryProtection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Timestamps end in the year 4199, and years of four digits can be formatted.
        let until = UNIX_EPOCH + Duration::from_millis(self.until.physical_ms());
        let until = humantime::format_rfc3339_millis(until);
        write!(f, "{} until {until} for {}", self.at, self.owner)
    }
}

impl FromStr for HistoryProtection {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = || {
            let (at, rest) = text.split_once(" until ")?;
            let (until, owner) = rest.split_once(" for ")?;
            let until = humantime::parse_rfc3339(until).ok()?.duration_since(UNIX_EPOCH).ok()?;
            let until = Timestamp::from_physical_ms(u64::try_from(until.as_millis()).ok()?);
            let is_valid = (1..=Self::OWNER_BYTES_MAX).contains(&owner.len())
                && !owner.contains(char::is_control);
            let at = Timestamp(at.parse().ok()?);
            is_valid.then(|| Self { at, until, owner: owner.to_owned() })
        };
        parse().ok_or_else(|| {
            format!(
                "a protected timestamp is `TIMESTAMP until 2026-01-31T12:00:00Z for OWNER`, with at most {} bytes for \
                 the owner",
                Self::OWNER_BYTES_MAX
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn protection_is_read_as_it_was_written() {
        let until = Timestamp::from_physical_ms(1_800_000_000_123);
        let protection = |until, owner: &str| {
            let (at, owner) = (Timestamp(77), owner.to_owned());
            HistoryProtection { at, until, owner }
        };
        let shown = protection(until, "the backup /b for me").to_string();
        assert_eq!(shown, "77 until 2027-01-15T08:00:00.123Z for the backup /b for me");
        for until in [until, Timestamp::ZERO, Timestamp::from_physical_ms((1 << 46) - 1)] {
            for owner in ["the backup /b for me", " until ", &"x".repeat(128)] {
                let written = protection(until, owner);
                assert_eq!(written.to_string().parse(), Ok(written));
            }
        }
        for owner in ["", "two\nlines", &"x".repeat(129)] {
            let text = protection(until, owner).to_string();
            assert!(text.parse::<HistoryProtection>().is_err(), "{text}");
        }
        for text in ["", "77", "x until 2027-01-15T08:00:00Z for x", "77 until soon for x"] {
            assert!(text.parse::<HistoryProtection>().is_err(), "{text}");
        }
    }

    #[test]
    fn only_settings_with_the_prefix_protect_a_timestamp() {
        let value = "77 until 2027-01-15T08:00:00Z for x";
        let at = |name| HistoryProtection::of_setting(name, value).map(|found| found.at);
        assert_eq!(at("protected.backup-1"), Some(Timestamp(77)));
        assert_eq!(at("index.backup-1"), None);
        assert_eq!(HistoryProtection::of_setting("protected.backup-1", ""), None);
    }
}
