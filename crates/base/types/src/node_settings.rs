//! Settings of the cluster that its nodes apply. The meta service stores them as text, and every response to a
//! heartbeat contains them.

use crate::Expiry;
use std::str::FromStr;
use std::time::Duration;

impl Expiry {
    /// The setting that nodes turn on before they write a deadline.
    pub const IN_USE_SETTING: &'static str = "expiry.in_use";
    /// The setting by which an operator confirms a clock that would let many rows expire.
    pub const CONFIRMED_TIME_SETTING: &'static str = "expiry.confirmed_time";
}

/// How a leader ensures its leadership before a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadConfirm {
    /// By its lease, and by a quorum if the lease has expired.
    Lease,
    /// By a quorum, each time.
    Quorum,
}

impl ReadConfirm {
    /// Name of the setting.
    pub const NAME: &str = "read.confirm";
}

impl FromStr for ReadConfirm {
    type Err = String;

    fn from_str(value: &str) -> Result<Self, String> {
        match value {
            "lease" => Ok(Self::Lease),
            "quorum" => Ok(Self::Quorum),
            _ => Err(format!("{value:?} is none of lease, quorum")),
        }
    }
}

/// How long a range is without requests before it hibernates; `None`: it never does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HibernateAfter(pub Option<Duration>);

impl HibernateAfter {
    /// Name of the setting.
    pub const NAME: &str = "range.hibernate_after";
}

impl FromStr for HibernateAfter {
    type Err = String;

    fn from_str(value: &str) -> Result<Self, String> {
        if value == "off" {
            return Ok(Self(None));
        }
        match humantime::parse_duration(value) {
            Ok(idle) => Ok(Self(Some(idle))),
            Err(e) => Err(format!("{value:?} is neither `off` nor a duration such as 5s: {e}")),
        }
    }
}
