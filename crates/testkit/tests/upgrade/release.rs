//! The upgrade from the released binary, under load from its commands (`make test-upgrade`).

use crate::common::eventually;
use crate::common::operated::Operated;
use crate::common::operator::{DENIED, DISCONNECTED, Operator};
use crate::common::script::CommandOutput;
use isotherm_testkit::{ClusterOptions, LogAlarmKind, Member, ProcessCluster, isotherm_binary};
use isotherm_types::ClusterVersion;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);
const TOTAL: &str = "aggregate --prefix count/ --fn sum";

/// Increments one counter until it is dropped. No command may fail, so the value is known after each.
struct Writer {
    done: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Writer {
    fn start(client: Operator, key: &'static str) -> Self {
        let (done, stop) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
        let (counted, stopped) = (done.clone(), stop.clone());
        let thread = thread::spawn(move || {
            while !stopped.load(Ordering::SeqCst) {
                let value = client.ok(&format!("incr {key}")).json();
                let expected = counted.fetch_add(1, Ordering::SeqCst) + 1;
                assert_eq!(value, expected, "an increment of {key} was lost or applied twice");
                // Leaves processor time to the cluster.
                thread::sleep(Duration::from_millis(20));
            }
        });
        Self { done, stop, thread: Some(thread) }
    }

    async fn goes_on(&self) {
        let before = self.done.load(Ordering::SeqCst);
        eventually(TIMEOUT, async || {
            assert!(!self.thread.as_ref().unwrap().is_finished(), "a writer has failed");
            if self.done.load(Ordering::SeqCst) > before + 5 {
                Ok(())
            } else {
                Err("no writes".to_owned())
            }
        })
        .await;
    }

    /// Returns the number of increments.
    fn finish(mut self) -> u64 {
        self.stop.store(true, Ordering::SeqCst);
        self.thread.take().unwrap().join().unwrap();
        self.done.load(Ordering::SeqCst)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
    }
}

struct Rollout {
    writers: Vec<Writer>,
    cluster: ProcessCluster,
    /// The administrator with the released commands, and with today's.
    old: Operator,
    new: Operator,
    users: Vec<String>,
}

impl Rollout {
    /// Restarts `members` with `program`, one after the other.
    async fn roll(&mut self, members: &[Member], program: &Path) {
        for &member in members {
            println!("restarting {member} with {}", program.display());
            let process = self.cluster.process_mut(member);
            process.terminate().unwrap();
            let ended = process.wait_ended(TIMEOUT).await.unwrap();
            assert!(ended.is_some_and(|status| status.success()), "{member}: {ended:?}");
            process.spec_mut().program = program.to_owned();
            self.cluster.start_member(member).unwrap();
            self.old.wait_ready(&self.cluster);
            self.old.until_ok("status");
            self.add_user();
            self.old.ok(TOTAL);
            for writer in &self.writers {
                writer.goes_on().await;
            }
        }
        for user in &self.users {
            self.old.acting_as(user).until_ok("get count/a");
        }
    }

    /// Changes the state of the meta service, with the commands of both versions in turn.
    fn add_user(&mut self) {
        let root = if self.users.len().is_multiple_of(2) { &self.old } else { &self.new };
        let name = format!("reader-{}", self.users.len());
        root.ok(&format!("user create {name}"));
        root.ok(&format!("grant {name} read --prefix count/"));
        root.ok(&format!("token create {name} --out {name}"));
        self.users.push(name);
    }
}

/// Lists, changes and drops what was created before the upgrade.
fn administer(root: &Operator, users: usize) {
    for (list, count) in [("user list", users), ("token list", users), ("index list", 1)] {
        assert_eq!(root.ok(list).json().as_array().unwrap().len(), count, "{list}");
    }
    root.ok("user drop reader-0");
    root.ok("revoke reader-1 read --prefix count/");
    root.ok("config set certificate.revoked app");
    root.acting_as("app").until("get count/a --timeout 2s", |output| output.code == DISCONNECTED);
    for name in ["reader-0", "reader-1"] {
        root.acting_as(name).until("get count/a", |output| output.code == DENIED);
    }
    root.ok("index drop total");
    root.ok("index create copies --prefix copy/ --fn sum");
    root.ok("range split count/z");
    root.ok("backup create backups/after --prefix count/ --base backups/before");
    root.ok("restore backups/after --into copy/");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binary: make test-upgrade"]
async fn released_cluster_is_upgraded_under_load_with_a_step_back() {
    let released = PathBuf::from(
        std::env::var_os("ISOTHERM_RELEASED_BIN").expect("make test-upgrade sets it"),
    );
    let current = isotherm_binary().unwrap();
    let dir = tempfile::tempdir().unwrap();
    let options = ClusterOptions { meta_nodes: 3, ranges: 2, ..ClusterOptions::default() };
    let (old, cluster) = Operator::start(released.clone(), dir.path().to_owned(), options);
    let mut new = old.clone();
    new.binary.clone_from(&current);
    for line in [
        "range split count/b",
        "index create total --prefix count/ --fn sum",
        "cert create-client app --ca ca --out app",
        "user create shop",
        "grant shop write --prefix count/",
        "token create shop --out shop",
        "put count/a 0",
        "backup create backups/before --prefix count/",
    ] {
        old.ok(line);
    }
    // Every node has to know the user before it writes.
    eventually(TIMEOUT, async || {
        let knows = |node: &Member| {
            let policy = cluster.process(*node).spec().data_dir.join("policy.json");
            std::fs::read_to_string(policy).is_ok_and(|text| text.contains(" shop\""))
        };
        if cluster.nodes().iter().all(knows) { Ok(()) } else { Err("no policy".to_owned()) }
    })
    .await;
    // So does every member: one that lags behind refuses the token when it takes over from the leader.
    for member in cluster.meta_addresses() {
        old.acting_as("shop").until_ok(&format!("get count/a --meta {member}"));
    }
    let writers = [("shop", "count/a"), ("app", "count/b")]
        .map(|(name, key)| Writer::start(old.acting_as(name), key));
    let version = old.cluster_version();
    let metas_first = cluster.members();
    let nodes_first = [cluster.nodes(), cluster.metas()].concat();
    let mut rollout = Rollout { writers: writers.into(), cluster, old, new, users: Vec::new() };

    rollout.roll(&metas_first, &current).await;
    rollout.roll(&nodes_first, &released).await;
    rollout.roll(&nodes_first, &current).await;
    assert_eq!(rollout.old.cluster_version(), version, "only `finalize` may raise the version");
    rollout.new.finalize();
    rollout.roll(&metas_first, &current).await;

    let Rollout { writers, cluster, old, new, users } = rollout;
    let sum: u64 = writers.into_iter().map(Writer::finish).sum();
    for root in [&old, &new] {
        assert_eq!(root.cluster_version(), ClusterVersion::CURRENT.0);
        assert_eq!(root.ok(TOTAL).json()["sum"], sum);
        assert_eq!(root.ok(&format!("{TOTAL} --no-index")).json()["sum"], sum);
    }
    administer(&old, users.len() + 1);
    assert_eq!(old.ok("aggregate --prefix copy/ --fn sum").json()["sum"], sum);
    old.wait_ready(&cluster);
    let mut alarms = cluster.log_alarms().unwrap();
    alarms.retain(|(_, alarm)| matches!(alarm.kind, LogAlarmKind::Panic));
    assert!(alarms.is_empty(), "{alarms:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binary: make test-upgrade"]
async fn release_drops_no_deadline_of_a_backup() {
    let released = PathBuf::from(
        std::env::var_os("ISOTHERM_RELEASED_BIN").expect("make test-upgrade sets it"),
    );
    let small = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let new = Operated::start_empty(small.clone()).await;
    let run_released = |line: String| {
        let usual = new.script.command(&line.split(' ').collect::<Vec<_>>());
        let mut command = std::process::Command::new(&released);
        command.args(usual.get_args());
        command.envs(usual.get_envs().filter_map(|(name, value)| value.map(|value| (name, value))));
        CommandOutput::from(command.output().unwrap())
    };
    let [by_new, by_old] = ["by-new", "by-old"].map(|name| new.path(name).display().to_string());
    new.ok("put a 1");
    new.ok("put b 1 --ttl 1h");
    new.ok(&format!("backup create {by_new}"));
    let made = run_released(format!("backup create {by_old}"));
    assert_eq!(made.code, 0, "{made:?}");
    for backup in [&by_new, &by_old] {
        let refused = run_released(format!("restore {backup} --into copy/"));
        assert!(refused.code != 0 && refused.err.contains("newer"), "{refused:?}");
    }
    new.ok(&format!("restore {by_old} --into copy/"));
    let entry = crate::common::client(&new.cluster).get_entry("copy/b", None).await.unwrap();
    assert!(entry.unwrap().expires_at.is_some());

    let old = Operated::start_empty(ClusterOptions { binary: Some(released), ..small }).await;
    old.ok("put kept 1");
    let refused = old.run(&format!("restore {by_new} --overwrite --yes"));
    assert!(refused.code == 5 && refused.err.contains("upgrade finalize"), "{refused:?}");
    old.ok("get kept");
}
