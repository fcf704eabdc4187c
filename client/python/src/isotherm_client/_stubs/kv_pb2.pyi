from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Reason(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    REASON_UNSPECIFIED: _ClassVar[Reason]
    REASON_INVALID: _ClassVar[Reason]
    REASON_TOO_LARGE: _ClassVar[Reason]
    REASON_CONDITION: _ClassVar[Reason]
    REASON_BUSY: _ClassVar[Reason]
    REASON_DISK_FULL: _ClassVar[Reason]
    REASON_NO_QUORUM: _ClassVar[Reason]
    REASON_UNREACHABLE: _ClassVar[Reason]
    REASON_OUTCOME_UNKNOWN: _ClassVar[Reason]
    REASON_SNAPSHOT_TOO_OLD: _ClassVar[Reason]
    REASON_TIMESTAMP_TOO_NEW: _ClassVar[Reason]
    REASON_REQUEST_EXPIRED: _ClassVar[Reason]
    REASON_NOT_READ: _ClassVar[Reason]
    REASON_NOT_FOUND: _ClassVar[Reason]
    REASON_INTERNAL: _ClassVar[Reason]
    REASON_PERMISSION_DENIED: _ClassVar[Reason]

class ValueType(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    VALUE_TYPE_STRING: _ClassVar[ValueType]
    VALUE_TYPE_HASH: _ClassVar[ValueType]

class Applied(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    APPLIED_UNSPECIFIED: _ClassVar[Applied]
    APPLIED_YES: _ClassVar[Applied]
    APPLIED_NO: _ClassVar[Applied]
    APPLIED_UNKNOWN: _ClassVar[Applied]

class GuardReason(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    GUARD_REASON_UNSPECIFIED: _ClassVar[GuardReason]
    GUARD_REASON_EXISTS: _ClassVar[GuardReason]
    GUARD_REASON_ABSENT: _ClassVar[GuardReason]
    GUARD_REASON_CHANGED: _ClassVar[GuardReason]
    GUARD_REASON_NOT_A_NUMBER: _ClassVar[GuardReason]
    GUARD_REASON_OVERFLOW: _ClassVar[GuardReason]
    GUARD_REASON_BELOW_MIN: _ClassVar[GuardReason]
    GUARD_REASON_ABOVE_MAX: _ClassVar[GuardReason]

class ChangeKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CHANGE_KIND_UNSPECIFIED: _ClassVar[ChangeKind]
    CHANGE_KIND_PUT: _ClassVar[ChangeKind]
    CHANGE_KIND_DELETE: _ClassVar[ChangeKind]
    CHANGE_KIND_EXPIRE: _ClassVar[ChangeKind]
REASON_UNSPECIFIED: Reason
REASON_INVALID: Reason
REASON_TOO_LARGE: Reason
REASON_CONDITION: Reason
REASON_BUSY: Reason
REASON_DISK_FULL: Reason
REASON_NO_QUORUM: Reason
REASON_UNREACHABLE: Reason
REASON_OUTCOME_UNKNOWN: Reason
REASON_SNAPSHOT_TOO_OLD: Reason
REASON_TIMESTAMP_TOO_NEW: Reason
REASON_REQUEST_EXPIRED: Reason
REASON_NOT_READ: Reason
REASON_NOT_FOUND: Reason
REASON_INTERNAL: Reason
REASON_PERMISSION_DENIED: Reason
VALUE_TYPE_STRING: ValueType
VALUE_TYPE_HASH: ValueType
APPLIED_UNSPECIFIED: Applied
APPLIED_YES: Applied
APPLIED_NO: Applied
APPLIED_UNKNOWN: Applied
GUARD_REASON_UNSPECIFIED: GuardReason
GUARD_REASON_EXISTS: GuardReason
GUARD_REASON_ABSENT: GuardReason
GUARD_REASON_CHANGED: GuardReason
GUARD_REASON_NOT_A_NUMBER: GuardReason
GUARD_REASON_OVERFLOW: GuardReason
GUARD_REASON_BELOW_MIN: GuardReason
GUARD_REASON_ABOVE_MAX: GuardReason
CHANGE_KIND_UNSPECIFIED: ChangeKind
CHANGE_KIND_PUT: ChangeKind
CHANGE_KIND_DELETE: ChangeKind
CHANGE_KIND_EXPIRE: ChangeKind

class GetRequest(_message.Message):
    __slots__ = ("key", "at", "max_staleness_ms")
    KEY_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    MAX_STALENESS_MS_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    at: int
    max_staleness_ms: int
    def __init__(self, key: _Optional[bytes] = ..., at: _Optional[int] = ..., max_staleness_ms: _Optional[int] = ...) -> None: ...

class GetResponse(_message.Message):
    __slots__ = ("found", "value", "ts", "expires_at", "value_type")
    FOUND_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    TS_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    VALUE_TYPE_FIELD_NUMBER: _ClassVar[int]
    found: bool
    value: bytes
    ts: int
    expires_at: int
    value_type: ValueType
    def __init__(self, found: bool = ..., value: _Optional[bytes] = ..., ts: _Optional[int] = ..., expires_at: _Optional[int] = ..., value_type: _Optional[_Union[ValueType, str]] = ...) -> None: ...

class GetManyRequest(_message.Message):
    __slots__ = ("keys", "at")
    KEYS_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedScalarFieldContainer[bytes]
    at: int
    def __init__(self, keys: _Optional[_Iterable[bytes]] = ..., at: _Optional[int] = ...) -> None: ...

class GetManyResponse(_message.Message):
    __slots__ = ("at", "values")
    AT_FIELD_NUMBER: _ClassVar[int]
    VALUES_FIELD_NUMBER: _ClassVar[int]
    at: int
    values: _containers.RepeatedCompositeFieldContainer[GetResponse]
    def __init__(self, at: _Optional[int] = ..., values: _Optional[_Iterable[_Union[GetResponse, _Mapping]]] = ...) -> None: ...

class PutRequest(_message.Message):
    __slots__ = ("key", "value", "request_id", "request_since", "ttl_ms")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    REQUEST_SINCE_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    value: bytes
    request_id: bytes
    request_since: int
    ttl_ms: int
    def __init__(self, key: _Optional[bytes] = ..., value: _Optional[bytes] = ..., request_id: _Optional[bytes] = ..., request_since: _Optional[int] = ..., ttl_ms: _Optional[int] = ...) -> None: ...

class PutResponse(_message.Message):
    __slots__ = ("ts",)
    TS_FIELD_NUMBER: _ClassVar[int]
    ts: int
    def __init__(self, ts: _Optional[int] = ...) -> None: ...

class DeleteRequest(_message.Message):
    __slots__ = ("key", "written_at", "request_id", "request_since")
    KEY_FIELD_NUMBER: _ClassVar[int]
    WRITTEN_AT_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    REQUEST_SINCE_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    written_at: int
    request_id: bytes
    request_since: int
    def __init__(self, key: _Optional[bytes] = ..., written_at: _Optional[int] = ..., request_id: _Optional[bytes] = ..., request_since: _Optional[int] = ...) -> None: ...

class DeleteResponse(_message.Message):
    __slots__ = ("ts", "existed")
    TS_FIELD_NUMBER: _ClassVar[int]
    EXISTED_FIELD_NUMBER: _ClassVar[int]
    ts: int
    existed: bool
    def __init__(self, ts: _Optional[int] = ..., existed: bool = ...) -> None: ...

class CompareAndSetRequest(_message.Message):
    __slots__ = ("key", "expected", "value", "request_id", "request_since", "ttl_ms")
    KEY_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    REQUEST_SINCE_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    expected: bytes
    value: bytes
    request_id: bytes
    request_since: int
    ttl_ms: int
    def __init__(self, key: _Optional[bytes] = ..., expected: _Optional[bytes] = ..., value: _Optional[bytes] = ..., request_id: _Optional[bytes] = ..., request_since: _Optional[int] = ..., ttl_ms: _Optional[int] = ...) -> None: ...

class CompareAndSetResponse(_message.Message):
    __slots__ = ("ts", "applied", "current", "current_forgotten")
    TS_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    CURRENT_FIELD_NUMBER: _ClassVar[int]
    CURRENT_FORGOTTEN_FIELD_NUMBER: _ClassVar[int]
    ts: int
    applied: bool
    current: bytes
    current_forgotten: bool
    def __init__(self, ts: _Optional[int] = ..., applied: bool = ..., current: _Optional[bytes] = ..., current_forgotten: bool = ...) -> None: ...

class IncrementRequest(_message.Message):
    __slots__ = ("key", "amount", "request_id", "request_since", "ttl_ms")
    KEY_FIELD_NUMBER: _ClassVar[int]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    REQUEST_SINCE_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    amount: int
    request_id: bytes
    request_since: int
    ttl_ms: int
    def __init__(self, key: _Optional[bytes] = ..., amount: _Optional[int] = ..., request_id: _Optional[bytes] = ..., request_since: _Optional[int] = ..., ttl_ms: _Optional[int] = ...) -> None: ...

class IncrementResponse(_message.Message):
    __slots__ = ("ts", "value")
    TS_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    ts: int
    value: int
    def __init__(self, ts: _Optional[int] = ..., value: _Optional[int] = ...) -> None: ...

class BatchRequest(_message.Message):
    __slots__ = ("writes", "request_id", "request_since")
    WRITES_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    REQUEST_SINCE_FIELD_NUMBER: _ClassVar[int]
    writes: _containers.RepeatedCompositeFieldContainer[BatchWrite]
    request_id: bytes
    request_since: int
    def __init__(self, writes: _Optional[_Iterable[_Union[BatchWrite, _Mapping]]] = ..., request_id: _Optional[bytes] = ..., request_since: _Optional[int] = ...) -> None: ...

class BatchWrite(_message.Message):
    __slots__ = ("put", "remove", "compare_and_set", "increment")
    PUT_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    COMPARE_AND_SET_FIELD_NUMBER: _ClassVar[int]
    INCREMENT_FIELD_NUMBER: _ClassVar[int]
    put: PutWrite
    remove: DeleteWrite
    compare_and_set: CompareAndSetWrite
    increment: IncrementWrite
    def __init__(self, put: _Optional[_Union[PutWrite, _Mapping]] = ..., remove: _Optional[_Union[DeleteWrite, _Mapping]] = ..., compare_and_set: _Optional[_Union[CompareAndSetWrite, _Mapping]] = ..., increment: _Optional[_Union[IncrementWrite, _Mapping]] = ...) -> None: ...

class PutWrite(_message.Message):
    __slots__ = ("key", "value", "ttl_ms")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    value: bytes
    ttl_ms: int
    def __init__(self, key: _Optional[bytes] = ..., value: _Optional[bytes] = ..., ttl_ms: _Optional[int] = ...) -> None: ...

class DeleteWrite(_message.Message):
    __slots__ = ("key", "written_at")
    KEY_FIELD_NUMBER: _ClassVar[int]
    WRITTEN_AT_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    written_at: int
    def __init__(self, key: _Optional[bytes] = ..., written_at: _Optional[int] = ...) -> None: ...

class CompareAndSetWrite(_message.Message):
    __slots__ = ("key", "expected", "value", "ttl_ms")
    KEY_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    expected: bytes
    value: bytes
    ttl_ms: int
    def __init__(self, key: _Optional[bytes] = ..., expected: _Optional[bytes] = ..., value: _Optional[bytes] = ..., ttl_ms: _Optional[int] = ...) -> None: ...

class IncrementWrite(_message.Message):
    __slots__ = ("key", "amount", "ttl_ms")
    KEY_FIELD_NUMBER: _ClassVar[int]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    amount: int
    ttl_ms: int
    def __init__(self, key: _Optional[bytes] = ..., amount: _Optional[int] = ..., ttl_ms: _Optional[int] = ...) -> None: ...

class BatchResponse(_message.Message):
    __slots__ = ("outcomes", "complete")
    OUTCOMES_FIELD_NUMBER: _ClassVar[int]
    COMPLETE_FIELD_NUMBER: _ClassVar[int]
    outcomes: _containers.RepeatedCompositeFieldContainer[WriteOutcome]
    complete: bool
    def __init__(self, outcomes: _Optional[_Iterable[_Union[WriteOutcome, _Mapping]]] = ..., complete: bool = ...) -> None: ...

class WriteOutcome(_message.Message):
    __slots__ = ("put", "remove", "compare_and_set", "increment", "failure")
    PUT_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    COMPARE_AND_SET_FIELD_NUMBER: _ClassVar[int]
    INCREMENT_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    put: PutResponse
    remove: DeleteResponse
    compare_and_set: CompareAndSetResponse
    increment: IncrementResponse
    failure: WriteFailure
    def __init__(self, put: _Optional[_Union[PutResponse, _Mapping]] = ..., remove: _Optional[_Union[DeleteResponse, _Mapping]] = ..., compare_and_set: _Optional[_Union[CompareAndSetResponse, _Mapping]] = ..., increment: _Optional[_Union[IncrementResponse, _Mapping]] = ..., failure: _Optional[_Union[WriteFailure, _Mapping]] = ...) -> None: ...

class WriteFailure(_message.Message):
    __slots__ = ("reason", "applied", "message", "retry_after_ms")
    REASON_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    RETRY_AFTER_MS_FIELD_NUMBER: _ClassVar[int]
    reason: Reason
    applied: Applied
    message: str
    retry_after_ms: int
    def __init__(self, reason: _Optional[_Union[Reason, str]] = ..., applied: _Optional[_Union[Applied, str]] = ..., message: _Optional[str] = ..., retry_after_ms: _Optional[int] = ...) -> None: ...

class TransactRequest(_message.Message):
    __slots__ = ("operations", "skip_results", "request_id", "request_since", "timeout_ms")
    OPERATIONS_FIELD_NUMBER: _ClassVar[int]
    SKIP_RESULTS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    REQUEST_SINCE_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    operations: _containers.RepeatedCompositeFieldContainer[TransactOperation]
    skip_results: bool
    request_id: bytes
    request_since: int
    timeout_ms: int
    def __init__(self, operations: _Optional[_Iterable[_Union[TransactOperation, _Mapping]]] = ..., skip_results: bool = ..., request_id: _Optional[bytes] = ..., request_since: _Optional[int] = ..., timeout_ms: _Optional[int] = ...) -> None: ...

class TransactOperation(_message.Message):
    __slots__ = ("put", "remove", "compare_and_set", "increment", "get", "check", "add", "expire", "persist")
    PUT_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    COMPARE_AND_SET_FIELD_NUMBER: _ClassVar[int]
    INCREMENT_FIELD_NUMBER: _ClassVar[int]
    GET_FIELD_NUMBER: _ClassVar[int]
    CHECK_FIELD_NUMBER: _ClassVar[int]
    ADD_FIELD_NUMBER: _ClassVar[int]
    EXPIRE_FIELD_NUMBER: _ClassVar[int]
    PERSIST_FIELD_NUMBER: _ClassVar[int]
    put: PutWrite
    remove: DeleteWrite
    compare_and_set: CompareAndSetWrite
    increment: IncrementWrite
    get: GetOperation
    check: CheckOperation
    add: AddOperation
    expire: ExpireOperation
    persist: PersistOperation
    def __init__(self, put: _Optional[_Union[PutWrite, _Mapping]] = ..., remove: _Optional[_Union[DeleteWrite, _Mapping]] = ..., compare_and_set: _Optional[_Union[CompareAndSetWrite, _Mapping]] = ..., increment: _Optional[_Union[IncrementWrite, _Mapping]] = ..., get: _Optional[_Union[GetOperation, _Mapping]] = ..., check: _Optional[_Union[CheckOperation, _Mapping]] = ..., add: _Optional[_Union[AddOperation, _Mapping]] = ..., expire: _Optional[_Union[ExpireOperation, _Mapping]] = ..., persist: _Optional[_Union[PersistOperation, _Mapping]] = ...) -> None: ...

class GetOperation(_message.Message):
    __slots__ = ("key",)
    KEY_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    def __init__(self, key: _Optional[bytes] = ...) -> None: ...

class CheckOperation(_message.Message):
    __slots__ = ("key", "absent", "written_at", "value")
    KEY_FIELD_NUMBER: _ClassVar[int]
    ABSENT_FIELD_NUMBER: _ClassVar[int]
    WRITTEN_AT_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    absent: bool
    written_at: int
    value: bytes
    def __init__(self, key: _Optional[bytes] = ..., absent: bool = ..., written_at: _Optional[int] = ..., value: _Optional[bytes] = ...) -> None: ...

class AddOperation(_message.Message):
    __slots__ = ("key", "amount", "min", "max", "ttl_ms")
    KEY_FIELD_NUMBER: _ClassVar[int]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    MIN_FIELD_NUMBER: _ClassVar[int]
    MAX_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    amount: int
    min: int
    max: int
    ttl_ms: int
    def __init__(self, key: _Optional[bytes] = ..., amount: _Optional[int] = ..., min: _Optional[int] = ..., max: _Optional[int] = ..., ttl_ms: _Optional[int] = ...) -> None: ...

class ExpireOperation(_message.Message):
    __slots__ = ("key", "ttl_ms")
    KEY_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    ttl_ms: int
    def __init__(self, key: _Optional[bytes] = ..., ttl_ms: _Optional[int] = ...) -> None: ...

class PersistOperation(_message.Message):
    __slots__ = ("key",)
    KEY_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    def __init__(self, key: _Optional[bytes] = ...) -> None: ...

class TransactResponse(_message.Message):
    __slots__ = ("committed", "ts", "results", "failed_guard")
    COMMITTED_FIELD_NUMBER: _ClassVar[int]
    TS_FIELD_NUMBER: _ClassVar[int]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    FAILED_GUARD_FIELD_NUMBER: _ClassVar[int]
    committed: bool
    ts: int
    results: _containers.RepeatedCompositeFieldContainer[TransactResult]
    failed_guard: FailedGuard
    def __init__(self, committed: bool = ..., ts: _Optional[int] = ..., results: _Optional[_Iterable[_Union[TransactResult, _Mapping]]] = ..., failed_guard: _Optional[_Union[FailedGuard, _Mapping]] = ...) -> None: ...

class TransactResult(_message.Message):
    __slots__ = ("put", "remove", "compare_and_set", "increment", "get", "checked", "expiry", "failure", "forgotten")
    PUT_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    COMPARE_AND_SET_FIELD_NUMBER: _ClassVar[int]
    INCREMENT_FIELD_NUMBER: _ClassVar[int]
    GET_FIELD_NUMBER: _ClassVar[int]
    CHECKED_FIELD_NUMBER: _ClassVar[int]
    EXPIRY_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    FORGOTTEN_FIELD_NUMBER: _ClassVar[int]
    put: PutResponse
    remove: DeleteResponse
    compare_and_set: CompareAndSetResponse
    increment: IncrementResponse
    get: GetResult
    checked: bool
    expiry: ExpiryResponse
    failure: WriteFailure
    forgotten: bool
    def __init__(self, put: _Optional[_Union[PutResponse, _Mapping]] = ..., remove: _Optional[_Union[DeleteResponse, _Mapping]] = ..., compare_and_set: _Optional[_Union[CompareAndSetResponse, _Mapping]] = ..., increment: _Optional[_Union[IncrementResponse, _Mapping]] = ..., get: _Optional[_Union[GetResult, _Mapping]] = ..., checked: bool = ..., expiry: _Optional[_Union[ExpiryResponse, _Mapping]] = ..., failure: _Optional[_Union[WriteFailure, _Mapping]] = ..., forgotten: bool = ...) -> None: ...

class GetResult(_message.Message):
    __slots__ = ("found", "value")
    FOUND_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    found: bool
    value: bytes
    def __init__(self, found: bool = ..., value: _Optional[bytes] = ...) -> None: ...

class FailedGuard(_message.Message):
    __slots__ = ("position", "key", "reason", "value", "absent")
    POSITION_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    ABSENT_FIELD_NUMBER: _ClassVar[int]
    position: int
    key: bytes
    reason: GuardReason
    value: bytes
    absent: bool
    def __init__(self, position: _Optional[int] = ..., key: _Optional[bytes] = ..., reason: _Optional[_Union[GuardReason, str]] = ..., value: _Optional[bytes] = ..., absent: bool = ...) -> None: ...

class TransactManyRequest(_message.Message):
    __slots__ = ("transactions",)
    TRANSACTIONS_FIELD_NUMBER: _ClassVar[int]
    transactions: _containers.RepeatedCompositeFieldContainer[TransactRequest]
    def __init__(self, transactions: _Optional[_Iterable[_Union[TransactRequest, _Mapping]]] = ...) -> None: ...

class TransactManyResponse(_message.Message):
    __slots__ = ("outcomes", "complete")
    OUTCOMES_FIELD_NUMBER: _ClassVar[int]
    COMPLETE_FIELD_NUMBER: _ClassVar[int]
    outcomes: _containers.RepeatedCompositeFieldContainer[TransactOutcome]
    complete: bool
    def __init__(self, outcomes: _Optional[_Iterable[_Union[TransactOutcome, _Mapping]]] = ..., complete: bool = ...) -> None: ...

class TransactEachResponse(_message.Message):
    __slots__ = ("positions", "outcomes")
    POSITIONS_FIELD_NUMBER: _ClassVar[int]
    OUTCOMES_FIELD_NUMBER: _ClassVar[int]
    positions: _containers.RepeatedScalarFieldContainer[int]
    outcomes: _containers.RepeatedCompositeFieldContainer[TransactOutcome]
    def __init__(self, positions: _Optional[_Iterable[int]] = ..., outcomes: _Optional[_Iterable[_Union[TransactOutcome, _Mapping]]] = ...) -> None: ...

class TransactOutcome(_message.Message):
    __slots__ = ("response", "failure")
    RESPONSE_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    response: TransactResponse
    failure: WriteFailure
    def __init__(self, response: _Optional[_Union[TransactResponse, _Mapping]] = ..., failure: _Optional[_Union[WriteFailure, _Mapping]] = ...) -> None: ...

class TtlRequest(_message.Message):
    __slots__ = ("key",)
    KEY_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    def __init__(self, key: _Optional[bytes] = ...) -> None: ...

class TtlResponse(_message.Message):
    __slots__ = ("found", "ttl_ms", "expires_at")
    FOUND_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    found: bool
    ttl_ms: int
    expires_at: int
    def __init__(self, found: bool = ..., ttl_ms: _Optional[int] = ..., expires_at: _Optional[int] = ...) -> None: ...

class ExpireRequest(_message.Message):
    __slots__ = ("key", "ttl_ms", "request_id", "request_since")
    KEY_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    REQUEST_SINCE_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    ttl_ms: int
    request_id: bytes
    request_since: int
    def __init__(self, key: _Optional[bytes] = ..., ttl_ms: _Optional[int] = ..., request_id: _Optional[bytes] = ..., request_since: _Optional[int] = ...) -> None: ...

class PersistRequest(_message.Message):
    __slots__ = ("key", "request_id", "request_since")
    KEY_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    REQUEST_SINCE_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    request_id: bytes
    request_since: int
    def __init__(self, key: _Optional[bytes] = ..., request_id: _Optional[bytes] = ..., request_since: _Optional[int] = ...) -> None: ...

class ExpiryResponse(_message.Message):
    __slots__ = ("ts", "existed", "had_deadline")
    TS_FIELD_NUMBER: _ClassVar[int]
    EXISTED_FIELD_NUMBER: _ClassVar[int]
    HAD_DEADLINE_FIELD_NUMBER: _ClassVar[int]
    ts: int
    existed: bool
    had_deadline: bool
    def __init__(self, ts: _Optional[int] = ..., existed: bool = ..., had_deadline: bool = ...) -> None: ...

class ScanRequest(_message.Message):
    __slots__ = ("start_key", "end_key", "rows_max", "reverse", "keys_only", "at", "page_bytes_max")
    START_KEY_FIELD_NUMBER: _ClassVar[int]
    END_KEY_FIELD_NUMBER: _ClassVar[int]
    ROWS_MAX_FIELD_NUMBER: _ClassVar[int]
    REVERSE_FIELD_NUMBER: _ClassVar[int]
    KEYS_ONLY_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    PAGE_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    start_key: bytes
    end_key: bytes
    rows_max: int
    reverse: bool
    keys_only: bool
    at: int
    page_bytes_max: int
    def __init__(self, start_key: _Optional[bytes] = ..., end_key: _Optional[bytes] = ..., rows_max: _Optional[int] = ..., reverse: bool = ..., keys_only: bool = ..., at: _Optional[int] = ..., page_bytes_max: _Optional[int] = ...) -> None: ...

class ScanPage(_message.Message):
    __slots__ = ("at", "rows", "resume_key")
    AT_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    RESUME_KEY_FIELD_NUMBER: _ClassVar[int]
    at: int
    rows: _containers.RepeatedCompositeFieldContainer[KeyValue]
    resume_key: bytes
    def __init__(self, at: _Optional[int] = ..., rows: _Optional[_Iterable[_Union[KeyValue, _Mapping]]] = ..., resume_key: _Optional[bytes] = ...) -> None: ...

class KeyValue(_message.Message):
    __slots__ = ("key", "value", "ts", "expires_at", "value_type")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    TS_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    VALUE_TYPE_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    value: bytes
    ts: int
    expires_at: int
    value_type: ValueType
    def __init__(self, key: _Optional[bytes] = ..., value: _Optional[bytes] = ..., ts: _Optional[int] = ..., expires_at: _Optional[int] = ..., value_type: _Optional[_Union[ValueType, str]] = ...) -> None: ...

class WatchRequest(_message.Message):
    __slots__ = ("start_key", "end_key", "after", "snapshot", "until", "coalesce", "with_previous", "keys_only")
    START_KEY_FIELD_NUMBER: _ClassVar[int]
    END_KEY_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    COALESCE_FIELD_NUMBER: _ClassVar[int]
    WITH_PREVIOUS_FIELD_NUMBER: _ClassVar[int]
    KEYS_ONLY_FIELD_NUMBER: _ClassVar[int]
    start_key: bytes
    end_key: bytes
    after: int
    snapshot: bool
    until: int
    coalesce: bool
    with_previous: bool
    keys_only: bool
    def __init__(self, start_key: _Optional[bytes] = ..., end_key: _Optional[bytes] = ..., after: _Optional[int] = ..., snapshot: bool = ..., until: _Optional[int] = ..., coalesce: bool = ..., with_previous: bool = ..., keys_only: bool = ...) -> None: ...

class WatchResponse(_message.Message):
    __slots__ = ("changes", "resolved", "is_snapshot", "stalled")
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    RESOLVED_FIELD_NUMBER: _ClassVar[int]
    IS_SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    STALLED_FIELD_NUMBER: _ClassVar[int]
    changes: _containers.RepeatedCompositeFieldContainer[Change]
    resolved: int
    is_snapshot: bool
    stalled: str
    def __init__(self, changes: _Optional[_Iterable[_Union[Change, _Mapping]]] = ..., resolved: _Optional[int] = ..., is_snapshot: bool = ..., stalled: _Optional[str] = ...) -> None: ...

class Change(_message.Message):
    __slots__ = ("key", "ts", "kind", "row", "previous")
    KEY_FIELD_NUMBER: _ClassVar[int]
    TS_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    ROW_FIELD_NUMBER: _ClassVar[int]
    PREVIOUS_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    ts: int
    kind: ChangeKind
    row: KeyValue
    previous: KeyValue
    def __init__(self, key: _Optional[bytes] = ..., ts: _Optional[int] = ..., kind: _Optional[_Union[ChangeKind, str]] = ..., row: _Optional[_Union[KeyValue, _Mapping]] = ..., previous: _Optional[_Union[KeyValue, _Mapping]] = ...) -> None: ...

class TimestampRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class TimestampResponse(_message.Message):
    __slots__ = ("ts",)
    TS_FIELD_NUMBER: _ClassVar[int]
    ts: int
    def __init__(self, ts: _Optional[int] = ...) -> None: ...

class HoldRequest(_message.Message):
    __slots__ = ("hold_id", "at")
    HOLD_ID_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    hold_id: int
    at: int
    def __init__(self, hold_id: _Optional[int] = ..., at: _Optional[int] = ...) -> None: ...

class HoldResponse(_message.Message):
    __slots__ = ("hold_id", "at", "lifetime_ms")
    HOLD_ID_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    LIFETIME_MS_FIELD_NUMBER: _ClassVar[int]
    hold_id: int
    at: int
    lifetime_ms: int
    def __init__(self, hold_id: _Optional[int] = ..., at: _Optional[int] = ..., lifetime_ms: _Optional[int] = ...) -> None: ...

class ReleaseRequest(_message.Message):
    __slots__ = ("hold_id",)
    HOLD_ID_FIELD_NUMBER: _ClassVar[int]
    hold_id: int
    def __init__(self, hold_id: _Optional[int] = ...) -> None: ...

class ReleaseResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class AggregateRequest(_message.Message):
    __slots__ = ("start_key", "end_key", "at", "figures", "value", "filter", "group_by", "groups_max", "no_index")
    START_KEY_FIELD_NUMBER: _ClassVar[int]
    END_KEY_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    FIGURES_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    GROUP_BY_FIELD_NUMBER: _ClassVar[int]
    GROUPS_MAX_FIELD_NUMBER: _ClassVar[int]
    NO_INDEX_FIELD_NUMBER: _ClassVar[int]
    start_key: bytes
    end_key: bytes
    at: int
    figures: _containers.RepeatedScalarFieldContainer[str]
    value: str
    filter: str
    group_by: _containers.RepeatedScalarFieldContainer[str]
    groups_max: int
    no_index: bool
    def __init__(self, start_key: _Optional[bytes] = ..., end_key: _Optional[bytes] = ..., at: _Optional[int] = ..., figures: _Optional[_Iterable[str]] = ..., value: _Optional[str] = ..., filter: _Optional[str] = ..., group_by: _Optional[_Iterable[str]] = ..., groups_max: _Optional[int] = ..., no_index: bool = ...) -> None: ...

class AggregateResponse(_message.Message):
    __slots__ = ("header", "progress", "groups", "totals", "failure")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    TOTALS_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    header: AggregateHeader
    progress: AggregateProgress
    groups: AggregateGroups
    totals: AggregateTotals
    failure: QueryFailure
    def __init__(self, header: _Optional[_Union[AggregateHeader, _Mapping]] = ..., progress: _Optional[_Union[AggregateProgress, _Mapping]] = ..., groups: _Optional[_Union[AggregateGroups, _Mapping]] = ..., totals: _Optional[_Union[AggregateTotals, _Mapping]] = ..., failure: _Optional[_Union[QueryFailure, _Mapping]] = ...) -> None: ...

class AggregateHeader(_message.Message):
    __slots__ = ("at",)
    AT_FIELD_NUMBER: _ClassVar[int]
    at: int
    def __init__(self, at: _Optional[int] = ...) -> None: ...

class AggregateProgress(_message.Message):
    __slots__ = ("rows", "ranges", "ranges_all")
    ROWS_FIELD_NUMBER: _ClassVar[int]
    RANGES_FIELD_NUMBER: _ClassVar[int]
    RANGES_ALL_FIELD_NUMBER: _ClassVar[int]
    rows: int
    ranges: int
    ranges_all: int
    def __init__(self, rows: _Optional[int] = ..., ranges: _Optional[int] = ..., ranges_all: _Optional[int] = ...) -> None: ...

class AggregateGroups(_message.Message):
    __slots__ = ("groups",)
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    groups: _containers.RepeatedCompositeFieldContainer[AggregateGroup]
    def __init__(self, groups: _Optional[_Iterable[_Union[AggregateGroup, _Mapping]]] = ...) -> None: ...

class AggregateTotals(_message.Message):
    __slots__ = ("ranges", "rows", "skipped", "rows_read")
    RANGES_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    ROWS_READ_FIELD_NUMBER: _ClassVar[int]
    ranges: int
    rows: int
    skipped: int
    rows_read: int
    def __init__(self, ranges: _Optional[int] = ..., rows: _Optional[int] = ..., skipped: _Optional[int] = ..., rows_read: _Optional[int] = ...) -> None: ...

class AggregateGroup(_message.Message):
    __slots__ = ("name", "rows", "skipped", "figures")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    FIGURES_FIELD_NUMBER: _ClassVar[int]
    name: bytes
    rows: int
    skipped: int
    figures: _containers.RepeatedCompositeFieldContainer[AggregateFigure]
    def __init__(self, name: _Optional[bytes] = ..., rows: _Optional[int] = ..., skipped: _Optional[int] = ..., figures: _Optional[_Iterable[_Union[AggregateFigure, _Mapping]]] = ...) -> None: ...

class AggregateFigure(_message.Message):
    __slots__ = ("name", "digits", "approximate")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DIGITS_FIELD_NUMBER: _ClassVar[int]
    APPROXIMATE_FIELD_NUMBER: _ClassVar[int]
    name: str
    digits: str
    approximate: bool
    def __init__(self, name: _Optional[str] = ..., digits: _Optional[str] = ..., approximate: bool = ...) -> None: ...

class Index(_message.Message):
    __slots__ = ("name", "start_key", "end_key", "figures", "value", "group_by")
    NAME_FIELD_NUMBER: _ClassVar[int]
    START_KEY_FIELD_NUMBER: _ClassVar[int]
    END_KEY_FIELD_NUMBER: _ClassVar[int]
    FIGURES_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    GROUP_BY_FIELD_NUMBER: _ClassVar[int]
    name: str
    start_key: bytes
    end_key: bytes
    figures: _containers.RepeatedScalarFieldContainer[str]
    value: str
    group_by: str
    def __init__(self, name: _Optional[str] = ..., start_key: _Optional[bytes] = ..., end_key: _Optional[bytes] = ..., figures: _Optional[_Iterable[str]] = ..., value: _Optional[str] = ..., group_by: _Optional[str] = ...) -> None: ...

class CreateIndexRequest(_message.Message):
    __slots__ = ("index",)
    INDEX_FIELD_NUMBER: _ClassVar[int]
    index: Index
    def __init__(self, index: _Optional[_Union[Index, _Mapping]] = ...) -> None: ...

class CreateIndexResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListIndexesRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListIndexesResponse(_message.Message):
    __slots__ = ("indexes",)
    INDEXES_FIELD_NUMBER: _ClassVar[int]
    indexes: _containers.RepeatedCompositeFieldContainer[IndexStatus]
    def __init__(self, indexes: _Optional[_Iterable[_Union[IndexStatus, _Mapping]]] = ...) -> None: ...

class IndexStatus(_message.Message):
    __slots__ = ("index", "state", "ranges", "ranges_ready", "rows", "bytes")
    INDEX_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    RANGES_FIELD_NUMBER: _ClassVar[int]
    RANGES_READY_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    index: Index
    state: str
    ranges: int
    ranges_ready: int
    rows: int
    bytes: int
    def __init__(self, index: _Optional[_Union[Index, _Mapping]] = ..., state: _Optional[str] = ..., ranges: _Optional[int] = ..., ranges_ready: _Optional[int] = ..., rows: _Optional[int] = ..., bytes: _Optional[int] = ...) -> None: ...

class DropIndexRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class DropIndexResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class QueryRequest(_message.Message):
    __slots__ = ("sql", "parameters", "at", "no_index", "timeout_ms")
    SQL_FIELD_NUMBER: _ClassVar[int]
    PARAMETERS_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    NO_INDEX_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    sql: str
    parameters: _containers.RepeatedCompositeFieldContainer[SqlValue]
    at: int
    no_index: bool
    timeout_ms: int
    def __init__(self, sql: _Optional[str] = ..., parameters: _Optional[_Iterable[_Union[SqlValue, _Mapping]]] = ..., at: _Optional[int] = ..., no_index: bool = ..., timeout_ms: _Optional[int] = ...) -> None: ...

class SqlValue(_message.Message):
    __slots__ = ("boolean", "number", "text", "binary", "date", "timestamp")
    BOOLEAN_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    BINARY_FIELD_NUMBER: _ClassVar[int]
    DATE_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_FIELD_NUMBER: _ClassVar[int]
    boolean: bool
    number: str
    text: str
    binary: bytes
    date: str
    timestamp: str
    def __init__(self, boolean: bool = ..., number: _Optional[str] = ..., text: _Optional[str] = ..., binary: _Optional[bytes] = ..., date: _Optional[str] = ..., timestamp: _Optional[str] = ...) -> None: ...

class QueryResponse(_message.Message):
    __slots__ = ("header", "rows", "summary", "failure")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    SUMMARY_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    header: QueryHeader
    rows: QueryRows
    summary: QuerySummary
    failure: QueryFailure
    def __init__(self, header: _Optional[_Union[QueryHeader, _Mapping]] = ..., rows: _Optional[_Union[QueryRows, _Mapping]] = ..., summary: _Optional[_Union[QuerySummary, _Mapping]] = ..., failure: _Optional[_Union[QueryFailure, _Mapping]] = ...) -> None: ...

class QueryFailure(_message.Message):
    __slots__ = ("at", "message")
    AT_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    at: int
    message: str
    def __init__(self, at: _Optional[int] = ..., message: _Optional[str] = ...) -> None: ...

class QueryHeader(_message.Message):
    __slots__ = ("at", "columns", "types")
    AT_FIELD_NUMBER: _ClassVar[int]
    COLUMNS_FIELD_NUMBER: _ClassVar[int]
    TYPES_FIELD_NUMBER: _ClassVar[int]
    at: int
    columns: _containers.RepeatedScalarFieldContainer[str]
    types: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, at: _Optional[int] = ..., columns: _Optional[_Iterable[str]] = ..., types: _Optional[_Iterable[str]] = ...) -> None: ...

class QueryRows(_message.Message):
    __slots__ = ("rows",)
    ROWS_FIELD_NUMBER: _ClassVar[int]
    rows: _containers.RepeatedCompositeFieldContainer[QueryRow]
    def __init__(self, rows: _Optional[_Iterable[_Union[QueryRow, _Mapping]]] = ...) -> None: ...

class QueryRow(_message.Message):
    __slots__ = ("values",)
    VALUES_FIELD_NUMBER: _ClassVar[int]
    values: _containers.RepeatedCompositeFieldContainer[SqlValue]
    def __init__(self, values: _Optional[_Iterable[_Union[SqlValue, _Mapping]]] = ...) -> None: ...

class QuerySummary(_message.Message):
    __slots__ = ("warnings", "rows_read", "ranges")
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    ROWS_READ_FIELD_NUMBER: _ClassVar[int]
    RANGES_FIELD_NUMBER: _ClassVar[int]
    warnings: _containers.RepeatedCompositeFieldContainer[QueryWarning]
    rows_read: int
    ranges: int
    def __init__(self, warnings: _Optional[_Iterable[_Union[QueryWarning, _Mapping]]] = ..., rows_read: _Optional[int] = ..., ranges: _Optional[int] = ...) -> None: ...

class QueryWarning(_message.Message):
    __slots__ = ("code", "message", "count")
    CODE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    code: str
    message: str
    count: int
    def __init__(self, code: _Optional[str] = ..., message: _Optional[str] = ..., count: _Optional[int] = ...) -> None: ...

class InsertRequest(_message.Message):
    __slots__ = ("table", "columns", "rows")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    COLUMNS_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    table: str
    columns: _containers.RepeatedScalarFieldContainer[str]
    rows: _containers.RepeatedCompositeFieldContainer[InsertRow]
    def __init__(self, table: _Optional[str] = ..., columns: _Optional[_Iterable[str]] = ..., rows: _Optional[_Iterable[_Union[InsertRow, _Mapping]]] = ...) -> None: ...

class InsertRow(_message.Message):
    __slots__ = ("values", "defaults")
    VALUES_FIELD_NUMBER: _ClassVar[int]
    DEFAULTS_FIELD_NUMBER: _ClassVar[int]
    values: _containers.RepeatedCompositeFieldContainer[SqlValue]
    defaults: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, values: _Optional[_Iterable[_Union[SqlValue, _Mapping]]] = ..., defaults: _Optional[_Iterable[int]] = ...) -> None: ...

class InsertResponse(_message.Message):
    __slots__ = ("outcomes",)
    OUTCOMES_FIELD_NUMBER: _ClassVar[int]
    outcomes: _containers.RepeatedCompositeFieldContainer[InsertOutcome]
    def __init__(self, outcomes: _Optional[_Iterable[_Union[InsertOutcome, _Mapping]]] = ...) -> None: ...

class InsertOutcome(_message.Message):
    __slots__ = ("stored", "duplicate", "over_limit", "invalid", "failure")
    STORED_FIELD_NUMBER: _ClassVar[int]
    DUPLICATE_FIELD_NUMBER: _ClassVar[int]
    OVER_LIMIT_FIELD_NUMBER: _ClassVar[int]
    INVALID_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    stored: int
    duplicate: bool
    over_limit: OverLimit
    invalid: InvalidRow
    failure: WriteFailure
    def __init__(self, stored: _Optional[int] = ..., duplicate: bool = ..., over_limit: _Optional[_Union[OverLimit, _Mapping]] = ..., invalid: _Optional[_Union[InvalidRow, _Mapping]] = ..., failure: _Optional[_Union[WriteFailure, _Mapping]] = ...) -> None: ...

class OverLimit(_message.Message):
    __slots__ = ("counter", "remaining", "message")
    COUNTER_FIELD_NUMBER: _ClassVar[int]
    REMAINING_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    counter: str
    remaining: str
    message: str
    def __init__(self, counter: _Optional[str] = ..., remaining: _Optional[str] = ..., message: _Optional[str] = ...) -> None: ...

class InvalidRow(_message.Message):
    __slots__ = ("sqlstate", "message")
    SQLSTATE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    sqlstate: str
    message: str
    def __init__(self, sqlstate: _Optional[str] = ..., message: _Optional[str] = ...) -> None: ...

class ExecuteRequest(_message.Message):
    __slots__ = ("statements", "in_parts")
    STATEMENTS_FIELD_NUMBER: _ClassVar[int]
    IN_PARTS_FIELD_NUMBER: _ClassVar[int]
    statements: _containers.RepeatedCompositeFieldContainer[ExecuteStatement]
    in_parts: bool
    def __init__(self, statements: _Optional[_Iterable[_Union[ExecuteStatement, _Mapping]]] = ..., in_parts: bool = ...) -> None: ...

class ExecuteStatement(_message.Message):
    __slots__ = ("sql", "parameters")
    SQL_FIELD_NUMBER: _ClassVar[int]
    PARAMETERS_FIELD_NUMBER: _ClassVar[int]
    sql: str
    parameters: _containers.RepeatedCompositeFieldContainer[SqlValue]
    def __init__(self, sql: _Optional[str] = ..., parameters: _Optional[_Iterable[_Union[SqlValue, _Mapping]]] = ...) -> None: ...

class ExecuteResponse(_message.Message):
    __slots__ = ("header", "rows", "done", "progress", "committed")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    COMMITTED_FIELD_NUMBER: _ClassVar[int]
    header: QueryHeader
    rows: QueryRows
    done: StatementDone
    progress: int
    committed: bool
    def __init__(self, header: _Optional[_Union[QueryHeader, _Mapping]] = ..., rows: _Optional[_Union[QueryRows, _Mapping]] = ..., done: _Optional[_Union[StatementDone, _Mapping]] = ..., progress: _Optional[int] = ..., committed: bool = ...) -> None: ...

class StatementDone(_message.Message):
    __slots__ = ("command", "count")
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    command: str
    count: int
    def __init__(self, command: _Optional[str] = ..., count: _Optional[int] = ...) -> None: ...
