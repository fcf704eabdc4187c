//! What processes refuse: garbage on their ports, ports in use, and directories of other processes.

use crate::common::client;
use isotherm_client::Client;
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, isotherm_command};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const NODE: Member = Member::Node(0);

async fn started(options: &ClusterOptions) -> (ProcessCluster, Client) {
    let mut cluster = ProcessCluster::start(options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let client = client(&cluster);
    (cluster, client)
}

fn single_node() -> ClusterOptions {
    ClusterOptions { nodes: 1, replicas: 1, ranges: 2, ..ClusterOptions::default() }
}

/// Connects, sends `bytes`, and reads for at most 50 ms.
async fn send_raw(address: SocketAddr, bytes: &[u8]) {
    let Ok(mut stream) = TcpStream::connect(address).await else { return };
    let _ = stream.write_all(bytes).await;
    let mut response = vec![0; 4096];
    let _ = tokio::time::timeout(Duration::from_millis(50), stream.read(&mut response)).await;
}

/// Garbage on every port ends no process, logs no error, and does not disturb other clients.
#[tokio::test(flavor = "multi_thread")]
async fn garbage_on_every_port_does_no_harm() {
    let (mut cluster, client) = started(&ClusterOptions { ranges: 2, ..Default::default() }).await;
    client.put("k", "v").await.unwrap();
    let mut random = fastrand::Rng::with_seed(7);
    let mut noise: Vec<Vec<u8>> = (0..8)
        .map(|size| std::iter::repeat_with(|| random.u8(..)).take(1 << (2 * size)).collect())
        .collect();
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    noise.extend([
        b"GET / HTTP/1.1\r\nHost: x\r\n\r\n".to_vec(),
        b"POST /isotherm.v1.Kv/Put HTTP/1.1\r\nContent-Length: 99999999999\r\n\r\n".to_vec(),
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03".to_vec(),
        preface.to_vec(),
        // An announced frame of 16 MiB without content, SETTINGS of a wrong length, WINDOW_UPDATE by 0.
        [preface.as_slice(), b"\xff\xff\xff\x00\x00\x00\x00\x00\x01"].concat(),
        [preface.as_slice(), b"\x00\x00\x05\x04\x00\x00\x00\x00\x00hello"].concat(),
        [preface.as_slice(), b"\x00\x00\x04\x08\x00\x00\x00\x00\x00\x00\x00\x00\x00"].concat(),
        vec![0; 1 << 20],
    ]);
    for member in cluster.members() {
        let process = cluster.process(member);
        for address in [process.spec().listen, process.http()] {
            for bytes in &noise {
                send_raw(address, bytes).await;
            }
        }
    }
    assert_eq!(cluster.ended().unwrap(), []);
    assert_eq!(client.get("k").await.unwrap().unwrap().value, "v");
    client.put("k", "w").await.unwrap();
    cluster.wait_ready(Duration::from_secs(10)).await.unwrap();
    assert_eq!(cluster.log_alarms().unwrap(), []);
}

/// Runs a process that must refuse to start, and returns its output.
fn refused(cluster: &ProcessCluster, args: &[&str]) -> String {
    let certs = crate::common::node_certs(cluster).map(|dir| ("ISOTHERM_CERTS", dir));
    let output = isotherm_command().envs(certs).args(args).stdin(Stdio::null()).output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr).into_owned()
        + &String::from_utf8_lossy(&output.stdout);
    assert!(matches!(output.status.code(), Some(1..=8)), "{:?}: {text}", output.status);
    assert!(!text.contains("panicked"), "{text}");
    text
}

/// A node refuses a port or directory that is in use, and a directory of another kind, format or cluster,
/// with a clear error. The directory is not changed.
#[tokio::test(flavor = "multi_thread")]
async fn node_refuses_foreign_directories_and_ports_in_use() {
    let (cluster, client) = started(&single_node()).await;
    client.put("k", "v").await.unwrap();
    let (mut other, _) = started(&single_node()).await;
    let meta = cluster.meta_addresses().join(",");
    let spec = cluster.process(NODE).spec();
    let ours = spec.data_dir.to_str().unwrap().to_owned();
    let taken = spec.listen.to_string();
    let free = other.process(NODE).spec().listen.to_string();
    let foreign = other.process(NODE).spec().data_dir.clone();
    let foreign_meta = other.process(Member::Meta(0)).spec().data_dir.clone();
    let every_member = other.members();
    other.kill(&every_member).unwrap();
    let node = |listen: &str, dir: &Path| {
        let dir = dir.to_str().unwrap().to_owned();
        tokio::task::block_in_place(|| {
            refused(&cluster, &["node", "--listen", listen, "--data-dir", &dir, "--meta", &meta])
        })
    };
    let fresh = cluster.dir().join("fresh");
    let error = node(&taken, &fresh);
    assert!(error.contains(&taken) && error.contains("in use"), "{error}");
    let error = node(&free, Path::new(&ours));
    assert!(error.contains("in use by another process"), "{error}");
    let error = node(&free, &foreign_meta);
    assert!(error.contains("belongs to a meta process"), "{error}");
    let error = node(&free, &foreign);
    assert!(error.contains("cluster"), "{error}");
    std::fs::write(foreign.join("FORMAT"), "isotherm node format 99\n").unwrap();
    let error = node(&free, &foreign);
    assert!(error.contains("use a newer release"), "{error}");
    let strange = cluster.dir().join("strange");
    std::fs::create_dir(&strange).unwrap();
    std::fs::write(strange.join("thesis.txt"), "precious").unwrap();
    let error = node(&free, &strange);
    assert!(error.contains("neither empty nor a data directory"), "{error}");
    assert_eq!(std::fs::read_dir(&strange).unwrap().count(), 1, "the directory was changed");
    assert_eq!(client.get("k").await.unwrap().unwrap().value, "v");
}
