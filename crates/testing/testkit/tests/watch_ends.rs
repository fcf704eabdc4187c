//! Commands that follow a cluster outlast its outages, but end if they can never continue.

use crate::common::operated::{Operated, PATIENCE};
use crate::common::operator::{DENIED, Operator};
use isotherm_testkit::{ClusterOptions, isotherm_binary};
use std::fs;
use std::process::{Child, Command};
use std::time::{Duration, Instant};
use tempfile::NamedTempFile;

const COMMANDS: [&[&str]; 3] = [
    &["watch", "--prefix", "n/", "--snapshot"],
    &["sql", "--watch", r#"SELECT sum(_value) FROM "n/""#],
    &["aggregate", "--prefix", "n/", "--watch"],
];

fn one_node() -> ClusterOptions {
    ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() }
}

/// A running command, which is killed on drop.
struct Watching {
    child: Child,
    stderr: NamedTempFile,
}

impl Watching {
    /// Returns when the command has printed its first result.
    fn start(command: &mut Command) -> Self {
        let [stdout, stderr] = [(); 2].map(|()| NamedTempFile::new().unwrap());
        command.stdout(stdout.reopen().unwrap()).stderr(stderr.reopen().unwrap());
        let mut watching = Self { child: command.spawn().unwrap(), stderr };
        watching.wait_for("a result", |_| !fs::read(&stdout).unwrap().is_empty());
        watching
    }

    fn errors(&self) -> String {
        fs::read_to_string(&self.stderr).unwrap()
    }

    fn wait_for(&mut self, what: &str, has_happened: impl Fn(&mut Child) -> bool) {
        let deadline = Instant::now() + PATIENCE;
        while !has_happened(&mut self.child) {
            assert!(Instant::now() < deadline, "waited in vain for {what}: {}", self.errors());
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    fn assert_ends(mut self, code: i32, reason: &str) {
        self.wait_for("the end", |child| child.try_wait().unwrap().is_some());
        let errors = self.errors();
        assert_eq!(self.child.wait().unwrap().code(), Some(code), "{errors}");
        assert!(errors.contains(reason), "{errors}");
    }
}

impl Drop for Watching {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn watches_end_when_their_user_is_dropped() {
    let dir = tempfile::tempdir().unwrap();
    let (root, _cluster) =
        Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), one_node());
    for line in [
        "put n/1 1",
        "user create shop",
        "grant shop read --prefix n/",
        "token create shop --out shop",
    ] {
        root.ok(line);
    }
    let shop = root.acting_as("shop");
    shop.until_ok("get n/1");
    let watches = COMMANDS.map(|args| Watching::start(&mut shop.command(args)));
    root.ok("user drop shop");
    for watch in watches {
        watch.assert_ends(DENIED, "token");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn watches_end_when_another_cluster_has_taken_the_addresses() {
    let mut operator = Operated::start_empty(one_node()).await;
    operator.ok("put n/1 1");
    let watches = COMMANDS.map(|args| Watching::start(&mut operator.script.command(args)));
    let members = operator.cluster.members();
    operator.lose_disks(&members);
    operator.launch(&members);
    for watch in watches {
        watch.assert_ends(1, "another cluster has the address");
    }
}
