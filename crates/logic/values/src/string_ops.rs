//! Operations on parts of strings, and on counters.

use crate::result::{ValueError, ValueResult};
use crate::stored::{Change, Outcome, Stored, updated, value_of};
use crate::{float, integer};
use bytes::Bytes;
use isotherm_types::ValueKind;
use isotherm_types::limits::VALUE_BYTES_MAX;

fn string_of(row: Option<&Stored>) -> Result<Option<&[u8]>, ValueError> {
    Ok(value_of(row, ValueKind::String)?.map(|value| &value[..]))
}

pub(crate) fn length(row: Option<&Stored>) -> Outcome {
    Ok((Change::None, ValueResult::of_count(string_of(row)?.unwrap_or_default().len())))
}

pub(crate) fn get_range(row: Option<&Stored>, start: i64, end: i64) -> Outcome {
    let value = string_of(row)?.unwrap_or_default();
    let length = value.len() as i64;
    // As in Redis, an end before the string selects its first byte, unless a negative start lies after that end.
    let position = |at: i64| if at < 0 { (length + at).max(0) } else { at };
    let (first, last) = (position(start), position(end).min(length - 1));
    let part = if first > last || (start < 0 && start > end) {
        Bytes::new()
    } else {
        // A copy, so that a small result does not keep a large row in memory.
        Bytes::copy_from_slice(&value[first as usize..=last as usize])
    };
    Ok((Change::None, ValueResult::Value(part)))
}

pub(crate) fn append(row: Option<&Stored>, part: &[u8]) -> Outcome {
    overwrite(row, row.map_or(0, |row| row.value.len() as u64), part)
}

pub(crate) fn set_range(row: Option<&Stored>, offset: u64, part: &[u8]) -> Outcome {
    if part.is_empty() { length(row) } else { overwrite(row, offset, part) }
}

fn overwrite(row: Option<&Stored>, offset: u64, part: &[u8]) -> Outcome {
    let old = string_of(row)?.unwrap_or_default();
    let end = offset.saturating_add(part.len() as u64);
    if end > VALUE_BYTES_MAX as u64 {
        return Err(ValueError::ValueTooLarge);
    }
    let mut value = vec![0_u8; old.len().max(end as usize)];
    value[..old.len()].copy_from_slice(old);
    value[offset as usize..end as usize].copy_from_slice(part);
    let result = ValueResult::of_count(value.len());
    Ok((updated(row, ValueKind::String, value.into()), result))
}

pub(crate) fn incr(row: Option<&Stored>, by: i64) -> Outcome {
    let sum = integer::add(string_of(row)?, by, ValueError::NotAnInteger)?;
    Ok((updated(row, ValueKind::String, sum.to_string().into()), ValueResult::Integer(sum)))
}

pub(crate) fn sum_within(
    row: Option<&Stored>,
    by: i64,
    min: Option<i64>,
    max: Option<i64>,
) -> Result<i64, ValueError> {
    match integer::add(string_of(row)?, by, ValueError::NotAnInteger)? {
        sum if min.is_some_and(|min| sum < min) => Err(ValueError::BelowMin),
        sum if max.is_some_and(|max| sum > max) => Err(ValueError::AboveMax),
        sum => Ok(sum),
    }
}

pub(crate) fn incr_float(row: Option<&Stored>, by: &[u8]) -> Outcome {
    let sum = float::add(string_of(row)?, by, ValueError::NotAFloat)?;
    Ok((updated(row, ValueKind::String, sum.clone()), ValueResult::Value(sum)))
}
