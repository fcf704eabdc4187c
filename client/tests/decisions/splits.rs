//! Splits and merges requested by an operator.

use crate::scripted::{Scripted, error, range};
use isotherm_client::ErrorKind;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_types::RangeId;
use prost::Message;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tonic::Status;

/// The status with which a node refuses a unary call.
fn refused(error: &pb::Error) -> Status {
    Status::with_details(tonic::Code::FailedPrecondition, "scripted", error.encode_to_vec().into())
}

async fn cluster(responses: Vec<Result<pb::SplitRangeResponse, Status>>) -> Scripted {
    let cluster = Scripted::start(vec![range(1, "", "", 1)], |_, _| error(Code::Unavailable)).await;
    cluster.state.splits.lock().unwrap().extend(responses);
    cluster
}

fn already_split() -> Status {
    refused(&pb::Error {
        code: Code::EpochMismatch.into(),
        descriptors: vec![range(1, "", "m", 2), range(2, "m", "", 2)],
        ..pb::Error::default()
    })
}

#[tokio::test]
async fn split_with_a_lost_response_is_reported_as_done() {
    // A connection that breaks during a call is reported with any of these codes.
    for code in [tonic::Code::Unavailable, tonic::Code::Unknown, tonic::Code::Internal] {
        let lost = Status::new(code, "the connection broke");
        let cluster = cluster(vec![Err(lost), Err(already_split())]).await;
        let after = cluster.client.admin().split("m").await.unwrap();
        assert_eq!(after.iter().map(|d| d.id.get()).collect::<Vec<_>>(), [1, 2]);
    }
}

/// A repeated request could merge the next neighbour as well.
#[tokio::test]
async fn merge_with_a_lost_response_is_indeterminate_and_not_repeated() {
    let cluster = cluster(Vec::new()).await;
    let admin = cluster.client.admin();
    let lost = admin.merge_ranges(RangeId(1), Duration::from_secs(1)).await.unwrap_err();
    assert_eq!(lost.kind, ErrorKind::Indeterminate);
    assert_eq!(cluster.state.merges.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn split_at_an_existing_boundary_fails_with_condition() {
    let cluster = cluster(vec![Err(already_split())]).await;
    let refused = cluster.client.admin().split("m").await.unwrap_err();
    assert_eq!(refused.kind, ErrorKind::Condition);
}

#[tokio::test]
async fn split_at_many_keys_waits_for_a_map_that_lags_behind() {
    // The client learns only the parent of a split. The map has neither, and is older than that parent.
    let descriptors = vec![range(1, "", "m", 2)];
    let cluster = cluster(vec![Ok(pb::SplitRangeResponse { descriptors })]).await;
    let state = cluster.state.clone();
    tokio::spawn(async move {
        while state.lookups.load(Ordering::SeqCst) < 3 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        state.set_ranges(vec![range(1, "", "m", 2), range(2, "m", "", 2)]);
    });
    assert!(cluster.client.admin().split_at(vec!["m".into()]).await.unwrap());
}
