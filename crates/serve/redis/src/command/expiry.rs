//! Parses times, and the commands that set a deadline.

use super::arguments::{integer, is};
use super::errors::shown;
use super::parsed::{Parsed, on_key};
use super::shape::Shape;
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_types::limits::TTL_MS_MAX;
use isotherm_types::{Expiry, Timestamp};
use isotherm_values::{ExpireIf, ValueOp};

/// Redis refuses a time to live if adding the current time overflows. Parsers have no clock, and add this time in 2033.
const NOW_MS: i64 = 2_000_000_000_000;

/// How a time is given.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Unit {
    Seconds,
    Ms,
    UnixSeconds,
    UnixMs,
}

impl Unit {
    pub(super) fn of_option(option: &[u8]) -> Option<Self> {
        let units = [
            ("ex", Self::Seconds),
            ("px", Self::Ms),
            ("exat", Self::UnixSeconds),
            ("pxat", Self::UnixMs),
        ];
        units.into_iter().find(|(word, _)| is(option, word)).map(|(_, unit)| unit)
    }

    /// Reads a time that must be above 0.
    pub(super) fn positive(self, command: &[u8], time: &[u8]) -> Result<Expiry, Reply> {
        let time = integer(time)?;
        self.expiry(time).filter(|_| time > 0).ok_or_else(|| invalid_time(command))
    }

    /// Times beyond the limits are shortened, not refused: programs use them to mean "never".
    fn expiry(self, time: i64) -> Option<Expiry> {
        let ms = match self {
            Self::Seconds | Self::UnixSeconds => time.checked_mul(1000)?,
            Self::Ms | Self::UnixMs => time,
        };
        if ms > 0 && matches!(self, Self::Seconds | Self::Ms) {
            ms.checked_add(NOW_MS)?;
            return Some(Expiry::AfterMs(ms.unsigned_abs().min(TTL_MS_MAX)));
        }
        let ms = ms.max(1).unsigned_abs().min(Timestamp::MAX.physical_ms());
        Some(Expiry::At(Timestamp::from_physical_ms(ms)))
    }
}

fn invalid_time(command: &[u8]) -> Reply {
    let command = shown(command).to_ascii_lowercase();
    Reply::error(format!("ERR invalid expire time in '{command}' command"))
}

pub(super) fn expire(args: &[Bytes], unit: Unit) -> Parsed {
    const OPTIONS: [&str; 4] = ["nx", "xx", "gt", "lt"];
    let options = &args[3..];
    if let Some(other) = options.iter().find(|option| !OPTIONS.iter().any(|word| is(option, word)))
    {
        return Err(Reply::error(format!("ERR Unsupported option {}", shown(other))));
    }
    let [nx, xx, gt, lt] = OPTIONS.map(|word| options.iter().any(|option| is(option, word)));
    if nx && (xx || gt || lt) {
        return Err(Reply::error(
            "ERR NX and XX, GT or LT options at the same time are not compatible",
        ));
    }
    if gt && lt {
        return Err(Reply::error("ERR GT and LT options at the same time are not compatible"));
    }
    let expiry = unit.expiry(integer(&args[2])?).ok_or_else(|| invalid_time(&args[0]))?;
    on_key(args, ValueOp::Expire { expiry, only_if: ExpireIf { nx, xx, gt, lt } }, Shape::Plain)
}
