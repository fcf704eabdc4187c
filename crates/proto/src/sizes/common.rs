//! Limits on the messages that several services use, and sizes that messages of several services have.

use super::bound::Bound::{Bytes, Cut, Items, Within};
use super::bound::{FieldLimit, MessageLimit};
use crate::error::VIOLATED_NAME_BYTES_MAX;
use isotherm_types::limits::{
    ADDRESS_BYTES_MAX, BATCH_OPS_MAX, BOUND_BYTES_MAX, ERROR_DESCRIPTORS_MAX, KEY_BYTES_MAX,
    LISTED_BYTES_MAX, NODES_MAX, RECOVERY_RANGES_MAX, REPLICAS_MAX, REQUEST_BYTES_MAX,
    SCAN_PAGE_BYTES_MAX, SCAN_PAGE_KEYS_MAX, TABLE_WRITE_OPS_MAX, TEXT_BYTES_MAX,
    TRANSACTION_BYTES_MAX, VALUE_BYTES_MAX,
};

/// A keyword from a fixed set.
pub(super) const WORD: usize = 32;
/// Framing of one operation in a batch: tags, lengths, and everything except keys and values.
pub(super) const OP_FRAMING: usize = 40;
/// A write request: keys and values, with the framing of all operations.
pub(super) const WRITES: usize = REQUEST_BYTES_MAX + BATCH_OPS_MAX * OP_FRAMING;
/// A request with a single write.
pub(super) const ONE_WRITE: usize = REQUEST_BYTES_MAX + OP_FRAMING;
/// Rows of a page. The last row may exceed the limit of the page. Framing per row: three lengths, a
/// timestamp, a deadline and a type.
pub(super) const PAGE: usize =
    SCAN_PAGE_BYTES_MAX + KEY_BYTES_MAX + VALUE_BYTES_MAX + SCAN_PAGE_KEYS_MAX as usize * 40;
/// A change of a row, with its previous value and its framing.
pub(super) const CHANGE: usize = KEY_BYTES_MAX + 2 * VALUE_BYTES_MAX + 96;
/// A range descriptor, whose bounds are keys.
pub(super) const DESCRIPTOR: usize = 2 * (KEY_BYTES_MAX + 3) + REPLICAS_MAX * 26 + 64;
/// The keys of a transaction, each with a tag and a length.
const TRANSACTION_KEYS: usize = TRANSACTION_BYTES_MAX + TABLE_WRITE_OPS_MAX * 3;

pub(super) const FIELDS: &[FieldLimit] = &[
    ("isotherm.internal.v1.RecoveryState.excluded", Items(NODES_MAX), "meta/src/state/recovery.rs"),
    (
        "isotherm.internal.v1.RecoveryState.nodes",
        Items(NODES_MAX),
        "meta/src/nodes/node_directory.rs",
    ),
    (
        "isotherm.internal.v1.RecoveryNode.address",
        Bytes(ADDRESS_BYTES_MAX),
        "meta/src/service/register.rs",
    ),
    (
        "isotherm.internal.v1.BeginRecoveryRequest.lost",
        Items(NODES_MAX),
        "meta/src/service/range_recovery.rs",
    ),
    (
        "isotherm.internal.v1.ReplaceRangesRequest.ranges",
        Items(RECOVERY_RANGES_MAX),
        "meta/src/service/range_recovery.rs",
    ),
    (
        "isotherm.internal.v1.ListCopiesResponse.copies",
        Items(RECOVERY_RANGES_MAX),
        "crates/range/rangestore/src/store/force.rs",
    ),
    (
        "isotherm.internal.v1.ForceRangesRequest.ranges",
        Items(RECOVERY_RANGES_MAX),
        "node/src/service/survivor.rs",
    ),
    (
        "isotherm.internal.v1.ListAttemptsResponse.attempts",
        Cut(LISTED_BYTES_MAX),
        "crates/range/rangestore/src/store/force.rs",
    ),
    ("isotherm.internal.v1.AttemptCopy.home", Bytes(KEY_BYTES_MAX), "a key that was used"),
    (
        "isotherm.internal.v1.AttemptCopy.undecided",
        Within(TRANSACTION_KEYS),
        "keys of one transaction",
    ),
    (
        "isotherm.internal.v1.AttemptCopy.resolved",
        Within(TRANSACTION_KEYS),
        "keys of one transaction",
    ),
    (
        "isotherm.internal.v1.AttemptCopy.others",
        Within(TRANSACTION_KEYS),
        "keys of one transaction",
    ),
    ("isotherm.internal.v1.KeyRange.start", Bytes(BOUND_BYTES_MAX), "node/src/service/convert.rs"),
    ("isotherm.internal.v1.KeyRange.end", Bytes(BOUND_BYTES_MAX), "node/src/service/convert.rs"),
    (
        "isotherm.internal.v1.Descriptor.replicas",
        Items(REPLICAS_MAX),
        "crates/proto/src/convert.rs",
    ),
    ("isotherm.internal.v1.Error.message", Bytes(TEXT_BYTES_MAX), "crates/proto/src/error.rs"),
    ("isotherm.internal.v1.Violation.sqlstate", Bytes(WORD), "a code"),
    (
        "isotherm.internal.v1.Violation.table",
        Bytes(VIOLATED_NAME_BYTES_MAX),
        "crates/proto/src/error.rs",
    ),
    (
        "isotherm.internal.v1.Violation.column",
        Bytes(VIOLATED_NAME_BYTES_MAX),
        "crates/proto/src/error.rs",
    ),
    (
        "isotherm.internal.v1.Violation.constraint",
        Bytes(VIOLATED_NAME_BYTES_MAX),
        "crates/proto/src/error.rs",
    ),
    (
        "isotherm.internal.v1.Error.descriptors",
        Items(ERROR_DESCRIPTORS_MAX),
        "crates/proto/src/error.rs",
    ),
    (
        "isotherm.internal.v1.ReloadCertificatesResponse.refusal",
        Bytes(TEXT_BYTES_MAX),
        "crates/base/transport/src/process.rs",
    ),
];

pub(super) const WHOLE: &[MessageLimit] = &[(
    "isotherm.internal.v1.Descriptor",
    DESCRIPTOR,
    "its bounds are keys: crates/proto/src/convert.rs",
)];
