//! Interfaces for service managers and load balancers: `sd_notify`, `grpc.health.v1`, advertised addresses.

use crate::common::{channel, client, eventually};
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, http, isotherm_binary};
use std::collections::BTreeMap;
use std::os::unix::net::UnixDatagram;
use std::process::Command;
use std::time::{Duration, Instant};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

const NODE: Member = Member::Node(0);
const META: Member = Member::Meta(0);

/// The notification socket of a service manager, with all messages received so far.
struct Manager {
    socket: UnixDatagram,
    received: Vec<(Instant, String)>,
}

impl Manager {
    fn listen(path: &std::path::Path) -> Self {
        let socket = UnixDatagram::bind(path).unwrap();
        socket.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
        Self { socket, received: Vec::new() }
    }

    /// Waits for a message that contains the line `line`. Returns the time of its arrival.
    fn wait_for(&mut self, line: &str, within: Duration) -> Instant {
        let deadline = Instant::now() + within;
        let mut message = [0; 4096];
        loop {
            if let Ok(length) = self.socket.recv(&mut message) {
                let text = String::from_utf8_lossy(&message[..length]).into_owned();
                self.received.push((Instant::now(), text.clone()));
                if text.lines().any(|found| found == line) {
                    return Instant::now();
                }
            }
            assert!(Instant::now() < deadline, "{line} is not among {:?}", self.received);
        }
    }

    fn has_received(&self, line: &str) -> bool {
        self.received.iter().any(|(_, text)| text.lines().any(|found| found == line))
    }
}

async fn health(cluster: &ProcessCluster, member: Member) -> Option<ServingStatus> {
    let address = cluster.process(member).spec().listen;
    let channel = channel(address).await.ok()?;
    let mut health = HealthClient::new(channel);
    let response = health.check(HealthCheckRequest { service: String::new() }).await.ok()?;
    Some(response.into_inner().status())
}

#[tokio::test(flavor = "multi_thread")]
async fn stopping_node_serves_while_it_is_not_ready() {
    let patience = Duration::from_secs(60);
    let mut options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..Default::default() };
    options.member_args.insert(NODE, vec!["--stop-delay=2m".into()]);
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(patience).await.unwrap();
    let address = cluster.process(NODE).http();
    cluster.process_mut(NODE).terminate().unwrap();
    eventually(patience, async || match http::get(address, "/ready", patience).await.unwrap() {
        (503, why) if why.contains("stopping") => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
    client(&cluster).put("k", "v").await.unwrap();
    assert_eq!(health(&cluster, NODE).await, Some(ServingStatus::NotServing));
    cluster.kill(&[NODE]).unwrap();
}

/// While a cluster waits for its second node, the first one reports that it is alive, but not ready.
#[tokio::test(flavor = "multi_thread")]
async fn processes_report_their_state_to_service_manager_and_health_checks() {
    let dir = tempfile::tempdir().unwrap();
    let env = |name: &str| -> BTreeMap<String, String> {
        let socket = dir.path().join(name).to_string_lossy().into_owned();
        let pairs = [("NOTIFY_SOCKET", socket), ("WATCHDOG_USEC", "900000".to_owned())];
        pairs.map(|(name, value)| (name.to_owned(), value)).into()
    };
    let mut meta = Manager::listen(&dir.path().join("meta"));
    let mut node = Manager::listen(&dir.path().join("node"));
    let mut options = ClusterOptions { nodes: 2, replicas: 2, ranges: 2, ..Default::default() };
    options.member_env = BTreeMap::from([(META, env("meta")), (NODE, env("node"))]);
    let second = Member::Node(1);
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.kill(&[second]).unwrap();
    meta.wait_for("READY=1", Duration::from_secs(20));
    node.wait_for("WATCHDOG=1", Duration::from_secs(10));
    node.wait_for("EXTEND_TIMEOUT_USEC=60000000", Duration::from_secs(10));
    // If the second node registered before it was killed, the cluster starts without it.
    if !node.has_received("READY=1") {
        let deadline = Instant::now() + Duration::from_secs(10);
        let status = loop {
            match health(&cluster, NODE).await {
                Some(status) => break status,
                None => assert!(Instant::now() < deadline, "the node does not serve gRPC"),
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        };
        assert_eq!(status, ServingStatus::NotServing);
    }
    cluster.start_member(second).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    if !node.has_received("READY=1") {
        node.wait_for("READY=1", Duration::from_secs(10));
    }
    for member in [META, NODE] {
        assert_eq!(health(&cluster, member).await, Some(ServingStatus::Serving), "{member}");
    }
    for manager in [&mut meta, &mut node] {
        let first = manager.wait_for("WATCHDOG=1", Duration::from_secs(2));
        let second = manager.wait_for("WATCHDOG=1", Duration::from_secs(2));
        assert!(second - first < Duration::from_millis(900), "{:?}", second - first);
    }
    for (member, manager) in [(NODE, &mut node), (META, &mut meta)] {
        assert!(!manager.has_received("STOPPING=1"), "{member}");
        cluster.process_mut(member).terminate().unwrap();
        manager.wait_for("STOPPING=1", Duration::from_secs(10));
        let ended = cluster.process_mut(member).wait_ended(Duration::from_secs(20)).await.unwrap();
        assert!(ended.unwrap().success(), "{member}: {ended:?}");
    }
}

/// A process that listens at a wildcard address without `--advertise` does not start, and names that flag.
#[test]
fn wildcard_address_without_advertise_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data").to_string_lossy().into_owned();
    let node = [
        "node",
        "--listen",
        "0.0.0.0:0",
        "--insecure",
        "--meta",
        "127.0.0.1:7001",
        "--data-dir",
        &data,
    ];
    let meta =
        ["meta", "--id", "1", "--listen", "0.0.0.0:17901", "--insecure", "--data-dir", &data];
    for args in [&node[..], &meta[..]] {
        let mut command = Command::new("timeout");
        let ended = command.arg("20").arg(isotherm_binary().unwrap()).args(args).output().unwrap();
        let stderr_text = String::from_utf8_lossy(&ended.stderr).into_owned();
        assert!(
            !ended.status.success() && ended.status.code() != Some(124),
            "{args:?}: {stderr_text}"
        );
        assert!(stderr_text.contains("--advertise HOST:PORT"), "{args:?}: {stderr_text}");
        assert!(!dir.path().join("data").exists(), "the data directory was created");
    }
}
