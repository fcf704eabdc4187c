//! Largest encoded size of every record of this crate: the rows of `docs/sizes.md`.
//!
//! The sizes follow from the limits on requests. Records that were persisted before a limit existed, and
//! entries that are already in a log, are read whatever their size.

use crate::context::Ping;
use crate::replica::{
    ABSORBED_REPLICAS_MAX, DedupRecord, InstallMarker, Preamble, STAGED_FILES_MAX, Tombstone,
};
use crate::store::{
    CreationRecord, DamageRecord, RECORDED_MAX, Refused, ScrubPosition, SleepOrders,
};
use isotherm_codec::{list_bytes, sized_bytes};
use isotherm_raft::sizes::{DESCRIPTOR, OPTION_LOG_ID, READ_BYTES_MAX, SNAPSHOT_META, VOTE};
use isotherm_rangestate::sizes::{
    APPLIED, DEDUP_ROW, ENVELOPE, MORE_ORIGINS, U32, U64, VERSION, larger,
};
use isotherm_types::Timestamp;
use isotherm_types::limits::{
    KEY_BYTES_MAX, MESSAGE_BYTES_MAX, SLEEP_ORDERS_MAX, SNAPSHOT_CHUNK_BYTES,
};

/// Identifies the records of this crate in `isotherm_codec::records!`.
pub struct RangestoreRecords;

/// Bytes of a path: `PATH_MAX` of Linux.
const PATH_BYTES_MAX: usize = 4096;

const SPAN: usize = 2 * sized_bytes(KEY_BYTES_MAX);
const HEADER: usize = DESCRIPTOR + APPLIED;

/// A chunk grows until it is full, and the row that fills it may be a large one. The smallest row has 45
/// bytes.
const DEDUP_CHUNK: usize =
    SNAPSHOT_CHUNK_BYTES + DEDUP_ROW + SNAPSHOT_CHUNK_BYTES / 40 * (2 * U64 + U32);

const SNAPSHOT_FILE: usize = 1 + sized_bytes(PATH_BYTES_MAX) + U64;
const STAGED: usize = HEADER
    + sized_bytes(PATH_BYTES_MAX)
    + list_bytes(STAGED_FILES_MAX, SNAPSHOT_FILE)
    + list_bytes(STAGED_FILES_MAX, sized_bytes(PATH_BYTES_MAX));
const INSTALL_MARKER: usize =
    VERSION + 1 + SPAN + STAGED + list_bytes(ABSORBED_REPLICAS_MAX, 2 * U64 + SPAN);

isotherm_codec::records! {
    RECORDS of RangestoreRecords:
    Vec<DedupRecord> = VERSION + 5 + DEDUP_CHUNK => MESSAGE_BYTES_MAX,
        "a chunk of 256 KiB and one row more (`replica/snapshot/send.rs`); it is one message";
    InstallMarker = INSTALL_MARKER => INSTALL_MARKER + MORE_ORIGINS,
        "16,384 files and as many of deduplication records, by their paths, and 1,024 ranges that were absorbed (`replica/snapshot/receive.rs`)";
    Preamble = VERSION + VOTE + SNAPSHOT_META + HEADER => VERSION + VOTE + SNAPSHOT_META + HEADER + MORE_ORIGINS,
        "`RangeDescriptor` and `AppliedState`: the first chunk of a snapshot";
    Timestamp = VERSION + U64, "a number: the safe point, on disk and in a snapshot";
    u64 = VERSION + U64, "a number: the time of the last complete check of all replicas (`store/scrub.rs`), the last flush (`context/data_flushes.rs`)";
    ScrubPosition = VERSION + U64 + sized_bytes(KEY_BYTES_MAX), "a time, and the first key of a range (`store/scrub.rs`)";
    DamageRecord = VERSION + list_bytes(RECORDED_MAX, 1 + 2 * U64), "the numbers of 40 damaged files, each with a time (`store/file_repair/record.rs`)";
    CreationRecord = VERSION + DESCRIPTOR, "`RangeDescriptor`";
    Tombstone = VERSION + U64 + 1, "numbers";
    Ping = VERSION + U64, "a number";
    SleepOrders = VERSION + list_bytes(SLEEP_ORDERS_MAX, 5 * U64), "1,000 groups of one node (`store/hibernation/mod.rs`)";
    Refused = VERSION + list_bytes(SLEEP_ORDERS_MAX, U64), "1,000 groups of one node (`store/hibernation/mod.rs`)";
}

/// Name, largest size and its reason, of records that are not encoded by the codec.
pub const LAYOUTS: &[(&str, usize, &str)] = &[
    (
        "log entry",
        ENTRY,
        "26 bytes, and an `Envelope`, a command of the meta service or a membership (`entry_codec.rs`)",
    ),
    (
        "append request",
        5 + VERSION + VOTE + 2 * OPTION_LOG_ID + APPEND_ENTRIES,
        "entries up to 1 MiB and one more (`log_store/reader.rs`), below the payload of a frame",
    ),
    (
        "chunk of a range's snapshot",
        1 + larger(SNAPSHOT_CHUNK_BYTES, VERSION + 5 + DEDUP_CHUNK),
        "256 KiB, a `Vec<DedupRecord>` or a `Preamble` (`replica/snapshot/chunk.rs`)",
    ),
    ("chunk of the meta service's snapshot", SNAPSHOT_CHUNK_BYTES, "`group/snapshot.rs`"),
    ("record of the probe of a disk", 0, "nothing (`disk_probe.rs`)"),
    ("record that a replica lost a part of its log", 1, "a mark (`replica/damage/mod.rs`)"),
];

/// An entry: its header and the largest body.
const ENTRY: usize = 26 + ENVELOPE;
/// Entries of one append request, with their lengths. The smallest entry has 26 bytes.
const APPEND_ENTRIES: usize = READ_BYTES_MAX + READ_BYTES_MAX / 26 * 4 + 4 + ENTRY;
const _: () = assert!(
    5 + VERSION + VOTE + 2 * OPTION_LOG_ID + APPEND_ENTRIES
        <= isotherm_types::limits::PAYLOAD_BYTES_MAX,
    "an append request is one frame"
);

#[cfg(test)]
#[path = "sizes_tests.rs"]
mod tests;
