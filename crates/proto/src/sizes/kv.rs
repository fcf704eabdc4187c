//! Limits on the messages of the public API, `isotherm.v1`.

use super::bound::Bound::{Bytes, Cut, Items, Texts, Within};
use super::bound::{FieldLimit, MessageLimit};
use super::common::{ONE_WRITE, OP_FRAMING, PAGE, WORD, WRITES};
use isotherm_types::limits::{
    BATCH_OPS_MAX, BOUND_BYTES_MAX, FILTER_BYTES_MAX, FUNCTIONS_MAX, GET_MANY_BYTES_MAX,
    GET_MANY_KEYS_MAX, GROUPS_BYTES_MAX, INDEXES_MAX, KEY_BYTES_MAX, OUTCOME_BYTES_MAX,
    OUTCOMES_BYTES_MAX, QUERY_TEXT_BYTES_MAX, REQUEST_BYTES_MAX, SCAN_PAGE_KEYS_MAX,
    SETTING_BYTES_MAX, TRANSACTION_BYTES_MAX, TRANSACTION_OPS_MAX, VALUE_BYTES_MAX,
};

pub(super) const FIELDS: &[FieldLimit] = &[
    ("isotherm.v1.GetRequest.key", Bytes(KEY_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.GetResponse.value", Bytes(VALUE_BYTES_MAX), "a value that was written"),
    (
        "isotherm.v1.GetManyRequest.keys",
        Texts(GET_MANY_KEYS_MAX, KEY_BYTES_MAX),
        "crates/serve/gateway/src/execute.rs",
    ),
    (
        "isotherm.v1.GetManyResponse.values",
        Cut(GET_MANY_BYTES_MAX),
        "crates/serve/gateway/src/execute.rs",
    ),
    ("isotherm.v1.PutRequest.key", Bytes(KEY_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.PutRequest.value", Bytes(VALUE_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.PutWrite.key", Bytes(KEY_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.PutWrite.value", Bytes(VALUE_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.DeleteRequest.key", Bytes(KEY_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.DeleteWrite.key", Bytes(KEY_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.IncrementRequest.key", Bytes(KEY_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.IncrementWrite.key", Bytes(KEY_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.CompareAndSetRequest.key", Bytes(KEY_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.CompareAndSetRequest.expected", Bytes(REQUEST_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.CompareAndSetRequest.value", Bytes(VALUE_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.CompareAndSetWrite.key", Bytes(KEY_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.CompareAndSetWrite.expected", Bytes(REQUEST_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.CompareAndSetWrite.value", Bytes(VALUE_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.PutRequest.request_id", Bytes(16), "crates/serve/gateway/src/grpc/kv_convert.rs"),
    (
        "isotherm.v1.DeleteRequest.request_id",
        Bytes(16),
        "crates/serve/gateway/src/grpc/kv_convert.rs",
    ),
    (
        "isotherm.v1.CompareAndSetRequest.request_id",
        Bytes(16),
        "crates/serve/gateway/src/grpc/kv_convert.rs",
    ),
    (
        "isotherm.v1.IncrementRequest.request_id",
        Bytes(16),
        "crates/serve/gateway/src/grpc/kv_convert.rs",
    ),
    (
        "isotherm.v1.BatchRequest.request_id",
        Bytes(16),
        "crates/serve/gateway/src/grpc/kv_convert.rs",
    ),
    (
        "isotherm.v1.CompareAndSetResponse.current",
        Bytes(VALUE_BYTES_MAX),
        "a value that was written",
    ),
    ("isotherm.v1.BatchRequest.writes", Items(BATCH_OPS_MAX), "client/src/limits.rs"),
    ("isotherm.v1.BatchResponse.outcomes", Items(BATCH_OPS_MAX), "one per write"),
    ("isotherm.v1.GetOperation.key", Bytes(KEY_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.CheckOperation.key", Bytes(KEY_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.AddOperation.key", Bytes(KEY_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.ExpireOperation.key", Bytes(KEY_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.PersistOperation.key", Bytes(KEY_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.TtlRequest.key", Bytes(KEY_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.ExpireRequest.key", Bytes(KEY_BYTES_MAX), "client/src/limits.rs"),
    ("isotherm.v1.PersistRequest.key", Bytes(KEY_BYTES_MAX), "client/src/limits.rs"),
    (
        "isotherm.v1.TransactRequest.request_id",
        Bytes(16),
        "crates/serve/gateway/src/grpc/kv_convert.rs",
    ),
    (
        "isotherm.v1.ExpireRequest.request_id",
        Bytes(16),
        "crates/serve/gateway/src/grpc/kv_convert.rs",
    ),
    (
        "isotherm.v1.PersistRequest.request_id",
        Bytes(16),
        "crates/serve/gateway/src/grpc/kv_convert.rs",
    ),
    ("isotherm.v1.CheckOperation.value", Bytes(VALUE_BYTES_MAX), "client/src/limits.rs"),
    (
        "isotherm.v1.TransactRequest.operations",
        Items(TRANSACTION_OPS_MAX),
        "crates/serve/gateway/src/grpc/transact.rs",
    ),
    ("isotherm.v1.TransactResponse.results", Items(TRANSACTION_OPS_MAX), "one per operation"),
    ("isotherm.v1.GetResult.value", Bytes(VALUE_BYTES_MAX), "a value that was written"),
    ("isotherm.v1.FailedGuard.key", Bytes(KEY_BYTES_MAX), "a key of the request"),
    (
        "isotherm.v1.WriteFailure.message",
        Bytes(OUTCOME_BYTES_MAX),
        "crates/serve/gateway/src/grpc/kv_convert.rs",
    ),
    (
        "isotherm.v1.ScanRequest.start_key",
        Bytes(BOUND_BYTES_MAX),
        "crates/serve/gateway/src/grpc/kv_convert.rs",
    ),
    (
        "isotherm.v1.ScanRequest.end_key",
        Bytes(BOUND_BYTES_MAX),
        "crates/serve/gateway/src/grpc/kv_convert.rs",
    ),
    (
        "isotherm.v1.ScanPage.rows",
        Items(SCAN_PAGE_KEYS_MAX as usize),
        "crates/range/rangestore/src/replica/read.rs",
    ),
    ("isotherm.v1.ScanPage.resume_key", Bytes(BOUND_BYTES_MAX), "a bound of the span, or a key"),
    ("isotherm.v1.KeyValue.key", Bytes(KEY_BYTES_MAX), "a key that was written"),
    ("isotherm.v1.KeyValue.value", Bytes(VALUE_BYTES_MAX), "a value that was written"),
    (
        "isotherm.v1.AggregateRequest.start_key",
        Bytes(BOUND_BYTES_MAX),
        "crates/serve/gateway/src/grpc/kv_convert.rs",
    ),
    (
        "isotherm.v1.AggregateRequest.end_key",
        Bytes(BOUND_BYTES_MAX),
        "crates/serve/gateway/src/grpc/kv_convert.rs",
    ),
    (
        "isotherm.v1.AggregateRequest.figures",
        Within(3 * QUERY_TEXT_BYTES_MAX),
        "crates/logic/aggregate/src/function.rs",
    ),
    (
        "isotherm.v1.AggregateRequest.value",
        Bytes(QUERY_TEXT_BYTES_MAX),
        "crates/logic/aggregate/src/query.rs",
    ),
    (
        "isotherm.v1.AggregateRequest.filter",
        Bytes(FILTER_BYTES_MAX),
        "crates/logic/aggregate/src/filter.rs",
    ),
    (
        "isotherm.v1.AggregateRequest.group_by",
        Texts(1, QUERY_TEXT_BYTES_MAX),
        "crates/serve/gateway/src/grpc/kv_convert.rs",
    ),
    (
        "isotherm.v1.AggregateGroups.groups",
        Cut(GROUPS_BYTES_MAX),
        "crates/serve/gateway/src/grpc/groups.rs",
    ),
    ("isotherm.v1.AggregateGroup.name", Bytes(VALUE_BYTES_MAX), "a part of a key or value"),
    (
        "isotherm.v1.AggregateGroup.figures",
        Items(FUNCTIONS_MAX),
        "crates/logic/aggregate/src/function.rs",
    ),
    ("isotherm.v1.AggregateFigure.name", Bytes(WORD), "crates/logic/aggregate/src/function.rs"),
    ("isotherm.v1.AggregateFigure.digits", Bytes(1024), "the digits of a sum"),
    ("isotherm.v1.Index.name", Bytes(SETTING_BYTES_MAX), "crates/logic/index/src/definition.rs"),
    (
        "isotherm.v1.Index.start_key",
        Bytes(SETTING_BYTES_MAX),
        "crates/logic/index/src/definition.rs",
    ),
    ("isotherm.v1.Index.end_key", Bytes(SETTING_BYTES_MAX), "crates/logic/index/src/definition.rs"),
    ("isotherm.v1.Index.value", Bytes(SETTING_BYTES_MAX), "crates/logic/index/src/definition.rs"),
    (
        "isotherm.v1.Index.group_by",
        Bytes(SETTING_BYTES_MAX),
        "crates/logic/index/src/definition.rs",
    ),
    (
        "isotherm.v1.DropIndexRequest.name",
        Bytes(SETTING_BYTES_MAX),
        "crates/logic/index/src/definition.rs",
    ),
    (
        "isotherm.v1.Index.figures",
        Within(3 * SETTING_BYTES_MAX),
        "crates/logic/index/src/definition.rs",
    ),
    ("isotherm.v1.ListIndexesResponse.indexes", Items(INDEXES_MAX), "meta/src/settings.rs"),
    ("isotherm.v1.IndexStatus.state", Bytes(2 * WORD), "client/src/admin/indexes.rs"),
];

pub(super) const WHOLE: &[MessageLimit] = &[
    (
        "isotherm.v1.CompareAndSetWrite",
        ONE_WRITE,
        "it is a part of a request: client/src/limits.rs",
    ),
    (
        "isotherm.v1.CompareAndSetRequest",
        ONE_WRITE + 40,
        "key, expected and new value are one request: client/src/limits.rs",
    ),
    ("isotherm.v1.BatchRequest", WRITES + 32, "keys and values together: client/src/limits.rs"),
    (
        "isotherm.v1.BatchResponse",
        OUTCOMES_BYTES_MAX + BATCH_OPS_MAX * OP_FRAMING,
        "values and texts together, in results of 40 B: crates/serve/gateway/src/grpc/kv_convert.rs",
    ),
    (
        "isotherm.v1.TransactRequest",
        TRANSACTION_BYTES_MAX + TRANSACTION_OPS_MAX * 2 * OP_FRAMING,
        "keys and values together: client/src/request/transact.rs",
    ),
    (
        "isotherm.v1.TransactResponse",
        OUTCOMES_BYTES_MAX + TRANSACTION_OPS_MAX * (OP_FRAMING + OUTCOME_BYTES_MAX),
        "values together: crates/serve/gateway/src/grpc/transact.rs",
    ),
    (
        "isotherm.v1.ScanPage",
        PAGE,
        "pages are cut by bytes: crates/range/rangestore/src/replica/read.rs",
    ),
];
