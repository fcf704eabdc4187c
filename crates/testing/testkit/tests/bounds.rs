//! Limits on the responses and the memory that a small request can cause, through the client and the public
//! API.

use crate::common::{channel, client, replicas_are_equal};
use isotherm_client::{ErrorKind, Write as ClientWrite, WriteResult};
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_proto::v1::{BatchRequest, BatchWrite, CompareAndSetWrite, PutRequest, batch_write};
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, isotherm_command};
use std::time::Duration;
use tonic::Code;

const MIB: usize = 1 << 20;
/// Limit on the growth of a node's peak memory.
const GROWTH_MIB_MAX: u64 = 300;

/// Peak memory of a process since [`reset_peak`], in MiB.
pub(crate) fn peak_mib(cluster: &ProcessCluster, node: Member) -> u64 {
    let pid = cluster.process(node).pid().unwrap();
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find(|line| line.starts_with("VmHWM:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() >> 10
}

pub(crate) fn reset_peak(cluster: &ProcessCluster, node: Member) {
    let pid = cluster.process(node).pid().unwrap();
    std::fs::write(format!("/proc/{pid}/clear_refs"), "5").unwrap();
}

/// A request of 24 kB whose response could have 16 GiB: the client and the public API refuse it with the
/// same message, and the memory of the nodes hardly grows.
#[tokio::test(flavor = "multi_thread")]
async fn small_batch_with_a_huge_response_is_refused_at_no_cost() {
    let options = ClusterOptions { ranges: 4, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let client = client(&cluster);
    // The limit applies to ranges of cluster version 3 and later.
    crate::common::eventually(Duration::from_secs(30), async || {
        let status = client.admin().upgrade_status().await.map_err(|e| e.to_string())?;
        let raised = status.cluster_version.0 >= 3 && status.replicas_behind == 0;
        if raised && status.blockers.is_empty() { Ok(()) } else { Err(format!("{status:?}")) }
    })
    .await;
    client.put("large", vec![b'x'; MIB]).await.unwrap();
    let nodes = cluster.nodes();
    nodes.iter().for_each(|node| reset_peak(&cluster, *node));
    let before: Vec<u64> = nodes.iter().map(|node| peak_mib(&cluster, *node)).collect();

    let address = cluster.process(nodes[0]).spec().listen;
    let mut kv = KvClient::new(channel(address).await.unwrap());
    for count in [5, 17, 1_500, 16_384] {
        let failing = || ClientWrite::Cas {
            key: "large".into(),
            expected: Some("no".into()),
            value: "new".into(),
        };
        let refused = client.batch((0..count).map(|_| failing()).collect()).await.unwrap_err();
        assert_eq!(refused.kind, ErrorKind::TooLarge, "{count}: {refused}");
        assert!(refused.message.contains("send fewer"), "{refused}");
        let failing = CompareAndSetWrite {
            key: "large".into(),
            expected: Some("no".into()),
            value: Some("new".into()),
            ttl_ms: None,
        };
        let write = BatchWrite { kind: Some(batch_write::Kind::CompareAndSet(failing)) };
        let now = client.timestamp().await.unwrap().get();
        for (request_id, request_since) in [(vec![], None), (vec![count as u8; 16], Some(now))] {
            let writes = vec![write.clone(); count];
            let request_id = request_id.into();
            let request = BatchRequest { writes, request_id, request_since };
            let refused = kv.batch(request).await.unwrap_err();
            assert_eq!(refused.code(), Code::InvalidArgument, "{count}: {refused}");
            assert!(refused.message().contains("send fewer"), "{refused}");
        }
        // The client's shared stream still works; a single failed condition returns the value.
        let failing = client.cas("large", Some("no".into()), "new").await.unwrap();
        assert_eq!((failing.applied, failing.current.unwrap().len()), (false, MIB));
    }
    // Each of these returns the whole value, but replicas remember only that the condition failed.
    for _ in 0..200 {
        client.cas("large", Some("no".into()), "new").await.unwrap();
    }
    let put = PutRequest { key: "after".into(), value: "v".into(), ..PutRequest::default() };
    kv.put(put).await.unwrap();
    replicas_are_equal(&client).await;
    for (node, before) in nodes.iter().zip(before) {
        let grown = peak_mib(&cluster, *node).saturating_sub(before);
        println!("{node}: {before} MiB before, {grown} MiB more at the peak");
        assert!(grown < GROWTH_MIB_MAX, "{node} grew by {grown} MiB");
    }
    assert!(cluster.ended().unwrap().is_empty());
}

/// A batch that is too large because of the values that it replaces is refused. `write_all` and
/// `delete --prefix` do the same work in smaller batches.
#[tokio::test(flavor = "multi_thread")]
async fn large_values_are_deleted_and_overwritten_in_smaller_batches() {
    let options = ClusterOptions { ranges: 1, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let client = client(&cluster);
    crate::common::eventually(Duration::from_secs(30), async || {
        let status = client.admin().upgrade_status().await.map_err(|e| e.to_string())?;
        if status.replicas_behind == 0 { Ok(()) } else { Err(format!("{status:?}")) }
    })
    .await;
    // On a slow machine these writes make the range hot, and each half of it would accept its part of the batch.
    client.admin().set_setting("scheduler.enabled", "false").await.unwrap();
    let keys: Vec<String> = (0..36).map(|n| format!("big/{n:03}")).collect();
    for key in &keys {
        client.put(key.clone(), vec![b'x'; MIB]).await.unwrap();
    }
    let small =
        || keys.iter().map(|key| ClientWrite::put(key.clone(), "small")).collect::<Vec<_>>();
    let refused = client.batch(small()).await.unwrap_err();
    assert_eq!(refused.kind, ErrorKind::TooLarge, "{refused}");
    assert_eq!(
        client.get("big/000").await.unwrap().unwrap().value.len(),
        MIB,
        "a refused batch was applied"
    );
    let written = client.write_all(small()).await.unwrap();
    assert!(written.iter().all(|result| matches!(result, WriteResult::Put { .. })));
    for key in &keys {
        client.put(key.clone(), vec![b'y'; MIB]).await.unwrap();
    }
    let mut delete = isotherm_command();
    delete.args(["delete", "--prefix", "big/", "--yes", "-o", "json"]);
    delete.env("ISOTHERM_META", cluster.meta_addresses().join(","));
    let deleted = tokio::task::spawn_blocking(move || delete.output()).await.unwrap().unwrap();
    let stdout_text = String::from_utf8_lossy(&deleted.stdout).into_owned();
    assert!(deleted.status.success() && stdout_text.contains("\"deleted\":36"), "{deleted:?}");
    replicas_are_equal(&client).await;
}
