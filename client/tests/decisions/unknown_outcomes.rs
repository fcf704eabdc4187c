//! Administrative changes that fail after an attempt whose response was lost.

use crate::scripted::{Scripted, error, range};
use isotherm_client::{ClientError, ErrorKind};
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_types::{NodeId, RangeId};
use std::error::Error;
use tonic::Status;

#[derive(Debug, Clone, Copy)]
enum Change {
    Split,
    SplitAt,
    Transfer,
    Setting,
}

const ON_NODES: [Change; 3] = [Change::Split, Change::SplitAt, Change::Transfer];

fn lost() -> Status {
    Status::unknown("the connection broke")
}

fn refused(code: Code) -> Status {
    WireError::new(code, "refused").into_detailed_status()
}

/// The error of `change`, whose attempts end with `failures`.
async fn error_of(change: Change, failures: Vec<Status>) -> ClientError {
    let cluster = Scripted::start(vec![range(1, "", "", 1)], |_, _| error(Code::Unavailable)).await;
    cluster.state.failures.lock().unwrap().extend(failures);
    let admin = cluster.client.admin();
    match change {
        Change::Split => admin.split("m").await.unwrap_err(),
        Change::SplitAt => admin.split_at(vec!["m".into()]).await.unwrap_err(),
        Change::Transfer => admin.transfer_leader(RangeId(1), NodeId(2)).await.unwrap_err(),
        Change::Setting => admin.set_setting("split.size", "1GiB").await.unwrap_err(),
    }
}

#[tokio::test]
async fn refusal_of_a_node_is_indeterminate_only_after_a_lost_response() {
    for change in ON_NODES {
        let error = error_of(change, vec![lost(), refused(Code::Condition)]).await;
        assert_eq!(error.kind, ErrorKind::Indeterminate, "{change:?}: {error}");
        let last = error.source().unwrap().downcast_ref::<ClientError>().unwrap();
        assert_eq!(last.kind, ErrorKind::Condition, "{change:?}: {error}");

        let refusals = vec![refused(Code::Unavailable), refused(Code::Condition)];
        let error = error_of(change, refusals).await;
        assert_eq!(error.kind, ErrorKind::Condition, "{change:?}: {error}");
    }
}

#[tokio::test]
async fn refusal_of_the_meta_service_is_indeterminate_only_after_a_lost_response() {
    let revoked = || Status::permission_denied("the certificate is revoked");
    let error = error_of(Change::Setting, vec![lost(), revoked()]).await;
    assert_eq!(error.kind, ErrorKind::Indeterminate, "{error}");
    let error = error_of(Change::Setting, vec![revoked()]).await;
    assert_eq!(error.kind, ErrorKind::Condition, "{error}");
}

#[tokio::test]
async fn change_that_is_refused_until_its_time_limit_after_a_lost_response_is_indeterminate() {
    let calls = ON_NODES.map(|change| {
        let mut failures = vec![refused(Code::Unavailable); 2000];
        failures[0] = lost();
        error_of(change, failures)
    });
    for (change, error) in ON_NODES.iter().zip(futures::future::join_all(calls).await) {
        assert_eq!(error.kind, ErrorKind::Indeterminate, "{change:?}: {error}");
    }
}
