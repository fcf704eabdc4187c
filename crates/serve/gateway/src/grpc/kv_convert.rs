//! Conversion between messages of the public API and the types of the client.

use super::refusal::{invalid, reason};
use crate::execute::check_bounds;
use bytes::Bytes;
use isotherm_aggregate::QueryText;
use isotherm_client::{
    AggregateOptions, CasOutcome, ClientError, Deleted, Entry, ErrorKind, Incremented, RequestId,
    ScanOptions, Write, WriteResult,
};
use isotherm_proto::v1::{self as pb, write_outcome};
use isotherm_types::{Key, KeyRange, Timestamp, ValueKind, limits};
use std::time::Duration;
use tonic::Status;

/// Validates `request_id` and `request_since` of a write. The client refuses an id without the timestamp.
pub(super) fn request_id(id: &[u8], since: Option<u64>) -> Result<Option<RequestId>, Status> {
    let since = since.map(Timestamp);
    match (id.len(), since) {
        (0, None) => Ok(None),
        (0, Some(_)) => Err(invalid("request_since is given without a request_id")),
        (16, _) => {
            let id = id.try_into().map_err(|_| invalid("request_id"))?;
            Ok(Some(RequestId { id, since }))
        }
        (n, _) => Err(invalid(format!(
            "request_id has {n} bytes: leave it out, or draw 16 bytes at random for each write"
        ))),
    }
}

/// The write and its time to live. Fails for a kind of write that this version does not know.
pub(super) fn batch_write(mut write: pb::BatchWrite) -> Result<(Write, Option<Duration>), Status> {
    use pb::batch_write::Kind;
    let ttl_ms = match &mut write.kind {
        Some(Kind::Put(put)) => put.ttl_ms.take(),
        Some(Kind::CompareAndSet(cas)) => cas.ttl_ms.take(),
        Some(Kind::Increment(increment)) => increment.ttl_ms.take(),
        Some(Kind::Remove(_)) | None => None,
    };
    let write = Write::try_from(write)
        .map_err(|_| invalid("a write of the batch is of an unknown kind"))?;
    Ok((write, ttl_ms.map(Duration::from_millis)))
}

pub(super) fn cas_response(outcome: CasOutcome) -> pb::CompareAndSetResponse {
    let CasOutcome { ts, applied, current, current_forgotten } = outcome;
    pb::CompareAndSetResponse { ts: ts.get(), applied, current, current_forgotten }
}

/// The outcomes of the writes of a batch. To stay below the default message limit of clients, current values
/// of failed compare-and-sets and error messages are omitted once they exceed `OUTCOMES_BYTES_MAX`.
pub(super) fn write_outcomes(
    results: Vec<Result<WriteResult, ClientError>>,
) -> Vec<pb::WriteOutcome> {
    let mut bytes = 0;
    let mut fits = |more: usize| {
        let fits = bytes + more <= limits::OUTCOMES_BYTES_MAX;
        bytes += if fits { more } else { 0 };
        fits
    };
    let mut outcomes: Vec<_> = results.into_iter().map(write_outcome).collect();
    for outcome in &mut outcomes {
        match &mut outcome.kind {
            Some(write_outcome::Kind::CompareAndSet(cas))
                if !fits(cas.current.as_ref().map_or(0, Bytes::len)) =>
            {
                (cas.current, cas.current_forgotten) = (None, true);
            }
            Some(write_outcome::Kind::Failure(failure)) if !fits(failure.message.len()) => {
                failure.message.clear();
            }
            _ => {}
        }
    }
    outcomes
}

/// The outcome of one write of a batch.
pub(super) fn write_outcome(result: Result<WriteResult, ClientError>) -> pb::WriteOutcome {
    let kind = match result {
        Ok(WriteResult::Put { ts }) => write_outcome::Kind::Put(pb::PutResponse { ts: ts.get() }),
        Ok(WriteResult::Deleted(Deleted { ts, existed })) => {
            write_outcome::Kind::Remove(pb::DeleteResponse { ts: ts.get(), existed })
        }
        Ok(WriteResult::Cas(outcome)) => write_outcome::Kind::CompareAndSet(cas_response(outcome)),
        Ok(WriteResult::Incremented(Incremented { ts, value })) => {
            write_outcome::Kind::Increment(pb::IncrementResponse { ts: ts.get(), value })
        }
        Ok(WriteResult::Refused { reason }) => {
            failure(pb::Reason::Condition, pb::Applied::No, reason)
        }
        Err(error) => {
            // `Expired` applies to the last attempt only: an earlier one may have been applied.
            let is_known = error.is_definite() && error.kind != ErrorKind::Expired;
            let applied = if is_known { pb::Applied::No } else { pb::Applied::Unknown };
            failure(reason(error.kind), applied, error.message)
        }
    };
    pb::WriteOutcome { kind: Some(kind) }
}

fn failure(reason: pb::Reason, applied: pb::Applied, mut message: String) -> write_outcome::Kind {
    limits::cut_to(&mut message, limits::OUTCOME_BYTES_MAX);
    let (reason, applied) = (reason.into(), applied.into());
    write_outcome::Kind::Failure(pb::WriteFailure {
        reason,
        applied,
        message,
        retry_after_ms: None,
    })
}

pub(super) fn scan_options(request: pb::ScanRequest) -> Result<ScanOptions, Status> {
    let pb::ScanRequest { start_key, end_key, rows_max, reverse, keys_only, at, page_bytes_max } =
        request;
    Ok(ScanOptions {
        span: key_range(start_key, end_key)?,
        limit: (rows_max > 0).then_some(rows_max),
        reverse,
        keys_only,
        at: at.map(Timestamp),
        page_bytes_max,
    })
}

/// The joined text is checked for its length later; this avoids decoding a very long list.
pub(super) fn check_figures(count: usize) -> Result<(), Status> {
    if count > limits::KEY_BYTES_MAX {
        return Err(invalid("too many figures in one pass"));
    }
    Ok(())
}

pub(super) fn check_groupings(count: usize) -> Result<(), Status> {
    if count > 1 {
        return Err(invalid(format!("{count} groupings: this version takes one at most")));
    }
    Ok(())
}

/// The lengths of the lists of `request` were checked before it was decoded.
pub(super) fn aggregate_options(request: pb::AggregateRequest) -> Result<AggregateOptions, Status> {
    let span = key_range(request.start_key, request.end_key)?;
    let group_by = request.group_by.into_iter().next().unwrap_or_default();
    let query = QueryText {
        functions: request.figures.join(","),
        value: request.value,
        filter: request.filter,
        group_by,
        groups_max: request.groups_max,
    };
    let at = request.at.map(Timestamp);
    Ok(AggregateOptions { span, query, at, no_index: request.no_index })
}

pub(super) fn key_range(start: Bytes, end: Bytes) -> Result<KeyRange, Status> {
    check_bounds(&start, &end)?;
    KeyRange::new(start, end).map_err(|e| invalid(e.to_string()))
}

pub(super) fn value_type(kind: ValueKind) -> pb::ValueType {
    match kind {
        ValueKind::String => pb::ValueType::String,
        ValueKind::Hash => pb::ValueType::Hash,
    }
}

pub(super) fn key_value((key, row): (Key, Entry)) -> pb::KeyValue {
    pb::KeyValue {
        key,
        value: row.value,
        ts: row.ts.get(),
        expires_at: row.expires_at.map(Timestamp::get),
        value_type: value_type(row.kind).into(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use prost::Message;

    #[test]
    fn current_values_are_omitted_beyond_the_response_limit() {
        let lost = |bytes: usize| {
            Ok(WriteResult::Cas(CasOutcome {
                ts: Timestamp(u64::MAX),
                applied: false,
                current: Some(vec![7; bytes].into()),
                current_forgotten: false,
            }))
        };
        let outcomes = write_outcomes((0..6).map(|_| lost(1 << 20)).collect());
        let known = |outcome: &pb::WriteOutcome| match &outcome.kind {
            Some(write_outcome::Kind::CompareAndSet(cas)) => {
                assert_ne!(cas.current.is_some(), cas.current_forgotten);
                assert!(!cas.applied);
                cas.current.is_some()
            }
            other => panic!("{other:?}"),
        };
        let known: Vec<_> = outcomes.iter().map(known).collect();
        assert_eq!(known, [true, true, false, false, false, false]);
        let error = || Err(ClientError::new(ErrorKind::Unavailable, "x".repeat(1000)));
        let outcomes = write_outcomes((0..limits::BATCH_OPS_MAX).map(|_| error()).collect());
        let response = pb::BatchResponse { outcomes, complete: false };
        assert!(response.encoded_len() < 4 << 20, "{}", response.encoded_len());
    }
}
