//! Finds the version of a row at a timestamp, and rates what that costs.

use super::cursor::Cursor;
use super::row::{RawRow, Row};
use crate::Result;
use crate::key;
use isotherm_types::Timestamp;

/// Cost of a row without its bytes, in units of one byte read.
const ROW_COST: u64 = 64;
/// Cost of a lookup in `history`, which can be a seek.
const SEEK_COST: u64 = 1024;

/// Cost of examining a row of `bytes` bytes.
pub(super) fn cost(bytes: usize, has_sought: bool) -> u64 {
    ROW_COST + bytes as u64 + if has_sought { SEEK_COST } else { 0 }
}

/// The version of `encoded` at `at`, from an iterator over `history`. Its deadline needs no check, because no version
/// ends after it.
pub(super) fn version_at(
    history: &mut Cursor<'_>,
    encoded: &[u8],
    at: Timestamp,
) -> Result<Option<Row>> {
    Ok(raw_version_at(history, encoded, at)?.and_then(|row| row.visible()))
}

/// The same without copying the value.
pub(super) fn raw_version_at<'i>(
    history: &'i mut Cursor<'_>,
    encoded: &[u8],
    at: Timestamp,
) -> Result<Option<RawRow<'i>>> {
    let Some((key, value)) = history.first_from(key::history(encoded, at))? else {
        return Ok(None);
    };
    let Some(start) = key::history_start(key, encoded) else { return Ok(None) };
    let row = RawRow::decode(value)?;
    let end = row.ts;
    Ok((end > at).then_some(RawRow { ts: start, ..row }))
}
