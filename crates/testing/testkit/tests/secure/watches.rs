//! A watch needs a grant for its span, as long as it runs.

use crate::common::eventually;
use crate::common::operated::PATIENCE;
use crate::common::operator::Operator;
use crate::watch::{
    changes_up_to, described, failure, next, of_prefix, received, refusal, request_of_prefix,
};
use isotherm_client::ErrorKind;
use isotherm_net::Credentials;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_testkit::{ClusterOptions, Member, isotherm_binary};
use tokio::time::timeout;
use tonic::Code;

#[tokio::test(flavor = "multi_thread")]
async fn user_watches_only_its_prefix_and_only_until_the_grant_is_revoked() {
    // The connections of `Secured` age within seconds, which could be mistaken for the effect of the revocation.
    let dir = tempfile::tempdir().unwrap();
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let (root, cluster) =
        Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), options);
    for line in [
        "put orders/0 0",
        "user create shop",
        "grant shop read --prefix orders/",
        "token create shop --out shop",
    ] {
        root.ok(line);
    }
    let shop = root.acting_as("shop");
    shop.until_ok("get orders/0");
    let (writer, reader) = (root.client(), shop.client());
    let address = cluster.process(Member::Node(0)).spec().listen.to_string();
    let credentials = Credentials::load(&dir.path().join("shop"), None).unwrap();
    let mut kv =
        KvClient::new(isotherm_transport::connect_as(&address, &credentials).await.unwrap());

    // The second span contains that of the grant.
    for prefix in ["secret/", "orders"] {
        let status = refusal(kv.watch(request_of_prefix(prefix))).await;
        assert_eq!(status.code(), Code::PermissionDenied, "{prefix}: {status}");
        let error = failure(&mut reader.watch(of_prefix(prefix))).await;
        assert_eq!(error.kind, ErrorKind::Condition, "{prefix}: {error}");
    }

    let mut watch = reader.watch(of_prefix("orders/"));
    next(&mut watch).await;
    let mut stream = kv.watch(request_of_prefix("orders/")).await.unwrap().into_inner();
    assert!(received(&mut stream).await.unwrap().resolved.is_some());
    writer.put("secret/1", "1").await.unwrap();
    let written = writer.put("orders/1", "2").await.unwrap();
    assert_eq!(described(&changes_up_to(&mut watch, written).await), "Put orders/1=2");
    let first_changes = async {
        loop {
            let changes = received(&mut stream).await.unwrap().changes;
            if !changes.is_empty() {
                return changes;
            }
        }
    };
    let changes = timeout(PATIENCE, first_changes).await.expect("no change in time");
    assert!(matches!(&changes[..], [change] if change.key == "orders/1"), "{changes:?}");

    root.ok("revoke shop read --prefix orders/");
    let end = async { while let Ok(Some(_)) = stream.message().await {} };
    timeout(PATIENCE, end).await.expect("the watch outlasts its grant");
    // The first attempt may still meet the closed connection.
    eventually(PATIENCE, async || match kv.clone().watch(request_of_prefix("orders/")).await {
        Err(status) if status.code() == Code::PermissionDenied => Ok(()),
        other => Err(format!("{:?}", other.map(drop))),
    })
    .await;
}
