//! Limits on the messages that nodes receive from clients and from each other.

use super::bound::Bound::{Bytes, Cut, Items, Texts, Within};
use super::bound::{FieldLimit, MessageLimit};
use super::common::{CHANGE, ONE_WRITE, OP_FRAMING, PAGE, WORD, WRITES};
use isotherm_types::activity::Tallies;
use isotherm_types::limits::{
    BATCH_OPS_MAX, BOUND_BYTES_MAX, BULK_OPS_MAX, CHANGE_PAGE_BYTES, DELETE_PAGE_BYTES,
    FILTER_BYTES_MAX, GATHERED_BYTES_MAX, INDEXES_MAX, KEY_BYTES_MAX, LISTED_BYTES_MAX,
    MESSAGE_BYTES_MAX, NODES_MAX, OBSTACLE_BYTES_MAX, PART_STEP_BYTES_MAX, PART_TRANSACTIONS_MAX,
    PARTIAL_BYTES_MAX, PARTS_BYTES_MAX, PAYLOAD_BYTES_MAX, PIECES_BYTES_MAX, PLACE_BYTES_MAX,
    PLAN_BYTES_MAX, QUERY_TEXT_BYTES_MAX, RANGE_RESPONSE_BYTES_MAX, RANGE_RESPONSES_BYTES_MAX,
    RANGES_MAX, READ_KEYS_MAX, REPLICAS_MAX, REPLICATED_RANGES_MAX, REQUEST_BYTES_MAX, ROUTES_MAX,
    SCAN_PAGE_KEYS_MAX, SEEN_BYTES_MAX, SETTING_BYTES_MAX, SLEEP_ORDERS_MAX, SPLIT_KEYS_MAX,
    TABLE_WRITE_OPS_MAX, VALUE_BYTES_MAX, VOTE_CHECKS_MAX, WAKES_MAX, WANTED_RANGES_MAX,
    WANTS_BYTES_MAX,
};

pub(super) const FIELDS: &[FieldLimit] = &[
    (
        "isotherm.internal.v1.RangeRequests.requests",
        Cut(GATHERED_BYTES_MAX),
        "crates/base/transport/src/gather.rs",
    ),
    (
        "isotherm.internal.v1.RangeResponses.responses",
        Cut(RANGE_RESPONSES_BYTES_MAX),
        "node/src/service/range_stream/mod.rs",
    ),
    (
        "isotherm.internal.v1.CasRemove.expected",
        Bytes(REQUEST_BYTES_MAX),
        "node/src/service/convert.rs",
    ),
    ("isotherm.internal.v1.ReadPoint.key", Bytes(KEY_BYTES_MAX), "node/src/service/convert.rs"),
    ("isotherm.internal.v1.PointResult.value", Bytes(VALUE_BYTES_MAX), "a value that was written"),
    (
        "isotherm.internal.v1.ReadPoints.keys",
        Texts(READ_KEYS_MAX, KEY_BYTES_MAX),
        "node/src/service/convert.rs",
    ),
    (
        "isotherm.internal.v1.PointResults.rows",
        Cut(VALUE_BYTES_MAX),
        "node/src/service/range_stream/reads.rs",
    ),
    (
        "isotherm.internal.v1.RangeRequest.user",
        Bytes(Tallies::NAME_BYTES_MAX),
        "node/src/service/range_stream/admission.rs",
    ),
    ("isotherm.internal.v1.Reserve.key", Bytes(KEY_BYTES_MAX), "node/src/service/convert.rs"),
    (
        "isotherm.internal.v1.RangeRequest.scripts",
        Bytes(REQUEST_BYTES_MAX),
        "crates/serve/redis/src/script/message.rs",
    ),
    (
        "isotherm.internal.v1.RangeResponse.scripts",
        Bytes(RANGE_RESPONSE_BYTES_MAX),
        "node/src/service/range_stream/mod.rs",
    ),
    (
        "isotherm.internal.v1.PageResult.rows",
        Items(SCAN_PAGE_KEYS_MAX as usize),
        "crates/range/rangestore/src/replica/read.rs",
    ),
    (
        "isotherm.internal.v1.ChangePage.changes",
        Within(2 * CHANGE_PAGE_BYTES + 2 * CHANGE),
        "crates/range/storage/src/data/changes.rs",
    ),
    ("isotherm.internal.v1.KeyVersion.key", Bytes(KEY_BYTES_MAX), "a key that was written"),
    (
        "isotherm.internal.v1.DeletedPage.left",
        Within(2 * DELETE_PAGE_BYTES as usize),
        "crates/range/rangestore/src/store/delete_span.rs",
    ),
    ("isotherm.internal.v1.RowChange.key", Bytes(KEY_BYTES_MAX), "a key that was written"),
    ("isotherm.internal.v1.Row.key", Bytes(KEY_BYTES_MAX), "a key that was written"),
    ("isotherm.internal.v1.Row.value", Bytes(VALUE_BYTES_MAX), "a value that was written"),
    (
        "isotherm.internal.v1.AggregateQuery.functions",
        Bytes(QUERY_TEXT_BYTES_MAX),
        "crates/logic/aggregate/src/function.rs",
    ),
    (
        "isotherm.internal.v1.AggregateQuery.value",
        Bytes(QUERY_TEXT_BYTES_MAX),
        "crates/logic/aggregate/src/query.rs",
    ),
    (
        "isotherm.internal.v1.AggregateQuery.filter",
        Bytes(FILTER_BYTES_MAX),
        "crates/logic/aggregate/src/filter.rs",
    ),
    (
        "isotherm.internal.v1.AggregateQuery.group_by",
        Bytes(QUERY_TEXT_BYTES_MAX),
        "crates/logic/aggregate/src/query.rs",
    ),
    (
        "isotherm.internal.v1.AggregateRequest.plan",
        Bytes(PLAN_BYTES_MAX),
        "crates/logic/plan/src/plan.rs",
    ),
    (
        "isotherm.internal.v1.AggregateRequest.parts",
        Cut(PARTS_BYTES_MAX),
        "client/src/request/coordinator.rs",
    ),
    (
        "isotherm.internal.v1.AggregateResponse.covered",
        Cut(PIECES_BYTES_MAX),
        "crates/range/query/src/limits.rs",
    ),
    (
        "isotherm.internal.v1.AggregateResponse.partial",
        Bytes(PARTIAL_BYTES_MAX),
        "crates/range/query/src/limits.rs",
    ),
    (
        "isotherm.internal.v1.AggregateResponse.found_fields",
        Bytes(256),
        "a bit for each field of a query: crates/logic/aggregate/src/found.rs",
    ),
    (
        "isotherm.internal.v1.AggregateResponse.refusals",
        Cut(PIECES_BYTES_MAX),
        "crates/range/query/src/limits.rs",
    ),
    (
        "isotherm.internal.v1.AggregateResponse.work",
        Cut(PIECES_BYTES_MAX),
        "crates/range/query/src/limits.rs",
    ),
    (
        "isotherm.internal.v1.WriteBatch.ops",
        Items(TABLE_WRITE_OPS_MAX),
        "node/src/service/convert.rs",
    ),
    (
        "isotherm.internal.v1.NumberedBatch.numbers",
        Items(BATCH_OPS_MAX),
        "node/src/service/convert.rs",
    ),
    ("isotherm.internal.v1.WriteOp.key", Bytes(KEY_BYTES_MAX), "node/src/service/convert.rs"),
    ("isotherm.internal.v1.WriteOp.put", Bytes(VALUE_BYTES_MAX), "node/src/service/convert.rs"),
    ("isotherm.internal.v1.Cas.expected", Bytes(REQUEST_BYTES_MAX), "node/src/service/convert.rs"),
    ("isotherm.internal.v1.Cas.value", Bytes(VALUE_BYTES_MAX), "node/src/service/convert.rs"),
    ("isotherm.internal.v1.WriteBatchResult.results", Items(BATCH_OPS_MAX), "one per operation"),
    (
        "isotherm.internal.v1.OpResult.refused",
        Bytes(WORD + 32),
        "crates/range/rangestate/src/command/write.rs",
    ),
    (
        "isotherm.internal.v1.WriteOp.check_value",
        Bytes(VALUE_BYTES_MAX),
        "node/src/service/convert.rs",
    ),
    (
        "isotherm.internal.v1.PutExpiring.value",
        Bytes(VALUE_BYTES_MAX),
        "node/src/service/convert.rs",
    ),
    (
        "isotherm.internal.v1.CasExpiring.expected",
        Bytes(REQUEST_BYTES_MAX),
        "node/src/service/convert.rs",
    ),
    (
        "isotherm.internal.v1.CasExpiring.value",
        Bytes(VALUE_BYTES_MAX),
        "node/src/service/convert.rs",
    ),
    (
        "isotherm.internal.v1.WriteOp.value_write",
        Bytes(VALUE_BYTES_MAX + OP_FRAMING),
        "node/src/service/convert.rs",
    ),
    (
        "isotherm.internal.v1.WriteOp.value_read",
        Bytes(VALUE_BYTES_MAX + OP_FRAMING),
        "node/src/service/convert.rs",
    ),
    (
        "isotherm.internal.v1.OpResult.value_result",
        Bytes(VALUE_BYTES_MAX + OP_FRAMING),
        "a value, or fields of a hash",
    ),
    ("isotherm.internal.v1.GetResult.value", Bytes(VALUE_BYTES_MAX), "a value that was written"),
    (
        "isotherm.internal.v1.TransactPart.transactions",
        Items(PART_TRANSACTIONS_MAX),
        "node/src/service/range_stream/parts.rs",
    ),
    (
        "isotherm.internal.v1.PartOutcomes.outcomes",
        Items(PART_TRANSACTIONS_MAX),
        "one per transaction",
    ),
    (
        "isotherm.internal.v1.StepPart.steps",
        Texts(PART_TRANSACTIONS_MAX, PART_STEP_BYTES_MAX),
        "node/src/service/range_stream/parts.rs",
    ),
    (
        "isotherm.internal.v1.PartOutcome.step",
        Bytes(RANGE_RESPONSE_BYTES_MAX),
        "node/src/service/range_stream/mod.rs",
    ),
    ("isotherm.internal.v1.TransactResult.results", Items(BULK_OPS_MAX), "one per operation"),
    (
        "isotherm.internal.v1.FailedGuard.value",
        Bytes(SEEN_BYTES_MAX),
        "crates/range/rangestate/src/locks/guards.rs",
    ),
    (
        "isotherm.internal.v1.RangeRequest.step",
        Bytes(REQUEST_BYTES_MAX),
        "a part of a transaction, or 1,000 keys",
    ),
    (
        "isotherm.internal.v1.RangeResponse.step",
        Bytes(RANGE_RESPONSE_BYTES_MAX),
        "node/src/service/range_stream/mod.rs",
    ),
    ("isotherm.internal.v1.CasResult.current", Bytes(VALUE_BYTES_MAX), "a value that was written"),
    (
        "isotherm.internal.v1.SplitRangeRequest.keys",
        Texts(SPLIT_KEYS_MAX, KEY_BYTES_MAX),
        "node/src/service/range.rs",
    ),
    (
        "isotherm.internal.v1.SplitRangeResponse.descriptors",
        Items(SPLIT_KEYS_MAX + 1),
        "parent and children",
    ),
    (
        "isotherm.internal.v1.ListReplicasResponse.replicas",
        Cut(LISTED_BYTES_MAX),
        "node/src/service/range.rs",
    ),
    ("isotherm.internal.v1.ReplicaInfo.indexes", Items(INDEXES_MAX), "meta/src/settings.rs"),
    ("isotherm.internal.v1.IndexInfo.definition", Bytes(SETTING_BYTES_MAX), "a setting"),
    (
        "isotherm.internal.v1.AggregateWork.why_not_cached",
        Bytes(2 * WORD),
        "crates/logic/columns/src/miss.rs",
    ),
    (
        "isotherm.internal.v1.AggregateWork.why_not_kept",
        Bytes(2 * WORD),
        "crates/logic/totals/src/miss_reason.rs",
    ),
    ("isotherm.internal.v1.AggregateWork.why", Bytes(2 * WORD), "one of the reasons of an index"),
    ("isotherm.internal.v1.IndexInfo.state", Bytes(WORD), "a word"),
    (
        "isotherm.internal.v1.ListRoutesResponse.ranges",
        Items(ROUTES_MAX),
        "node/src/service/routes.rs",
    ),
    (
        "isotherm.internal.v1.ListRoutesResponse.nodes",
        Items(NODES_MAX + 1),
        "meta/src/nodes/node_directory.rs",
    ),
    (
        "isotherm.internal.v1.CopyPieceRequest.place",
        Bytes(PLACE_BYTES_MAX),
        "node/src/service/backup.rs",
    ),
    (
        "isotherm.internal.v1.EraseResponse.swept_ranges",
        Items(RANGES_MAX),
        "node/src/service/erase.rs",
    ),
    (
        "isotherm.internal.v1.EraseResponse.unsure_ranges",
        Items(RANGES_MAX),
        "node/src/service/erase.rs",
    ),
    (
        "isotherm.internal.v1.EraseResponse.obstacle",
        Bytes(OBSTACLE_BYTES_MAX),
        "node/src/service/erase.rs",
    ),
    (
        "isotherm.internal.v1.Frames.frames",
        Cut(GATHERED_BYTES_MAX),
        "crates/base/transport/src/gather.rs",
    ),
    (
        "isotherm.internal.v1.Frame.payload",
        Bytes(PAYLOAD_BYTES_MAX),
        "crates/base/transport/src/frame.rs",
    ),
    (
        "isotherm.internal.v1.SnapshotChunk.payload",
        Bytes(PAYLOAD_BYTES_MAX),
        "crates/base/transport/src/frame.rs",
    ),
    (
        "isotherm.internal.v1.SnapshotResponse.payload",
        Bytes(64),
        "a vote: crates/range/rangestore/src/replica/snapshot/chunk.rs",
    ),
    (
        "isotherm.internal.v1.SleepOrders.orders",
        Items(SLEEP_ORDERS_MAX),
        "crates/range/rangestore/src/store/hibernation/sleep_orders.rs",
    ),
    (
        "isotherm.internal.v1.SleepRefusals.positions",
        Items(SLEEP_ORDERS_MAX),
        "crates/range/rangestore/src/store/hibernation/sleep_orders.rs",
    ),
    ("isotherm.internal.v1.Quiet.nodes", Items(REPLICAS_MAX), "the voters of a range"),
    (
        "isotherm.internal.v1.WakeList.range_ids",
        Items(WAKES_MAX),
        "crates/range/rangestore/src/context/wakes.rs",
    ),
    (
        "isotherm.internal.v1.VoteChecks.checks",
        Items(VOTE_CHECKS_MAX),
        "crates/range/rangestore/src/context/vote_checks.rs",
    ),
    (
        "isotherm.internal.v1.VoteCheckResults.confirmed",
        Items(VOTE_CHECKS_MAX),
        "crates/range/rangestore/src/context/vote_checks.rs",
    ),
    (
        "isotherm.internal.v1.ReplicatedRanges.range_ids",
        Items(REPLICATED_RANGES_MAX),
        "crates/range/rangestore/src/store/purge.rs",
    ),
    (
        "isotherm.internal.v1.ReplicatedIndexes.indexes",
        Items(REPLICATED_RANGES_MAX),
        "crates/range/rangestore/src/store/purge.rs",
    ),
    (
        "isotherm.internal.v1.WantedColumns.ranges",
        Within(WANTS_BYTES_MAX),
        "crates/range/rangestore/src/store/columns/wire.rs",
    ),
    (
        "isotherm.internal.v1.RangeWants.wants",
        Within(WANTS_BYTES_MAX / 2),
        "crates/range/rangestore/src/store/columns/wire.rs",
    ),
    (
        "isotherm.internal.v1.ColumnWant.start",
        Bytes(BOUND_BYTES_MAX),
        "crates/range/rangestore/src/store/columns/wire.rs",
    ),
    (
        "isotherm.internal.v1.ColumnWant.end",
        Bytes(BOUND_BYTES_MAX),
        "crates/range/rangestore/src/store/columns/wire.rs",
    ),
    ("isotherm.internal.v1.ColumnWant.fields", Items(30), "crates/logic/columns/src/demand.rs"),
    ("isotherm.internal.v1.WantedField.path", Within(256), "crates/logic/columns/src/demand.rs"),
    ("isotherm.internal.v1.WantedStep.exact", Bytes(240), "crates/logic/columns/src/demand.rs"),
    ("isotherm.internal.v1.WantedStep.any_case", Bytes(240), "crates/logic/columns/src/demand.rs"),
    (
        "isotherm.internal.v1.ColumnStates.states",
        Items(WANTED_RANGES_MAX),
        "crates/range/rangestore/src/store/columns/wire.rs",
    ),
];

pub(super) const WHOLE: &[MessageLimit] = &[
    (
        "isotherm.internal.v1.Cas",
        ONE_WRITE,
        "it is a part of a request: node/src/service/convert.rs",
    ),
    (
        "isotherm.internal.v1.WriteOp",
        ONE_WRITE + 8,
        "it is a part of a request: node/src/service/convert.rs",
    ),
    (
        "isotherm.internal.v1.WriteBatch",
        WRITES,
        "keys and values together: node/src/service/convert.rs",
    ),
    (
        "isotherm.internal.v1.WriteBatchResult",
        RANGE_RESPONSE_BYTES_MAX,
        "refused beyond it: node/src/service/range_stream/mod.rs; from cluster version 3 on at most 4 MiB of values: crates/range/rangestate/src/state/bounds.rs",
    ),
    (
        "isotherm.internal.v1.CasExpiring",
        ONE_WRITE,
        "it is a part of a request: node/src/service/convert.rs",
    ),
    (
        "isotherm.internal.v1.TransactResult",
        RANGE_RESPONSE_BYTES_MAX,
        "refused beyond it: node/src/service/range_stream/mod.rs",
    ),
    (
        "isotherm.internal.v1.TransactPart",
        WRITES,
        "operations, keys and values together: node/src/service/range_stream/parts.rs",
    ),
    (
        "isotherm.internal.v1.PartOutcome",
        RANGE_RESPONSE_BYTES_MAX,
        "it is a part of a response: node/src/service/range_stream/mod.rs",
    ),
    (
        "isotherm.internal.v1.PartOutcomes",
        RANGE_RESPONSE_BYTES_MAX,
        "refused beyond it: node/src/service/range_stream/mod.rs",
    ),
    (
        "isotherm.internal.v1.PageResult",
        PAGE + 2 * BOUND_BYTES_MAX + 64,
        "pages are cut by bytes: crates/range/rangestore/src/replica/read.rs",
    ),
    (
        "isotherm.internal.v1.AggregateResponse",
        MESSAGE_BYTES_MAX,
        "4 MiB of partials, and what was gathered until 8 MiB: crates/range/query/src/limits.rs",
    ),
];
