//! Damaged keys and rows of the data engine.

use super::row::{Kind, RawRow};
use crate::key::{self, LocalKey};
use isotherm_fuzz::fuzz;
use isotherm_types::{RangeId, Timestamp, ValueKind};

#[test]
fn damaged_row_is_refused_or_encoded_to_the_same_bytes() {
    let ts = Timestamp(1 << 40);
    let row = |kind, value_kind, expires_at, value| {
        RawRow { kind, ts, index: 7, expires_at, value_kind, value }.encode()
    };
    let samples = [
        row(Kind::Value, ValueKind::String, None, b"a value"),
        row(Kind::Tombstone, ValueKind::String, None, b""),
        row(Kind::Value, ValueKind::String, Some(Timestamp(1 << 41)), b"a value"),
        row(Kind::Value, ValueKind::Hash, None, b"fields"),
    ];
    fuzz("row", samples, |input| {
        if let Ok(row) = RawRow::decode(input) {
            assert_eq!(row.encode(), input);
        }
    });
}

#[test]
fn damaged_key_is_refused_or_encoded_to_the_same_bytes() {
    let (range, ts) = (RangeId(3), Timestamp(1 << 40));
    let samples = [
        key::encode(b"a key"),
        key::encode(b"with\0zero\0"),
        LocalKey::Applied(range).encode(),
        LocalKey::Dedup { origin: range, ts }.encode(),
    ];
    fuzz("storage_key", samples, |input| {
        let decoded = key::decode_whole(input).ok();
        if let Some(decoded) = &decoded {
            assert_eq!(key::encode(decoded), input);
        }
        let mut unescaped = Vec::new();
        let borrowed = key::borrow(input, &mut unescaped).ok();
        assert_eq!(borrowed, decoded.as_deref(), "both readers accept the same keys");
        if let Ok(local) = LocalKey::decode(input) {
            assert_eq!(local.encode(), input);
        }
    });
}
