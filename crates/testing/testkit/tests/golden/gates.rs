//! A cluster of an earlier version refuses transactions and deadlines until its upgrade is finalized.

use super::unpack;
use crate::common::channel;
use crate::common::script::Script;
use isotherm_proto::v1::PutRequest;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster};
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn transactions_and_deadlines_are_refused_until_the_upgrade_is_finalized() {
    let parent = unpack(5, &[]);
    let data_parents =
        [Member::Meta(0), Member::Node(0)].map(|m| (m, parent.path().to_owned())).into();
    let options = ClusterOptions {
        nodes: 1,
        replicas: 1,
        ranges: 3,
        data_parents,
        ..ClusterOptions::default()
    };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let script = Script { meta: cluster.meta_addresses().join(",") };
    let (txn, rows) = (cluster.dir().join("txn"), cluster.dir().join("rows.tsv"));
    std::fs::write(&txn, "put new/txn 1\nput ! 1\n").unwrap();
    std::fs::write(&rows, "new/row\t1\n").unwrap();
    let commands: [&[&str]; 6] = [
        &["txn", txn.to_str().unwrap()],
        &["put", "new/put", "1", "--ttl", "1h"],
        &["cas", "new/cas", "1", "--absent", "--ttl", "1h"],
        &["incr", "new/incr", "--ttl", "1h"],
        &["import", rows.to_str().unwrap(), "--ttl", "1h"],
        &["expire", "counter", "1h"],
    ];
    for args in commands {
        let refused = script.run(args);
        assert!(args[0] == "import" || refused.code == 2, "{args:?}: {refused:?}");
        assert!(
            refused.code != 0 && refused.err.contains("upgrade finalize"),
            "{args:?}: {refused:?}"
        );
    }
    let with_deadlines = unpack(9, &["backups"]);
    let backup = with_deadlines.path().join("backups/full");
    let refused = script.run(&["restore", backup.to_str().unwrap(), "--overwrite", "--yes"]);
    assert!(refused.code == 5 && refused.err.contains("upgrade finalize"), "{refused:?}");
    assert_eq!(script.run(&["get", "golden/001"]).out, "value 1\n");
    let address = cluster.process(Member::Node(0)).spec().listen;
    let put = PutRequest { key: "new/grpc".into(), ttl_ms: Some(3_600_000), ..Default::default() };
    let refused = KvClient::new(channel(address).await.unwrap()).put(put).await.unwrap_err();
    assert!(refused.message().contains("upgrade finalize"), "{refused}");
    let refused = script.run(&["watch", "--prefix", "new/"]);
    assert!(refused.code != 0 && refused.err.contains("upgrade finalize"), "{refused:?}");
    let new_rows = || {
        let scan = script.run(&["scan", "--prefix", "new/"]);
        assert_eq!(scan.code, 0, "{scan:?}");
        scan.out.lines().count()
    };
    assert_eq!(new_rows(), 0);
    assert_eq!(script.run(&["ttl", "counter"]).out, "never\n");

    let finalized = script.until(&["upgrade", "finalize"], |output| output.code == 0);
    assert_eq!(finalized.code, 0, "{finalized:?}");
    for args in commands {
        // The node and its ranges learn the version a little later.
        let done = script.until(args, |output| !output.err.contains("upgrade finalize"));
        assert_eq!(done.code, 0, "{args:?}: {done:?}");
    }
    assert_eq!(new_rows(), 5);
}
