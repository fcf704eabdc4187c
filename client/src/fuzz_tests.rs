//! Damaged details of the status of a failed request.

use crate::ClientError;
use crate::call_error::CallError;
use bytes::Bytes;
use isotherm_fuzz::fuzz;
use isotherm_proto::Retry;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_types::limits::{ERROR_DESCRIPTORS_MAX, TEXT_BYTES_MAX};
use prost::Message;
use tonic::Status;

#[test]
fn damaged_details_count_as_no_response_or_keep_the_limits() {
    let error = |code: Code, message: &str| pb::Error {
        code: code.into(),
        message: message.to_owned(),
        ..Default::default()
    };
    let descriptors = vec![pb::Descriptor::default(); ERROR_DESCRIPTORS_MAX + 1];
    let samples = [
        pb::Error { retry_after_ms: 30, ..error(Code::Busy, "overloaded") },
        pb::Error { leader_node: 3, descriptors, ..error(Code::EpochMismatch, "changed") },
        // Too long, and of characters with several bytes, which must not be cut.
        error(Code::Indeterminate, &"ä".repeat(TEXT_BYTES_MAX / 2 + 1)),
    ];
    fuzz("error_details", samples.map(|sample| sample.encode_to_vec()), |input| {
        let details = Bytes::copy_from_slice(input);
        let error = CallError::from(Status::with_details(tonic::Code::Unknown, "failed", details));
        match &error {
            CallError::Returned(returned) => {
                assert!(returned.0.descriptors.len() <= ERROR_DESCRIPTORS_MAX);
            }
            CallError::NoResponse(_) => assert_eq!(error.code(), Code::Unavailable),
        }
        let may_be_applied = error.retry() == Retry::SameWriteOnly;
        let error = ClientError::from(error);
        assert!(error.message.len() <= TEXT_BYTES_MAX);
        if may_be_applied {
            assert!(!error.is_definite());
        }
    });
}
