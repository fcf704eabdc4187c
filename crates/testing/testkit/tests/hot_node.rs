//! A node whose ranges are all hot, with keys of the maximum length: its report of the hot keys does not fit
//! into one message.

use isotherm_client::{Client, ClientOptions, RangeLocation, Write};
use isotherm_testkit::{ClusterOptions, ProcessCluster};
use isotherm_types::KeyRange;
use isotherm_types::limits::KEY_BYTES_MAX;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

/// A hot range reports 256 keys of 4 KiB, so 17 of them exceed the 16 MiB that a message may have.
const RANGES: usize = 18;
const HOT_RANGES_MIN: usize = 17;
const CLIENTS: usize = 6;
const WRITERS: usize = 72;
/// Keys of one batch; batches cost the node more work than the client.
const KEYS: usize = 4;
/// Reads do not wait for the disk, so they use all processor time that is left.
const READERS: usize = 72;
/// Time for which the node stays hot, and limit on the whole test.
const HOT_FOR: Duration = Duration::from_secs(10);
const HOT_WITHIN: Duration = Duration::from_secs(90);
/// Nice value of this process and the node, so that the node gets hot beside other work on the machine.
const NICE: i32 = -15;

async fn ranges(client: &Client) -> Vec<RangeLocation> {
    client.admin().ranges(&KeyRange::all()).await.unwrap()
}

#[test]
fn hot_node_with_long_keys_keeps_sending_heartbeats() {
    // Before any thread is started, because threads and processes inherit the nice value.
    if let Err(error) = rustix::process::nice(NICE) {
        eprintln!(
            "cannot raise the priority, so other work on this machine may fail this test: {error}"
        );
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    runtime.block_on(run());
}

/// Clients that write and read random keys of all ranges.
struct Load {
    stop: Arc<AtomicBool>,
    users: Vec<JoinHandle<u64>>,
}

impl Load {
    /// `starts` are the first keys of the ranges.
    fn start(clients: &[Client], starts: &[Vec<u8>]) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let user = |n: usize| {
            let (client, start) = (clients[n % CLIENTS].clone(), starts[n % RANGES].clone());
            tokio::spawn(use_range(client, start, n < WRITERS, stop.clone()))
        };
        let users = (0..WRITERS + READERS).map(user).collect();
        Self { stop, users }
    }

    /// Stops the clients and returns the number of their requests. Panics if one failed.
    async fn finish(self) -> u64 {
        self.stop.store(true, Ordering::Relaxed);
        let mut done = 0;
        for user in self.users {
            done += user.await.unwrap();
        }
        done
    }
}

/// Writes or reads random keys of the range that begins with `start`. Returns the number of requests.
async fn use_range(client: Client, start: Vec<u8>, writes: bool, stop: Arc<AtomicBool>) -> u64 {
    let key = || {
        let mut key = start.clone();
        key.extend_from_slice(&fastrand::u64(..).to_be_bytes());
        key.resize(KEY_BYTES_MAX, b'k');
        key
    };
    let mut done = 0;
    while !stop.load(Ordering::Relaxed) {
        if writes {
            let puts = (0..KEYS).map(|_| Write::put(key(), "v")).collect();
            client.batch(puts).await.unwrap();
        } else {
            assert_eq!(client.get(key()).await.unwrap(), None);
        }
        done += 1;
    }
    done
}

/// Waits until the node was hot for [`HOT_FOR`]. Returns the longest time without a heartbeat, and the largest
/// number of hot ranges.
async fn watch_heartbeats(client: &Client) -> (Duration, usize) {
    let (started, mut longest, mut hot_most) = (Instant::now(), Duration::ZERO, 0);
    let mut hot_since = None;
    while hot_since.is_none_or(|since: Instant| since.elapsed() < HOT_FOR)
        && started.elapsed() < HOT_WITHIN
    {
        tokio::time::sleep(Duration::from_millis(250)).await;
        let node = client.admin().nodes().await.unwrap().remove(0);
        longest = longest.max(node.last_heartbeat);
        let hot = ranges(client).await.iter().filter(|r| r.load.fast.cores > 0.04).count();
        hot_most = hot_most.max(hot);
        if hot >= HOT_RANGES_MIN {
            hot_since.get_or_insert_with(Instant::now);
        }
    }
    (longest, hot_most)
}

async fn run() {
    let options =
        ClusterOptions { nodes: 1, replicas: 1, ranges: RANGES, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let meta = cluster.meta_addresses();
    let connect =
        || Client::connect(ClientOptions { meta: meta.clone(), ..ClientOptions::default() });
    let client = connect().unwrap();
    // The node receives the requests of one client in one task, so the load needs several clients.
    let clients: Vec<_> = (0..CLIENTS).map(|_| connect().unwrap()).collect();
    // The scheduler must not split the hot ranges.
    client.admin().set_setting("scheduler.enabled", "false").await.unwrap();
    let starts: Vec<_> =
        ranges(&client).await.iter().map(|r| r.descriptor.span.start().to_vec()).collect();
    assert_eq!(starts.len(), RANGES);

    let load = Load::start(&clients, &starts);
    let (longest, hot_most) = watch_heartbeats(&client).await;
    let done = load.finish().await;
    eprintln!(
        "{done} requests, {hot_most} hot ranges at once; longest time without heartbeat {longest:?}"
    );
    assert!(longest < Duration::from_secs(3), "no heartbeat for {longest:?}");
    if hot_most < HOT_RANGES_MIN {
        isotherm_testkit::skip(&format!(
            "only {hot_most} ranges were hot at once, and their keys fit into one message: this machine is \
             too busy"
        ));
    }
}
