//! The upgrade from the released binary, under load from its commands (`make test SUITE=upgrade`).
//!
//! Both binaries may have the same cluster version. To try a higher one, let `ISOTHERM_BIN` name the program with fault switches.

use crate::columns;
use crate::common::operated::{Operated, with_redis};
use crate::common::operator::{DENIED, DISCONNECTED, Operator};
use crate::common::sql_answer::{answer, shown};
use crate::common::{client, eventually, replicas_are_equal};
use crate::golden::{assert_data_is_there, unpack};
use crate::redis_spans::field;
use crate::stored_columns::wait_until_stored;
use crate::watch::{next, of_prefix};
use isotherm_testkit::{ClusterOptions, LogAlarmKind, Member, ProcessCluster, isotherm_binary};
use isotherm_types::ClusterVersion;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);
const TOTAL: &str = "aggregate --prefix count/ --fn sum";
const FOLLOW: &str = "backup follow followed --prefix count/ --once";
/// The rows of a table that is large enough for stored columns.
const ORDERS: usize = 4000;
/// Its keys are in two ranges, and one of them has a deadline.
const TRANSFER: &str = "add asset 1 --ttl 1h\nadd debt -1\n";

fn released_binary() -> PathBuf {
    std::env::var_os("ISOTHERM_RELEASED_BIN").expect("make test SUITE=upgrade sets it").into()
}

/// The result of [`columns::TOTAL`]. Each restart is followed by a write that adds 1 to it.
fn orders_after(restarts: usize) -> String {
    format!("{ORDERS} {}", ORDERS + restarts)
}

/// Increments one counter until it is dropped. No command may fail, so the value is known after each.
struct Writer {
    done: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Writer {
    /// The first number that the command `line` prints is the counter.
    fn start(client: Operator, line: &'static str) -> Self {
        let (done, stop) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
        let (counted, stopped) = (done.clone(), stop.clone());
        let thread = thread::spawn(move || {
            while !stopped.load(Ordering::SeqCst) {
                let out = client.ok(line).out;
                let value = out.split_whitespace().find_map(|word| word.parse::<u64>().ok());
                let expected = counted.fetch_add(1, Ordering::SeqCst) + 1;
                assert_eq!(value, Some(expected), "`{line}` was lost or applied twice");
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
            self.check_sql().await;
            self.change_order().await;
            if member == Member::Node(0)
                && self.cluster.process(Member::Node(1)).spec().program != program
            {
                self.check_sql_across_versions().await;
            }
            self.delete_span();
            self.old.ok(FOLLOW);
            let (mut redis, restarts) = (self.old.redis(&self.cluster).await, self.users.len());
            for line in ["HINCRBY stats restarts 1", "INCR restarts"] {
                assert_eq!(redis.run(line).await.text(), restarts.to_string(), "{line}");
            }
            let both = redis.run("MGET restarts absent").await;
            assert_eq!(both.text(), format!("[{restarts}, nil]"));
            for writer in &self.writers {
                writer.goes_on().await;
            }
        }
        for user in &self.users {
            self.old.acting_as(user).until_ok("get count/a");
        }
    }

    /// Each version patches the stored columns, and reads the patches of the other.
    async fn change_order(&self) {
        let restarts = self.users.len();
        self.old.ok(&format!(r#"put orders/{} {{"price":1,"qty":2}}"#, 1000 + restarts));
        assert_eq!(answer(&self.new.client(), columns::TOTAL).await, orders_after(restarts));
    }

    /// Nodes of both versions run each other's plans, for the clients of both.
    async fn check_sql(&self) {
        const DOUBLED: &str = r#"SELECT sum(2 * _value) FROM "count/""#;
        let result = self.new.client().query(DOUBLED).await.unwrap();
        let at = result.at.to_string();
        let total = self.old.ok(&format!("{TOTAL} --at {at}")).json();
        let doubled = 2 * total["sum"].as_u64().unwrap();
        assert_eq!(shown(&result), doubled.to_string());
        let released = self.old.run_args(&["sql", DOUBLED, "--at", &at, "-o", "json"]);
        assert_eq!(released.json()["rows"][0][0], doubled);
    }

    /// The first node coordinates through its Redis port, while a node of the other version leads the rows.
    async fn check_sql_across_versions(&self) {
        const SHOW: &str = "range show --key redis/0/fees/1";
        const JOIN: &str = "SELECT sum(f.n) FROM fees f JOIN (VALUES (1), (3)) v(n) ON v.n = f.n";
        let list = Vec::from_iter((2..300).map(|n| n.to_string())).join(", ");
        let listed = format!("SELECT sum(n) FROM fees WHERE n IN ({list})");
        let identity = self.cluster.process(Member::Node(1)).spec().data_dir.join("identity.json");
        let identity: serde_json::Value =
            serde_json::from_slice(&std::fs::read(identity).unwrap()).unwrap();
        let leader = identity["node"].as_u64().unwrap();
        for (sql, rows) in [
            ("SELECT n FROM fees ORDER BY fee DESC LIMIT 2", "[[2], [1]]"),
            ("SELECT min(n), max(n), max(fee) FROM fees", "[[1, 3, 100.5]]"),
            ("SELECT count(DISTINCT fee) FROM fees", "[[2]]"),
            (listed.as_str(), "[[5]]"),
            ("SELECT * FROM fees LIMIT 1 OFFSET 1", "[[fees/2, 2, 100.5]]"),
            (JOIN, "[[4]]"),
            ("SELECT DISTINCT ON (fee) n FROM fees ORDER BY n DESC", "[[3], [2]]"),
            ("SELECT n FROM fees WHERE n > (SELECT avg(n) FROM fees)", "[[3]]"),
            ("SELECT sum(n) OVER (ORDER BY n) FROM fees", "[[1], [3], [6]]"),
        ] {
            // The scheduler may move the leader at any time.
            eventually(TIMEOUT, async || {
                let range = self.old.until_ok(SHOW).json();
                if range["leader"] != leader {
                    let transfer = format!("range transfer-leader {} --to {leader}", range["id"]);
                    return Err(format!("another node leads: {:?}", self.old.run(&transfer)));
                }
                let mut redis = self.old.redis(&self.cluster).await;
                let reply = redis.call(&["ISO.QUERY", sql]).await.unwrap();
                let found = ["rows", "warnings"].map(|name| field(&reply, name).text());
                assert_eq!(found, [rows, "[]"], "{sql}");
                Ok(())
            })
            .await;
        }
        // The release warns of a wrong value that this version reports, and this version fails at one that the release reports.
        let mut redis = self.old.redis(&self.cluster).await;
        let reply = redis.call(&["ISO.QUERY", "SELECT sum(6 / (n - 1)) FROM fees"]).await.unwrap();
        assert!(reply.text().contains("'6' is divided by zero"), "{}", reply.text());
    }

    /// A limited user deletes a span, whichever version leads its range.
    fn delete_span(&self) {
        let shop = self.new.acting_as("shop");
        shop.ok("put count/gone/1 0");
        assert_eq!(shop.ok("delete --prefix count/gone/ --yes -o json").json()["deleted"], 1);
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

/// Kills all processes, and starts them with the binary of `root`, whose first total has to come from stored columns.
async fn restart_with_stored_columns(cluster: &mut ProcessCluster, root: &Operator, total: &str) {
    cluster.kill(&cluster.members()).unwrap();
    for member in cluster.members() {
        cluster.process_mut(member).spec_mut().program.clone_from(&root.binary);
    }
    cluster.start_all().unwrap();
    root.wait_ready(cluster);
    columns::check(&root.client(), &format!("from disk {ORDERS} of {ORDERS} rows"), total).await;
}

/// The release, whose cluster version is `version`, refuses the directory of a node that has used a higher one.
async fn try_to_downgrade_a_node(cluster: &mut ProcessCluster, version: u64) {
    let node = Member::Node(0);
    cluster.kill(&[node]).unwrap();
    cluster.process_mut(node).spec_mut().program = released_binary();
    cluster.start_member(node).unwrap();
    let ended = cluster.process_mut(node).wait_ended(TIMEOUT).await.unwrap();
    assert!(ended.is_some_and(|status| !status.success()), "{ended:?}");
    let log = std::fs::read_to_string(cluster.process(node).log()).unwrap();
    assert!(log.contains(&format!("supports {version} at most")), "{:?}", log.lines().next_back());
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
#[ignore = "needs the released binary: make test SUITE=upgrade"]
async fn released_cluster_is_upgraded_under_load_with_a_step_back() {
    let released = released_binary();
    let current = isotherm_binary().unwrap();
    let dir = tempfile::tempdir().unwrap();
    let options =
        ClusterOptions { meta_nodes: 3, ranges: 2, redis: true, ..ClusterOptions::default() };
    let (old, cluster) = Operator::start(released.clone(), dir.path().to_owned(), options);
    let mut new = old.clone();
    new.binary.clone_from(&current);
    let orders: String = (1000..1000 + ORDERS).map(|id| format!("{id},0.5,2\n")).collect();
    std::fs::write(dir.path().join("orders.csv"), format!("id,price,qty\n{orders}")).unwrap();
    for line in [
        "range split count/b",
        "import orders.csv --record --prefix orders/ --key id",
        "index create total --prefix count/ --fn sum",
        "cert create-client app --ca ca --out app",
        "user create shop",
        "grant shop write --prefix count/",
        "token create shop --out shop",
        "put count/a 0",
        r#"put redis/0/fees/1 {"n":1,"fee":"8.5"}"#,
        r#"put redis/0/fees/2 {"n":2,"fee":"100.5"}"#,
        r#"put redis/0/fees/3 {"n":3,"fee":"8.5"}"#,
        "backup create backups/before --prefix count/",
    ] {
        old.ok(line);
    }
    assert_eq!(answer(&old.client(), columns::TOTAL).await, orders_after(0));
    wait_until_stored(&cluster, &old.credentials()).await;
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
    std::fs::write(dir.path().join("transfer"), TRANSFER).unwrap();
    let writers =
        [("shop", "incr count/a"), ("app", "incr count/b"), ("app", "txn transfer -o table")]
            .map(|(name, line)| Writer::start(old.acting_as(name), line));
    let version = old.cluster_version();
    let metas_first = cluster.members();
    let nodes_first = [cluster.nodes(), cluster.metas()].concat();
    let mut rollout = Rollout { writers: writers.into(), cluster, old, new, users: Vec::new() };

    rollout.roll(&metas_first, &current).await;
    rollout.roll(&nodes_first, &released).await;
    rollout.roll(&nodes_first, &current).await;
    assert_eq!(rollout.old.cluster_version(), version, "only `finalize` may raise the version");
    rollout.new.finalize();
    assert!(next(&mut rollout.new.client().watch(of_prefix("count/"))).await.resolved.is_some());
    rollout.roll(&metas_first, &current).await;

    let Rollout { mut writers, mut cluster, old, new, users } = rollout;
    let transfers = writers.pop().unwrap().finish();
    assert_eq!(old.ok("get debt").out, format!("-{transfers}\n"));
    assert_ne!(old.ok("ttl asset").out, "never\n");
    let sum: u64 = writers.into_iter().map(Writer::finish).sum();
    for root in [&old, &new] {
        assert_eq!(root.cluster_version(), new.newest_version());
        assert_eq!(root.ok(TOTAL).json()["sum"], sum);
        assert_eq!(root.ok(&format!("{TOTAL} --no-index")).json()["sum"], sum);
    }
    new.ok(FOLLOW);
    assert!(!dir.path().join("followed/base-000002").exists(), "a follower has found a gap");
    new.ok("restore followed --latest --into latest/");
    assert_eq!(new.ok("aggregate --prefix latest/ --fn sum").json()["sum"], sum);
    administer(&old, users.len() + 1);
    assert_eq!(old.ok("aggregate --prefix copy/ --fn sum").json()["sum"], sum);
    let orders = orders_after(users.len());
    restart_with_stored_columns(&mut cluster, &new, &orders).await;
    old.wait_ready(&cluster);
    if version == new.newest_version() {
        // `finalize` had nothing to raise, so the way back is still open.
        restart_with_stored_columns(&mut cluster, &old, &orders).await;
    } else {
        try_to_downgrade_a_node(&mut cluster, version.as_u64().unwrap()).await;
    }
    let mut alarms = cluster.log_alarms().unwrap();
    alarms.retain(|(_, alarm)| matches!(alarm.kind, LogAlarmKind::Panic));
    assert!(alarms.is_empty(), "{alarms:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binary: make test SUITE=upgrade"]
async fn release_restores_deadlines_and_hashes_from_a_newer_backup() {
    let new = Operated::start_empty(with_redis(1)).await;
    let mut redis = new.cluster.redis(Member::Node(0)).await;
    for line in ["HSET cart pears 2", "EXPIREAT cart 32503680000"] {
        assert_eq!(redis.run(line).await.text(), "1");
    }
    let backup = new.path("backup").display().to_string();
    new.ok(&format!("backup create {backup}"));

    let dir = tempfile::tempdir().unwrap();
    let (old, cluster) = Operator::start(released_binary(), dir.path().to_owned(), with_redis(1));
    old.ok(&format!("restore {backup}"));
    let mut redis = old.redis(&cluster).await;
    assert_eq!(redis.run("HGET cart pears").await.text(), "2");
    assert_eq!(redis.run("EXPIRETIME cart").await.text(), "32503680000");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binary: make test SUITE=upgrade"]
async fn cluster_of_an_older_version_is_raised_by_a_new_member_and_can_still_step_back() {
    let (released, current) = (released_binary(), isotherm_binary().unwrap());
    let (meta, node, parent) = (Member::Meta(0), Member::Node(0), unpack(5, &[]));
    let data_parents = [meta, node].map(|member| (member, parent.path().to_owned())).into();
    let options = ClusterOptions {
        binary: Some(released.clone()),
        nodes: 1,
        replicas: 1,
        ranges: 3,
        data_parents,
        ..ClusterOptions::default()
    };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    let restart = |cluster: &mut ProcessCluster, member, program: &PathBuf| {
        cluster.kill(&[member]).unwrap();
        cluster.process_mut(member).spec_mut().program.clone_from(program);
        cluster.start_member(member).unwrap();
    };

    // The released member would never raise the cluster, so the new node could take no write.
    restart(&mut cluster, node, &current);
    let ended = cluster.process_mut(node).wait_ended(TIMEOUT).await.unwrap();
    let log = std::fs::read_to_string(cluster.process(node).log()).unwrap();
    assert!(ended.is_some() && log.contains("c3300c34"), "{:?}", log.lines().next_back());
    restart(&mut cluster, node, &released);

    let client = client(&cluster);
    for (member, program) in
        [(meta, &current), (node, &current), (node, &released), (meta, &released)]
    {
        restart(&mut cluster, member, program);
        cluster.wait_ready(TIMEOUT).await.unwrap();
        eventually(TIMEOUT, async || match client.admin().upgrade_status().await {
            Ok(status)
                if status.cluster_version == ClusterVersion::OLDEST
                    && status.blockers.is_empty() =>
            {
                Ok(())
            }
            other => Err(format!("{other:?}")),
        })
        .await;
        client.put("written-beside", "both releases").await.unwrap();
        assert_data_is_there(&client).await;
    }
    replicas_are_equal(&client).await;
}
