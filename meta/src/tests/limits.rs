//! Limits of requests: the largest is accepted, one byte or item more is refused or cut.

use super::fixtures::{beat, bootstrapped, leader_report, member, register, start};
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_transport::Principal;
use isotherm_types::limits::{
    ADDRESS_BYTES_MAX, BOUND_BYTES_MAX, DAMAGED_RANGES_MAX, LABEL_BYTES_MAX, LABELS_BYTES_MAX,
    LABELS_MAX, RANGES_MAX, REPLICAS_MAX, SPLIT_KEYS_MAX, TEXT_BYTES_MAX,
};
use isotherm_types::{KeyRange, NodeId, RangeDescriptor, RangeId};
use std::collections::HashMap;

fn address(bytes: usize) -> String {
    let port = ":7101";
    format!("{}{port}", "a".repeat(bytes - port.len()))
}

/// `count` labels of `bytes` bytes each.
fn labels(count: usize, bytes: usize) -> HashMap<String, String> {
    (0..count).map(|n| (format!("{n:010}"), "v".repeat(bytes - 10))).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn details_of_a_node_are_accepted_up_to_their_limits() {
    let dir = tempfile::tempdir().expect("a directory");
    let member = member(dir.path()).await;
    let request = || pb::RegisterNodeRequest { address: address(20), ..start() };
    type Change = Box<dyn Fn(&mut pb::RegisterNodeRequest, usize)>;
    let each: [(&str, Change); 7] = [
        ("address", Box::new(|r, more| r.address = address(ADDRESS_BYTES_MAX + more))),
        ("HTTP", Box::new(|r, more| r.http_address = "h".repeat(ADDRESS_BYTES_MAX + more))),
        ("version", Box::new(|r, more| r.version = "v".repeat(LABEL_BYTES_MAX + more))),
        ("64 labels", Box::new(|r, more| r.labels = labels(LABELS_MAX + more, 20))),
        (
            "256 bytes",
            Box::new(|r, more| {
                r.labels = [("n".repeat(LABEL_BYTES_MAX + more), "v".to_owned())].into();
            }),
        ),
        (
            "256 bytes",
            Box::new(|r, more| {
                r.labels = [("n".to_owned(), "v".repeat(LABEL_BYTES_MAX + more))].into();
            }),
        ),
        (
            "4096 bytes together",
            Box::new(|r, more| {
                r.labels = labels(16, LABELS_BYTES_MAX / 16);
                r.labels
                    .insert("0000000000".to_owned(), "v".repeat(LABELS_BYTES_MAX / 16 - 10 + more));
            }),
        ),
    ];
    for (what, change) in each {
        let mut largest = request();
        change(&mut largest, 0);
        assert!(member.service.register_node(largest).await.is_ok(), "{what}");
        let mut larger = request();
        change(&mut larger, 1);
        let refused = member.service.register_node(larger).await.expect_err(what);
        assert_eq!(refused.code(), Code::Invalid, "{what}");
        assert!(refused.to_string().contains(what), "{refused}");
    }
    member.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_are_accepted_up_to_their_limits() {
    let dir = tempfile::tempdir().expect("a directory");
    let member = member(dir.path()).await;
    let nodes = bootstrapped(&member).await;
    // Ids of new ranges.
    let most = u32::try_from(RANGES_MAX - 6).expect("it fits");
    let ids =
        |count| member.service.allocate_ids(pb::AllocateIdsRequest { count, ..Default::default() });
    assert!(ids(most).await.is_ok());
    let refused = ids(most + 1).await.expect_err("one range too many");
    assert_eq!(refused.code(), Code::Condition);
    assert!(refused.to_string().contains("the limit of 100000"), "{refused}");
    // Spans.
    let ranges = |bytes: usize| {
        let span = Some(pb::KeyRange { start: vec![b'k'; bytes].into(), end: Vec::new().into() });
        member
            .service
            .get_ranges(pb::GetRangesRequest { span, ..Default::default() }, &Principal::default())
    };
    assert!(ranges(BOUND_BYTES_MAX).is_ok());
    let refused = ranges(BOUND_BYTES_MAX + 1).expect_err("a bound of one byte more");
    assert!(refused.to_string().contains("more than 8192 bytes"), "{refused}");
    // Reports.
    let nodes_of = |count: usize| (1..=count as u64).map(NodeId).collect::<Vec<_>>();
    let range = |replicas: usize| {
        let span = KeyRange::new("x", "y").expect("ordered");
        RangeDescriptor::first(RangeId(777), span, &nodes_of(replicas))
    };
    let report = |replicas: usize, live: usize, children: usize| {
        let mut report = leader_report(&range(replicas), 1);
        report.live_replicas = vec![1; live];
        report.split_children = vec![(&range(1)).into(); children];
        member.service.heartbeat(pb::HeartbeatRequest {
            reports: vec![report],
            seeded: 1,
            ..beat(&nodes[0])
        })
    };
    assert!(report(REPLICAS_MAX, REPLICAS_MAX, SPLIT_KEYS_MAX).is_ok());
    for (replicas, live, children, what) in [
        (REPLICAS_MAX + 1, 1, 0, "replicas"),
        (1, REPLICAS_MAX + 1, 0, "live_replicas"),
        (1, 1, SPLIT_KEYS_MAX + 1, "split_children"),
    ] {
        let refused = report(replicas, live, children).expect_err(what);
        assert_eq!(refused.code(), Code::Invalid);
        assert!(refused.to_string().contains(what), "{refused}");
    }
    // Damaged ranges of a node: more are dropped.
    let damaged = |count: usize| {
        let damaged_ranges = (1..=count as u64).collect();
        let beat = pb::HeartbeatRequest { seeded: 1, damaged_ranges, ..beat(&nodes[1]) };
        assert!(member.service.heartbeat(beat).is_ok());
        member.parts.registry.view().reports.damaged_ranges[&NodeId(nodes[1].node_id)].len()
    };
    assert_eq!(damaged(DAMAGED_RANGES_MAX), DAMAGED_RANGES_MAX);
    assert_eq!(damaged(DAMAGED_RANGES_MAX + 1), DAMAGED_RANGES_MAX);
    // Errors that quote the request.
    let intent = "\u{1}".repeat(1 << 20);
    let request = pb::SetIntentRequest { node_id: 1, intent, allows_zone_risk: false };
    let refused = member.service.set_intent(request).await.expect_err("no such intent");
    assert!(refused.0.message.len() <= TEXT_BYTES_MAX, "{}", refused.0.message.len());
    // A known node can register again.
    assert_eq!(register(&member, nodes[0].node_id, "node:1").await.node_id, nodes[0].node_id);
    member.close().await;
}
