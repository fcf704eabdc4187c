//! A cluster of stores, with the requests that a client would send.

use super::crash_copy::copy_at_one_moment;
use crate::context::{
    EarlyTimestamp, OracleError, RangeError, StoreError, StoreOptions, StoreTuning, TimestampSource,
};
use crate::replica::{PageRead, PointRead};
use crate::store::Store;
use bytes::Bytes;
use futures::future::BoxFuture;
use isotherm_local_net::Net;
use isotherm_rangestate::command::{WriteOp, WriteOutcome, WriteRequest};
use isotherm_storage::{
    Checksum, DataDir, DataEngine, DataOptions, LogEngine, LogOptions, RocksLog, Row,
};
use isotherm_types::request::Write;
use isotherm_types::{
    ClusterId, ClusterVersion, Key, KeyRange, NodeId, RaftTiming, RangeDescriptor, RangeEpoch,
    RangeId, SessionId, Timestamp, WriteId,
};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Physical part of the first timestamp, in milliseconds.
pub const ORACLE_START_MS: u64 = 1_700_000_000_000;

/// A timestamp oracle with a counter: each timestamp is one millisecond later than the previous one.
pub struct Oracle {
    next: AtomicU64,
    /// While this lock is held for writing, no timestamp arrives.
    pub gate: Arc<tokio::sync::RwLock<()>>,
    /// Whether the oracle reports itself as unavailable.
    pub is_down: AtomicBool,
    /// The next leased timestamp of a deposed oracle; 0: there is none.
    deposed_next: AtomicU64,
    /// Whether the rounds of early timestamps fail, as when the meta leader has crashed.
    pub fails_rounds: AtomicBool,
    /// Whether the members do not answer the checks of followers.
    pub hides_votes: AtomicBool,
}

impl Oracle {
    /// From now on leased timestamps lie below all confirmed ones, as those of a leader whose clocks have stood still.
    pub fn depose(&self) {
        let ms = ORACLE_START_MS + self.next.fetch_add(1, Ordering::SeqCst);
        self.deposed_next.store(Timestamp::from_physical_ms(ms).get(), Ordering::SeqCst);
    }

    /// Advances the clock.
    pub fn skip_ms(&self, ms: u64) {
        self.next.fetch_add(ms, Ordering::SeqCst);
    }
}

impl TimestampSource for Oracle {
    fn timestamp(&self) -> BoxFuture<'static, Result<Timestamp, OracleError>> {
        let n = self.next.fetch_add(1, Ordering::SeqCst);
        let gate = self.gate.clone();
        Box::pin(async move {
            let _open = gate.read().await;
            Ok(Timestamp::from_physical_ms(ORACLE_START_MS + n))
        })
    }

    fn leased_timestamp(&self) -> BoxFuture<'static, Result<Timestamp, OracleError>> {
        if self.deposed_next.load(Ordering::SeqCst) == 0 {
            return self.timestamp();
        }
        let ts = Timestamp(self.deposed_next.fetch_add(1, Ordering::SeqCst));
        Box::pin(std::future::ready(Ok(ts)))
    }

    fn early_timestamp(&self) -> BoxFuture<'static, Result<EarlyTimestamp, OracleError>> {
        let is_deposed = self.deposed_next.load(Ordering::SeqCst) != 0;
        let ts = self.leased_timestamp();
        let fails = is_deposed || self.fails_rounds.load(Ordering::SeqCst);
        let confirmation = Box::pin(async move {
            if fails { Err(OracleError("it was replaced".to_owned())) } else { Ok(()) }
        });
        let issuer = Some(Bytes::from(if is_deposed { "deposed" } else { "leading" }));
        Box::pin(async move { Ok(EarlyTimestamp { ts: ts.await?, issuer, confirmation }) })
    }

    fn confirm_issuer(&self, issuer: &[u8]) -> BoxFuture<'static, ()> {
        match issuer == b"leading" && !self.hides_votes.load(Ordering::SeqCst) {
            true => Box::pin(std::future::ready(())),
            false => Box::pin(std::future::pending()),
        }
    }

    fn is_down(&self) -> bool {
        self.is_down.load(Ordering::SeqCst)
    }
}

struct Node {
    store: Arc<Store>,
    log: Arc<RocksLog>,
    // Keeps the lock on the directory.
    _dir: DataDir,
}

/// Several stores in one process.
pub struct Cluster {
    pub net: Arc<Net>,
    pub oracle: Arc<Oracle>,
    timing: RaftTiming,
    /// The cluster version that a store learns at its start.
    version: Mutex<ClusterVersion>,
    pub tuning: StoreTuning,
    root: tempfile::TempDir,
    nodes: BTreeMap<u64, Node>,
    paths: BTreeMap<u64, PathBuf>,
    crashes: u64,
    seq: AtomicU64,
}

/// A write that sets `key` to `value`.
pub fn put(key: &str, value: &str) -> Write {
    Write::put(key.to_owned(), value.to_owned())
}

fn timing() -> RaftTiming {
    RaftTiming { heartbeat_ms: 100, election_min_ms: 400, election_max_ms: 700 }
}

/// Opens a database. The last handle of the previous instance can exist for a moment after its store has
/// stopped, so that the first attempts may fail. Between processes the kernel releases the lock.
async fn open_when_free<T>(open: impl Fn() -> isotherm_storage::Result<T>) -> T {
    let deadline = Instant::now() + Duration::from_secs(10);
    loop {
        match open() {
            Ok(opened) => return opened,
            Err(error) => assert!(Instant::now() < deadline, "{error}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

impl Cluster {
    /// Starts stores 1 to `nodes`.
    pub async fn start(nodes: u64, tuning: StoreTuning) -> Self {
        Self::with_timing(nodes, tuning, timing()).await
    }

    /// Like [`Cluster::start`], for a cluster that was founded with `timing`.
    pub async fn with_timing(nodes: u64, tuning: StoreTuning, timing: RaftTiming) -> Self {
        Self::found(nodes, tuning, timing, ClusterVersion::CURRENT).await
    }

    /// Like [`Cluster::start`], for a cluster that is at `version`.
    pub async fn start_at(nodes: u64, version: ClusterVersion) -> Self {
        Self::found(nodes, StoreTuning::default(), timing(), version).await
    }

    async fn found(
        nodes: u64,
        tuning: StoreTuning,
        timing: RaftTiming,
        version: ClusterVersion,
    ) -> Self {
        let mut cluster = Self {
            net: Arc::default(),
            oracle: Arc::new(Oracle {
                deposed_next: AtomicU64::new(0),
                fails_rounds: AtomicBool::new(false),
                hides_votes: AtomicBool::new(false),
                next: AtomicU64::new(1),
                gate: Arc::default(),
                is_down: AtomicBool::new(false),
            }),
            timing,
            version: Mutex::new(version),
            tuning,
            root: tempfile::tempdir().unwrap(),
            nodes: BTreeMap::new(),
            paths: BTreeMap::new(),
            crashes: 0,
            seq: AtomicU64::new(1),
        };
        for node in 1..=nodes {
            let path = cluster.root.path().join(format!("n{node}"));
            cluster.paths.insert(node, path);
            cluster.start_node(node).await;
        }
        cluster
    }

    /// Starts one store with the data in its directory.
    pub async fn start_node(&mut self, node: u64) {
        self.try_start_node(node, |_| {}).await.unwrap();
    }

    /// Like [`Cluster::start_node`]; `prepare` gets the data engine before any replica starts.
    pub async fn try_start_node(
        &mut self,
        node: u64,
        prepare: impl FnOnce(&DataEngine),
    ) -> Result<(), StoreError> {
        let dir = DataDir::open(&self.paths[&node], "node").unwrap();
        let open_log = || RocksLog::open(dir.raft_dir(), LogOptions::default());
        let log = Arc::new(open_when_free(open_log).await);
        let small = DataOptions { block_cache_bytes: 8 << 20, ..DataOptions::default() };
        let data = open_when_free(|| DataEngine::open(dir.data_dir(), &small)).await;
        prepare(&data);
        let options = StoreOptions {
            pacer: isotherm_pacer::Pacer::new(2.0),
            node: NodeId(node),
            cluster: ClusterId(7),
            timing: self.timing,
            tuning: self.tuning.clone(),
        };
        let engine: Arc<dyn LogEngine> = log.clone();
        let sender = self.net.sender(NodeId(node));
        let store = Store::open(options, &dir, engine, data, sender, self.oracle.clone()).await?;
        store.set_cluster_version(*self.version.lock());
        self.net.attach(NodeId(node), store.clone());
        self.nodes.insert(node, Node { store, log, _dir: dir });
        Ok(())
    }

    /// Has all running stores rely on leases, as under `read.confirm lease`.
    pub fn use_leases(&self) {
        self.stores().for_each(|(_, store)| store.set_read_quorum(false));
    }

    /// Shuts one store down.
    pub async fn stop_node(&mut self, node: u64) {
        self.net.detach(NodeId(node));
        let Node { store, log, .. } = self.nodes.remove(&node).unwrap();
        store.shutdown().await;
        drop(store);
        isotherm_task::blocking(move || log.close()).await.unwrap();
    }

    /// Stops one store as if its process had been killed: only data in files survives.
    pub async fn crash_node(&mut self, node: u64) {
        self.net.isolate(NodeId(node), true);
        self.crashes += 1;
        let copy = self.root.path().join(format!("n{node}-{}", self.crashes));
        copy_at_one_moment(&self.paths[&node], &copy);
        self.stop_node(node).await;
        if let Some(old) = self.paths.insert(node, copy) {
            // So that nothing can refer to it by an absolute path. Not deleted here: RocksDB may still
            // create files in it in the background.
            std::fs::rename(&old, old.with_extension("crashed")).unwrap();
        }
        self.net.isolate(NodeId(node), false);
    }

    /// Copies the disk of a stopped store; [`Cluster::replace_disk`] can restore the copy later.
    pub fn copy_disk(&mut self, node: u64) -> PathBuf {
        self.crashes += 1;
        let copy = self.root.path().join(format!("n{node}-{}", self.crashes));
        copy_at_one_moment(&self.paths[&node], &copy);
        copy
    }

    /// Directory of the disk of `node`.
    pub fn path(&self, node: u64) -> &std::path::Path {
        &self.paths[&node]
    }

    /// Delays every sync of `node` by `delay`.
    pub fn set_sync_delay(&self, node: u64, delay: Duration) {
        self.nodes[&node].log.set_sync_delay(delay);
    }

    /// Sends a write once to `node`, whether it leads or not.
    pub async fn write_to(
        &self,
        node: u64,
        id: WriteId,
        ops: Vec<Write>,
    ) -> Result<WriteOutcome, RangeError> {
        let range = self.locate(ops[0].key());
        let (version, wait) = (range.epoch.version, Duration::from_secs(6));
        self.store(node).write(range.id, version, WriteRequest::new(id, ops), wait).await
    }

    /// Transfers the leadership of `range` to `node`.
    pub async fn lead(&self, range: RangeId, node: u64) {
        let deadline = Instant::now() + Duration::from_secs(20);
        loop {
            let leader = self.leader(range).await;
            if leader == node {
                return;
            }
            if let Err(error) =
                self.store(leader).admin().transfer_leader(range, NodeId(node)).await
            {
                assert!(Instant::now() < deadline, "{error}");
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Makes the next start of `node` use the directory `path`.
    pub fn replace_disk(&mut self, node: u64, path: PathBuf) {
        self.paths.insert(node, path);
    }

    /// The store of `node`.
    pub fn store(&self, node: u64) -> &Arc<Store> {
        &self.nodes[&node].store
    }

    /// All running stores.
    pub fn stores(&self) -> impl Iterator<Item = (u64, &Arc<Store>)> {
        self.nodes.iter().map(|(id, node)| (*id, &node.store))
    }

    /// Seeds one range per span on all nodes and waits until each has a leader and the cluster version.
    pub async fn seed(&self, spans: &[(&str, &str)]) -> Vec<RangeDescriptor> {
        let nodes: Vec<u64> = self.nodes.keys().copied().collect();
        self.seed_on(&nodes, spans, 1).await
    }

    /// Like [`Cluster::seed`], but on some of the nodes and with range ids from `first` on.
    pub async fn seed_on(
        &self,
        nodes: &[u64],
        spans: &[(&str, &str)],
        first: u64,
    ) -> Vec<RangeDescriptor> {
        let nodes: Vec<NodeId> = nodes.iter().copied().map(NodeId).collect();
        let span = |(a, b): &(&str, &str)| KeyRange::new((*a).to_owned(), (*b).to_owned()).unwrap();
        let descriptors: Vec<_> = (first..)
            .zip(spans)
            .map(|(id, s)| RangeDescriptor::first(RangeId(id), span(s), &nodes))
            .collect();
        for node in nodes {
            self.store(node.get()).seed(&descriptors).await.unwrap();
        }
        for descriptor in &descriptors {
            self.raise_seeded(descriptor.id).await;
        }
        descriptors
    }

    /// Raises `range` at once, so that the entry does not come in the middle of a test.
    async fn raise_seeded(&self, range: RangeId) {
        let (to, deadline) = (*self.version.lock(), Instant::now() + Duration::from_secs(20));
        loop {
            let leader = self.store(self.leader(range).await).replica(range).unwrap();
            let Err(error) = leader.raise(to).await else { return };
            assert!(Instant::now() < deadline, "{range} was not raised: {error}");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Waits until `range` has a leader and returns its node.
    pub async fn leader(&self, range: RangeId) -> u64 {
        let deadline = Instant::now() + Duration::from_secs(20);
        loop {
            for (node, store) in self.stores() {
                let status = store.replica(range).map(|r| r.status());
                if status.is_some_and(|s| s.is_leader) {
                    return node;
                }
            }
            assert!(Instant::now() < deadline, "{range} has no leader");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// An unused id for one write.
    pub fn write_id(&self) -> WriteId {
        WriteId {
            session: SessionId { issuer: 7, number: 1 },
            seq: self.seq.fetch_add(1, Ordering::SeqCst),
            lowest_outstanding_seq: 0,
            issued_at: Timestamp::from_physical_ms(ORACLE_START_MS),
        }
    }

    /// The newest descriptor of the range that contains `key`, from all stores.
    pub fn locate(&self, key: &[u8]) -> RangeDescriptor {
        let all = self.stores().flat_map(|(_, store)| store.replicas());
        let found = all.map(|r| r.descriptor).filter(|d| d.span.contains(key));
        found.max_by_key(|d| (d.epoch.version, d.epoch.conf_ver)).expect("the key space is covered")
    }

    /// The range that contains `key`, and the node of its leader. Both are looked up again in each attempt,
    /// because a range that is absorbed in between has no leader any more.
    async fn find_leader(&self, key: &[u8]) -> (RangeDescriptor, u64) {
        let deadline = Instant::now() + Duration::from_secs(20);
        loop {
            let range = self.locate(key);
            let leads =
                |store: &Store| store.replica(range.id).is_some_and(|r| r.status().is_leader);
            if let Some((node, _)) = self.stores().find(|(_, store)| leads(store)) {
                return (range, node);
            }
            assert!(Instant::now() < deadline, "{} has no leader", range.id);
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Writes with the id `id`, with the same retries as a client.
    pub async fn write_as(&self, id: WriteId, ops: Vec<impl Into<WriteOp>>) -> WriteOutcome {
        let request = WriteRequest::new(id, ops);
        let deadline = Instant::now() + Duration::from_secs(20);
        loop {
            let (range, leader) = self.find_leader(request.ops[0].key()).await;
            let wait = Duration::from_secs(2);
            let version = range.epoch.version;
            match self.store(leader).write(range.id, version, request.clone(), wait).await {
                Ok(outcome) => return outcome,
                Err(error @ (RangeError::Invalid(_) | RangeError::Expired | RangeError::Stale)) => {
                    panic!("{error}")
                }
                Err(error) => {
                    assert!(Instant::now() < deadline, "{error}");
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            }
        }
    }

    /// Writes exactly once, with retries.
    pub async fn write(&self, ops: Vec<Write>) -> WriteOutcome {
        self.write_as(self.write_id(), ops).await
    }

    /// Reads one key, with retries.
    pub async fn read(&self, key: &str, at: Option<Timestamp>) -> Option<Row> {
        let key = Key::from(key.to_owned());
        let deadline = Instant::now() + Duration::from_secs(20);
        loop {
            let (range, leader) = self.find_leader(&key).await;
            let read = PointRead { key: key.clone(), at };
            let wait = Duration::from_secs(2);
            match self.store(leader).read(range.id, range.epoch.version, read, wait).await {
                Ok(row) => return row,
                Err(error) => {
                    assert!(Instant::now() < deadline, "{error}");
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            }
        }
    }

    /// Reads one key as text.
    pub async fn get(&self, key: &str) -> Option<String> {
        let row = self.read(key, None).await?;
        Some(String::from_utf8(row.value.to_vec()).unwrap())
    }

    /// Reports the cluster version `version` to all running stores, and waits until every replica has it.
    pub async fn raise_version(&self, version: ClusterVersion) {
        *self.version.lock() = version;
        self.stores().for_each(|(_, store)| store.set_cluster_version(version));
        let all =
            || self.stores().all(|(_, store)| store.all().iter().all(|r| r.version() >= version));
        self.wait_for("every replica has the cluster version", all).await;
    }

    /// Raises the safe point of every running store.
    pub async fn raise_safe_point(&self, to: Timestamp) {
        for (_, store) in self.stores() {
            store.raise_safe_point(to).await.unwrap();
        }
    }

    /// All keys, read range by range, each range at its newest state.
    pub async fn keys(&self) -> Vec<Key> {
        let mut keys = Vec::new();
        let mut from = Some(Key::new());
        while let Some(start) = from.clone() {
            let range = self.locate(&start);
            let leader = self.leader(range.id).await;
            let end = range.span.end().clone();
            let read = PageRead {
                span: KeyRange::new(start.clone(), end.clone()).unwrap(),
                at: None,
                max_keys: 0,
                max_bytes: 0,
                reverse: false,
                keys_only: true,
            };
            let wait = Duration::from_secs(5);
            match self.store(leader).scan(range.id, range.epoch.version, read, wait).await {
                Ok(page) => {
                    keys.extend(page.rows.into_iter().map(|(key, _)| key));
                    from = Some(page.covered.end().clone()).filter(|end| !end.is_empty());
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
        keys
    }

    /// Splits the range that contains `key` at `key`. Returns when [`Cluster::locate`] finds the child.
    pub async fn split(&self, key: &str, child: u64) -> Vec<RangeDescriptor> {
        let deadline = Instant::now() + Duration::from_secs(20);
        loop {
            let range = self.locate(key.as_bytes());
            let leader = self.leader(range.id).await;
            let keys = vec![Key::from(key.to_owned())];
            let epoch: RangeEpoch = range.epoch;
            let split =
                self.store(leader).admin().split(range.id, epoch, keys, vec![RangeId(child)]);
            match split.await {
                Ok(descriptors) => {
                    // Children start in the background. Until then a node that lags reports the whole parent.
                    while !self.stores().any(|(_, store)| store.replica(RangeId(child)).is_some()) {
                        assert!(Instant::now() < deadline, "no node has started the child");
                        tokio::time::sleep(Duration::from_millis(2)).await;
                    }
                    return descriptors;
                }
                Err(error) => {
                    assert!(Instant::now() < deadline, "{error}");
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            }
        }
    }

    /// Asserts that all replicas of the range that contains `key` have equal rows at the same applied index.
    pub async fn assert_replicas_agree(&self, key: &str) {
        let range = self.locate(key.as_bytes()).id;
        let deadline = Instant::now() + Duration::from_secs(20);
        let sums = loop {
            let leader = self.leader(range).await;
            match self.store(leader).admin().order_checksum(range).await {
                Ok((index, descriptor)) => {
                    if let Some(sums) = self.checksums_at(&descriptor, index, deadline).await {
                        break sums;
                    }
                }
                Err(error) => assert!(Instant::now() < deadline, "{error}"),
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        };
        assert!(sums.windows(2).all(|w| w[0].1 == w[1].1), "replicas differ: {sums:?}");
    }

    /// The checksums of all replicas at one applied index. `None` if a replica passed the index with a
    /// snapshot and thus never applied the checksum entry.
    async fn checksums_at(
        &self,
        descriptor: &RangeDescriptor,
        index: u64,
        deadline: Instant,
    ) -> Option<Vec<(u64, Checksum)>> {
        let (range, mut sums) = (descriptor.id, Vec::new());
        for (node, store) in self.stores() {
            if descriptor.replica_on(NodeId(node)).is_none() {
                continue;
            }
            loop {
                let passed = store.replica(range).is_some_and(|r| r.applied_index() >= index);
                if let Some(sum) = store.admin().checksum_at(range, index) {
                    sums.push((node, sum));
                    break;
                }
                // The checksum is computed shortly after the entry is applied.
                tokio::time::sleep(Duration::from_millis(50)).await;
                if passed && store.admin().checksum_at(range, index).is_none() {
                    return None;
                }
                let replicas = store.replicas();
                assert!(Instant::now() < deadline, "node {node} is not at {index}: {replicas:?}");
            }
        }
        Some(sums)
    }

    /// Shuts all stores down.
    pub async fn stop(mut self) {
        let nodes: Vec<u64> = self.nodes.keys().copied().collect();
        for node in nodes {
            self.stop_node(node).await;
        }
    }
}

/// A value of `bytes` bytes.
pub fn value(bytes: usize) -> Bytes {
    Bytes::from(vec![b'v'; bytes])
}

impl Store {
    /// Writes the changes that wait in memory to the data engine, for tests that read it directly.
    pub fn write_rows(&self) {
        self.all().iter().for_each(|replica| replica.rows().write().unwrap());
    }
}
