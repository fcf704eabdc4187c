//! Finds the records of the binary format.

use super::record::{Found, Record, malformed};
use crate::error::PgError;
use crate::format::take;
use crate::rows::BINARY_HEADER;

const SIGNATURE_BYTES: usize = 11;

#[derive(Debug, Default)]
pub(super) struct Tuples {
    has_begun: bool,
}

impl Tuples {
    /// `is_last` says that nothing will follow `data`. As in PostgreSQL, the marker after the last row may be missing.
    pub fn next(
        &mut self,
        data: &[u8],
        is_last: bool,
        width: usize,
        record: &mut Record,
    ) -> Result<Found, PgError> {
        let found = if self.has_begun { tuple(data, width, record)? } else { header(data)? };
        if found == Found::Incomplete && is_last && !(self.has_begun && data.is_empty()) {
            return Err(malformed("unexpected EOF in COPY data"));
        }
        self.has_begun |= found != Found::Incomplete;
        Ok(found)
    }
}

fn header(data: &[u8]) -> Result<Found, PgError> {
    if !BINARY_HEADER.starts_with(&data[..data.len().min(SIGNATURE_BYTES)]) {
        return Err(malformed("COPY file signature not recognized: is the format text or csv?"));
    }
    let mut rest = data.get(SIGNATURE_BYTES..).unwrap_or_default();
    let (Ok(flags), Ok(extension)) = (take::<4>(&mut rest), take(&mut rest)) else {
        return Ok(Found::Incomplete);
    };
    // A reader may ignore only the lower half of the flags.
    if flags[..2] != [0, 0] {
        return Err(malformed("unrecognized critical flags in COPY file header"));
    }
    let size = BINARY_HEADER.len().saturating_add(u32::from_be_bytes(extension) as usize);
    Ok(if size <= data.len() { Found::Skipped(size) } else { Found::Incomplete })
}

fn tuple(data: &[u8], width: usize, record: &mut Record) -> Result<Found, PgError> {
    let mut rest = data;
    let Ok(count) = take(&mut rest).map(i16::from_be_bytes) else { return Ok(Found::Incomplete) };
    if count == -1 {
        return Ok(Found::End(size_of::<i16>()));
    }
    if usize::try_from(count) != Ok(width) {
        return Err(malformed(format!("row field count is {count}, expected {width}")));
    }
    // Nothing is copied before the row is whole, or each piece of a long row would copy the pieces before it again.
    let mut values = Vec::with_capacity(width);
    for _ in 0..width {
        let Ok(length) = take(&mut rest).map(i32::from_be_bytes) else {
            return Ok(Found::Incomplete);
        };
        if length == -1 {
            values.push(None);
            continue;
        }
        let length = usize::try_from(length).map_err(|_| malformed("invalid field size"))?;
        let Some(value) = rest.split_off(..length) else { return Ok(Found::Incomplete) };
        values.push(Some(value));
    }
    record.clear();
    for value in values {
        record.bytes.extend_from_slice(value.unwrap_or_default());
        record.end_field(value.is_none());
    }
    Ok(Found::Row(data.len() - rest.len()))
}
