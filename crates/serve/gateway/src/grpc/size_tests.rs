//! Size limits of requests and responses: the maximum is accepted, one byte or item more is refused.

#![allow(clippy::unwrap_used)]
use super::kv_convert;
use crate::execute::{check_many, check_query};
use bytes::Bytes;
use isotherm_client::{CasOutcome, ClientError, ErrorKind, WriteResult};
use isotherm_proto::v1;
use isotherm_types::Timestamp;
use isotherm_types::limits::{
    BOUND_BYTES_MAX, GET_MANY_KEYS_MAX, OUTCOME_BYTES_MAX, OUTCOMES_BYTES_MAX, TEXT_BYTES_MAX,
};

fn text(bytes: usize) -> Bytes {
    vec![b'x'; bytes].into()
}

#[test]
fn oversized_span_is_refused() {
    let end = |bytes| kv_convert::key_range(Bytes::new(), text(bytes));
    assert!(end(BOUND_BYTES_MAX).is_ok());
    assert!(end(BOUND_BYTES_MAX + 1).unwrap_err().message().contains("more than 8192 bytes"));
    let reversed = kv_convert::key_range(text(BOUND_BYTES_MAX), text(1)).unwrap_err();
    assert!(reversed.message().len() <= TEXT_BYTES_MAX, "the message is sent in a header");
}

#[test]
fn oversized_query_is_refused() {
    let parse = |change: &dyn Fn(&mut v1::AggregateRequest)| {
        let mut request =
            v1::AggregateRequest { figures: vec!["count".into()], ..Default::default() };
        change(&mut request);
        let options = kv_convert::aggregate_options(request).map_err(|e| e.message().to_owned())?;
        check_query(&options).map_err(|e| e.to_string())
    };
    let path = |bytes: usize| format!("json:{}", "p".repeat(bytes - 5));
    assert_eq!(parse(&|r| r.value = path(4 << 10)), Ok(()));
    assert!(parse(&|r| r.value = path((4 << 10) + 1)).unwrap_err().contains("4096"));
    assert_eq!(parse(&|r| r.group_by = vec![path(4 << 10)]), Ok(()));
    assert!(parse(&|r| r.group_by = vec![path((4 << 10) + 1)]).unwrap_err().contains("4096"));
    let filter = |bytes: usize| format!("value = '{}'", "v".repeat(bytes - 10));
    assert_eq!(parse(&|r| r.filter = filter(16 << 10)), Ok(()));
    assert!(parse(&|r| r.filter = filter((16 << 10) + 1)).unwrap_err().contains("16384"));
    let functions =
        |count: usize| (0..count).map(|n| format!("p{}.{n}", 1 + n % 90)).collect::<Vec<_>>();
    assert_eq!(parse(&|r| r.figures = functions(64)), Ok(()));
    assert!(parse(&|r| r.figures = functions(65)).is_err());
}

#[test]
fn request_id_and_number_of_keys_are_validated() {
    let id = |bytes: usize| kv_convert::request_id(&vec![7; bytes], Some(1));
    assert!(id(16).unwrap().is_some());
    for bytes in [1, 15, 17, 1 << 20] {
        assert!(id(bytes).unwrap_err().message().contains(&format!("has {bytes} bytes")));
    }
    assert!(check_many(GET_MANY_KEYS_MAX).is_ok());
    for keys in [0, GET_MANY_KEYS_MAX + 1] {
        let refused = check_many(keys).unwrap_err();
        assert!(refused.to_string().contains("1 to 1000 are allowed"), "{refused}");
    }
}

#[test]
fn batch_response_is_cut_one_byte_above_its_limits() {
    let failed_cas = |bytes: usize| {
        Ok(WriteResult::Cas(CasOutcome {
            ts: Timestamp(1),
            applied: false,
            current: Some(text(bytes)),
            current_forgotten: false,
        }))
    };
    let values = |more: usize| {
        let half = OUTCOMES_BYTES_MAX / 2;
        let outcomes = kv_convert::write_outcomes(vec![failed_cas(half), failed_cas(half + more)]);
        let has_value = |outcome: &v1::WriteOutcome| match &outcome.kind {
            Some(v1::write_outcome::Kind::CompareAndSet(cas)) => cas.current.is_some(),
            other => panic!("{other:?}"),
        };
        outcomes.iter().map(has_value).collect::<Vec<_>>()
    };
    assert_eq!(values(0), [true, true]);
    assert_eq!(values(1), [true, false]);
    let message = |bytes: usize| {
        let error = Err(ClientError::new(ErrorKind::Unavailable, "x".repeat(bytes)));
        match kv_convert::write_outcomes(vec![error]).remove(0).kind {
            Some(v1::write_outcome::Kind::Failure(failure)) => failure.message,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(message(OUTCOME_BYTES_MAX).len(), OUTCOME_BYTES_MAX);
    assert!(!message(OUTCOME_BYTES_MAX).ends_with('…'));
    let cut = message(OUTCOME_BYTES_MAX + 1);
    assert!(cut.len() <= OUTCOME_BYTES_MAX && cut.ends_with('…'), "{cut}");
}
