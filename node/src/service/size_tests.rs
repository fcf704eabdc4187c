//! Size limits of requests and responses: the maximum is accepted, one byte or item more is refused.

#![allow(clippy::unwrap_used)]
use super::{convert, range_stream};
use bytes::Bytes;
use isotherm_client::values::{Deadline, ValueOp};
use isotherm_proto::internal::{self as pb, write_op::Kind};
use isotherm_types::limits::{
    BATCH_OPS_MAX, BOUND_BYTES_MAX, KEY_BYTES_MAX, READ_KEYS_MAX, REQUEST_BYTES_MAX,
    TEXT_BYTES_MAX, TRANSACTION_KEYS_MAX, TRANSACTION_OPS_MAX, TTL_MS_MAX, VALUE_BYTES_MAX,
};
use prost::Message;

fn text(bytes: usize) -> Bytes {
    vec![b'x'; bytes].into()
}

fn put(key: usize, value: usize) -> pb::WriteOp {
    pb::WriteOp { key: text(key), kind: Some(Kind::Put(text(value))) }
}

fn cas(key: usize, expected: usize, value: usize) -> pb::WriteOp {
    let cas = pb::Cas { expected: Some(text(expected)), value: text(value) };
    pb::WriteOp { key: text(key), kind: Some(Kind::Cas(cas)) }
}

fn batch(ops: Vec<pb::WriteOp>) -> pb::WriteBatch {
    let most = u64::MAX;
    pb::WriteBatch {
        session_issuer: most,
        session_number: most,
        seq: most,
        lowest_outstanding_seq: most,
        issued_at: most,
        ops,
        txn: 0,
        bulk: false,
        mark: None,
    }
}

/// The size limit of a message in `isotherm_proto::sizes`.
fn row(message: &str) -> usize {
    let mut limits = isotherm_proto::sizes::WHOLE.into_iter().flatten();
    limits.find(|(name, _, _)| *name == message).unwrap().1
}

#[test]
fn oversized_write_is_refused() {
    const MIB: usize = 1 << 20;
    // A batch with 8 MiB of keys and values, and `more` bytes.
    let fill = |more: usize| {
        let mut ops = vec![put(100, VALUE_BYTES_MAX); 7];
        ops.push(put(100, MIB - 800 + more));
        batch(ops)
    };
    let bytes =
        |batch: &pb::WriteBatch| convert::write_request(batch.clone()).map(|w| w.size_bytes());
    let (largest, too_large) = (fill(0), fill(1));
    assert!(bytes(&largest).is_ok_and(|n| n == REQUEST_BYTES_MAX));
    let many = REQUEST_BYTES_MAX / BATCH_OPS_MAX;
    for (good, bad, limit) in [
        (
            batch(vec![put(KEY_BYTES_MAX, 1)]),
            batch(vec![put(KEY_BYTES_MAX + 1, 1)]),
            "limit is 4096",
        ),
        (
            batch(vec![put(1, VALUE_BYTES_MAX)]),
            batch(vec![put(1, VALUE_BYTES_MAX + 1)]),
            "limit is 1048576",
        ),
        (
            batch(vec![cas(1, 1, VALUE_BYTES_MAX)]),
            batch(vec![cas(1, 1, VALUE_BYTES_MAX + 1)]),
            "limit is 1048576",
        ),
        (
            batch(vec![put(1, 1); BATCH_OPS_MAX]),
            batch(vec![put(1, 1); BATCH_OPS_MAX + 1]),
            "1 to 16384 are allowed",
        ),
        (
            batch(vec![cas(1, REQUEST_BYTES_MAX - 2, 1)]),
            batch(vec![cas(1, REQUEST_BYTES_MAX - 1, 1)]),
            "limit is 8388608",
        ),
        (
            batch(vec![cas(255, many - 255 - 8, 8); BATCH_OPS_MAX]),
            batch(
                [
                    vec![cas(255, many - 255 - 8, 8); BATCH_OPS_MAX - 1],
                    vec![cas(256, many - 255 - 8, 8)],
                ]
                .concat(),
            ),
            "limit is 8388608",
        ),
        (largest, too_large, "limit is 8388608"),
    ] {
        let (good_bytes, bad_bytes) = (good.encoded_len(), bad.encoded_len());
        assert!(bytes(&good).is_ok(), "{good_bytes} bytes, {limit}");
        assert!(good_bytes <= row("isotherm.internal.v1.WriteBatch"), "{good_bytes} bytes");
        let refused = bytes(&bad).unwrap_err().to_string();
        assert!(refused.contains(limit), "{bad_bytes} bytes: {refused}");
    }
}

#[test]
fn transaction_beyond_a_limit_is_refused() {
    let keys = |count: usize| -> Vec<_> {
        (0..count).map(|n| pb::WriteOp { key: n.to_string().into(), ..put(1, 1) }).collect()
    };
    let bytes = |less: usize| vec![put(1, VALUE_BYTES_MAX), put(1, VALUE_BYTES_MAX - less)];
    let expire = |ms| {
        let kind = Some(Kind::Expire(isotherm_types::Expiry::AfterMs(ms).into()));
        vec![pb::WriteOp { key: text(1), kind }]
    };
    let check =
        |ops| convert::transaction(pb::Transact { batch: Some(batch(ops)), skip_results: false });
    for (good, bad, limit) in [
        (keys(1), keys(0), "no operations"),
        (keys(TRANSACTION_KEYS_MAX), keys(TRANSACTION_KEYS_MAX + 1), "1001 keys"),
        (
            vec![put(1, 1); TRANSACTION_OPS_MAX],
            vec![put(1, 1); TRANSACTION_OPS_MAX + 1],
            "2001 operations",
        ),
        (bytes(2), bytes(1), "2097153 bytes"),
        (expire(1), expire(0), "time to live"),
        (expire(TTL_MS_MAX), expire(TTL_MS_MAX + 1), "time to live"),
    ] {
        assert_eq!(check(good).err(), None, "{limit}");
        let refused = check(bad).map(drop).unwrap_err().to_string();
        assert!(refused.contains(limit), "{refused}");
    }
}

#[test]
fn guard_outside_of_a_transaction_is_refused() {
    let guard = pb::WriteOp { key: text(1), kind: Some(Kind::CheckAbsent(pb::Unit {})) };
    let refused = convert::write_request(batch(vec![put(1, 1), guard])).unwrap_err().to_string();
    assert!(refused.contains("only in a transaction"), "{refused}");
}

#[test]
fn value_operation_is_validated_and_cannot_pose_as_a_read() {
    let encoded = |op: ValueOp| Bytes::from(isotherm_codec::encode(&op));
    let (read, write) = (|op| Kind::ValueRead(encoded(op)), |op| Kind::ValueWrite(encoded(op)));
    let expire = |ms| ValueOp::GetExpire(Deadline::Set(isotherm_types::Expiry::AfterMs(ms)));
    let append = |bytes| write(ValueOp::Append(text(bytes)));
    let alone = |kind| batch(vec![pb::WriteOp { key: text(1), kind: Some(kind) }]);
    let check =
        |kind| convert::transaction(pb::Transact { batch: Some(alone(kind)), skip_results: false });
    for (good, bad, case) in [
        (read(ValueOp::Get), read(ValueOp::GetDelete), "a write as a read"),
        (write(ValueOp::Incr(1)), Kind::ValueWrite(text(3)), "no record"),
        (append(VALUE_BYTES_MAX), append(VALUE_BYTES_MAX + 1), "a large value"),
        (write(expire(TTL_MS_MAX)), write(expire(TTL_MS_MAX + 1)), "a long time to live"),
    ] {
        assert_eq!(check(good).err(), None, "{case}");
        assert!(check(bad).is_err(), "{case}");
    }
    assert!(convert::write_request(alone(write(ValueOp::Get))).is_err(), "a read in a batch");
    // The store tells the meta service about deadlines by this.
    assert!(
        convert::write_request(alone(write(expire(1)))).unwrap().ops[0].write.expiry().is_some()
    );
}

#[test]
fn value_operations_beyond_the_size_of_a_request_are_not_decoded() {
    let op = |encoded| pb::WriteOp { key: text(1), kind: Some(Kind::ValueWrite(encoded)) };
    let append = Bytes::from(isotherm_codec::encode(&ValueOp::Append(text(VALUE_BYTES_MAX))));
    let mut ops = vec![op(append); REQUEST_BYTES_MAX / VALUE_BYTES_MAX];
    ops.push(op(text(3)));
    let refused = convert::write_request(batch(ops)).unwrap_err().to_string();
    assert!(refused.contains("more than 8388608 bytes"), "{refused}");
}

#[test]
fn oversized_read_is_refused() {
    let point =
        |bytes| convert::point_read(pb::ReadPoint { key: text(bytes), ..Default::default() });
    assert!(point(KEY_BYTES_MAX).is_ok() && point(KEY_BYTES_MAX + 1).is_err());
    let span =
        |bytes| convert::key_range(Some(pb::KeyRange { start: text(bytes), end: Bytes::new() }));
    assert!(span(BOUND_BYTES_MAX).is_ok());
    let refused = span(BOUND_BYTES_MAX + 1).unwrap_err().to_string();
    assert!(refused.contains("more than 8192 bytes"), "{refused}");
}

#[test]
fn read_of_several_keys_beyond_a_limit_is_refused() {
    let read = |keys: Vec<Bytes>| convert::point_reads(pb::ReadPoints { keys, at: 9 });
    let largest = vec![text(KEY_BYTES_MAX); READ_KEYS_MAX];
    assert_eq!(read(largest).unwrap().len(), READ_KEYS_MAX);
    for (keys, limit) in [
        (Vec::new(), "1 to 512 are allowed"),
        (vec![text(1); READ_KEYS_MAX + 1], "1 to 512 are allowed"),
        (vec![text(1), text(KEY_BYTES_MAX + 1)], "limit is 4096"),
    ] {
        let refused = read(keys).unwrap_err().to_string();
        assert!(refused.contains(limit), "{refused}");
    }
    assert!(read(vec![text(1), text(0)]).is_err(), "an empty key");
}

/// Ranges of an older version can return results that are larger than a message.
#[test]
fn oversized_response_is_replaced_by_an_error() {
    use pb::range_response::Body;
    const MIB: usize = 1 << 20;
    let result = |bytes: usize| {
        let cas = pb::CasResult { current: Some(text(bytes)), ..Default::default() };
        pb::OpResult { kind: Some(pb::op_result::Kind::Cas(cas)), ts: None }
    };
    let respond = |last: usize| {
        let mut results = vec![result(MIB); 15];
        results.push(result(last));
        let result = pb::WriteBatchResult { results, ..Default::default() };
        range_stream::response(1, Ok(Body::Write(result)))
    };
    // Between two sizes of the last value only its own bytes change.
    let framing = respond(MIB / 2).encoded_len() - MIB / 2;
    let largest = row("isotherm.internal.v1.WriteBatchResult");
    let fits = respond(largest - framing);
    assert_eq!(fits.encoded_len(), largest);
    assert!(matches!(fits.body, Some(Body::Write(_))));
    let beyond = respond(largest - framing + 1);
    assert!(beyond.encoded_len() < TEXT_BYTES_MAX);
    assert!(matches!(beyond.body, Some(Body::Error(_))), "{beyond:?}");
}
