//! The time that an operation takes beyond copying bytes. A unit is about that of scanning 128 bytes.
//!
//! Apply refuses requests by these numbers, so other ones need a new cluster version.

use crate::op::ValueOp;
use crate::stored::Stored;
use crate::{float, hash};
use isotherm_types::ValueKind;
use isotherm_types::limits::{HASH_BYTES_MAX, VALUE_BYTES_MAX};

/// The work of adding two floats, and of each digit of the longer one.
const FLOAT_WORK: usize = 32;
const DIGIT_WORK: usize = 4;
/// Bytes of a value that are scanned in one unit.
const SCANNED_BYTES: usize = 128;
/// Fields of a hash that count as one unit. They take longer, but programs rely on blocks that rewrite up to 64 MiB of
/// hashes, and with 16 bytes per field these still fit.
const VISITED_FIELDS: usize = 8;
/// A field has at least its two lengths.
const FIELDS_MAX: usize = HASH_BYTES_MAX / 8;

/// The work of scanning a value whose size is `bytes`.
pub const fn scan_work(bytes: usize) -> usize {
    bytes / SCANNED_BYTES
}

impl ValueOp {
    /// Its work on `row`, in the units of [`scan_work`].
    pub fn work(&self, row: Option<&Stored>) -> usize {
        let value = |kind| row.filter(|row| row.kind == kind).map_or(&[][..], |row| &row.value[..]);
        let (string, hash) = (value(ValueKind::String), value(ValueKind::Hash));
        let old_float = match self {
            Self::HashIncrFloat { field, .. } => hash::get(hash, field).unwrap_or_default(),
            _ => string,
        };
        let digits = |by: &[u8]| float::digits(old_float).max(float::digits(by));
        self.work_with(string.len() + hash.len(), || hash::fields(hash).count(), digits)
    }

    /// Its most work on any row.
    pub fn work_max(&self) -> usize {
        self.work_with(VALUE_BYTES_MAX, || FIELDS_MAX, |_| float::DIGITS_MAX)
    }

    fn work_with(
        &self,
        bytes: usize,
        fields: impl Fn() -> usize,
        digits: impl Fn(&[u8]) -> usize,
    ) -> usize {
        let visit = || fields() / VISITED_FIELDS;
        match self {
            Self::IncrFloat(by) => FLOAT_WORK + DIGIT_WORK * digits(by),
            Self::HashIncrFloat { by, .. } => visit() + FLOAT_WORK + DIGIT_WORK * digits(by),
            Self::HashGet(_)
            | Self::HashAll
            | Self::HashLength
            | Self::HashFieldLength(_)
            | Self::HashSet { .. }
            | Self::HashDelete(_)
            | Self::HashIncr { .. } => visit(),
            // Indexes parse the value again after each change of its row.
            Self::GetExpire(_) | Self::Expire { .. } | Self::Persist => scan_work(bytes),
            Self::Get
            | Self::Kind
            | Self::Length
            | Self::GetRange { .. }
            | Self::TimeLeft
            | Self::ExpiryTime
            | Self::Set { .. }
            | Self::GetDelete
            | Self::Delete
            | Self::Append(_)
            | Self::SetRange { .. }
            | Self::Incr(_)
            | Self::Add { .. }
            | Self::Tally(_)
            | Self::Replace(_) => 0,
        }
    }
}
