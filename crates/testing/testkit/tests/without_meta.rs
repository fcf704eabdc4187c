//! The meta service is down, was created anew, or refuses a node that runs with a copied directory.

use crate::common::script::Script;
use crate::common::{channel, client, eventually, ranges, replicas_are_equal};
use isotherm_client::{Client, ClientOptions, ErrorKind, NodeState};
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::meta_service_client::MetaServiceClient;
use isotherm_proto::internal::range_service_client::RangeServiceClient;
use isotherm_proto::internal::{
    ListRoutesRequest, OpenSessionRequest, RangeRequest, RangeRequests, RangeTimestampRequest,
    TimestampsRequest, WriteBatch, WriteOp, range_request, range_response, write_op,
};
use isotherm_proto::v1::GetRequest;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, isotherm_command, tail};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const META: Member = Member::Meta(0);
/// Duration of an outage of the meta service: long enough that every process notices it, and for a restart.
/// `ISOTHERM_META_OUTAGE_SECONDS` overrides it.
fn outage() -> Duration {
    let seconds = std::env::var("ISOTHERM_META_OUTAGE_SECONDS");
    Duration::from_secs(seconds.ok().map_or(10, |text| text.parse().unwrap()))
}
/// Limit on a restart without the meta service: a node first waits for that, and then for elections.
const RESTART: Duration = Duration::from_secs(20);
/// Keys in all parts of the key space, so that all ranges are used.
const IDLE: [&str; 6] = ["!", "5", "A", "Z", "a", "~"];

async fn started(options: &ClusterOptions) -> (ProcessCluster, Client) {
    let mut cluster = ProcessCluster::start(options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let client = client(&cluster);
    for key in IDLE {
        client.put(key, "idle").await.unwrap();
    }
    (cluster, client)
}

/// A client with a timeout of one second, so that errors show.
fn short_timeout_client(cluster: &ProcessCluster) -> Client {
    Client::connect(ClientOptions {
        meta: cluster.meta_addresses(),
        timeout: Duration::from_secs(1),
        ..ClientOptions::default()
    })
    .unwrap()
}

/// Clients that increment counters, each its own, and continue after errors.
struct Load {
    stop: Arc<AtomicBool>,
    done: Arc<AtomicU64>,
    /// Errors that the clients got.
    errors: Arc<Mutex<Vec<(ErrorKind, String)>>>,
    tasks: Vec<tokio::task::JoinHandle<(u64, u64)>>,
}

impl Load {
    async fn start(cluster: &ProcessCluster, clients: usize) -> Self {
        let (stop, done) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let errors: Arc<Mutex<Vec<_>>> = Arc::default();
        let client = short_timeout_client(cluster);
        let task = |n: usize| {
            let (stop, done, errors) = (stop.clone(), done.clone(), errors.clone());
            let client = client.clone();
            tokio::spawn(async move {
                let (mut acknowledged, mut unknown) = (0, 0);
                while !stop.load(Ordering::SeqCst) {
                    let first = char::from(b'!' + (n * 37 % 94) as u8);
                    match client.incr(format!("{first}/{n}"), 1).await {
                        Ok(_) => {
                            acknowledged += 1;
                            done.fetch_add(1, Ordering::SeqCst);
                        }
                        Err(error) => {
                            unknown += u64::from(!error.is_definite());
                            errors.lock().unwrap().push((error.kind, error.message));
                        }
                    }
                }
                (acknowledged, unknown)
            })
        };
        let tasks = (0..clients).map(task).collect();
        Self { stop, done, errors, tasks }
    }

    /// Waits until `more` further increments are acknowledged.
    async fn wait_for(&self, more: u64, within: Duration) {
        let until = self.done.load(Ordering::SeqCst) + more;
        eventually(within, async || match self.done.load(Ordering::SeqCst) {
            done if done >= until => Ok(()),
            done => Err(format!("{done} of {until}: {:?}", self.errors.lock().unwrap().last())),
        })
        .await;
    }

    /// Stops the clients. Asserts that each counter has all acknowledged increments, and at most all
    /// those with an unknown outcome.
    async fn finish(self, client: &Client) {
        self.stop.store(true, Ordering::SeqCst);
        for (n, task) in self.tasks.into_iter().enumerate() {
            let (acknowledged, unknown) = task.await.unwrap();
            let first = char::from(b'!' + (n * 37 % 94) as u8);
            let row = client.get(format!("{first}/{n}")).await.unwrap().unwrap();
            let counted: u64 = std::str::from_utf8(&row.value).unwrap().parse().unwrap();
            let possible = acknowledged..=acknowledged + unknown;
            assert!(possible.contains(&counted), "client {n}: {counted}, not in {possible:?}");
        }
    }
}

/// Reads every idle key, and returns the time of the slowest read.
async fn read_idle(client: &Client) -> Duration {
    let mut slowest = Duration::ZERO;
    for key in IDLE {
        let started_at = Instant::now();
        assert_eq!(client.get(key).await.unwrap().unwrap().value, "idle");
        slowest = slowest.max(started_at.elapsed());
    }
    slowest
}

/// The meta service is down for a while, under load: reads, which need no timestamp, continue. Writes fail
/// quickly and may be retried, and succeed soon after the meta service returns.
#[tokio::test(flavor = "multi_thread")]
async fn without_meta_reads_continue_and_writes_fail_fast_until_it_returns() {
    let (mut cluster, client) = started(&ClusterOptions::default()).await;
    let load = Load::start(&cluster, 8).await;
    load.wait_for(200, Duration::from_secs(20)).await;
    let client_with_short_timeout = short_timeout_client(&cluster);
    read_idle(&client_with_short_timeout).await;
    load.errors.lock().unwrap().clear();
    cluster.kill(&[META]).unwrap();
    let down_since = Instant::now();
    let (mut slowest, mut reads, mut hot) = (Duration::ZERO, 0, Duration::ZERO);
    let outage = outage();
    while down_since.elapsed() < outage {
        slowest = slowest.max(read_idle(&client_with_short_timeout).await);
        reads += IDLE.len();
        // A key with concurrent writes.
        let started_at = Instant::now();
        client_with_short_timeout.get("!/0").await.unwrap();
        hot = hot.max(started_at.elapsed());
    }
    let errors = std::mem::take(&mut *load.errors.lock().unwrap());
    let busy = errors.iter().filter(|(kind, _)| *kind == ErrorKind::Busy).count();
    println!(
        "meta down for {outage:?}: {reads} reads, the slowest took {slowest:?} (of a key that is \
         written {hot:?}); {} writes were refused, {busy} of them as busy",
        errors.len()
    );
    assert!(slowest < Duration::from_secs(1), "{slowest:?}");
    assert!(hot < Duration::from_secs(1), "{hot:?}");
    let is_unexpected = |(kind, _): &&(ErrorKind, String)| {
        !matches!(kind, ErrorKind::Busy | ErrorKind::Unavailable | ErrorKind::Indeterminate)
    };
    assert_eq!(errors.iter().find(is_unexpected), None);
    assert!(busy * 10 > errors.len() * 8, "{busy} of {}", errors.len());
    assert!(errors.iter().any(|(_, why)| why.contains("gives no timestamps")), "{errors:?}");

    cluster.start_member(META).unwrap();
    let meta = cluster.process_mut(META);
    meta.wait_ready(Instant::now() + Duration::from_secs(20)).await.unwrap();
    let back = Instant::now();
    load.wait_for(8, Duration::from_secs(2)).await;
    println!("writes went on {:?} after meta was ready", back.elapsed());
    cluster.wait_ready(Duration::from_secs(10)).await.unwrap();
    load.finish(&client).await;
    replicas_are_equal(&client).await;
    assert_eq!(cluster.log_alarms().unwrap(), []);
}

/// All nodes restart while the meta service is down: they elect leaders and serve reads, also to a client
/// without any routes, and register when the meta service returns.
#[tokio::test(flavor = "multi_thread")]
async fn nodes_restarted_without_meta_elect_leaders_and_serve_reads() {
    let (mut cluster, client) = started(&ClusterOptions::default()).await;
    read_idle(&client).await;
    cluster.kill(&[META]).unwrap();
    let nodes = cluster.nodes();
    cluster.kill(&nodes).unwrap();
    for node in &nodes {
        cluster.start_member(*node).unwrap();
    }
    let started_at = Instant::now();
    for key in IDLE {
        eventually(RESTART, async || match client.get(key).await {
            Ok(Some(row)) if row.value == "idle" => Ok(()),
            other => Err(format!("{key}: {other:?}")),
        })
        .await;
    }
    println!(
        "reads succeeded {:?} after all nodes were started without meta",
        started_at.elapsed()
    );
    // The gateway of such a node has not got any routes from the meta service.
    for node in &nodes {
        let address = cluster.process(*node).spec().listen;
        let mut grpc = KvClient::new(channel(address).await.unwrap());
        for key in IDLE {
            let get = GetRequest { key: key.into(), ..Default::default() };
            let got = grpc.get(get).await.unwrap().into_inner();
            assert!(got.found && got.value == "idle", "{key} by {node}");
        }
    }
    let refused = short_timeout_client(&cluster).put("!", "no").await.unwrap_err();
    assert!(refused.is_definite(), "{refused}");
    cluster.start_member(META).unwrap();
    cluster.wait_ready(Duration::from_secs(30)).await.unwrap();
    client.put("new", "v").await.unwrap();
    for node in cluster.nodes() {
        let log = std::fs::read_to_string(cluster.process(node).log()).unwrap();
        assert!(log.contains("starting with the incarnation of the last start"), "{log}");
    }
    replicas_are_equal(&client).await;
    assert_eq!(cluster.log_alarms().unwrap(), []);
}

/// A new client learns the nodes from the meta service. Its error names the ways around that, and they work.
#[tokio::test(flavor = "multi_thread")]
async fn without_meta_a_new_client_is_told_how_to_read() {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..Default::default() };
    let (mut cluster, connected) = started(&options).await;
    let node = connected.admin().nodes().await.unwrap().remove(0);
    cluster.kill(&[META]).unwrap();
    read_idle(&connected).await;
    let mut grpc = KvClient::new(channel(&node.address).await.unwrap());
    let got =
        grpc.get(GetRequest { key: "a".into(), ..Default::default() }).await.unwrap().into_inner();
    assert_eq!(got.value, "idle");
    let new = client(&cluster);
    new.learn_node(node.id, &node.address);
    read_idle(&new).await;
    let script = Script { meta: cluster.meta_addresses().join(",") };
    let output = script.run(&["get", "a", "--timeout", "1s"]);
    assert_eq!(output.code, 3, "{output:?}");
    for advice in ["start a majority of its members", "gRPC API of a node"] {
        assert!(output.err.contains(advice), "{output:?}");
    }
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}

/// A process that is not part of the [`ProcessCluster`]. Dropping it kills the process.
struct ExtraProcess(Child);

impl Drop for ExtraProcess {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts another node with the data directory `dir`. Returns it with the path of its log.
fn start_extra_node(cluster: &ProcessCluster, dir: &Path) -> (ExtraProcess, PathBuf) {
    let log = dir.with_extension("log");
    let output = std::fs::File::create(&log).unwrap();
    let child = isotherm_command()
        .envs(crate::common::node_certs(cluster).map(|dir| ("ISOTHERM_CERTS", dir)))
        .args(["node", "--listen", "127.0.0.1:0", "--data-dir", dir.to_str().unwrap()])
        .args(["--meta", &cluster.meta_addresses().join(",")])
        .stdin(Stdio::null())
        .stdout(output.try_clone().unwrap())
        .stderr(output)
        .spawn()
        .unwrap();
    (ExtraProcess(child), log)
}

/// A second node is started with a copy of a node's directory. Without the meta service it does not open its
/// store. With it, it is refused, because the original has restarted since. The original keeps running.
#[tokio::test(flavor = "multi_thread")]
async fn copy_of_a_node_does_not_run_beside_the_original() {
    let (mut cluster, client) = started(&ClusterOptions { ranges: 2, ..Default::default() }).await;
    let member = Member::Node(1);
    let spec = cluster.process(member).spec().clone();
    let clone_dir = cluster.dir().join("copy");
    cluster.kill(&[member]).unwrap();
    copy(&spec.data_dir, &clone_dir);
    cluster.start_member(member).unwrap();
    cluster.wait_ready(Duration::from_secs(30)).await.unwrap();
    cluster.kill(&[META]).unwrap();

    let (mut copied, log) = start_extra_node(&cluster, &clone_dir);
    let copy_log = || std::fs::read_to_string(&log).unwrap();
    eventually(Duration::from_secs(20), async || match copy_log() {
        log if log.contains("cannot start without the meta service") => Ok(()),
        log => Err(log),
    })
    .await;
    assert!(
        copy_log().contains("copied") && !copy_log().contains("node started"),
        "{}",
        copy_log()
    );
    read_idle(&client).await;
    assert_eq!(copied.0.try_wait().unwrap(), None);

    cluster.start_member(META).unwrap();
    let deadline = Instant::now() + Duration::from_secs(30);
    let ended = loop {
        let ended = copied.0.try_wait().unwrap();
        if ended.is_some() || Instant::now() > deadline {
            break ended;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    };
    assert_eq!(ended.and_then(|status| status.code()), Some(8), "{}", copy_log());
    assert!(copy_log().contains("older copy of its data directory"), "{}", copy_log());
    assert!(!copy_log().contains("node started"), "{}", copy_log());
    cluster.wait_ready(Duration::from_secs(30)).await.unwrap();
    client.put("after", "v").await.unwrap();
    assert_eq!(cluster.ended().unwrap(), []);
    assert_eq!(cluster.log_alarms().unwrap(), []);
}

/// Another meta service was created at the same address: nodes exit instead of using its timestamps, and
/// clients report the cause.
#[tokio::test(flavor = "multi_thread")]
async fn nodes_and_clients_refuse_a_meta_service_that_was_created_anew() {
    let (mut cluster, client) = started(&ClusterOptions { ranges: 2, ..Default::default() }).await;
    cluster.kill(&[META]).unwrap();
    std::fs::remove_dir_all(&cluster.process(META).spec().data_dir).unwrap();
    cluster.start_member(META).unwrap();
    for node in cluster.nodes() {
        let ended = cluster.process_mut(node).wait_ended(Duration::from_secs(30)).await.unwrap();
        assert_eq!(ended.and_then(|status| status.code()), Some(8));
        let log = tail(cluster.process(node).log(), 10);
        assert!(log.contains("ERROR") && log.contains("founded again"), "{log}");
    }
    let started_at = Instant::now();
    let refused = client.put("k", "v").await.unwrap_err();
    assert!(refused.message.contains("founded again"), "{refused}");
    assert!(started_at.elapsed() < Duration::from_secs(5), "{:?}", started_at.elapsed());
    let fresh = crate::common::client(&cluster);
    assert!(is_not_bootstrapped(&fresh).await);
}

/// Whether the cluster still waits for its first nodes.
async fn is_not_bootstrapped(client: &Client) -> bool {
    let status = client.admin().status().await.unwrap();
    !status.bootstrapped && status.ranges_total == 0
}

/// Requests with the id of another cluster, whose processes had these addresses before, have no effect.
#[tokio::test(flavor = "multi_thread")]
async fn requests_for_another_cluster_are_refused() {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..Default::default() };
    let (cluster, client) = started(&options).await;
    let address = cluster.process(Member::Node(0)).spec().listen;
    let mut node = RangeServiceClient::new(channel(address).await.unwrap());
    let routes = node.list_routes(ListRoutesRequest::default()).await.unwrap().into_inner();
    let (own, other) = (routes.cluster_id, routes.cluster_id ^ 1);
    let session = node.open_session(OpenSessionRequest::default()).await.unwrap().into_inner();
    let range = ranges(&client).await.remove(0).descriptor;
    for (cluster_id, seq) in [(other, 1), (own, 2)] {
        let kind = Some(write_op::Kind::Put("v".into()));
        let batch = WriteBatch {
            session_issuer: session.session_issuer,
            session_number: session.session_number,
            seq,
            lowest_outstanding_seq: 1,
            issued_at: session.ts,
            ops: vec![WriteOp { key: "k".into(), kind }],
            txn: 0,
            bulk: false,
            mark: None,
        };
        let request = RangeRequest {
            id: 1,
            range_id: range.id.get(),
            version: range.epoch.version,
            timeout_ms: 5_000,
            body: Some(range_request::Body::Write(batch)),
            ..RangeRequest::default()
        };
        let message = RangeRequests { requests: vec![request], cluster_id };
        let stream = node.stream(futures::stream::iter([message])).await.unwrap();
        let response = stream.into_inner().message().await.unwrap().unwrap().responses.remove(0);
        let is_written = client.get("k").await.unwrap().is_some();
        match response.body.unwrap() {
            range_response::Body::Error(error) => {
                assert!(cluster_id == other && !is_written, "{error:?}");
                assert_eq!(error.code(), Code::Incompatible, "{error:?}");
            }
            response => assert!(cluster_id == own && is_written, "{cluster_id:x}: {response:?}"),
        }
    }
    let cluster_id = other;
    assert!(node.timestamp(RangeTimestampRequest { cluster_id }).await.is_err());
    assert!(node.open_session(OpenSessionRequest { cluster_id }).await.is_err());
    let routes = ListRoutesRequest { cluster_id, ..ListRoutesRequest::default() };
    assert!(node.list_routes(routes).await.is_err());

    let address = &cluster.meta_addresses()[0];
    let mut meta = MetaServiceClient::new(channel(address).await.unwrap());
    let timestamp_requests = [own, other].map(|cluster_id| TimestampsRequest {
        id: 1,
        count: 1,
        cluster_id,
        ..Default::default()
    });
    let stream = meta.timestamps(futures::stream::iter(timestamp_requests)).await;
    if crate::common::node_certs(&cluster).is_some() {
        return assert!(stream.is_err(), "only nodes get timestamps");
    }
    let mut stream = stream.unwrap().into_inner();
    let given = stream.message().await.unwrap().unwrap();
    assert!(given.error.is_none() && given.first > 0, "{given:?}");
    let refused = stream.message().await.unwrap().unwrap();
    assert!(refused.error.is_some_and(|e| e.code() == Code::Incompatible) && refused.first == 0);
}

/// A node with a copied directory took the place of a paused node. The paused node is refused when it
/// resumes, and exits.
#[tokio::test(flavor = "multi_thread")]
async fn paused_node_that_was_replaced_by_a_copy_exits_when_resumed() {
    let (mut cluster, client) = started(&ClusterOptions { ranges: 2, ..Default::default() }).await;
    let member = Member::Node(2);
    let spec = cluster.process(member).spec().clone();
    let clone_dir = cluster.dir().join("copy");
    cluster.process_mut(member).pause().unwrap();
    copy(&spec.data_dir, &clone_dir);
    let _copied = start_extra_node(&cluster, &clone_dir);
    let is_replaced = async || {
        let nodes = client.admin().nodes().await.map_err(|e| e.to_string())?;
        let known = nodes.iter().filter(|n| n.state == NodeState::Up).count();
        let old = nodes.iter().any(|n| n.address == spec.listen.to_string());
        if known == 3 && !old { Ok(()) } else { Err(format!("{nodes:?}")) }
    };
    eventually(Duration::from_secs(30), is_replaced).await;
    cluster.process_mut(member).resume().unwrap();
    let ended = cluster.process_mut(member).wait_ended(Duration::from_secs(20)).await.unwrap();
    assert_eq!(ended.and_then(|status| status.code()), Some(8));
    client.put("after", "v").await.unwrap();
    assert_eq!(ranges(&client).await.len(), 2);
}
