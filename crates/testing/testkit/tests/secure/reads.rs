//! A relay reads with the rights of its node, so it has to check those of its client.

use super::Secured;
use crate::hot_keys::ask;
use isotherm_client::{Client, ClientOptions, ErrorKind};
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::{ReadPoint, ReadPoints, range_request, range_response};

#[tokio::test(flavor = "multi_thread")]
async fn relay_and_read_of_several_keys_refuse_a_key_outside_the_grants() {
    let secured = Secured::start_with(&["--nodes", "1"]);
    let ca = secured.path("cluster/certs/ca");
    let shop = secured.create(&ca, "shop", "create-client shop --read orders/");
    if !isotherm_client::secure(&shop).unwrap() {
        return isotherm_testkit::skip("this test needs a process of its own");
    }
    secured.admin("put orders/1 7");
    secured.admin("put secret 8");

    let node = format!("127.0.0.1:{}", secured.port + 10);
    let relayed = |key: &'static str| {
        range_request::Body::Read(ReadPoint { key: key.into(), relay: true, ..Default::default() })
    };
    let allowed = ask(&node, (0, 0), relayed("orders/1")).await;
    assert!(matches!(&allowed, range_response::Body::Read(row) if row.value == "7"), "{allowed:?}");
    let keys = vec!["orders/1".into(), "secret".into()];
    let several = range_request::Body::ReadMany(ReadPoints { keys: keys.clone(), at: 1 });
    for request in [relayed("secret"), several] {
        match ask(&node, (0, 0), request).await {
            range_response::Body::Error(error) if error.code() == Code::Condition => {
                assert!(error.message.contains("do not allow"), "{error:?}");
            }
            other => panic!("{other:?}"),
        }
    }

    let meta = vec![secured.script.meta.clone()];
    let client = Client::connect(ClientOptions { meta, ..ClientOptions::default() }).unwrap();
    let rows = client.get_many(vec!["orders/1".into(), "orders/2".into()], None).await.unwrap();
    assert!(matches!(&rows[..], [Some(row), None] if row.value == "7"), "{rows:?}");
    let refused = client.get_many(keys, None).await.unwrap_err();
    assert_eq!(refused.kind, ErrorKind::Condition, "{refused}");
}
