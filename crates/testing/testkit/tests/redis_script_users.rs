//! Lua scripts of several users on one node.

use crate::common::eventually;
use crate::common::operated::{PATIENCE, with_redis};
use crate::common::operator::Operator;
use futures::future::{join_all, select_all};
use isotherm_net::Credentials;
use isotherm_testkit::redis::{RedisClient, Reply, encode};
use isotherm_testkit::{Member, ProcessCluster, isotherm_binary};
use tempfile::TempDir;

const NODE: Member = Member::Node(0);
const COUNT: &str = "EVAL return(redis.call('incr',KEYS[1])) 1 cart:n";

/// A new cluster, with the users `root` and `shop`.
struct Users {
    root: Operator,
    cluster: ProcessCluster,
    dir: TempDir,
}

impl Users {
    fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (root, cluster) =
            Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), with_redis(1));
        root.ok("cert create-client shop --ca ca --out shop --write redis/0/cart: --read redis/0/ledger:");
        Self { root, cluster, dir }
    }

    async fn connect(&self, user: &str) -> RedisClient {
        let credentials = Credentials::load(&self.dir.path().join(user), None).unwrap();
        RedisClient::connect_as(self.cluster.redis_address(NODE), &credentials).await.unwrap()
    }

    async fn allow_all(&self) {
        self.root.ok("config set redis.scripts true");
        self.wait_until_counts("shop").await;
    }

    async fn wait_until_counts(&self, user: &str) {
        eventually(PATIENCE, || async move {
            match self.connect(user).await.run(COUNT).await {
                Reply::Integer(_) => Ok(()),
                other => Err(other.text()),
            }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn new_cluster_allows_scripts_with_full_rights_and_reports_the_others() {
    let users = Users::start();
    users.wait_until_counts("root").await;
    let mut shop = users.connect("shop").await;
    for _ in 0..3 {
        let reply = shop.run(COUNT).await;
        assert!(reply.is_error("turned off for users without rights to all data"), "{reply:?}");
    }
    for line in ["status -o table", "status -o json"] {
        users.root.until(line, |status| {
            status.code == 0 && status.out.contains("scripts were refused (3 lately")
        });
    }
    let log = std::fs::read_to_string(users.cluster.process(NODE).log()).unwrap();
    let lines: Vec<_> = log.lines().filter(|line| line.contains("script was refused")).collect();
    assert!(lines.len() == 1 && lines[0].contains("shop"), "{lines:?}");
    users.root.ok("backup create saved --prefix empty/");
    users.allow_all().await;
    users.root.until("status", |status| status.code == 0 && !status.out.contains("scripts"));
    let restored = users.root.ok("restore saved --settings --yes");
    assert!(restored.err.contains("redis.scripts full-rights"), "{restored:?}");
    assert_eq!(users.root.ok("config show -o json").json()["redis.scripts"], "true");
}

#[tokio::test(flavor = "multi_thread")]
async fn script_that_lacks_a_right_writes_nothing() {
    let users = Users::start();
    users.allow_all().await;
    let mut shop = users.connect("shop").await;
    for (credit, keys) in [("pcall", "2 cart:ada ledger:a"), ("call", "1 cart:ada")] {
        let transfer =
            format!("EVAL redis.call('decr','cart:ada');redis.{credit}('incr','ledger:a') {keys}");
        let alone = shop.run(&transfer).await;
        for line in ["MULTI", "SET cart:bob 1", transfer.as_str()] {
            shop.run(line).await;
        }
        let replies = [alone, shop.run("EXEC").await];
        assert_eq!(shop.run("MGET cart:ada cart:bob").await.text(), "[nil, nil]", "{transfer}");
        assert!(replies.iter().all(|reply| reply.is_error("NOPERM")), "{replies:?}");
    }
    assert_eq!(shop.run("EVAL return(redis.call('get',KEYS[1])) 1 ledger:a").await, Reply::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn user_who_fills_the_cache_drops_no_script_of_another() {
    let users = Users::start();
    users.allow_all().await;
    let (mut root, mut shop) = (users.connect("root").await, users.connect("shop").await);
    let kept = root.run("SCRIPT LOAD return(7)").await.text();
    let mut digests = Vec::new();
    for n in 0..300 {
        digests.push(shop.run(&format!("SCRIPT LOAD --{n:060000}")).await.text());
    }
    assert_eq!(root.run(&format!("SCRIPT EXISTS {kept} {}", digests[0])).await.text(), "[1, 0]");
}

#[tokio::test(flavor = "multi_thread")]
async fn script_overtakes_the_slow_ones_of_another_user() {
    let users = Users::start();
    users.allow_all().await;
    let mut root = users.connect("root").await;
    // They need the same key as readers, the same key as writers, and all threads.
    for (command, keys) in [("EVAL_RO", "1"), ("EVAL", "1"), ("EVAL", "0")] {
        let (mut clients, mut late) = (Vec::new(), users.connect("shop").await);
        for _ in 0..40 {
            clients.push(users.connect("shop").await);
        }
        let request = encode(&[command, "for i = 1, 6e6 do end", keys, "cart:n"]);
        let mut slow = Vec::new();
        for mut client in clients {
            client.write(&request).await.unwrap();
            slow.push(tokio::spawn(async move { client.read().await.unwrap() }));
        }
        // Once one has ended, all others have arrived.
        slow = select_all(slow).await.2;
        // This one is ahead in the queue of the key, and behind all others of its user.
        late.write(&encode(&["EVAL", "return 1", "1", "cart:n"])).await.unwrap();
        root.run("GET cart:n").await;
        let reply = root.run(COUNT).await;
        slow.retain(|script| !script.is_finished());
        let later: Vec<_> = join_all(slow).await.into_iter().map(Result::unwrap).collect();
        // More than run at once, and not only those whose time was up.
        let has_overtaken = later.len() > 10 && later.contains(&Reply::Null);
        assert!(
            matches!(reply, Reply::Integer(_)) && has_overtaken,
            "{command} {keys}: {reply:?}, {later:?}"
        );
    }
}
