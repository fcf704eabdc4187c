//! Largest sizes of rows, keys and files with a hand-written layout: rows of `docs/sizes.md`.
//!
//! Structured records are encoded by `isotherm_codec`; the crate that encodes them lists them.

use crate::LocalKey;
use crate::log::MARK_BYTES;
use crate::log::StateKind;
use isotherm_types::limits::{
    ADDRESS_BYTES_MAX, CATALOG_BYTES_MAX, CATALOG_VALUE_BYTES_MAX, KEY_BYTES_MAX, NODES_MAX,
    TEXT_BYTES_MAX, VALUE_BYTES_MAX,
};

/// `FORMAT`: one line.
pub(crate) const FORMAT_BYTES_MAX: usize = 128;
/// `identity.json`: five numbers.
pub(crate) const IDENTITY_BYTES_MAX: usize = 4 << 10;
/// `last-start.json`: the addresses of the other nodes. In JSON one byte can take six.
pub(crate) const LAST_START_BYTES_MAX: usize = NODES_MAX * (6 * ADDRESS_BYTES_MAX + 256) + 4096;

/// `DAMAGE`: a text and two numbers.
pub(crate) const DAMAGE_BYTES_MAX: usize = 6 * TEXT_BYTES_MAX + 256;

/// `load-history` and `activity-history`: one record each (`meta/src/state/sizes.rs`).
pub(crate) const LOAD_HISTORY_BYTES_MAX: usize = 16 << 20;

/// `policy.json`: most of the catalog. Only in the lists of revoked names and audited prefixes can a byte take six.
pub(crate) const POLICY_BYTES_MAX: usize = CATALOG_BYTES_MAX + 6 * CATALOG_VALUE_BYTES_MAX;

/// A larger row has an empty patch, which refers to `live`. A lookup there costs less than a copy.
pub(crate) const PATCH_BYTES_MAX: usize = 2048;

/// An encoded key: each byte can take two, and two more end it.
const ENCODED_KEY: usize = 2 * KEY_BYTES_MAX + 2;
const ROW: usize = 23 + VALUE_BYTES_MAX;

/// Name, largest size in bytes and its reason.
pub const LAYOUTS: &[(&str, usize, &str)] = &[
    ("key in live", ENCODED_KEY, "a key (`node/src/service/convert.rs`), whose bytes 0 take two"),
    ("row in live", ROW, "14 bytes, 9 for a deadline, and a value (`node/src/service/convert.rs`)"),
    ("key in history", ENCODED_KEY + 8, "a key and a timestamp"),
    ("row in history", ROW, "14 bytes, 9 for a deadline, and a value"),
    ("key in lock", ENCODED_KEY + 17, "a key, and the kind and id of an `Intent` or a `TxnRecord`"),
    ("key in local", local_key_bytes(&LARGEST_LOCAL_KEY), "numbers: `LocalKey`"),
    ("key in agg", ENCODED_KEY, "the key of a patch, or the number of a chunk"),
    (
        "patch in agg",
        PATCH_BYTES_MAX,
        "a row; a larger one has an empty patch (`data/chunks/directory.rs`)",
    ),
    (
        "header in agg",
        15 + 2 * (ENCODED_KEY + 2),
        "numbers and two bounds, each a key or its successor (`data/chunks/chunk.rs`)",
    ),
    (
        "file of a chunk",
        u32::MAX as usize,
        "255 sections; a larger one is not written (`data/chunks/file.rs`)",
    ),
    ("key of a record in raft", 18, "numbers; a record of the node has a fixed name"),
    ("key of an entry in raft", 25, "numbers"),
    ("FORMAT", FORMAT_BYTES_MAX, "one line (`dir/data_dir.rs`)"),
    ("LOCK", 0, "it is locked, never written"),
    ("identity.json", IDENTITY_BYTES_MAX, "numbers (`dir/identity.rs`)"),
    (
        "last-start.json",
        LAST_START_BYTES_MAX,
        "2,000 nodes by their addresses (`dir/last_start.rs`); a larger one counts as none",
    ),
    (
        "DAMAGE",
        DAMAGE_BYTES_MAX,
        "a text of 2 KiB and numbers (`dir/damage.rs`); a larger one counts as one that cannot be read",
    ),
    (
        "load-history",
        LOAD_HISTORY_BYTES_MAX,
        "a `LoadHistory` (`meta/src/load_history`); a larger one counts as none",
    ),
    (
        "activity-history",
        LOAD_HISTORY_BYTES_MAX,
        "an `ActivityHistory` (`meta/src/load_history`); a larger one counts as none",
    ),
    (
        "policy.json",
        POLICY_BYTES_MAX,
        "users, tokens and two lists (`node/src/policy.rs`); a larger one counts as none",
    ),
    ("mark of a group in raft", MARK_BYTES, "a secret and numbers (`log/groups.rs`)"),
    ("record group in raft", 8, "a number (`log/groups.rs`)"),
    ("record group-secret in raft", 16, "a secret (`log/groups.rs`)"),
    ("record start in raft", 8, "the number of a start (`node/src/log_check.rs`)"),
    ("record unchecked in raft", 16, "the position of a log (`node/src/log_check.rs`)"),
    ("record join in raft", 72, "nine ids (`meta/src/member/voter_readmission.rs`)"),
    ("meta-members", 64 << 10, "a `MemberTable` (`node/src/meta_members.rs`)"),
    ("REMOVED", 4 << 10, "nine addresses (`meta/src/process/removal.rs`)"),
    ("record part in raft", 1, "a mark (`meta/src/member/voter_readmission.rs`)"),
    ("part of a log file", 1 << 20, "zeros that are written ahead (`log/files.rs`)"),
];

/// The record stored under each kind of local key, as named in `docs/sizes.md`.
pub const fn local_record(key: &LocalKey) -> &'static str {
    match key {
        LocalKey::Descriptor(_) => "RangeDescriptor",
        LocalKey::Applied(_) => "AppliedState",
        LocalKey::RowCount(_) => "CountedRows",
        LocalKey::EarliestDeadline(_) => "EarliestDeadline",
        LocalKey::Stats(_) => "RangeStats",
        LocalKey::Dedup { .. } => "DedupRow",
        LocalKey::LastFlush => "u64",
    }
}

/// The record of each [`StateKind`], as named in `docs/sizes.md`.
pub const fn state_record(kind: StateKind) -> &'static str {
    match kind {
        StateKind::Vote => "Vote",
        StateKind::Committed => "Option<LogId>",
        StateKind::Purged => "LogId",
        StateKind::Creation => "CreationRecord",
        StateKind::Tombstone => "Tombstone",
        StateKind::InstallMarker => "InstallMarker",
        StateKind::StateMachine => "Saved",
        StateKind::Lost => "record that a replica lost a part of its log",
    }
}

const LARGEST_LOCAL_KEY: LocalKey = LocalKey::Dedup {
    origin: isotherm_types::RangeId(u64::MAX),
    ts: isotherm_types::Timestamp(u64::MAX),
};

const fn local_key_bytes(key: &LocalKey) -> usize {
    match key {
        LocalKey::Descriptor(_)
        | LocalKey::Applied(_)
        | LocalKey::RowCount(_)
        | LocalKey::Stats(_)
        | LocalKey::EarliestDeadline(_) => 9,
        LocalKey::Dedup { .. } => 17,
        LocalKey::LastFlush => 1,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::key;
    use isotherm_types::Timestamp;
    use isotherm_types::sizes::{SizeRow, with_rows};

    fn size_of(name: &str) -> usize {
        LAYOUTS.iter().find(|(layout, _, _)| *layout == name).unwrap().1
    }

    #[test]
    fn the_document_has_a_row_for_every_layout() {
        let row = |(name, bytes_max, why): &(&str, usize, &str)| SizeRow {
            name: (*name).to_owned(),
            bytes_max: *bytes_max,
            why: (*why).to_owned(),
        };
        let rows: Vec<_> = LAYOUTS.iter().map(row).collect();
        let path = std::env::var("CARGO_MANIFEST_DIR").unwrap() + "/../../../docs/sizes.md";
        let document = std::fs::read_to_string(&path).unwrap();
        let wanted = with_rows(&document, "crates/range/storage", &rows).unwrap();
        if std::env::var_os("WRITE_SIZES").is_some() {
            std::fs::write(path, wanted).unwrap();
        } else {
            assert!(document == wanted, "run this test with WRITE_SIZES=1");
        }
        let parts: Vec<_> = isotherm_types::sizes::parts(&document).collect();
        let known = [
            "crates/proto",
            "crates/range/raft",
            "crates/range/rangestore",
            "crates/range/rangestore layouts",
            "crates/logic/values",
            "meta",
            "crates/range/storage",
            "cli",
        ];
        assert_eq!(parts, known, "every part has a test that compares it with the code");
    }

    #[test]
    fn the_largest_keys_match_their_rows() {
        let largest = vec![0; KEY_BYTES_MAX];
        key::with_encoded(&largest, |encoded| {
            assert_eq!(encoded.len(), size_of("key in live"));
            assert_eq!(key::history(encoded, Timestamp(1)).len(), size_of("key in history"));
        });
        assert_eq!(LARGEST_LOCAL_KEY.encode().len(), size_of("key in local"));
    }

    /// `codec` encodes only listed types, and only the macro lists them: one list per crate, whose test
    /// compares it with the document.
    #[test]
    fn records_are_listed_only_by_the_macro() {
        let root =
            std::path::Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("../../..");
        let mut lists = Vec::new();
        let mut folders: Vec<_> = ["crates", "meta", "node", "client", "cli", "jepsen-like-tests"]
            .map(|folder| root.join(folder))
            .into();
        while let Some(folder) = folders.pop() {
            for entry in std::fs::read_dir(folder).unwrap() {
                let path = entry.unwrap().path();
                if path.is_dir() {
                    folders.push(path);
                } else if path.extension().is_some_and(|e| e == "rs") {
                    let name = path.strip_prefix(&root).unwrap().to_string_lossy().into_owned();
                    let text = std::fs::read_to_string(&path).unwrap();
                    let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
                    for line in code {
                        let is_impl = line.contains("impl")
                            && line.contains("Record<")
                            && line.contains(" for ");
                        let is_known = name.ends_with("codec/src/lib.rs")
// Records that only tests have.
|| name.ends_with("compat/src/stored.rs") || name.ends_with("stored_tests.rs")
                            || name.ends_with("storage/src/sizes.rs");
                        assert!(!is_impl || is_known, "{name}: {line}: list it by records!");
                        if line.contains("records! {") && !is_known {
                            lists.push(name.clone());
                        }
                    }
                }
            }
        }
        lists.sort();
        assert_eq!(
            lists,
            [
                "crates/logic/values/src/sizes.rs",
                "crates/range/raft/src/sizes.rs",
                "crates/range/rangestate/src/sizes.rs",
                "crates/range/rangestore/src/sizes.rs",
                "crates/serve/redis/src/script/message.rs",
                "meta/src/state/sizes.rs"
            ]
        );
    }
}
