//! Largest encoded size of every record of this crate: the rows of `docs/sizes.md`.
//!
//! The sizes follow from the limits on requests. Records that were persisted before a limit existed, and
//! entries that are already in a log, are read whatever their size.

use crate::command::Envelope;
use crate::locks::{Intent, RESPONSE_BYTES_MAX, TxnRecord};
use crate::state::{
    ABSORBED_MAX, AppliedState, BeforeMerges, CountedRows, DEDUP_OP_BYTES, DedupRow,
    EarliestDeadline, ORIGINS_MAX, RangeStats,
};
use crate::txn::{STEP_KEYS_MAX, StepReply, TABLE_WRITE_STEP_BYTES_MAX, TxnStep};
use isotherm_codec::{list_bytes, sized_bytes, uint_bytes};
use isotherm_raft::sizes::{DESCRIPTOR, OPTION_LOG_ID, STORED_MEMBERSHIP};
use isotherm_types::RangeDescriptor;
use isotherm_types::limits::{
    BATCH_OPS_MAX, BULK_BYTES_MAX, BULK_OPS_MAX, KEY_BYTES_MAX, REPLICAS_MAX, REQUEST_BYTES_MAX,
    SPLIT_KEYS_MAX, TABLE_WRITE_OPS_MAX, TRANSACTION_BYTES_MAX, TRANSACTION_OPS_MAX,
};

/// Identifies the records of this crate in `isotherm_codec::records!`.
pub struct RangestateRecords;

/// Largest number of time slots of the deduplication records: 4 s each, a minute in total by default.
pub const SLOTS_MAX: usize = 64;

/// The version byte of the codec.
pub const VERSION: usize = 1;
/// An encoded integer of 64 bits.
pub const U64: usize = uint_bytes(u64::MAX);
/// An encoded integer of 32 bits.
pub const U32: usize = uint_bytes(u32::MAX as u64);
const U16: usize = uint_bytes(u16::MAX as u64);

const EPOCH: usize = 2 * U64;
const MEMORY: usize = U64 + list_bytes(ORIGINS_MAX, 2 * U64) + list_bytes(SLOTS_MAX, U64 + U32);
const BEFORE_MERGES: usize = OPTION_LOG_ID + STORED_MEMBERSHIP + U64 + U16 + MEMORY;
/// An [`AppliedState`] inside of another record.
pub const APPLIED: usize = BEFORE_MERGES + 1 + U64 + EPOCH + U64 + list_bytes(ABSORBED_MAX, U64);

/// One operation without its keys and values: number, kind, deadline and three lengths, one of them inside an option.
const OP: usize = 1 + U32 + 1 + 3 + 1 + 5 + 5 + 1 + U64;
/// One request without its operations: identity and number of operations.
const REQUEST: usize = 5 * U64 + 3;
/// Most operations of an entry with several requests. A check does not count if the next operation has its key.
pub const SHARED_ENTRY_OPS_MAX: usize = 512;
/// Most bytes of keys and values of an entry with several requests.
pub const SHARED_ENTRY_BYTES_MAX: usize = 256 << 10;
const _: () =
    assert!(SHARED_ENTRY_BYTES_MAX + list_bytes(SHARED_ENTRY_OPS_MAX, REQUEST + 2 * OP) <= WRITES);
/// Client writes: one large request, with room for the framing of some more. An entry of small ones is far smaller.
const WRITES: usize = REQUEST_BYTES_MAX + BATCH_OPS_MAX * OP + list_bytes(64, REQUEST);
const SPLIT: usize = EPOCH
    + list_bytes(SPLIT_KEYS_MAX, sized_bytes(KEY_BYTES_MAX))
    + list_bytes(SPLIT_KEYS_MAX, U64 + list_bytes(REPLICAS_MAX, U64));
/// The maximum, for constants.
pub const fn larger(a: usize, b: usize) -> usize {
    if a > b { a } else { b }
}
/// An encoded [`Envelope`].
pub const ENVELOPE: usize = VERSION + U16 + 3 * U64 + U32 + 1 + larger(WRITES, SPLIT);

/// One deduplication record without its operations: session, number, timestamp, index, digest.
const DEDUP_RECORD: usize = 4 * U64 + U32 + 1 + U32;
/// The deduplication records of one entry: at most one request whose many operations are recorded one by one.
/// Entries with several requests have at most [`SHARED_ENTRY_OPS_MAX`] operations.
pub const DEDUP_ROW: usize = VERSION + list_bytes(BATCH_OPS_MAX, DEDUP_RECORD + 1 + DEDUP_OP_BYTES);

const KEY: usize = sized_bytes(KEY_BYTES_MAX);
const POSITION: usize = U64 + U32;
const ATTEMPT: usize = 5 * U64 + KEY;
/// The operations of a step. An add also has two bounds.
const TXN_OPS: usize = TRANSACTION_BYTES_MAX + list_bytes(TRANSACTION_OPS_MAX, OP + 2 * (1 + U64));
const STEP_KEYS: usize = list_bytes(STEP_KEYS_MAX, KEY);
/// The operations and the other keys of a step of a bulk transaction.
const BULK_OPS: usize = BULK_BYTES_MAX + list_bytes(BULK_OPS_MAX, OP);
const BULK_KEYS: usize = TRANSACTION_BYTES_MAX + list_bytes(BULK_OPS_MAX, KEY - KEY_BYTES_MAX);
// So a bulk transaction has no larger record than another one.
const _: () = assert!(BULK_KEYS <= STEP_KEYS);
/// The same for a write by table.
const TABLE_WRITE: usize =
    TABLE_WRITE_STEP_BYTES_MAX + list_bytes(TABLE_WRITE_OPS_MAX, OP) + TABLE_WRITE_KEY_LENGTHS;
const TABLE_WRITE_KEY_LENGTHS: usize = list_bytes(TABLE_WRITE_OPS_MAX, KEY - KEY_BYTES_MAX);
const _: () = assert!(TRANSACTION_BYTES_MAX + TABLE_WRITE_KEY_LENGTHS <= STEP_KEYS);
/// An encoded [`TxnStep`]. A Commit is the largest.
pub const TXN_STEP: usize = VERSION
    + 1
    + ATTEMPT
    + 6 * U64
    + larger(larger(TXN_OPS + STEP_KEYS, BULK_OPS + BULK_KEYS), TABLE_WRITE)
    + 1
    + U64
    + 1;
const _: () = assert!(TXN_STEP + REQUEST <= WRITES);
/// An encoded [`StepReply`].
pub const STEP_REPLY: usize = VERSION
    + 2
    + 2 * U64
    + POSITION
    + RESPONSE_BYTES_MAX
    + list_bytes(BULK_OPS_MAX, U32 + 3 + U32 + U64);
/// An ordinary compare-and-set in a queue is larger than a step: only the size of a request limits what it expects.
const QUEUED_OPS: usize = 1 + OP + REQUEST_BYTES_MAX;
const _: () = assert!(larger(TXN_OPS, BULK_OPS) <= QUEUED_OPS);
const INTENT: usize = VERSION + 4 * U64 + 4 + ATTEMPT + 2 * POSITION + QUEUED_OPS;

/// Allowance for reading a state with more origins than `ORIGINS_MAX`, as older software could write it.
pub const MORE_ORIGINS: usize = 1 << 20;

isotherm_codec::records! {
    RECORDS of RangestateRecords:
    Envelope = ENVELOPE => usize::MAX,
        "a log entry of a range: a request (`node/src/service/convert.rs`) and its framing, checked before it is proposed (`replica/proposer/limits.rs`)";
    RangeDescriptor = VERSION + DESCRIPTOR,
        "two keys (`node/src/service/range.rs`, `crates/proto/src/convert.rs`) and 16 replicas (`store/admin/change_members.rs`)";
    AppliedState = VERSION + APPLIED => VERSION + APPLIED + MORE_ORIGINS,
        "4,096 ranges whose deduplication records it consults (`replica/proposer/limits.rs`), members, slots of deduplication records";
    BeforeMerges = VERSION + BEFORE_MERGES => VERSION + APPLIED + MORE_ORIGINS,
        "`AppliedState` before ranges could be merged; it is only read";
    CountedRows = VERSION + OPTION_LOG_ID + U64, "the position of an entry and a number";
    EarliestDeadline = VERSION + U64, "a timestamp";
    RangeStats = VERSION + 3 * U64 + 1, "three numbers and a flag";
    DedupRow = DEDUP_ROW => usize::MAX,
        "16,384 operations of a numbered batch, 36 bytes each (`state/bounds.rs`), and their identities and digests; ranges at cluster version 2 keep whole results";
    TxnStep = TXN_STEP, "6.5 MiB in the 50,000 operations of a write by table and its other keys (`ops/step.rs`)";
    StepReply = STEP_REPLY, "10,000 results with 4 MiB of values (`locks/awaited.rs`)";
    Intent = INTENT => usize::MAX, "the operations of a request on one key, and the first key of their transaction";
    TxnRecord = VERSION + 4 * U64 + KEY + 1 + POSITION + STEP_KEYS => usize::MAX,
        "the first key and 1,000 prepared keys, or 50,000 with 2 MiB (`ops/step.rs`)";
}

#[cfg(test)]
#[path = "sizes_tests.rs"]
mod tests;
