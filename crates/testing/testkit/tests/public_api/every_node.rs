//! Each node serves the whole key space, and says which services it has.

use super::{batch, start};
use crate::common::{channel, client, eventually, ranges};
use isotherm_client::Client;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_proto::v1::{
    AggregateGroup, AggregateRequest, Applied, CompareAndSetRequest, DeleteWrite, GetRequest,
    IncrementWrite, PutRequest, Reason, ScanRequest, aggregate_response::Part, batch_write,
    write_outcome,
};
use isotherm_testkit::{Member, ProcessCluster};
use isotherm_types::RangeId;
use std::time::Duration;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

type Kv = KvClient<Channel>;

/// Keys in all parts of the key space: each node leads only some of their ranges.
const KEYS: [&str; 5] = ["!", "5", "A", "a", "~"];

#[tokio::test(flavor = "multi_thread")]
async fn every_node_serves_all_keys_and_lists_its_services() {
    let (mut cluster, nodes) = start().await;
    let (mut first, mut last) = (nodes[0].clone(), nodes[2].clone());
    read_through_one_node_what_another_wrote(&mut first, &mut last).await;
    write_a_batch_of_several_ranges(&mut first, &mut last).await;
    aggregate_over_all_ranges(&mut last).await;
    follow_the_progress_of_a_slow_aggregate(&mut cluster, &mut last).await;

    let put = PutRequest { value: "v".into(), ..PutRequest::default() };
    let refused = first.put(put).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
    let future = GetRequest { key: "a".into(), at: Some(u64::MAX / 2), ..Default::default() };
    assert_eq!(first.get(future).await.unwrap_err().code(), Code::OutOfRange);

    let listen = cluster.process(cluster.nodes()[1]).spec().listen;
    ask_for_health_and_services(channel(listen).await.unwrap()).await;
}

async fn read_through_one_node_what_another_wrote(first: &mut Kv, last: &mut Kv) {
    for key in KEYS {
        let put = PutRequest { key: key.into(), value: "v".into(), ..PutRequest::default() };
        first.put(put).await.unwrap();
        let got = last
            .get(GetRequest { key: key.into(), ..Default::default() })
            .await
            .unwrap()
            .into_inner();
        assert!(got.found && got.value == "v", "{key}");
    }
    let scan = ScanRequest { keys_only: true, ..ScanRequest::default() };
    let mut pages = last.scan(scan).await.unwrap().into_inner();
    let (mut keys, mut at) = (Vec::new(), None);
    while let Some(page) = pages.message().await.unwrap() {
        assert_eq!(*at.get_or_insert(page.at), page.at, "all pages must have the same timestamp");
        keys.extend(page.rows.into_iter().map(|row| row.key));
    }
    assert_eq!(keys, KEYS);
}

/// Deletes the key `5` and creates the counter `n`.
async fn write_a_batch_of_several_ranges(first: &mut Kv, last: &mut Kv) {
    let incr = |key: &'static str, amount| {
        batch_write::Kind::Increment(IncrementWrite { key: key.into(), amount, ttl_ms: None })
    };
    let remove = DeleteWrite { key: "5".into(), written_at: None };
    let writes = vec![incr("n", 2), incr("a", 1), batch_write::Kind::Remove(remove)];
    let done = first.batch(batch(writes)).await.unwrap().into_inner();
    assert!(done.complete);
    let kinds: Vec<_> = done.outcomes.into_iter().map(|r| r.kind.unwrap()).collect();
    assert!(matches!(&kinds[0], write_outcome::Kind::Increment(i) if i.value == 2));
    let write_outcome::Kind::Failure(no_number) = &kinds[1] else { panic!("{:?}", kinds[1]) };
    assert_eq!((no_number.reason(), no_number.applied()), (Reason::Condition, Applied::No));
    assert!(matches!(&kinds[2], write_outcome::Kind::Remove(d) if d.existed));
    let cas = CompareAndSetRequest {
        key: "n".into(),
        value: Some("9".into()),
        ..CompareAndSetRequest::default()
    };
    let cas = last.compare_and_set(cas).await.unwrap().into_inner();
    assert!(!cas.applied && cas.current.unwrap() == "2");
}

/// All parts of the response.
async fn aggregate(kv: &mut Kv, request: AggregateRequest) -> Result<Vec<Part>, Status> {
    let mut messages = kv.aggregate(request).await?.into_inner();
    let mut parts = Vec::new();
    while let Some(message) = messages.message().await? {
        parts.push(message.part.unwrap());
    }
    Ok(parts)
}

async fn aggregate_over_all_ranges(kv: &mut Kv) {
    let request = AggregateRequest {
        figures: ["count", "sum", "max"].map(str::to_owned).into(),
        value: "try:text".to_owned(),
        group_by: vec!["prefix:1".to_owned()],
        filter: "key > '!'".to_owned(),
        ..AggregateRequest::default()
    };
    let parts = aggregate(kv, request.clone()).await.unwrap();
    let [Part::Header(header), .., Part::Groups(groups), Part::Totals(totals)] = &parts[..] else {
        panic!("{parts:?}");
    };
    assert!(header.at > 0);
    assert_eq!((totals.ranges, totals.rows, totals.skipped), (4, 4, 3));
    let numbers = |group: &AggregateGroup| {
        assert!(group.figures.iter().all(|figure| !figure.approximate));
        let numbers = group.figures.iter().map(|f| f.digits.clone().unwrap_or_default());
        (group.name.clone().unwrap(), numbers.collect::<Vec<_>>().join(" "))
    };
    let groups: Vec<_> = groups.groups.iter().map(numbers).collect();
    let expected = [("A", "1 0 "), ("a", "1 0 "), ("n", "1 2 2"), ("~", "1 0 ")];
    assert_eq!(groups, expected.map(|(name, n)| (name.into(), n.to_owned())));

    let estimate = AggregateRequest { figures: vec!["p50".to_owned()], ..request.clone() };
    let estimate = aggregate(kv, estimate).await.unwrap();
    let is_estimate = |part: &Part| match part {
        Part::Groups(groups) => groups.groups.iter().all(|group| group.figures[0].approximate),
        _ => true,
    };
    assert!(estimate.iter().all(is_estimate), "{estimate:?}");

    let unknown = AggregateRequest { figures: vec!["median".to_owned()], ..request };
    let refused = kv.aggregate(unknown).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
    assert!(refused.message().contains("use count, sum"), "{refused}");
}

/// Makes `member` the leader of `range`.
async fn lead(client: &Client, cluster: &ProcessCluster, member: Member, range: RangeId) {
    let listen = cluster.process(member).spec().listen.to_string();
    let nodes = client.admin().nodes().await.unwrap();
    let node = nodes.iter().find(|node| node.address == listen).unwrap().id;
    eventually(Duration::from_secs(20), async || {
        let ranges = ranges(client).await;
        if ranges.iter().any(|r| r.descriptor.id == range && r.leader == Some(node)) {
            return Ok(());
        }
        let transferred = client.admin().transfer_leader(range, node).await;
        Err(format!("{node} does not lead {range}: {transferred:?}"))
    })
    .await;
}

/// Pauses the leader of one range, so that the aggregate waits for it after it has the results of the others.
async fn follow_the_progress_of_a_slow_aggregate(cluster: &mut ProcessCluster, kv: &mut Kv) {
    let client = client(cluster);
    client.admin().set_setting("scheduler.enabled", "false").await.unwrap();
    let (slow, fast) = (cluster.nodes()[0], cluster.nodes()[2]);
    let all: Vec<RangeId> = ranges(&client).await.iter().map(|r| r.descriptor.id).collect();
    lead(&client, cluster, slow, all[0]).await;
    lead(&client, cluster, fast, all[3]).await;
    cluster.process_mut(slow).pause().unwrap();
    // A count would read no rows.
    let (figures, value) = (vec!["sum".to_owned()], "try:text".to_owned());
    let request = AggregateRequest { figures, value, ..Default::default() };
    let mut messages = kv.aggregate(request).await.unwrap().into_inner();
    let mut next = async || messages.message().await.unwrap().and_then(|message| message.part);
    assert!(matches!(next().await, Some(Part::Header(_))));
    let Some(Part::Progress(progress)) = next().await else { panic!("no progress") };
    assert!(progress.rows > 0 && progress.ranges < progress.ranges_all, "{progress:?}");
    cluster.process_mut(slow).resume().unwrap();
    let mut last = None;
    while let Some(part) = next().await {
        last = Some(part);
    }
    let Some(Part::Totals(totals)) = last else { panic!("{last:?}") };
    assert!(totals.ranges == 4 && totals.rows > progress.rows, "{progress:?} {totals:?}");
}

async fn ask_for_health_and_services(node: Channel) {
    let service = "isotherm.v1.Kv".to_owned();
    let mut health = HealthClient::new(node.clone());
    let state = health.check(HealthCheckRequest { service }).await.unwrap().into_inner();
    assert_eq!(state.status(), ServingStatus::Serving);
    let mut reflection = ServerReflectionClient::new(node);
    let message_request = Some(MessageRequest::ListServices(String::new()));
    let asked = ServerReflectionRequest { host: String::new(), message_request };
    let asked = reflection.server_reflection_info(futures::stream::iter([asked])).await.unwrap();
    let response = asked.into_inner().message().await.unwrap().unwrap();
    let Some(MessageResponse::ListServicesResponse(list)) = response.message_response else {
        panic!("no list of services");
    };
    assert!(list.service.iter().any(|s| s.name == "isotherm.v1.Kv"), "{list:?}");
}
