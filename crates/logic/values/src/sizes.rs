//! The largest encoded sizes of operations and results.

use crate::op::ValueOp;
use crate::result::ValueResult;
use isotherm_types::limits::VALUE_BYTES_MAX;

/// Most bytes that an encoding has beyond [`ValueOp::argument_bytes`] or [`ValueResult::value_bytes`].
pub const OVERHEAD_BYTES_MAX: usize = 20;

/// Marks the records of this crate.
pub struct ValueRecords;

isotherm_codec::records! {
    RECORDS of ValueRecords:
    ValueOp = VALUE_BYTES_MAX + OVERHEAD_BYTES_MAX, "a value or the fields of a hash, and options";
    ValueResult = VALUE_BYTES_MAX + OVERHEAD_BYTES_MAX, "a value, or values of a hash";
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use isotherm_types::sizes::{SizeRow, with_rows};

    #[test]
    fn sizes_document_matches_the_records() {
        let row = |&(name, bytes_max, why): &(&str, usize, &str)| SizeRow {
            name: name.to_owned(),
            bytes_max,
            why: why.to_owned(),
        };
        let rows: Vec<_> = super::RECORDS.iter().map(row).collect();
        let path = std::env::var("CARGO_MANIFEST_DIR").unwrap() + "/../../../docs/sizes.md";
        let document = std::fs::read_to_string(&path).unwrap();
        let wanted = with_rows(&document, "crates/logic/values", &rows).unwrap();
        if std::env::var_os("WRITE_SIZES").is_some() {
            std::fs::write(path, wanted).unwrap();
        } else {
            assert!(document == wanted, "run this test with WRITE_SIZES=1");
        }
    }
}
