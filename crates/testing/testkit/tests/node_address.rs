//! A client that is given the address of a node, with and without the meta service.

use crate::common::operated::{Operated, with_members};
use crate::common::operator::{DENIED, Operator};
use isotherm_client::{Client, ClientOptions};
use isotherm_testkit::Member::{Meta, Node};
use isotherm_testkit::{ClusterOptions, isotherm_binary};

#[tokio::test(flavor = "multi_thread")]
async fn address_of_a_node_serves_everything_with_the_meta_service_and_reads_without() {
    // Each node has one of the two ranges, so one of the keys is on the other node.
    let mut operator =
        Operated::start(ClusterOptions { nodes: 2, replicas: 1, ..with_members(1) }).await;
    let node = operator.cluster.process(Node(0)).spec().listen.to_string();
    let member = std::mem::replace(&mut operator.script.meta, node.clone());
    operator.eventually_ok("status");
    operator.ok("put A A");
    operator.assert_serves();

    operator.kill(&[Meta(0)]);
    for meta in [vec![member, node.clone()], vec![node]] {
        operator.script.meta = meta.join(",");
        let client = Client::connect(ClientOptions { meta, ..ClientOptions::default() }).unwrap();
        for key in ["A", "z"] {
            assert_eq!(operator.ok(&format!("get {key}")).out.trim_end(), key);
            assert_eq!(client.get(key).await.unwrap().unwrap().value, key);
        }
    }
    for line in ["put A B", "scan", "status"] {
        let failed = operator.run(&format!("{line} --timeout 1s"));
        assert!(
            failed.code != 0 && failed.err.contains("`isotherm recover meta`"),
            "{line}: {failed:?}"
        );
    }
}

#[test]
fn rights_hold_for_a_new_client_without_the_meta_service() {
    let dir = tempfile::tempdir().unwrap();
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let (root, mut cluster) =
        Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), options);
    for line in [
        "put orders/1 open",
        "put wages/1 secret",
        "user create shop",
        "grant shop read --prefix orders/",
        "token create shop --out shop",
    ] {
        root.ok(line);
    }
    let shop = root.acting_as("shop");
    shop.until_ok("get orders/1");
    let node = cluster.process(Node(0)).spec().listen;
    cluster.kill(&[Meta(0)]).unwrap();
    assert_eq!(shop.ok(&format!("get orders/1 --meta {node}")).out.trim_end(), "open");
    let refused = shop.run(&format!("get wages/1 --meta {node}"));
    assert_eq!((refused.code, refused.out.as_str()), (DENIED, ""), "{refused:?}");
}
