//! Damaged requests to a range.

use super::convert::{
    numbered_request, page_read, point_read, point_reads, transaction, write_request,
};
use isotherm_client::values::ValueOp;
use isotherm_fuzz::fuzz;
use isotherm_proto::internal as pb;
use isotherm_rangestate::ops::{Cas, Incr, Put};
use isotherm_rangestore::{Op, WriteRequest};
use isotherm_types::request::Write;
use isotherm_types::{KeyRange, Timestamp, limits};
use prost::Message;

fn batch() -> pb::WriteBatch {
    let writes = [
        Write::put("k", "v"),
        Write::delete("k"),
        Write::incr("k", -2),
        Write::RemoveVersion { key: "k".into(), ts: Timestamp(9) },
    ];
    let op = ValueOp::HashSet { fields: vec![("f".into(), "v".into())], only_new: false };
    let kind = Some(pb::write_op::Kind::ValueWrite(isotherm_codec::encode(&op).into()));
    pb::WriteBatch {
        session_issuer: 7,
        session_number: 8,
        seq: 9,
        lowest_outstanding_seq: 5,
        issued_at: 77,
        ops: writes
            .iter()
            .map(pb::WriteOp::from)
            .chain([pb::WriteOp { key: "k".into(), kind }])
            .collect(),
        txn: 0,
        bulk: false,
        mark: None,
    }
}

/// Panics unless `request` has the identity and the writes of `batch`, and keeps the limits.
fn check_request(request: &WriteRequest, batch: &pb::WriteBatch) {
    assert_eq!((request.id, batch.txn), (batch.write_id(), 0));
    assert_eq!(request.ops.len(), batch.ops.len());
    assert!((1..=limits::BATCH_OPS_MAX).contains(&request.ops.len()));
    for (op, sent) in request.ops.iter().zip(&batch.ops) {
        assert!((1..=limits::KEY_BYTES_MAX).contains(&op.write.key().len()));
        assert_eq!(*op.key(), sent.key);
        let write = match op.write.clone() {
            Op::Put(Put { key, value, expiry: None }) => Write::Put { key, value },
            Op::Delete(op) => Write::delete(op.key),
            Op::Cas(Cas { key, expected, value, expiry: None }) => {
                Write::Cas { key, expected, value }
            }
            Op::Incr(Incr { key, by, expiry: None }) => Write::Incr { key, by },
            Op::CasRemove(op) => Write::CasRemove { key: op.key, expected: op.expected },
            Op::RemoveVersion(op) => Write::RemoveVersion { key: op.key, ts: op.ts },
            other => {
                assert!(!other.needs_transaction(), "{other:?}");
                continue;
            }
        };
        assert_eq!(pb::WriteOp::from(&write), *sent);
    }
}

#[test]
fn damaged_batch_is_refused_or_keeps_the_limits() {
    let numbers = vec![0, 1, 5, 6, limits::BATCH_OPS_MAX as u32 - 1];
    let numbered = pb::NumberedBatch { batch: Some(batch()), numbers };
    fuzz("write_request", [batch().encode_to_vec(), numbered.encode_to_vec()], |input| {
        if let Ok(sent) = pb::WriteBatch::decode(input)
            && let Ok(request) = write_request(sent.clone())
        {
            check_request(&request, &sent);
            assert!(!request.is_numbered());
        }
        if let Ok(sent) = pb::WriteBatch::decode(input)
            && let Ok(request) =
                transaction(pb::Transact { batch: Some(sent.clone()), skip_results: false })
        {
            assert!((1..=limits::TABLE_WRITE_OPS_MAX).contains(&request.ops.len()));
            assert!(request.ops.iter().map(Op::key).eq(sent.ops.iter().map(|op| &op.key)));
        }
        if let Ok(sent) = pb::NumberedBatch::decode(input)
            && let Ok(request) = numbered_request(sent.clone())
        {
            check_request(&request, sent.batch.as_ref().expect("it was accepted"));
            let numbers: Vec<u32> =
                request.ops.iter().map(|op| op.number.expect("all have a number")).collect();
            assert_eq!(numbers, sent.numbers);
            assert!(numbers.is_sorted_by(|a, b| a < b));
            assert!(numbers.iter().all(|number| (*number as usize) < limits::BATCH_OPS_MAX));
        }
    });
}

#[test]
fn damaged_read_is_refused_or_keeps_the_limits() {
    let point = pb::ReadPoint { key: "k".into(), at: Some(9), ..Default::default() };
    let span = Some(pb::KeyRange::from(&KeyRange::prefix(b"k")));
    let page = pb::ReadPage { span, at: 9, max_keys: 10, reverse: true, ..Default::default() };
    let points = pb::ReadPoints { keys: vec!["k".into(), "other".into()], at: 9 };
    let samples = [point.encode_to_vec(), points.encode_to_vec(), page.encode_to_vec()];
    fuzz("read_request", samples, |input| {
        if let Ok(sent) = pb::ReadPoint::decode(input)
            && let Ok(read) = point_read(sent.clone())
        {
            assert!((1..=limits::KEY_BYTES_MAX).contains(&read.key.len()));
            assert_eq!((read.key, read.at, sent.txn), (sent.key, sent.at.map(Timestamp), 0));
        }
        if let Ok(sent) = pb::ReadPoints::decode(input)
            && let Ok(reads) = point_reads(sent.clone())
        {
            assert!((1..=limits::READ_KEYS_MAX).contains(&reads.len()));
            assert!(reads.iter().map(|read| &read.key).eq(&sent.keys));
            for read in &reads {
                assert!((1..=limits::KEY_BYTES_MAX).contains(&read.key.len()));
                assert_eq!(read.at, Some(Timestamp(sent.at)));
            }
        }
        if let Ok(sent) = pb::ReadPage::decode(input)
            && let Ok(read) = page_read(sent.clone())
        {
            let (start, end) = (read.span.start(), read.span.end());
            assert!(end.is_empty() || start < end);
            assert!(start.len().max(end.len()) <= limits::BOUND_BYTES_MAX);
            assert_eq!((Some(pb::KeyRange::from(&read.span)), sent.txn), (sent.span, 0));
        }
    });
}

#[test]
fn writes_survive_the_round_trip_between_processes() {
    let (key, ts) = (bytes::Bytes::from("k"), Timestamp(7));
    let expected = Some(bytes::Bytes::from("old"));
    let received = |op| {
        let request = write_request(pb::WriteBatch { ops: vec![op], ..batch() });
        request.ok().map(|mut request| request.ops.remove(0).write)
    };
    for write in [
        Write::put("k", "v"),
        Write::delete("k"),
        Write::Cas { key: key.clone(), expected: None, value: "v".into() },
        Write::incr("k", -3),
        Write::CasRemove { key: key.clone(), expected },
        Write::RemoveVersion { key, ts },
    ] {
        assert_eq!(received(pb::WriteOp::from(&write)), Some(write.into()));
    }
    let unknown = pb::WriteOp { key: "k".into(), kind: None };
    assert_eq!(received(unknown), None);
}
