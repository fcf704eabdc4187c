//! The operations on times that the first format of plans lacks.

use crate::diagnostics::Need;
use crate::value::{Conversion, DAY, Exact, Interval, Time, Value, Zones, time_text};
use serde::{Deserialize, Serialize};

/// An operation whose first argument is a time. Plans contain the position of a variant, so new ones go to the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TimeOp {
    /// With the name of a zone.
    Zoned(Conversion),
    /// The start of its bucket of this width. One bucket starts at the second argument.
    Bucket(Interval),
    /// Adds the interval as often as the second argument says.
    ShiftBy(Interval),
    /// `epoch(a - b)`: the seconds between two times, or those from 1970 to a date less some days.
    EpochOfDifference,
    /// Its text by a format of `strftime`.
    Format,
    /// The text of a timestamp without `Z`. Any other value stays as it is.
    LocalText,
}

impl TimeOp {
    pub(super) fn takes(self, count: usize) -> bool {
        count == if self == Self::LocalText { 1 } else { 2 }
    }

    /// No argument is null. `None`: the result is invalid. Without `zones`, it uses those of this build.
    pub(super) fn apply(self, arguments: &[Value], zones: Option<&Zones>) -> Option<Value> {
        let (time, last) = (arguments[0].to_time(), arguments.last()?);
        Some(match self {
            Self::Zoned(conversion) => {
                let zone = zones.unwrap_or(Zones::bundled()).get(&last.to_text()?)?;
                Value::Time(zone.convert(conversion, time?)?)
            }
            Self::Bucket(width) => Value::Time(time?.bucket(width, last.to_time()?)?),
            Self::ShiftBy(unit) => {
                let time = if unit.has_whole_days() { time? } else { time?.instant() };
                Value::Time(time.shifted(unit.times(&last.to_number()?)?)?)
            }
            Self::EpochOfDifference => {
                let micros = match last.to_time() {
                    Some(other) => time?.micros() - other.micros(),
                    None => {
                        let days = time.filter(|time| time.is_date())?.days();
                        Time::of_days(days.checked_sub(last.to_number()?.to_i64()?)?)?.micros()
                    }
                };
                Value::Number(Exact::new(micros.into(), 6))
            }
            Self::Format => Value::Text(time_text::formatted(time?, &last.to_text()?)?.into()),
            Self::LocalText => match last {
                Value::Time(time) if !time.is_date() => {
                    Value::text(time.to_string().trim_end_matches('Z'))
                }
                other => other.clone(),
            },
        })
    }

    /// The argument that is to blame for an invalid result, unless that is out of range.
    pub(super) fn culprit(self, arguments: &[Value]) -> Option<(Need, &Value)> {
        let [first, second] = arguments else { return None };
        let Some(time) = first.to_time() else { return Some((Need::Time, first)) };
        let has_capacity =
            [-DAY, DAY].iter().all(|by| Time::of_micros(time.micros() + by).is_some());
        let need = match self {
            Self::Zoned(_) if has_capacity => Need::Zone,
            Self::Bucket(_) | Self::EpochOfDifference if second.to_time().is_none() => Need::Time,
            Self::ShiftBy(_) if second.to_number().is_none() => Need::Number,
            _ => return None,
        };
        Some((need, second))
    }
}
