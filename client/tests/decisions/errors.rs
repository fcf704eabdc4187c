//! The facts in errors, and the errors below them.

use crate::scripted::{Reply, Scripted, error, found, range};
use isotherm_client::{ClientError, ErrorKind, SizeLimit, Write};
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::{Code, Reason};
use isotherm_types::limits::VALUE_BYTES_MAX;
use isotherm_types::{NodeId, Timestamp};
use std::error::Error;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A cluster that refuses every request with `refusal`, and suggests a pause beyond the time limit: the client
/// returns the refusal instead of repeating the request.
async fn refusing(refusal: pb::Error) -> Scripted {
    let refusal = pb::Error { retry_after_ms: 60_000, ..refusal };
    let script = move |_: usize, _: &_| Reply::Error(refusal.clone());
    Scripted::start(vec![range(1, "", "", 1)], script).await
}

/// The code of the wire error that is the source of `error`.
fn source_code(error: &ClientError) -> Option<Code> {
    error.source()?.downcast_ref().map(WireError::code)
}

#[tokio::test]
async fn refused_request_has_the_leader_that_the_node_named() {
    let code = Code::NotLeader.into();
    let cluster = refusing(pb::Error { code, leader_node: 2, ..pb::Error::default() }).await;
    for refused in [
        cluster.client.get("k").await.map(drop).unwrap_err(),
        cluster.client.put("k", "v").await.map(drop).unwrap_err(),
    ] {
        assert_eq!((refused.kind, refused.leader), (ErrorKind::Unavailable, Some(NodeId(2))));
        assert_eq!(source_code(&refused), Some(Code::NotLeader));
    }
}

#[tokio::test]
async fn need_for_an_upgrade_is_known_by_its_reason_or_by_the_words_of_an_older_node() {
    for (reason, message, needs_upgrade) in [
        (Reason::NeedsUpgrade, "too early", true),
        (Reason::Other, "no right to the key `upgrade finalize`", false),
        (Reason::Unspecified, "finish the upgrade with `isotherm upgrade finalize`", true),
        (Reason::Unspecified, "no right to the key", false),
    ] {
        let mut refusal = pb::Error::from(WireError::new(Code::Condition, message));
        refusal.set_reason(reason);
        let cluster = refusing(refusal).await;
        let refused = cluster.client.put("k", "v").await.unwrap_err();
        assert_eq!(refused.kind, ErrorKind::Condition, "{message}");
        assert_eq!(refused.needs_upgrade(), needs_upgrade, "{message}");
    }
}

#[tokio::test]
async fn busy_cluster_suggests_a_pause() {
    let cluster = refusing(pb::Error { code: Code::Busy.into(), ..pb::Error::default() }).await;
    let writes = || vec![Write::put("a", "1"), Write::put("b", "2")];
    for refused in [
        cluster.client.get("k").await.map(drop).unwrap_err(),
        cluster.client.put("k", "v").await.map(drop).unwrap_err(),
        cluster.client.batch(writes()).await.map(drop).unwrap_err(),
    ] {
        let pause = Some(Duration::from_secs(60));
        assert_eq!((refused.kind, refused.retry_after), (ErrorKind::Busy, pause), "{refused:?}");
        assert_eq!(source_code(&refused), Some(Code::Busy));
    }
}

#[tokio::test]
async fn lost_history_is_reported_with_the_oldest_timestamp() {
    let cluster = Scripted::start(vec![range(1, "", "", 1)], |_, _| found("v", 5)).await;
    cluster.state.safe_point.store(78, Ordering::SeqCst);
    let refused = cluster.client.hold(Timestamp(77)).await.map(drop).unwrap_err();
    assert_eq!(refused.kind, ErrorKind::SnapshotTooOld);
    assert_eq!(refused.safe_point, Some(Timestamp(78)));
    assert_eq!(source_code(&refused), Some(Code::SnapshotTooOld));
}

#[tokio::test]
async fn too_large_value_is_refused_with_the_limit() {
    let cluster = Scripted::start(vec![range(1, "", "", 1)], |_, _| error(Code::Internal)).await;
    let refused = cluster.client.put("k", vec![0; VALUE_BYTES_MAX + 1]).await.unwrap_err();
    assert_eq!((refused.kind, refused.limit), (ErrorKind::TooLarge, Some(SizeLimit::ValueBytes)));
    assert!(cluster.state.received().is_empty());
}

#[tokio::test]
async fn meta_service_that_does_not_answer_is_unreachable() {
    let cluster = Scripted::start(vec![range(1, "", "", 1)], |_, _| found("v", 5)).await;
    cluster.shorten_timeout();
    // The scripted meta service does not implement this request.
    let unreachable = cluster.client.admin().status().await.unwrap_err();
    assert_eq!(unreachable.kind, ErrorKind::Unreachable);
    assert_eq!(source_code(&unreachable), Some(Code::Unavailable));
}
