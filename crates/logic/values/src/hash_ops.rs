//! Operations on the fields of hashes.

use crate::hash::{self, FieldMap};
use crate::limits::ITEM_BYTES;
use crate::result::{ValueError, ValueResult};
use crate::stored::{Change, Outcome, Stored, updated, value_of};
use crate::{float, integer};
use bytes::Bytes;
use isotherm_types::ValueKind;
use isotherm_types::limits::{HASH_BYTES_MAX, VALUE_BYTES_MAX};

/// The encoded hash; empty for an absent row. It is checked, so that a write never drops fields that it cannot read.
fn hash_of(row: Option<&Stored>) -> Result<&[u8], ValueError> {
    let Some(value) = value_of(row, ValueKind::Hash)? else { return Ok(&[]) };
    hash::check(value)?;
    Ok(&value[..])
}

fn map_of(row: Option<&Stored>) -> Result<FieldMap<'_>, ValueError> {
    Ok(hash::fields(hash_of(row)?).collect())
}

fn store(row: Option<&Stored>, encoded: Bytes) -> Result<Change, ValueError> {
    match encoded.len() {
        0 => Ok(Change::Delete),
        1..=HASH_BYTES_MAX => Ok(updated(row, ValueKind::Hash, encoded)),
        _ => Err(ValueError::HashTooLarge),
    }
}

pub(crate) fn get(row: Option<&Stored>, fields: &[Bytes]) -> Outcome {
    let map = map_of(row)?;
    let (mut values, mut bytes) = (Vec::with_capacity(fields.len()), 0);
    for field in fields {
        let value = map.get(&field[..]).copied();
        // A request can name a large field many times.
        bytes += ITEM_BYTES + value.unwrap_or_default().len();
        if bytes > VALUE_BYTES_MAX {
            return Err(ValueError::ResultTooLarge);
        }
        values.push(value.map(Bytes::copy_from_slice));
    }
    Ok((Change::None, ValueResult::Values(values)))
}

pub(crate) fn all(row: Option<&Stored>) -> Outcome {
    hash_of(row)?;
    Ok((Change::None, ValueResult::of_value(row.map(|row| &row.value))))
}

pub(crate) fn length(row: Option<&Stored>) -> Outcome {
    Ok((Change::None, ValueResult::of_count(hash::fields(hash_of(row)?).count())))
}

pub(crate) fn field_length(row: Option<&Stored>, field: &[u8]) -> Outcome {
    let value = hash::get(hash_of(row)?, field);
    Ok((
        Change::None,
        value.map_or(ValueResult::Absent, |value| ValueResult::of_count(value.len())),
    ))
}

pub(crate) fn set(row: Option<&Stored>, fields: &[(Bytes, Bytes)], only_new: bool) -> Outcome {
    let mut map = map_of(row)?;
    let before = map.len();
    for (field, value) in fields {
        if only_new {
            map.entry(&field[..]).or_insert(&value[..]);
        } else {
            map.insert(&field[..], &value[..]);
        }
    }
    let added = map.len() - before;
    let written = if only_new { added } else { fields.len() };
    let change = if written > 0 { store(row, hash::encode_map(&map))? } else { Change::None };
    Ok((change, ValueResult::of_count(added)))
}

pub(crate) fn delete(row: Option<&Stored>, fields: &[Bytes]) -> Outcome {
    let mut map = map_of(row)?;
    let before = map.len();
    for field in fields {
        map.remove(&field[..]);
    }
    let removed = before - map.len();
    let change = if removed > 0 { store(row, hash::encode_map(&map))? } else { Change::None };
    Ok((change, ValueResult::of_count(removed)))
}

pub(crate) fn incr(row: Option<&Stored>, field: &[u8], by: i64) -> Outcome {
    let old = hash_of(row)?;
    let sum = integer::add(hash::get(old, field), by, ValueError::FieldNotAnInteger)?;
    let change = store(row, hash::with_field(old, field, sum.to_string().as_bytes()))?;
    Ok((change, ValueResult::Integer(sum)))
}

pub(crate) fn incr_float(row: Option<&Stored>, field: &[u8], by: &[u8]) -> Outcome {
    // For hashes, unlike for strings, Redis checks the increment before the row.
    float::check_float(by)?;
    let old = hash_of(row)?;
    let sum = float::add(hash::get(old, field), by, ValueError::FieldNotAFloat)?;
    let change = store(row, hash::with_field(old, field, &sum))?;
    Ok((change, ValueResult::Value(sum)))
}
