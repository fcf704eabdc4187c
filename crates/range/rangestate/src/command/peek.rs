//! The kind of a log entry, without decoding it.

use isotherm_types::{ClusterVersion, Timestamp};

/// The fields of an envelope, and the number of the variant of its body.
pub(super) type Head = (ClusterVersion, u64, Timestamp, Timestamp, u32, u32);

/// Whether an encoded [`Envelope`](super::Envelope) contains client writes.
pub fn has_writes(entry: &[u8]) -> bool {
    isotherm_codec::peek::<Head>(entry).is_some_and(|(.., variant)| variant == 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Body, Envelope, WriteEntry};

    #[test]
    fn only_writes_are_recognized() {
        let entry = |body| {
            let (apply_version, ts) = (ClusterVersion::CURRENT, Timestamp(u64::MAX));
            Envelope { apply_version, range_version: 300, ts, closed_ts: ts, flags: 0, body }
                .encode()
        };
        assert!(has_writes(&entry(Body::Writes(WriteEntry { writes: Vec::new() }))));
        assert!(!has_writes(&entry(Body::Checksum)));
        assert!(!has_writes(&[]));
    }
}
